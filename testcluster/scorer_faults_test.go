package testcluster_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// faulty is a two-method scorer with one score for each node, whose calls a test can disturb.
type faulty struct {
	mu      sync.Mutex
	scores  scoreTable
	disturb func(scheduler.ChainID)
	calls   atomic.Int64
}

func (f *faulty) set(scores scoreTable, disturb func(scheduler.ChainID)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.scores = scores
	f.disturb = disturb
}

func (f *faulty) table(chain scheduler.ChainID) scoreTable {
	f.calls.Add(1)
	f.mu.Lock()
	scores, disturb := f.scores, f.disturb
	f.mu.Unlock()
	if disturb != nil {
		disturb(chain)
	}
	return scores
}

func (f *faulty) Name() string { return "faulty" }

func (f *faulty) Score(chain scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	return f.table(chain).Score(chain, node)
}

func (f *faulty) BestAlternative(
	chain scheduler.ChainID, exclude []scheduler.NodeID,
) (scheduler.NodeID, float64, bool) {
	return f.table(chain).BestAlternative(chain, exclude)
}

func (f *faulty) custom() *scheduler.Custom {
	return &scheduler.Custom{Name: "faulty", Score: func(c *placement.Chain, n *placement.Node) (float64, bool) {
		return f.Score(c.ID, scheduler.NodeID(n.Name()))
	}}
}

// wholeScorer implements the interfaces itself. Each of its methods is disturbed.
type wholeScorer struct {
	scheduler.Scores
	f *faulty
}

func (w wholeScorer) Traits() scheduler.Traits {
	w.f.table("")
	return scheduler.Traits{Name: "faulty", Volatile: true}
}

func (w wholeScorer) Bind(v *placement.View, facts placement.Facts, r *scheduler.Reservations) scheduler.Scores {
	w.f.table("")
	return wholeScorer{Scores: w.f.custom().Bind(v, facts, r), f: w.f}
}

// scorerKinds has the ways to install a scorer.
var scorerKinds = map[string]func(*faulty) scheduler.PlacementScorer{
	"simple": func(f *faulty) scheduler.PlacementScorer { return scheduler.FromSimple(f) },
	"custom": func(f *faulty) scheduler.PlacementScorer { return f.custom() },
	"with":   func(f *faulty) scheduler.PlacementScorer { return scorer.With(f.custom()) },
	"whole":  func(f *faulty) scheduler.PlacementScorer { return wholeScorer{f: f} },
}

// scored is a cluster with a faulty scorer.
type scored struct {
	*testcluster.Cluster
	*faulty
	t *testing.T
}

func startFaulty(t *testing.T, nodes int, kind func(*faulty) scheduler.PlacementScorer) scored {
	f := new(faulty)
	c := testcluster.Start(t, testcluster.Options{Nodes: nodes, Config: func(_ int, cfg *agent.Config) {
		cfg.Scorer = kind(f)
		cfg.Own = obey
	}})
	t.Cleanup(func() { f.set(nil, nil) })
	s := scored{Cluster: c, faulty: f, t: t}
	s.must(c.Client().PatchConfig(t.Context(), map[string]any{"repair_delay": "10s", "cooldown": "0s"}))
	return s
}

func (s scored) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// hang returns a disturbance that lasts until the test ends.
func (s scored) hang() func(scheduler.ChainID) {
	end := make(chan struct{})
	s.t.Cleanup(func() { close(end) })
	return func(scheduler.ChainID) { <-end }
}

// followers returns the nodes that do not lead.
func (s scored) followers() []int {
	leader := s.WaitLeader()
	return slices.DeleteFunc(s.Nodes(), func(i int) bool { return i == leader })
}

// only returns scores of 0.9 for those nodes, and of 0.1 for the others.
func (s scored) only(nodes ...int) scoreTable {
	table := scoreTable{}
	for _, i := range s.Nodes() {
		table[s.ID(i)] = 0.1
	}
	for _, i := range nodes {
		table[s.ID(i)] = 0.9
	}
	return table
}

// place creates a chain on those nodes.
func (s scored) place(chain string, owned bool, nodes ...int) {
	s.t.Helper()
	s.set(s.only(nodes...), nil)
	s.must(s.Client().PutChain(s.t.Context(), chain, api.Spec{Desired: new(len(nodes)), Owned: &owned}))
	s.WaitFor("the first copies", 10*time.Second, func() bool { return slices.Equal(s.on(chain), nodes) })
}

