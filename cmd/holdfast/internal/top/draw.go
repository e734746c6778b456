package top

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clipperhouse/displaywidth"

	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

const (
	nameMax   = 16  // columns for the name of a node
	wide      = 120 // from so many columns on, there is room for lanes
	headed    = 20  // from so many rows on, tables have column headings
	roomy     = 30  // from so many rows on, answers may take more than one
	tall      = 36  // from so many rows on, the first page says why the chosen chain is where it is
	questions = 13  // columns
)

// Draw draws a state.
func Draw(s *State, v View) *Picture {
	p := &Picture{}
	if v.Silent {
		s = s.unanswered(v.Ask())
	}
	w := newWorld(s, v.Now)
	if !v.At.IsZero() {
		w = newWorld(s.before(v.At), v.Now)
	}
	p.head(w, &v)
	switch {
	case v.Page == Help:
		p.help(&v)
	case v.Page == Find:
		p.find(s, &v)
	case v.Page == Pools:
		p.poolsPage(w, &v)
	case v.Page == Opened && v.Chains && w.pooled(v.Chain) != nil:
		p.pooledChain(w, &v)
	case v.Page == Opened && v.Chains:
		p.chain(w, &v)
	case v.Page == Opened:
		p.machine(w, &v)
	default:
		p.home(w, s, &v)
	}
	p.foot(&v)
	return p
}

// home draws the first page.
func (p *Picture) home(w *world, s *State, v *View) {
	p.sentences(w, v)
	p.poolsBriefly(w, v)
	rows := len(w.nodes)
	if v.Height > 0 {
		others := 5 // the headings, the copies left, a caption, what is not drawn, and the foot
		if v.Width >= wide {
			others += 2 // tags
		}
		rows = min(rows, max(1, v.Height-len(p.lines)-others))
	}
	p.loom(w, s, v, rows)
	p.onTheWay(w, v)
	const explained = 18 // rows, with some events
	explains := v.Chains && w.find(v.Chain) != nil && v.Height >= tall && p.room(v) >= explained
	if p.room(v) > 2 {
		p.add(v.Width)
		list := *v
		if explains {
			list.Height = len(p.lines) + explained/3
		}
		p.events(w, &list, "")
	}
	if explains {
		p.add(v.Width)
		p.why(w, v)
	}
}

// head writes the name of the cluster, its size, and how fresh the picture is.
func (p *Picture) head(w *world, v *View) {
	pools := w.pools()
	left := line{
		{plain, " "},
		{bold, w.Overview.Status.Cluster.Name},
		{plain, fmt.Sprintf("   %s, %s", plural.Grouped(len(w.nodes), "node", "nodes"),
			plural.Grouped(w.total+pools.Chains, "chain", "chains"))},
	}
	if pools.Total > 0 && w.stale == "" {
		left = append(left, span{plain, ", " + plural.Grouped(pools.Workers, "worker", "workers")})
	}
	right := span{plain, fmt.Sprintf("live from %s  %s", w.Overview.Status.Node, w.now.Format(time.TimeOnly)+zone(w.now))}
	switch {
	case w.past:
		at := "15:04:05.0"
		if day := clock(w.now, v.Now.In(w.now.Location())); !strings.Contains(day, ":") {
			at = "Jan 2, " + at
		}
		right = span{inverse, " PAST " + w.now.Format(at) + zone(w.now) + " "}
	case v.Silent:
		right = span{short, "no answer for " + length(v.Now.Sub(w.Asked))}
	case w.stale != "":
		at := w.now.Format(time.TimeOnly) + zone(w.now)
		right = span{short, "last state known to " + w.Overview.Status.Node + "  " + at}
	}
	p.add(v.Width, append(left.to(max(left.width()+2, v.Width-displaywidth.String(right.text)-1)), right)...)
	p.add(v.Width)
}

// sentences writes the findings, the worst first, and the answers to three questions.
func (p *Picture) sentences(w *world, v *View) {
	switch {
	case v.Silent && !w.past && v.Distrust != "":
		p.say(v, says{short, "TLS with the nodes fails.", "Asking all nodes again: " + v.Distrust + "."})
		return
	case v.Silent && !w.past:
		p.say(v, says{
			short, "No node answers.",
			fmt.Sprintf("What you see is %s old. The cluster may well be fine: asking all nodes again.", length(v.Now.Sub(w.Asked))),
		})
		return
	case w.past && w.Some:
		who := "Every machine answers."
		if len(w.down) > 0 {
			who = "No answer from " + machines(w.down) + "."
		}
		p.say(v, says{bold, who, "The chains are too many to know how each was then."})
		return
	}
	found, summary := w.verdict()
	p.findings(w, v, found, saysOf(summary.Headline))
	if w.total+w.pools().Chains == 0 {
		return
	}
	var beside []*Picture // in a wide terminal
	for i, a := range []says{saysOf(summary.Safe), saysOf(summary.Stop), saysOf(summary.Doing)} {
		switch {
		case w.past && i == 1:
			continue // the nodes say this only for the present
		case v.Width >= wide:
			q := &Picture{}
			column := v.Width/3 - 2
			q.add(column, span{plain, []string{"Is my data safe?", "May I stop a machine?", "What is it doing?"}[i]})
			q.answer(column, "", a)
			beside = append(beside, q)
			continue
		}
		question := []string{" Data safe?", " Stop one?", " Doing"}[i]
		if v.Height > 0 && v.Height < roomy {
			a.more = a.fitting(v.Width - 1 - questions)
		}
		p.answer(v.Width-1, pad(question, questions), a)
	}
	p.beside(v.Width, v.Width/3, beside)
	p.add(v.Width)
}

// answer writes an answer after a label. If a later sentence begins with a figure, each sentence gets a row, so
// that the figures stay apart. Otherwise the answer takes as few lines as it can.
func (p *Picture) answer(width int, label string, a says) {
	indent := len(label)
	rows := strings.SplitAfter(a.more, ". ")
	if !slices.ContainsFunc(rows[1:], func(row string) bool { return strings.IndexAny(row, "0123456789") == 0 }) {
		p.wrap(width, indent, span{plain, label}, span{a.tone, a.title}, span{plain, " " + a.more})
		return
	}
	p.wrap(width, indent, span{plain, label}, span{a.tone, a.title})
	for _, row := range rows {
		p.wrap(width, indent, span{plain, pad("", indent)}, span{plain, strings.TrimSpace(row)})
	}
}

// fitting returns the first of the further sentences, if it fits on the same line.
func (s *says) fitting(width int) string {
	first := strings.TrimSpace(strings.SplitAfter(s.more, ". ")[0])
	if displaywidth.String(s.title+" "+first) > width {
		return ""
	}
	return first
}

// hasHeadings reports whether the terminal can spare a row for the column headings of a table.
func (v *View) hasHeadings() bool { return v.Height == 0 || v.Height >= headed }

// room returns how many lines are left above the keys.
func (p *Picture) room(v *View) int {
	if v.Height == 0 {
		return 12 // for each part
	}
	return v.Height - 1 - len(p.lines)
}
