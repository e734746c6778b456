package scheduler_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// round is a little more than the time from one round to the next.
const round = 2*time.Minute + 30*time.Second

// newPacedFleet returns nodes with ten chains each, of which a score may take one in a round.
func newPacedFleet(t *testing.T, nodes int) *scoredFleet {
	f := newScoredFleet(t, nodes)
	f.configure(func(c *placement.Config) { c.EvictShare = 0.1 })
	for i := range nodes {
		f.spread(10, placement.NodeID(fmt.Sprint("n", i+1)))
	}
	return f
}

// waits returns what the copies below the floor wait for.
func (f *scoredFleet) waits() (names []string) {
	scheduler.BelowFloor(f.input(), func(c scoring.LowCopy) bool {
		names = append(names, c.Waits)
		return true
	})
	return slices.Compact(names)
}

func (f *scoredFleet) owners(nodes int) (counts []int) {
	for i := range nodes {
		counts = append(counts, f.Machine.View().OwnedOn(placement.NodeID(fmt.Sprint("n", i+1))).Len())
	}
	return counts
}

// S36: each kind of user's score takes one share in a round, sends it to the fittest node, and empties a node that
// stays bad in 1/share rounds. The status and the explanation name the wait.
func TestS36EvictShare(t *testing.T) {
	scores := byRank{{"n3", 0.9}, {"n2", 0.8}, {"n1", 0.1}}
	custom := &scheduler.Custom{Name: "heat", Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
		return scores.Score("", n.ID)
	}}
	for name, s := range map[string]scheduler.PlacementScorer{
		"pushed": scorer.New(), "simple": scheduler.FromSimple(scores), "custom": custom, "with": scorer.With(custom),
	} {
		t.Run(name, func(t *testing.T) {
			f := newPacedFleet(t, 3)
			f.leader.Scorer = s
			if name == "pushed" {
				f.push(time.Hour, rowsOf("*", 0.1, 0.8, 0.9))
			}
			f.run(time.Minute)
			f.holds(9, 10, 11)
			if got := f.waits(); !slices.Equal(got, []string{"evict-share"}) {
				t.Errorf("the copies wait for %v", got)
			}
			if text := f.explain("n1-00009"); !strings.Contains(text, "has given up 1 of its chains in this round") {
				t.Errorf("the explanation is %q", text)
			}
			f.run(7 * round)
			if left := f.Machine.View().Usage("n1").Ready; left == 0 {
				t.Error("the node is empty too early")
			}
			f.run(2 * round)
			if left := f.Machine.View().Usage("n1").Ready; left > 0 {
				t.Errorf("the node still has %d chains", left)
			}
		})
	}
}

// The only good node takes one share in a round, however many nodes are low.
func TestS36IntakeIsLimited(t *testing.T) {
	f := newPacedFleet(t, 4)
	f.push(time.Hour, rowsOf("*", 0.4, 0.4, 0.4, 1))
	f.run(time.Minute)
	if got := f.Machine.View().Usage("n4").Ready; got != 11 {
		t.Errorf("the good node has %d chains", got)
	}
	if text := f.explain("n3-00000"); !strings.Contains(text, "each better node has taken its share") {
		t.Errorf("the explanation is %q", text)
	}
}

// Other reasons empty a node at once, although it waits for a round.
func TestS36OtherReasonsDoNotWait(t *testing.T) {
	for name, op := range map[string]fsm.Body{
		"weight": &fsm.SetWeight{Node: "n1", Weight: 300_000},
		"drain":  &fsm.SetEligibility{Node: "n1", Eligibility: placement.Draining},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPacedFleet(t, 3)
			f.push(time.Hour, rowsOf("*", 0.1, 1, 1))
			f.run(20 * time.Second)
			f.do(op)
			f.run(90 * time.Second)
			f.holds(0)
		})
	}
}

// A node hands over what it owns before it gives up copies. After its rest, it gets its chains back in rounds.
func TestS36HandOversFirst(t *testing.T) {
	f := newScoredFleet(t, 4)
	f.configure(func(c *placement.Config) { c.EvictShare = 0.1 })
	nodes := []placement.NodeID{"n1", "n2", "n3", "n4", "n1", "n2"}
	for i := range 4 {
		f.create(placement.Spec{}, fmt.Sprint("c", i), 10, nodes[i:i+3]...)
	}
	f.run(5 * time.Minute)
	had := f.owners(1)[0]
	f.push(2*time.Hour, rowsOf("*", 0.1, 1, 1, 1))
	f.run(time.Minute + 3*round)
	f.holds(30, 30, 30, 30)
	left := f.owners(1)[0]
	if had-left < 4 || had-left > 5 {
		t.Errorf("of %d chains, the node still owns %d", had, left)
	}
	f.push(2*time.Hour, rowsOf("*", 1, 1, 1, 1))
	f.run(25 * time.Minute)
	if got := f.owners(1)[0]; got != left {
		t.Errorf("the resting node owns %d chains, want %d", got, left)
	}
	f.push(2*time.Hour, rowsOf("*", 0.1, 1, 1, 1))
	f.run(15 * round)
	f.holds(0)
}

