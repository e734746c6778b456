package top

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/findings"
)

// verdict returns the findings and the summary. The server sends them for the present. For the past,
// and for an older server, they are computed in the same way from what is known here.
func (w *world) verdict() ([]api.Finding, *api.Summary) {
	if o := &w.Overview; !w.past && o.Summary != nil {
		return o.Status.Findings, o.Summary
	}
	in, singles := w.input()
	in.Status.Findings = findings.Of(in)
	return in.Status.Findings, findings.Summarize(in, w.Overview.Nodes, singles)
}

// trouble returns what is unusual about a member and why, or "".
func (w *world) trouble(n *node) string {
	if !w.past && w.Overview.Summary != nil {
		return string(n.Trouble)
	}
	in, _ := w.input()
	return in.Explain(n.ID)
}

// input returns what findings depend on, as far as it is known here.
func (w *world) input() (*findings.Input, *findings.Singles) {
	s := w.Overview.Status
	if w.past {
		s = api.ClusterStatus{Node: s.Node, Leader: s.Leader, Voters: s.Voters}
	}
	if s.Now == 0 && len(w.Decisions) > 0 {
		d := &w.Decisions[0]
		s.LeaderTime = d.ClusterTime + api.ClusterTime(w.now.Sub(d.WallTime))
	}
	in := &findings.Input{
		Status: &s, Lease: time.Duration(s.Owned.LeaseTTL), LeaseTTL: time.Duration(w.Config.LeaseTTL), RepairDelay: time.Duration(w.Config.RepairDelay),
		FixedHeartbeat: true, // or not known
	}
	for _, n := range w.nodes {
		member := findings.Node{ID: n.ID, Zone: n.Zone, State: n.State, Eligibility: n.Eligibility}
		if !n.up {
			member.Unreachable, member.Conditions = w.failure(n.ID)
		}
		in.Nodes = append(in.Nodes, member)
	}
	singles := &findings.Singles{}
	for i := range w.chains {
		c := &w.chains[i]
		switch {
		case c.isGone():
			in.Unreadable = append(in.Unreadable, *c.Chain)
		case c.live == 0:
			in.New++
		case c.isShort() && (w.past || c.Health != "unplaceable"):
			in.Under = append(in.Under, *c.Chain)
		}
		if c.live == 1 {
			singles.Add(c.ID, c.desired)
		}
		if c.Vacant != nil && !w.past {
			in.Ownerless = append(in.Ownerless, *c.Chain)
		}
	}
	if w.Some {
		return in, nil
	}
	s.Chains.Total, s.Chains.Under, s.Chains.Unavailable, s.MovesOpen = w.total+w.pools().Chains, len(in.Under), w.dead+in.New, w.coming
	return in, singles
}

// failure returns since when a node has not been alive, and why, as far as the history tells.
func (w *world) failure(id string) (api.ClusterTime, []api.Condition) {
	i := slices.IndexFunc(w.Decisions, func(d api.Decision) bool { return string(d.To) == id && fell(&d) })
	if i < 0 {
		return 0, nil
	}
	return w.Decisions[i].ClusterTime, []api.Condition{{Kind: "failing", Why: w.Decisions[i].Detail}}
}

// fell reports whether a decision says that a node is no longer alive.
func fell(d *api.Decision) bool { return d.Was == api.NodeAlive }

// toneOf returns the style for a severity.
func toneOf(severity string) style {
	switch severity {
	case "":
		return bold
	case api.SeverityCritical:
		return gone
	}
	return short
}

func saysOf(s api.Statement) says { return says{toneOf(string(s.Severity)), s.Title, s.Detail} }

// findings writes the headline and the other findings. In a terminal these have a line each, as far as
// that leaves room for the machines.
func (p *Picture) findings(w *world, v *View, found []api.Finding, headline says) {
	if len(found) > 1 && v.Height > 0 && v.Height < roomy {
		headline.more = found[0].Cause // without the advice
	}
	p.say(v, headline)
	rest := found[min(1, len(found)):]
	shown := len(rest)
	if v.Height > 0 && shown > 0 {
		const others, machinesMin = 10, 8 // rows: answers, captions, keys and blank lines
		p.lines = p.lines[:len(p.lines)-1]
		if most := max(1, min(v.Height/4, v.Height-len(p.lines)-others-min(len(w.nodes), machinesMin))); shown > most {
			shown = most - 1
		}
	}
	for _, f := range rest[:shown] {
		title := span{toneOf(f.Severity), f.Title}
		if v.Height == 0 {
			p.wrap(v.Width-1, 3, span{plain, " "}, title, span{plain, strings.TrimRight(" "+f.Cause+" "+string(f.Advice), " ")})
		} else {
			p.add(v.Width-1, span{plain, " "}, title, span{plain, " " + f.Cause})
		}
	}
	if shown < len(rest) {
		p.add(v.Width-1, span{plain, " And " + num(len(rest)-shown) + " more; to see all: holdfast status"})
	}
	if len(rest) > 0 {
		p.add(v.Width)
	}
}
