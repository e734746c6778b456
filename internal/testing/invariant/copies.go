package invariant

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file implements the safety rules a second time on purpose: a checker that used
// package placement would share its mistakes.

// live reports whether h is a live copy of c (docs/internals/rules.md#s2).
func live(v *fsm.View, c *placement.Chain, h *placement.Holder) bool {
	n := v.Node(h.Node)
	return h.Phase == placement.Ready && !h.Lost && !h.Unconfirmed && h.SHA256 == content(c) && n != nil && n.State == placement.NodeAlive
}

func content(c *placement.Chain) string {
	if c.Content == nil {
		return ""
	}
	return c.Content.SHA256
}

// count returns how many copies of c are live, how many are pulling, and how many count as
// present: pulling or ready, and not lost.
func count(v *fsm.View, c *placement.Chain) (alive, pulling, listed int) {
	for i := range c.Holders {
		h := &c.Holders[i]
		if live(v, c, h) {
			alive++
		}
		if h.Phase == placement.Pulling && !h.Lost {
			pulling++
		}
		if h.Phase != placement.Dropping && !h.Lost {
			listed++
		}
	}
	return alive, pulling, listed
}

// minReady returns how many live copies a voluntary drop must leave.
func minReady(cfg placement.Config, c *placement.Chain, mode placement.SwapMode) int {
	want := c.Spec.MinReady
	switch {
	case want > 0:
	case mode == placement.EvictFirst:
		want = max(1, c.Spec.Desired-1)
	default:
		want = c.Spec.Desired
	}
	if c.Content == nil {
		return want
	}
	disks := c.Spec.Desired/2 + 1
	if cfg.WriteCopies > 0 {
		disks = min(cfg.WriteCopies, c.Spec.Desired)
	}
	return max(want, disks)
}

// chain checks what must be true for a chain after each change.
func (s *step) chain(id placement.ChainID) error {
	b, a := s.before.Chain(id), s.after.Chain(id)
	if a == nil {
		return nil
	}
	if err := cmp.Or(s.oneRebalance(a), s.repairIsolated(b, a)); err != nil {
		return err
	}
	maps.DeleteFunc(s.k.departures[id], func(n placement.NodeID, _ map[placement.NodeID]placement.Time) bool {
		return a.Holder(n) == nil && (a.Rebalance() == nil || a.Rebalance().To != n) // a later copy on this node is another one
	})
	for i := range a.Holders {
		h := &a.Holders[i]
		var old *placement.Holder
		if b != nil {
			old = b.Holder(h.Node)
		}
		if err := s.holder(b, a, old, h); err != nil {
			return err
		}
	}
	for i := 0; b != nil && i < len(b.Holders); i++ {
		if old := &b.Holders[i]; a.Holder(old.Node) == nil && old.Phase != placement.Pulling {
			if err := s.gone(a, old); err != nil {
				return err
			}
		}
	}
	return nil
}

// holder checks what an operation did to one holder. old is nil for a new one.
func (s *step) holder(b, a *placement.Chain, old, h *placement.Holder) error {
	if old == nil || old.Epoch != h.Epoch {
		if h.Epoch <= s.epochs {
			return fmt.Errorf("fenced: chain %s on %s got epoch %d, which was already used", a.ID, h.Node, h.Epoch)
		}
		s.k.epochs = max(s.k.epochs, h.Epoch)
	}
	if h.Phase == placement.Ready && !h.Unconfirmed && (old == nil || old.Phase != placement.Ready || old.Unconfirmed) && !s.confirmed(a, old) && !s.readyAtOnce(a, old, h) {
		return fmt.Errorf("fenced: the copy of chain %s on %s, epoch %d, is confirmed without a report of its node's current process: %+v", a.ID, h.Node, h.Epoch, s.op.Body)
	}
	if old == nil {
		return nil
	}
	if h.Lost && !old.Lost {
		if err := s.lost(a, old); err != nil {
			return err
		}
	}
	if old.Phase != placement.Dropping && h.Phase == placement.Dropping {
		return s.dropped(b, a, h)
	}
	return nil
}

// keptUnsaved reports whether the copy h is an orphan that expires (docs/internals/rules.md#s38).
func (s *step) keptUnsaved(v *fsm.View, id placement.ChainID, h *placement.Holder) (kept bool) {
	v.UnlistedCopies(h.Node, func(x fsm.UnlistedCopy) bool {
		kept = x.Chain == id && x.Epoch == h.Epoch && x.Expires > s.after.Now && x.Unadopted()
		return !kept
	})
	return kept
}

// mustKeep reports whether node had an unsaved copy of a chain that no new copy may replace.
func (s *step) mustKeep(id placement.ChainID, node placement.NodeID) (must bool) {
	s.before.UnlistedCopies(node, func(x fsm.UnlistedCopy) bool {
		if x.Chain == id && x.Expires > s.after.Now && x.Unadopted() && !x.GivesWay {
			alive, _, _ := count(s.before, s.before.Chain(id))
			must = !x.Interrupted || alive == 0
		}
		return !must
	})
	return must
}

