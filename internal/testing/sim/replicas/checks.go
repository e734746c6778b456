package replicas

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
)

// history is what has happened to the data of a chain.
type history struct {
	last     write                       // the last confirmed one: a log that has it has all before it
	at       time.Duration               // when it was confirmed
	leads    placement.Token             // the highest of a primary
	forgiven placement.Token             // writes under lower tokens may be lost
	unacked  placement.Token             // the same, but without an operator, because acks is 0
	logs     map[placement.Token][]write // of each primary
}

func (w *World) history(id string) *history {
	if w.data[id] == nil {
		w.data[id] = &history{logs: map[placement.Token][]write{}}
	}
	return w.data[id]
}

// keeps reports whether s, which may be nil, has every confirmed write.
func (h *history) keeps(s *server) bool {
	return h.last == write{} || s != nil && slices.Contains(s.log, h.last)
}

// heir returns the copy with which a chain goes on after a grant, or nil. That is the chosen one, unless it has lost
// its data since its seal. It then cannot lead, and the member with the highest position takes its place.
func (w *World) heir(op *fsm.GrantPrimary) *server {
	r := w.Machine.View().Replication(op.Chain)
	data := holder.Replica{Chain: op.Chain, ID: r.ID}
	chosen := w.node(op.Node).server(data)
	if op.AllowLoss || (chosen != nil && !chosen.blank) {
		return chosen
	}
	var best *server
	for _, m := range r.Members {
		s := w.node(m.Node).server(data)
		if s == nil || s.blank {
			continue
		}
		if best == nil || s.position().Compare(*best.position()) > 0 {
			best = s
		}
	}
	return best
}

// granted follows a grant.
func (w *World) granted(op *fsm.GrantPrimary) {
	o := w.Machine.View().Owner(op.Chain)
	h := w.history(o.Replication.ID)
	if s := w.heir(op); s != nil {
		h.logs[o.Token] = s.log
	}
	for _, s := range w.servers(op.Chain) { // no disk of this simulation goes back in time
		if c := o.Replication.Exceeded(s.node.id, s.position()); c != nil && s.ID == o.Replication.ID {
			w.fail("false alarm: node %s has chain %s at %v, above %+v", s.node.id, s.Chain, s.position(), *c)
		}
	}
	if op.AllowLoss {
		h.last = write{}
		h.forgiven = o.Token
	}
	if op.AllowLoss && !op.Keep && o.Replication.Acks == 0 {
		h.unacked = o.Token
	}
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
	w.confirmed[x] = true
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
	w.note("%s drops %v", n.id, copied)
	r, s := w.Machine.View().Replication(copied.Chain), n.server(copied)
	if r.Member(n.id) == nil || r.ID != copied.ID || (!s.connected && s.role != holder.RolePrimary) {
		return
	}
	// Nothing calls back a step that runs, so the copy may have become a member since the order. Under a token
	// that has ended it confirms nothing, and judgeDrop checks its data.
	was := s.ordered
	wasMember := was.Chain(s.Chain) != nil && isPresent(was, s) && was.Replication(s.Chain).Member(n.id) != nil
	if wasMember || s.step.Token > r.Seal {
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
		}
	}
	for _, s := range w.servers(c.ID) {
		counts := s.ID == r.ID && !s.blank && (r.Member(s.node.id) != nil || r.Doubted) && versionOf(v, s) == nil
		counts = counts && !v.ReleasedData(s.node.id, c.ID, s.ID) // its version has ended
		if said := w.standing(c.ID, s.node.id); said != nil && said.Error != "" && s.bound == "" {
			continue // another server has its port; erased checks that the preview names it
		}
		if counts && h.keeps(s) && !h.keeps(w.node(op.Node).server(copied)) {
			w.fail("kept: an operator grants chain %s to node %s, but only node %s has write %v; it says %+v",
				c.ID, op.Node, s.node.id, h.last, w.standing(c.ID, s.node.id))
		}
	}
	unfinished := lost > 0 && r.Lossy != nil && h.last == write{} // only its primary may have had the data
	if lost <= r.Acks && !r.Doubted && !unfinished {
		w.fail("heals: %d members of chain %s have lost data, and it needs an operator: %s", lost, c.ID, v.WhyNoPrimary(c, w.standing, w.Clock))
	}
	w.Counts["operator needed"]++
}

// patience is for how long an operator lets a chain be vacant while all nodes run.
const patience = 20 * time.Second

// settleTime is how long after the last fault all late entries have arrived.
const settleTime = 10 * time.Second

// heal ends the faults, and waits until every chain is whole.
func (w *World) heal() {
	w.note("heal")
	w.healed = true
	w.outageEnd = min(w.outageEnd, w.now+step)
	for _, n := range w.machines {
		n.until = [troubles]time.Duration{}
		for _, s := range n.servers {
			s.health.busy = 0 // a grant passes over a server that does not answer
		}
	}
	owned := map[placement.ChainID]time.Duration{}
	for end := w.now + healMax; w.failed == nil; {
		for range time.Second / step {
			w.step()
		}
		w.tidyNodes()
		var broken []placement.ChainID
		for _, id := range w.chains {
			w.tidyChain(id)
			if r := w.Machine.View().Replication(id); r != nil && r.Doubted && w.now >= faulty+settleTime {
				w.grant(id, "")
			}
			if o := w.Machine.View().Owner(id); o == nil || !o.Vacant() {
				owned[id] = w.now
			} else if w.now >= max(owned[id], faulty)+patience {
				w.grant(id, "")
			}
			if !w.isWhole(id) || !w.servesFiles(id) {
				broken = append(broken, id)
			}
		}
		if len(broken) == 0 {
			if err := invariant.Accounting(w.Machine.View()); err != nil {
				w.fail("%v", err)
			}
			return
		}
		if w.now >= end {
			w.fail("heals: %s", w.dump(broken[0]))
		}
	}
}

