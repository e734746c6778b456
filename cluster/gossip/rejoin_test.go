package gossip

import (
	"fmt"
	"slices"
	"testing"
)

// A round must look up only a few of a thousand live members, but each one that is new, dead or has moved.
func TestFewLookupsOfLiveMembers(t *testing.T) {
	g := &Gossip{members: map[string]Member{}}
	var names []string
	set := func(name, address string, alive bool) {
		g.members[name] = Member{Meta: Meta{Node: name}, ID: name, Gossip: address, Alive: alive}
	}
	for i := range 1000 {
		names = append(names, fmt.Sprint("n", i))
		set(names[i], fmt.Sprint("address", i), true)
	}
	round := func() []string {
		due := g.namesToResolve(names, g.aliveAddresses())
		for _, name := range due {
			g.resolvedNames[name] = []string{g.members[name].Gossip}
		}
		return due
	}
	for i, want := range []int{len(names), liveLookupsMax, liveLookupsMax} {
		if got := len(round()); got != want {
			t.Errorf("round %d has %d lookups, want %d", i, got, want)
		}
	}
	set("n1", "address1", false)
	set("n2", "elsewhere", true)
	if due := round(); !slices.Contains(due, "n1") || !slices.Contains(due, "n2") {
		t.Errorf("the lookups %v lack the dead n1 or the moved n2", due)
	}
}
