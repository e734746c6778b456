package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// FreezeCommand returns the command `holdfast freeze`.
func FreezeCommand(a *kit.Access) *cobra.Command {
	var span time.Duration
	cmd := a.Act(&cobra.Command{
		Use:   "freeze",
		Short: "Start no moves or repairs until thawed",
		Long: `Stops the cluster from starting moves and repairs, until "holdfast thaw" or for the time in --for.
Open moves finish, and you can still move chains yourself.`,
		Example: "  holdfast freeze --for 1h --reason \"network maintenance\"",
	}, func(ctx context.Context, s *kit.Session, _ []string, why string) (string, error) {
		if span < 0 {
			return "", kit.Usage("--for: %v is negative", span)
		}
		_, err := s.Freeze(ctx, span, why)
		if span > 0 {
			return fmt.Sprintf("the cluster is frozen for %s; to end it earlier: holdfast thaw", kit.FormatSpan(span)), err
		}
		return "the cluster is frozen; to end it: holdfast thaw", err
	})
	cmd.Flags().DurationVar(&span, "for", 0, "`TIME` after which the freeze ends, such as 1h")
	return cmd
}

// ThawCommand returns the command `holdfast thaw`.
func ThawCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:     "thaw",
		Short:   "End a freeze",
		Example: "  holdfast thaw --reason \"maintenance is over\"",
	}, func(ctx context.Context, s *kit.Session, _ []string, why string) (string, error) {
		_, err := s.Thaw(ctx, why)
		return "the cluster is no longer frozen", err
	})
}

// RepairCommand returns the command `holdfast repair`.
func RepairCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("repair", "Resume repair after many copies were lost at once",
		"  holdfast repair resume --reason \"the zone is gone for good\"")
	cmd.AddCommand(a.Act(&cobra.Command{
		Use:   "resume",
		Short: "End the repair pause",
		Long: `Ends the repair pause. When many nodes are lost at once, the cluster waits for them to come back
before it copies all their data. "holdfast status" shows whether repair is paused.`,
		Example: "  holdfast repair resume --reason \"the zone is gone for good\"",
	}, func(ctx context.Context, s *kit.Session, _ []string, why string) (string, error) {
		_, err := s.ResumeRepair(ctx, why)
		return "repair is resumed", err
	}))
	return cmd
}
