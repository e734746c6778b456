package top

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clipperhouse/displaywidth"

	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// row is a row of the picture: a machine, or all of a zone.
type row struct {
	name   string
	about  string // what is special about it, else where it is
	tone   style
	copies int
	node   *node // nil: a zone
	nodes  int   // of a zone
	down   int   // those that do not answer
}

// rows returns a row for each machine, and which row has which machine. If they are too many, there
// is a row for each zone, and one for each machine that has something to say.
func (w *world) rows(most int, chosen string) (rows []row, at map[string]int) {
	at = map[string]int{}
	var special []*node
	for i := range w.nodes {
		if n := &w.nodes[i]; len(w.nodes) <= most || n.rank(chosen) < ordinary {
			special = append(special, n)
		}
	}
	if len(w.nodes) > most {
		slices.SortStableFunc(special, func(a, b *node) int { return a.rank(chosen) - b.rank(chosen) })
		rows = w.zones(most-min(len(special), most/2), at)
		special = slices.DeleteFunc(special, func(n *node) bool { // the row of its zone says it all
			zone := &rows[at[n.ID]]
			return n.ID != chosen && zone.down == zone.nodes
		})
		special = special[:min(len(special), most-len(rows))]
	}
	for _, n := range special {
		at[n.ID] = len(rows)
		rows = append(rows, n.row())
	}
	return rows, at
}

const ordinary = 4

// rank is lower for machines that have more to say.
func (n *node) rank(chosen string) int {
	switch {
	case n.ID == chosen:
		return 0
	case n.leads:
		return 1
	case n.Eligibility != "eligible" && n.Eligibility != "":
		return 2
	case !n.up:
		return 3
	}
	return ordinary
}

