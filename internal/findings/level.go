package findings

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// level is a notice, because an operator has asked for it.
func (r *report) level() {
	ids := r.LevelHeldBy
	if len(ids) == 0 {
		return
	}
	them := plural.Form(len(ids), "it", "them")
	r.add(api.SeverityNotice, "level-held",
		fmt.Sprintf("The feature level is held at %d by %s.", r.Status.Cluster.FeatureLevel, list(ids, "and")),
		plural.Form(len(ids), "It was", "They were")+" started with --feature-level-max. "+
			"Newer features are refused, and servers can go back to a build of that level.",
		"To make the upgrade final, restart "+them+" without that setting.").Nodes = ids
}
