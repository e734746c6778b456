package standings

import (
	"fmt"
	"maps"
	"sync"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Table has what a leader has heard in its term. The zero value is empty.
type Table struct {
	mu    sync.RWMutex
	nodes map[placement.NodeID]*process
}

// process is what one process of a node has said.
type process struct {
	incarnation placement.Incarnation
	number      uint64         // of its last request
	heard       placement.Time // when that arrived
	copies      map[placement.ChainID]*placement.Standing
}

// Hear stores a request that arrives at now. It reports whether the leader may act on it. Only the present
// process of a node is heard.
func (t *Table) Hear(v *placement.View, now placement.Time, r Request) (_ Answer, hasNews bool, _ error) {
	if n := v.Node(r.Node); n == nil || n.Incarnation != r.Incarnation {
		return Answer{}, false, fmt.Errorf("process %d is not the present one of node %s", r.Incarnation, r.Node)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.nodes[r.Node]
	known := p != nil && p.incarnation == r.Incarnation
	switch {
	case known && r.Number <= p.number:
		return Answer{}, false, nil // it was overtaken, so nobody waits for the answer
	case r.After == 0:
		if t.nodes == nil {
			t.nodes = map[placement.NodeID]*process{}
		}
		maps.DeleteFunc(t.nodes, func(id placement.NodeID, _ *process) bool { return v.Node(id) == nil })
		p = &process{incarnation: r.Incarnation, copies: map[placement.ChainID]*placement.Standing{}}
		t.nodes[r.Node] = p
	case !known || p.number < r.After:
		return Answer{Missed: true}, false, nil
	}
	hasNews = now.Sub(p.heard) > placement.LagSmall // its standings count again
	p.number, p.heard = r.Number, now
	for i := range r.Copies {
		c := &r.Copies[i]
		if c.ID == "" {
			delete(p.copies, c.Chain)
			continue
		}
		s := c.standing()
		hasNews = hasNews || news(p.copies[c.Chain], s)
		p.copies[c.Chain] = s
	}
	return Answer{}, hasNews, nil
}

// Empty reports whether no node has said anything.
func (t *Table) Empty() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.nodes) == 0
}

// In returns the standings of the processes and chains of a state.
func (t *Table) In(v *placement.View) placement.Standings {
	return func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
		n, r := v.Node(node), v.Replication(chain)
		t.mu.RLock()
		defer t.mu.RUnlock()
		p := t.nodes[node]
		if n == nil || r == nil || p == nil || p.incarnation != n.Incarnation {
			return nil
		}
		stored := p.copies[chain]
		if stored == nil || stored.ID != r.ID {
			return nil
		}
		s := *stored
		s.Heard = p.heard
		return &s
	}
}