// on returns the nodes with a live copy.
func (s scored) on(chain string) (nodes []int) {
	v := s.View(s.WaitLeader())
	c := v.Chain(placement.ChainID(chain))
	for i := range c.Holders {
		if v.Live(c, &c.Holders[i]) {
			nodes = append(nodes, s.Number(c.Holders[i].Node))
		}
	}
	return nodes
}

// finding returns the finding of that kind as node i reports it, or nil.
func (s scored) finding(i int, kind string) *api.Finding {
	s.t.Helper()
	status, err := s.Client(i).Status(s.t.Context())
	s.must(nil, err)
	if k := slices.IndexFunc(status.Findings, func(f api.Finding) bool { return f.Kind == kind }); k >= 0 {
		return &status.Findings[k]
	}
	return nil
}

func (s scored) explain(chain string) string {
	s.t.Helper()
	e, err := s.Client().Explain(s.t.Context(), chain)
	s.must(nil, err)
	return e.Text
}

// S37: while any kind of scorer hangs or panics, a dead owner is replaced, its copy is repaired, and nothing is
// evicted. Every node says why, and explain and plan answer. A new scorer is used at once.
func TestBrokenScorerStopsOnlyEvictions(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	for name, kind := range scorerKinds {
		for fault, words := range map[string]string{"scorer-late": "has not returned", "scorer-panics": "panicked: a bug"} {
			t.Run(name+"/"+fault, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					if name == "whole" && fault == "scorer-panics" {
						words = "Traits() panicked"
					}
					checkBrokenScorer(startFaulty(t, 4, kind), fault, words)
				})
			})
		}
	}
}

func checkBrokenScorer(s scored, fault, words string) {
	t, followers := s.t, s.followers()
	s.place("a", true, followers[0], followers[1])
	s.place("b", false, followers[0], followers[1])
	owner := s.WaitOwner("a")
	disturb := s.hang()
	if fault == "scorer-panics" {
		disturb = func(scheduler.ChainID) { panic("a bug") }
	}
	s.set(s.only(s.Leader(), followers[2]), disturb)
	s.Advance(5 * time.Second)
	if f := s.finding(followers[2], fault); f == nil || !strings.Contains(f.Cause, words) {
		t.Errorf("a follower has the finding %+v", f)
	}
	if text := s.explain("b"); !strings.Contains(text, words) {
		t.Errorf("the explanation is %q", text)
	}
	plan, err := s.Client().Plan(t.Context(), api.PlanRequest{})
	s.must(nil, err)
	if plan.Moves != 0 || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], words) {
		t.Errorf("the plan has %d moves, and the warnings %q", plan.Moves, plan.Warnings)
	}

	s.Kill(owner)
	s.WaitFor("another owner", 8*time.Second, func() bool { return s.Owner("a") != 0 && s.Owner("a") != owner })
	s.WaitFor("the repair", 20*time.Second, func() bool { return len(s.on("a")) == 2 && len(s.on("b")) == 2 })
	if i := slices.IndexFunc(s.Decisions(), func(r placement.Record) bool {
		return r.Decision.Reason.Name == placement.ReasonBelowFloor
	}); i >= 0 {
		t.Errorf("evicted: %+v", s.Decisions()[i])
	}

	good := slices.Sorted(slices.Values([]int{s.Leader(), followers[2]}))
	s.Node(s.Leader()).Registry().Install(scheduler.FromSimple(s.only(good...)))
	s.WaitFor("the evictions", 10*time.Second, func() bool { return slices.Equal(s.on("b"), good) })
	if f := s.finding(s.Leader(), fault); f != nil {
		t.Errorf("with the new scorer: %+v", f)
	}
}

// S37: a call that never returns keeps no node from stopping, and the scorer is asked again.
func TestHungCallIsLeftBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startFaulty(t, 3, scorerKinds["simple"])
		s.place("a", false, 1)
		s.set(s.only(1), s.hang())
		s.Advance(time.Second)
		s.set(s.only(2), nil)
		s.WaitFor("the eviction", 20*time.Second, func() bool { return slices.Equal(s.on("a"), []int{2}) })

		s.set(s.only(2), s.hang())
		s.Advance(time.Second)
		began := time.Now()
		s.Stop(s.Leader())
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the leader has stopped after %v", took)
		}
	})
}