// readyAtOnce reports whether h is a copy without bytes on a node that needs no task for
// it. It counts when it is new, or when the node's current process reports its inventory.
func (s *step) readyAtOnce(a *placement.Chain, old, h *placement.Holder) bool {
	n := s.before.Node(h.Node)
	if a.Content != nil || h.SHA256 != "" || n == nil {
		return false
	}
	empty, _ := n.Capabilities.Get(placement.CapabilityEmptyCopies)
	if empty.Text != "ready" {
		return false
	}
	if old == nil {
		return n.State == placement.NodeAlive && n.Inventoried
	}
	r, ok := s.op.Body.(*fsm.Report)
	return ok && r.Inventory && r.Node == h.Node && r.Incarnation == n.Incarnation && r.Lineage == s.before.Lineage
}

// confirmed reports whether the operation proves that the holder's node has the current
// content: a report or a commit with its current incarnation and that epoch.
func (s *step) confirmed(a *placement.Chain, h *placement.Holder) bool {
	if h == nil {
		return false
	}
	n := s.before.Node(h.Node)
	switch body := s.op.Body.(type) {
	case *fsm.Report:
		return n != nil && body.Node == h.Node && body.Lineage == s.before.Lineage && body.Incarnation == n.Incarnation &&
			slices.ContainsFunc(body.Items, func(x placement.ReportItem) bool {
				return x.Chain == a.ID && x.Epoch == h.Epoch && (x.Phase == placement.ReportReady || x.Phase == placement.ReportKept) && x.SHA256 == content(a)
			})
	case *fsm.CommitContent:
		return n != nil && body.SHA256 == content(a) && slices.Contains(body.Holders, fsm.StoredCopy{Node: h.Node, Incarnation: n.Incarnation, Epoch: h.Epoch})
	}
	return false
}

// existing checks that data which this cluster did not make is never discarded unless an
// operator purges it (docs/internals/rules.md#s1).
func (s *step) existing() error {
	switch body := s.op.Body.(type) {
	case *fsm.PurgeOrphan:
		if s.result.OK() {
			s.k.purged[*body] = true
		}
	case *fsm.Report:
		var lost *fsm.UnlistedCopy
		s.after.UnlistedCopies(body.Node, func(c fsm.UnlistedCopy) bool {
			versioned := s.before.ReleasedData(c.Node, c.Chain, c.Data) || s.before.KeptData(c.Node, c.Chain, c.Data) != nil
			r := s.before.Replication(c.Chain)
			empty := r != nil && r.ID == c.Data && len(r.Members) == 0 && !r.Doubted // it has had no primary
			purged := s.k.purged[fsm.PurgeOrphan{Node: c.Node, Chain: c.Chain}]
			if c.Foreign && c.Verdict == fsm.CopyDiscard && !versioned && !empty && !purged && !s.duplicate(c) {
				lost = &c
			}
			return lost == nil
		})
		if lost != nil {
			return fmt.Errorf("existing-data: node %s must discard a copy that the cluster did not make: %+v", body.Node, *lost)
		}
	}
	return nil
}

// duplicate reports whether another cluster has made c, and its chain has the same bytes, or c has none
// (docs/internals/rules.md#s38). An inventory that is outdated, or covers other chains, leaves an earlier order.
func (s *step) duplicate(c fsm.UnlistedCopy) bool {
	ordered := false
	s.before.UnlistedCopies(c.Node, func(was fsm.UnlistedCopy) bool {
		ordered = ordered || was == c
		return !ordered
	})
	chain := s.after.Chain(c.Chain)
	if c.Origin == "" || chain == nil || ordered {
		return c.Origin != "" && ordered
	}
	alive, _, _ := count(s.after, chain)
	return alive >= chain.Spec.Desired && (c.SHA256 == "" || c.SHA256 == content(chain))
}

// foreignOn returns the copies of a chain on node that the cluster neither made nor
// adopted.
func foreignOn(v *fsm.View, node placement.NodeID, chain placement.ChainID) []fsm.UnlistedCopy {
	var list []fsm.UnlistedCopy
	v.UnlistedCopies(node, func(c fsm.UnlistedCopy) bool {
		if c.Chain == chain && c.Foreign && !v.ReleasedData(node, chain, c.Data) && c.Verdict != fsm.CopyAdopt {
			list = append(list, c)
		}
		return true
	})
	return list
}

// unconfirmed checks that a new process makes all copies on its node unconfirmed
// (docs/internals/rules.md#s2).
func (s *step) unconfirmed() error {
	body, ok := s.op.Body.(*fsm.Announce)
	if !ok || !s.result.OK() || s.result.Replayed {
		return nil
	}
	b, a := s.before.Node(body.Node), s.after.Node(body.Node)
	if b != nil && b.Process == a.Process && b.Instance == a.Instance {
		return nil
	}
	var err error
	s.after.ChainsOn(a.ID, func(c *placement.Chain, h *placement.Holder) bool {
		if !h.Unconfirmed {
			err = fmt.Errorf("fenced: the copy of chain %s on %s is still confirmed although its node has a new process", c.ID, a.ID)
		}
		return err == nil
	})
	return err
}

