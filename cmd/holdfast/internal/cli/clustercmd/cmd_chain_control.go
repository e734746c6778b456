package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

func chainCancelMoveCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:   "cancel-move CHAIN",
		Short: "Cancel the open and queued moves of a chain",
		Long: `Cancels the open and queued moves of a chain. What has been copied so far is deleted. The target
gets no copy of the chain for the next minute (backoff_min), so that the same move does not start
again at once. "holdfast chain retry" ends that.`,
		Example: "  holdfast chain cancel-move web --reason \"wrong node\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		_, err := s.CancelMove(ctx, args[0], why)
		return fmt.Sprintf("the moves of chain %s are called off; to see what follows: holdfast chain explain %[1]s", args[0]), err
	})
}

func chainRetryCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:   "retry CHAIN",
		Short: "Try a chain again at once after failures",
		Long: `After a failure, the cluster waits before it copies a chain to the same node again, and after
several failures before it copies the chain at all. This ends the wait. Use it when you have fixed
the cause.

It also releases a chain of a pool that is quarantined because its owners kept crashing.`,
		Example: "  holdfast chain retry web --reason \"switch replaced\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		_, err := s.RetryChain(ctx, args[0], why)
		return fmt.Sprintf("earlier failures of chain %s are forgotten; to see what follows: holdfast chain explain %[1]s", args[0]), err
	})
}

func chainPinCommand(a *kit.Access) *cobra.Command {
	var span time.Duration
	cmd := a.Act(&cobra.Command{
		Use:   "pin CHAIN",
		Short: "Keep the rebalancer from moving a chain",
		Long: `Keeps the rebalancer from moving a chain, for the time in --for or until "holdfast chain unpin".
Missing copies are still made, and copies still leave nodes that are emptied.

Without --for this sets the policy of the chain to pinned. "holdfast chain unpin" restores the
policy; if that was lazy, the label ` + unpinnedPolicy + `=lazy records it.`,
		Example: "  holdfast chain pin web --for 2h --reason \"load test\"\n  holdfast chain pin web --reason \"release week\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		switch {
		case span < 0:
			return "", kit.Usage("--for: %v is negative", span)
		case span == 0:
			return changePolicy(ctx, s, args[0], why, pin)
		}
		_, err := s.PinChain(ctx, args[0], span, why)
		return fmt.Sprintf("balance does not move chain %s for %s; to end it earlier: holdfast chain unpin %[1]s",
			args[0], kit.FormatSpan(span)), err
	})
	cmd.Flags().DurationVar(&span, "for", 0, "`TIME` after which the pin ends, such as 2h")
	return cmd
}

func chainUnpinCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:     "unpin CHAIN",
		Short:   "Let the rebalancer move a pinned chain again",
		Example: "  holdfast chain unpin web --reason \"release done\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		c, err := s.Chain(ctx, args[0])
		if err != nil {
			return "", err
		}
		if c.PinnedUntil != 0 {
			if _, err := s.UnpinChain(ctx, args[0], why); err != nil {
				return "", err
			}
			if c.Spec.Policy != "pinned" {
				return fmt.Sprintf("balance may move chain %s again", args[0]), nil
			}
		}
		return changePolicy(ctx, s, args[0], why, unpin)
	})
}
