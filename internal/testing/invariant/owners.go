package invariant

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// owner checks how the owner of a chain, which may be deleted, has changed: one-owner,
// token-grows, live-at-grant and owned-copy.
func (s *step) owner(id placement.ChainID) error {
	was, is := s.before.Owner(id), s.after.Owner(id)
	if was == nil {
		was = new(placement.Owner)
	}
	if is == nil {
		is = new(placement.Owner)
	}
	if err := cmp.Or(s.told(was, is), s.replication(was, is)); err != nil {
		return err
	}
	if was.Token == is.Token {
		return s.keepsCopy(id, is)
	}
	if was.Node != "" && !s.ends(was) {
		return fmt.Errorf("one-owner: %T ended the ownership of chain %s by node %s", s.op.Body, id, was.Node)
	}
	if is.Node == "" {
		return nil
	}
	if last := s.k.tokens[id]; is.Token < last || is.Token <= placement.Token(s.before.Revision) {
		return fmt.Errorf("token-grows: chain %s has token %d after %d, at revision %d", id, is.Token, last, s.before.Revision)
	}
	s.k.tokens[id] = is.Token
	c, n := s.after.Chain(id), s.after.Node(is.Node)
	if is.Pool != "" {
		return s.grantInPool(c, is)
	}
	if c != nil && c.Spec.Acks != nil {
		return s.grantPrimary(was, is)
	}
	if c == nil || n == nil || !c.Spec.Owned || c.Holder(is.Node) == nil || !live(s.after, c, c.Holder(is.Node)) || n.Incarnation != is.Incarnation {
		return fmt.Errorf("live-at-grant: node %s becomes the owner of chain %s without a live copy: %+v", is.Node, id, c)
	}
	return nil
}

// ends reports whether the operation may end an ownership: its own release, the end of its
// lease, or the proven end of its process.
func (s *step) ends(o *placement.Owner) bool {
	if o.Pool != "" {
		return s.endsInPool(o)
	}
	switch b := s.op.Body.(type) {
	case *fsm.ReleaseOwners:
		return slices.ContainsFunc(b.Items, func(r fsm.Release) bool { return r.Chain == o.Chain && r.Token == o.Token })
	case *fsm.ExpireLease:
		return b.Incarnation == o.Incarnation
	case *fsm.Announce:
		return b.Node == o.Node && b.Ended == o.Incarnation
	}
	return false
}

// keepsCopy checks that no decision of the scheduler takes away the copy of an owner, unless
// it could not be made until the deadline.
func (s *step) keepsCopy(id placement.ChainID, o *placement.Owner) error {
	was, is := s.before.Chain(id), s.after.Chain(id)
	if b, decides := s.op.Body.(*fsm.Decide); !decides || b.Decision.Reason.Name == placement.ReasonDeadline || o.Node == "" || was == nil || is == nil {
		return nil
	}
	before, after := was.Holder(o.Node), is.Holder(o.Node)
	if before != nil && before.Phase != placement.Dropping && (after == nil || after.Phase == placement.Dropping) {
		return fmt.Errorf("owned-copy: the copy of chain %s on node %s is dropped, but the node owns the chain: %s", id, o.Node, describe(s.after, is))
	}
	return nil
}

// fencedContent checks that only the present owner writes content.
func (s *step) fencedContent() error {
	b, ok := s.op.Body.(*fsm.CommitContent)
	if !ok || !s.result.OK() || s.result.Replayed {
		return nil
	}
	token := placement.Token(0)
	if o := s.before.Owner(b.Chain); o != nil && o.Yielding != placement.YieldDeleted {
		token = o.Token
	}
	if b.Token != token {
		return fmt.Errorf("token-grows: content of chain %s is accepted with token %d, the owner has %d", b.Chain, b.Token, token)
	}
	return nil
}

// owners compares the indexes of the owners with what they are derived from.
func owners(v *fsm.View) error {
	by, leases, listed := map[placement.NodeID]int{}, map[placement.Incarnation]int{}, 0
	if v.Owners == nil {
		return nil
	}
	var err error
	pooled := 0
	v.Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
		under := o.Node
		if o.Node != "" {
			leases[o.Incarnation]++
		} else if o.Pool != "" {
			under = placement.NodeID(o.Pool) + ":"
		}
		if by[under]++; o.Pool != "" {
			pooled++
		}
		err = cmp.Or(poolOwner(v, o), replicated(v, o))
		if _, ok := v.OwnedOn(under).Get(id); !ok || o.Chain != id || (o.Node == "") != (o.Token == 0) {
			err = fmt.Errorf("accounting: chain %s is not listed with its owner %+v", id, *o)
		}
		return err == nil
	})
	v.OwnedBy.Ascend("", func(node placement.NodeID, set placement.ChainSet) bool {
		listed++
		if err == nil && set.Len() != by[node] {
			err = fmt.Errorf("accounting: node %q owns %d chains, %d are listed", node, by[node], set.Len())
		}
		return err == nil
	})
	got := map[placement.Incarnation]int{}
	v.Leases.Ascend(0, func(process placement.Incarnation, l placement.Lease) bool {
		got[process] = l.Chains
		return true
	})
	if err == nil && (listed != len(by) || pooled != v.PoolOwners || !maps.Equal(got, leases)) {
		err = fmt.Errorf("accounting: %d nodes are listed as owners of %v, processes with %v chains for %v", listed, by, got, leases)
	}
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if err == nil && c.Spec.Owned && v.Owner(id) == nil {
			err = fmt.Errorf("accounting: chain %s needs an owner and has no entry", id)
		}
		return err == nil
	})
	return err
}