// lost checks that a copy is marked lost only after the chain's repair delay.
func (s *step) lost(a *placement.Chain, h *placement.Holder) error {
	n, delay := s.after.Node(h.Node), s.after.Config.RepairDelay
	if a.Spec.RepairDelay != nil {
		delay = *a.Spec.RepairDelay
	}
	since := h.Since // unconfirmed since then
	switch {
	case n == nil:
		return fmt.Errorf("repair-delay: the copy of chain %s on %s, which is not a member, is marked lost", a.ID, h.Node)
	case n.State == placement.NodeLeft:
		return nil
	case n.Absence != nil:
		return fmt.Errorf("planned-stop: the copy of chain %s on %s is marked lost during maintenance", a.ID, h.Node)
	case n.State != placement.NodeAlive:
		since = n.Unreachable
	case !h.Unconfirmed:
		return fmt.Errorf("repair-delay: the confirmed copy of chain %s on %s, which is alive, is marked lost", a.ID, h.Node)
	}
	if out := s.after.Now.Sub(since); out < delay {
		return fmt.Errorf("repair-delay: the copy of chain %s on %s is marked lost after %v, the delay is %v", a.ID, h.Node, out, delay)
	}
	return nil
}

// gone checks that a holder is removed only because its node reported so, the node was
// removed, or the copy is lost and enough others are live (docs/internals/rules.md#s1).
func (s *step) gone(a *placement.Chain, h *placement.Holder) error {
	if r := s.before.Replication(a.ID); r != nil && s.after.KeptData(h.Node, a.ID, r.ID) != nil {
		return nil // it has become a version (docs/internals/rules.md#r10)
	}
	if r := s.before.Replication(a.ID); r != nil && len(r.Members) == 0 && !r.Doubted &&
		s.after.ReleasedData(h.Node, a.ID, r.ID) {
		return nil // the chain has taken other data before it had a primary
	}
	// After a restore, a copy may be both an orphan and a holder. If its node then reports that it lacks the chain's
	// content, the orphan stays as it was, and the rule for reports applies.
	r, isReport := s.op.Body.(*fsm.Report)
	onlyReported := isReport && r.Node == h.Node && s.keptUnsaved(s.before, a.ID, h)
	if s.keptUnsaved(s.after, a.ID, h) && !onlyReported {
		if h.Phase == placement.Dropping {
			return nil
		}
		return s.dropped(s.before.Chain(a.ID), a, h) // the chain loses it just as if it were dropped
	}
	n := s.before.Node(h.Node)
	switch body := s.op.Body.(type) {
	case *fsm.Report:
		if n != nil && body.Node == h.Node && body.Lineage == s.before.Lineage && body.Incarnation == n.Incarnation {
			return nil
		}
	case *fsm.RemoveNode:
		if body.Node == h.Node {
			return nil
		}
	case *fsm.Decide:
		if alive, _, _ := count(s.after, a); h.Lost && alive >= a.Spec.Desired {
			return nil
		}
	}
	return fmt.Errorf("acked-is-kept: the copy of chain %s on %s was removed by %T: %s", a.ID, h.Node, s.op.Body, describe(s.before, s.before.Chain(a.ID)))
}

// dropped checks never-last and min-ready for a copy that must be dropped, and that nothing
// is dropped while a restore waits for inventories (docs/internals/rules.md#s5).
func (s *step) dropped(b, a *placement.Chain, h *placement.Holder) error {
	if r, ok := s.op.Body.(*fsm.Report); ok && slices.ContainsFunc(r.Items, func(x placement.ReportItem) bool {
		return x.Chain == a.ID && x.Phase == placement.ReportKept && x.Successor == h.Node
	}) {
		return nil // a node with the right bytes reports that this copy has others
	}
	mode := placement.PlaceFirst
	if m := a.Rebalance(); m != nil {
		mode = m.Mode
	}
	alive := staying(s.after, a, "")
	if alive < 1 {
		return fmt.Errorf("never-last: chain %s dropped its last live copy, on %s: %s", a.ID, h.Node, describe(s.before, b))
	}
	if want := minReady(s.after.Config, a, mode); alive < want {
		return fmt.Errorf("min-ready: chain %s has %d live copies, %d must stay, after the drop on %s", a.ID, alive, want, h.Node)
	}
	if s.before.RestoreGuard != nil && s.after.RestoreGuard != nil {
		return fmt.Errorf("restore-guard: chain %s drops on %s while a restore waits for %v", a.ID, h.Node, s.after.RestoreGuard)
	}
	return nil
}
