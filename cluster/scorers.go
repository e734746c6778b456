package cluster

import (
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// scorerNames has the names of other nodes' scorers. The leader learns them from the answers to its
// probes, and passes them on with the next ones. So its successor knows which scorer it had.
type scorerNames struct {
	core
	leader   *leader.Loop
	registry *scheduler.Registry
	own      guard.Namer

	mu     sync.Mutex
	names  map[placement.NodeID]string
	report scoring.Report // of the leader
	told   time.Time      // when
}

func (s *scorerNames) ownName() string { return s.own.Name(s.registry) }

func (s *scorerNames) get(node placement.NodeID) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.names[node]
}

func (s *scorerNames) set(node placement.NodeID, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names == nil {
		s.names = map[placement.NodeID]string{}
	}
	s.names[node] = name
}

func (s *scorerNames) replace(names map[placement.NodeID]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names = names
}

// Scorers returns the name of each voter's scorer, as last heard. Voters that have not told theirs,
// such as those with an older build, are left out.
func (n *Node) Scorers() map[placement.NodeID]string { return n.scorers.ofVoters() }

func (s *scorerNames) ofVoters() map[placement.NodeID]string {
	names := map[placement.NodeID]string{}
	for _, server := range s.consensus.Servers() {
		if !server.Voter {
			continue
		}
		name := s.get(server.Node)
		if server.Node == s.id {
			name = s.ownName()
		}
		if name != "" {
			names[server.Node] = name
		}
	}
	return names
}

// reportLasts is how long a node shows what the leader has told it about the scorer.
const reportLasts = 10 * time.Second

// hear stores the report of a probe, which is nil if nothing is wrong.
func (s *scorerNames) hear(report *scoring.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report = scoring.Report{}
	if report != nil {
		s.report = *report
	}
	s.told = time.Now()
}

// ScorerReport returns what the leader has found wrong with its scorer lately.
func (n *Node) ScorerReport() scoring.Report { return n.scorers.faults() }

func (s *scorerNames) faults() scoring.Report {
	if r, leads := s.leader.ScorerReport(); leads {
		return r
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.told) > reportLasts {
		return scoring.Report{}
	}
	return s.report
}
