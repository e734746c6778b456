package invariant

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Services checks the services that own chains in a whole cluster, in true time:
//
//   - one-owner: no chain has two calls of Own whose contexts have not ended. A process that was
//     paused may need lateAfterPause to notice.
//   - token-grows: each call for a chain has a larger token than every call before it.
//   - no-orphaned-chain: a chain that can have an owner gets one in time. See [Services.Check].
//
// It is safe for concurrent use.
type Services struct {
	// OnLinger, if set before the first call, is told of each call that has not returned when the next one for its
	// chain starts, although its context has ended. That breaks no invariant: the service is at fault.
	OnLinger func(error)

	fail func(error)

	mu     sync.Mutex
	chains map[placement.ChainID]*service
	paused map[placement.NodeID]time.Time // when the calls of a node count again; zero = it is paused
}

// service is what is known of the calls for one chain.
type service struct {
	token placement.Token // of the last call
	calls []*ownCall      // without those that are over
	// unreturned has the calls that have not returned, whatever their contexts say.
	unreturned []*ownCall
	ended      time.Time     // when the last of them was seen to be over, or could first begin
	lease      time.Duration // the longest that may have run since then
	// overlaps says that an owner that is cut off goes on (docs/internals/rules.md#w13).
	overlaps bool
}

type ownCall struct {
	node     placement.NodeID
	token    placement.Token
	ctx      context.Context
	returned bool
}

// lateAfterPause is how long a process may act after a pause before it notices that its lease has
// ended: the time between two looks at a clock that is 5 % slow.
const lateAfterPause = 106 * time.Millisecond

// NewServices returns a checker that passes each violation to fail.
func NewServices(fail func(error)) *Services {
	return &Services{fail: fail, chains: map[placement.ChainID]*service{}, paused: map[placement.NodeID]time.Time{}}
}

// Watch returns a service that does the same as own and is checked.
func (s *Services) Watch(node placement.NodeID, own holder.Own) holder.Own {
	return func(ctx context.Context, o holder.Ownership) error {
		c := &ownCall{node: node, token: o.Token, ctx: ctx}
		s.began(o.Chain, c)
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			c.returned = true
			is := s.chains[o.Chain]
			is.unreturned = slices.DeleteFunc(is.unreturned, func(other *ownCall) bool { return other == c })
		}()
		return own(ctx, o)
	}
}

func (s *Services) began(chain placement.ChainID, c *ownCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	is := s.of(chain)
	if c.token <= is.token {
		s.fail(fmt.Errorf("token-grows: node %s owns chain %s with token %d after %d", c.node, chain, c.token, is.token))
	}
	is.token = max(is.token, c.token)
	for _, old := range is.unreturned {
		if old.ctx.Err() != nil && !is.overlaps && s.OnLinger != nil {
			s.OnLinger(fmt.Errorf("lingering-owner: Own for chain %s has started on %s with token %d, "+
				"while the call on %s with token %d has not returned, although its context has ended",
				chain, c.node, c.token, old.node, old.token))
		}
	}
	is.unreturned = append(is.unreturned, c)
	is.calls = append(is.calls, c)
	s.oneOwner(chain, is)
}

// of returns the record of a chain without calls that are over. The caller holds mu.
func (s *Services) of(chain placement.ChainID) *service {
	is := s.chains[chain]
	if is == nil {
		is = new(service)
		s.chains[chain] = is
	}
	if len(is.calls) > 0 {
		is.ended = time.Now()
	}
	is.calls = slices.DeleteFunc(is.calls, func(c *ownCall) bool { return c.returned || c.ctx.Err() != nil })
	return is
}

// oneOwner checks the calls for a chain. The caller holds mu.
func (s *Services) oneOwner(chain placement.ChainID, is *service) {
	if is.overlaps {
		return
	}
	var first *ownCall
	for _, c := range is.calls {
		if counts, known := s.paused[c.node]; known && (counts.IsZero() || time.Now().Before(counts)) {
			continue // Resume checks again
		}
		if first != nil {
			s.fail(fmt.Errorf("one-owner: nodes %s and %s both own chain %s, with tokens %d and %d", first.node, c.node, chain, first.token, c.token))
			return
		}
		first = c
	}
}

// MayOverlap says whether a chain is exempt from one-owner, as those of a pool with on_silence continue are.
func (s *Services) MayOverlap(chain placement.ChainID, may bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.of(chain).overlaps = may
}

// Pause says that the process of a node does nothing until Resume.
func (s *Services) Pause(node placement.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused[node] = time.Time{}
}

// Resume ends a pause. What the process has not given up a moment later counts again.
func (s *Services) Resume(node placement.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused[node] = time.Now().Add(lateAfterPause)
	time.AfterFunc(lateAfterPause, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for chain := range s.chains {
			s.oneOwner(chain, s.of(chain))
		}
	})
}

// Owner returns the node whose service owns a chain now, or "".
func (s *Services) Owner(chain placement.ChainID) placement.NodeID {
	s.mu.Lock()
	defer s.mu.Unlock()
	if is := s.of(chain); len(is.calls) > 0 {
		return is.calls[len(is.calls)-1].node
	}
	return ""
}

// Check checks no-orphaned-chain. It must be called regularly with a leader's state, or with nil
// while there is no leader or no quorum. may reports whether a node could own chains all the time
// since the last call. A chain may be vacant until its last owner's lease has ended, a leader was
// elected, and 2 s more.
func (s *Services) Check(v *placement.View, may func(placement.NodeID) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v == nil || v.Owners == nil {
		for _, is := range s.chains {
			is.ended = time.Now()
		}
		return
	}
	v.Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
		is := s.of(id)
		if is.ended.IsZero() || len(is.calls) > 0 || !candidate(v, id, o, may) {
			is.ended = time.Now()
			is.lease = 0
		}
		// The leader shortens LeaseMax when the long leases end, a moment before it grants their chains.
		is.lease = max(is.lease, v.LeaseMax)
		most := is.lease*20/19 + orphanedMax
		if vacant := time.Since(is.ended); len(is.calls) == 0 && vacant > most {
			s.fail(fmt.Errorf("no-orphaned-chain: nobody has owned chain %s for %v; in the state, its owner is %q", id, vacant, o.Node))
			is.ended = time.Now()
		}
		return true
	})
}

// orphanedMax is how long the election of a leader and a grant may take.
const orphanedMax = 4 * time.Second

// candidate reports whether a node could own a chain that needs an owner. One with acks has no call of
// Own that could be watched.
func candidate(v *placement.View, id placement.ChainID, o *placement.Owner, may func(placement.NodeID) bool) bool {
	c := v.Chain(id)
	return c != nil && c.Spec.Owned && c.Spec.Acks == nil && slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		return v.Live(c, &h) && v.Node(h.Node).CanOwn() && o.BackedOff(h.Node, v.Now) == nil && may(h.Node)
	})
}
