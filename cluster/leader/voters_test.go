package leader

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// self is a Consensus that knows only the instance of its node.
type self string

func (self) View() *fsm.View         { return nil }
func (s self) Instance() string      { return string(s) }
func (self) AddressOf(string) string { return "" }

// A dead voter in maintenance must not count as dead, so that no standby takes its vote. When
// its maintenance ends without it, it counts as dead from then on.
func TestVoterInMaintenance(t *testing.T) {
	at := func(d time.Duration) placement.Time { return placement.Time(d) }
	l := &leadership{Config: &Config{Consensus: self("a")}, clock: newClock(func() time.Duration { return 0 }, 0)}
	l.leader = reconcile.New(reconcile.Config{Clock: l.clock.readSteady})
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
		seen := seenServers{map[string]placement.NodeID{}, map[string]placement.Time{}}
		seen.removalReason("i-1", c.votes, 1, time.Hour)
		if got := seen.removalReason("i-1", c.votes, placement.Time(1).Add(c.after), time.Hour); got != c.want {
			t.Errorf("votes %v, after %v: got %q, want %q", c.votes, c.after, got, c.want)
		}
	}
}
