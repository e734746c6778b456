package cluster

import (
	"maps"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// loads returns the committed loads of all chains.
func (w *world) loads() map[placement.ChainID]int64 {
	all := map[placement.ChainID]int64{}
	if chains := w.lead().node.View().Loads.Chains; chains != nil {
		chains.Ascend("", func(id placement.ChainID, l placement.Load) bool {
			all[id] = l.Value
			return true
		})
	}
	return all
}

// Services report a load for each chain every second. The log must get the first loads, then
// nothing while they only fluctuate, and never more than one entry in 10 s. When two chains of
// one node become hot, one of them must get another owner, without any copy being moved. A new
// leader must go on without changing anything.
func TestMeasuredLoads(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 12, func(w *owners) {
		ownerOf := func(id placement.ChainID) placement.NodeID { return w.lead().node.View().Owner(id).Node }
		load := map[placement.ChainID]float64{}
		for i := range 12 {
			load[chain(i)] = 10
		}
		committed, last := map[placement.ChainID]int64{}, time.Time{}
		entries := 0
		run := func(seconds int) {
			t.Helper()
			for i := range seconds {
				for id, x := range load {
					if owner := ownerOf(id); owner != "" {
						if err := w.members[string(owner)].node.ReportLoad(id, x*(1+0.2*float64(i%3-1))); err != nil {
							t.Fatal(err)
						}
					}
				}
				advance(time.Second)
				if now := w.loads(); !maps.Equal(now, committed) {
					if since := time.Since(last); since < 9*time.Second { // this loop sees an entry up to 1 s late
						t.Errorf("two entries with loads within %v", since)
					}
					committed, last = now, time.Now()
					entries++
				}
			}
		}
		run(40)
		if len(committed) != 12 {
			t.Fatalf("after 40 s, %d of 12 chains have a load", len(committed))
		}
		entries = 0
		run(120)
		if entries > 0 {
			t.Errorf("%d entries while the loads only fluctuated: %v", entries, committed)
		}

		var hot []placement.ChainID
		for i := range 12 {
			if id := chain(i); len(hot) < 2 && ownerOf(id) == ownerOf(chain(0)) {
				hot = append(hot, id)
				load[id] = 300
			}
		}
		run(180)
		if a, b := ownerOf(hot[0]), ownerOf(hot[1]); a == b {
			t.Errorf("node %s owns both hot chains, whose loads are %d and %d", a, committed[hot[0]], committed[hot[1]])
		}
		before := committed
		w.lead().kill()
		run(60)
		for id, x := range load { // the smoothed loads may still come closer to the real ones
			if actual := int64(x * 1000); max(committed[id]-actual, actual-committed[id]) > max(before[id]-actual, actual-before[id]) {
				t.Errorf("the load of chain %s is %d, and a new leader changed it from %d to %d", id, actual, before[id], committed[id])
			}
		}
		for id := range load {
			if c := w.lead().node.View().Chain(id); len(c.Moves) > 0 || c.LastRebalance != 0 {
				t.Errorf("a copy of chain %s was moved", id)
			}
		}
	})
}

// A chain becomes hot while another node owns it. When it returns, its first owner must not go on with its old average.
func TestLoadOfReturningChain(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 1, func(w *owners) {
		id := chain(0)
		owner := func() placement.NodeID { return w.lead().node.View().Owner(id).Node }
		report := func(load float64, seconds int) {
			t.Helper()
			for range seconds {
				before := w.loads()[id]
				if node := owner(); node != "" {
					if err := w.members[string(node)].node.ReportLoad(id, load); err != nil {
						t.Fatal(err)
					}
				}
				advance(time.Second)
				if now := w.loads()[id]; now < before {
					t.Fatalf("the load fell from %d to %d", before, now)
				}
			}
		}
		first := owner()
		second := map[placement.NodeID]placement.NodeID{"n1": "n2", "n2": "n3", "n3": "n1"}[first]
		report(10, 20)
		for _, to := range []placement.NodeID{second, first} {
			w.do(&fsm.HandOver{Chain: id, To: to, Cause: placement.YieldOperator})
			report(300, 180)
			if load := w.loads()[id]; owner() != to || load < 225_000 {
				t.Fatalf("node %s owns the chain with the load %d; want %s and about 300000", owner(), load, to)
			}
		}
	})
}

// The last report of an owner arrives after the chain has returned to an earlier one. The old report of that node
// counts again only when it has had time to send a new one.
func TestLeaderAwaitsLoadOfNewOwner(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 1, func(w *owners) {
		id := chain(0)
		report := func(node placement.NodeID, load float64, seconds int) {
			t.Helper()
			for range seconds {
				if err := w.members[string(node)].node.ReportLoad(id, load); err != nil {
					t.Fatal(err)
				}
				advance(time.Second)
			}
		}
		first := w.lead().node.View().Owner(id).Node
		second := map[placement.NodeID]placement.NodeID{"n1": "n2", "n2": "n3", "n3": "n1"}[first]
		report(first, 10, 20)
		w.do(&fsm.HandOver{Chain: id, To: second, Cause: placement.YieldOperator})
		report(second, 300, 40)
		w.do(&fsm.HandOver{Chain: id, To: first, Cause: placement.YieldOperator})
		report(second, 3000, 2)
		advance(10 * time.Second)
		if load := w.loads()[id]; load < 50_000 {
			t.Errorf("the load fell back to %d at once", load)
		}
		advance(20 * time.Second)
		if load := w.loads()[id]; load != 10_000 {
			t.Errorf("the load is %d, but its owner has last reported 10000", load)
		}
	})
}

// Standbys report 0, and the chain goes idle just before it returns to a standby. That node has nothing new to
// send, so the leader must not wait for it.
func TestLoadOfIdleChainIsNotAwaited(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 1, func(w *owners) {
		id := chain(0)
		owner := func() placement.NodeID { return w.lead().node.View().Owner(id).Node }
		report := func(load float64, seconds int) {
			t.Helper()
			for range seconds {
				loads := map[placement.NodeID]float64{owner(): load}
				for name, m := range w.members {
					if err := m.node.ReportLoad(id, loads[placement.NodeID(name)]); err != nil {
						t.Fatal(err)
					}
				}
				advance(time.Second)
			}
		}
		first := owner()
		second := map[placement.NodeID]placement.NodeID{"n1": "n2", "n2": "n3", "n3": "n1"}[first]
		report(0, 20)
		w.do(&fsm.HandOver{Chain: id, To: second, Cause: placement.YieldOperator})
		report(0, 5)
		report(300, 60)
		report(0, 15)
		if w.loads()[id] == 0 {
			t.Fatal("the load is 0 before the chain returns")
		}
		w.do(&fsm.HandOver{Chain: id, To: first, Cause: placement.YieldOperator})
		report(0, 13) // a falling load is sent every 10 s, and the leader would wait for 15 s
		if load := w.loads()[id]; load != 0 {
			t.Errorf("the idle chain still has the load %d", load)
		}
	})
}
