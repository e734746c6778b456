package invariant

import (
	"fmt"
	"maps"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// resources checks that a new copy fits the named resources of its node and, from level 7 on, that
// it reserves the size to which its chain has grown (docs/internals/rules.md#s10).
func (s *step) resources(d placement.Decision) error {
	if !begins(d) {
		return nil
	}
	b, n := s.before.Chain(d.Chain), s.before.Node(d.To)
	if len(b.Spec.Uses) > 0 {
		used := usedOn(s.before, d.To)
		for _, r := range b.Spec.Uses {
			if has := n.Resources.Get(r.Name); used[r.Name]+r.Amount > has {
				return fmt.Errorf("capacity: chain %s takes %v %s on node %s, which has %v of %v in use", d.Chain, r.Amount, r.Name, d.To, used[r.Name], has)
			}
		}
	}
	made := s.after.Chain(d.Chain).Holder(d.To)
	if s.before.FeatureLevel < placement.GoalsLevel || b.Content != nil || made == nil || made.Phase != placement.Pulling {
		return nil
	}
	reserved := s.after.Usage(d.To).ReservedBytes - s.before.Usage(d.To).ReservedBytes
	for i := range b.Holders {
		if h := &b.Holders[i]; h.Phase == placement.Ready && !h.Lost && h.SizeBytes > reserved {
			return fmt.Errorf("capacity: chain %s reserves %d bytes on node %s, but has %d on %s", d.Chain, reserved, d.To, h.SizeBytes, h.Node)
		}
	}
	return nil
}

// usedOn adds up the named resources of all copies on a node.
func usedOn(v *fsm.View, node placement.NodeID) map[string]placement.Amount {
	used := map[string]placement.Amount{}
	v.ChainsOn(node, func(c *placement.Chain, _ *placement.Holder) bool {
		for _, r := range c.Spec.Uses {
			used[r.Name] += r.Amount
		}
		return true
	})
	return used
}

// uses compares the state's totals of named resources with those of its chains.
func uses(v *fsm.View) (err error) {
	v.Uses.Ascend("", func(node placement.NodeID, total placement.Resources) bool {
		got := map[string]placement.Amount{}
		for _, r := range total {
			got[r.Name] = r.Amount
		}
		if want := usedOn(v, node); !maps.Equal(got, want) {
			err = fmt.Errorf("accounting: the state counts %v on %s, its chains add up to %v", got, node, want)
		}
		return err == nil
	})
	return err
}

// isolated checks that a new copy does not share what its chain isolates with a copy that stays
// (docs/internals/rules.md#s32).
func (s *step) isolated(d placement.Decision) error {
	if !begins(d) {
		return nil
	}
	b, leaving := s.before.Chain(d.Chain), d.From
	if m := s.after.Chain(d.Chain).Rebalance(); m != nil && m.Mode == placement.PlaceFirst {
		leaving = m.From
	}
	if m := b.Rebalance(); m != nil && m.Mode == placement.EvictFirst {
		leaving = "" // the victim is gone; its node may have a new copy
	}
	return s.apart(b, d.To, leaving)
}

// repairIsolated checks the same for a move that goes on as a repair, so that its victim stays.
func (s *step) repairIsolated(b, a *placement.Chain) error {
	if b == nil || b.Rebalance() == nil {
		return nil
	}
	was := b.Rebalance()
	victim := a.Holder(was.From)
	if m := a.MoveByID(was.ID); m == nil || m.From != "" || victim == nil || victim.Lost {
		return nil
	}
	return s.apart(a, was.To, "")
}

// apart checks a copy of c on node against the others, except that on leaving.
func (s *step) apart(c *placement.Chain, node, leaving placement.NodeID) error {
	if c.Spec.Isolate == "" {
		return nil
	}
	n, allowed := s.before.Node(node), 1
	if c.Spec.Isolate == placement.IsolateZone && c.Spec.MaxPerZone > 0 {
		allowed = c.Spec.MaxPerZone
	}
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Node == node || h.Node == leaving || h.Lost || h.Phase == placement.Dropping {
			continue
		}
		if o := s.before.Node(h.Node); o.Zone == n.Zone && (c.Spec.Isolate == placement.IsolateZone || o.Rack == n.Rack) {
			allowed--
		}
	}
	if allowed < 1 {
		return fmt.Errorf("isolated: chain %s gets a copy on node %s, which shares a %s with another: %s", c.ID, node, c.Spec.Isolate, describe(s.before, c))
	}
	return nil
}
