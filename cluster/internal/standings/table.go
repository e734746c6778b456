package standings

import (
	"fmt"
	"maps"
	"sync"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Table holds the replica status reports that a leader has received in its term. The zero value is empty.
type Table struct {
	mu    sync.RWMutex
	nodes map[placement.NodeID]*processReports
}

// processReports holds the reports from one process of a node.
type processReports struct {
	incarnation placement.Incarnation
	lastRequest uint64         // the highest Request.Number stored
	heardAt     placement.Time // when the last request arrived
	reports     map[placement.ChainID]*placement.Standing
}

// Hear stores the reports of a request. hasNews says whether they have changed in a way that the leader
// may act on. A request from any but the node's current process is an error.
func (t *Table) Hear(v *placement.View, now placement.Time, r Request) (_ Answer, hasNews bool, _ error) {
	if n := v.Node(r.Node); n == nil || n.Incarnation != r.Incarnation {
		return Answer{}, false, fmt.Errorf("process %d is not the present one of node %s", r.Incarnation, r.Node)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.nodes[r.Node]
	known := p != nil && p.incarnation == r.Incarnation
	switch {
	case known && r.Number <= p.lastRequest:
		return Answer{}, false, nil // a newer request has arrived, so nobody waits for the answer
	case r.After == 0:
		if t.nodes == nil {
			t.nodes = map[placement.NodeID]*processReports{}
		}
		maps.DeleteFunc(t.nodes, func(id placement.NodeID, _ *processReports) bool { return v.Node(id) == nil })
		p = &processReports{incarnation: r.Incarnation, reports: map[placement.ChainID]*placement.Standing{}}
		t.nodes[r.Node] = p
	case !known || p.lastRequest < r.After:
		return Answer{Missed: true}, false, nil
	}
	hasNews = now.Sub(p.heardAt) > placement.LagSmall // the node's reports were stale, and are fresh again
	p.lastRequest, p.heardAt = r.Number, now
	for i := range r.Copies {
		c := &r.Copies[i]
		if c.ID == "" {
			delete(p.reports, c.Chain)
			continue
		}
		s := c.toReport()
		hasNews = hasNews || isUrgentChange(p.reports[c.Chain], s)
		p.reports[c.Chain] = s
	}
	return Answer{}, hasNews, nil
}

// Empty reports whether no node has sent a request.
func (t *Table) Empty() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.nodes) == 0
}

// In returns a function that looks up status reports. It omits the reports of processes and databases that
// are not current in the view.
func (t *Table) In(v *placement.View) placement.Standings {
	return func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
		n, r := v.Node(node), v.Replication(chain)
		t.mu.RLock()
		defer t.mu.RUnlock()
		p := t.nodes[node]
		if n == nil || r == nil || p == nil || p.incarnation != n.Incarnation {
			return nil
		}
		stored := p.reports[chain]
		if stored == nil || stored.ID != r.ID {
			return nil
		}
		s := *stored
		s.Heard = p.heardAt
		return &s
	}
}
