package leader

import (
	"context"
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
func (e *examiner) linkConditions(view *fsm.View) (ops []fsm.Op) {
	r, valid := &e.linkReports, reportsMissed*links.Every(view.Nodes.Len())
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.latest, func(_ string, report linkReport) bool { return time.Since(report.at) > valid })
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		report, known := r.latest[n.Instance]
		if seen := e.nodes[n.ID]; !known && seen != nil && seen.pings.answered >= pingsMin {
			report.Calls = "no calls get through between it and the leader in either direction (TCP), " +
				"although it answers gossip (UDP) at " + n.Addresses.Node
		}
		if known || time.Since(e.term.Elected) > valid {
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

// pingIfSilent pings a node once a second while its probes get no answer, unless the cause is known.
func (e *examiner) pingIfSilent(ctx context.Context, n *placement.Node, r *readings) {
	if e.Ping == nil || !r.silent || n.Condition(placement.ConditionCertificate) != nil {
		r.pings.answered = 0
		return
	}
	if time.Since(r.pings.sent) < echoEvery {
		return
	}
	r.pings.sent = time.Now()
	e.inFlight.Go(func() {
		record := func() { r.pings.answered = 0 }
		if e.Ping(ctx, string(n.ID), n.Addresses.Node) {
			record = func() { r.pings.answered++ }
		}
		select {
		case e.results <- record:
		case <-ctx.Done():
		}
	})
}

// connected reports whether raft and calls work for a node, as a vote or leadership requires.
func connected(n *placement.Node) bool {
	return n.Condition(placement.ConditionRaft) == nil && n.Condition(placement.ConditionCalls) == nil
}

// replies reports whether a node has answered its last probe, if only with an error. A process that
// cannot call the leader to announce itself does so, and stays dead.
func (t *leadership) replies(n *placement.Node) bool {
	last := t.leader.Probes.Of(n)
	return last.Seen && !last.Silent
}
