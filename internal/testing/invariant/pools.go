package invariant

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// grantInPool checks a new ownership of a worker: live-at-grant, pools-held, brake and fits.
func (s *step) grantInPool(c *placement.Chain, o *placement.Owner) error {
	w := s.after.Worker(o.Incarnation)
	if c == nil || w == nil || w.Stopping || w.Node() != o.Node || w.Pool != c.Spec.Pool || o.Pool != w.Pool {
		return fmt.Errorf("live-at-grant: %s becomes the owner of chain %s, but is no running worker of its pool", o.Node, o.Chain)
	}
	if s.before.PoolsHeld {
		return fmt.Errorf("pools-held: worker %s gets chain %s while leases from before a restore may run", o.Node, o.Chain)
	}
	if _, keeps := s.op.Body.(*fsm.RegrantChains); keeps && s.before.Owner(o.Chain).Node == o.Node {
		return nil
	}
	brake, owned := s.after.Pool(w.Pool).Brake, s.after.OwnedOn(o.Node).Len()
	if s.after.Now < brake.Until && owned > brake.ChainsMax {
		return fmt.Errorf("brake: worker %s gets chain %s and has %d, the brake allows %d", o.Node, o.Chain, owned, brake.ChainsMax)
	}
	most := cmp.Or(w.ChainsMax, s.after.Pool(w.Pool).Policy().WorkerChainsMax)
	unsuited := slices.ContainsFunc(c.Spec.Require, func(expr string) bool { return !w.Matches(expr) })
	if (most > 0 && owned > most) || unsuited || w.Eligibility != "" || w.Condition(placement.WorkerNotReady) != nil ||
		c.Quarantined(s.after.Now) {
		return fmt.Errorf("fits: worker %+v gets chain %+v, and then has %d", *w, *c, owned)
	}
	return nil
}

// endsInPool is ends for a worker: its own release, the end of its lease, or the end of a revocation.
func (s *step) endsInPool(o *placement.Owner) bool {
	switch b := s.op.Body.(type) {
	case *fsm.ReleaseChains:
		return b.Session == o.Incarnation &&
			slices.ContainsFunc(b.Items, func(r fsm.WorkerRelease) bool { return r.Chain == o.Chain && r.Token == o.Token })
	case *fsm.RegrantChains:
		return b.Session == o.Incarnation && slices.Contains(b.Items, fsm.Ownership{Chain: o.Chain, Token: o.Token})
	case *fsm.FreeChains:
		return o.Revoked && slices.Contains(b.Items, fsm.Ownership{Chain: o.Chain, Token: o.Token})
	case *fsm.ExpireLease:
		return b.Incarnation == o.Incarnation
	}
	return false
}

// told checks that a worker whose list has changed with an ownership has a new revision, or has ended.
func (s *step) told(was, is *placement.Owner) error {
	type item struct {
		token placement.Token
		yield bool
	}
	listed := func(o *placement.Owner) item {
		if o.Pool == "" || o.Revoked {
			return item{}
		}
		return item{o.Token, o.Yielding != ""}
	}
	for _, o := range []*placement.Owner{was, is} {
		w := s.after.Worker(o.Incarnation)
		if w != nil && listed(o) != (item{}) && listed(was) != listed(is) && w.Revision <= s.before.Revision {
			return fmt.Errorf("told: chain %s has changed on the list of worker %s, which stays at revision %d",
				o.Chain, o.Node, w.Revision)
		}
	}
	return nil
}

// session checks that a session which has begun has a new id.
func (s *step) session(node placement.NodeID) error {
	if w := s.after.WorkerAt(node); w != nil && s.before.Worker(w.ID) == nil {
		if w.ID <= s.k.sessions {
			return fmt.Errorf("token-grows: session %d begins after session %d", w.ID, s.k.sessions)
		}
		s.k.sessions = w.ID
	}
	return nil
}

// pools compares the pools of a state with its chains, workers and owners.
func pools(v *fsm.View) error {
	chains, workers := map[placement.PoolID]int{}, map[placement.PoolID]int{}
	var err error
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		chains[c.Spec.Pool]++
		err = poolChain(v, c)
		return err == nil
	})
	if v.Pools == nil {
		return err
	}
	v.Workers.Ascend(0, func(id placement.Incarnation, w *placement.Worker) bool {
		workers[w.Pool]++
		_, listed := v.MembersOf(w.Pool).Workers.Get(id)
		_, troubled := v.MembersOf(w.Pool).Troubled.Get(id)
		listed = listed && troubled == (w.Eligibility != "" || len(w.Conditions) > 0)
		if err == nil && (!listed || v.SessionOf(w.Pool, w.Process) != w || w.Stopping && v.OwnedOn(w.Node()).Len() == 0) {
			err = fmt.Errorf("accounting: worker %s is not listed in its pool, or stops and owns nothing", w.Node())
		}
		return err == nil
	})
	v.Pools.Ascend("", func(id placement.PoolID, p *placement.Pool) bool {
		m := v.MembersOf(id)
		if m.Chains.Len() != chains[id] || m.Workers.Len() != workers[id] ||
			p.Deleted && (chains[id] > 0 || workers[id] == 0) || !p.Deleted && chains[id] < p.Slots {
			err = cmp.Or(err, fmt.Errorf("accounting: pool %+v has %d chains and %d workers; %d and %d are listed",
				*p, chains[id], workers[id], m.Chains.Len(), m.Workers.Len()))
		}
		return err == nil
	})
	return err
}

// poolChain checks that a chain of a pool is listed there and has no copies, and that no other chain has
// an id which a pool reserves.
func poolChain(v *fsm.View, c *placement.Chain) error {
	if p := v.ReservedBy(c.ID); p != nil && p.ID != c.Spec.Pool {
		return fmt.Errorf("accounting: chain %s has an id that pool %s reserves", c.ID, p.ID)
	}
	if c.Spec.Pool == "" {
		return nil
	}
	_, listed := v.MembersOf(c.Spec.Pool).Chains.Get(c.ID)
	if !listed || len(c.Holders)+len(c.Moves)+len(c.Foreign) > 0 || c.Content != nil {
		return fmt.Errorf("accounting: chain %s is not listed in pool %s, or has copies: %s", c.ID, c.Spec.Pool, describe(v, c))
	}
	return nil
}

// poolOwner checks that a vacant owner has the pool of its chain, and that a worker which owns a chain
// has a session.
func poolOwner(v *fsm.View, o *placement.Owner) error {
	c, w := v.Chain(o.Chain), v.Worker(o.Incarnation)
	switch {
	case o.Node == "" && (c == nil || c.Spec.Pool != o.Pool):
		return fmt.Errorf("accounting: chain %s is vacant in pool %q, to which it does not belong", o.Chain, o.Pool)
	case o.Node != "" && o.Pool != "" && (w == nil || w.Node() != o.Node || o.Yielding == "" && (w.Stopping || o.Revoked)):
		return fmt.Errorf("accounting: the owner %+v has no session, or must yield and is not asked to", *o)
	}
	return nil
}
