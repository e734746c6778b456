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

// S38: a node has seen its copy in a recovered state, which then went on with other data under that id. The
// deletion of that chain says nothing about the copy.
func TestDeletionSparesADoubtedCopy(t *testing.T) {
	m := fsm.New()
	for _, op := range []fsm.Body{
		&fsm.Genesis{ClusterID: "c", Name: "test", Lineage: "recovered"},
		&fsm.RaiseLevel{Level: fsm.Level},
		fsm.NewAnnounce(&placement.Node{
			ID: "a", Instance: "i", Process: "p", Role: placement.RoleServer, FeatureLevel: fsm.Level,
		}),
		fsm.NewPutChain("db", placement.Spec{Desired: 1}),
		&fsm.DeleteChain{Chain: "db"},
	} {
		data, err := fsm.EncodeBatch(fsm.Batch{Ops: []fsm.Op{{Actor: "test", Reason: "test", Body: op}}})
		if err == nil {
			_, err = m.Apply(m.View().Index+1, 1, data)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	deleted := m.View()
	for _, doubted := range []bool{true, false} {
		earlier := *deleted
		earlier.Chains = placement.TableOf(map[placement.ChainID]*placement.Chain{
			"db": {ID: "db", Spec: &placement.Spec{Acks: new(0)}},
		})
		earlier.Owners = placement.TableOf(map[placement.ChainID]*placement.Owner{
			"db": {Replication: &placement.Replication{ID: "lost-2", Doubted: doubted}},
		})
		s := NewSet("a", []holder.Replica{{Chain: "db", ID: "lost-2"}})
		s.See(&earlier, deleted.Node("a").Incarnation)
		s.See(deleted, deleted.Node("a").Incarnation)
		if drop := s.copies[0].drop; drop == doubted {
			t.Errorf("the members were doubted: %t; the copy is dropped: %t", doubted, drop)
		}
	}
}
