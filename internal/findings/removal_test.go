package findings

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// The removal of a dead node is advised only if no chain is known to need the node.
func TestRemovalAdvice(t *testing.T) {
	in := &Input{
		Status: &api.ClusterStatus{
			Leader:      &api.Leader{},
			Replication: &api.ReplicationStatus{Sealing: api.Affected{Nodes: []string{"n1"}}},
		},
		Unreadable: []api.Chain{{ID: "web", Content: &api.Content{}, Holders: []api.Holder{{Node: "n2"}}}},
		Nodes:      []Node{{ID: "n1", State: "dead"}, {ID: "n2", State: "dead"}, {ID: "n3", State: "dead"}},
	}
	for i, want := range []string{"waits for its seal", "last copy of web", "holdfast node remove"} {
		got := in.troubles(&in.Nodes[i])[0].advice
		if !strings.Contains(got, want) {
			t.Errorf("the advice for %s is %q, want %q", in.Nodes[i].ID, got, want)
		}
	}
}
