package clustercmd

import (
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// This file names the machines on which a primary may still serve (docs/internals/rules.md#r11).

func warnOfMachines(s *kit.Session, done *api.Done) {
	if done.Warning != "" {
		warnAlways(s, done.Warning)
	}
}
