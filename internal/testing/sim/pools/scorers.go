package pools

import (
	"hash/fnv"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/leases"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// Scoring says who places the chains of a world's pools (docs/internals/rules.md#w18).
type Scoring int

// The kinds of scoring.
const (
	Unscored Scoring = iota // the index of package assign
	BuiltIn                 // the built-in scorer, which faults replace by none, or by one with random scores
	Opinions                // a user's scorer with a fixed opinion of each chain and worker
)

// The defaults of the scheduler.
const (
	floor = 0.5
	gap   = 0.2
)

// opinion returns what the scorer of [Opinions] thinks of a worker. It never refuses w0, which every pool has.
func opinion(chain placement.ChainID, worker string) (score float64, refused bool) {
	h := fnv.New64a()
	h.Write([]byte(worker + " " + string(chain)))
	n := h.Sum64() * 0x9e3779b97f4a7c15 >> 32
	return []float64{0.1, 0.45, 0.6, 0.9}[n%4], worker != "w0" && n/4%5 == 0
}

// scorer returns the scorer that is installed in the leader's process.
func (l *leader) scorer() scheduler.PlacementScorer {
	if l.w.Scoring != Opinions {
		return l.w.installed
	}
	ask := func(c *placement.Chain, n *placement.Node) (float64, bool) {
		return opinion(c.ID, l.view().Worker(n.Incarnation).Name)
	}
	return &scheduler.Custom{
		Score: func(c *placement.Chain, n *placement.Node) (float64, bool) {
			score, _ := ask(c, n)
			return score, true
		},
		Refuse: func(c *placement.Chain, n *placement.Node) string {
			if _, refused := ask(c, n); refused {
				return "simulated"
			}
			return ""
		},
	}
}

func (w *World) install(s scheduler.PlacementScorer) {
	w.installed = s
	w.installs++
}

// scorerFaults returns the faults of a world with a scorer.
func (w *World) scorerFaults() []fault {
	noise := &scheduler.Custom{Score: func(*placement.Chain, *placement.Node) (float64, bool) {
		return pick(w, w.rng.Float64(), w.rng.Float64(), math.NaN(), -1), !w.oneIn(10)
	}}
	return []fault{
		{"scorer hangs", 3, w.led(func() { w.leader.scorerHangs = w.now + w.aWhile() })},
		{"scorer changed", 3, func() bool {
			w.install(pick[scheduler.PlacementScorer](w, nil, noise, scorer.New(), scorer.New()))
			return w.Scoring == BuiltIn
		}},
	}
}

// score starts the two loops that the real leader has for each pool with a scorer.
func (l *leader) score() {
	for _, p := range l.w.pools {
		l.advise(l.steward.NewAdviser(p.Pool))
		l.evict(l.steward.NewEvictor(p.Pool))
	}
}

// advise is the loop in which the scorer chooses owners.
func (l *leader) advise(a *leases.Adviser) {
	if l.w.now >= l.scorerHangs && a.Advise() {
		l.w.Decisions["advice"]++
	}
	l.after(l.w.upTo(200*time.Millisecond), func() { l.advise(a) })
}

// evict is the loop in which the scorer moves chains.
func (l *leader) evict(e *leases.Evictor) {
	r := e.Plan(l.w.installs)
	again := func() { l.after(max(r.Rest, l.scorerHangs-l.w.now), func() { l.evict(e) }) }
	if len(r.Ops) == 0 {
		again()
		return
	}
	l.w.checkEvictions(l.view(), r.Decisions)
	l.propose(fsm.Batch{Term: l.term, ConfigAt: r.ConfigAt, Ops: r.Ops}, func(results []fsm.Result) {
		if results == nil {
			l.awaitOutcome(again)
			return
		}
		for i, result := range results {
			if result.OK() {
				l.w.Decisions["evicted for "+string(r.Decisions[i].Cause)]++
			}
		}
		again()
	})
}

// awaitOutcome commits an empty entry. After it, the state shows what has become of earlier ones.
func (l *leader) awaitOutcome(then func()) {
	l.propose(fsm.Batch{Term: l.term}, func(results []fsm.Result) {
		if results == nil {
			l.awaitOutcome(then)
			return
		}
		then()
	})
}

// checkEvictions checks that a chain leaves only a worker that is refused, or one below the floor for one that is
// better by the gap.
func (w *World) checkEvictions(v *fsm.View, decisions []placement.Decision) {
	if w.Scoring != Opinions {
		return
	}
	for _, d := range decisions {
		from, mustLeave := opinion(d.Chain, v.WorkerAt(d.From).Name)
		to, refused := opinion(d.Chain, v.WorkerAt(d.To).Name)
		if refused || !mustLeave && (from >= floor || to <= from+gap) {
			w.fail("evicts-for-better: chain %s goes from %s with score %v to %s with %v; that one is refused: %t",
				d.Chain, d.From, from, d.To, to, refused)
		}
	}
}

// checkOpinion checks that a worker does not get a chain for which the scorer refuses it.
func (w *World) checkOpinion(x *worker, c *call) {
	if _, refused := opinion(c.chain, x.name); refused && w.Scoring == Opinions {
		w.fail("never-refused: worker %s starts chain %s, although the scorer refuses it", x, c.chain)
	}
}

// betterOwner returns a worker to which a chain of x must still move, or nil.
func (w *World) betterOwner(x *worker, chain placement.ChainID) *worker {
	from, _ := opinion(chain, x.name)
	for _, y := range w.workersOf(x.pool) {
		if to, refused := opinion(chain, y.name); !refused && from < floor && to > from+gap {
			return y
		}
	}
	return nil
}
