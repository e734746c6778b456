package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

func chainHandoverCommand(a *access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "handover CHAIN",
		Short: "Make another node the owner of a chain",
		Long: `Asks the owner of a chain to finish its work, and waits until another node owns the chain. No data
is copied. Without --to, the cluster chooses a node with a live copy. An owner that takes longer
than handover_timeout (see "holdfast config show") loses the chain.`,
		Example: "  holdfast chain handover web --reason \"n1 is slow\"\n  holdfast chain handover web --to n2",
	}
	why := reason(cmd)
	to := cmd.Flags().String("to", "", "`NODE` that should become the owner")
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, args []string) error {
		before, err := s.Chain(cmd.Context(), args[0])
		if err != nil {
			return err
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
		now, err := s.waitOwner(cmd.Context(), c.ID, old)
		switch {
		case err != nil:
			return err
		case now.Node == old.Node:
			return fmt.Errorf("node %s owns chain %s again, because no other node could take it; to see why: holdfast chain explain %s", now.Node, c.ID, c.ID)
		}
		text := fmt.Sprintf("node %s owns chain %s now; node %s gave it up, which took %s", now.Node, c.ID, old.Node, formatSpan(time.Since(began)))
		if *to != "" && now.Node != *to {
			text += fmt.Sprintf("\nnode %s could not take it", *to)
		}
		return s.say("%s", text)
	})
	return cmd
}

// Times of a hand-over.
const (
	ownerSlack = 10 * time.Second // for a new owner, after the old one had to give the chain back
	ownerWait  = time.Second      // for one answer
)

// waitOwner waits until a chain has an owner with another token than old, and returns it.
func (s *session) waitOwner(ctx context.Context, chain string, old *api.Owner) (*api.Owner, error) {
	cfg, err := s.Config(ctx)
	if err != nil {
		return nil, err
	}
	limit := time.Duration(cfg.HandoverTimeout) + ownerSlack
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var now *api.Owner
	var seen client.Meta
	err = s.poll(waiting, func() (string, error) {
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
		return fmt.Sprintf("node %s is finishing its work; it loses the chain after %s", now.Node, formatSpan(time.Duration(cfg.HandoverTimeout))), nil
	})
	if errors.Is(waiting.Err(), context.DeadlineExceeded) {
		return nil, fmt.Errorf("chain %s has no new owner after %s; to see why: holdfast chain explain %s", chain, formatSpan(limit), chain)
	}
	return now, err
}

// waitOwnsNothing waits until a node has handed over what it owns. It fails if no chain is handed
// over for longer than an owner may take.
func (s *session) waitOwnsNothing(ctx context.Context, n *api.Node) error {
	if n.Owners == 0 {
		return nil
	}
	cfg, err := s.Config(ctx)
	if err != nil {
		return err
	}
	limit := time.Duration(cfg.HandoverTimeout) + ownerSlack
	left, since := n.Owners, time.Now()
	return s.poll(ctx, func() (string, error) {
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
				n.ID, plural(left, "chain"), n.ID)
		}
		return fmt.Sprintf("node %s is handing over %s", n.ID, plural(left, "chain")), nil
	})
}

// ownerWords says who owns a chain, or why nobody does. It returns "" if the chain needs no owner.
// now is the cluster time, 0 if it is not known.
func ownerWords(o *api.Owner, vacant *api.Vacancy, now api.ClusterTime) string {
	span := func(since api.ClusterTime) string {
		if now == 0 {
			return ""
		}
		return " for " + formatCoarse(time.Duration(now-since))
	}
	switch {
	case vacant != nil:
		return "none" + span(vacant.Since) + ": " + vacant.Why
	case o == nil:
		return ""
	case o.State == "yielding":
		return fmt.Sprintf("%s%s, token %d; it is giving the chain back", o.Node, span(o.Since), o.Token)
	}
	return fmt.Sprintf("%s%s, token %d", o.Node, span(o.Since), o.Token)
}

// writeOwner writes who owns a chain, if it needs an owner.
func (s *session) writeOwner(ctx context.Context, w io.Writer, o *api.Owner, vacant *api.Vacancy) {
	if o != nil || vacant != nil {
		fmt.Fprintf(w, "owner\t%s\n", ownerWords(o, vacant, s.now(ctx)))
	}
}

// ownerCells returns the owner of a chain, for how long, and its token, for a table.
func ownerCells(c *api.Chain, now api.ClusterTime) string {
	span := func(since api.ClusterTime) string {
		if now == 0 {
			return "-"
		}
		return formatCoarse(time.Duration(now - since))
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
	fmt.Fprintln(w, "CHAIN\tLIVE COPIES\tNO OWNER FOR\tWHY")
	for i := range chains {
		c := &chains[i]
		span, why := "-", "-"
		if v := c.Vacant; v != nil && now != 0 {
			span, why = formatCoarse(time.Duration(now-v.Since)), v.Why
		}
		fmt.Fprintf(w, "%s\t%d of %s\t%s\t%s\n", c.ID, live(c), number(c.Spec.Desired), span, why)
	}
}
