package findings

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// replication returns the status of the databases. It is empty if that is not known.
func (in *Input) replication() *api.ReplicationStatus {
	if in.Status.Replication == nil || in.Status.Leader == nil {
		return &api.ReplicationStatus{}
	}
	return in.Status.Replication
}

// affected adds a finding if a has chains. The title continues their names, in the singular or the plural.
func (r *report) affected(a *api.Affected, severity, kind, one, many, advice string) {
	if a.Chains == 0 || len(a.Examples) == 0 {
		return
	}
	names := plural.Grouped(a.Chains, "chain", "chains")
	first := a.Examples[0]
	if a.Chains <= min(NamesMax, len(a.Examples)) {
		names = list(a.Examples, "and")
	}
	cause := plural.Form(a.Chains, "In ", "For example in ") + first + ", " + a.Why + "."
	if severity == api.SeverityCritical { // these causes are about the chain, not about a replica
		cause = plural.Form(a.Chains, Sentence(a.Why), "For example "+first+": "+a.Why+".")
	}
	f := r.add(severity, kind, names+" "+plural.Form(a.Chains, one, many)+".", cause,
		advice+" To see more: holdfast chain show "+first)
	f.Chain, f.Nodes = api.NullString(first), append(f.Nodes, a.Nodes...)
}

// primaries finds the databases that take no writes.
func (r *report) primaries() {
	s := r.replication()
	advice := `If that lasts, "holdfast chain grant CHAIN" says what a new primary would lack.`
	away := slices.DeleteFunc(slices.Clone(s.Sealing.Nodes), func(id string) bool {
		n := r.node(id)
		return n != nil && !r.down(n) // it may only have to report, as after a restore
	})
	if len(away) > 0 {
		advice = "Bring " + list(away, "or") + " back. " +
			`If that fails, "holdfast chain grant CHAIN" says what a new primary would lack.`
	}
	r.affected(&s.Sealing, api.SeverityCritical, "seals-missing", "has no primary", "have no primary", advice)
	r.affected(&s.NoWrites, api.SeverityCritical, "no-writes", "takes no writes", "take no writes",
		"Writes go on once the primary runs and enough replicas are caught up.")
}

// members finds the replicas that do not confirm writes in time.
func (r *report) members() {
	s := r.replication()
	on := func(a *api.Affected) string { return list(a.Nodes, "and") }
	r.affected(&s.Empty, api.SeverityWarning, "replica-empty", "has a replica without data", "have a replica without data",
		"The primary fills it again. If that takes too long, read the adapter's log on "+on(&s.Empty)+".")
	r.affected(&s.Disconnected, api.SeverityWarning, "replica-disconnected", "has a replica that does not follow",
		"have a replica that does not follow", "Check the server and the adapter's log on "+on(&s.Disconnected)+".")
	r.affected(&s.Lagging, api.SeverityWarning, "replica-lags", "has a replica that lags", "have a replica that lags",
		"Check the load, the disk and the network of "+on(&s.Lagging)+".")
	r.leftBehind(&s.LeftBehind)
}

// leftBehind finds the copies that are kept after a lossy grant.
func (r *report) leftBehind(a *api.Affected) {
	if len(a.Examples) == 0 {
		return
	}
	first := a.Examples[0]
	f := r.add(api.SeverityWarning, "copies-left-behind",
		"A grant has left copies of "+plural.Form(a.Chains, first, plural.Grouped(a.Chains, "chain", "chains"))+
			" behind.",
		"The data on "+list(a.Nodes, "and")+" may have writes that the primary lacks. It is erased after delete_grace.",
		"To use or erase it, see: holdfast chain versions "+first)
	f.Chain = api.NullString(first)
	f.Nodes = append(f.Nodes, a.Nodes...)
}
