package scheduler_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// ledScene is a scene that goes on under one leader.
type ledScene struct {
	*scene.Live
	scene  *scene.Scene
	leader simcluster.Leader
	opened []openedMove
}

// openedMove is a move of balance with its time.
type openedMove struct {
	placement.Decision
	at time.Duration // since the start
}

func lead(s *scene.Scene, with scheduler.PlacementScorer) *ledScene {
	return &ledScene{Live: s.Start(), scene: s, leader: simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: with}}
}

func (l *ledScene) input() scheduler.Input {
	l.View()
	return l.leader.Input(l.Machine.View())
}

func (l *ledScene) do(t rapid.TB, body fsm.Body) {
	t.Helper()
	if _, err := l.Do(fsm.Op{Actor: "test", Reason: "test", Body: body}); err != nil {
		t.Fatal(err)
	}
}

// passEvery is the time between two passes of a [ledScene]. A copy is made within it.
const passEvery = 10 * time.Second

// run plays the leader and the nodes for some time. It returns the number of decisions.
func (l *ledScene) run(d time.Duration) (decided int) {
	for range d / passEvery {
		plan := l.leader.Plan(l.input(), l.Machine.View().Touched)
		for _, d := range plan.Decisions {
			if d.Kind == placement.KindOpenMove && d.Cause == placement.CauseBalance {
				l.opened = append(l.opened, openedMove{d, l.scene.Now.Sub(scene.New().Now)})
			}
		}
		decided += len(plan.Decisions)
		l.Apply(plan.Decisions...)
		l.Work()
		l.scene.Now = l.scene.Now.Add(passEvery)
	}
	return decided
}

// story returns the moves so far, in one line.
func (l *ledScene) story() string {
	var all []string
	for _, m := range l.opened {
		all = append(all, fmt.Sprintf("%v %s %s", m.at, m.Chain, m.Reason.Name))
	}
	return strings.Join(all, ", ")
}

// drawUneven draws a sound cluster with several chains, in which balance has much to do, and much to wait for.
func drawUneven(t *rapid.T) *scene.Scene {
	s := scene.New()
	s.Config.BalanceMovesMax = rapid.SampledFrom([]int{1, 16}).Draw(t, "balance moves")
	s.Config.NodeMovesInMax = rapid.IntRange(1, 2).Draw(t, "moves in")
	s.Config.MoveBandwidth = rapid.SampledFrom([]int64{0, 0, 1}).Draw(t, "bandwidth")
	s.Config.MoveHorizon = 2 * time.Minute
	capacity := rapid.SampledFrom([]int64{0, 0, 100}).Draw(t, "capacity")
	var nodes []placement.NodeID
	for i := range rapid.IntRange(2, 5).Draw(t, "nodes") {
		n := s.AddNode(placement.NodeID(fmt.Sprint("n", i+1)))
		n.Zone = rapid.SampledFrom([]string{"z1", "z1", "z2"}).Draw(t, "zone")
		n.Weight = rapid.SampledFrom([]placement.Score{1e6, 1e6, 1e6, 8e5, 3e5}).Draw(t, "weight")
		n.CapacityBytes = capacity
		nodes = append(nodes, n.ID)
	}
	for i := range rapid.IntRange(2, 10).Draw(t, "chains") {
		desired := rapid.IntRange(1, 2).Draw(t, "desired")
		on := rapid.Permutation(nodes).Draw(t, "holders")
		c := s.AddChain(placement.ChainID(fmt.Sprint("c", i)), desired)
		c.Spec.Weight *= rapid.Int64Range(1, 9).Draw(t, "chain weight")
		c.Spec.SizeBytes = rapid.Int64Range(0, 30).Draw(t, "size")
		for _, node := range on[:desired] {
			s.AddHolder(c, node, placement.Ready)
		}
		switch rapid.IntRange(0, 9).Draw(t, "more") {
		case 0:
			c.LastRebalance = s.Now.Add(-time.Minute)
		case 1:
			c.PinnedUntil = s.Now.Add(time.Hour)
		case 2, 3:
			c.ReturnBans = []placement.ReturnBan{{Node: on[len(on)-1], Copy: on[0], At: s.Now.Add(-10 * time.Minute)}}
		case 4:
			c.Spec.Colocate = []string{"chain=c0"}
		}
	}
	return s
}

