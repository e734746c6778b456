package scheduler_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// newRingFleet returns four nodes that own 20 chains each, with the evict_share that the manual recommends.
func newRingFleet(t *testing.T, copies int) *scoredFleet {
	f := newScoredFleet(t, 4)
	f.configure(func(c *placement.Config) { c.EvictShare = 0.05 })
	nodes := []placement.NodeID{"n1", "n2", "n3", "n4", "n1", "n2"}
	for i := range 4 {
		f.create(placement.Spec{}, fmt.Sprint("c", i), 20, nodes[i:i+copies]...)
	}
	f.run(5 * time.Minute)
	return f
}

// passChain pushes scores that move one chain between two of the four nodes, and waits until the round is over.
func (f *scoredFleet) passChain(from, to int) {
	scores := []float64{0.9, 0.9, 0.9, 0.9}
	scores[from-1] = 0.1
	scores[to-1] = 1
	f.push(time.Hour, rowsOf("*", scores...))
	f.run(time.Minute)
	scores[from-1] = 0.6
	f.push(time.Hour, rowsOf("*", scores...))
	f.run(round)
}

// minutesUntil returns how long it takes until done reports true. It gives up after five hours.
func (f *scoredFleet) minutesUntil(done func() bool) (minutes int) {
	for ; !done() && minutes < 300; minutes++ {
		f.run(time.Minute)
	}
	return minutes
}

func (f *scoredFleet) copiesOn(node placement.NodeID) int { return f.Machine.View().Usage(node).Ready }

// explainNode returns all texts of the explanation of a node.
func (f *scoredFleet) explainNode(node placement.NodeID) string {
	e, _ := scheduler.ExplainNode(f.input(), node)
	texts := []string{e.Text}
	for _, g := range slices.Concat(e.Held, e.Others) {
		texts = append(texts, g.Text)
	}
	return strings.Join(texts, "\n")
}

// A node that stays a little below the floor is emptied, and is refilled fully once it has recovered, also if the
// good scores differ. The table has the figures of release 0.5.0. Neither step takes longer than that.
func TestS36TimesToEmptyAndRefill(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		copies        int
		recovered     float64
		empty, refill int // minutes
		held, owned   int
	}{
		{1, 0.8, 45, 66, 19, 19},
		{1, 1, 45, 66, 19, 19},
		{3, 0.8, 61, 65, 57, 19},
		{3, 1, 61, 65, 57, 19},
	} {
		f := newRingFleet(t, c.copies)
		f.push(12*time.Hour, rowsOf("*", 0.4, 0.9, 0.9, 0.9))
		empty := f.minutesUntil(func() bool { return f.copiesOn("n1") == 0 })
		f.push(12*time.Hour, rowsOf("*", c.recovered, 0.9, 0.9, 0.9))
		refill := f.minutesUntil(func() bool { return f.copiesOn("n1") >= c.held && f.owners(1)[0] >= c.owned })
		t.Logf("%+v: empty after %d minutes, refilled after %d", c, empty, refill)
		if empty > c.empty || refill > c.refill {
			t.Errorf("%+v: empty after %d minutes; %d minutes later it holds %d chains, and owns %d",
				c, empty, refill, f.copiesOn("n1"), f.owners(1)[0])
		}
	}
}

// The chains of a broken node are spread evenly, although noise makes another node the fittest in each round.
func TestS36NoiseDoesNotPileUpChains(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		f := newRingFleet(t, 1)
		rng := rand.New(rand.NewPCG(seed, 0))
		good := func() float64 { return 0.78 + 0.04*rng.Float64() }
		for range 60 {
			f.push(time.Hour, rowsOf("*", 0.4, good(), good(), good()))
			f.run(time.Minute)
		}
		if owned := f.owners(4); owned[0] > 0 || slices.Max(owned) > 28 {
			t.Errorf("seed %d: the nodes own %v chains", seed, owned)
		}
	}
}

