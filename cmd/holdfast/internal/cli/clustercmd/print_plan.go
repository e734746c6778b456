package clustercmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clipperhouse/displaywidth"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// Limits of the text of a plan, unless it is wide.
const (
	planNodesShown   = 15
	planReasonsShown = 3 // for each kind of problem
)

// writePlan writes a forecast: its totals, its problems, and the nodes.
func writePlan(w io.Writer, p *api.Plan, wide bool) {
	writePlanTotals(w, p, wide)
	if len(p.Causes) > 0 {
		fmt.Fprint(w, "\nCAUSE\tMOVES\tBYTES\tDONE AFTER\n")
	}
	for _, c := range p.Causes {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", c.Cause, c.Moves, kit.FormatBytes(c.Bytes), kit.FormatSpan(time.Duration(c.Done)))
	}
	writePlanNodes(w, p.Nodes, wide)
	writePlanProblems(w, p, wide)
}

func writePlanTotals(w io.Writer, p *api.Plan, wide bool) {
	took, until := kit.FormatSpan(time.Duration(p.Time)), "until the cluster is at rest"
	if p.Stopped != "" {
		why := map[api.NullString]string{"time": "its time was up; give it more with --wait", "moves": "it has too many moves"}[p.Stopped]
		fmt.Fprintf(w, "INCOMPLETE\tthe forecast stopped before the cluster was at rest: %s\n", cmp.Or(why, "that takes years"))
		until = "so far"
	}
	if p.NoQuorum && p.Service != nil {
		fmt.Fprintf(w, "NO QUORUM\t%s\n", p.Service.WhyNoQuorum)
		fmt.Fprint(w, "\tnothing is written, repaired or taken over until enough voters work again\n")
	} else if p.NoQuorum {
		fmt.Fprint(w, "NO QUORUM\ttoo few voters would be left: none of this happens until enough of them are back\n")
	}
	writePlanService(w, p.Service, wide)
	switch {
	case p.Moves > 0:
		fmt.Fprintf(w, "moves\t%d, copying %s\n", p.Moves, kit.FormatBytes(p.Bytes))
	case p.Stopped == "" && len(p.Pools) > 0:
		fmt.Fprint(w, "moves\tnone of copies\n")
	case p.Stopped == "":
		fmt.Fprint(w, "moves\tnone\n")
	}
	writePlanPools(w, p.Pools, wide)
	if p.OpenMoves > 0 {
		fmt.Fprintf(w, "open now\t%s, not counted\n", plural.Of(p.OpenMoves, "move"))
	}
	if p.OwnerChanges > 0 {
		fmt.Fprintf(w, "owners\t%s\n", plural.Of(p.OwnerChanges, "change"))
	}
	if p.Moves+p.OwnerChanges > 0 || (p.OpenMoves > 0 && !p.NoQuorum) {
		from := map[string]string{"default": " (change it with --bandwidth)", "move_bandwidth": " (move_bandwidth)"}[p.BandwidthFrom]
		fmt.Fprintf(w, "time\t%s %s, at %s/s per node%s\n", took, until, kit.FormatBytes(p.Bandwidth), from)
	}
	if p.RepairPause != nil {
		fmt.Fprintf(w, "repair pause\tmany nodes fail at once, so chains with several live copies wait %s for repairs, or for: holdfast repair resume\n",
			kit.FormatSpan(time.Duration(*p.RepairPause)))
	}
	if p.Frozen {
		fmt.Fprint(w, "frozen\tthis begins when the freeze ends: holdfast thaw\n")
	}
	if p.RestoreGuard {
		fmt.Fprint(w, "restore\tthis begins when all nodes have listed their copies, or after: holdfast snapshot release\n")
	}
	if len(p.Away) > 0 {
		fmt.Fprintf(w, "assumed\tout of reach now, and not coming back: %s\n", firstNames(p.Away, len(p.Away)))
	}
	if len(p.Returning) > 0 {
		fmt.Fprintf(w, "assumed\tback from maintenance at once: %s\n", firstNames(p.Returning, len(p.Returning)))
	}
}

// firstNames joins the first few of all names.
func firstNames(names []string, all int) string {
	names = names[:min(len(names), stuckNamed)]
	if all > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), all-len(names))
	}
	return strings.Join(names, ", ")
}

