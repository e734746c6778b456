package lessor_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// O4: a new leader counts the lease of an unreachable node from the time in the state, but not after a recovery.
func TestExpiryOfUnreachableNode(t *testing.T) {
	c := simcluster.New()
	c.Clock = placement.Time(time.Hour)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	do := func(body fsm.Body) { must(c.Do(fsm.Op{Actor: "test", Reason: "test", Body: body})) }
	do(&fsm.Genesis{ClusterID: "c", Name: "c", Lineage: "l"})
	do(&fsm.RaiseLevel{Level: fsm.Level})
	do(&fsm.Announce{Node: "n1", Instance: "n1", Process: "1", Role: placement.RoleServer, FeatureLevel: fsm.Level})
	must(c.Do(c.Report("n1", true, nil)...))
	process := c.Machine.View().Node("n1").Incarnation
	do(&fsm.Observe{Node: "n1", Incarnation: process, State: placement.NodeSuspect})

	leases := lessor.New(lessor.Config{Unreachable: func(*placement.Node) bool { return true }})
	elected := c.Clock.Add(time.Minute)
	lease := placement.Lease{Node: "n1"}
	if end := lessor.EndOf(leases, c.Machine.View(), process, lease, elected); end > elected {
		t.Errorf("after an election, the leader waits for another %v", end.Sub(elected))
	}

	var saved, recovered bytes.Buffer
	survivor := *c.Machine.View()
	must(survivor.WriteTo(&saved))
	survivor.ClusterID = "recovered"
	must(nil, fsm.Rewrite(&saved, &survivor, "next", &recovered))
	must(nil, c.Machine.Restore(&recovered))
	view := c.Machine.View()
	if end := lessor.EndOf(leases, view, process, lease, elected); end < elected.Add(view.LeaseMax) {
		t.Errorf("after a recovery, the leader waits for only %v", end.Sub(elected))
	}
}