// A node that breaks is emptied as fast as ever if it has just given up chains, taken others, or both. Late scores
// look the same, but must not slow it down.
func TestS36EarlierRoundsDelayNothing(t *testing.T) {
	t.Parallel()
	for name, passes := range map[string][][2]int{
		"calm":          nil,
		"gave":          {{1, 2}},
		"took":          {{2, 1}},
		"gave and took": {{1, 2}, {3, 1}},
	} {
		for _, copies := range []int{1, 3} {
			f := newRingFleet(t, copies)
			for _, nodes := range passes {
				f.passChain(nodes[0], nodes[1])
			}
			before := f.owners(1)[0]
			f.push(time.Hour, rowsOf("*", 0.4, 0.9, 0.9, 0.9))
			f.run(10 * time.Minute)
			if given := before - f.owners(1)[0]; given < 5 {
				t.Errorf("%s, %d copies: n1 gives up %d chains in five rounds", name, copies, given)
			}
		}
	}
}

// The first hand-over of a low node goes to the fittest node, whichever chains that node holds.
func TestS36FittestHolderFirst(t *testing.T) {
	t.Parallel()
	for fittest := 1; fittest <= 3; fittest++ {
		f := newScoredFleet(t, 4)
		f.configure(func(c *placement.Config) { c.EvictShare = 0.05 })
		for _, other := range []placement.NodeID{"n2", "n3", "n4"} {
			f.create(placement.Spec{}, string(other), 20, "n1", other)
		}
		f.run(20 * time.Second)
		scores := []float64{0.1, 0.6, 0.6, 0.6}
		scores[fittest] = 0.9
		f.push(time.Hour, rowsOf("*", scores...))
		f.decided = nil
		f.run(5 * time.Minute)
		handOvers := slices.DeleteFunc(f.decided, func(d placement.Decision) bool { return d.ScoredBy == "" })
		if len(handOvers) == 0 || handOvers[0].To != placement.NodeID(fmt.Sprint("n", fittest+1)) {
			t.Errorf("with the scores %v, the hand-overs are %v", scores, handOvers)
		}
	}
}

// A node that becomes low soon after it has taken a chain over often gives up that chain first, of the 21 that it owns.
func TestS36LastArrivalLeavesFirst(t *testing.T) {
	t.Parallel()
	const tries = 20
	passedOn := 0
	for try := range tries {
		f := newScoredFleet(t, 4)
		f.configure(func(c *placement.Config) { c.EvictShare = 0.05 })
		f.create(placement.Spec{}, fmt.Sprint("c", try), 80, "n1", "n2", "n3", "n4") // all have the same fittest holder
		f.run(11 * time.Minute)
		f.decided = nil
		f.passChain(4, 1)
		f.passChain(1, 4)
		if len(f.decided) != 2 {
			t.Fatalf("the hand-overs are %v", f.decided)
		}
		if f.decided[1].Chain == f.decided[0].Chain {
			passedOn++
		}
	}
	if passedOn < tries/3 {
		t.Errorf("the last arrival leaves first in %d of %d tries", passedOn, tries)
	}
}

// A chain that makes each of its owners low is not passed around for ever. One of them gives up lighter chains instead.
func TestS36HotChainComesToRest(t *testing.T) {
	t.Parallel()
	f := newRingFleet(t, 3)
	f.run(15 * time.Minute)
	f.decided = nil
	f.passChain(4, 1)
	hot := f.decided[0].Chain
	for range 60 {
		v := f.Machine.View()
		owner := v.Owner(hot).Node
		if v.OwnedOn(owner).Len() <= 17 {
			return
		}
		rows := rowsOf("*", 0.9, 0.9, 0.9, 0.9)
		rows[owner[1]-'1'].Score = placement.ScoreOne / 5
		f.push(time.Hour, rows)
		f.run(time.Minute)
	}
	t.Errorf("after an hour and %d hand-overs, the nodes own %v chains", len(f.decided), f.owners(4))
}

// A chain that is too heavy for any node cannot come to rest. Each owner gives up its other chains before that one.
func TestS36OverwhelmingChainLeavesLast(t *testing.T) {
	t.Parallel()
	f := newRingFleet(t, 3)
	f.run(15 * time.Minute)
	f.decided = nil
	f.passChain(4, 1)
	heavy := f.decided[0].Chain
	f.decided = nil
	for range 120 {
		owner := f.Machine.View().Owner(heavy).Node
		rows := rowsOf("*", 0.9, 0.9, 0.9, 0.9)
		rows[owner[1]-'1'].Score = 0
		f.push(time.Hour, rows)
		f.run(time.Minute)
	}
	handOvers := slices.DeleteFunc(f.decided, func(d placement.Decision) bool { return d.Chain != heavy })
	if len(handOvers) > 12 {
		t.Errorf("the chain moves %d times in two hours, want at most once in ten minutes", len(handOvers))
	}
}