// S37: a panic for one chain pauses all evictions, but the other chains still get their copies by their scores.
func TestPanicForOneChain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startFaulty(t, 3, scorerKinds["simple"])
		s.place("a", false, 1)
		s.place("odd", false, 1)
		s.set(s.only(3), func(chain scheduler.ChainID) {
			if chain == "odd" {
				panic("no users")
			}
		})
		s.must(s.Client().PutChain(t.Context(), "new", api.Spec{Desired: new(1)}))
		s.Advance(20 * time.Second)
		if a, fresh := s.on("a"), s.on("new"); !slices.Equal(a, []int{1}) || !slices.Equal(fresh, []int{3}) {
			t.Errorf("chain a is on %v, and the new one on %v", a, fresh)
		}
		s.set(s.only(3), nil)
		s.WaitFor("the eviction", 10*time.Second, func() bool { return slices.Equal(s.on("a"), []int{3}) })
	})
}

// S37: a repair without scores obeys Refuse. If Refuse hangs or panics too, the repair waits, which is critical, and
// no copy leaves its node.
func TestRepairNeverPassesRefuse(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"none", "hangs", "panics"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { checkRefuse(t, fault) })
		})
	}
}

func checkRefuse(t *testing.T, fault string) {
	var refusals faulty
	s := startFaulty(t, 4, func(f *faulty) scheduler.PlacementScorer {
		custom := f.custom()
		custom.Refuse = func(c *placement.Chain, n *placement.Node) string {
			if refusals.table(c.ID)[n.ID] == 0.9 {
				return "not here"
			}
			return ""
		}
		return custom
	})
	t.Cleanup(func() { refusals.set(nil, nil) })
	followers := s.followers()
	s.place("a", false, followers[0], followers[1])
	allowed, refused := max(s.Leader(), followers[2]), min(s.Leader(), followers[2]) // a tie would go to the lower
	disturb := map[string]func(scheduler.ChainID){"hangs": s.hang(), "panics": func(scheduler.ChainID) { panic("a bug") }}
	refusals.set(s.only(refused), disturb[fault])
	s.set(nil, s.hang())
	s.Kill(followers[0])
	s.Advance(40 * time.Second)
	want, f := []int{followers[1]}, s.finding(followers[1], "scorer-blocks-repair")
	if fault == "none" {
		want = slices.Sorted(slices.Values([]int{followers[1], allowed}))
	}
	critical := f != nil && f.Severity == api.SeverityCritical
	if got := s.on("a"); !slices.Equal(got, want) || critical != (fault != "none") {
		t.Errorf("the chain is on %v, want %v; the finding is %+v", got, want, f)
	}
}

// S37: if Refuse hangs for one chain from its creation on, that chain waits, and the others get their copies.
func TestRefuseHangsForOneChain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startFaulty(t, 3, func(f *faulty) scheduler.PlacementScorer {
			return &scheduler.Custom{Refuse: func(c *placement.Chain, _ *placement.Node) string {
				f.table(c.ID)
				return ""
			}}
		})
		hang := s.hang()
		s.set(nil, func(chain scheduler.ChainID) {
			if chain == "a" {
				hang(chain)
			}
		})
		for _, chain := range []string{"a", "b"} {
			s.must(s.Client().PutChain(t.Context(), chain, api.Spec{Desired: new(2)}))
		}
		s.WaitFor("the copies of b", 15*time.Second, func() bool { return len(s.on("b")) == 2 })
		f := s.finding(s.Leader(), "scorer-blocks-repair")
		if len(s.on("a")) > 0 || f == nil || !strings.Contains(f.Cause, "chain a lacks a copy") {
			t.Errorf("chain a is on %v, and the finding is %+v", s.on("a"), f)
		}
	})
}

