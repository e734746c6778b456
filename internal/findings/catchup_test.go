package findings

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// A node that catches up must be a notice with its progress, and one that cannot a warning with the rates.
func TestNodesBehind(t *testing.T) {
	r := &report{Input: &Input{Status: &api.ClusterStatus{CatchingUp: []api.CatchUp{
		{Node: "n2", EntriesBehind: 1200, Snapshots: 1, SnapshotBytes: 4 << 20, ReceivedBytes: 1 << 20},
		{Node: "n3", EntriesBehind: 90, SendBytesPerSecond: 500, WriteBytesPerSecond: 900, TooSlow: true},
		{Node: "n4", EntriesBehind: 50, NoSnapshot: true},
	}}}}
	r.nodesBehind()
	for i, want := range []string{
		"notice node-catching-up It has 1.0 MiB of a snapshot of 4.0 MiB, which is 1,200 entries behind.",
		"warning node-cannot-catch-up It is 90 entries behind. It gets 500 B/s, and the log grows by 900 B/s.",
		"warning node-cannot-catch-up It is 50 entries behind.",
	} {
		if f := r.found[i]; join(f.Severity, f.Kind, f.Cause) != want {
			t.Errorf("got %+v, want %s", f, want)
		}
	}
}
