package leases

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Work that takes time in proportion to a pool is followed by a rest that is restFactor times as long.
const (
	restFactor = 10
	restMax    = 30 * time.Second // so that a scorer which has stalled once is soon asked again
)

// restAfter returns the rest after work that has begun at that time.
func (s *steward) restAfter(began placement.Time) time.Duration {
	now, _ := s.cfg.Clock()
	return min(restFactor*now.Sub(began), restMax)
}

// scorer returns the installed scorer, or nil.
func (s *steward) scorer() scheduler.PlacementScorer {
	if s.cfg.Scorer == nil {
		return nil
	}
	return s.cfg.Scorer()
}

// input returns the scheduler's input for the state that the steward has followed. The caller holds the lock.
func (s *steward) input() scheduler.Input {
	return scheduler.Input{View: &s.view.View, Now: s.now, Config: s.view.Config, Scorer: s.scorer()}
}

// Facts returns what the scheduler must know about the workers of a pool, besides the state.
func (s *steward) Facts(id placement.PoolID) scheduler.PoolFacts {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	facts, _ := s.evictionFacts(id)
	return facts
}

// evictionFacts adds the starting chains, which may be many, and which the choice of an owner does not need.
func (s *steward) evictionFacts(id placement.PoolID) (facts scheduler.PoolFacts, mayStop int) {
	facts = s.facts(id)
	if facts.Paused != "" {
		return facts, 0
	}
	chooser := s.index.Pool(id)
	facts.Starting = chooser.Starting()
	return facts, chooser.MayStop(s.now)
}

func (s *steward) facts(id placement.PoolID) scheduler.PoolFacts {
	p, known := s.pools.Get(id)
	switch {
	case !known:
		return scheduler.PoolFacts{Paused: "the pool was deleted"}
	case s.unread != nil:
		return scheduler.PoolFacts{Paused: "a new leader is reading the chains of the pools"}
	}
	chooser := s.chooser(p)
	facts := scheduler.PoolFacts{
		Closed: map[placement.Incarnation]bool{},
		Silent: map[placement.Incarnation]bool{},
		Paused: chooser.Paused(&s.view.View, s.now),
	}
	facts.Arrived, facts.Uneven = chooser.Arrivals(&s.view.View, s.now)
	s.view.MembersOf(id).Workers.Ascend(0, func(session placement.Incarnation, _ struct{}) bool {
		if !chooser.Takes(session) {
			facts.Closed[session] = true
		}
		if !p.fresh.Has(session) && !s.view.Worker(session).Stopping {
			facts.Silent[session] = true
		}
		return true
	})
	return facts
}

// RunFunc calls work, which calls the scorer, with in or with another scorer. It may end work within such a call,
// and may then call it again.
type RunFunc = func(in scheduler.Input, work func(scheduler.Input))

func runDirectly(in scheduler.Input, work func(scheduler.Input)) { work(in) }

// Evictor plans the evictions of one pool that the scorer places (docs/internals/rules.md#w18). It calls the
// scorer without the steward's lock. It must be used by one goroutine.
type Evictor struct {
	Run RunFunc // by default, it just calls work

	steward Steward
	pool    placement.PoolID

	// These are of the last plan.
	in       scheduler.Input
	facts    scheduler.PoolFacts
	installs uint64
	plan     scheduler.Plan
}

// Evictions is a round with one operation for each decision. It needs no [Steward.Settle].
type Evictions struct {
	Round
	Decisions []placement.Decision
	ConfigAt  placement.Generation // on which they rest
	Rest      time.Duration        // until the next plan
}

// NewEvictor returns the evictor of a pool.
func (s *steward) NewEvictor(pool placement.PoolID) *Evictor {
	return &Evictor{Run: runDirectly, steward: s, pool: pool}
}

// Plan returns the evictions that are due. Budgets count what the state shows, so the outcome of the last
// ones must be known. installs must change whenever another scorer is installed.
func (e *Evictor) Plan(installs uint64) *Evictions {
	s := stewardOf(e.steward)
	s.mu.Lock()
	s.follow()
	in := s.input()
	facts, mayStop := s.evictionFacts(e.pool)
	s.mu.Unlock()

	r := &Evictions{Round: Round{actor: s.cfg.Actor}, ConfigAt: in.View.ConfigGeneration, Rest: in.Config.TickInterval}
	in.Pools = func(placement.PoolID) scheduler.PoolFacts { return facts }
	in.Cursor, in.Work = e.plan.Next, scheduler.WorkUsual
	e.Run(in, func(in scheduler.Input) {
		if in.Scorer == nil || (installs == e.installs && e.nothingNew(&in, &facts)) {
			return
		}
		e.plan = scheduler.DecidePool(in, e.pool)
		e.in = in
		e.facts = facts
		e.installs = installs
		r.Decisions = e.plan.Decisions
	})
	for i, d := range r.Decisions {
		if mayStop == 0 {
			r.Decisions = r.Decisions[:i]
			break
		}
		if _, starting := slices.BinarySearch(facts.Starting, d.Chain); !starting {
			mayStop--
		}
		op := fsm.NewEvictChain(d, in.View.Owner(d.Chain).Token)
		op.Arrival = slices.Contains(e.plan.ForArrival, d.Chain)
		r.add(string(d.Cause), op)
	}
	r.Rest = max(r.Rest, s.restAfter(in.Now))
	return r
}

// nothingNew reports whether the last plan was empty, and still holds.
func (e *Evictor) nothingNew(in *scheduler.Input, facts *scheduler.PoolFacts) bool {
	return e.in.View != nil && len(e.plan.Decisions) == 0 && !e.plan.More && !in.Scorer.Traits().Volatile &&
		(e.plan.Wake == placement.Never || in.Now < e.plan.Wake) &&
		in.View.Lineage == e.in.View.Lineage && in.View.Revision == e.in.View.Revision &&
		facts.Arrived == e.facts.Arrived && facts.Uneven == e.facts.Uneven &&
		facts.Paused == e.facts.Paused && maps.Equal(facts.Closed, e.facts.Closed) &&
		maps.Equal(facts.Silent, e.facts.Silent) && slices.Equal(facts.Starting, e.facts.Starting)
}
