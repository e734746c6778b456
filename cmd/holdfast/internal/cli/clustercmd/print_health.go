package clustercmd

import (
	"fmt"
	"io"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// writeCopyHealth writes what the adapters say about the copies of a database, if anything.
func writeCopyHealth(w io.Writer, copies []api.CopyStand) {
	title := "volumes"
	for i := range copies {
		if x := &copies[i]; x.SizeBytes != nil || x.FreeBytes != nil {
			fmt.Fprintf(w, "%s\t%s: %s used, %s free\n", title, x.Node, knownBytes(x.SizeBytes), knownBytes(x.FreeBytes))
			title = ""
		}
	}
	for i := range copies {
		x := &copies[i]
		if x.Health != "" {
			fmt.Fprintf(w, "trouble\t%s %s\n", x.Node, x.Health)
		}
		if x.Warning != "" {
			fmt.Fprintf(w, "warning\t%s: %s\n", x.Node, x.Warning)
		}
	}
}

// knownBytes formats a size that may be unknown.
func knownBytes(n *uint64) string {
	if n == nil {
		return "?"
	}
	return kit.FormatBytes(int64(*n))
}
