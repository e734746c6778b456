package leases

import (
	"sync"
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/assign"
	"github.com/holdfast-cluster/holdfast/internal/pools/ranked"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Config is what the rules need from the leader.
type Config struct {
	Actor string           // of the operations
	View  func() *fsm.View // the newest state
	// Clock returns the cluster time, and since when the leader's clock has run without discarding any
	// (docs/internals/rules.md#s13).
	Clock func() (now, steady placement.Time)
	// Yielding is told of each hand-over that begins, whoever asked for it. It may be nil.
	Yielding func(placement.YieldCause)
	// Scorer returns the installed scorer, or nil. It may be nil itself. With a scorer, each pool that it
	// places needs an [Adviser] and an [Evictor].
	Scorer func() scheduler.PlacementScorer
}

// Steward is what the leader knows about pools during one term.
//
// It is an interface only to hide the B-trees of its one implementation, which documents the methods
// (docs/internals/architecture.md#build-time). No other exported type may reach a steward, pool or session.
type Steward interface { //nolint:interfacebloat // see above
	Record(b sessions.Batch) *Round
	Pass() (r *Round, more bool)
	Settle(r *Round, results []fsm.Result) (progress bool)
	Answer(r *Round, confirmed *fsm.View) (answer sessions.Answer, wake bool)

	Status() sessions.Status
	Renewed(id placement.Incarnation) (ago time.Duration, ok bool)
	Why(id placement.ChainID) string

	Facts(id placement.PoolID) scheduler.PoolFacts
	NewAdviser(pool placement.PoolID) *Adviser
	NewEvictor(pool placement.PoolID) *Evictor
}

type steward struct {
	cfg Config

	mu          sync.Mutex
	view        *fsm.View // that the fields below have followed; nil = none yet
	now, steady placement.Time
	began       placement.Time     // when this leader first saw the lineage
	inherited   placement.Revision // of the state at that time

	pools     btree.Map[placement.PoolID, *pool]
	sessions  map[placement.Incarnation]*session
	processes map[process]*session
	rate      rate
	lateness  lateness

	// These are built anew if the state no longer has the changes to follow.
	index  *assign.Index
	unread *placement.ChainID // the first chain that the index has not read yet; nil = none
	yields yields
	loads  loads
}

// pool is what the leader knows about the sessions of a pool.
type pool struct {
	id placement.PoolID
	// arrivals has the sessions that have not expired, by their last renewal; fresh those that may get
	// chains, by their last confirmed one; expired those whose end is not in the state yet.
	arrivals, fresh, expired ranked.Set[placement.Incarnation, placement.Time]
	// reported has the sessions that a caller cannot reach, by its last report.
	reported ranked.Set[placement.Incarnation, placement.Time]

	advice advice
	losses losses

	brake brake
	pause placement.Time // no choices before this time, because the last ones were refused
}

// New returns the steward of a term that begins.
//
//go:noinline
func New(cfg Config) Steward { return &steward{cfg: cfg} }

func stewardOf(s Steward) *steward {
	return s.(*steward) //nolint:errcheck,forcetypeassert // New has made it
}

// readMax is how many chains a new index reads at once, so that renewals need not wait for all.
const readMax = 8192

// follow reads the state and the clock, and brings everything up to date. The caller holds the lock.
func (s *steward) follow() {
	old, v := s.view, s.cfg.View()
	s.view = v
	s.now, s.steady = s.cfg.Clock() // after the view: what that shows has happened by now
	switch {
	case old == v:
	case old == nil || old.Lineage != v.Lineage:
		s.began = s.now
		s.inherited = v.Revision
		s.lateness = lateness{}
		s.forgetSessions()
		s.rebuild()
	case old.Pools == nil && v.Pools == nil:
	case !v.ChangedSince(old.Revision, func(fsm.Change) bool { return false }):
		s.rebuild()
	default:
		s.apply(old)
	}
}

func (s *steward) forgetSessions() {
	s.pools.Clear()
	s.sessions, s.processes = map[placement.Incarnation]*session{}, map[process]*session{}
}

// apply follows the changes since old. Sessions come first, because chains refer to them.
func (s *steward) apply(old *fsm.View) {
	var pools []placement.PoolID
	var chains []placement.ChainID
	s.view.ChangedSince(old.Revision, func(c fsm.Change) bool {
		switch id := placement.ChainID(c.ID); c.Kind {
		case fsm.ChangeWorker:
			_, session, _ := placement.ParseWorkerNode(placement.NodeID(c.ID))
			s.readSession(session)
		case fsm.ChangePool:
			pools = append(pools, placement.PoolID(c.ID))
		case fsm.ChangeChain, fsm.ChangeLoad:
			if len(chains) == 0 || chains[len(chains)-1] != id {
				chains = append(chains, id)
			}
		default:
		}
		return true
	})
	for _, id := range chains {
		if cause := s.readChain(id); cause != "" && s.cfg.Yielding != nil {
			s.cfg.Yielding(cause)
		}
	}
	for _, id := range pools {
		s.readPool(id)
	}
}

// rebuild begins a new index. The leases stay, but yields and revocations count again.
func (s *steward) rebuild() {
	s.index, s.unread, s.yields, s.loads = assign.New(), nil, newYields(), newLoads()
	for _, p := range s.pools.Values() {
		for _, id := range append(p.arrivals.UpTo(s.now, p.arrivals.Len()), p.expired.UpTo(s.now, p.expired.Len())...) {
			if w := s.view.Worker(id); w == nil {
				s.readSession(id)
			} else {
				s.index.Pool(p.id).Add(w, s.now)
				s.index.Pool(p.id).Allow(id, p.fresh.Has(id), s.now)
			}
		}
		s.readPool(p.id)
	}
	if s.view.Pools == nil {
		return
	}
	s.view.Pools.Ascend("", func(id placement.PoolID, _ *placement.Pool) bool {
		s.readPool(id)
		s.view.MembersOf(id).Workers.Ascend(0, func(session placement.Incarnation, _ struct{}) bool {
			s.readSession(session)
			s.sessions[session].count() // it may have renewed with an earlier leader
			return true
		})
		b := &s.pool(id).brake
		b.inherited = b.members
		return true
	})
	s.unread = new(placement.ChainID)
	s.readMore()
}

// readMore adds the next chains to a new index.
func (s *steward) readMore() {
	from, read := s.unread, 0
	if s.unread = nil; from == nil || s.view.Owners == nil {
		return
	}
	s.view.Owners.Ascend(*from, func(id placement.ChainID, _ *placement.Owner) bool {
		if read++; read > readMax {
			s.unread = new(id)
			return false
		}
		s.readChain(id)
		return true
	})
}

func (s *steward) readPool(id placement.PoolID) {
	if s.view.Pool(id) != nil {
		s.pool(id)
		return
	}
	s.pools.Delete(id)
	s.index.Forget(id)
}

// pool returns a pool, which it adds if necessary.
func (s *steward) pool(id placement.PoolID) *pool {
	p, ok := s.pools.Get(id)
	if !ok {
		p = &pool{id: id}
		s.inheritLosses(p)
		s.pools.Set(id, p)
	}
	return p
}

// readChain follows a chain, which need not be of a pool. If a hand-over has begun, it returns the cause.
func (s *steward) readChain(id placement.ChainID) placement.YieldCause {
	s.index.Update(&s.view.View, id, s.now)
	s.index.FollowTrial(&s.view.View, id)
	o := s.view.Owner(id)
	if o == nil || o.Pool == "" {
		o = nil
		s.loads.forget(id)
	}
	began := s.yields.read(id, o, s.now)
	if began != "" {
		s.foresee(o)
	}
	return began
}
