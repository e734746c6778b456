package top

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// onTheWay writes how far the largest copies are that are being made.
func (p *Picture) onTheWay(w *world, v *View) {
	most := min(6, (p.room(v)-2)/2)
	moves := slices.DeleteFunc(slices.Clone(w.Moves), func(m api.Move) bool { return m.Phase != "pulling" })
	if len(moves) == 0 || w.past || most < 1 {
		return
	}
	slices.SortStableFunc(moves, func(a, b api.Move) int { return int(b.BytesTotal - a.BytesTotal) })
	moves = moves[:min(len(moves), most)]
	p.add(v.Width)
	l := line{{bold, " On the way"}}
	if n := w.coming - len(moves); n > 0 {
		l = append(l, span{plain, fmt.Sprintf("   and %s more", num(n))})
	}
	p.add(v.Width, l...)
	const chainColumns, nodeColumns, sizeColumns = 18, 14, 18
	for i := range moves {
		m := &moves[i]
		done, size := 0.0, units.FormatSizeDecimal(m.BytesTotal)
		if m.BytesTotal > 0 {
			done = float64(m.BytesDone) / float64(m.BytesTotal)
			size = fmt.Sprintf("%.0f %% of %s", 100*done, size)
		}
		where := "to " + m.To
		if from := w.sourceOf(m); from != "" {
			where = from + " " + where
		}
		p.add(v.Width,
			span{plain, " " + pad(m.Chain, chainColumns) + "  " + pad(where, nodeColumns) + "  "},
			span{moving, bar(done, max(0, min(40, v.Width-chainColumns-nodeColumns-sizeColumns-7)))},
			span{plain, "  " + size})
	}
}

// sourceOf returns the node that a copy comes from, or "" if that is not known.
func (w *world) sourceOf(m *api.Move) string {
	if c := w.find(m.Chain); c != nil {
		for i := range c.Holders {
			if h := &c.Holders[i]; h.Node == m.To && h.Source != "" {
				return string(h.Source)
			}
		}
	}
	return string(m.From)
}