// A node rests after its rounds, and is then refilled in rounds, if its score is good by the gap. Clearing the table
// ends that.
func TestS36Refill(t *testing.T) {
	drained := func() *scoredFleet {
		f := newPacedFleet(t, 3)
		f.push(time.Hour, rowsOf("*", 0.1, 1, 1))
		f.run(10 * round)
		f.holds(0, 15, 15)
		return f
	}
	f := drained()
	f.push(2*time.Hour, rowsOf("*", 1, 1, 1))
	f.run(20 * time.Minute)
	f.holds(0)
	f.push(2*time.Hour, rowsOf("*", 0.6, 1, 1))
	f.run(20 * time.Minute)
	f.holds(0)
	f.push(2*time.Hour, rowsOf("*", 1, 1, 1))
	f.run(90 * time.Second)
	f.holds(2)
	f.run(10 * round)
	f.holds(10, 10, 10)

	f = drained()
	f.do(&fsm.ClearScores{Source: "cpu"})
	f.run(90 * time.Second)
	f.holds(10, 10, 10)
}

// Load balance does not pass on what the fittest node takes, and fills a new node that scores as well as the others.
func TestS36AgreesWithLoadBalance(t *testing.T) {
	f := newPacedFleet(t, 4)
	f.push(time.Hour, rowsOf("*", 0.2, 0.9, 0.8, 0.7))
	f.run(12 * round)
	moves := slices.DeleteFunc(f.decided, func(d placement.Decision) bool { return d.Kind != placement.KindOpenMove })
	f.holds(0)
	if len(moves) > 11 {
		t.Errorf("%d moves for 10 chains", len(moves))
	}

	f = newPacedFleet(t, 3)
	f.join("n4", "yes")
	f.push(time.Hour, rowsOf("*", 0.6, 0.6, 0.6, 0.6))
	f.run(2 * time.Minute)
	if got := f.Machine.View().Usage("n4").Ready; got < 7 {
		t.Errorf("the new node has %d chains", got)
	}
}

// The workers of a scored pool have rounds, too.
func TestS36Workers(t *testing.T) {
	p := newScoredPool(t, 30, scorer.New(), named("n1", "n2", "n3")...)
	p.rest()
	config := p.view().Config
	config.EvictShare = 0.2
	p.do(fsm.NewPutConfig(config))
	p.do(fsm.NewPutScores("cpu", rowsOf("*", 0.1, 0.8, 1), time.Hour))
	for _, want := range []int{8, 6, 4, 2, 0} {
		for range 3 {
			p.yield(p.evict())
			p.Clock = p.Clock.Add(40 * time.Second)
		}
		if got := p.counts(); got[0] != want {
			t.Fatalf("the workers have %v chains, want %d on the first", got, want)
		}
	}
}

// A low node that loses its row is not refilled, until a good row, a clear, or the end of the rest.
func TestLostRow(t *testing.T) {
	for name, end := range map[string]func(*scoredFleet){
		"a good row": func(f *scoredFleet) { f.push(time.Hour, rowsOf("*", 1, 1, 1)) },
		"a clear":    func(f *scoredFleet) { f.do(&fsm.ClearScores{Source: "cpu"}) },
		"time, although the table expires": func(f *scoredFleet) {
			f.push(time.Minute, nil)
			f.run(10 * time.Minute)
			f.holds(0)
			f.run(10 * time.Minute)
		},
		"time": func(f *scoredFleet) { f.run(20 * time.Minute) },
	} {
		for _, rest := range [][]placement.ScoreRow{rowsOf("*", -1, 1, 1), nil} {
			t.Run(name, func(t *testing.T) {
				f := newScoredFleet(t, 3)
				f.configure(func(c *placement.Config) { c.Cooldown = 0 })
				f.spread(10, "n1", "n2", "n3")
				f.do(fsm.NewPutScores("raid", rowsOf("*", 1, 1, 1), time.Hour))
				f.push(time.Hour, rowsOf("*", 0.1, 1, 1))
				f.run(2 * time.Minute)
				for range 2 {
					f.push(time.Hour, rest)
					f.run(6 * time.Minute)
					f.holds(0, 15, 15)
				}
				end(f)
				f.run(2 * time.Minute)
				f.holds(10, 10, 10)
			})
		}
	}
}

// A source that says nothing about a node does not overrule one that does.
func TestSparseTable(t *testing.T) {
	f := newScoredFleet(t, 3)
	f.spread(4, "n1", "n2", "n3")
	f.do(fsm.NewPutScores("raid", rowsOf("*", -1, -1, 1), time.Hour))
	f.push(time.Hour, rowsOf("*", 1, 1, 0.35))
	f.run(2 * time.Minute)
	f.holds(6, 6, 0)
}
