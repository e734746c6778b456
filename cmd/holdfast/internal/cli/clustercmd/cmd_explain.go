package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/findings"
)

func chainExplainCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain CHAIN",
		Short: "Explain why a chain is where it is, and what would change that",
		Long: `Shows what the scheduler would do with a chain now, and what it checked, in that order.

Goals are ranked: rules, zones, racks, fitness, affinity ("wishes"), load balance ("level"). "goal"
names the first in which the node in question differs from the best other one. Nodes have a score
from 0 to 1. The table shows what lowers it; "-o wide" shows all axes of the score.

With --node, it explains why the copy on that node stays or leaves or, if the node has none, why it
gets one or not. For a chain of a pool, it explains why that has its owner, or none. If the scorer
places the pool, it also shows the checks and the workers' scores, and --node takes POOL:SESSION.`,
		Example:     "  holdfast chain explain web\n  holdfast chain explain web --node n4\n  holdfast chain explain web -o wide",
		Annotations: map[string]string{kit.StaleCommand: "holdfast chain show CHAIN"},
	}
	node := cmd.Flags().String("node", "", "explain the chain for this `NODE` only")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		explain := s.Explain
		if *node != "" {
			explain = func(ctx context.Context, id string, opts ...client.CallOption) (*api.Explanation, error) {
				return s.ExplainFor(ctx, id, *node, opts...)
			}
		}
		e, err := explain(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		return s.Print(func(w io.Writer) {
			fmt.Fprintf(w, "chain\t%s\n", e.Chain)
			if e.Pool != "" {
				fmt.Fprintf(w, "pool\t%s\n", e.Pool)
			}
			writeDemands(w, e)
			writeOwner(cmd.Context(), s, w, e.Owner, e.Vacant)
			if e.Primary != "" {
				fmt.Fprintf(w, "primary\t%s\n", e.Primary)
			}
			for _, what := range e.Waits {
				fmt.Fprintf(w, "waits\t%s\n", what)
			}
			writeExplanation(w, e, s.Wide)
		})
	})
	return cmd
}

// writeDemands writes what decides where a chain of a pool can go. Older servers send none of it.
func writeDemands(w io.Writer, e *api.Explanation) {
	if e.Spec != nil {
		fmt.Fprintf(w, "wanted\t%s\n", strings.Join(specWords(e.Spec), ", "))
	}
	if e.Load != nil {
		fmt.Fprintf(w, "load\t%g, as measured\n", *e.Load)
	}
	if q := e.Quarantine; q != nil {
		fmt.Fprintf(w, "quarantine\t%s\n\tto release it: holdfast chain retry %s\n", q.Error, e.Chain)
	}
}

func writeExplanation(w io.Writer, e *api.Explanation, wide bool) {
	action := map[string]string{
		"none": "leave it as it is", "move": "move a copy", "repair": "make a missing copy", "drop": "delete a copy",
	}[e.Action]
	switch {
	case e.Pool != "" && e.Owner == nil:
		action = "give it to a worker"
	case e.Pool != "" && e.Owner.State == "yielding":
		action = "take it from its owner"
	case e.Pool != "" && e.Action == "move":
		action = "hand it over"
	case action == "":
		action = e.Action
	}
	if e.Cause != "" && e.Action != "none" {
		action += fmt.Sprintf(" (%s)", e.Cause)
	}
	fmt.Fprintf(w, "next step\t%s\nwhy\t%s\n", action, e.Text)
	title := "until"
	for _, what := range e.WouldChange {
		fmt.Fprintf(w, "%s\t%s\n", title, what)
		title = ""
	}
	writeGoal(w, e.Goal)
	writeGates(w, e)
	if len(e.Holders)+len(e.Candidates) > 0 {
		first, last := "NODE\tCOPY", "LOWERED BY"
		if e.Pool != "" {
			first = "WORKER\tOWNER"
		}
		if wide {
			last = "AXES"
		}
		fmt.Fprintf(w, "\n%s\tSCORE\t%s\n", first, last)
		writeCandidates(w, e.Holders, "yes", wide)
		writeCandidates(w, e.Candidates, "no", wide)
	}
}

// writeGoal writes the goal that decides between two nodes, and what they have.
func writeGoal(w io.Writer, g *api.DecidingGoal) {
	switch {
	case g == nil:
	case g.Other == "":
		fmt.Fprintf(w, "goal\t%s: node %s: %s\n", g.Goal, g.Node, g.Found)
	case g.Found == string(g.OtherFound):
		fmt.Fprintf(w, "goal\tnone decides: node %s is as good as %s, the best other node (%s)\n", g.Node, g.Other, g.Found)
	default:
		fmt.Fprintf(w, "goal\t%s (%s) decides between node %s and %s, the best other node\n", g.Goal, g.Axis, g.Node, g.Other)
		fmt.Fprintf(w, "\t%s: %s\n\t%s: %s\n", g.Node, g.Found, g.Other, g.OtherFound)
	}
}