// drawLeader starts a scene with built-in, pushed or Go scores.
func drawLeader(t *rapid.T, s *scene.Scene) *ledScene {
	score := rapid.SampledFrom([]float64{0.1, 0.3, 0.45, 0.6, 0.9, 1})
	scores := rapid.SliceOfN(score, len(s.Nodes), len(s.Nodes)).Draw(t, "scores")
	own := &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
		return scores[n.ID[1]-'1'], true
	}}
	switch rapid.SampledFrom([]string{"built-in", "pushed", "Go", "built-in with Go"}).Draw(t, "scorer") {
	case "built-in":
		return lead(s, scorer.New())
	case "Go":
		return lead(s, own)
	case "built-in with Go":
		return lead(s, scorer.With(own))
	}
	l := lead(s, scorer.New())
	l.do(t, fsm.NewPutScores("cpu", rowsOf("*", scores...), 24*time.Hour))
	return l
}

// statusNames has the checks for which the status has a broader name.
var statusNames = map[string]string{
	scheduler.GateRoom: "budget", scheduler.GateTarget: "gap", scheduler.GateCost: "gap",
	scheduler.GateRestoreGuard: "desired", scheduler.GateCopies: "desired", scheduler.GateLeaving: "desired",
	scheduler.GateQuarantine: "desired",
}

// checkStatus compares the copies below the floor with the explanations of their chains, and returns them.
func checkStatus(t rapid.TB, in scheduler.Input) (all []scoring.LowCopy) {
	t.Helper()
	scheduler.BelowFloor(in, func(c scoring.LowCopy) bool {
		all = append(all, c)
		return true
	})
	for _, c := range all {
		if findings.WaitWords(c.Waits) == c.Waits {
			t.Fatalf("%+v waits for something that has no words", c)
		}
		e, _ := scheduler.Explain(in, c.Chain)
		holder := e.Holders[slices.IndexFunc(e.Holders, func(r scheduler.NodeRating) bool { return r.Node == c.Node })]
		if shown := shownScore(holder); shown != c.Score.Float() {
			t.Fatalf("the status has %+v, and the explanation shows %v: %+v", c, shown, holder)
		}
		if e.Decision != nil && (e.Cause != placement.CauseBalance || e.Decision.Kind != placement.KindOpenMove) {
			continue // an earlier stage acts
		}
		cause := "budget" // it is about to move
		if i := slices.IndexFunc(e.Gates, func(g scheduler.Gate) bool {
			return !g.Pass && (g.Cause == placement.CauseBalance || g.Name == "freeze" || g.Name == "restore-guard")
		}); i >= 0 {
			cause = cmp.Or(statusNames[e.Gates[i].Name], e.Gates[i].Name)
		}
		if cause != c.Waits {
			t.Fatalf("the status has %+v, and the explanation:\n%s", c, explanationText(e))
		}
	}
	return all
}

// shownScore returns the figure that clients print for a node.
func shownScore(r scheduler.NodeRating) float64 {
	if n := len(r.Axes); n > 0 && r.Axes[n-1].Name == scheduler.GoalFitness {
		return r.Axes[n-1].Value
	}
	return r.Score.Float()
}

// The status and the explanation must name the same cause and the same score, whatever the trouble and the scorer.
func TestStatusAgreesWithExplanation(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawScene(t)
		checkStatus(t, inputOf(s, drawScorer(t, s)))
	})
}

