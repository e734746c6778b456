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
	m := newMachine(t, "recovered")
	apply(t, m, fsm.NewPutChain("db", placement.Spec{Desired: 1}))
	deleted := apply(t, m, &fsm.DeleteChain{Chain: "db"})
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

// S38: a removed node returns with earlier data of a database, which the state lists as an orphan. The deletion of the
// database keeps no version of that data, so it must not erase it. Data that nobody has listed goes with its chain.
func TestDeletionSparesAListedOrphan(t *testing.T) {
	const lineage = "lineage"
	earlier := holder.Replica{Chain: "db", ID: lineage + "-1"}
	for _, isListed := range []bool{true, false} {
		m := newMachine(t, lineage)
		v := apply(t, m, fsm.NewPutChain("db", placement.Spec{Desired: 1, Owned: true, Acks: new(0)}))
		process := v.Node("a").Incarnation
		running := NewSet("a", []holder.Replica{earlier})
		running.See(v, process)
		if isListed {
			report, _ := running.Report()
			apply(t, m, (*fsm.Report)(&report))
		}

		v = apply(t, m, &fsm.DeleteChain{Chain: "db"})
		restarted := NewSet("a", []holder.Replica{earlier})
		for name, s := range map[string]*Set{"running": running, "restarted": restarted} {
			s.See(v, process)
			if drop := s.copies[0].drop; drop == isListed {
				t.Errorf("the copy was listed: %t; the %s process drops it: %t", isListed, name, drop)
			}
		}

		if isListed {
			running.See(apply(t, m, &fsm.PurgeOrphan{Node: "a", Chain: "db"}), process)
			if !running.copies[0].drop {
				t.Error("the orphan stays after its purge")
			}
		}
	}
}

// newMachine returns the state machine of a new cluster, whose only node is a.
func newMachine(t *testing.T, lineage string) *fsm.Machine {
	t.Helper()
	m := fsm.New()
	apply(t, m, &fsm.Genesis{ClusterID: "c", Name: "test", Lineage: lineage})
	apply(t, m, &fsm.RaiseLevel{Level: fsm.Level})
	apply(t, m, fsm.NewAnnounce(&placement.Node{
		ID: "a", Instance: "i", Process: "p", Role: placement.RoleServer, FeatureLevel: fsm.Level,
		Capabilities: placement.Capabilities{{Key: placement.CapabilityAdapter, Text: "yes"}},
	}))
	return m
}

// apply commits an operation, and returns the new state.
func apply(t *testing.T, m *fsm.Machine, op fsm.Body) *fsm.View {
	t.Helper()
	data, err := fsm.EncodeBatch(fsm.Batch{Ops: []fsm.Op{{Actor: "test", Reason: "test", Body: op}}})
	if err == nil {
		_, err = m.Apply(m.View().Index+1, 1, data)
	}
	if err != nil {
		t.Fatal(err)
	}
	return m.View()
}
