package backupcmd

import (
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file names the machines on which a primary may still serve (docs/internals/rules.md#r11).

// stillServing returns a warning about those chains of v that match, or "". It takes no machine for reachable.
func stillServing(v *fsm.View, match func(placement.ChainID) bool) string {
	var chains []placement.ChainID
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if c.Spec.Acks != nil && match(id) {
			chains = append(chains, id)
		}
		return true
	})
	if text := (status.Known{}).StillServing(&v.View, chains); text != "" {
		return "Warning: " + text + "."
	}
	return ""
}

// warnOfRecovery names the machines whose primaries do not notice that the cluster of v is recovered.
func warnOfRecovery(p *kit.Program, v *fsm.View) {
	if text := stillServing(v, func(placement.ChainID) bool { return true }); text != "" {
		fmt.Fprintln(p.Stdout, strings.Join(kit.Fold(text, kit.WidthPiped), "\n"))
	}
}

// servingAfterRestore returns the line of a restore's preview about the chains that it brings back, or "". The
// others keep their primaries.
func servingAfterRestore(saved, present *fsm.View) string {
	text := stillServing(saved, func(id placement.ChainID) bool { return present.Replication(id) == nil })
	if text == "" {
		return ""
	}
	return "\n" + text
}
