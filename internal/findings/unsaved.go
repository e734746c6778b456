package findings

import (
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// Unsaved describes the orphans that are kept because their owners have not given their chains back cleanly.
type Unsaved struct {
	Copies      int
	Chain, Node string // of an example
	Interrupted bool   // the example is not from a failed hand-over, so its node is a last resort for every move
}

func (r *report) unsaved() {
	u := r.Unsaved
	if u.Copies == 0 {
		return
	}
	cause := "whose service had not finished a hand-over. " +
		"The copy there is erased after delete_grace, or when no other node can take a copy that the chain needs."
	if u.Interrupted {
		cause = "whose service may have ended without saving. " +
			"The copy there is erased after delete_grace, or by any move or repair that has no other suitable target."
	}
	f := r.add(api.SeverityWarning, "copies-unsaved",
		plural.Grouped(u.Copies, "old copy", "old copies")+" may have writes that no other copy has.",
		"Chain "+u.Chain+" has left "+u.Node+", "+cause,
		"Save what you need from its disk. To list or delete it: holdfast node orphans "+u.Node)
	f.Chain = api.NullString(u.Chain)
	f.Nodes = append(f.Nodes, u.Node)
}
