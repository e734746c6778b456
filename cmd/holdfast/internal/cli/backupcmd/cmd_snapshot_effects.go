package backupcmd

import (
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// effectsPlan says what a restore would do to settings, specs, owners, moves and holds.
func effectsPlan(saved, present *fsm.View) string {
	e, err := backup.EffectsOf(saved, present)
	if err != nil {
		return fmt.Sprintf("\nIts other effects are unknown: %v.", err)
	}
	var text strings.Builder
	say := func(applies bool, format string, args ...any) {
		if applies {
			fmt.Fprintf(&text, "\n"+format+".", args...)
		}
	}
	say(len(e.Settings.After) > 0, "Settings would change: %s", kit.Changes(e.Settings.Before, e.Settings.After))
	for _, c := range e.PoolChanges {
		say(true, "The settings of pool %s would change: %s", c.Pool, kit.Changes(c.Before, c.After))
	}
	say(e.Specs > 0, "The spec of %s would change, in: %s", plural.Of(e.Specs, "chain"), kit.List(e.Fields))
	say(e.Shrunk > 0, "%s would want fewer copies, and the surplus would be deleted", plural.Of(e.Shrunk, "chain"))
	say(len(e.Replaced) > 0, "These chains were created again, and would get the deleted content back; "+
		"the present one would be kept for delete_grace: %s", kit.List(e.Replaced))
	say(len(e.GiveWay) > 0, "Unless the adapter can stop servers, the kept data of these chains would be erased, "+
		"because a restored chain has their id or port label: %s", kit.List(e.GiveWay))
	say(e.Yields > 0, "%s would have to yield", plural.Of(e.Yields, "owner"))
	say(len(e.Pools) > 0, "These pools would be deleted, and their workers stopped: %s", kit.List(e.Pools))
	say(e.Pooled > 0, "%s of pools would be deleted", plural.Of(e.Pooled, "chain"))
	say(e.Moves > 0, "%s would be cancelled", plural.Of(e.Moves, "open or queued move"))
	say(e.Full, "The state would be above its quota, so new chains would be refused")
	var holds []string
	if present.Freeze != nil {
		holds = append(holds, "the freeze")
	}
	if present.RepairPause != nil {
		holds = append(holds, "the repair pause")
	}
	if e.Pinned > 0 {
		holds = append(holds, "the pin of "+plural.Of(e.Pinned, "chain"))
	}
	say(len(holds) > 0, "These would stay in force: %s", kit.List(holds))
	say(len(holds) > 0 && present.FeatureLevel < feature.KeptHolds,
		"But a leader of version 0.2.0 or older ends them: check them afterwards")
	say(e.Holds > 0, "%s of workers would be cordoned or draining afterwards", plural.Of(e.Holds, "name"))
	say(saved.Freeze != nil && present.Freeze == nil, "The freeze in the snapshot would not come back")
	return text.String()
}
