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

// scorerNames tracks which scorer each node runs. The leader learns the names from the answers to its
// probes, and sends the voters' names with later probes. So a new leader knows which scorer the previous
// leader used.
type scorerNames struct {
	core
	leader   *leader.Loop
	registry *scheduler.Registry
	ownNamer guard.Namer

	mu          sync.Mutex
	names       map[placement.NodeID]string
	faultReport scoring.Report // the faults of the leader's scorer, from the last probe
	reportedAt  time.Time      // when that probe arrived
}

func (s *scorerNames) ownName() string { return s.ownNamer.Name(s.registry) }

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

// Scorers returns the name of each voter's scorer, as last heard. Voters that have not reported a name,
// such as those with an older build, are left out.
func (n *Node) Scorers() map[placement.NodeID]string { return n.scorers.namesOfVoters() }

func (s *scorerNames) namesOfVoters() map[placement.NodeID]string {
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

// scorerReportTTL is how long a follower keeps reporting the scorer faults from the leader's last probe.
const scorerReportTTL = 10 * time.Second

// storeReport stores the scorer faults that the leader's probe has reported. report is nil if there are none.
func (s *scorerNames) storeReport(report *scoring.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faultReport = scoring.Report{}
	if report != nil {
		s.faultReport = *report
	}
	s.reportedAt = time.Now()
}

// ScorerReport returns what the leader has found wrong with its scorer lately.
func (n *Node) ScorerReport() scoring.Report { return n.scorers.faults() }

func (s *scorerNames) faults() scoring.Report {
	if r, leads := s.leader.ScorerReport(); leads {
		return r
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.reportedAt) > scorerReportTTL {
		return scoring.Report{}
	}
	return s.faultReport
}
