package leader

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// RaiseLevel raises the feature level to what every server supports (docs/internals/rules.md#s19),
// if this node still leads in that term. The caller must hold the term's lock, so that no
// server with an older build can join concurrently.
func (l *Loop) RaiseLevel(ctx context.Context, locked *consensus.Term) {
	if t := l.current.Load(); t != nil && t.term == locked {
		t.raiseLevel(ctx)
	}
}

func (t *leadership) raiseLevel(ctx context.Context) {
	view := t.Consensus.View()
	level := commonLevel(fsm.Level, view, t.term.Servers())
	if level <= view.FeatureLevel {
		return
	}
	t.Logger.Info("every server supports a higher feature level: raising it", "from", view.FeatureLevel, "to", level)
	op := t.operation("every server supports it", &fsm.RaiseLevel{Level: level})
	proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	results, err := t.term.Propose(proposing, t.term.Fence(view), op)
	if err != nil || !results[0].OK() {
		t.Logger.Info("cannot raise the feature level", "error", err, "results", results)
	}
}

// commonLevel returns the highest feature level, up to the given one, that the running
// process of every server, including standbys, supports. It returns 0 if a server is
// down, because that server may come back with an older build.
func commonLevel(level int, view *fsm.View, servers []raft.Server) int {
	nodes := consensus.NodesByInstance(view)
	for _, s := range servers {
		n := nodes[string(s.ID)]
		if n == nil || n.State != placement.NodeAlive {
			return 0
		}
		level = min(level, n.FeatureLevel)
	}
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if levelcap.Limits(n) { // also if it has been dead for so long that raft has dropped it
			level = min(level, n.FeatureLevel)
		}
		return true
	})
	return level
}
