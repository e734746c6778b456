package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

const (
	drainEvery     = time.Second      // between two looks at a drain
	drainLineEvery = 10 * time.Second // between two lines where there is no terminal
	barWidth       = 20
	stuckNamed     = 3 // stuck chains that a message names
)

func nodeDrainCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all copies off a node, to take it out for good",
		Long: `Moves all copies off a node that will not come back, and gives it no new ones. Each copy is deleted
only after its replacement is complete. The drain goes on without this command. A drained node hands
its vote to a standby, if there is one. Keep it running until you have removed it.

The command first plans the drain. It names the copies that could not leave, and what would help. If
no copy could leave, it starts nothing, and the exit code is 3.

With --deadline, the drain ends at that time. A node that still has copies then is "drain-failed":
it keeps them and gets no new ones. With --wait, the exit code is 0 only if the node is drained.`,
		Example: "  holdfast node drain n3 --wait --reason \"old machine\"\n  holdfast node drain n3 --deadline 2h\n  holdfast node drain n3 --cancel",
	}
	why := kit.ReasonFlag(cmd)
	deadline := cmd.Flags().Duration("deadline", 0, "`TIME` after which the drain ends, such as 2h (default: none)")
	wait := cmd.Flags().Bool("wait", false, "wait until the drain has ended, and show its progress")
	cancel := cmd.Flags().Bool("cancel", false, "end the drain; the node stays cordoned and keeps the copies that it has")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		switch {
		case *deadline < 0:
			return kit.Usage("--deadline: %v is negative", *deadline)
		case *cancel && (*wait || *deadline != 0):
			return kit.Usage("--cancel goes with neither --wait nor --deadline")
		case *cancel:
			return cancelDrain(cmd.Context(), s, args[0], *why)
		}
		n, err := startDrain(cmd.Context(), s, args[0], *deadline, *why)
		if err != nil {
			return err
		}
		if *wait && n.Eligibility == "draining" {
			if n, err = waitDrained(cmd.Context(), s, n); err != nil {
				return err
			}
		}
		if *wait && n.Eligibility == "drained" {
			if err := waitOwnsNothing(cmd.Context(), s, n); err != nil {
				return err
			}
		}
		return sayDrain(cmd.Context(), s, n)
	})
	return cmd
}

func cancelDrain(ctx context.Context, s *kit.Session, id, why string) error {
	n, err := s.CancelDrain(ctx, id, why)
	switch {
	case err != nil:
		return err
	case n.Eligibility != "cordoned":
		return s.Say("node %s is not draining", id)
	}
	return s.Say("node %s is cordoned: it keeps %s and gets no new ones\nto use it again: holdfast node uncordon %s",
		id, countCopies(copiesOn(n)), id)
}

// copiesOn returns the number of copies that a node has, in any phase.
func copiesOn(n *api.Node) int { return n.Holders.Ready + n.Holders.Pulling + n.Holders.Dropping }

func countCopies(n int) string { return kit.Copies(&n) }

// startDrain starts a drain, unless no copy could leave the node. A drain that is already
// running continues, with a new deadline if one is given.
func startDrain(ctx context.Context, s *kit.Session, id string, deadline time.Duration, why string) (*api.Node, error) {
	n, err := s.Node(ctx, id)
	if err != nil || n.Eligibility == "drained" || n.Eligibility == "draining" && deadline == 0 {
		return n, err
	}
	f, err := s.DrainForecast(ctx, id)
	if err != nil {
		return nil, err
	}
	if !s.JSON && f.StuckAll > 0 {
		if err := s.Print(func(w io.Writer) { writeStuck(w, f.Stuck, f.StuckAll, f.Copies) }); err != nil {
			return nil, err
		}
	}
	if f.Copies > 0 && f.StuckAll == f.Copies && n.Eligibility != "draining" {
		return nil, api.NewProblem(api.IneligibleTarget, "node %s is not drained, because none of its copies could leave: %s", id, f.Stuck[0].Help)
	}
	warnAlways(s, f.Warnings...)
	if n.Owners > 0 {
		sayNotes(s, stopNotes(ctx, s, id, true))
	}
	return s.Drain(ctx, id, deadline, why)
}

// writeStuck lists why copies cannot leave their node, and what would help.
func writeStuck(w io.Writer, stuck []api.StuckCopy, all, copies int) {
	fmt.Fprintf(w, "stuck\t%d of %s cannot leave\n", all, countCopies(copies))
	type cause struct{ why, help string }
	chains := map[cause][]string{}
	var causes []cause
	for _, c := range stuck {
		k := cause{c.Why, c.Help}
		if chains[k] == nil {
			causes = append(causes, k)
		}
		chains[k] = append(chains[k], c.Chain)
	}
	for _, k := range causes {
		names := chains[k]
		if more := len(names) - stuckNamed; more > 0 {
			names = append(names[:stuckNamed:stuckNamed], fmt.Sprintf("%d more", more))
		}
		fmt.Fprintf(w, "chains\t%s\nwhy\t%s\nwhat helps\t%s\n", strings.Join(names, ", "), k.why, k.help)
	}
}