// S37: with a scorer that takes 50 ms for each call, a round over all chains takes longer than a lease. A dead owner
// is still replaced within the lease, repairs still follow the scores, and evictions go on.
func TestSlowScorer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startFaulty(t, 5, scorerKinds["simple"])
		followers := s.followers()
		chains := make([]string, 60)
		for i := range chains {
			chains[i] = fmt.Sprintf("c%02d", i)
			s.place(chains[i], false, followers[1], followers[2])
		}
		slow := func(scheduler.ChainID) { time.Sleep(50 * time.Millisecond) } // simulated time
		s.set(s.only(followers[:3]...), slow)
		spec := api.Spec{Desired: new(3), Owned: new(true)}
		s.must(s.Client().PutChain(t.Context(), "z", spec))
		s.WaitFor("its copies", 5*time.Second, func() bool { return slices.Equal(s.on("z"), followers[:3]) })

		s.set(s.only(followers[0], followers[1], followers[3]), slow)
		evicted := func(chain string) bool { return !slices.Contains(s.on(chain), followers[2]) }
		s.WaitFor("an eviction", 10*time.Second, func() bool { return slices.ContainsFunc(chains, evicted) })
		if f := s.finding(s.Leader(), "scorer-late"); f != nil {
			t.Errorf("a slow scorer has the finding %+v", f)
		}
		owner := s.WaitOwner("z")
		s.Kill(owner)
		s.WaitFor("another owner", 8*time.Second, func() bool { return s.Owner("z") != 0 && s.Owner("z") != owner })
	})
}

// Scores outside 0 to 1 and alternatives that do not exist must be named, by a finding and by explain. The finding
// must end when they do.
func TestUselessAnswersAreNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startFaulty(t, 3, scorerKinds["simple"])
		s.place("a", false, 1)
		for _, c := range []struct {
			scores      scoreTable
			kind, words string
		}{
			{scoreTable{"n1": 5, "n2": 90}, "scorer-out-of-range", "Score(a, n1) returned 5"},
			{scoreTable{"n1": 0.1, "node-2": 1}, "scorer-unknown-node", `BestAlternative(a) returned the node "node-2"`},
		} {
			s.set(c.scores, nil)
			s.Advance(3 * time.Second)
			if f := s.finding(s.followers()[0], c.kind); f == nil || !strings.Contains(f.Cause, c.words) {
				t.Errorf("the finding %s is %+v", c.kind, f)
			}
			if text := s.explain("a"); !strings.Contains(text, c.words) {
				t.Errorf("the explanation is %q", text)
			}
		}
		s.set(s.only(1), nil)
		s.Advance(65 * time.Second)
		if f := s.finding(1, "scorer-unknown-node"); f != nil {
			t.Errorf("a minute later: %+v", f)
		}
	})
}

// The leader must ask once about each copy in a pass, also for the choice of owners.
func TestScorerIsAskedOncePerCopy(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"simple", "with"} {
		synctest.Test(t, func(t *testing.T) {
			s := startFaulty(t, 5, scorerKinds[name])
			s.place("a", true, s.Nodes()...)
			s.Advance(5 * time.Second)
			before := s.calls.Load()
			s.Advance(10 * time.Second)
			if got, most := s.calls.Load()-before, int64(5*21); got == 0 || got > most {
				t.Errorf("%s: %d calls for 5 copies in 20 ticks, want at most %d", name, got, most)
			}
		})
	}
}

// O14: owners follow a Go scorer, and the history says why. While the scorer hangs, owners are not balanced, and a
// vacant chain goes to the best holder by its last answers.
func TestScorerChoosesOwners(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startFaulty(t, 3, scorerKinds["simple"])
		s.must(s.Client().PatchConfig(t.Context(), map[string]any{"owner_cooldown": "5s"}))
		for i := range 6 {
			s.place(fmt.Sprint("c", i), true, s.Nodes()...)
		}
		followers := s.followers()
		owns := func(node int) int { return s.View(s.WaitLeader()).OwnedOn(s.ID(node)).Len() }
		s.Advance(10 * time.Second)
		s.set(s.only(followers[0]), nil)
		s.WaitFor("the hand-overs", 10*time.Second, func() bool { return owns(followers[0]) == 6 })
		if !slices.ContainsFunc(s.Decisions(), func(r placement.Record) bool {
			return r.Decision.Kind == placement.KindHandOver && strings.HasSuffix(r.Decision.Reason.Detail, "(scorer faulty)")
		}) {
			t.Error("no hand-over names the scorer")
		}

		s.must(s.Client().PatchConfig(t.Context(), map[string]any{"owner_cooldown": "20s"}))
		s.set(s.only(followers...), nil)
		s.Advance(2 * time.Second)
		s.set(nil, s.hang())
		s.Advance(30 * time.Second)
		if got := owns(followers[0]); got != 6 {
			t.Errorf("the node has kept %d of 6 chains while the scorer hangs", got)
		}
		s.Kill(followers[0])
		s.WaitFor("the failover", 8*time.Second, func() bool { return owns(followers[1]) == 6 })
	})
}

