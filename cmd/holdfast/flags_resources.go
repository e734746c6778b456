package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// parseResources parses NAME=AMOUNT words with unique names.
func parseResources(words []string) (map[string]float64, error) {
	m := map[string]float64{}
	for _, word := range words {
		name, text, ok := strings.Cut(word, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("%q is not NAME=AMOUNT, such as cpu=2", word)
		}
		number, err := units.ParseAmount(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		amount, err := placement.AmountOf(number)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if _, twice := m[name]; twice {
			return nil, fmt.Errorf("%s is given twice", name)
		}
		m[name] = amount.Float()
	}
	_, err := placement.ResourcesOf(m)
	return m, err
}

// formatAmount returns an amount of a named resource, as the server's texts have it.
func formatAmount(amount float64) string { return findings.Amount(amount) }

// warnOfUnknownResources warns if the configuration keys name a resource to balance that no node has.
func (s *session) warnOfUnknownResources(ctx context.Context, keys map[string]any) {
	known := []string{placement.ResourceLoad, placement.ResourceBytes, placement.ResourceCopies}
	names, _ := keys["balance_resources"].([]string)
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return name == "" || name == placement.BalanceNamed || slices.Contains(known, name)
	})
	if len(names) == 0 || s.json {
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
			s.hint("Warning: no node has the resource %s; there are: %s", name, list(known))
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