// waitDrained shows the progress of a drain until it has ended, and returns the node. It
// continues while no node answers, because the drain does, too.
func waitDrained(ctx context.Context, s *kit.Session, n *api.Node) (*api.Node, error) {
	id, bar := n.ID, s.Program.Progress()
	defer bar.Clear()
	shown, lineAt := "", time.Time{}
	shownAt := time.Now() // what waits for replicas changes all the time, and mostly passes soon
	for n.Eligibility == "draining" {
		if why := stuckCauses(n.Drain); why != shown && why != "" && (n.Drain.Waiting == nil || time.Since(shownAt) >= drainLineEvery) {
			bar.Clear()
			s.Hint("%s", strings.TrimSuffix(kit.Layout(why, max(kit.Columns(s.Program.Stderr), kit.WidthPiped), true), "\n"))
			shown, shownAt = why, time.Now()
		}
		if line := drainLine(n.Drain); bar != nil {
			bar.Show(drainBar(n.Drain) + line)
		} else if time.Since(lineAt) >= drainLineEvery {
			s.Hint("%s", line)
			lineAt = time.Now()
		}
		select {
		case <-ctx.Done():
		case <-time.After(drainEvery):
		}
		now, err := s.Node(ctx, id)
		var problem *api.Problem
		switch {
		case ctx.Err() != nil:
			return nil, fmt.Errorf("interrupted, but the drain of node %s goes on; to follow it: holdfast node drain %s --wait; to end it: holdfast node drain %s --cancel", id, id, id)
		case errors.As(err, &problem) && kit.Refused(problem):
			return nil, err
		case err == nil:
			n = now
		}
	}
	return n, nil
}

// stuckCauses returns a table of the copies that are stuck, or wait for replicas. It is empty if none does.
func stuckCauses(d *api.Drain) string {
	var text strings.Builder
	if d != nil && d.StuckAll > 0 {
		writeStuck(&text, d.Stuck, d.StuckAll, d.Left)
	}
	if d != nil {
		writeWaiting(&text, d.Waiting)
	}
	return text.String()
}

// drainLine describes the progress of a drain.
func drainLine(d *api.Drain) string {
	if d == nil { // an older server
		return "no details are known"
	}
	line := countCopies(d.Left) + " left"
	if d.Total >= d.Left {
		line = fmt.Sprintf("%d of %s left", d.Left, countCopies(d.Total))
	}
	line += fmt.Sprintf(", %d moving, %d stuck", d.Moving, d.StuckAll)
	if len(d.Waiting) > 0 {
		line += fmt.Sprintf(", %d waiting for replicas", len(d.Waiting))
	}
	if d.Estimate != nil {
		line += ", about " + kit.FormatCoarse(max(time.Duration(*d.Estimate), time.Second)) + " to go"
	}
	return line
}

// drainBar returns a bar for a terminal, or "" if the size of the drain is unknown.
func drainBar(d *api.Drain) string {
	if d == nil || d.Total < max(d.Left, 1) {
		return ""
	}
	done := barWidth * (d.Total - d.Left) / d.Total
	return "[" + strings.Repeat("#", done) + strings.Repeat("-", barWidth-done) + "] "
}

// sayDrain says how a drain has ended and what comes next, or how to follow it.
func sayDrain(ctx context.Context, s *kit.Session, n *api.Node) error {
	switch n.Eligibility {
	case "drained":
		if n.KeptChains > 0 {
			return s.Say("node %s is drained, but keeps deleted or replaced data of %s\n"+
				"A removal gives up those copies. To keep them, wait for delete_grace, or undelete the chains.\n"+
				"next: %s", n.ID, plural.Of(n.KeptChains, "chain"), afterDrain(ctx, s, n))
		}
		next := afterDrain(ctx, s, n)
		if l, err := s.Orphans(ctx, n.ID, client.Page{Limit: 1}); err == nil && len(l.Orphans) > 0 {
			next += "\nBefore a removal, adopt or purge its orphans, which may be the only copies of their data:\n" +
				"  holdfast node orphans " + n.ID
		}
		return s.Say("node %s is drained: it has no copies left\nnext: %s", n.ID, next)
	case "draining":
		return s.Say("draining node %s: %s\nto follow it: holdfast node drain %s --wait", n.ID, drainLine(n.Drain), n.ID)
	}
	if err := s.Print(func(w io.Writer) { fmt.Fprint(w, stuckCauses(n.Drain)) }); err != nil {
		return err
	}
	if n.Eligibility == "drain-failed" {
		return fmt.Errorf("the drain of node %s has failed: %s had not left at its deadline; the node keeps what it has and gets no new copies; to try again: holdfast node drain %s",
			n.ID, countCopies(copiesOn(n)), n.ID)
	}
	return fmt.Errorf("the drain of node %s has been ended: the node is %s", n.ID, n.Eligibility)
}
