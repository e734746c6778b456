package leader

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/internal/links"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// reportsMissed is after how many checks without a report a node is just down.
const reportsMissed = 10

// linkReports holds what the nodes have said about their links in one term. A report arrives in a
// node's call or in its answer to an echo, so either direction is enough.
type linkReports struct {
	mu     sync.Mutex
	latest map[string]linkReport // by instance
}

type linkReport struct {
	rpc.LinkFaults
	at time.Time
}

// ReportLinks records which channels of an instance fail. It does nothing unless this node leads.
func (l *Loop) ReportLinks(instance string, faults rpc.LinkFaults) {
	if t := l.current.Load(); t != nil {
		t.linkReports.add(instance, faults)
	}
}

func (r *linkReports) add(instance string, faults rpc.LinkFaults) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil {
		r.latest = map[string]linkReport{}
	}
	r.latest[instance] = linkReport{faults, time.Now()}
}

// linkConditions returns the operations that make the conditions of the nodes match their reports.
func (t *leadership) linkConditions(view *fsm.View) (ops []fsm.Op) {
	r, valid := &t.linkReports, reportsMissed*links.Every(view.Nodes.Len())
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.latest, func(_ string, report linkReport) bool { return time.Since(report.at) > valid })
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		report, known := r.latest[n.Instance]
		if known || time.Since(t.term.Elected) > valid {
			ops = append(ops, slices.Concat(
				t.condition(view, n, placement.ConditionGossip, report.Gossip),
				t.condition(view, n, placement.ConditionRaft, report.Raft),
				t.condition(view, n, placement.ConditionCalls, report.Calls))...)
		}
		return true
	})
	return ops
}

// connected reports whether raft and calls work for a node, as a vote or leadership requires.
func connected(n *placement.Node) bool {
	return n.Condition(placement.ConditionRaft) == nil && n.Condition(placement.ConditionCalls) == nil
}

// replies reports whether a node has answered its last probe, if only with an error. A process that
// cannot call the leader to announce itself does so, and stays dead.
func (t *leadership) replies(n *placement.Node) bool {
	_, clamps := t.clock.readClamps()
	last := t.health.of(n.ID, n.Incarnation, clamps)
	return last.seen && !last.silent
}
