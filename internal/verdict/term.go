package verdict

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// OutageMin is the shortest time without a leader that the history mentions: three probes. An election is shorter.
const OutageMin = 3 * time.Second

// FirstEntry returns the operations of the first entry of a term. Without any, the entry still advances the time.
func FirstEntry(leader placement.NodeID, view *fsm.View, genesis fsm.Op) []fsm.Op {
	switch {
	case view.ClusterID == "":
		return []fsm.Op{genesis}
	case view.FeatureLevel >= feature.Audit:
		return []fsm.Op{reconcile.Op(fsm.NodeActor(leader), "elected", &fsm.Elected{Node: leader})}
	}
	return nil
}

// Outage returns the operation that adds the time before a term to the history, if nobody led for long. heard is
// when any voter last heard an earlier leader, or zero.
func Outage(leader placement.NodeID, heard, elected, now time.Time) []fsm.Op {
	if elected.Sub(heard) < OutageMin {
		return nil
	}
	outage := &fsm.RecordOutage{Node: leader, Ended: now.Sub(elected)}
	if !heard.IsZero() {
		outage.Began = now.Sub(heard)
	}
	return []fsm.Op{reconcile.Op(fsm.NodeActor(leader), "outage", outage)}
}

// RaiseLevel returns the change of the feature level that the servers allow, or nil (docs/internals/rules.md#s19).
func RaiseLevel(view *fsm.View, servers []Server) *fsm.RaiseLevel {
	level := commonLevel(fsm.Level, view, servers)
	if level <= view.FeatureLevel {
		return nil
	}
	return &fsm.RaiseLevel{Level: level}
}

// commonLevel returns the highest feature level, up to the given one, that the running
// process of every server, including standbys, supports. It returns 0 if a server is
// down, because that server may come back with an older build.
func commonLevel(level int, view *fsm.View, servers []Server) int {
	nodes := nodesByInstance(view)
	for _, s := range servers {
		n := nodes[s.Instance]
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

func nodesByInstance(view *fsm.View) map[string]*placement.Node {
	nodes := make(map[string]*placement.Node, view.Nodes.Len())
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		nodes[n.Instance] = n
		return true
	})
	return nodes
}
