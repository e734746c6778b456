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
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// scoredFleet is a fleet whose leader has the built-in scorer.
type scoredFleet struct {
	*fleet
	leader  simcluster.Leader
	decided []placement.Decision
}

func newScoredFleet(t testing.TB, nodes int) *scoredFleet {
	t.Helper()
	leader := simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: scorer.New()}
	return &scoredFleet{fleet: newFleet(t, nodes), leader: leader}
}

// rowsOf returns rows for a chain, with one score for each of n1, n2 and so on. A negative one is left out.
func rowsOf(chain string, scores ...float64) (rows []placement.ScoreRow) {
	for i, f := range scores {
		if score, _ := placement.ScoreOf(f); f >= 0 {
			rows = append(rows, placement.ScoreRow{Chain: chain, Node: placement.NodeID(fmt.Sprint("n", i+1)), Score: score})
		}
	}
	return rows
}

func (f *scoredFleet) push(ttl time.Duration, rows []placement.ScoreRow) {
	f.Helper()
	slices.SortFunc(rows, func(a, b placement.ScoreRow) int {
		return cmp.Or(cmp.Compare(a.Chain, b.Chain), cmp.Compare(a.Node, b.Node))
	})
	f.do(fsm.NewPutScores("cpu", rows, ttl))
}

func (f *scoredFleet) configure(change func(*placement.Config)) {
	f.Helper()
	cfg := f.Machine.View().Config
	change(&cfg)
	f.do(fsm.NewPutConfig(cfg))
}

func (f *scoredFleet) input() scheduler.Input { return f.leader.Input(f.Machine.View()) }

func (f *scoredFleet) planOwners() scheduler.OwnerPlan {
	return scheduler.Owners(scheduler.OwnerInput{
		View: scheduler.WithOwnerScores(f.input()), Now: f.Clock, Balance: true,
		Renewed: func(n *placement.Node) bool { return !f.silent[n.ID] },
	})
}

// run plays the leader and the nodes for some time, in steps of 10 s. It returns the number of hand-overs for balance.
func (f *scoredFleet) run(d time.Duration) (balanced int) {
	f.Helper()
	commit := func(ops []fsm.Op) {
		f.Helper()
		if _, err := f.Do(ops...); err != nil {
			f.Fatal(err)
		}
	}
	for range d / (10 * time.Second) {
		f.Clock = f.Clock.Add(10 * time.Second)
		f.do()
		owners := f.planOwners()
		balanced += len(owners.HandOvers)
		commit(simcluster.OwnerOps(owners))
		plan := f.leader.Plan(f.input(), f.Machine.View().Touched)
		f.decided = append(f.decided, plan.Decisions...)
		commit(f.Proposal(plan.Decisions).Ops)
		commit(f.Yielded(""))
		if err := f.Work(); err != nil {
			f.Fatal(err)
		}
	}
	return balanced
}

// holds checks the number of copies on each node.
func (f *scoredFleet) holds(want ...int) {
	f.Helper()
	var got []int
	for i := range want {
		got = append(got, f.Machine.View().Usage(placement.NodeID(fmt.Sprint("n", i+1))).Ready)
	}
	if !slices.Equal(got, want) {
		f.Errorf("the nodes hold %v, want %v", got, want)
	}
}

// spread creates count chains with one copy on each of the nodes.
func (f *scoredFleet) spread(count int, nodes ...placement.NodeID) {
	f.Helper()
	for _, n := range nodes {
		f.create(placement.Spec{Labels: placement.Labels{{Key: "home", Value: string(n)}}}, string(n)+"-", count, n)
	}
}

func (f *scoredFleet) explain(chain placement.ChainID) string {
	e, _ := scheduler.Explain(f.input(), chain)
	return e.Text
}