// tidyNodes is an operator who makes all nodes eligible, and purges the orphans that no chain has adopted.
func (w *World) tidyNodes() {
	v := w.Machine.View()
	for _, n := range w.machines {
		if m := v.Node(n.id); m != nil && m.Eligibility != placement.Eligible {
			w.command(&fsm.SetEligibility{Node: n.id, Eligibility: placement.Eligible})
		}
		v.UnlistedCopies(n.id, func(s fsm.UnlistedCopy) bool {
			if s.Unadopted() && v.RestoreGuard == nil && w.now > faulty+settleTime {
				w.operate("orphan purged", &fsm.PurgeOrphan{Node: n.id, Chain: s.Chain})
			}
			return true
		})
	}
}

// tidyChain is an operator who brings a chain back, gives it a port of its own, and later purges its
// versions. So whatever stays on a disk without being served was not listed.
func (w *World) tidyChain(id placement.ChainID) {
	v := w.Machine.View()
	switch c := v.Chain(id); {
	case c == nil:
		w.undelete(id)
		w.adopt(id)
	case w.portTaken(portOf(c), id):
		w.update(id, func(s *placement.Spec) { s.Labels = nil })
	}
	if len(v.Versions(id)) > 0 && w.now > faulty+settleTime {
		if w.command(&fsm.PurgeVersions{Chain: id}).Code == placement.LastCopy {
			w.revert(id)
		}
	}
}

// servesFiles reports whether each confirmed content on a disk is that of a holder, or is listed. One that has
// been given up may stay only in three cases: its chain lacks a copy; it is an upload that could still be committed
// (docs/internals/rules.md#s3); or another one under its epoch is listed, since an order covers a whole epoch.
func (w *World) servesFiles(id placement.ChainID) bool {
	v := w.Machine.View()
	c := v.Chain(id)
	lacks := c != nil && v.LiveCount(c) < c.Spec.Desired
	for _, n := range w.machines {
		for _, x := range n.files {
			why, confirmed := w.files[file{id, x.SHA256}]
			pending := c != nil && c.Content != nil && x.Staged && x.Base >= c.Content.Version && c.Holder(n.id) != nil
			if x.Chain != id || x.SHA256 == "" || !confirmed || (why != "" && (lacks || pending)) {
				continue
			}
			served := c != nil && c.SHA256() == x.SHA256 && v.LiveCount(c) > 0 && (lacks || c.Holder(n.id) != nil)
			sameEpoch := func(at fsm.VersionCopy) bool { return at.Node == n.id && at.Epoch == x.Epoch }
			listed := slices.ContainsFunc(v.Versions(id), func(y fsm.Version) bool {
				return y.SHA256 == x.SHA256 || (why != "" && slices.ContainsFunc(y.Copies, sameEpoch))
			})
			if !served && !listed {
				return false
			}
		}
	}
	return true
}

// checkForward checks forward after a report has changed the state before.
func (w *World) checkForward(before *fsm.View) {
	for _, id := range w.chains {
		was, is := before.Chain(id), w.Machine.View().Chain(id)
		_, lost := before.Search(id)
		if was == nil || is == nil || lost || was.SHA256() == "" || was.SHA256() == is.SHA256() {
			continue
		}
		w.Counts["went forward"]++
		if !slices.Contains(w.chosen[is.SHA256()], w.origin) {
			w.fail("forward: the content %.6s is replaced by that of another cluster\n%s", was.SHA256(), w.dump(id))
		}
	}
}

// chose records that the present cluster has taken a content, or was about to.
func (w *World) chose(sha string) { w.chosen[sha] = append(w.chosen[sha], w.origin) }

// isWhole reports whether the servers with an id are those of a complete chain that confirms writes.
func (w *World) isWhole(id placement.ChainID) bool {
	v := w.Machine.View()
	c, o, r := v.Chain(id), v.Owner(id), v.Replication(id)
	servers := w.servers(id)
	if c == nil || c.Spec.Acks == nil {
		return len(servers) == 0
	}
	if r == nil || o.Vacant() || w.history(r.ID).at <= faulty || w.history(r.ID).last.token != o.Token {
		return false
	}
	for _, s := range servers {
		if s.ID != r.ID || s.blank || s.lastToken() != o.Token ||
			!c.Wanted(s.node.id) || r.Member(s.node.id) == nil {
			return false
		}
	}
	want := c.Spec.Desired
	// A move waits without end if its victim may not go for lack of nodes (docs/internals/rules.md#s8).
	settled := len(c.Moves) == 0 || want == len(w.nodes)
	return settled && len(c.Holders) == want && v.LiveCount(c) == want &&
		len(r.Members) == want && len(servers) == want
}
