package verdict

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The leader counts the voters itself, because a node of 0.5.0 asks for a hand-over among any number of them.
func TestHandOverNeedsThreeVoters(t *testing.T) {
	for count, want := range map[int]bool{1: false, 2: false, 3: true} {
		nodes := map[placement.NodeID]*placement.Node{}
		var servers []Server
		for i, id := range []placement.NodeID{"a", "b", "c", "d"} {
			nodes[id] = &placement.Node{ID: id, Instance: string(id), State: placement.NodeAlive}
			servers = append(servers, Server{Instance: string(id), Votes: i < count})
		}
		view := &fsm.View{View: placement.View{Nodes: placement.TableOf(nodes), Config: placement.DefaultConfig()}}
		clock := func() (now, steady placement.Time) { return 0, 0 }
		rules := NewVoters("a", count, reconcile.New(reconcile.Config{Clock: clock}).Probes)
		changes, wait := rules.HandOver(view, servers, servers[count-1].Instance, placement.Time(time.Minute))
		if tries := len(changes) > 0 || wait; tries != want {
			t.Errorf("%d voters: tries a hand-over: %t, want %t; changes: %v", count, tries, want, changes)
		}
	}
}
