package steps

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// R10: a copy that is discarded, but older than an operator's grant, asks to be kept. If the same report
// called it dropped, the state would ignore that request for ever.
func TestLeftBehindCopyIsNotReportedDropped(t *testing.T) {
	s := NewSet("a", []holder.Replica{{Chain: "db", ID: "lineage-5"}})
	s.view = fsm.New().View()
	s.current = true
	s.tasks.Discard = []placement.Discard{{Chain: "db", Epoch: 5}}
	r := &placement.Replication{Lossy: &placement.LossyGrant{Token: 20}}
	c := s.copies[0]
	c.facts = facts{listed: true, current: true, drop: true, keepsData: true}
	c.owner = &placement.Owner{Node: "b", Token: 20, Replication: r}
	c.last.Role = holder.RoleSealed
	c.state = holder.CopyState{Role: holder.RoleSealed, Position: &placement.Position{Token: 10, Offset: 1}}
	if report, _ := s.Report(); len(report.Items) != 1 || !report.Items[0].LeftBehind {
		t.Fatalf("the report has %+v", report.Items)
	}
}
