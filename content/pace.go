package content

import (
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A transfer is late if it takes slowFactor times as long as with the fastest other node, but never
// before the minimums.
const (
	slowFactor = 3
	latencyMin = 50 * time.Millisecond
	latencyMax = time.Second
	chunkMin   = 16 * time.Millisecond // 16 MB/s
	lateMax    = 10 * time.Second      // for any size
	// bufferedChunks may be in sockets and in the page cache, where their progress is invisible.
	bufferedChunks = 64
)

// How long a node is avoided after it has been overtaken, and how long no PUT goes to its outdated
// copies after one has waited for it in vain. Measurements expire with the latter.
const (
	avoidFor = 10 * time.Second
	skipFor  = 30 * time.Second
)

// speeds remembers how the recent transfers of this node went. It is safe for concurrent use.
type speeds struct {
	mu    sync.Mutex
	nodes map[placement.NodeID]*speed
}

// speed is what is known about one node.
type speed struct {
	limits               // moving averages; 0 = unknown
	updated    time.Time // of any field
	avoidUntil time.Time
	skipUntil  time.Time
}

// limits are the times of a transfer.
type limits struct {
	latency time.Duration // to store a content of at most one chunk
	chunk   time.Duration // per chunk of a larger one
}

// update changes the entry of a node, and removes those that have expired.
func (s *speeds) update(node placement.NodeID, change func(*speed)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, e := range s.nodes {
		if time.Since(e.updated) > skipFor {
			delete(s.nodes, id)
		}
	}
	if s.nodes[node] == nil {
		s.nodes[node] = &speed{}
	}
	s.nodes[node].updated = time.Now()
	change(s.nodes[node])
}

// measured records how long a node was busy with size bytes. If it has not stored them, that is
// only a lower bound.
func (s *speeds) measured(node placement.NodeID, size int64, busy time.Duration, stored bool) {
	s.update(node, func(e *speed) {
		average := &e.latency
		if size > chunkBytes {
			average, busy = &e.chunk, busy/time.Duration(size/chunkBytes)
		}
		switch {
		case *average == 0:
			*average = busy
		case stored || busy > *average:
			*average += (busy - *average) / 4
		}
	})
}

// avoid makes a node the last choice for a while, or ends that.
func (s *speeds) avoid(node placement.NodeID, d time.Duration) {
	s.update(node, func(e *speed) { e.avoidUntil = time.Now().Add(d) })
}

// skip records that a PUT has waited in vain for an outdated copy on a node.
func (s *speeds) skip(node placement.NodeID) {
	s.update(node, func(e *speed) { e.skipUntil = time.Now().Add(skipFor) })
}

// judge reports whether a node is avoided, and whether its outdated copies are skipped.
func (s *speeds) judge(node placement.NodeID) (avoided, skipped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, now := s.nodes[node], time.Now()
	return e != nil && now.Before(e.avoidUntil), e != nil && now.Before(e.skipUntil)
}

// limitsFor returns after which times a transfer to node is late. The node's own times do not
// count, since it may always have been slow. Nor do those of self, which needs no network.
func (s *speeds) limitsFor(node, self placement.NodeID) limits {
	s.mu.Lock()
	defer s.mu.Unlock()
	least := func(a, b time.Duration) time.Duration {
		if a == 0 || b == 0 {
			return a + b
		}
		return min(a, b)
	}
	var best limits
	for id, e := range s.nodes {
		if id != node && id != self && time.Since(e.updated) <= skipFor {
			best = limits{least(best.latency, e.latency), least(best.chunk, e.chunk)}
		}
	}
	return limits{min(max(slowFactor*best.latency, latencyMin), latencyMax), max(slowFactor*best.chunk, chunkMin)}
}

// allowance returns how far a transfer of size bytes may fall behind. It grows with the size,
// because so does the cost of sending the content once more.
func (l limits) allowance(size int64) time.Duration {
	chunks := size / chunkBytes
	return min(l.latency+l.chunk*time.Duration(max(min(chunks, bufferedChunks), chunks/8)), lateMax)
}

// slow reports whether a node should be asked only after the others.
func (c *Service) slow(node placement.NodeID) bool {
	avoided, _ := c.speeds.judge(node)
	n := c.node.View().Node(node)
	return avoided || n != nil && n.Slow()
}
