package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

func chainHandoverCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "handover CHAIN",
		Short: "Make another node or worker the owner of a chain",
		Long: `Asks the owner of a chain to finish its work, and waits until another node owns the chain. No data
is copied. Without --to, the cluster chooses a node with a live copy. An owner that takes longer
than handover_timeout (see "holdfast config show", or "holdfast pool show") loses the chain.

A database goes only to a member that is connected, and lags by at most 2 s.

A chain of a pool goes to another worker of that pool. --to names it as POOL:ID, or by its name.`,
		Example: "  holdfast chain handover web --reason \"n1 is slow\"\n  holdfast chain handover web --to n2\n" +
			"  holdfast chain handover rooms-7 --to rooms:57",
	}
	why := kit.ReasonFlag(cmd)
	to := cmd.Flags().String("to", "", "`OWNER`: the node or worker that should get the chain")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		before, err := s.Chain(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		kind := ownerKind(before)
		if kind == "node" && *to != "" {
			if *to, err = s.ResolveNode(cmd.Context(), *to); err != nil {
				return err
			}
		}
		began := time.Now()
		c, err := s.HandOver(cmd.Context(), args[0], *to, *why)
		if err != nil {
			return err
		}
		old := before.Owner
		if old == nil {
			old = c.Owner // it has become the owner since
		}
		now, err := waitOwner(cmd.Context(), s, c, old)
		switch {
		case err != nil:
			return err
		case now.Node == old.Node:
			return fmt.Errorf("%s %s owns chain %s again, because no other %[1]s could take it; to see why: holdfast chain explain %[3]s",
				kind, now.Node, c.ID)
		}
		took, how := kit.FormatSpan(time.Since(began)), "gave it up, which took"
		if !s.JSON && wasTaken(cmd.Context(), s, c.ID, old) { // -o json prints the last answer
			how = "did not give it up, and lost it after"
		}
		text := fmt.Sprintf("%s %s owns chain %s now; %[1]s %[4]s %s %s", kind, ownerName(now), c.ID, ownerName(old), how, took)
		if *to != "" && now.Node != *to && string(now.Name) != *to {
			text += fmt.Sprintf("\n%s %s could not take it", kind, *to)
		}
		return s.Say("%s%s", text, lossNote(before, ""))
	})
	return cmd
}

// wasTaken reports whether the decisions say that an owner has lost a chain without releasing it.
func wasTaken(ctx context.Context, s *kit.Session, chain string, old *api.Owner) bool {
	l, err := s.Decisions(ctx, client.DecisionFilter{Chain: chain, Node: old.Node, Limit: 10})
	if err != nil {
		return false
	}
	for i := range l.Decisions {
		if d := &l.Decisions[i]; d.Verdict == "accepted" && (d.Kind == "release" || d.Kind == "expire") {
			return d.Kind == "expire"
		}
	}
	return false
}

// ownerKind returns what owns a chain: a node or a worker.
func ownerKind(c *api.Chain) string {
	if c.Spec.Pool != "" {
		return "worker"
	}
	return "node"
}

// ownerName returns the id of an owner, and the name of a worker that has one.
func ownerName(o *api.Owner) string { return o.Node + inParentheses(string(o.Name)) }

// Times of a hand-over.
const (
	ownerSlack = 10 * time.Second // for a new owner, after the old one had to give the chain back
	ownerWait  = time.Second      // for one answer
)

// handoverTimes returns how long a worker of a pool, or with "" a node, may take to give a chain back, and
// after which time the chain should have its next owner.
func handoverTimes(ctx context.Context, s *kit.Session, pool string) (timeout, limit time.Duration, err error) {
	cfg, err := s.Config(ctx)
	if err != nil {
		return 0, 0, err
	}
	timeout = time.Duration(cfg.HandoverTimeout)
	if pool == "" {
		return timeout, timeout + ownerSlack, nil
	}
	p, err := s.Pool(ctx, pool)
	if err != nil {
		return 0, 0, err
	}
	if p.Settings != nil && p.Settings.HandoverTimeout != nil {
		timeout = time.Duration(*p.Settings.HandoverTimeout)
	}
	status, err := s.Status(ctx)
	if err != nil {
		return 0, 0, err
	}
	// A worker that does not yield keeps the chain for another lease (docs/internals/rules.md#w3).
	return timeout, timeout + time.Duration(max(cfg.LeaseTTL, status.Owned.LeaseTTL)) + ownerSlack, nil
}

