package verdict

import (
	"maps"
	"slices"
	"sync"
	"time"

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

// Report records which channels of an instance fail. Any goroutine may call it.
func (e *Examiner) Report(instance string, faults rpc.LinkFaults) {
	r := &e.reports
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil {
		r.latest = map[string]linkReport{}
	}
	r.latest[instance] = linkReport{faults, e.cfg.Now()}
}

// linkConditions returns the operations that make the conditions of the nodes match their reports.
func (e *Examiner) linkConditions(view *fsm.View) (ops []fsm.Op) {
	r, valid := &e.reports, reportsMissed*e.cfg.ReportEvery(view.Nodes.Len())
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.latest, func(_ string, report linkReport) bool { return e.since(report.at) > valid })
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		report, known := r.latest[n.Instance]
		if seen := e.nodes[n.ID]; !known && seen != nil && seen.pings.answered >= pingsMin {
			report.Calls = "no calls get through between it and the leader in either direction (TCP), " +
				"although it answers gossip (UDP) at " + n.Addresses.Node
		}
		if known || e.since(e.cfg.Elected) > valid {
			ops = append(ops, slices.Concat(
				e.condition(view, n, placement.ConditionGossip, report.Gossip),
				e.condition(view, n, placement.ConditionRaft, report.Raft),
				e.condition(view, n, placement.ConditionCalls, report.Calls))...)
		}
		return true
	})
	return ops
}

// pingsMin is how many gossip packets in a row a node must answer while its probes get no answer.
const pingsMin = 5

// pings shows that a node runs, although it cannot report anything.
type pings struct {
	sent     time.Time
	answered int // in a row
}

// Ping is a gossip packet that the leader must send. Done is told whether the node has answered.
type Ping struct {
	Node *placement.Node
	Done func(answered bool)
}

// pingIfSilent pings a node once a second while its probes get no answer, unless the cause is known.
func (e *Examiner) pingIfSilent(n *placement.Node, r *readings) []Ping {
	if !r.silent || n.Condition(placement.ConditionCertificate) != nil {
		r.pings.answered = 0
		return nil
	}
	if e.since(r.pings.sent) < echoEvery {
		return nil
	}
	r.pings.sent = e.cfg.Now()
	return []Ping{{n, r.pings.record}}
}

func (p *pings) record(answered bool) {
	p.answered++
	if !answered {
		p.answered = 0
	}
}

// connected reports whether raft and calls work for a node, as a vote or leadership requires.
func connected(n *placement.Node) bool {
	return n.Condition(placement.ConditionRaft) == nil && n.Condition(placement.ConditionCalls) == nil
}

// replies reports whether a node has answered its last probe, if only with an error. A process that
// cannot call the leader to announce itself does so, and stays dead.
func (e *Examiner) replies(n *placement.Node) bool {
	last := e.cfg.Probes.Of(n)
	return last.Seen && !last.Silent
}