// writePlanProblems lists the chains that have a problem at the end, and the drains that do not end.
func writePlanProblems(w io.Writer, p *api.Plan, wide bool) {
	short, stuck := "cannot be placed", "stuck drain"
	if p.Stopped != "" || (p.NoQuorum && p.Service != nil) {
		short, stuck = "too few copies", "open drain"
	}
	var text strings.Builder
	for _, k := range []struct {
		title  string
		chains api.PlanChains
	}{
		{"no live copy", p.Unavailable}, {short, p.Short}, {"on a wrong node", p.Misplaced}, {"in one zone or rack", p.Exposed}, {"unevenly spread", p.Crowded},
	} {
		if k.chains.Before+k.chains.After > 0 {
			fmt.Fprintf(&text, "%s\t%s (now %d)\n", k.title, plural.Of(k.chains.After, "chain"), k.chains.Before)
			writeReasons(&text, k.chains.First, k.chains.After, wide)
		}
	}
	for i, d := range p.Drains {
		if i == planReasonsShown && !wide {
			fmt.Fprintf(&text, "%s\t%s more\n", stuck, plural.Of(len(p.Drains)-i, "node"))
			break
		}
		fmt.Fprintf(&text, "%s\tnode %s keeps %s\n", stuck, d.Node, countCopies(d.Left))
		var chains []api.PlanChain
		for _, c := range d.Stuck {
			chains = append(chains, api.PlanChain{Chain: c.Chain, Why: c.Why + "; what helps: " + c.Help})
		}
		writeReasons(&text, chains, d.Left, wide)
	}
	if text.Len() == 0 && p.Stopped == "" && !endsInOutage(p) {
		text.WriteString("every chain would have all of its copies\n")
	}
	if text.Len() > 0 {
		fmt.Fprint(w, "\n"+text.String())
	}
}

// writeReasons lists chains by reason. They are the first of all.
func writeReasons(w io.Writer, chains []api.PlanChain, all int, wide bool) {
	var reasons []string
	names := map[string][]string{}
	for _, c := range chains {
		why := c.Why
		for i := range c.Obstacles {
			why += "; " + obstacle(&c.Obstacles[i])
		}
		if names[why] == nil {
			reasons = append(reasons, why)
		}
		names[why] = append(names[why], c.Chain)
	}
	for i, why := range reasons {
		switch {
		case i == planReasonsShown && !wide:
			fmt.Fprint(w, "\t-o wide shows more\n")
			return
		case wide:
			fmt.Fprintf(w, "\t%s: %s\n", strings.Join(names[why], ", "), why)
		case all > len(chains) && len(names[why]) > stuckNamed: // their number is unknown
			fmt.Fprintf(w, "\t%s, …: %s\n", strings.Join(names[why][:stuckNamed], ", "), why)
		default:
			fmt.Fprintf(w, "\t%s: %s\n", firstNames(names[why], len(names[why])), why)
		}
	}
}

// planColumn is a column of the table of nodes.
type planColumn struct {
	title string
	value func(*api.PlanNode, *api.PlanUsage) float64
	text  func(float64) string
}

// planColumns returns the columns that say something about these nodes.
func planColumns(nodes []api.PlanNode, wide bool) []planColumn {
	number := func(f float64) string { return strconv.FormatFloat(math.Round(f*10)/10, 'f', -1, 64) }
	percent := func(f float64) string { return fmt.Sprintf("%.0f%%", 100*f) }
	share := func(used, capacity float64) float64 {
		if capacity == 0 {
			return 0
		}
		return used / capacity
	}
	all := []planColumn{
		{"COPIES", func(_ *api.PlanNode, u *api.PlanUsage) float64 { return float64(u.Copies) }, number},
		{
			"BYTES", func(_ *api.PlanNode, u *api.PlanUsage) float64 { return float64(u.Bytes) },
			func(f float64) string { return kit.FormatBytes(int64(f)) },
		},
		{"FILL", func(n *api.PlanNode, u *api.PlanUsage) float64 {
			return share(float64(u.Bytes), float64(n.CapacityBytes))
		}, percent},
		{"LOAD", func(_ *api.PlanNode, u *api.PlanUsage) float64 { return u.Load }, number},
		{"OWNED", func(_ *api.PlanNode, u *api.PlanUsage) float64 { return float64(u.Owned) }, number},
	}
	resources := map[string]float64{}
	for i := range nodes {
		maps.Copy(resources, nodes[i].Resources)
	}
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		all = append(all, planColumn{name, func(n *api.PlanNode, u *api.PlanUsage) float64 { return share(u.Uses[name], n.Resources[name]) }, percent})
	}
	return slices.DeleteFunc(all, func(c planColumn) bool {
		says := func(n *api.PlanNode, u *api.PlanUsage) bool {
			return u != nil && c.text(c.value(n, u)) != c.text(0) && (c.title != "LOAD" || u.Load != float64(u.Copies))
		}
		return !wide && c.title != "COPIES" && !slices.ContainsFunc(nodes, func(n api.PlanNode) bool { return says(&n, n.Before) || says(&n, &n.After) })
	})
}

