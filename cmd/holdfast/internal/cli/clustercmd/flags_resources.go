package clustercmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// formatAmount returns an amount of a named resource, as the server's texts have it.
func formatAmount(amount float64) string { return findings.Amount(amount) }

// warnOfUnknownResources warns if the configuration keys name a resource to balance that no node has.
func warnOfUnknownResources(ctx context.Context, s *kit.Session, keys map[string]any) {
	known := []string{placement.ResourceLoad, placement.ResourceBytes, placement.ResourceCopies}
	names, _ := keys["balance_resources"].([]string)
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return name == "" || name == placement.BalanceNamed || slices.Contains(known, name)
	})
	if len(names) == 0 || s.JSON {
		return
	}
	nodes, err := s.Nodes(ctx, client.At(api.Stale))
	if err != nil {
		return // the command itself has succeeded
	}
	named := map[string]float64{}
	for i := range nodes {
		if nodes[i].State != "left" {
			maps.Copy(named, nodes[i].Resources)
		}
	}
	known = append(known, slices.Sorted(maps.Keys(named))...)
	for _, name := range names {
		if !slices.Contains(known, name) {
			s.Hint("Warning: no node has the resource %s; there are: %s", name, kit.List(known))
		}
	}
}

// resourceNames returns the named resources that a node has, or that its copies use.
func resourceNames(n *api.Node) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(n.Resources)), maps.Keys(n.UsedResources))
	slices.Sort(names)
	return slices.Compact(names)
}

// fullestResource returns the named resource of which a node uses the largest share.
func fullestResource(n *api.Node) string {
	text, most := "-", -1.0
	for _, name := range resourceNames(n) {
		if n.Resources[name] == 0 {
			return "lacks " + name
		}
		if share := n.UsedResources[name] / n.Resources[name]; share > most {
			text, most = fmt.Sprintf("%s %.0f%%", name, 100*share), share
		}
	}
	return text
}

// writeResources writes one line per named resource of a node, and its load capacity.
func writeResources(w io.Writer, n *api.Node) {
	title := "resources"
	for _, name := range resourceNames(n) {
		fmt.Fprintf(w, "%s\t%s: %s of %s\n", title, name, formatAmount(n.UsedResources[name]), formatAmount(n.Resources[name]))
		title = ""
	}
	if n.LoadCapacity > 0 {
		fmt.Fprintf(w, "load capacity\t%s\n", formatAmount(n.LoadCapacity))
	}
}
