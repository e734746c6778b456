package clustercmd

import (
	"fmt"
	"io"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/findings"
)

// troubles returns what is unusual about a node, and why.
func troubles(n *api.Node) []findings.Trouble {
	node := findings.NodeOf(n)
	if n.Heard != nil && *n.Heard { // without a leader: it has returned since its state was committed
		node.State = api.NodeAlive
	}
	return node.Troubles()
}

// writeCauses writes a table of what is unusual about nodes and why, if anything is.
func writeCauses(w io.Writer, nodes []api.Node) {
	head := "\nNODE\tTROUBLE\tCAUSE\n"
	for i := range nodes {
		for _, t := range troubles(&nodes[i]) {
			fmt.Fprintf(w, "%s%s\t%s\t%s\n", head, nodes[i].ID, t.State, t.Why)
			head = ""
		}
	}
}