// The fittest node does not get two rounds in a row if another one is nearly as fit, because its score may be late.
func TestS36TakerCountsAsLessFit(t *testing.T) {
	t.Parallel()
	for score, want := range map[float64]placement.NodeID{0.88: "n3", 0.6: "n2"} {
		f := newScoredFleet(t, 3)
		f.configure(func(c *placement.Config) { c.EvictShare = 0.05 })
		f.create(placement.Spec{}, "a", 20, "n1", "n2")
		f.create(placement.Spec{}, "b", 20, "n1", "n3")
		f.create(placement.Spec{}, "c", 20, "n2", "n3")
		f.run(15 * time.Minute)
		f.decided = nil
		f.push(time.Hour, rowsOf("*", 0.1, 0.9, score))
		f.run(3 * time.Minute)
		if len(f.decided) != 2 || f.decided[0].To != "n2" || f.decided[1].To != want {
			t.Errorf("if n3 scores %v, the hand-overs are %v", score, f.decided)
		}
	}
}

// A node that has given up a few chains gets them back after its rest, unless it is near the floor, and worse
// than the others.
func TestS36RefillAfterShortDip(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		recovered, others float64
		refilled          bool
	}{
		{0.95, 0.9, true},
		{0.9, 1, true},
		{0.8, 0.6, true},
		{0.85, 0.8, true},
		{0.6, 0.55, true},
		{0.75, 0.9, true},
		{0.6, 0.9, false},
	} {
		f := newRingFleet(t, 1)
		f.push(time.Hour, rowsOf("*", 0.2, c.others, c.others, c.others))
		f.minutesUntil(func() bool { return f.copiesOn("n1") <= 17 })
		f.push(time.Hour, rowsOf("*", c.recovered, c.others, c.others, c.others))
		f.run(45 * time.Minute)
		if held := f.copiesOn("n1"); (held >= 19) != c.refilled {
			t.Errorf("%+v: n1 holds %d chains", c, held)
		}
	}
}

// A node that has lost a third of its chains to a passing fault gets them back after its rest.
func TestS36RefillAfterPassingFault(t *testing.T) {
	t.Parallel()
	f := newRingFleet(t, 1)
	f.push(12*time.Hour, rowsOf("*", 0.4, 0.9, 0.9, 0.9))
	f.minutesUntil(func() bool { return f.copiesOn("n1") <= 13 })
	f.push(12*time.Hour, rowsOf("*", 0.8, 0.9, 0.9, 0.9))
	if took := f.minutesUntil(func() bool { return f.copiesOn("n1") >= 19 }); took > 60 {
		t.Errorf("the refill takes %d minutes", took)
	}
}

// A node that has lost only its ownerships gets them back, although no other node owns much more than its share.
func TestS36OwnershipsReturn(t *testing.T) {
	t.Parallel()
	f := newScoredFleet(t, 6)
	f.configure(func(c *placement.Config) { c.EvictShare = 0.05 })
	nodes := []placement.NodeID{"n1", "n2", "n3", "n4", "n5", "n6", "n1", "n2"}
	for i := range 6 {
		f.create(placement.Spec{}, fmt.Sprint("c", i), 20, nodes[i:i+3]...)
	}
	f.run(5 * time.Minute)
	f.push(time.Hour, rowsOf("*", 0.4, 0.8, 0.8, 0.8, 0.8, 0.8))
	f.run(19 * time.Minute)
	f.push(12*time.Hour, rowsOf("*", 0.8, 0.8, 0.8, 0.8, 0.8, 0.8))
	f.run(90 * time.Minute)
	if owned := f.owners(6); owned[0] < 18 {
		t.Errorf("the nodes own %v chains", owned)
	}
}

