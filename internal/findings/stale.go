package findings

import (
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// expired reports whether every lease that the node knows of has run out.
func (in *Input) expired() bool {
	return in.Status.Stale != nil && in.Status.Stale.State == api.StaleExpired
}

// staleLeases says what has become of the owners after a lease without a leader. One node cannot rule out
// that the others have a leader.
func (r *report) staleLeases() {
	s := r.Status
	if !r.expired() || s.Owned.Total == 0 {
		return
	}
	severity := api.SeverityWarning
	cause := fmt.Sprintf("Only a leader renews leases, and %s has heard none for %s.",
		s.Node, span(time.Duration(s.Stale.For)))
	if n := s.Owned.Total - r.continuing() - s.Owned.Continuing; n > 0 {
		severity = api.SeverityCritical
		cause += fmt.Sprintf(" Unless it is cut off from one, %s no owner, and %s not served.",
			plural.Grouped(n, "chain has", "chains have"), plural.Form(n, "is", "are"))
	}
	if n := r.continuing(); n > 0 {
		cause += " Workers with on_silence continue may still serve " + plural.Grouped(n, "chain", "chains") + "."
	}
	if n := s.Owned.Continuing; n > 0 {
		cause += " Primaries with on_silence continue may still serve " + plural.Grouped(n, "chain", "chains") + "."
	}
	r.add(severity, "chains-ownerless", "Every lease that "+s.Node+" knows of has ended.", cause, "")
}

// staleState finds a node that knows a leader, but not its state.
func (r *report) staleState() {
	s := r.Status
	if s.Stale == nil || s.Stale.Behind == "" {
		return
	}
	r.add(api.SeverityWarning, "state-stale", "What "+s.Node+" shows may be out of date.",
		Sentence(string(s.Stale.Behind)), "To see the cluster, ask another node.").Nodes = []string{s.Node}
}