// cell returns the values of a node before and after.
func (c *planColumn) cell(n *api.PlanNode) string {
	return fromTo(c.text(c.value(n, cmp.Or(n.Before, new(api.PlanUsage)))), c.text(c.value(n, &n.After)))
}

// highest returns the highest values of the nodes before and after.
func (c *planColumn) highest(nodes []api.PlanNode) string {
	before, after := 0.0, 0.0
	for i := range nodes {
		n := &nodes[i]
		before, after = max(before, c.value(n, cmp.Or(n.Before, new(api.PlanUsage)))), max(after, c.value(n, &n.After))
	}
	return fromTo(c.text(before), c.text(after))
}

func fromTo(before, after string) string {
	if before == after {
		return before
	}
	return before + " → " + after
}

// planNodeName returns the id of a node, and what sets it apart at the end.
func planNodeName(n *api.PlanNode) string {
	switch {
	case n.Before == nil:
		return n.ID
	case n.After.State != api.NodeAlive:
		return n.ID + inParentheses(n.After.State)
	case n.After.Eligibility != "eligible":
		return n.ID + inParentheses(n.After.Eligibility)
	case n.After.Weight != n.Before.Weight:
		return fmt.Sprintf("%s (weight %g)", n.ID, n.After.Weight)
	}
	return n.ID
}

// writePlanNodes lists the nodes or, if there are many, those that change most. Columns that do not fit
// go into further tables.
func writePlanNodes(w io.Writer, all []api.PlanNode, wide bool) {
	shown := all
	if len(all) > planNodesShown && !wide {
		shown = mostChanged(all)
	}
	names := []string{"NODE\tZONE"}
	nameWidth, zoneWidth := len("highest"), len("ZONE")
	for i := range shown {
		name, zone := planNodeName(&shown[i]), kit.Dash(shown[i].Zone)
		names = append(names, name+"\t"+zone)
		nameWidth = max(nameWidth, displaywidth.String(name))
		zoneWidth = max(zoneWidth, displaywidth.String(zone))
	}
	if len(shown) < len(all) {
		names = append(names, "highest\t")
	}
	var rows []string
	flush := func() { fmt.Fprint(w, "\n"+strings.Join(rows, "\n")+"\n") }
	width := 0
	for _, c := range planColumns(all, wide) {
		cells, longest := []string{c.title}, 0
		for i := range shown {
			cells = append(cells, c.cell(&shown[i]))
		}
		cells = append(cells, c.highest(all))[:len(names)]
		for _, cell := range cells {
			longest = max(longest, displaywidth.String(cell))
		}
		if rows != nil && !wide && width+kit.CellGap+longest > kit.WidthPiped {
			flush()
			rows = nil
		}
		if rows == nil {
			rows, width = slices.Clone(names), nameWidth+kit.CellGap+zoneWidth
		}
		for i := range rows {
			rows[i] += "\t" + cells[i]
		}
		width += kit.CellGap + longest
	}
	flush()
	if len(shown) < len(all) {
		fmt.Fprintf(w, "\n%d of %d nodes are shown, those that change most; -o wide shows all\n", len(shown), len(all))
	}
}

// mostChanged returns the nodes that lose most copies and those that gain most, by id.
func mostChanged(all []api.PlanNode) []api.PlanNode {
	gain := func(n api.PlanNode) int { return n.After.Copies - cmp.Or(n.Before, new(api.PlanUsage)).Copies }
	shown := slices.DeleteFunc(slices.Clone(all), func(n api.PlanNode) bool { return gain(n) == 0 && n.Before != nil })
	slices.SortStableFunc(shown, func(a, b api.PlanNode) int { return cmp.Compare(gain(a), gain(b)) })
	if extra := len(shown) - planNodesShown; extra > 0 {
		first := 0 // those that lose get half of the rows, and all that the others do not need
		for gain(shown[first]) < 0 && (first < planNodesShown/2 || gain(shown[first+extra]) < 0) && first < planNodesShown-1 {
			first++
		}
		shown = slices.Delete(shown, first, first+extra)
	}
	slices.SortFunc(shown, func(a, b api.PlanNode) int { return cmp.Compare(a.ID, b.ID) })
	return shown
}