// Pushed scores must evict by floor and gap, whichever kind of row has them, and without rounds.
func TestPushedScoresEvict(t *testing.T) {
	for name, c := range map[string]struct {
		rows []placement.ScoreRow
		want []int
	}{
		"all chains":     {rowsOf("*", 0.1, 0.9, 0.9), []int{0, 6, 6}},
		"a label":        {rowsOf("home=n1", 0.1, 0.9, 0.1), []int{4, 4, 4}}, // others take their place
		"at the floor":   {rowsOf("*", 0.5, 1, 1), []int{4, 4, 4}},
		"within the gap": {rowsOf("*", 0.4, 0.6, 0.6), []int{4, 4, 4}},
		"only bad news":  {rowsOf("*", 0.1), []int{0, 6, 6}},
		"no row":         {rowsOf("*", -1, 1, 1), []int{4, 4, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newScoredFleet(t, 3)
			f.spread(4, "n1", "n2", "n3")
			f.push(time.Hour, c.rows)
			f.run(2 * time.Minute)
			f.holds(c.want...)
			moved := f.Machine.View().Chain("n1-00000").Holder("n1") == nil
			if want := c.rows[0].Node == "n1" && c.rows[0].Score == 100_000; moved != want {
				t.Errorf("the chain has left n1: %v, want %v", moved, want)
			}
		})
	}
}

// A row for one chain must move it although the prefilter sees a level cluster, and the reason must name the source.
// When the table expires, the planner must wake, and the table must count no longer.
func TestPushedRowOfOneChain(t *testing.T) {
	f := newScoredFleet(t, 3)
	f.spread(30, "n1", "n2", "n3")
	f.push(time.Hour, rowsOf("n1-00007", 0.12345, 0.2, 0.9))
	f.run(time.Minute)
	want := "node n1 scores 0.123 (pushed by source cpu), below the floor 0.5; node n3 would score 0.9"
	if d := f.decided[0]; d.Chain != "n1-00007" || d.Reason.Detail != want {
		t.Fatalf("the first decision is %+v", d)
	}

	f.do(&fsm.SetFreeze{})
	f.push(time.Minute, rowsOf("*", 0.1, 0.9, 0.9))
	if got, want := scheduler.Decide(f.input()).Wake, f.Clock.Add(time.Minute); got != want {
		t.Errorf("the planner wakes at %v, want %v", got, want)
	}
	f.run(time.Minute)
	f.do(&fsm.Thaw{})
	before := len(f.decided)
	f.run(time.Minute)
	if len(f.decided) != before {
		t.Errorf("an expired table has caused %+v", f.decided[before])
	}
}

// With any table, the cluster must come to rest, and then no chain may have a reason to move that the prefilters
// of copies or owners have hidden.
func TestPushedScoresSettle(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		f := newScoredFleet(t, 4)
		f.spread(rapid.IntRange(1, 3).Draw(r, "chains"), "n1", "n2", "n3")
		f.create(placement.Spec{Floor: new(0.7)}, "two-", 3, "n1", "n4")
		score := rapid.SampledFrom([]float64{-1, 0.1, 0.35, 0.55, 0.8, 1})
		rows := rowsOf("other", 1)
		for _, chain := range []string{"*", "home=n1", "two-00001"} {
			if rapid.Bool().Draw(r, chain) {
				rows = append(rows, rowsOf(chain, rapid.SliceOfN(score, 4, 4).Draw(r, "scores")...)...)
			}
		}
		f.push(24*time.Hour, rows)
		f.configure(func(c *placement.Config) { c.Cooldown = 10 * time.Second })
		f.run(10 * time.Minute)
		before := len(f.decided)
		if balanced := f.run(3 * time.Minute); balanced > 0 || len(f.decided) > before {
			r.Fatalf("no rest: %d hand-overs, and %+v", balanced, f.decided[before:])
		}
		f.Machine.View().Chains.Ascend("", func(id placement.ChainID, _ *placement.Chain) bool {
			if e, _ := scheduler.Explain(f.input(), id); e.Decision != nil {
				r.Errorf("chain %s stays, although: %s", id, e.Text)
			}
			return true
		})
	})
}

