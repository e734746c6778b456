package clustercmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (d *Adoption) writeFound(w io.Writer) {
	if d.Chains == 0 {
		d.writeNothing(w)
		return
	}
	bytes := ", " + kit.FormatBytes(d.Bytes)
	if len(d.WithAcks) == d.Chains {
		bytes = "" // adapters report no sizes
	}
	fmt.Fprintf(w, "found\t%s with %s on %s%s\n",
		plural.Of(d.Chains, "chain"), kit.Copies(&d.Copies), plural.Of(d.Nodes, "node"), bytes)
	writeDatabases(w, d.WithAcks)
	if len(d.Conflicts) > 0 {
		fmt.Fprintf(w, "conflicts\tthe copy on %s wins for %s:\n", d.asked.Node, plural.Of(len(d.Conflicts), "chain"))
		writeCopies(w, d.Conflicts)
		fmt.Fprintln(w, "\tTheir copies differ, or have no hash to compare. The others are kept, but not used.")
	}
	if len(d.Refused) > 0 {
		writeRefused(w, d.Refused)
	}
	if len(d.Refused) < d.Chains { // else it would be about other chains only
		writeForecast(w, d.Afterwards)
	}
}

// writeDatabases lists the spec that each database gets, and all warnings.
func writeDatabases(w io.Writer, all []api.AdoptedChain) {
	var unknown []api.AdoptedChain
	for _, c := range all {
		if c.Spec == nil {
			unknown = append(unknown, c)
			continue
		}
		fmt.Fprintf(w, "database\t%s on %s: %s\n", c.ID, kit.List(c.Nodes), strings.Join(specWords(c.Spec), ", "))
	}
	if len(unknown) > 0 {
		fmt.Fprintf(w, "databases\t%s, to be created with acks %d and no labels:\n",
			plural.Of(len(unknown), "chain"), *unknown[0].Acks)
		writeCopies(w, unknown)
		fmt.Fprintln(w, "\tNo node has a record of their spec. Releases up to 0.3.0 kept none.")
		fmt.Fprintln(w, "\tTo give one, first run: holdfast chain create CHAIN --acks K --label port=N")
	}
	for _, c := range all {
		for _, warning := range c.Warnings {
			fmt.Fprintf(w, "warning\t%s: %s\n", c.ID, warning)
		}
	}
}

// writeNothing says that nothing can be adopted, with the filters in use.
func (d *Adoption) writeNothing(w io.Writer) {
	where := ""
	if d.asked.Node != "" {
		where += " on node " + string(d.asked.Node)
	}
	if d.asked.Prefix != "" {
		where += fmt.Sprintf(" with the prefix %q", string(d.asked.Prefix))
	}
	if where == "" {
		fmt.Fprintln(w, "Nothing to adopt: no node has reported data without a chain.")
		return
	}
	fmt.Fprintf(w, "Nothing to adopt%s.\nTo see what there is elsewhere: holdfast chain adopt --dry-run\n", where)
}

// writeRefused lists chains that cannot be adopted, and what to do about them.
func writeRefused(w io.Writer, all []api.AdoptedChain) {
	var full, refused []api.AdoptedChain
	for _, c := range all {
		if api.Code(c.Code) == api.QuotaExceeded {
			full = append(full, c)
		} else {
			refused = append(refused, c)
		}
	}
	if len(full) > 0 {
		fmt.Fprintf(w, "left out\t%s above the quota:\n", plural.Of(len(full), "chain"))
		writeCopies(w, full)
		fmt.Fprintln(w, "\tMake room, or raise the quota: holdfast config set state_quota=SIZE")
	}
	if len(refused) == 0 {
		return
	}
	fmt.Fprintf(w, "left out\t%s with copies that differ, or have no hash to compare:\n",
		plural.Of(len(refused), "chain"))
	writeCopies(w, refused)
	fmt.Fprintln(w, "\tDecide which copy is right. The others are kept, but not used.")
	fmt.Fprintln(w, "\t  one chain:            holdfast chain create CHAIN --from NODE")
	fmt.Fprintln(w, "\t  all chains of a node: holdfast chain adopt --node NODE (its copies win)")
}

// writeCopies lists the nodes that hold the first few chains.
func writeCopies(w io.Writer, chains []api.AdoptedChain) {
	for _, c := range chains[:min(len(chains), adoptShown)] {
		fmt.Fprintf(w, "\t  %s on %s\n", kit.Clip(c.ID, adoptIDMax), kit.List(c.Nodes))
	}
	if len(chains) > adoptShown {
		fmt.Fprintf(w, "\t  and %d more\n", len(chains)-adoptShown)
	}
}

// writeForecast writes what the cluster would do after the adoption.
func writeForecast(w io.Writer, f *api.Forecast) {
	switch {
	case f == nil:
		fmt.Fprintf(w, "afterwards\tnot known: more than %d chains; --prefix adopts fewer at a time\n", api.ForecastChainsMax)
		return
	case f.Moves == 0:
		fmt.Fprintln(w, "afterwards\tnothing would be moved or copied")
		return
	}
	more := ""
	if f.More {
		more = "more than "
	}
	fmt.Fprintf(w, "afterwards\tthe cluster would make %s%s%s:\n", more, plural.Of(f.Moves, "change"),
		size(", and copy ", f.Bytes))
	for i := range f.Causes {
		fmt.Fprintf(w, "\t%s\n", forecastLine(&f.Causes[i]))
	}
}

// forecastLine describes the changes of one cause, with examples.
func forecastLine(c *api.ForecastCause) string {
	what := plural.Of(c.Moves, "move")
	switch c.Cause {
	case string(placement.CauseRepair):
		what = kit.Copies(&c.Moves) + " to make"
	case string(placement.CauseExcess):
		what = kit.Copies(&c.Moves) + " to remove"
	}
	text := fmt.Sprintf("  %s: %s%s", c.Cause, what, size(", ", c.Bytes))
	for i, m := range c.Examples {
		before := "; "
		if i == 0 {
			before = ", such as "
		}
		text += before + kit.Clip(m.Chain, adoptIDMax) + " " + way(m.From, m.To)
	}
	return text
}

// size returns before and a number of bytes, or nothing if that is 0 or unknown.
func size(before string, bytes int64) string {
	if bytes == 0 {
		return ""
	}
	return before + kit.FormatBytes(bytes)
}

func (d *Adoption) writeDone(w io.Writer) {
	found := d.Chains - len(d.Refused)
	changes := found > 0 && d.Afterwards != nil && d.Afterwards.Moves > 0
	switch {
	case d.Chains == 0:
	case d.DryRun && found == 0:
		fmt.Fprintln(w, "Nothing has been changed.")
	case d.DryRun:
		fmt.Fprintf(w, "Nothing has been changed. Without --dry-run, %s would be created.\n", plural.Of(found, "chain"))
		if changes {
			fmt.Fprintln(w, `To hold back what the cluster would do afterwards, run "holdfast freeze" first.`)
		}
	case d.Adopted == 0:
		fmt.Fprintln(w, "No chain has been created.")
	default:
		fmt.Fprintf(w, "Created %s from the existing copies.\n", plural.Of(d.Adopted, "chain"))
		if len(d.WithAcks) > 0 {
			fmt.Fprintln(w, "A database has no primary until you grant one: holdfast chain grant", d.WithAcks[0].ID)
		}
		if changes {
			fmt.Fprintln(w, "The changes above come next, unless the cluster is frozen (holdfast freeze).")
		}
	}
}
