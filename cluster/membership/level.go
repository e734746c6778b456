package membership

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// levelRefusal is how the leaders of all builds begin to refuse a node whose level is too low.
const levelRefusal = "the cluster is at feature level %d,"

// refuseLevel refuses a node whose feature level is too low. The state machine does that too, but only
// after the raft configuration has changed.
func refuseLevel(view *fsm.View, a *fsm.Announce) error {
	if a.FeatureLevel >= view.FeatureLevel {
		return nil
	}
	detail := fmt.Sprintf(levelRefusal+" node %s supports up to %d; upgrade it",
		view.FeatureLevel, a.Node, a.FeatureLevel)
	return &rpc.RefusedError{Code: placement.Unsupported, Detail: detail}
}

// explainLimit replaces err if the cause of the refusal is this node's limit, and not its build.
func (m *Member) explainLimit(err error, refused *rpc.RefusedError) error {
	level := 0
	_, other := fmt.Sscanf(refused.Detail, levelRefusal, &level)
	if other != nil || m.cfg.FeatureLevelMax == 0 || level > fsm.Level {
		return err
	}
	return levelcap.TooLow(m.cfg.FeatureLevelMax, level)
}
