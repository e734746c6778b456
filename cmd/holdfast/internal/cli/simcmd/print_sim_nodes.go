package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/simulator"
	"github.com/holdfast-cluster/holdfast/placement"
)

// simNodesMax is how many nodes sim lists unless it is asked for all.
const simNodesMax = 24

// writeSimNodes writes a table of the nodes, without the columns that are empty for all. Of many
// nodes, it shows those with the most and the least load, and the fullest disk.
func writeSimNodes(w io.Writer, nodes []simulator.NodeResult, all bool) {
	shown := nodes
	if !all && len(nodes) > simNodesMax {
		shown = extremeNodes(nodes)
	}
	rows := make([][]string, 1+len(shown))
	for _, c := range simColumns() {
		if !slices.ContainsFunc(nodes, func(n simulator.NodeResult) bool { return c.cell(&n) != "" }) {
			continue
		}
		rows[0] = append(rows[0], c.title)
		for i := range shown {
			rows[1+i] = append(rows[1+i], kit.Dash(c.cell(&shown[i])))
		}
	}
	fmt.Fprintln(w)
	for _, row := range rows {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	if len(shown) < len(nodes) {
		fmt.Fprintf(w, "\nThese are the fullest and the emptiest of %d nodes; --all-nodes lists all.\n", len(nodes))
	}
}

// extremeNodes returns the nodes with the most and the least load, and the same by the use of their
// disks and of their scarcest named resource.
func extremeNodes(nodes []simulator.NodeResult) []simulator.NodeResult {
	const each = 3
	extreme := map[placement.NodeID]bool{}
	for _, use := range []func(simulator.NodeResult) float64{
		func(n simulator.NodeResult) float64 {
			return n.Load / cmp.Or(n.LoadCapacity, float64(n.CapacityBytes), 1)
		},
		func(n simulator.NodeResult) float64 { return float64(n.Bytes) / float64(cmp.Or(n.CapacityBytes, 1)) },
		func(n simulator.NodeResult) (most float64) {
			for name, capacity := range n.Resources {
				most = max(most, n.Uses[name]/capacity)
			}
			return most
		},
	} {
		sorted := slices.SortedStableFunc(slices.Values(nodes), func(a, b simulator.NodeResult) int { return cmp.Compare(use(a), use(b)) })
		if use(sorted[len(sorted)-1]) == 0 && len(extreme) > 0 {
			continue
		}
		for i := range each {
			extreme[sorted[i].ID], extreme[sorted[len(sorted)-1-i].ID] = true, true
		}
	}
	return slices.DeleteFunc(slices.Clone(nodes), func(n simulator.NodeResult) bool { return !extreme[n.ID] })
}

type simColumn struct {
	title string
	cell  func(*simulator.NodeResult) string // "" = nothing to say
}

func simColumns() []simColumn {
	return []simColumn{
		{"NODE", func(n *simulator.NodeResult) string { return string(n.ID) }},
		{"ZONE", func(n *simulator.NodeResult) string { return n.Zone }},
		{"RACK", func(n *simulator.NodeResult) string { return n.Rack }},
		{"STATE", simState},
		{"COPIES", func(n *simulator.NodeResult) string { return strconv.Itoa(n.Copies) }},
		{"OWNED", func(n *simulator.NodeResult) string { return kit.FormatNumber(float64(n.Owned)) }},
		{"LOAD", func(n *simulator.NodeResult) string { return cmp.Or(kit.FormatNumber(n.Load), "0") }},
		{"LOAD CAP", func(n *simulator.NodeResult) string { return kit.FormatNumber(n.LoadCapacity) }},
		{"MEASURED", func(n *simulator.NodeResult) string { return kit.FormatNumber(n.MeasuredLoad) }},
		{"DISK", func(n *simulator.NodeResult) string {
			if n.CapacityBytes == 0 {
				return kit.FormatBytes(n.Bytes)
			}
			return fmt.Sprintf("%.0f%% of %s", 100*float64(n.Bytes)/float64(n.CapacityBytes), kit.FormatBytes(n.CapacityBytes))
		}},
		{"RESOURCES", func(n *simulator.NodeResult) string {
			var parts []string
			for _, name := range slices.Sorted(maps.Keys(n.Resources)) {
				parts = append(parts, fmt.Sprintf("%s %.0f%%", name, 100*n.Uses[name]/n.Resources[name]))
			}
			return strings.Join(parts, ", ")
		}},
	}
}

func simState(n *simulator.NodeResult) string {
	switch {
	case n.State != placement.NodeAlive:
		return string(n.State)
	case n.Eligibility != placement.Eligible:
		return string(n.Eligibility)
	}
	return ""
}
