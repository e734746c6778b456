package verdict

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A dead voter in maintenance must not count as dead, so that no standby takes its vote. When
// its maintenance ends without it, it counts as dead from then on.
func TestVoterInMaintenance(t *testing.T) {
	at := func(d time.Duration) placement.Time { return placement.Time(d) }
	clock := func() (now, steady placement.Time) { return 0, 0 }
	l := NewVoters("a", 0, reconcile.New(reconcile.Config{Clock: clock}).Probes)
	for _, c := range []struct {
		name string
		node placement.Node
		want time.Duration
	}{
		{"dead", placement.Node{Unreachable: at(time.Minute)}, 9 * time.Minute},
		{"in maintenance", placement.Node{Unreachable: at(time.Minute), Absence: &placement.Absence{}}, 0},
		{"not back in time", placement.Node{Unreachable: at(8 * time.Minute)}, 2 * time.Minute},
	} {
		c.node.State, c.node.Since = placement.NodeDead, at(time.Minute)
		var s voters.Server
		if l.assess(&s, &c.node, at(10*time.Minute)); s.DeadFor != c.want {
			t.Errorf("%s: dead for %v, want %v", c.name, s.DeadFor, c.want)
		}
	}
}

// If the leader fails while a server joins, the server may stay in the raft configuration
// without a node in the state. It must soon be removed, because the feature level cannot rise
// until then. A voter of the first configuration may still start.
func TestServerThatNeverJoinedIsRemoved(t *testing.T) {
	for _, c := range []struct {
		votes bool
		after time.Duration
		want  string
	}{
		{false, stabilization - 1, ""},
		{false, stabilization, "it never announced itself"},
		{true, stabilization, ""},
		{true, time.Hour, "it never announced itself"},
	} {
		seen := NewVoters("a", 0, nil)
		seen.removalReason("i-1", c.votes, 1, time.Hour)
		if got := seen.removalReason("i-1", c.votes, placement.Time(1).Add(c.after), time.Hour); got != c.want {
			t.Errorf("votes %v, after %v: got %q, want %q", c.votes, c.after, got, c.want)
		}
	}
}
