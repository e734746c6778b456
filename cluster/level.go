package cluster

import (
	"cmp"
	"fmt"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// featureLevel returns the highest feature level that the node announces.
func (c Config) featureLevel() int { return cmp.Or(c.FeatureLevelMax, fsm.Level) }

// validateLevel checks FeatureLevelMax, and refuses settings that need a higher feature level.
func (c Config) validateLevel() error {
	level := c.featureLevel()
	_, marked := c.Capabilities.Get(levelcap.Capability)
	const needs = "feature-level-max: %d is too low for %s, which needs feature level %d"
	switch {
	case level < feature.Base || level > fsm.Level:
		return fmt.Errorf("feature-level-max: %d is not within 1..%d, the levels of this build", level, fsm.Level)
	case marked:
		return fmt.Errorf("capability: %s is reserved: use --feature-level-max", levelcap.Capability)
	case c.FeatureLevelMax != 0 && len(c.Capabilities) >= placement.CapabilitiesMax:
		return fmt.Errorf("feature-level-max: it takes one of a node's %d capabilities: remove another one",
			placement.CapabilitiesMax)
	case c.Adapter != nil && level < placement.ReplicationLevel:
		return fmt.Errorf(needs, level, "an adapter", placement.ReplicationLevel)
	case c.NonVoter && level < placement.ConditionsLevel:
		return fmt.Errorf(needs, level, "a node that never votes", placement.ConditionsLevel)
	}
	return nil
}

// checkStoredLevel returns an error if the stored state is already above FeatureLevelMax. It needs no leader.
func (c Config) checkStoredLevel(raft *consensus.Runtime) error {
	limit := c.FeatureLevelMax
	if limit == 0 {
		return nil
	}
	level, err := raft.StoredLevel()
	if err != nil {
		return err
	}
	if level > limit {
		return levelcap.TooLow(limit, level)
	}
	c.warnOfInactiveSettings(limit)
	return nil
}

// warnOfInactiveSettings logs the settings that have no effect because they need a feature level above the
// given limit.
func (c Config) warnOfInactiveSettings(limit int) {
	for _, s := range []struct {
		name  string
		given bool
		level int
	}{
		{"service", c.canOwn(), feature.Owners},
		{"rack", c.Rack != "", placement.GoalsLevel},
		{"resource", len(c.Resources) > 0, placement.GoalsLevel},
		{"load-capacity", c.LoadCapacity != 0, placement.GoalsLevel},
		{"service-check", c.ServiceCheck != "", placement.ConditionsLevel},
	} {
		if s.given && limit < s.level {
			c.Logger.Warn("a setting has no effect while --feature-level-max holds the level",
				"setting", s.name, "limit", limit, "needed", s.level)
		}
	}
}
