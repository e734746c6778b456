package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

func chainGrantCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "grant CHAIN…",
		Short: "Give databases a primary although seals are missing, which may lose writes",
		Long: `A database stays without a primary until enough copies have sealed to prove that one of
them has every confirmed write. If the missing ones will not come back with their data, this command
makes the copy with the highest position, on any node, the primary.

Other copies that may have more are kept for delete_grace, and "holdfast chain versions" lists them.
But a member is overwritten if its adapter cannot set it aside.

Without --allow-data-loss, it changes nothing: it says what is missing, what may be lost and what
would be overwritten, and the exit code is 3. If one of several chains is refused, it goes on with
the others.

With --on-silence continue, the last primary may still serve if it and --acks of its replicas do not
answer. Then the grant is refused, and names their machines. Turn them off, and add --machines-off.`,
		Example: "  holdfast chain grant shop\n  holdfast chain grant shop --allow-data-loss --to n2 --reason \"n1 and n3 have burnt\"\n" +
			"  holdfast chain grant shop blog wiki --allow-data-loss --reason \"power cut\"",
	}
	why := kit.ReasonFlag(cmd)
	to := cmd.Flags().String("to", "", "`NODE` whose copy should lead (default: that with the highest position)")
	lossy := cmd.Flags().Bool("allow-data-loss", false, "accept that confirmed writes may be lost; needs --reason")
	off := cmd.Flags().Bool("machines-off", false, "state that the machines on which the last primary may serve are off")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) (err error) {
		if *lossy && *why == "" {
			return kit.Usage("--allow-data-loss needs --reason")
		}
		if *to != "" {
			if *to, err = s.ResolveNode(cmd.Context(), *to); err != nil {
				return err
			}
		}
		request := api.GrantRequest{To: api.NullString(*to), AllowDataLoss: *lossy, Reason: api.NullString(*why)}
		request.MachinesOff = *off
		if len(args) == 1 {
			return grant(cmd.Context(), s, args[0], request)
		}
		return grantEach(cmd.Context(), s, args, request)
	})
	return cmd
}

func grant(ctx context.Context, s *kit.Session, chain string, request api.GrantRequest) error {
	c, err := s.Grant(ctx, chain, request)
	switch {
	case err != nil:
		return err
	case c.Owner == nil:
		return fmt.Errorf("chain %s has lost its new primary again; to see why: holdfast chain show %[1]s", chain)
	}
	defer warn(s, c.Warnings)
	return s.Say("node %s is the primary of chain %s now, with token %d", c.Owner.Node, c.ID, c.Owner.Token)
}

// grantEach goes on after a refusal that concerns one chain.
func grantEach(ctx context.Context, s *kit.Session, chains []string, request api.GrantRequest) error {
	var first *api.Problem
	failed := 0
	for _, chain := range chains {
		err := grant(ctx, s, chain, request)
		var p *api.Problem
		switch {
		case err == nil:
		case !errors.As(err, &p) || slices.Contains([]api.Code{api.NoLeader, api.Unauthorized, api.Forbidden}, p.Code):
			return err
		default:
			fmt.Fprint(s.Program.Stderr,
				kit.Layout(chain+"\t"+p.Detail, max(kit.Columns(s.Program.Stderr), kit.WidthPiped), true))
			first, failed = cmp.Or(first, p), failed+1
		}
	}
	if first != nil {
		return api.NewProblem(first.Code, "%d of %d chains were not granted", failed, len(chains))
	}
	return nil
}

// healthWords returns the health of a chain. That it takes no writes matters more than how many copies it
// has, unless it still waits for its first ones.
func healthWords(c *api.Chain) string {
	if c.Stale != "" {
		return NotKnown
	}
	r := c.Replication
	if r != nil && (r.NoWrites != "" || c.Vacant != nil) && (c.Health == "healthy" || len(r.Members) > 0) {
		return "no writes"
	}
	return c.Health
}

