package server

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// levelHeldBy returns the nodes whose --feature-level-max keeps the level from rising. A limit holds
// nothing back while no known build has a higher level.
func levelHeldBy(v *fsm.View) []string {
	highest := fsm.Level
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		highest = max(highest, n.FeatureLevel)
		return true
	})
	return levelcap.Below(&v.View, min(v.FeatureLevel+1, highest))
}

// checkRouteLevel refuses a route whose feature level the leader does not support. The receiving node checks
// that, because an older leader would only answer that the path does not exist.
func (s *Server) checkRouteLevel(rt *route) error {
	if rt.level == 0 {
		return nil
	}
	status := s.cfg.Leadership.Status()
	if status.Leader == nil || status.IsLeader {
		return nil
	}
	if n := s.cfg.State.View().Node(status.Leader.Node); n == nil || n.FeatureLevel >= rt.level {
		return nil
	}
	return s.requireLevel(rt.level, rt.pattern())
}
