package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// workerNameScorer lets a [Simple] choose among the workers of a pool by their names.
type workerNameScorer struct {
	Simple
	view     *placement.View
	sessions map[NodeID][]NodeID // the sessions of each worker name; workers may share a name
}

// withWorkerNames wraps the scorer in [workerNameScorer] if the view shows a pool with workers. Otherwise it
// returns the scorer unchanged.
func withWorkerNames(s Simple, view *placement.View) Simple {
	var sessions map[NodeID][]NodeID
	view.Nodes.Ascend("", func(id NodeID, n *placement.Node) bool {
		if _, _, isWorker := placement.ParseWorkerNode(id); !isWorker {
			return false
		}
		if sessions == nil {
			sessions = map[NodeID][]NodeID{}
		}
		if name := NodeID(n.Name()); name != "" {
			sessions[name] = append(sessions[name], id)
		}
		return true
	})
	if sessions == nil {
		return s
	}
	return workerNameScorer{s, view, sessions}
}

// BestAlternative translates between sessions and worker names. It excludes a name if all sessions with that name
// are excluded. If the scorer answers with a name, it returns a session with that name.
func (s workerNameScorer) BestAlternative(chain ChainID, exclude []NodeID) (NodeID, float64, bool) {
	excluded := make(map[NodeID]bool, len(exclude))
	for _, id := range exclude {
		excluded[id] = true
	}
	left := func(id NodeID) bool { return !excluded[id] }
	both := exclude
	for _, id := range exclude {
		if n := s.view.Node(id); n != nil {
			name := NodeID(n.Name())
			if all := s.sessions[name]; len(all) > 0 && all[0] == id && !slices.ContainsFunc(all, left) {
				both = append(both, name)
			}
		}
	}
	node, score, ok := s.Simple.BestAlternative(chain, both)
	if all := s.sessions[node]; len(all) > 0 {
		node = all[max(slices.IndexFunc(all, left), 0)]
	}
	return node, score, ok
}
