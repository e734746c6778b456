package invariant

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file checks the state's part of docs/internals/rules.md#replicas.

func hasAdapter(n *placement.Node) bool {
	adapter, _ := n.Capabilities.Get(placement.CapabilityAdapter)
	return adapter.Text == "yes"
}

func isMember(r *placement.Replication, node placement.NodeID) bool {
	return slices.ContainsFunc(r.Members, func(m placement.Member) bool { return m.Node == node })
}

// replication checks how the replication of a chain has changed with its owner.
func (s *step) replication(was, is *placement.Owner) error {
	a, b := was.Replication, is.Replication
	switch {
	case b == nil || a == b:
		return nil
	case s.takesData(was, b):
		if b.Seal <= s.k.tokens[is.Chain] {
			return fmt.Errorf("sealed: chain %s takes %+v after token %d", is.Chain, *b, s.k.tokens[is.Chain])
		}
		return nil
	case a == nil || a.ID != b.ID:
		if a != nil && was.Yielding != placement.YieldDeleted || len(b.Members) > 0 || b.Seal <= s.k.tokens[is.Chain] {
			return fmt.Errorf("members: chain %s begins anew with %+v after %+v", is.Chain, *b, a)
		}
		return nil
	case b.Acks != a.Acks || b.Seal < max(a.Seal, s.k.tokens[is.Chain]) && is.Node == "":
		return fmt.Errorf("sealed: chain %s has %+v after %+v and token %d", is.Chain, *b, *a, s.k.tokens[is.Chain])
	}
	var entered, left []placement.NodeID
	for _, m := range slices.Concat(a.Members, b.Members) {
		if !isMember(a, m.Node) {
			entered = append(entered, m.Node)
		} else if !isMember(b, m.Node) {
			left = append(left, m.Node)
		}
	}
	changed := len(entered)+len(left) > 0
	if changed != (b.Revision > a.Revision) {
		return fmt.Errorf("members: the revision of chain %s does not follow its members: %+v after %+v", is.Chain, *b, *a)
	}
	ok := !changed && a.Doubted == b.Doubted
	switch op := s.op.Body.(type) {
	case *fsm.GrantPrimary:
		ok = len(left) == 0 && (len(a.Members) == 0 || !changed || op.AllowLoss && slices.Equal(entered, []placement.NodeID{op.Node}))
	case *fsm.ChangeMembers:
		ok = op.Token == was.Token && was.Node != "" && op.Revision == a.Revision && !a.Doubted &&
			(len(left) == 0 || len(a.Members)-len(left) > a.Acks)
	}
	if !ok {
		return fmt.Errorf("members: %T %+v changes chain %s from %+v to %+v", s.op.Body, s.op.Body, is.Chain, *a, *b)
	}
	return nil
}

// takesData reports whether the step may give the chain of was the existing data of r: with the members that
// it had when it was deleted, or so that only an operator can grant it (docs/internals/rules.md#r9).
func (s *step) takesData(was *placement.Owner, r *placement.Replication) bool {
	switch op := s.op.Body.(type) {
	case *fsm.UndeleteChain:
		return slices.ContainsFunc(s.before.Versions(op.Chain), func(v fsm.Version) bool {
			old := v.Replication
			return old != nil && old.ID == r.ID && old.Doubted == r.Doubted && slices.Equal(old.Members, r.Members)
		})
	case *fsm.RevertChain:
		return r.Doubted
	case *fsm.PutChain, *fsm.PutChains:
		return r.Doubted && (was.Replication == nil || was.Yielding == placement.YieldDeleted)
	case *fsm.Report:
		old := was.Replication
		return r.Doubted && old != nil && old.ID != r.ID && (old.Doubted || len(old.Members) == 0)
	}
	return false
}

// grantPrimary checks that the new owner of a chain with acks has every confirmed write, if the seals are true.
func (s *step) grantPrimary(was, is *placement.Owner) error {
	op, ok := s.op.Body.(*fsm.GrantPrimary)
	r, n := was.Replication, s.before.Node(is.Node)
	if !ok || r == nil || op.Seal != r.Seal || n == nil || n.State != placement.NodeAlive || !hasAdapter(n) ||
		n.Incarnation != is.Incarnation {
		return fmt.Errorf("sealed: %T %+v makes node %s the primary of chain %s", s.op.Body, s.op.Body, is.Node, is.Chain)
	}
	if !op.AllowLoss && (r.Doubted || !proves(r, op)) {
		return fmt.Errorf("sealed: %+v does not prove that its node has every confirmed write of %+v", *op, *r)
	}
	return nil
}

// proves reports whether no write can have been confirmed that the winner lacks. Such a write would be on
// the last primary and on acks other members, each of which has no seal, or one that is ahead of the winner.
func proves(r *placement.Replication, op *fsm.GrantPrimary) bool {
	sealOf := func(node placement.NodeID) *fsm.Seal {
		if i := slices.IndexFunc(op.Seals, func(s fsm.Seal) bool { return s.Node == node }); i >= 0 {
			return &op.Seals[i]
		}
		return nil
	}
	ahead := func(a, b *fsm.Seal) bool {
		return cmp.Or(cmp.Compare(a.Token, b.Token), cmp.Compare(a.Offset, b.Offset)) > 0
	}
	winner := sealOf(op.Node)
	if len(r.Members) == 0 {
		return winner != nil && len(op.Seals) > r.Acks &&
			!slices.ContainsFunc(op.Seals, func(s fsm.Seal) bool { return ahead(&s, new(fsm.Seal)) })
	}
	if winner == nil || !isMember(r, op.Node) {
		return false
	}
	if last := sealOf(r.Primary); last != nil && !ahead(last, winner) &&
		(r.From == nil || !ahead(&fsm.Seal{Token: r.From.Token, Offset: r.From.Offset}, last)) {
		return true
	}
	unknown := 0
	for _, m := range r.Members {
		if s := sealOf(m.Node); s == nil || ahead(s, winner) {
			unknown++
		}
	}
	return unknown <= r.Acks
}

// replicated checks what always holds for the ownership o and its chain.
func replicated(v *fsm.View, o *placement.Owner) error {
	c, r := v.Chain(o.Chain), o.Replication
	switch {
	case o.Yielding == placement.YieldDeleted || r == nil && (c == nil || c.Spec.Acks == nil):
		return nil
	case r == nil || c == nil || c.Spec.Acks == nil || *c.Spec.Acks != r.Acks || c.Content != nil || c.Spec.Desired <= r.Acks:
		return fmt.Errorf("accounting: chain %s is %+v, and its replication %+v", o.Chain, c, r)
	case r.Seal == 0, r.Primary != "" && !isMember(r, r.Primary),
		o.Token > r.Seal && o.Node != r.Primary,
		o.Node != "" && o.Token <= r.Seal && o.Yielding == "":
		return fmt.Errorf("members: chain %s has the owner %+v, and the replication %+v", o.Chain, *o, *r)
	}
	for i := 1; i < len(r.Members); i++ {
		if r.Members[i-1].Node >= r.Members[i].Node {
			return fmt.Errorf("members: those of chain %s are out of order: %v", o.Chain, r.Members)
		}
	}
	if m := c.Rebalance(); m != nil && m.Mode == placement.EvictFirst {
		return fmt.Errorf("min-ready: chain %s has acks, and evicts a copy first", c.ID)
	}
	return nil
}
