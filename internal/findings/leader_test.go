package findings

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// A node that raft messages do not reach must not claim that nobody leads.
func TestDeafNodeBlamesItself(t *testing.T) {
	found := Of(&Input{
		Status: &api.ClusterStatus{Node: "n2", Voters: []string{"n1"}},
		Nodes: []Node{
			{ID: "n1", State: "alive"},
			{ID: "n2", State: "alive", Conditions: []api.Condition{{Kind: "raft", Why: "no inbound raft messages"}}},
		},
	})
	if want := "n2 does not hear a leader."; found[0].Title != want {
		t.Errorf("the first finding is %+v, want %q", found[0], want)
	}
}
