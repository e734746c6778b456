package scheduler_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// scoredPool is the pool p in the real state machine.
type scoredPool struct {
	simcluster.Cluster
	t      *testing.T
	scorer scheduler.PlacementScorer
	facts  scheduler.PoolFacts
	joined []placement.Incarnation
}

// newScoredPool returns a pool whose first worker owns all chains.
func newScoredPool(t *testing.T, slots int, s scheduler.PlacementScorer, workers ...fsm.JoinPool) *scoredPool {
	p := &scoredPool{Cluster: simcluster.New(), t: t, scorer: s}
	p.Clock = placement.Time(time.Hour)
	p.do(&fsm.Genesis{ClusterID: "c", Name: "c", Lineage: "l"})
	p.do(&fsm.RaiseLevel{Level: fsm.Level})
	p.do(fsm.PutPool{Pool: "p", Slots: slots}.WithSettings(placement.PoolSettings{Scored: true}))
	for i := range workers {
		w := workers[i]
		w.Pool, w.Process = "p", sha256.Sum256([]byte{byte(i)})
		p.joined = append(p.joined, p.do(&w).Incarnation)
	}
	for i := range slots {
		p.do(&fsm.GrantChains{Items: []fsm.Grant{{Chain: p.view().Pool("p").Slot(i), To: p.joined[0]}}})
	}
	return p
}

func named(names ...string) (workers []fsm.JoinPool) {
	for _, name := range names {
		workers = append(workers, fsm.JoinPool{Name: name})
	}
	return workers
}

func (p *scoredPool) view() *placement.View { return &p.Machine.View().View }

func (p *scoredPool) node(i int) scheduler.NodeID { return placement.WorkerNode("p", p.joined[i]) }

func (p *scoredPool) do(body fsm.Body) fsm.Result {
	p.t.Helper()
	results, err := p.Commit(fsm.Batch{Now: p.Clock, Ops: []fsm.Op{{Body: body}}})
	if err != nil || !results[0].OK() {
		p.t.Fatalf("%T %+v: %v, %+v", body, body, err, results)
	}
	return results[0]
}

func (p *scoredPool) input() scheduler.Input {
	return scheduler.Input{
		View: p.view(), Now: p.Clock, Config: p.view().Config, Scorer: p.scorer,
		Pools: func(placement.PoolID) scheduler.PoolFacts { return p.facts },
	}
}

// evict commits a plan, all of which the state must accept.
func (p *scoredPool) evict() []placement.Decision {
	p.t.Helper()
	decisions := scheduler.DecidePool(p.input(), "p").Decisions
	for _, d := range decisions {
		p.do(fsm.NewEvictChain(d, p.view().Owner(d.Chain).Token))
	}
	return decisions
}

func (p *scoredPool) yield(decisions []placement.Decision) {
	for _, d := range decisions {
		o := p.view().Owner(d.Chain)
		release := fsm.WorkerRelease{Chain: d.Chain, Token: o.Token, To: p.view().WorkerAt(d.To).ID}
		p.do(&fsm.ReleaseChains{Session: o.Incarnation, Items: []fsm.WorkerRelease{release}})
	}
}

// rest hands chains over until two rounds, a day apart, find nothing. It returns the number of hand-overs.
func (p *scoredPool) rest() (moves int) {
	p.t.Helper()
	for idle := 0; idle < 2; {
		decisions := p.evict()
		p.yield(decisions)
		moves += len(decisions)
		idle++
		switch {
		case moves > 1000:
			p.t.Fatal("the pool does not come to rest")
		case len(decisions) > 0:
			idle = 0
		default:
			p.Clock = p.Clock.Add(24 * time.Hour)
		}
	}
	return moves
}

func (p *scoredPool) counts() (counts []int) {
	for i := range p.joined {
		counts = append(counts, p.view().OwnedOn(p.node(i)).Len())
	}
	return counts
}

// stopsAt returns the first check of p-0 that fails, or "".
func (p *scoredPool) stopsAt() string {
	e, _ := scheduler.ExplainInPool(p.input(), "p-0", "")
	if i := slices.IndexFunc(e.Gates, func(g scheduler.Gate) bool { return !g.Pass }); i >= 0 {
		return e.Gates[i].Name
	}
	return ""
}

// byRank is a Simple that scores alike for all chains. It has the best first.
type byRank []rated

func (r byRank) Score(_ scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	if i := slices.IndexFunc(r, func(x rated) bool { return x.node == node }); i >= 0 {
		return r[i].score, true
	}
	return 0, false
}

