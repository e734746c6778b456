package membership

import (
	"errors"
	"fmt"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// levelRefusalFormat starts the error text for a node whose feature level is too low. Older leaders send no
// [rpc.JoinAnswer.LevelNeeded], so the node parses the cluster's level from this text.
const levelRefusalFormat = "the cluster is at feature level %d,"

// levelError is the refusal of a node whose feature level is below that of the cluster.
type levelError struct {
	level   int
	refused *rpc.RefusedError
}

func (e *levelError) Error() string { return e.refused.Error() }
func (e *levelError) Unwrap() error { return e.refused }

// refuseLevel returns the error for a node that does not support the cluster's feature level.
func refuseLevel(level int, a *fsm.Announce) error {
	detail := fmt.Sprintf(levelRefusalFormat+" node %s supports up to %d; upgrade it", level, a.Node, a.FeatureLevel)
	return &levelError{level, &rpc.RefusedError{Code: placement.Unsupported, Detail: detail}}
}

// checkLevel turns an answer that refuses this node's level into an error.
func (m *Member) checkLevel(answer rpc.JoinAnswer, err error) (rpc.JoinAnswer, error) {
	if err != nil || answer.LevelNeeded == 0 {
		return answer, err
	}
	return rpc.JoinAnswer{}, refuseLevel(answer.LevelNeeded, new(m.announcement()))
}

// explainLevelLimit returns an error that names --feature-level-max if that setting, and not an old build, is
// why the cluster has refused this node. Otherwise it returns err.
func (m *Member) explainLevelLimit(err error, refused *rpc.RefusedError) error {
	level := 0
	if low, ok := errors.AsType[*levelError](err); ok {
		level = low.level
	} else if _, other := fmt.Sscanf(refused.Detail, levelRefusalFormat, &level); other != nil {
		return err
	}
	if m.cfg.FeatureLevelMax == 0 || level > fsm.Level {
		return err
	}
	return levelcap.TooLow(m.cfg.FeatureLevelMax, level)
}
