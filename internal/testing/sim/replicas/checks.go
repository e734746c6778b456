package replicas

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
)

// history is what has happened to the data of a chain.
type history struct {
	last     write           // the last confirmed one: a log that has it has all before it
	at       time.Duration   // when it was confirmed
	leads    placement.Token // the highest of a primary
	forgiven placement.Token // writes under lower tokens may be lost
}

func (w *World) history(id string) *history {
	if w.data[id] == nil {
		w.data[id] = new(history)
	}
	return w.data[id]
}

// keeps reports whether s, which may be nil, has every confirmed write.
func (h *history) keeps(s *server) bool {
	return h.last == write{} || s != nil && slices.Contains(s.log, h.last)
}

// forgive follows a grant that has allowed loss.
func (w *World) forgive(o *placement.Owner) {
	h := w.history(o.Replication.ID)
	h.last, h.forgiven = write{}, o.Token
}

// promoted checks kept.
func (w *World) promoted(s *server) {
	h := w.history(s.ID)
	w.note("%s leads %s from %v", s.node.id, s.Chain, s.step.From)
	if s.step.Token > h.leads && s.step.Token > h.last.token && s.step.Token >= h.forgiven && !h.keeps(s) {
		w.fail("kept: node %s leads chain %s with token %d, and lacks write %v", s.node.id, s.Chain, s.step.Token, h.last)
	}
	h.leads = max(h.leads, s.step.Token)
}

// confirm checks one-primary when s answers a write.
func (w *World) confirm(s *server, x write) {
	switch h := w.history(s.ID); {
	case x.token < h.forgiven:
	case x.token < h.leads:
		w.fail("one-primary: node %s confirms write %v of chain %s, although token %d leads", s.node.id, x, s.Chain, h.leads)
	default:
		h.last, h.at = x, w.now
		w.Counts["writes confirmed"]++
	}
}

// dropped checks member-stays.
func (w *World) dropped(n *node, copied holder.Replica) {
	w.note("%s drops %s", n.id, copied.Chain)
	r, s := w.Machine.View().Replication(copied.Chain), n.server(copied)
	if r.Member(n.id) != nil && r.ID == copied.ID && s != nil && (s.connected || s.role == holder.RolePrimary) {
		w.fail("member-stays: node %s drops chain %s, whose members are %v", n.id, copied.Chain, r.Members)
	}
}

// checkGrant checks that an operator's grant is needed, and loses no more than it must, while all nodes run.
func (w *World) checkGrant(c *placement.Chain, op *fsm.GrantPrimary) {
	v := w.Machine.View()
	r := v.Replication(c.ID)
	copied, h, lost := holder.Replica{Chain: c.ID, ID: r.ID}, w.history(r.ID), 0
	for _, m := range r.Members {
		if s := w.node(m.Node).server(copied); s == nil || s.blank {
			lost++
		} else if h.keeps(s) && !h.keeps(w.node(op.Node).server(copied)) {
			w.fail("kept: an operator grants chain %s to node %s, but only node %s has write %v", c.ID, op.Node, m.Node, h.last)
		}
	}
	if lost <= r.Acks && !r.Doubted {
		w.fail("heals: %d members of chain %s have lost data, and it needs an operator: %s", lost, c.ID, v.WhyNoPrimary(c, w.standing, w.Clock))
	}
	w.Counts["operator needed"]++
}

// patience is for how long an operator lets a chain be vacant while all nodes run.
const patience = 20 * time.Second

// heal ends the faults, and waits until every chain is whole.
func (w *World) heal() {
	w.note("heal")
	w.healed = true
	for _, n := range w.nodes {
		n.until = [troubles]time.Duration{}
	}
	owned := map[placement.ChainID]time.Duration{}
	for end := w.now + healMax; w.failed == nil; {
		for range time.Second / step {
			w.step()
		}
		w.tidyNodes()
		why := ""
		for _, id := range w.chains {
			if !w.Machine.View().Owner(id).Vacant() {
				owned[id] = w.now
			} else if w.now >= max(owned[id], faulty)+patience {
				w.grant(w.Machine.View().Chain(id))
			}
			why += w.whyNotWhole(id)
		}
		if why == "" {
			if err := invariant.Accounting(w.Machine.View()); err != nil {
				w.fail("%v", err)
			}
			return
		}
		if w.now >= end {
			w.fail("heals: %s", why)
		}
	}
}

// tidyNodes is an operator who makes all nodes eligible, and purges orphans.
func (w *World) tidyNodes() {
	v := w.Machine.View()
	for _, n := range w.nodes {
		if m := v.Node(n.id); m != nil && m.Eligibility != placement.Eligible {
			w.command(&fsm.SetEligibility{Node: n.id, Eligibility: placement.Eligible})
		}
		v.UnlistedCopies(n.id, func(s fsm.UnlistedCopy) bool {
			if s.Unadopted() && v.RestoreGuard == nil {
				w.command(&fsm.PurgeOrphan{Node: n.id, Chain: s.Chain})
			}
			return true
		})
	}
}

// whyNotWhole returns what a chain lacks, or "".
func (w *World) whyNotWhole(id placement.ChainID) string {
	v := w.Machine.View()
	c, o, r := v.Chain(id), v.Owner(id), v.Replication(id)
	// A move waits without end if its victim may not go for lack of nodes (docs/internals/rules.md#s8).
	settled := len(c.Moves) == 0 || c.Spec.Desired == len(w.nodes)
	whole := r != nil && !o.Vacant() && w.history(r.ID).at > faulty && w.history(r.ID).last.token == o.Token &&
		settled && len(c.Holders) == c.Spec.Desired && v.LiveCount(c) == c.Spec.Desired
	servers := ""
	for _, n := range w.nodes {
		copies := 0
		for _, s := range n.servers {
			if s.Chain == id {
				copies++
				whole = whole && s.ID == r.ID && !s.blank && s.position().Token == o.Token
				servers += fmt.Sprintf(" %s %s %s %v;", n.id, s.ID, s.role, s.position())
			}
		}
		whole = whole && c.Wanted(n.id) == (r.Member(n.id) != nil) && c.Wanted(n.id) == (copies > 0)
	}
	if whole {
		return ""
	}
	return fmt.Sprintf("chain %s is %+v with desired %d, its owner %+v with %+v, and its servers are%s\n", id, *c, c.Spec.Desired, *o, r, servers)
}