func (r byRank) BestAlternative(_ scheduler.ChainID, exclude []scheduler.NodeID) (scheduler.NodeID, float64, bool) {
	if i := slices.IndexFunc(r, func(x rated) bool { return !slices.Contains(exclude, x.node) }); i >= 0 {
		return r[i].node, r[i].score, true
	}
	return "", 0, false
}

// A scorer that knows only the workers' names evicts by the checks for copies, and the explanation names the check
// that stops it.
func TestW18Gates(t *testing.T) {
	scores := func(a, b float64) scheduler.PlacementScorer { return scheduler.FromSimple(byRank{{"b", b}, {"a", a}}) }
	only := func(p *scoredPool, i int) map[placement.Incarnation]bool {
		return map[placement.Incarnation]bool{p.joined[i]: true}
	}
	for i, x := range []struct {
		gate   string
		change func(*scoredPool)
	}{
		{"", func(*scoredPool) {}},
		{"", func(p *scoredPool) { p.scorer = scheduler.FromSimple(byRank{{p.node(1), 1}, {"a", 0}}) }},
		{"", func(p *scoredPool) {
			p.scorer = scores(0.6, 0.9)
			p.do(fsm.NewPutChain("p-0", placement.Spec{Pool: "p", Floor: new(0.7)}))
		}},
		{scheduler.GateScorer, func(p *scoredPool) { p.scorer = nil }},
		{scheduler.GateScored, func(p *scoredPool) { p.scorer = scheduler.FromSimple(byRank{{"b", 1}}) }},
		{scheduler.GateFloor, func(p *scoredPool) { p.scorer = scores(0.5, 1) }},
		{scheduler.GateGap, func(p *scoredPool) { p.scorer = scores(0.4, 0.6) }},
		{scheduler.GatePinned, func(p *scoredPool) { p.do(&fsm.PinChain{Chain: "p-0", For: time.Hour}) }},
		{scheduler.GateFreeze, func(p *scoredPool) { p.do(&fsm.SetFreeze{}) }},
		{scheduler.GateTarget, func(p *scoredPool) { p.facts.Closed = only(p, 1) }},
		{scheduler.GateTarget, func(p *scoredPool) {
			p.do(fsm.NewPutChain("p-0", placement.Spec{Pool: "p", Require: []string{"node=a"}}))
		}},
		{scheduler.GatePool, func(p *scoredPool) { p.facts.Silent = only(p, 0) }},
		{scheduler.GatePool, func(p *scoredPool) { p.facts.Paused = "it starts" }},
		{scheduler.GatePool, func(p *scoredPool) {
			p.do(&fsm.SetWorkerCondition{Session: p.joined[0], Kind: placement.WorkerNotReady, Why: "it warms up"})
		}},
		{scheduler.GateCooldown, func(p *scoredPool) {
			p.yield(p.evict())
			p.scorer = scheduler.FromSimple(byRank{{"a", 1}, {"b", 0}})
		}},
		{scheduler.GateBan, func(p *scoredPool) {
			p.yield(p.evict())
			p.scorer = scheduler.FromSimple(byRank{{"a", 1}, {"b", 0}})
			p.Clock = p.Clock.Add(10 * time.Minute)
		}},
	} {
		p := newScoredPool(t, 1, scores(0.4, 0.9), named("a", "b")...)
		x.change(p)
		gate, decisions := p.stopsAt(), p.evict()
		if gate != x.gate || (len(decisions) == 1) != (gate == "") {
			t.Errorf("case %d: it stops at %q, want %q; decisions: %+v", i, gate, x.gate, decisions)
		}
		want := fmt.Sprintf("worker %s scores 0.4, below the floor 0.5; worker %s would score 0.9 (scorer %s)",
			p.node(0), p.node(1), "scheduler_test.byRank")
		if i == 0 && decisions[0].Reason.Detail != want {
			t.Errorf("the reason is %q, want %q", decisions[0].Reason.Detail, want)
		}
	}
}

