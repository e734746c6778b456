package placement

import (
	"fmt"
	"testing"
)

// heldBy is a view in which the node a holds count chains, each with copies on the others, too.
func heldBy(count int, spec Spec, others ...NodeID) *View {
	nodes, chains, held := map[NodeID]*Node{}, map[ChainID]*Chain{}, map[ChainID]struct{}{}
	for _, id := range append(others, "a") {
		nodes[id] = &Node{ID: id, State: NodeAlive, Inventoried: true, Zone: string(id)}
	}
	for i := range count {
		c := &Chain{ID: ChainID(fmt.Sprintf("c%06d", i)), Spec: &spec}
		for _, id := range append([]NodeID{"a"}, others...) {
			c.Holders = append(c.Holders, Holder{Node: id, Phase: Ready})
		}
		chains[c.ID], held[c.ID] = c, struct{}{}
	}
	return &View{Config: DefaultConfig(), Chains: TableOf(chains), Nodes: TableOf(nodes), Held: TableOf(map[NodeID]ChainSet{"a": TableOf(held)})}
}

// With a blocker for each of 100,000 copies, the answer counts them all and lists the first
// ones.
func TestCanStopIsBounded(t *testing.T) {
	v := heldBy(100_000, Spec{Desired: 1})
	check := v.CanStop("a", []NodeID{"a", "b", "c"})
	if check.Blocked != 100_001 || len(check.Blockers) != StopBlockersMax || check.Blockers[0].Code != NoQuorum || check.Blockers[1].Chain != "c000000" {
		t.Errorf("%d blockers, listed: %+v", check.Blocked, check.Blockers)
	}
}

// The floor is min_ready, or else one less than desired, but at least one. A chain that only
// cannot take uploads does not block.
func TestCanStopFloor(t *testing.T) {
	for _, c := range []struct {
		desired, minReady int
		others            []NodeID
		want              Code
	}{
		{1, 0, nil, LastCopy},
		{2, 0, []NodeID{"b"}, Accepted},
		{2, 2, []NodeID{"b"}, BelowMinReady},
		{3, 0, []NodeID{"b", "c"}, Accepted},
		{3, 0, []NodeID{"b"}, BelowMinReady},
		{3, 1, []NodeID{"b"}, Accepted},
		{3, 1, nil, LastCopy},
	} {
		v := heldBy(1, Spec{Desired: c.desired, MinReady: c.minReady}, c.others...)
		v.Chain("c000000").Content = &Content{}
		check, got := v.CanStop("a", nil), Accepted
		if !check.OK() {
			got = check.Blockers[0].Code
		}
		if got != c.want {
			t.Errorf("desired %d, min_ready %d, others %v: %q, want %q", c.desired, c.minReady, c.others, got, c.want)
		}
		if readOnly := len(c.others) < c.desired/2+1; check.OK() && (check.ReadOnlys == 1) != readOnly {
			t.Errorf("desired %d, others %v: %d chains cannot take uploads", c.desired, c.others, check.ReadOnlys)
		}
	}
}

func BenchmarkCanStop(b *testing.B) {
	v := heldBy(30_000, Spec{Desired: 3}, "b", "c")
	for b.Loop() {
		if check := v.CanStop("a", []NodeID{"a", "b", "c"}); !check.OK() {
			b.Fatal(check)
		}
	}
}