// writeGates writes the results of the checks. It says only once what the chain waits for.
func writeGates(w io.Writer, e *api.Explanation) {
	if len(e.Gates) > 0 {
		fmt.Fprintln(w, "\nCHECK\tFOR\tRESULT\tFOUND")
	}
	said := e.Text
	for _, g := range e.Gates {
		result, found := "passed", cmp.Or(g.Text, kit.Dash(g.Value)) // older servers send no text
		if !g.Pass {
			result = "stopped"
			if g.Text != "" && strings.Contains(said, g.Text) {
				found = "see above"
			}
			said += g.Text
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", g.Name, kit.Dash(g.Cause), result, found)
	}
}

// writeCandidates lists the score of each node for a chain, and why. With wide, each
// axis has a line.
func writeCandidates(w io.Writer, all []api.Candidate, copied string, wide bool) {
	for i := range all {
		c := &all[i]
		why := kit.Dash(strings.Join(reasons(c, wide), "\n\t\t\t"))
		score := findings.ShownScore(c)
		if score != nil && copied == "yes" {
			score = new(findings.RoundDown(*score, 3))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", c.Node+inParentheses(c.Name), copied, formatScore(score), why)
	}
}

// reasons returns what lowers the score of a node most or excludes it, or all axes.
func reasons(c *api.Candidate, wide bool) []string {
	var why []string
	if c.Why != "" {
		why = append(why, string(c.Why))
	}
	for i := range c.Axes {
		x := &c.Axes[i]
		switch {
		case x.Name == "gate" && c.Why != "":
		case x.Name == "gate" && x.Input != "": // a sentence that names the node
			why = append(why, string(x.Input))
		case wide:
			why = append(why, x.Name+" "+formatScore(x.Value)+inParentheses(string(x.Input)))
		case x.Name == string(c.Limiting):
			why = append(why, strings.TrimPrefix(x.Goal+": ", ": ")+x.Name+inParentheses(string(x.Input)))
		}
	}
	if why == nil && !c.Eligible {
		why = append(why, kit.Dash(c.Code))
	}
	return why
}

func nodeExplainCommand(a *kit.Access) *cobra.Command {
	return &cobra.Command{
		Use:   "explain NODE",
		Short: "Explain why a node gets copies or not, and keeps those that it has or not",
		Long: `Explains what the scheduler would do now with the copies on a node, and with chains that have no
copy there. It examines up to 200 chains of each kind, and counts those with the same reason.`,
		Example:     "  holdfast node explain n2",
		Annotations: map[string]string{kit.StaleCommand: "holdfast node show NODE"},
		RunE: a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
			e, err := s.ExplainNode(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return s.Print(func(w io.Writer) { writeNodeExplanation(w, e) })
		}),
	}
}

func writeNodeExplanation(w io.Writer, e *api.NodeExplanation) {
	copies := "possible"
	switch {
	case !e.Open:
		copies = "none, because " + string(e.Text)
	case e.Text != "":
		copies = "unlikely, because " + string(e.Text)
	}
	fmt.Fprintf(w, "node\t%s\n", e.Node)
	if e.Trouble != "" {
		fmt.Fprintf(w, "trouble\t%s\n", e.Trouble)
	}
	fmt.Fprintf(w, "new copies\t%s\n", copies)
	writeGroups(w, "\nCOPIES HERE\tTHEY\tFOR EXAMPLE", e.Held, map[string]string{"move": "move away", "drop": "are deleted"}, "stay")
	writeGroups(w, "\nOTHER CHAINS\tTHEY\tFOR EXAMPLE", e.Others, map[string]string{"move": "come here", "repair": "come here"}, "stay away")
}

// writeGroups lists what happens to chains. words has the words for actions, other the one
// for all others.
func writeGroups(w io.Writer, head string, groups []api.ChainGroup, words map[string]string, other string) {
	if len(groups) == 0 {
		return
	}
	fmt.Fprintln(w, head)
	for i := range groups {
		g := &groups[i]
		fmt.Fprintf(w, "%d\t%s\t%s: %s\n", g.Chains, cmp.Or(words[g.Action], other), g.Example, g.Text)
	}
}
