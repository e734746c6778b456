package story

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// script is a history whose reasons have no text at all.
type script struct {
	nodes   map[placement.NodeID]*placement.Node
	entries []*fsm.Entry
}

func newScript(nodes int) *script {
	s := &script{nodes: map[placement.NodeID]*placement.Node{}}
	for i := range nodes {
		id := placement.NodeID(fmt.Sprint("n", i))
		s.nodes[id] = &placement.Node{ID: id, Zone: "a", State: placement.NodeAlive}
	}
	return s
}

func (s *script) add(second int, d placement.Decision) *fsm.Entry {
	e := &fsm.Entry{Index: uint64(len(s.entries) + 1), Wall: time.Unix(int64(second), 0)}
	e.Records = []placement.Record{{Revision: placement.Revision(e.Index), Decision: d, Wall: e.Wall}}
	s.entries = append(s.entries, e)
	return e
}

// see changes the state of a node. It and n0 have had a copy of each of the chains.
func (s *script) see(second int, id placement.NodeID, state placement.NodeState, chains ...placement.ChainID) {
	why := placement.Reason{Name: placement.ReasonName(state)}
	e := s.add(second, placement.Decision{Kind: fsm.KindNode, To: id, Reason: why})
	e.Nodes = []fsm.Earlier[placement.NodeID, placement.Node]{{ID: id, Was: s.nodes[id]}}
	s.nodes[id] = &placement.Node{ID: id, Zone: "a", State: state}
	holders := []placement.Holder{{Node: id, Phase: placement.Ready}, {Node: "n0", Phase: placement.Ready}}
	for _, c := range chains {
		was := &placement.Chain{ID: c, Holders: holders}
		e.Chains = append(e.Chains, fsm.Earlier[placement.ChainID, placement.Chain]{ID: c, Was: was})
	}
}

func (s *script) expect(t *testing.T, want ...string) {
	t.Helper()
	v := *fsm.New().View()
	v.Nodes = placement.TableOf(s.nodes)
	v.Index = uint64(len(s.entries))
	walk := func(w fsm.Walk) {
		for _, e := range slices.Backward(s.entries) {
			if (w.Kind == 0 || e.Kinds()&w.Kind != 0) && !w.Entry(e) {
				return
			}
		}
	}
	var got []string
	for _, e := range Tell(&Input{View: &v, Walk: walk}).Episodes {
		got = append(got, join(e.Title, e.Detail))
		for _, effect := range e.Effects {
			got = append(got, "> "+effect.Title)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// A repair is told with the failure of the node that had the copy, but not once that node is back.
func TestCauseOfRepair(t *testing.T) {
	s := newScript(4)
	repair := placement.Decision{Kind: placement.KindAssign, Cause: placement.CauseRepair, Chain: "web", To: "n3"}
	s.see(10, "n1", placement.NodeSuspect, "web")
	s.see(20, "n2", placement.NodeSuspect)
	s.add(70, repair)
	s.see(80, "n1", placement.NodeAlive)
	s.add(90, repair)
	repair.Kind = placement.KindCallOff
	s.add(91, repair)
	s.expect(t, "web was to get a new copy; 1 called off; on n3", "n1 is back",
		"n2 stopped answering; no chain lost a copy",
		"n1 stopped answering; 1 chain lost a copy", "> web got a new copy")
}

// More decisions than are read get no exact number, and hide no failure. What that cost is not guessed.
func TestFlood(t *testing.T) {
	s := newScript(2)
	s.see(10, "n1", placement.NodeSuspect, "web")
	for i := range changesMax + 5 {
		id := placement.ChainID(fmt.Sprint("rooms-", i))
		s.add(20, placement.Decision{Kind: placement.KindGrant, Chain: id, To: "rooms:9"})
	}
	s.expect(t, "At least 20,000 chains of rooms got an owner; rooms:9", "n1 stopped answering")
}

// A rolling restart of a large cluster is one episode.
func TestRollingRestart(t *testing.T) {
	s := newScript(50)
	for i := range 6 {
		id := placement.NodeID(fmt.Sprint("n", i))
		s.see(60*i, id, placement.NodeSuspect)
		s.see(60*i+20, id, placement.NodeAlive)
	}
	s.expect(t, "6 machines of zone a were restarted, 1 at a time; each was back within 20 s")
}

// The first leader of a cluster may hand over before it has probed anybody. That is no outage.
func TestNoOutageWithoutLength(t *testing.T) {
	s := newScript(2)
	s.add(10, placement.Decision{})
	e := s.add(10, placement.Decision{Kind: fsm.KindLeader, To: "n1"})
	e.Term = 1
	e.Outage = &fsm.Outage{Until: e.Wall}
	s.expect(t, "n1 leads; term 0")
}

// The first leader is no event, but its successor names it.
func TestFirstLeader(t *testing.T) {
	s := newScript(2)
	s.add(0, placement.Decision{Kind: fsm.KindLeader, To: "n1", Reason: placement.Reason{Name: "founded"}})
	s.add(10, placement.Decision{Kind: fsm.KindLeader, To: "n2"})
	s.expect(t, "n2 leads; term 0, after n1")
}

// Conditions of workers and quarantines are told, and a caller's report is not taken for the cause of a grant.
func TestTroubledWorkers(t *testing.T) {
	s := newScript(1)
	condition := func(second int, kind placement.ConditionKind, why string) {
		reason := placement.Reason{Name: placement.ReasonName(kind), Detail: why}
		s.add(second, placement.Decision{Kind: fsm.KindWorkerCondition, To: "p:7", Reason: reason})
	}
	condition(100, placement.WorkerFailing, "exit status 1")
	condition(101, placement.WorkerUnreachable, "refused")
	s.add(102, placement.Decision{Kind: placement.KindGrant, Chain: "p-0", To: "p:8"})
	condition(103, placement.WorkerFailing, "")
	s.add(104, placement.Decision{Kind: fsm.KindQuarantine, Chain: "p-0", From: "p:8"})
	s.expect(t, "p-0 was quarantined", "Worker p:7 recovered", join("Worker p:7 could not be reached", "refused"),
		join("Worker p:7 kept failing", "exit status 1"), "> p-0 got an owner")
}
