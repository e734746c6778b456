package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A slow copy begins again on another node only if the gain is large (docs/internals/rules.md#s35).
const (
	slowDeadlines = 6       // it needs more than so many move deadlines: an hour by default
	slowFactor    = 8       // and so many times as long as the whole copy would take there
	slowTriesMax  = 3       // targets in a row; the source may be what is slow
	pullRateLeast = 1 << 20 // bytes per second that a node is trusted to manage until it shows otherwise
)

// tooSlow returns why the copy of an open move should be made on another node, or "" if it should go on.
// The rebalancer's moves can take their time, and those of an operator go where they were sent.
func (p *pass) tooSlow(c *placement.Chain, m *placement.Move) string {
	target := c.Holder(m.To)
	if m.Phase != placement.MovePulling || m.Cause == placement.CauseBalance || m.Cause == placement.CauseForced ||
		m.Marked == placement.Never || c.Failures >= slowTriesMax || p.view.LiveCount(c) == 0 ||
		p.Now.Sub(target.Since) < p.view.Config.MoveDeadline || p.view.Freeze != nil || p.view.RepairPause != nil {
		return ""
	}
	rate := m.Rate
	if m.BytesDone == 0 {
		rate = p.View.Node(m.To).PullRate // it waits behind copies of that speed
	}
	size := max(m.BytesTotal, p.view.SizeOf(c))
	seconds := float64(size-m.BytesDone) / float64(max(rate, 1))
	if rate == 0 || seconds <= slowDeadlines*p.view.Config.MoveDeadline.Seconds() {
		return ""
	}
	faster := p.fasterNode(c, m, slowFactor*float64(size)/seconds)
	if faster == "" {
		return ""
	}
	return fmt.Sprintf("node %s copies %s a second and has %s to go; node %s should be much faster",
		m.To, units.FormatSize(rate), units.FormatSize(size-m.BytesDone), faster)
}

// fasterNode returns a node that could take the copy if m were called off, and that should copy at least
// that many bytes per second. One that has not shown its speed counts like the fastest. It returns "" if
// there is none.
func (p *pass) fasterNode(c *placement.Chain, m *placement.Move, rate float64) placement.NodeID {
	without := c.Clone()
	without.Holders = slices.DeleteFunc(without.Holders, func(h placement.Holder) bool { return h.Node == m.To })
	without.Moves = slices.DeleteFunc(without.Moves, func(other placement.Move) bool { return other.ID == m.ID })
	// A node's rate changes without a revision, so the index may have an old one.
	rateOf := func(id placement.NodeID) int64 { return p.View.Node(id).PullRate }
	others := slices.DeleteFunc(slices.Clone(p.index.nodes.ids), func(id placement.NodeID) bool { return id == m.To })
	assumed := max(pullRateLeast, p.view.Config.MoveBandwidth)
	for _, id := range others {
		assumed = max(assumed, rateOf(id))
	}
	w := targetQuery{cause: m.Cause, from: m.From, booked: true}
	for _, id := range others {
		if float64(cmp.Or(rateOf(id), assumed)) >= rate && p.admit(without, w, id).OK() {
			return id
		}
	}
	return ""
}