// The same must hold while balance works. Once it rests, no copy may wait for a budget, since all are free.
func TestNoCopyWaitsForFreeBudget(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := drawLeader(t, drawUneven(t))
		for range 20 {
			in := l.input()
			low := checkStatus(t, in)
			if l.run(passEvery) > 0 || l.View().Revision != in.View.Revision {
				continue
			}
			for _, c := range low {
				if c.Waits == scheduler.GateBudget {
					e, _ := scheduler.Explain(in, c.Chain)
					t.Fatalf("at rest, %+v waits for the budget:\n%s", c, explanationText(e))
				}
			}
			l.scene.Now = l.scene.Now.Add(4 * time.Minute)
		}
	})
}

// The status and the explanation must name what really keeps a copy, with every kind of scores.
func TestOneCause(t *testing.T) {
	const busy = "config node_moves_in_max=1\nchain m desired=1 : z good>\n" +
		"move m 7 drain z>good pulling deadline=2000s\n"
	for _, tc := range []struct{ name, scene, waits, text string }{
		{
			"a ban beside a poor node", "chain c desired=1 return_ban=good:a:600s : a",
			"ban", "may not return to node good for another 43m20s",
		},
		{"a busy node beside a poor one", busy + "chain c desired=1 : a", "budget", "node_moves_in_max is 1"},
		{"a ban of a busy node", busy + "chain c desired=1 return_ban=good:a:600s : a", "ban", "may not return"},
		{"no budget and no better node", "config balance_moves_max=0\nchain c desired=2 : a good", "gap", "hysteresis_gap"},
		{"no node at all", "chain c desired=4 : a b good poor", "gap", "no node can take the copy"},
		{"a restore", "guard b\nchain c desired=1 : a", "desired", "after a restore"},
	} {
		scores := map[scheduler.NodeID]float64{"a": 0.1, "b": 0.2, "good": 0.9, "poor": 0.1, "z": 1}
		own := &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
			return scores[n.ID], true
		}}
		for name, with := range map[string]scheduler.PlacementScorer{"alone": own, "with the built-in": scorer.With(own)} {
			t.Run(tc.name+"/"+name, func(t *testing.T) {
				s, _ := read(t, "node a\nnode b\nnode good\nnode poor\nnode z eligibility=cordoned\n"+tc.scene)
				in := inputOf(s, with)
				low := checkStatus(t, in)
				e, _ := scheduler.Explain(in, "c")
				if len(low) == 0 || low[0].Waits != tc.waits || !strings.Contains(e.Text, tc.text) {
					t.Errorf("the status has %+v, and the explanation: %s", low, e.Text)
				}
			})
		}
	}
}

