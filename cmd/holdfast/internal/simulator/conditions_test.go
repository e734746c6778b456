package simulator

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Conditions are read as the API reads them, for the chains of the start and for later ones.
func TestConditionsOfScenario(t *testing.T) {
	r := play(t, `
name: conditions
duration: 10m
nodes: [{name: a, count: 1, zone: a}, {name: b, count: 1, zone: b}, {name: c, count: 1, zone: c}]
chains: [{name: first, count: 3, desired: 1, spec: {require: ["zone!=a,b"]}}]
events:
- {at: 1m, put: {name: later, count: 3, desired: 1, spec: {require: ["zone == c"], prefer: [dsk=ssd]}}}`)
	placed := 0
	r.end.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if len(c.Holders) == 1 && c.Holders[0].Node == "c1" {
			placed++
		}
		return true
	})
	warns := func(note string) bool {
		return strings.HasPrefix(note, "chains later:") && strings.Contains(note, "dsk")
	}
	if placed != 6 || !slices.ContainsFunc(r.Notes, warns) {
		t.Errorf("%d of 6 chains are in zone c; notes: %q", placed, r.Notes)
	}
}
