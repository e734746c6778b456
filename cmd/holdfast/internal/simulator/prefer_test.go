package simulator

import (
	"fmt"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// preferring returns how many copies of the chains p1, p2 and so on are in zone a.
func preferring(r outcome) int {
	inA := 0
	r.end.Chains.Ascend("p", func(id placement.ChainID, c *placement.Chain) bool {
		for _, h := range c.Holders {
			if r.end.Node(h.Node).Zone == "a" {
				inA++
			}
		}
		return id[0] == 'p'
	})
	return inA
}

// Copies go to the nodes that their chain prefers, and return to them, unless those would be
// clearly overloaded.
func TestPreferredNodes(t *testing.T) {
	for _, c := range []struct {
		name, nodes, others, events string
		least, most                 int
	}{
		{
			"beside other chains", "{name: a, count: 2, zone: a}, {name: b, count: 4, zone: b}", "60",
			"{at: 1m, put: {name: p, count: 20, desired: 1, spec: {prefer: [zone=a]}}}", 20, 20,
		}, {
			"in an empty cluster", "{name: a, count: 1, zone: a}, {name: b, count: 2, zone: b}", "1",
			"{at: 1m, put: {name: p, count: 4, desired: 1, spec: {prefer: [zone=a]}}}", 4, 4,
		}, {
			"all chains, most nodes", "{name: a, count: 3, zone: a}, {name: b, count: 2, zone: b}", "1",
			"{at: 1m, put: {name: p, count: 60, desired: 1, spec: {prefer: [zone=a]}}}", 60, 60,
		}, {
			"the nodes return later", "{name: a, count: 2, zone: a}, {name: b, count: 4, zone: b}", "60",
			"{at: 1m, lose: {zone: a}}, {at: 1h, put: {name: p, count: 20, desired: 1, spec: {prefer: [zone=a]}}}, {at: 2h, return: {zone: a}}", 20, 20,
		}, {
			"all chains, one node of ten", "{name: a, count: 1, zone: a}, {name: b, count: 9, zone: b}", "1",
			"{at: 1m, put: {name: p, count: 99, desired: 1, spec: {prefer: [zone=a]}}}", 25, 30,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := play(t, fmt.Sprintf(`
name: prefer
duration: 12h
nodes: [%s]
chains: [{count: %s, desired: 1, size: {fixed: 1MB}}]
events: [%s]`, c.nodes, c.others, c.events))
			if inA := preferring(r); inA < c.least || inA > c.most || !r.Quiet {
				t.Errorf("%d copies are in zone a, want %d to %d; quiet: %v", inA, c.least, c.most, r.Quiet)
			}
		})
	}
}