// S37: in a pool that the scorer places, the chain of a dead worker gets an owner although the scorer hangs or panics.
func TestBrokenScorerInPool(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"scorer-late", "scorer-panics"} {
		synctest.Test(t, func(t *testing.T) {
			s := startFaulty(t, 1, scorerKinds["custom"])
			s.CreatePool("jobs", api.PoolPut{Slots: new(1), Settings: &api.PoolSettings{Placement: api.PlacementScorer}})
			for range 2 {
				s.StartWorker(worker.Config{Pool: "jobs", Own: obey})
			}
			first := s.WaitWorker("jobs-0")
			s.set(nil, s.hang())
			if fault == "scorer-panics" {
				s.set(nil, func(scheduler.ChainID) { panic("a bug") })
			}
			first.Kill()
			s.WaitWorker("jobs-0", first)
			if s.finding(1, fault) == nil {
				t.Errorf("no finding %s", fault)
			}
		})
	}
}

// In a pool that the scorer places, a pushed table names workers, and evicts their chains.
func TestPushedScoresInPool(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 1})
		settings := &api.PoolSettings{Placement: api.PlacementScorer, Cooldown: new(api.Duration(time.Second))}
		c.CreatePool("jobs", api.PoolPut{Slots: new(1), Settings: settings})
		for range 3 {
			c.StartWorker(worker.Config{Pool: "jobs", Own: obey})
		}
		first := c.WaitWorker("jobs-0")
		others := slices.DeleteFunc(c.Workers(), func(w *testcluster.Worker) bool { return w == first })
		rows := []api.ScoreRow{{Node: first.String(), Score: 0.1}, {Node: others[1].String(), Score: 0.9}}
		if _, err := c.Client().PutScores(t.Context(), "", rows, time.Hour); err != nil {
			t.Fatal(err)
		}
		if got := c.WaitWorker("jobs-0", first); got != others[1] {
			t.Errorf("%s owns the chain, want %s", got, others[1])
		}
	})
}

// BenchmarkFailoverWithSlowScorer measures how long the chains of a killed node have no owner, among 200 chains. It
// runs outside a bubble, in real time. Use -benchtime 2x, because a node that dies often is quarantined.
func BenchmarkFailoverWithSlowScorer(b *testing.B) {
	f := &faulty{scores: scoreTable{"n1": 1, "n2": 1, "n3": 1}}
	c := testcluster.Start(b, testcluster.Options{Nodes: 3, NoChecks: true, Config: func(_ int, cfg *agent.Config) {
		cfg.Scorer = scheduler.FromSimple(f)
		cfg.Own = obey
	}})
	s := scored{Cluster: c, faulty: f}
	if _, err := c.Client().PatchConfig(b.Context(), map[string]any{"owner_cooldown": "1s"}); err != nil {
		b.Fatal(err)
	}
	var items []api.BatchItem
	for i := range 200 {
		items = append(items, api.BatchItem{ID: fmt.Sprint("c", i), Spec: api.Spec{Owned: new(true)}})
	}
	if _, err := c.Client().PutChains(b.Context(), items); err != nil {
		b.Fatal(err)
	}
	owns := func(node placement.NodeID) int { return c.View(c.WaitLeader()).OwnedOn(node).Len() }
	for i, takes := range []time.Duration{0, 50 * time.Millisecond} {
		b.Run(fmt.Sprint("call=", takes), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				victim := s.followers()[i]
				f.set(f.scores, nil)
				c.WaitFor("its share", time.Minute, func() bool { return owns("") == 0 && owns(c.ID(victim)) > 50 })
				f.set(f.scores, func(scheduler.ChainID) { <-time.After(takes) })
				c.Advance(2 * time.Second)
				b.StartTimer()
				c.Kill(victim)
				c.WaitFor("the failover", time.Minute, func() bool { return owns("")+owns(c.ID(victim)) == 0 })
				b.StopTimer()
				c.Restart(victim)
				b.StartTimer()
			}
		})
	}
}