// With evict_after, a short dip must move neither copies nor owners, and dips must not add up. A lasting one moves
// all copies after one wait, and not after one for each round of the budget.
func TestEvictAfter(t *testing.T) {
	f := newScoredFleet(t, 3)
	f.create(placement.Spec{}, "a", 10, "n1", "n2")
	f.create(placement.Spec{}, "b", 10, "n1", "n3")
	f.create(placement.Spec{}, "c", 10, "n2", "n3")
	f.configure(func(c *placement.Config) { c.EvictAfter = 5 * time.Minute })
	f.run(2 * time.Minute)
	for range 3 {
		f.push(time.Hour, rowsOf("*", 0.1, 0.9, 0.9))
		f.run(4 * time.Minute)
		if text := f.explain("a00000"); !strings.Contains(text, "has lasted for 5m (evict_after)") {
			t.Fatalf("the explanation is %q", text)
		}
		f.push(time.Hour, rowsOf("*", 0.9, 0.9, 0.9))
		f.run(10 * time.Second)
	}
	if len(f.decided) > 0 {
		t.Fatalf("a dip has caused %+v", f.decided[0])
	}
	f.push(time.Hour, rowsOf("*", 0.1, 0.9, 0.9))
	f.run(9 * time.Minute)
	f.holds(0, 30, 30)
}

// O14: vacant chains go to holders that reach the floor, evenly. An owner below the floor hands over after
// owner_cooldown if a holder is better by the gap, and the rebalancer does not give the chain back.
func TestScoresChooseOwners(t *testing.T) {
	f := newScoredFleet(t, 3)
	f.create(placement.Spec{}, "c", 12, "n1", "n2", "n3")
	f.push(time.Hour, rowsOf("*", 0.3, 0.05, 0.95))
	f.run(10 * time.Second)
	f.owns(0, 0, 0, 12)

	f.push(time.Hour, rowsOf("*", 0.6, 0.9, 0.25))
	f.run(40 * time.Second)
	f.owns(0, 0, 0, 12)
	if e, _ := scheduler.Explain(f.input(), "c00000"); !slices.ContainsFunc(e.Gates, func(g scheduler.Gate) bool {
		return !g.Pass && strings.Contains(g.Text, "owner_cooldown")
	}) {
		t.Errorf("the gates are %+v", e.Gates)
	}
	f.run(3 * time.Minute)
	f.owns(0, 6, 6, 0)

	f.push(time.Hour, rowsOf("*", 0.3, 0.45, 0.45)) // within the gap
	f.run(3 * time.Minute)
	f.owns(0, 6, 6, 0)

	f.push(time.Hour, rowsOf("*", 0.1, 0.45, 0.1)) // the best there is
	f.run(3 * time.Minute)
	f.owns(0, 0, 12, 0)
	want := "the owner on node n1 scores 0.1 (pushed by source cpu), below the floor 0.5; node n2 scores 0.45"
	if got := f.decided[len(f.decided)-1].Reason.Detail; got != want {
		t.Errorf("the reason is %q", got)
	}

	f.push(time.Hour, rowsOf("*", 0.1, 0.9, 0.5)) // balance among those that reach the floor
	f.run(3 * time.Minute)
	f.owns(0, 0, 6, 6)
}

// O14: if a node is below the floor for most chains, the others must share these evenly, although each then owns
// more than its share.
func TestOwnersBalanceAroundLowNode(t *testing.T) {
	f := newScoredFleet(t, 3)
	f.create(placement.Spec{}, "c", 25, "n1", "n2", "n3")
	f.push(time.Hour, append(rowsOf("*", 0.1, 0.9, 0.1), rowsOf("c00000", 0.9, 0.1, 0.1)...))
	if balanced := f.run(3 * time.Minute); balanced > 0 {
		t.Errorf("balance has handed %d chains to nodes below the floor", balanced)
	}
	f.owns(0, 1, 24, 0)
	f.push(time.Hour, append(rowsOf("*", 0.1, 0.9, 0.9), rowsOf("c00000", 0.9, 0.1, 0.1)...))
	f.run(5 * time.Minute)
	f.owns(0, 1, 12, 12)
}