// writeOutage says how many chains take no writes, if some of them are counted by the copies that they lack.
func writeOutage(w io.Writer, s *api.ClusterStatus) {
	if r := s.Replication; r != nil && r.Sealing.Chains+r.NoWrites.Chains > r.Unwritable {
		fmt.Fprintf(w, "writes\tnone in %d of %d databases\n", r.Sealing.Chains+r.NoWrites.Chains, r.Chains)
	}
}

// hintGrant says how a chain that has taken existing data gets its primary.
func hintGrant(s *kit.Session, chain string) {
	s.Hint("It has no primary until you grant one. To see which copy would lead: holdfast chain grant %s", chain)
}

// hintSpare says if a new chain has too few copies to do without one.
func hintSpare(s *kit.Session, c *api.Chain) {
	if acks, desired := c.Spec.Acks, c.Spec.Desired; acks != nil && desired != nil && *acks > 0 && *desired < *acks+2 {
		s.Hint("It confirms no writes while one of them is down. To change that: holdfast chain update %s --desired %d",
			c.ID, *acks+2)
	}
}

// writeReplication writes the members of a database, and whether it takes writes.
func writeReplication(w io.Writer, c *api.Chain) {
	r := c.Replication
	if r == nil {
		return
	}
	switch {
	case c.Owner == nil:
	case c.Stale != "":
		fmt.Fprintf(w, "writes\t%s; the primary was at %s\n", NotKnown, c.Owner.Address)
	case r.Serving == nil:
		fmt.Fprintf(w, "writes\tat %s; only the leader knows whether it serves, and the positions\n", c.Owner.Address)
	case r.NoWrites != "":
		fmt.Fprintf(w, "writes\tnone, because %s\n", r.NoWrites)
	default:
		fmt.Fprintf(w, "writes\tat %s\n", c.Owner.Address)
	}
	if len(r.Members) == 0 {
		fmt.Fprintln(w, "members\tnone before the first primary")
	} else {
		fmt.Fprintf(w, "members\t%s\n", kit.List(r.Members))
	}
	writeCopyHealth(w, r.Copies)
}

// writeStandings lists the copies of a database.
func writeStandings(w io.Writer, c *api.Chain) {
	fmt.Fprintln(w, "\nNODE\tCOPY\tROLE\tADDRESS\tPOSITION\tLAG")
	for i := range c.Replication.Copies {
		x := &c.Replication.Copies[i]
		state, position := "gone", "-"
		if i := slices.IndexFunc(c.Holders, func(h api.Holder) bool { return h.Node == x.Node }); i >= 0 {
			state = copyState(&c.Holders[i])
		}
		if p := x.Position; p != nil {
			position = fmt.Sprintf("%d/%d", p.Token, p.Offset)
		} else if p := x.Unproven; p != nil {
			position = fmt.Sprintf("%d/%d?", p.Token, p.Offset)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", x.Node, state, x.Role, kit.Dash(x.Address), position, lagWords(x))
	}
}

// lagWords returns the lag of a copy as an offset and a time, and what is wrong with the copy.
func lagWords(x *api.CopyStand) string {
	if x.Lag == nil || x.LagTime == nil || x.Position == nil {
		return kit.Dash(x.Trouble)
	}
	text := strconv.FormatUint(*x.Lag, 10)
	if *x.Lag > 0 {
		text += " for " + kit.FormatSpan(time.Duration(*x.LagTime))
	}
	if x.Error != "" {
		text += "; its step fails: " + string(x.Error)
	}
	return text
}

// writeWaiting lists the first copies of a drain that wait for replicas.
func writeWaiting(w io.Writer, waiting []api.WaitingCopy) {
	title := "waiting"
	for _, c := range waiting[:min(len(waiting), stuckNamed)] {
		fmt.Fprintf(w, "%s\t%s: %s\n", title, c.Chain, c.Why)
		title = ""
	}
	if more := len(waiting) - stuckNamed; more > 0 {
		fmt.Fprintf(w, "\tand %d more\n", more)
	}
}
