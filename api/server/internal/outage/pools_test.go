package outage

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A worker must count as lost only if it says where it runs, and as safe only if nothing suggests otherwise.
func TestWorkersOfALoss(t *testing.T) {
	n1 := &placement.Node{ID: "n1", Zone: "a", Rack: "r1", Addresses: placement.Addresses{Node: "10.0.0.1:7400"}}
	v := &placement.View{Nodes: placement.TableOf(map[placement.NodeID]*placement.Node{"n1": n1, "n2": {}})}
	node := Loss{Nodes: []placement.NodeID{"n1"}}
	zone := Loss{Nodes: node.Nodes, Zones: []string{"a"}}
	rack := Loss{Nodes: node.Nodes, Racks: []string{"a/r1"}}
	label := func(key, value string) placement.Labels { return placement.Labels{{Key: key, Value: value}} }
	for _, c := range []struct {
		loss   Loss
		worker placement.Worker
		want   string
	}{
		{zone, placement.Worker{Zone: "a"}, "lost"},
		{zone, placement.Worker{Zone: "b"}, ""},
		{zone, placement.Worker{}, "has no zone"},
		{zone, placement.Worker{Labels: label("node", "n2")}, ""},
		{rack, placement.Worker{Zone: "a", Labels: label("rack", "r1")}, "lost"},
		{rack, placement.Worker{Zone: "b", Labels: label("rack", "r1")}, ""},
		{rack, placement.Worker{Zone: "a"}, "has no label rack"},
		{node, placement.Worker{Zone: "a"}, ""},
		{node, placement.Worker{Labels: label("node", "n1")}, "lost"},
		{node, placement.Worker{Name: "n1"}, "has the name of node n1"},
		{node, placement.Worker{Address: "10.0.0.1:80"}, "has the address of node n1"},
	} {
		got := c.loss.mayTake(v, &c.worker)
		if c.loss.takes(&c.worker) {
			got = "lost"
		}
		if got != c.want {
			t.Errorf("%+v in %+v: got %q, want %q", c.worker, c.loss, got, c.want)
		}
	}
}