// Hand-overs that the state shows count against the budgets, and those of a plan against a worker's maximum.
func TestW18Budgets(t *testing.T) {
	best := scheduler.FromSimple(byRank{{"b", 1}, {"c", 0.9}, {"d", 0.8}, {"a", 0}})
	workers := named("a", "b", "c", "d")
	workers[1].ChainsMax = 1
	p := newScoredPool(t, 20, best, workers...)
	first := p.evict()
	if again := p.evict(); len(first) != p.view().Config.NodeMovesOutMax || len(again) > 0 {
		t.Fatalf("%d evictions, and then %d", len(first), len(again))
	}
	p.yield(first)
	if got, want := p.counts(), []int{16, 1, 2, 1}; !slices.Equal(got, want) {
		t.Fatalf("the workers own %v, want %v", got, want)
	}
	cfg := p.view().Config
	cfg.BalanceMovesMax = 1
	p.do(fsm.NewPutConfig(cfg))
	if n := len(p.evict()) + len(p.evict()); n != 1 {
		t.Fatalf("%d evictions with balance_moves_max 1", n)
	}
}

// A name stands for each of its sessions that can take the chain.
func TestW18SharedName(t *testing.T) {
	p := newScoredPool(t, 1, scheduler.FromSimple(byRank{{"b", 1}, {"c", 0.9}, {"a", 0}}), named("a", "b", "b", "c")...)
	p.facts.Closed = map[placement.Incarnation]bool{}
	for _, i := range []int{1, 2, 3} {
		if d := scheduler.DecidePool(p.input(), "p").Decisions; len(d) != 1 || d[0].To != p.node(i) {
			t.Fatalf("got %+v, want a hand-over to %s", d, p.node(i))
		}
		p.facts.Closed[p.joined[i]] = true
	}
}

// The built-in scorer gives each worker the share of its weight, by the chains' weights or measured loads, and
// then moves nothing.
func TestW18ProductionScorerComesToRest(t *testing.T) {
	for _, measured := range []bool{false, true} {
		workers := named("a", "b", "c")
		workers[2].Weight = 2_000_000
		p := newScoredPool(t, 60, scorer.New(), workers...)
		weights, total := map[placement.ChainID]int64{}, int64(0)
		for i := range 60 {
			id, weight := p.view().Pool("p").Slot(i), int64(1+i%3*i%7)
			weights[id] = weight
			total += weight
			if measured {
				p.do(&fsm.SetLoads{Chains: []placement.ChainID{id}, Loads: []int64{weight * 500}})
			} else {
				p.do(fsm.NewPutChain(id, placement.Spec{Pool: "p", Weight: weight * 1_000_000}))
			}
		}
		moves := p.rest()
		for i, share := range []float64{0.25, 0.25, 0.5} {
			owns := int64(0)
			p.view().OwnedOn(p.node(i)).Ascend("", func(id placement.ChainID, _ struct{}) bool {
				owns += weights[id]
				return true
			})
			if float64(owns) > 1.1*share*float64(total) || moves > 60 {
				t.Errorf("measured %v: after %d moves, worker %d owns %d of %d", measured, moves, i, owns, total)
			}
		}
	}
}

// A Custom, alone or with the built-in scorer, sees names and zones. What it refuses leaves in spite of the
// floor, and is not placed there.
func TestW18Custom(t *testing.T) {
	custom := &scheduler.Custom{
		Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
			return map[string]float64{"good": 1, "bad": 0.1}[n.Zone], true
		},
		Refuse: func(c *placement.Chain, n *placement.Node) string {
			if c.Spec.Pool == "p" && n.Name() == "a" {
				return "not on a"
			}
			return ""
		},
	}
	for _, s := range []scheduler.PlacementScorer{custom, scorer.With(custom)} {
		p := newScoredPool(t, 3, s,
			fsm.JoinPool{Name: "a", Zone: "good"}, fsm.JoinPool{Name: "b", Zone: "bad"}, fsm.JoinPool{Name: "c", Zone: "good"})
		e, _ := scheduler.ExplainInPool(p.input(), "p-0", "")
		if e.Cause != placement.CauseConstraint || !strings.Contains(e.Text, "not on a") {
			t.Errorf("%T: %+v", s, e)
		}
		p.rest()
		if got := p.counts(); !slices.Equal(got, []int{0, 0, 3}) {
			t.Errorf("%T: the workers own %v", s, got)
		}
		placer := scheduler.NewPlacer(p.input(), "p")
		c := &placement.Chain{ID: "new", Spec: p.view().Chain("p-0").Spec}
		for admitted, want := range []placement.Incarnation{0, p.joined[1], p.joined[2]} {
			if got := placer.Place(c, func(id placement.Incarnation) bool { return id <= p.joined[admitted] }); got != want {
				t.Errorf("%T: of the first %d workers, it chooses %d, want %d", s, admitted+1, got, want)
			}
		}
	}
}