// Only the worst copy of a chain moves, so the others wait for whatever that one waits for.
func TestCopyBehindWorseOne(t *testing.T) {
	s, scores := read(t, "node a\nnode b\nnode c\nnode d\nchain x desired=2 return_ban=c:a:600s : a b\n"+
		"score x a=0.1 b=0.2 c=0.9 d=0.1")
	if got, want := lowCopies(inputOf(s, scores.scorer())), "x on a 0.1<0.5 ban; x on b 0.2<0.5 ban"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// If all nodes have the same low pushed score, each scores 1 by comparison. People must still see the pushed score.
func TestUnfitBestNodeShowsItsFitness(t *testing.T) {
	f := newScoredFleet(t, 2)
	f.spread(1, "n1")
	for _, pushed := range []float64{0.3, 0.8} {
		f.push(time.Hour, rowsOf("*", pushed, pushed))
		e, _ := scheduler.Explain(f.input(), "n1-00000")
		for _, r := range slices.Concat(e.Holders, e.Candidates) {
			if r.Score != placement.ScoreOne || shownScore(r) != pushed || r.Limiting != "pushed" {
				t.Errorf("with the pushed score %v: %+v", pushed, r)
			}
		}
		if !strings.Contains(e.Text, fmt.Sprint(pushed)) {
			t.Errorf("with the pushed score %v: %s", pushed, e.Text)
		}
		floor := slices.IndexFunc(e.Gates, func(g scheduler.Gate) bool { return g.Name == scheduler.GateFloor })
		if floor < 0 || e.Gates[floor].Pass != (pushed < 0.5) {
			t.Errorf("with the pushed score %v, the checks are %+v", pushed, e.Gates)
		}
	}
}

// Moves that pay only together must all wait for evict_after once, before the first. Room for a repair never waits.
func TestMovesWaitTogether(t *testing.T) {
	const swap = "chain a desired=1 weight=5 size_bytes=10 : n1\nchain b desired=1 weight=5 size_bytes=10 : n1\n" +
		"chain c desired=1 weight=3 size_bytes=10 : n2\n" +
		"chain d desired=1 weight=3 size_bytes=10 policy=pinned : n2\n" // else it could follow in place of its equal
	for _, tc := range []struct {
		name, scene string
		wait        time.Duration
		reason      placement.ReasonName
	}{
		{"swap", "node n1\nnode n2\n" + swap, 10 * time.Minute, placement.ReasonSwap},
		{"swap in turns", "config balance_moves_max=1\nnode n1\nnode n2\n" + swap, 10 * time.Minute, placement.ReasonSwap},
		{
			"swap on a full disk", "config disk_full=1 balance_resources=load\n" +
				"node n1 capacity_bytes=25\nnode n2 capacity_bytes=35 load_capacity=1\n" + swap,
			10 * time.Minute, placement.ReasonSwap,
		},
		{
			"outsized copy", "node n1 load_capacity=1\nnode n2 load_capacity=3\nchain a desired=1 weight=6 : n1\n" +
				"chain b desired=1 : n2\nchain c desired=1 : n2\nchain d desired=1 : n2\nchain e desired=1 : n2",
			10 * time.Minute, placement.ReasonOutsized,
		},
		{
			"colocated chains", "node n1\nnode n2\nchain a desired=1 : n1\nchain b desired=1 colocate=chain=a : n1\n" +
				"chain c desired=1 weight=2 policy=pinned : n1",
			10 * time.Minute, placement.ReasonBelowFloor,
		},
		{
			"room in another zone", "config disk_full=1\nnode n1 zone=z1 capacity_bytes=100\n" +
				"node n2 zone=z1 capacity_bytes=100\nnode n3 zone=z2 capacity_bytes=60\n" +
				"chain a desired=2 size_bytes=50 : n1 n2\nchain b desired=1 size_bytes=30 : n3",
			10 * time.Minute, placement.ReasonMakeRoom,
		},
		{
			"room for a repair", "config disk_full=1\nnode n1 capacity_bytes=100\nnode n2 capacity_bytes=60\n" +
				"chain a desired=2 size_bytes=50 : n1\nchain b desired=1 size_bytes=30 : n2",
			0, placement.ReasonMakeRoom,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			play := func(evictAfter time.Duration) *ledScene {
				s, _ := read(t, tc.scene)
				s.Config.EvictAfter = evictAfter
				l := lead(s, scorer.New())
				l.run(25 * time.Minute)
				return l
			}
			want := play(0)
			if len(want.opened) == 0 || want.opened[0].Reason.Name != tc.reason {
				t.Fatalf("without a wait, the moves are: %s", want.story())
			}
			for i := range want.opened {
				want.opened[i].at += tc.wait
			}
			if got := play(10 * time.Minute).story(); got != want.story() {
				t.Errorf("got  %s\nwant %s", got, want.story())
			}
		})
	}
}

