package testcluster_test

import (
	"fmt"
	"math"
	"slices"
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
)

// machines is a cluster of four nodes with ten chains each, whose gauges follow the chains.
type machines struct {
	*testcluster.Cluster
	queue, memory map[placement.ChainID]float64 // what a chain adds to the gauges of its node

	mu      sync.Mutex
	samples map[int]placement.Sample
}

const machineMemory = 1 << 30

func startMachines(t *testing.T, scores scheduler.PlacementScorer) *machines {
	m := &machines{
		queue: map[placement.ChainID]float64{}, memory: map[placement.ChainID]float64{}, samples: map[int]placement.Sample{},
	}
	for i := 1; i <= 4; i++ {
		m.samples[i] = placement.Sample{MemoryFreeBytes: machineMemory}
	}
	m.Cluster = testcluster.Start(t, testcluster.Options{Nodes: 4, Config: func(i int, cfg *agent.Config) {
		cfg.Scorer = scores
		cfg.Testing.Capabilities = func() placement.Capabilities {
			return placement.Capabilities{{Key: placement.CapabilityMemoryBytes, Number: machineMemory, IsNumber: true}}
		}
		cfg.Testing.Telemetry = func() placement.Sample {
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.samples[i]
		}
	}})
	m.Advance(5 * time.Second) // until the leader has all samples
	for i := range 40 {
		if _, err := m.Client().PutChain(t.Context(), fmt.Sprintf("c%02d", i), api.Spec{Desired: new(1)}); err != nil {
			t.Fatal(err)
		}
	}
	m.Settle()
	return m
}

// on returns the chains that are ready on a node.
func (m *machines) on(node int) (chains []placement.ChainID) {
	m.View(m.WaitLeader()).ChainsOn(m.ID(node), func(c *placement.Chain, h *placement.Holder) bool {
		if h.Phase == placement.Ready {
			chains = append(chains, c.ID)
		}
		return true
	})
	return chains
}

// run lets time pass. As on Linux, the run queue follows the chains with a lag of one minute.
func (m *machines) run(d time.Duration) {
	const step = 5 * time.Second
	for range d / step {
		for i := 1; i <= 4; i++ {
			queue, memory := 0.0, 0.0
			for _, id := range m.on(i) {
				queue += m.queue[id]
				memory += m.memory[id]
			}
			m.mu.Lock()
			m.samples[i] = placement.Sample{
				Load:            queue + (m.samples[i].Load-queue)*math.Exp(-step.Minutes()),
				MemoryFreeBytes: int64((1 - memory) * machineMemory),
			}
			m.mu.Unlock()
		}
		m.Advance(step)
	}
}

// moved returns the chains of all moves so far.
func (m *machines) moved() (chains []placement.ChainID) {
	for _, r := range m.Decisions() {
		if r.Decision.Kind == placement.KindOpenMove && r.Verdict == placement.Accepted {
			chains = append(chains, r.Decision.Chain)
		}
	}
	return chains
}

// S36: a node with a high run queue gives up about as many chains as cure it, and is not refilled, although its
// gauge lags and the leader changes.
func TestBusyNodeGivesUpALittle(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := startMachines(t, nil)
		for _, id := range m.on(4) {
			m.queue[id] = 0.39
		}
		m.run(150 * time.Second)
		leader := m.Leader()
		m.Kill(leader)
		m.WaitLeader()
		m.Restart(leader)
		m.run(8 * time.Minute)
		if left, moves := len(m.on(4)), len(m.moved()); left != 7 || moves != 3 {
			t.Errorf("the node has %d chains after %d moves, want 7 after 3", left, moves)
		}
	})
}

// S36: a chain that fills the memory of any node moves once, and a finding names it.
func TestOverloadFollowsChain(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := startMachines(t, nil)
		hog := m.on(4)[1]
		m.memory[hog] = 0.99
		m.run(15 * time.Minute)
		if moves := slices.DeleteFunc(m.moved(), func(id placement.ChainID) bool { return id != hog }); len(moves) != 1 {
			t.Errorf("chain %s was moved %d times", hog, len(moves))
		}
		status, err := m.Client().Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(status.Findings, func(f api.Finding) bool {
			return f.Kind == "overload-follows-chain" && f.Title == "An overload follows chain "+string(hog)+"."
		}) {
			t.Errorf("no finding names only chain %s: %+v", hog, status.Findings)
		}
	})
}

