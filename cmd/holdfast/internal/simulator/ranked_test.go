package simulator

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// copiesOn returns the fewest and the most copies on a node that is alive.
func copiesOn(r outcome) (least, most int) {
	least = r.Copies
	r.end.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.State == placement.NodeAlive {
			least, most = min(least, r.end.Usage(id).Ready), max(most, r.end.Usage(id).Ready)
		}
		return true
	})
	return least, most
}

// The shards of a table keep away from each other, which no node can fully grant. That must cost no
// zone, and new nodes must get their share, each copy by one move.
func TestUnmetWishHidesNothing(t *testing.T) {
	r := play(t, `
name: apart
zones: [a, b, c]
nodes: [{count: 9}]
chains: [{count: 48, spec: {labels: {table: t}, anti_affinity: [table=t]}}]
events: [{at: 1m, add: {count: 3}}]`)
	if least, most := copiesOn(r); least != 12 || most != 12 || r.Sharing.Zone != 0 || r.Moves.Total != 36 || !r.Quiet {
		t.Errorf("%d to %d copies a node after %+v; %d chains share a zone", least, most, r.Moves, r.Sharing.Zone)
	}
}

// The copies of a lost node are made once, in its zone, even if that fills the disks there.
func TestRepairKeepsZonesOnFullDisks(t *testing.T) {
	r := play(t, `
name: full
zones: [a, b, c]
nodes: [{count: 15, capacity_bytes: 51GiB}]
chains: [{count: 200, size: {fixed: 1GiB}}]
events: [{at: 1m, lose: {nodes: [n2]}}]`)
	if r.Sharing.Zone != 0 || r.Moves.Total != 40 || !r.Refilled {
		t.Errorf("%+v for 40 lost copies; %d chains share a zone", r.Moves, r.Sharing.Zone)
	}
}

// Groups that want to be together move together to new nodes, and no more of them than level needs,
// although the budgets let only a part of a group go at once.
func TestGroupsMoveTogether(t *testing.T) {
	var groups []string
	for i := range 12 {
		groups = append(groups, fmt.Sprintf("{name: g%dx, count: 3, desired: 2, spec: {labels: {g: x%[1]d}, colocate: [g=x%[1]d]}}", i))
	}
	r := play(t, fmt.Sprintf(`
name: together
placement: scheduled
nodes: [{count: 4}]
chains: [%s]
events: [{at: 1h, add: {count: 2}}]`, strings.Join(groups, ", ")))
	if least, most := copiesOn(r); least != 12 || most != 12 || r.Events[0].Moves != 24 {
		t.Errorf("%d to %d copies a node after %d moves, want 12 after 24", least, most, r.Events[0].Moves)
	}
	r.end.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		first := r.end.Chain(id[:len(id)-1] + "1")
		for _, h := range c.Holders {
			if first.Holder(h.Node) == nil {
				t.Errorf("%s is on node %s without %s", id, h.Node, first.ID)
			}
		}
		return true
	})
}

// A large copy that fits nowhere gets room, also if many small ones must leave for it.
func TestRoomForALargeCopy(t *testing.T) {
	r := play(t, `
name: room
duration: 12h
nodes: [{count: 4, capacity_bytes: 100GiB}]
chains: [{count: 240, desired: 1, size: {fixed: 1GiB}}]
events: [{at: 1m, put: {name: large, count: 1, desired: 1, size: {fixed: 70GiB}}}]`)
	if !r.Refilled || !r.Quiet || r.Moves.Balance > 60 {
		t.Errorf("all copies there: %v, quiet: %v, after %+v", r.Refilled, r.Quiet, r.Moves)
	}
}

// Copies that outgrow the only node of their zone leave it until the rest fits.
func TestOutgrownNodeIsRelieved(t *testing.T) {
	r := play(t, `
name: outgrown
duration: 12h
nodes: [{name: a, count: 3, zone: a, capacity_bytes: 500GiB}, {name: b, count: 1, zone: b, capacity_bytes: 50GiB}]
chains: [{count: 40, desired: 2, size: {fixed: 1GiB}}]
events: [{at: 1h, grow: {all: true, factor: 2}}]`)
	if u := r.end.Usage("b1"); u.UsedBytes != 50<<30 || r.Moves.Total > 17 || !r.Quiet {
		t.Errorf("node b1 has %+v after %+v, want 25 copies of 2 GiB", u, r.Moves)
	}
}

// The load of an owned chain counts at the target throughout its move, also while it is handed over.
// Otherwise the target looks empty, and gets more than its share.
func TestOwnedChainsMoveOnce(t *testing.T) {
	moves := func(owned bool) int {
		return play(t, fmt.Sprintf(`
name: owned
duration: 12h
nodes: [{count: 7}]
chains:
- {name: hot, count: 14, desired: 1, size: {uniform: [1GiB, 6GiB]}, load: {fixed: 300}, spec: {owned: %v}}
- {name: cold, count: 70, desired: 1, size: {uniform: [1GiB, 6GiB]}, load: {fixed: 20}, spec: {owned: %[1]v}}
events: [{at: 2h, add: {count: 1}}]`, owned)).Events[0].Moves
	}
	if with, without := moves(true), moves(false); with > without {
		t.Errorf("a join takes %d moves if chains have owners, else %d", with, without)
	}
}

// Owners differ in load by too little for a hand-over. That must not keep their nodes from giving up
// copies that share a zone.
func TestUnevenOwnersHideNoZone(t *testing.T) {
	r := play(t, `
name: uneven owners
nodes: [{name: a, count: 2, zone: a}, {name: b, count: 2, zone: b}]
chains:
- {name: even, count: 4, desired: 4, load: {fixed: 1000}, spec: {owned: true}, start: {holders: [[a1, a2, b1, b2]], owners: [a1, a2, b1, b2]}}
- {name: more, count: 12, desired: 4, load: {fixed: 12}, spec: {owned: true}, start: {holders: [[a1, a2, b1, b2]], owners: [a1, a2]}}
- {name: shares, count: 1, desired: 2, load: {fixed: 1}, start: {holders: [[a1, a2]]}}`)
	if c := r.end.Chain("shares1"); c.Holder("a1") != nil && c.Holder("a2") != nil {
		t.Errorf("both copies are still in zone a, after %d hand-overs and %+v", r.HandOvers, r.Moves)
	}
}