// The wait of a swap must go on while other work keeps the planner from looking for swaps, and must begin again
// after the nodes have been level. A freeze between its moves must not make the second one wait.
func TestWaitOfSwap(t *testing.T) {
	weigh := func(l *ledScene, id placement.ChainID, weight int64) {
		l.do(t, fsm.NewPutChain(id, placement.Spec{Desired: 1, Weight: weight * int64(placement.ScoreOne)}))
	}
	for name, tc := range map[string]struct {
		meanwhile func(*ledScene)
		want      string
	}{
		"other work": {func(l *ledScene) {
			l.do(t, fsm.NewPutChain("new", placement.Spec{Desired: 1, Weight: 1}))
			l.run(5 * time.Minute)
		}, "10m0s a swap, 10m10s c below-floor"},
		"level": {func(l *ledScene) {
			weigh(l, "d", 7)
			l.run(time.Minute)
			weigh(l, "d", 3)
		}, "16m0s a swap, 16m10s c below-floor"},
		"freeze": {func(l *ledScene) {
			l.run(5*time.Minute + passEvery)
			l.do(t, &fsm.SetFreeze{})
			l.run(time.Minute)
			l.do(t, &fsm.Thaw{})
		}, "10m0s a swap, 11m10s c below-floor"},
	} {
		s, _ := read(t, "config evict_after=10m balance_moves_max=1\nnode n1\nnode n2\n"+
			"chain a desired=1 weight=5 : n1\nchain b desired=1 weight=5 : n1\n"+
			"chain c desired=1 weight=3 : n2\nchain d desired=1 weight=3 : n2")
		l := lead(s, scorer.New())
		l.run(5 * time.Minute)
		tc.meanwhile(l)
		l.run(20 * time.Minute)
		if got := l.story(); got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

// With any evict_after, and whatever the budgets and the room, a swap must not wait between its moves.
func TestNoSwapWaitsBetweenMoves(t *testing.T) {
	swaps := 0
	rapid.Check(t, func(t *rapid.T) {
		s := scene.New()
		s.Config.EvictAfter = time.Duration(rapid.IntRange(60, 300).Draw(t, "evict_after")) * time.Second
		s.Config.BalanceMovesMax = rapid.SampledFrom([]int{1, 16}).Draw(t, "balance moves")
		s.Config.DiskFull = 1
		s.Config.BalanceResources = placement.ResourceLoad
		for i := range rapid.IntRange(2, 4).Draw(t, "nodes") {
			n := s.AddNode(placement.NodeID(fmt.Sprint("n", i+1)))
			n.LoadCapacity = placement.AmountOne
			n.CapacityBytes = rapid.SampledFrom([]int64{25, 35, 100}).Draw(t, "capacity")
			for k := range 2 {
				c := s.AddChain(placement.ChainID(fmt.Sprint("c", i, "-", k)), 1)
				c.Spec.Weight *= rapid.Int64Range(3, 9).Draw(t, "weight")
				c.Spec.SizeBytes = 10
				s.AddHolder(c, n.ID, placement.Ready)
			}
		}
		l := lead(s, scorer.New())
		l.run(3 * s.Config.EvictAfter)
		firsts := len(l.opened)
		l.run(time.Minute)
		for i, first := range l.opened[:firsts] {
			if first.Reason.Name != placement.ReasonSwap {
				continue
			}
			swaps++
			follows := func(m openedMove) bool { return m.From == first.To && m.at <= first.at+3*passEvery }
			if first.at < s.Config.EvictAfter || !slices.ContainsFunc(l.opened[i+1:], follows) {
				t.Fatalf("the moves are: %s", l.story())
			}
		}
	})
	t.Logf("%d swaps", swaps)
}

// While a hand-over can lower the load of a node, its copies wait for that, and not for a budget.
func TestCopyWaitsForHandOvers(t *testing.T) {
	f := newScoredFleet(t, 3)
	f.create(placement.Spec{}, "c", 4, "n1", "n2")
	f.silent["n2"] = true // so n1 owns all chains
	f.settle()
	chains := []placement.ChainID{"c00000", "c00001", "c00002", "c00003"}
	f.do(&fsm.SetLoads{Chains: chains, Loads: []int64{1000, 1000, 1000, 1000}})
	low := checkStatus(t, f.input())
	if len(low) == 0 || low[0].Waits != scheduler.GateLasting {
		t.Errorf("the status has %+v", low)
	}
}

// A pool that does not balance now must not blame the budget.
func TestLowChainOfPausedPool(t *testing.T) {
	p := newScoredPool(t, 1, scheduler.FromSimple(byRank{{"b", 0.9}, {"a", 0.2}}), named("a", "b")...)
	p.facts.Paused = "it starts"
	if got, want := lowCopies(p.input()), fmt.Sprintf("p-0 on %s 0.2<0.5 desired", p.node(0)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