// O14: if the first ready copy of a new chain is below the floor, the chain waits for a better one, but only briefly.
func TestFirstOwnerAwaitsBetterCopy(t *testing.T) {
	f := newScoredFleet(t, 1)
	a := &fsm.Announce{Node: "n2", Instance: "n2", Process: "1", Role: placement.RoleServer, FeatureLevel: fsm.Level}
	a.SetCapabilities(placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}}) // its copies take time
	f.do(a)
	if _, err := f.Do(f.Report("n2", true, nil)...); err != nil {
		t.Fatal(err)
	}
	f.push(time.Hour, rowsOf("*", 0.1, 0.9))
	f.create(placement.Spec{}, "c", 1, "n1", "n2")
	if grants := f.planOwners().Grants; len(grants) > 0 {
		t.Errorf("node %s gets the chain at once", grants[0].Node.ID)
	}
	f.Clock = f.Clock.Add(time.Second)
	if grants := f.planOwners().Grants; len(grants) != 1 || grants[0].Node.ID != "n1" {
		t.Errorf("after a second, the grants are %+v", grants)
	}
}

// An explanation must name a return ban, and a scorer that offers no other node.
func TestExplainWhyLowCopyStays(t *testing.T) {
	f := newScoredFleet(t, 3)
	f.spread(1, "n1")
	f.push(time.Hour, rowsOf("*", 0, 1, 0))
	f.run(10 * time.Minute)
	f.push(time.Hour, rowsOf("*", 1, 0, 0))
	if text := f.explain("n1-00000"); !strings.Contains(text, "may not return to node n1") {
		t.Errorf("during a ban: %q", text)
	}
	f.leader.Scorer = &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
		return 0.1, n.ID == "n2"
	}}
	if text := f.explain("n1-00000"); !strings.Contains(text, "the scorer offers no other node") {
		t.Errorf("without an offer: %q", text)
	}
}

// O14: neither a pinned chain nor one in a frozen cluster changes its owner because of scores.
func TestScoresLeavePinnedAndFrozenOwners(t *testing.T) {
	f := newScoredFleet(t, 2)
	f.create(placement.Spec{Policy: placement.PolicyPinned}, "pinned", 1, "n1", "n2")
	f.create(placement.Spec{}, "free", 1, "n1", "n2")
	f.push(time.Hour, rowsOf("*", 0.9, 0.1))
	f.run(time.Minute)
	f.do(&fsm.SetFreeze{})
	f.push(time.Hour, rowsOf("*", 0.1, 0.9))
	f.run(3 * time.Minute)
	f.owns(0, 2, 0)
	f.do(&fsm.Thaw{})
	f.run(time.Minute)
	f.owns(0, 1, 1)
}

// BenchmarkPushedScores measures, with and without a table, a pass over 100,000 owned chains on 100 nodes after a
// change, and the plan that gives the chains of a dead node new owners.
func BenchmarkPushedScores(b *testing.B) {
	const nodes, chains = 100, 100_000
	f := newScoredFleet(b, nodes)
	node := func(i int) placement.NodeID { return placement.NodeID(fmt.Sprint("n", i%nodes+1)) }
	var own []placement.ScoreRow
	for i := range nodes {
		f.create(placement.Spec{}, fmt.Sprint("c", i, "-"), chains/nodes, node(i), node(i+1), node(i+2))
		for k := range 99 {
			score := placement.Score(600_000 + 4000*k)
			own = append(own, placement.ScoreRow{Chain: fmt.Sprintf("c%d-%05d", i, k), Node: node(i + k%5), Score: score})
		}
	}
	f.settle()
	all := rowsOf("*", slices.Repeat([]float64{0.9}, nodes)...)
	each := func(name string, measure func()) {
		for _, table := range []struct {
			name string
			rows []placement.ScoreRow
		}{{"none", nil}, {"nodes", all}, {"chains", slices.Concat(all, own)}} {
			f.push(time.Hour, table.rows)
			b.Run(name+"/table="+table.name, func(b *testing.B) {
				for b.Loop() {
					measure()
				}
			})
		}
	}
	f.leader.Plan(f.input(), nil)
	each("pass", func() {
		in := f.input()
		in.Facts.Samples = placement.TableOf(map[placement.NodeID]placement.Sample{}) // a change
		f.leader.Plan(in, f.Machine.View().Touched)
	})
	f.do(&fsm.ExpireLease{Incarnation: f.Machine.View().Node("n1").Incarnation})
	f.silent["n1"] = true
	each("failover", func() { f.planOwners() })
}