// zones returns a row for each zone. The last one has all for which there is no room.
func (w *world) zones(most int, at map[string]int) []row {
	var names []string
	for i := range w.nodes {
		names = append(names, w.nodes[i].Zone)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	rows := make([]row, min(len(names), max(1, most)))
	last := len(rows) - 1
	for i := range w.nodes {
		n := &w.nodes[i]
		zone, _ := slices.BinarySearch(names, n.Zone)
		at[n.ID] = min(zone, last)
		r := &rows[at[n.ID]]
		r.name = n.Zone
		r.nodes++
		r.copies += n.Copies
		if !n.up {
			r.down++
		}
	}
	if more := len(names) - last; more > 1 {
		rows[last].name = plural.Grouped(more, "zone", "zones")
	}
	for i := range rows {
		r := &rows[i]
		r.about = plural.Grouped(r.nodes, "node", "nodes")
		if r.down > 0 {
			r.about, r.tone = fmt.Sprintf("%s of %s gone", num(r.down), num(r.nodes)), short
		}
		if r.name == "" {
			r.name = "no zone"
		}
	}
	return rows
}

func (n *node) row() row {
	r := row{name: n.ID, about: n.Zone, copies: n.Copies, node: n}
	switch {
	case !n.up:
		r.about, r.tone = "no answer", short
	case n.Eligibility != "eligible" && n.Eligibility != "":
		r.about = n.Eligibility
	case n.leads:
		r.about = "leads"
	}
	if n.leads {
		r.tone = bold
	}
	return r
}

// columns are the widths of names and numbers.
type columns struct{ name, about, copies int }

func columnsOf(rows []row, headings bool) columns {
	c := columns{2, 6, 2} // with room for "no answer"
	if headings {
		c.name = len("NODE")
		c.copies = len("COPIES")
	}
	for i := range rows {
		r := &rows[i]
		c.name = min(nameMax, max(c.name, displaywidth.String(r.name)))
		if r.node == nil || r.node.up {
			c.about = min(nameMax, max(c.about, displaywidth.String(r.about)))
		}
		c.copies = max(c.copies, len(num(r.copies)))
	}
	return c
}

func (c columns) width() int { return 1 + c.name + 2 + c.about + 1 + c.copies + 2 }

// headings returns the headings above the labels of the rows.
func (c columns) headings(zones bool) line {
	name := "NODE"
	if zones {
		name = "ZONE"
	}
	return line{{plain, fmt.Sprintf(" %-*s  %-*s %*s  ", c.name, name, c.about, "ABOUT", c.copies, "COPIES")}}
}

// label returns the name of a row and what it has.
func (r *row) label(c columns, chosen bool) line {
	mark := span{plain, " "}
	if chosen {
		mark = span{bold, ">"}
	}
	l := line{mark, {r.tone, pad(r.name, c.name)}, {plain, "  "}}
	if r.node != nil && !r.node.up {
		return append(l, span{short, pad(r.about, c.about+1+c.copies)}, span{plain, "  "})
	}
	return append(l, span{r.tone, pad(r.about, c.about)}, span{plain, fmt.Sprintf(" %*s  ", c.copies, num(r.copies))})
}

// pad makes a text exactly so many columns wide.
func pad(text string, width int) string {
	if width < 1 {
		return ""
	}
	text = displaywidth.TruncateString(text, width, "…")
	return text + strings.Repeat(" ", max(0, width-displaywidth.String(text)))
}

// bar draws a part of a whole.
func bar(part float64, width int) string {
	n := min(width, max(0, int(part*float64(width)+0.5)))
	return strings.Repeat("━", n) + strings.Repeat("─", width-n)
}

// loom draws a row for each machine, with a column for each chain and, if there is room, what
// happened there through time. If the chains are too many, there is a bar for the copies of each
// machine, and only those chains have a column that lack copies, move or are chosen.
func (p *Picture) loom(w *world, s *State, v *View, most int) {
	rows, at := w.rows(most, v.Node)
	c := columnsOf(rows, v.hasHeadings())
	room := v.Width - c.width()
	var past *lanes
	if v.Width >= wide {
		room = min(room/2, 2*max(len(w.chains), 24))
		past = s.lanes(v, v.Width-c.width()-room-3, rows)
	}
	shown, bars := w.chains, 0
	if len(w.chains) < w.total || 2*len(w.chains) > room {
		const barMin = 12
		shown = w.special(max(0, (room-barMin)/2), v.Chain)
		bars = max(0, room-2*len(shown)-2)
	}
	strands := make([][]span, len(shown))
	for i := range shown {
		strands[i] = shown[i].strand(at, len(rows))
	}
	largest := 1
	for i := range rows {
		largest = max(largest, rows[i].copies)
	}
	start := c.width()
	if bars > 0 {
		start += bars + 2
	}
	if past != nil && v.Height >= roomy {
		p.tags(newWorld(s, v.Now), v, past, c.width()+room+2)
	}
	if v.hasHeadings() && len(rows) > 0 {
		l := c.headings(rows[0].node == nil)
		if len(shown) > 0 {
			const title = "CHAINS" // it begins further left if only a few chains follow the bars
			l = append(l.to(min(start, c.width()+room-len(title)-1)), span{plain, title})
		}
		if past != nil && len(past.steps) > 0 {
			l = append(l.to(c.width()+room+2), span{plain, "HISTORY"})
		}
		p.add(v.Width, l...)
	}
	for i := range rows {
		r := &rows[i]
		l := r.label(c, r.node != nil && !v.Chains && r.node.ID == v.Node)
		if bars > 0 {
			l = append(l, span{plain, pad(strings.Repeat("━", r.copies*bars/largest), bars+2)})
		}
		for k := range strands {
			l = append(l, strands[k][i])
		}
		if past != nil && r.node != nil {
			l = append(l.to(c.width()+room+2), past.of(r.node.ID)...)
		}
		p.add(v.Width, l...)
	}
	p.copiesLeft(w, v, shown, start, past, c.width()+room+2)
	p.caption(shown, v, start)
	if n := w.total - len(shown); n > 0 && !(w.past && w.Some) {
		p.add(v.Width, span{plain, " " + w.others(shown, n)})
	}
}

// copiesLeft writes below each chain that lacks copies how many are left, and marks the time that is
// shown.
func (p *Picture) copiesLeft(w *world, v *View, shown []chain, start int, past *lanes, pastStart int) {
	var left line
	if w.dead+w.short > 0 && len(shown) > 0 {
		left = line{{plain, " copies left"}}.to(start)
		for i := range shown {
			left = append(left, shown[i].left())
		}
	}
	if past != nil && past.cursor >= 0 {
		left = append(left.to(pastStart+past.cursor), span{plain, "▲"})
		if at := " " + w.now.Format("15:04:05.0"); left.width()+len(at) < v.Width {
			left = append(left, span{plain, at})
		}
	}
	if len(left) > 0 {
		p.add(v.Width, left...)
	}
}

// others says how the chains are that are not drawn.
func (w *world) others(shown []chain, n int) string {
	lack := w.short + w.dead
	for i := range shown {
		if shown[i].isShort() || shown[i].isGone() {
			lack--
		}
	}
	switch {
	case lack > 0:
		return fmt.Sprintf("%s not drawn; %s of them lack copies", plural.Grouped(n, "chain is", "chains are"),
			num(lack))
	case n == w.total:
		return "A bar is the number of copies. To see where a chain is, press / and type its name."
	}
	return plural.Grouped(n, "other chain has all its copies", "other chains have all their copies")
}

// left returns how many copies are left of a chain that lacks some.
func (c *chain) left() span {
	switch {
	case c.isGone():
		return span{gone, "0 "}
	case c.isShort():
		return span{short, strconv.Itoa(c.live) + " "}
	}
	return span{plain, "  "}
}

// caption names one chain: the chosen one, or the worst.
func (p *Picture) caption(shown []chain, v *View, start int) {
	at := slices.IndexFunc(shown, func(c chain) bool { return c.ID == v.Chain })
	if at < 0 {
		at = slices.IndexFunc(shown, func(c chain) bool { return c.isGone() })
	}
	if at < 0 {
		return
	}
	text := shown[at].text()
	start += 2 * at
	if n := displaywidth.String(text) + 2; start+n <= v.Width {
		p.add(v.Width, span{plain, strings.Repeat(" ", start)}, span{bold, "▲ " + text})
	} else {
		p.add(v.Width, span{plain, strings.Repeat(" ", max(1, start-n+1))}, span{bold, text + " ▲"})
	}
}

// text says where the copies of a chain are.
func (c *chain) text() string {
	on, out, to := c.on(live), c.on(lost), c.on(coming)
	text := fmt.Sprintf("%s: %d of %d", c.ID, c.live, c.desired)
	if len(on) > 0 {
		text += ", on " + list(on)
	}
	switch {
	case len(out) == 1 && c.isGone():
		text += ", its only copy is on " + out[0]
	case len(out) > 0:
		text += ", out of reach on " + list(out)
	}
	if len(to) > 0 {
		text += ", on its way to " + list(to)
	}
	if c.Owner != nil {
		text += ", " + c.owned() + " by " + c.Owner.Node
	}
	return text
}

// on returns the nodes that have such a copy.
func (c *chain) on(s sign) []string {
	var out []string
	for id, has := range c.copies {
		if has == s {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// special returns the chains that lack copies, move or are chosen, the worst ones if they are more
// than most.
func (w *world) special(most int, chosen string) []chain {
	var out []chain
	for _, wanted := range []func(*chain) bool{
		func(c *chain) bool { return c.ID == chosen },
		func(c *chain) bool { return c.ID != chosen && c.isGone() },
		func(c *chain) bool { return c.ID != chosen && !c.isGone() && (c.isShort() || c.coming > 0) },
	} {
		for i := range w.chains {
			if wanted(&w.chains[i]) {
				out = append(out, w.chains[i])
			}
		}
	}
	out = out[:min(len(out), most)]
	slices.SortFunc(out, func(a, b chain) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// strand returns what each row has of a chain.
func (c *chain) strand(at map[string]int, rows int) []span {
	signs := make([]sign, rows)
	first, last := rows, -1
	for id, s := range c.copies {
		i, ok := at[id]
		if !ok {
			continue
		}
		first, last = min(first, i), max(last, i)
		const better = "○◐●"
		if strings.IndexRune(better, rune(s)) > strings.IndexRune(better, rune(signs[i])) {
			signs[i] = s
		}
	}
	out := make([]span, rows)
	for i, s := range signs {
		look := plain
		switch {
		case s == coming:
			look = moving
		case s == lost && c.isGone():
			look = gone
		case s == lost:
			look = short
		case s == 0 && first < i && i < last:
			s = '│'
		case s == 0:
			s = ' '
		}
		out[i] = span{look, string(rune(s)) + " "}
	}
	return out
}
