package top

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clipperhouse/displaywidth"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// say writes a sentence and what follows it.
func (p *Picture) say(v *View, s says) {
	p.wrap(v.Width-1, 1, span{plain, " "}, span{s.tone, strings.TrimSpace(s.title)})
	if s.more != "" {
		p.wrap(v.Width-1, 1, span{plain, " " + s.more})
	}
	p.add(v.Width)
}

// chain draws the page of the chosen chain: where it is, and why there.
func (p *Picture) chain(w *world, v *View) {
	p.say(v, w.where(v.Chain))
	if w.find(v.Chain) == nil {
		return
	}
	if e := w.Answer.Why; e != nil && e.Replication != nil && w.Answer.Ask.Chain == v.Chain && !w.past {
		p.replicas(v, e)
	}
	p.why(w, v)
	p.add(v.Width)
	p.decisions(w, v)
}

// replicas lists how far each copy of a database is.
func (p *Picture) replicas(v *View, e *api.Explanation) {
	r := e.Replication
	if e.Vacant != nil {
		p.say(v, says{gone, "It has no primary.", findings.Sentence(e.Vacant.Why)})
	} else if r.NoWrites != "" {
		p.say(v, says{gone, "It takes no writes.", findings.Sentence(string(r.NoWrites))})
	}
	p.add(v.Width, span{bold, " How far each copy is"})
	names := 2
	for i := range r.Copies {
		names = min(nameMax, max(names, displaywidth.String(r.Copies[i].Node)))
	}
	for i := range r.Copies {
		c := &r.Copies[i]
		text := "no position"
		if c.Position != nil {
			text = fmt.Sprintf("at %d/%d", c.Position.Token, c.Position.Offset)
		}
		if !c.Member {
			text += ", no member"
		}
		p.add(v.Width, span{plain, "   " + pad(c.Node, names) + "  " + pad(c.Role, 7) + "  " + text + "  "}, span{short, string(c.Trouble)})
	}
	p.add(v.Width)
}

// decisions lists what was decided about the chosen chain.
func (p *Picture) decisions(w *world, v *View) {
	for i := range w.Decisions {
		if d := &w.Decisions[i]; d.Chain == v.Chain && d.Verdict == "accepted" && p.room(v) > 1 {
			p.event(w, v, new(decided(d)), false)
		}
	}
}

// why draws how well the nodes suit the chosen chain, and what is done with it.
func (p *Picture) why(w *world, v *View) {
	p.add(v.Width, span{bold, " Why " + v.Chain + " is there"})
	e := w.Answer.Why
	switch {
	case w.past:
		p.add(v.Width, span{plain, " The decisions tell why. The scores are known only for the present."})
		return
	case w.leader == "":
		p.add(v.Width, span{plain, " Only a leader can tell."})
		return
	case w.Answer.Ask.Chain == v.Chain && w.Answer.Trouble != "":
		p.wrap(v.Width-1, 1, span{plain, " " + findings.Sentence(w.Answer.Trouble)})
		return
	case w.Answer.Ask.Chain != v.Chain || e == nil:
		p.add(v.Width, span{plain, " Asking the leader."})
		return
	}
	all := slices.Concat(e.Holders, e.Candidates)
	names := 2
	for i := range all {
		names = min(nameMax, max(names, displaywidth.String(all[i].Node)))
	}
	width := min(48, v.Width/3)
	floor := min(width-1, int(w.floor(v.Chain)*float64(width)))
	most := max(1, min(len(e.Holders)+8, p.room(v)-5)) // with room for the floor, the conclusion and a decision
	for _, c := range all[:min(len(all), most)] {
		p.rating(w, v, &c, names, width, floor)
	}
	scale := strings.Repeat(" ", names+5+floor) + fmt.Sprintf("floor %v", w.floor(v.Chain))
	rule := fmt.Sprintf("   a copy moves when its machine is below, and another is better by %v", w.gap(v.Chain))
	if displaywidth.String(scale+rule) < v.Width {
		scale += rule
	}
	p.add(v.Width, span{plain, scale})
	next := map[string]string{"move": "Next: move a copy.", "repair": "Next: make a missing copy.", "drop": "Next: delete a copy."}[e.Action]
	if next == "" {
		next = "Nothing is done."
	}
	p.wrap(v.Width-1, 1, span{plain, " "}, span{bold, next}, span{plain, " " + findings.Sentence(e.Text)})
}

// rating draws the score of a node on an axis from 0 to 1.
func (p *Picture) rating(w *world, v *View, c *api.Candidate, names, width, floor int) {
	sign, axis, score := " ", []rune(strings.Repeat("─", width)), "    "
	if x := w.find(v.Chain); x != nil && x.copies[c.Node] != 0 {
		sign = string(rune(x.copies[c.Node]))
	}
	axis[floor] = '┊'
	if shown := findings.ShownScore(c); shown != nil {
		axis[min(width-1, int(*shown*float64(width)))] = '●'
		score = fmt.Sprintf("%.2f", findings.RoundDown(*shown, 2))
	}
	p.add(v.Width-1, span{plain, " " + sign + " " + pad(c.Node, names) + "  "}, span{plain, string(axis)},
		span{plain, "  " + score + "  " + w.against(c)})
}

// machine draws the page of the chosen machine: whether it may be stopped, and what it has.
func (p *Picture) machine(w *world, v *View) {
	n := w.node(v.Node)
	if n == nil {
		p.say(v, says{short, "There is no node " + v.Node + ".", ""})
		return
	}
	p.say(v, w.mayStop(n))
	if text := w.trouble(n); text != "" {
		p.wrap(v.Width-1, 1, span{plain, " "}, span{short, text})
		p.add(v.Width)
	}
	a := &w.Answer
	if a.Ask.Node == n.ID && !w.past {
		if a.Stop != nil && len(a.Stop.Blockers) > 1 {
			for _, b := range a.Stop.Blockers[1:min(len(a.Stop.Blockers), 5)] {
				p.wrap(v.Width-1, 3, span{plain, " · " + findings.Sentence(b.Text)})
			}
			if more := a.Stop.BlockersTotal - 5; more > 0 {
				reasons := plural.Grouped(more, "more reason", "more reasons")
				p.add(v.Width, span{plain, " · and " + reasons + " like these"})
			}
			p.add(v.Width)
		}
		if a.Node != nil && a.Node.Drain != nil {
			p.say(v, draining(a.Node))
		}
	}
	p.holds(w, v, n)
	p.events(w, v, n.ID)
}

// holds lists the chains of a machine, those with the fewest copies first.
func (p *Picture) holds(w *world, v *View, n *node) {
	var mine []*chain
	width := 0
	for i := range w.chains {
		if c := &w.chains[i]; c.copies[n.ID] != 0 {
			mine = append(mine, c)
			width = min(30, max(width, displaywidth.String(c.ID)))
		}
	}
	if w.Some || len(mine) == 0 {
		return
	}
	slices.SortStableFunc(mine, func(a, b *chain) int { return a.live - b.live })
	most := max(1, p.room(v)/2-1)
	p.add(v.Width, span{bold, " What it holds"})
	for _, c := range mine[:min(len(mine), most)] {
		p.add(v.Width, span{plain, " " + string(rune(c.copies[n.ID])) + " " + pad(c.ID, width) + "  " + c.others(n.ID)})
	}
	if more := len(mine) - most; more > 0 {
		p.add(v.Width, span{plain, "   and " + num(more) + " more"})
	}
	p.add(v.Width)
}
