package findings

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// A repair pause must not call a node lost that is back.
func TestPauseNamesNodesThatAreAway(t *testing.T) {
	r := &report{Input: &Input{
		Status: &api.ClusterStatus{RepairPause: &api.RepairPause{Nodes: []string{"n1", "n2", "n3"}}},
		Nodes:  []Node{{ID: "n1", State: "alive"}, {ID: "n2", State: "dead"}, {ID: "n3", State: "dead"}},
	}}
	r.halts()
	if got := r.found[0].Cause; strings.Contains(got, "n1") || !strings.Contains(got, "when 1 of them is back") {
		t.Errorf("got %q", got)
	}
}