// S36: a user's score empties a node at once, also one that waits for the effect of a relief.
func TestUsersScoreDoesNotWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var bad atomic.Bool
		score := func(_ *placement.Chain, n *placement.Node) (float64, bool) { return 0.1, bad.Load() && n.ID == "n4" }
		m := startMachines(t, scorer.With(&scheduler.Custom{Score: score}))
		for _, id := range m.on(4) {
			m.memory[id] = 0.099
		}
		m.run(time.Minute)
		before := len(m.on(4))
		bad.Store(true)
		m.run(15 * time.Second)
		if left := len(m.on(4)); before != 9 || left > 0 {
			t.Errorf("the node had %d chains, and %d are left", before, left)
		}
	})
}

// S36: a killed leader neither restarts nor skips a round of evict_share.
func TestRoundSurvivesFailover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := startMachines(t, nil)
		if _, err := m.Client().PatchConfig(t.Context(), map[string]any{"evict_share": 0.1}); err != nil {
			t.Fatal(err)
		}
		low := m.Leader()%4 + 1
		m.pushLow(t, low)
		m.Advance(time.Minute)
		m.Kill(m.Leader())
		m.Advance(45 * time.Second)
		before := len(m.on(low))
		m.Advance(30 * time.Second)
		if after := len(m.on(low)); before != 9 || after != 8 {
			t.Errorf("the node has %d chains before the second round is due, and %d after; want 9 and 8", before, after)
		}
	})
}

// pushLow pushes a low score for some nodes, and 1 for the others.
func (m *machines) pushLow(t *testing.T, low ...int) {
	t.Helper()
	var rows []api.ScoreRow
	for _, i := range m.Nodes() {
		rows = append(rows, api.ScoreRow{Node: string(m.ID(i)), Score: 1})
		if slices.Contains(low, i) {
			rows[len(rows)-1].Score = 0.1
		}
	}
	if _, err := m.Client().PutScores(t.Context(), "heat", rows, time.Hour); err != nil {
		t.Fatal(err)
	}
}

// Scores that empty one node are no fault. If they then send it the chains of the others, a finding names their
// source, until its advice is taken.
func TestSwingIsNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := startMachines(t, nil)
		swing := func() string {
			m.Advance(15 * time.Second)
			status, err := m.Client().Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if i := slices.IndexFunc(status.Findings, func(f api.Finding) bool { return f.Kind == "scores-swing" }); i >= 0 {
				return status.Findings[i].Title
			}
			return ""
		}
		m.pushLow(t, 1)
		innocent := swing()
		m.pushLow(t, 2, 3, 4)
		named := swing()
		if _, err := m.Client().PatchConfig(t.Context(), map[string]any{"evict_share": 0.05}); err != nil {
			t.Fatal(err)
		}
		if cured := swing(); innocent != "" || named != "The scores of source heat make the cluster swing." || cured != "" {
			t.Errorf("the findings are %q, then %q, then %q", innocent, named, cured)
		}
	})
}

// A constant table that wants all chains on one node is no swing. It is one when the table turns against that node.
func TestConstantTableIsNoSwing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := startMachines(t, nil)
		swings := func(low ...int) bool {
			m.pushLow(t, low...)
			m.Advance(30 * time.Second)
			status, err := m.Client().Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(status.Findings, func(f api.Finding) bool { return f.Kind == "scores-swing" })
		}
		if swings(2, 3, 4) || len(m.on(1)) < 30 {
			t.Errorf("a constant table is a swing, or has piled up only %d chains", len(m.on(1)))
		}
		if !swings(1) {
			t.Error("the opposite table is no swing")
		}
	})
}

// While the only good node is drained, its chains go to low nodes, and constant tables then take them back. That is
// no swing. The same moves are one if a table has caused them.
func TestDrainUnderConstantTableIsNoSwing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := startMachines(t, nil)
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		swings := func() bool {
			m.Advance(time.Minute)
			status, err := m.Client().Status(t.Context())
			must(status, err)
			return slices.ContainsFunc(status.Findings, func(f api.Finding) bool { return f.Kind == "scores-swing" })
		}
		must(m.Client().PatchConfig(t.Context(), map[string]any{"cooldown": "5s", "return_ban_cooldowns": 0}))
		m.pushLow(t, 2, 3, 4)
		m.Advance(time.Minute)
		must(m.Client().Drain(t.Context(), "n1", 0, ""))
		m.Advance(time.Minute)
		second := []api.ScoreRow{{Node: "n1", Score: 1}, {Node: "n2"}}
		must(m.Client().PutScores(t.Context(), "cost", second, time.Hour))
		must(m.Client().Uncordon(t.Context(), "n1", ""))
		m.pushLow(t, 2, 3, 4)
		if swings() || len(m.on(1)) < 30 {
			t.Errorf("a constant table is a swing, or has taken back only %d chains", len(m.on(1)))
		}
		m.pushLow(t, 1)
		if !swings() {
			t.Error("the opposite table is no swing")
		}
	})
}