// waitOwner waits until a chain has an owner with another token than old, and returns it.
func waitOwner(ctx context.Context, s *kit.Session, of *api.Chain, old *api.Owner) (*api.Owner, error) {
	chain := of.ID
	timeout, limit, err := handoverTimes(ctx, s, string(of.Spec.Pool))
	if err != nil {
		return nil, err
	}
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var now *api.Owner
	var seen client.Meta
	err = poll(waiting, s, func() (string, error) {
		for until := time.Now().Add(ownerWait); time.Now().Before(until); {
			c, err := s.Chain(waiting, chain, client.After(seen.Revision, ownerWait), client.WithMeta(&seen))
			if err != nil {
				return "", err
			}
			if now = c.Owner; now != nil && (old == nil || now.Token != old.Token) {
				return "", nil
			}
		}
		if now == nil {
			return fmt.Sprintf("chain %s has no owner yet", chain), nil
		}
		return fmt.Sprintf("%s %s is finishing its work; it loses the chain after %s",
			ownerKind(of), now.Node, kit.FormatSpan(timeout)), nil
	})
	if errors.Is(waiting.Err(), context.DeadlineExceeded) {
		return nil, fmt.Errorf("chain %s has no new owner after %s; to see why: holdfast chain explain %s",
			chain, kit.FormatSpan(limit), chain)
	}
	return now, err
}

// waitOwnsNothing waits until a node has handed over what it owns. It fails if no chain is handed
// over for longer than an owner may take.
func waitOwnsNothing(ctx context.Context, s *kit.Session, n *api.Node) error {
	if n.Owners == 0 {
		return nil
	}
	cfg, err := s.Config(ctx)
	if err != nil {
		return err
	}
	limit := time.Duration(cfg.HandoverTimeout) + ownerSlack
	left, since := n.Owners, time.Now()
	return poll(ctx, s, func() (string, error) {
		now, err := s.Node(ctx, n.ID)
		switch {
		case err != nil:
			return "", err
		case now.Owners == 0:
			return "", nil
		case now.Owners < left:
			left, since = now.Owners, time.Now()
		case time.Since(since) > limit:
			return "", fmt.Errorf("node %s still owns %s that no other node takes over, and which would have no owner while it is stopped; to see them: holdfast chain list --owner %s",
				n.ID, plural.Of(left, "chain"), n.ID)
		}
		return fmt.Sprintf("node %s is handing over %s", n.ID, plural.Of(left, "chain")), nil
	})
}

// ownerWords says who owns a chain, or why nobody does. It returns "" if the chain needs no owner.
// now is the cluster time, 0 if it is not known.
func ownerWords(o *api.Owner, vacant *api.Vacancy, now api.ClusterTime) string {
	span := func(since api.ClusterTime) string {
		if now == 0 {
			return ""
		}
		return " for " + kit.FormatCoarse(time.Duration(now-since))
	}
	switch {
	case vacant != nil:
		return "none" + span(vacant.Since) + ": " + vacant.Why
	case o == nil:
		return ""
	case o.State == "yielding":
		return fmt.Sprintf("%s%s, token %d; it is giving the chain back", ownerName(o), span(o.Since), o.Token)
	}
	return fmt.Sprintf("%s%s, token %d", ownerName(o), span(o.Since), o.Token)
}

// writeOwner writes who owns a chain, if it needs an owner.
func writeOwner(ctx context.Context, s *kit.Session, w io.Writer, o *api.Owner, vacant *api.Vacancy) {
	if o != nil || vacant != nil {
		fmt.Fprintf(w, "owner\t%s\n", ownerWords(o, vacant, s.Now(ctx)))
	}
}

// ownerCells returns the owner of a chain, for how long, and its token, for a table.
func ownerCells(c *api.Chain, now api.ClusterTime) string {
	span := func(since api.ClusterTime) string {
		if now == 0 || c.Stale != "" {
			return "-"
		}
		return kit.FormatCoarse(time.Duration(now - since))
	}
	switch {
	case c.Owner != nil:
		return fmt.Sprintf("%s\t%s\t%d", c.Owner.Node, span(c.Owner.Since), c.Owner.Token)
	case c.Vacant != nil:
		return "none\t" + span(c.Vacant.Since) + "\t-"
	}
	return "-\t-\t-"
}

// writeVacant lists chains that need an owner and have none.
func writeVacant(w io.Writer, chains []api.Chain, now api.ClusterTime) {
	if len(chains) == 0 {
		fmt.Fprintln(w, "Every chain that needs an owner has one.")
		return
	}
	rows := [][]string{{"CHAIN", "POOL", "LIVE COPIES", "NO OWNER FOR", "WHY"}}
	for i := range chains {
		c := &chains[i]
		span, why := "-", "-"
		if v := c.Vacant; v != nil && now != 0 {
			span, why = kit.FormatCoarse(time.Duration(now-v.Since)), v.Why
		}
		copies := ""
		if c.Spec.Pool == "" {
			copies = fmt.Sprintf("%s of %s", liveWords(c), number(c.Spec.Desired))
		}
		rows = append(rows, []string{c.ID, string(c.Spec.Pool), copies, span, why})
	}
	writeFilledColumns(w, rows)
}
