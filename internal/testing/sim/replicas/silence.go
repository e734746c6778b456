package replicas

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file simulates primaries that serve without the leader (docs/internals/rules.md#r11).

// silence is a part of a world.
type silence struct {
	continuing bool          // most chains have on_silence continue
	outageEnd  time.Duration // when the servers return
	messages   []message
}

// message is a direct renewal on its way to a member, or back.
type message struct {
	from     *node
	by       *steps.Copy
	ask      *steps.Ask
	to       *node
	at       time.Duration
	answered bool
	ttl      time.Duration
}

// claim is until when a node has promised that it owns a chain under a token.
type claim struct {
	token placement.Token
	until time.Duration
}

func (w *World) leaderless() bool { return w.now < w.outageEnd }

// promised returns when the supervisor kills s, if it still serves.
func (s *server) promised() time.Duration { return max(s.node.lease, s.claim.until) }

// ofMachines returns the names of the faults that need no servers.
func ofMachines() []string {
	return []string{
		"power off", "disk lost", "server restarted", "cut off", "servers unplugged", "replica lags", "adapter hangs",
		"agent frozen", "state stale", "agent unheard", "agent restarted", "primary cut off with replicas",
	}
}

// silences returns the further faults of a world with on_silence continue.
func (w *World) silences() []fault {
	return []fault{
		{"servers down", 3, func(*node) { w.outageEnd = w.now + time.Duration(1+w.rng.IntN(200))*step }},
		{"agent unheard", 2, func(n *node) { n.suffer(unheard) }},
		{"agent restarted", 3, (*node).stop},
		{"primary cut off with replicas", 8, func(*node) { w.cutOffPrimary(w.chain()) }},
		{"lease changed", 2, func(*node) {
			cfg := w.Machine.View().Config
			cfg.LeaseTTL = pick(w, 3*time.Second, 5*time.Second, 8*time.Second)
			w.command(fsm.NewPutConfig(cfg))
		}},
		{"on_silence changed", 2, func(*node) {
			w.update(w.chain(), func(s *placement.Spec) {
				s.OnSilence = pick(w, placement.SilenceStop, placement.SilenceContinue, placement.SilenceContinue)
			})
		}},
	}
}

// cutOffPrimary separates a primary and some members from the leader. They return one by one.
func (w *World) cutOffPrimary(id placement.ChainID) {
	r := w.Machine.View().Replication(id)
	if r == nil {
		return
	}
	for _, m := range r.Members {
		if m.Node == r.Primary {
			w.node(m.Node).until[cut] = w.now + 25*time.Second
		} else if w.rng.IntN(3) > 0 {
			w.node(m.Node).suffer(cut)
		}
	}
}

// ask sends the request of a primary.
func (n *node) ask(c *steps.Copy, ask *steps.Ask) {
	for _, to := range ask.Nodes {
		n.w.post(message{from: n, by: c, ask: ask, to: n.w.node(to)})
	}
}

// post sends a message, which may be lost or late.
func (w *World) post(m message) {
	m.at = w.now
	if w.chance(10) {
		m.at += time.Duration(w.rng.IntN(40)) * step
	}
	if !m.from.has(unheard) && !m.to.has(unheard) && !w.chance(20) {
		w.messages = append(w.messages, m)
	}
}

// deliver acts on the messages that arrive now.
func (w *World) deliver() {
	all := w.messages
	w.messages = nil
	for _, m := range all {
		switch {
		case w.now < m.at:
			w.messages = append(w.messages, m)
		case m.answered:
			m.from.renewedBy(m)
		case m.to.acts() && m.to.set.Of(m.ask.Chain) != nil:
			c := m.to.set.Of(m.ask.Chain)
			m.ttl = c.Renew(w.now, m.from.id, m.ask.Renewal)
			m.answered = true
			m.to.advance(c, m.to.driven(c))
			w.post(m)
		}
	}
}

// renewedBy takes an answer, as packages driver and keeper do.
func (n *node) renewedBy(m message) {
	d := n.copies[m.by]
	if !n.acts() || d == nil {
		return
	}
	until := m.by.Renewed(m.ask, m.to.id, m.ttl)
	if d.own.Token == m.ask.Token && n.w.now < d.own.Until && until > d.own.Until {
		n.w.Counts["renewed directly"]++
		d.extended = until
		d.own.Until = until
		n.advance(m.by, d)
	}
}

// mayForce reports whether an operator can force a grant of c. One who is told to turns machines off.
func (w *World) mayForce(c *placement.Chain, standings placement.Standings) bool {
	v := &w.Machine.View().View
	if primaries.MayForce(v, c, standings, w.Clock, false).OK() {
		return true
	}
	if !primaries.MayForce(v, c, standings, w.Clock, true).OK() {
		return false
	}
	if w.healed { // all machines run, so only those that were replaced with their disks are off
		unsealed := func(id placement.NodeID) bool {
			return w.node(id).server(holder.Replica{Chain: c.ID, ID: v.Replication(c.ID).ID}) != nil
		}
		return !slices.ContainsFunc(v.MayStillServe(c, standings), unsealed)
	}
	w.Counts["machines turned off"]++
	for _, id := range v.MayStillServe(c, standings) {
		w.node(id).stop()
		w.node(id).suffer(off)
	}
	return true
}

// turnOffSilent is an operator who has reverted a chain with the members of r. The log cannot stop a primary that
// does not read it, so the operator turns that machine off (docs/internals/rules.md#r11).
func (w *World) turnOffSilent(r *placement.Replication) {
	if r.DirectTTL == 0 || r.Primary == "" {
		return
	}
	if n := w.node(r.Primary); n.has(cut) || n.has(stale) {
		n.stop()
		n.suffer(off)
	}
}

// checkServing checks one-serves.
func (w *World) checkServing() {
	var serving []*server
	for _, n := range w.nodes {
		for _, s := range n.servers {
			if !s.serving() || s.claim.token != s.step.Token || w.now >= s.claim.until {
				continue
			}
			if i := slices.IndexFunc(serving, func(x *server) bool { return x.Replica == s.Replica }); i >= 0 {
				w.fail("one-serves: nodes %s and %s serve chain %s", serving[i].node.id, n.id, s.Chain)
			}
			serving = append(serving, s)
		}
	}
}
