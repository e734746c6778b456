package reconcile

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The leader waits only for an owner whose report is old. One that has reported lately counts at once.
func TestOnlyOldLoadsAreAwaited(t *testing.T) {
	granted := placement.Time(time.Hour)
	reports := nodeLoads{"old": {at: granted.Add(-time.Minute)}, "recent": {at: granted.Add(-10 * time.Second)}}
	for node, want := range map[placement.NodeID]bool{"old": true, "recent": false, "silent": false} {
		if got := reports.awaits(&placement.Owner{Node: node, Since: granted}, granted); got != want {
			t.Errorf("the %s node is awaited: %v", node, got)
		}
	}
}
