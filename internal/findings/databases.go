package findings

import (
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/replicas/unreplicated"
	"github.com/holdfast-cluster/holdfast/internal/sys/volume"
)

// databases finds the trouble that adapters report about their servers.
func (r *report) databases() {
	s := r.replication()
	on := func(a *api.Affected) string { return list(a.Nodes, "and") }
	r.affected(&s.Full, api.SeverityWarning, "volume-full", "is short of space", "are short of space",
		"Free space on "+on(&s.Full)+", enlarge the volume, or move copies away.")
	r.affected(&s.NotApplying, api.SeverityWarning, "replica-not-applying", "has a replica that applies nothing",
		"have a replica that applies nothing",
		"Look for a paused replay or a long query on "+on(&s.NotApplying)+".")
	r.affected(&s.Busy, api.SeverityWarning, "database-busy", "has a busy server", "have a busy server",
		"Wait, or end the command on "+on(&s.Busy)+". A hand-over kills a primary that is still busy.")
	r.affected(&s.Warned, api.SeverityWarning, "adapter-warning", "has a warning from its adapter",
		"have a warning from their adapter", warningAdvice(&s.Warned))
	r.affected(&s.Filling, api.SeverityNotice, "replica-filling", "is getting a new copy", "are getting a new copy",
		"Wait for it.")
}

// warningAdvice says what to do about the warning that the finding quotes.
func warningAdvice(warned *api.Affected) string {
	if strings.Contains(warned.Why, " warns: "+unreplicated.Prefix) {
		return "A hand-over or failover loses what is not replicated. " +
			"Drop it, or change an unlogged table with ALTER TABLE and SET LOGGED."
	}
	if strings.Contains(warned.Why, " warns: "+volume.FaultPrefix) {
		return "Check the volume and the kernel's log on that node."
	}
	return "Read the adapter's log on " + list(warned.Nodes, "and") + "."
}