// A new node that the table does not name gets copies and ownerships. A real row of the same value holds it back.
func TestS36NewNodeWithoutRow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rows   []placement.ScoreRow
		filled bool
	}{
		"the old nodes": {rowsOf("*", 0.9, 0.9, 0.9, 0.9), true},
		"one exception": {rowsOf("*", 0.9), true},
		"one chain":     {append(rowsOf("*", 0.9, 0.9, 0.9, 0.9), rowsOf("c000000", 1, 1, 1, 1, 0.6)...), true},
		"a real row":    {rowsOf("*", 0.9, 0.9, 0.9, 0.9, 0.5), false},
	} {
		for _, copies := range []int{1, 3} {
			f := newRingFleet(t, copies)
			f.push(time.Hour, c.rows)
			f.join("n5", "yes")
			f.run(10 * time.Minute)
			held, owned := f.copiesOn("n5"), f.owners(5)[4]
			if (c.filled && (held < 14*copies || owned < 12)) || (!c.filled && held > 0) {
				t.Errorf("%s, %d copies: the new node holds %d chains, and owns %d", name, copies, held, owned)
			}
		}
	}
}

// The explanation of a healthy node names what keeps load balance from refilling it, for copies and for owners.
func TestS36HoldsAreNamed(t *testing.T) {
	t.Parallel()
	for _, copies := range []int{1, 3} {
		f := newRingFleet(t, copies)
		f.push(time.Hour, rowsOf("*", 0.1, 0.9, 0.9, 0.9))
		f.run(3 * round)
		for _, step := range []struct {
			score float64
			after time.Duration
			want  string
		}{
			{0.9, 0, "because of the scores of source cpu, and rests for another"},
			{0.6, 35 * time.Minute, "its score is below 0.7"},
			{0.8, time.Hour, ""},
		} {
			f.push(4*time.Hour, rowsOf("*", step.score, 0.9, 0.9, 0.9))
			f.run(step.after)
			text := f.explainNode("n1")
			held := strings.Contains(text, "does not fill")
			if !strings.Contains(text, step.want) || held != (step.want != "") || strings.Contains(text, "run queue") {
				t.Errorf("%d copies, %+v: the explanation is\n%s", copies, step, text)
			}
		}
		if owned := f.owners(1)[0]; owned < 18 {
			t.Errorf("%d copies: in the end, the node owns %d chains", copies, owned)
		}
	}
}

// Pushed scores are shown as they were pushed, on both sides of the floor, and whatever the load of the node.
func TestPushedScoresAreShownAsPushed(t *testing.T) {
	f := newPacedFleet(t, 4)
	f.create(placement.Spec{}, "more", 2, "n3")
	f.push(time.Hour, rowsOf("*", 0.4, 0.55, 0.75, 0.9))
	want := map[placement.NodeID]float64{"n1": 0.4, "n2": 0.55, "n3": 0.75, "n4": 0.9}
	for _, chain := range []placement.ChainID{"n1-00000", "n4-00000"} {
		e, _ := scheduler.Explain(f.input(), chain)
		for _, r := range slices.Concat(e.Holders, e.Candidates) {
			i := slices.IndexFunc(r.Axes, func(a scheduler.Axis) bool { return a.Name == "pushed" })
			if shownScore(r) != want[r.Node] || r.Axes[i].Value != want[r.Node] {
				t.Errorf("chain %s: node %s is shown as %v, with %v", chain, r.Node, shownScore(r), r.Axes[i])
			}
		}
	}
}

// A low row evicts copies, but a lost one only keeps new copies away. The explanation of the node says which it is.
func TestExplainsLostRow(t *testing.T) {
	t.Parallel()
	f := newRingFleet(t, 1)
	rows := rowsOf("*", 0.2, 0.9, 0.9, 0.9)
	f.push(time.Hour, rows)
	if text := f.explainNode("n1"); !strings.Contains(text, "copies leave") {
		t.Errorf("with a low row: %s", text)
	}
	f.push(time.Hour, rows[1:])
	if text := f.explainNode("n1"); strings.Contains(text, "copies leave") || !strings.Contains(text, "new copies") {
		t.Errorf("with a lost row: %s", text)
	}
}
