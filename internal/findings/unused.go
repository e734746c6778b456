package findings

import (
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// Unused describes the orphans under the id of an existing chain. They cannot be adopted, but are listed as
// versions of that chain.
type Unused struct {
	Copies, Chains int

	Example  string   // one of the chains; a database or one without content, if there is any
	Nodes    []string // that have its unused copies
	Database bool     // the example has acks
	Missed   bool     // it has no content of its own, as a database never has, so it may need that data
}

// unused finds the chains that were created before the nodes with their data joined.
func (r *report) unused() {
	u := &r.Unused
	if u.Chains == 0 {
		return
	}
	severity := api.SeverityNotice
	if u.Missed {
		severity = api.SeverityWarning
	}
	steps := "revert the chain to that version"
	if u.Database {
		steps += ", and then grant it a primary"
	}
	who := plural.Form(u.Chains, u.Example+" does", num(u.Chains)+" chains do")
	f := r.add(severity, "data-unused", who+" not use data that nodes have under the same id.",
		"The data of "+u.Example+" on "+list(u.Nodes, "and")+" is kept: it was made by another cluster, or "+
			"before a recovery.",
		"To delete it, see `holdfast node orphans "+u.Nodes[0]+"`. To use it, "+steps+
			". Begin with: holdfast chain versions "+u.Example)
	f.Chain = api.NullString(u.Example)
	f.Nodes = u.Nodes
}
