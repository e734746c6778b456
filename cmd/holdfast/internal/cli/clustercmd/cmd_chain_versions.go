package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

func chainVersionsCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "versions CHAIN",
		Short: "List or erase the other contents of a chain that nodes still have",
		Long: `Lists the contents of a chain that nodes have besides the current one, the probably newest first.
"holdfast chain revert" makes one of them current.

  deleted      the chain was deleted
  replaced     a revert, a recovery or a restored backup has taken its place
  uncommitted  an upload that was refused, or never committed
  left-behind  "chain grant" chose another copy of a database
  found        a recovery has found it; it may be newer than what the chain serves
  older        its node has not copied the current content yet
  foreign      another cluster made it

The first four are erased after delete_grace, or when their room is needed. Found ones stay until
you revert to a version, or erase them with --purge. A content that the cluster has never known
counts as found, even if a client has created or written its chain since the recovery. A replaced
one stays too if the recovery has gone on with an upload that may have failed.`,
		Example: "  holdfast chain versions web\n  holdfast chain versions web --purge --reason \"checked, not needed\"",
	}
	why := kit.ReasonFlag(cmd)
	purge := cmd.Flags().Bool("purge", false, "erase all versions but the older and foreign ones; needs --reason")
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if *purge {
			if *why == "" {
				return kit.Usage("--purge needs --reason")
			}
			if _, err := s.PurgeVersions(cmd.Context(), args[0], *why); err != nil {
				return err
			}
			return s.Say("the kept versions of chain %s are erased", args[0])
		}
		l, err := s.Versions(cmd.Context(), args[0], at())
		if err != nil {
			return err
		}
		return s.Print(func(w io.Writer) { writeVersions(w, l, s.Wide) })
	})
	return cmd
}

func writeVersions(w io.Writer, l *api.VersionList, wide bool) {
	short := func(sum string) string {
		if wide {
			return kit.Dash(sum)
		}
		return kit.Dash(sum[:min(len(sum), 12)])
	}
	returns := func(v api.Version) bool { return v.State == "deleted" && keptSize(&v) != "gone" }
	switch {
	case !l.Exists && !slices.ContainsFunc(l.Versions, returns):
		fmt.Fprintf(w, "chain\t%s, deleted; that cannot be undone any more\n", l.Chain)
	case !l.Exists:
		fmt.Fprintf(w, "chain\t%s, deleted; to bring it back: holdfast chain undelete %[1]s\n", l.Chain)
	case l.Content == nil: // an adapter or a runner may have its data
		fmt.Fprintf(w, "chain\t%s\n", l.Chain)
	default:
		fmt.Fprintf(w, "chain\t%s\ncontent\t%s, %s\n", l.Chain, short(l.Content.SHA256), kit.FormatBytes(l.Content.Size))
	}
	writeLost(w, l)
	if len(l.Versions) == 0 {
		fmt.Fprintln(w, "versions\tno others")
		return
	}
	if l.Exists && !l.Lost {
		fmt.Fprintf(w, "to use one\tholdfast chain revert %s --to VERSION\n", l.Chain)
	}
	fmt.Fprintln(w, "\nVERSION\tSIZE\tSTATE\tSINCE\tERASED\tNODES")
	for i := range l.Versions {
		v := &l.Versions[i]
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n",
			short(string(v.SHA256)), keptSize(v), v.State, keptSince(v), erased(v, l.ClusterTime), kit.List(v.Nodes))
	}
}

// writeLost says what a chain that has lost its content waits for.
func writeLost(w io.Writer, l *api.VersionList) {
	switch {
	case !l.Lost:
	case len(l.Awaited) > 0:
		fmt.Fprintf(w, "lost\tthe chain takes its newest other version once these nodes have listed their copies: %s. "+
			"Start them, or remove those that are lost for good.\n", kit.List(l.Awaited))
	default:
		fmt.Fprintln(w, "lost\tno version is known to be the newest that was committed, so you must choose:")
		fmt.Fprintf(w, "\tholdfast chain revert %s --to VERSION\n", l.Chain)
	}
}

// writeOtherVersions points to the versions of a chain, if nodes have any.
func writeOtherVersions(ctx context.Context, s *kit.Session, w io.Writer, c *api.Chain) {
	l, err := s.Versions(ctx, c.ID, s.AsBefore()...)
	if err != nil { // an older server knows none
		return
	}
	writeLost(w, l)
	if c.Health != "unavailable" && c.Replication == nil {
		l.Versions = slices.DeleteFunc(l.Versions, func(v api.Version) bool { return v.State == "older" || v.State == "foreign" })
	}
	if n := len(l.Versions); n > 0 {
		fmt.Fprintf(w, "versions\t%d more on disk; to list them: holdfast chain versions %s\n", n, c.ID)
	}
}

func keptSize(v *api.Version) string {
	switch {
	case v.SHA256 == "":
		return "none"
	case len(v.Nodes) == 0:
		return "gone"
	case v.Data != "":
		return "database"
	}
	return kit.FormatBytes(v.Size)
}

func keptSince(v *api.Version) string {
	if v.Since == nil {
		return "-"
	}
	return kit.FormatAgo(*v.Since)
}

// erased says when a version is erased.
func erased(v *api.Version, now api.ClusterTime) string {
	switch {
	case keptSize(v) == "gone":
		return "early"
	case v.Expires != 0:
		return kit.FormatUntil(v.Expires, now)
	case v.State == "older":
		return "when repaired"
	}
	return "never"
}

func chainRevertCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revert CHAIN --to VERSION",
		Short: "Make another version the content of a chain",
		Long: `Makes one of the versions that "holdfast chain versions" lists the content of a chain. The replaced
content is kept for delete_grace, so that you can revert again. The chain's owner must yield, and
what it has not saved is lost; the next owner reads the new content.

A database locks its clients out, and then waits for "holdfast chain grant". If the adapter
cannot stop the servers of the replaced data, they give way to copies that need their port label.`,
		Example: "  holdfast chain revert web --to 3f9a1c27b0d4 --reason \"the newer save is complete\"",
		Args:    kit.Arguments("revert CHAIN"),
	}
	why := kit.ReasonFlag(cmd)
	to := cmd.Flags().String("to", "", "the `VERSION`: its SHA-256, or at least the first 6 digits")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if *to == "" {
			return kit.Usage("--to is missing; to list the versions: holdfast chain versions %s", shell.Word(args[0]))
		}
		c, err := s.RevertChain(cmd.Context(), args[0], *to, *why)
		if err != nil {
			return err
		}
		if c.Content == nil || c.Spec.Acks != nil {
			defer hintGrant(s, c.ID)
			warnAlways(s, c.Warnings...)
			return s.Say("chain %s has version %.12s, with %s", c.ID, *to, kit.Copies(new(len(c.Holders))))
		}
		return s.Say("chain %s has version %.12s, %s", c.ID, c.Content.SHA256, kit.FormatBytes(c.Content.Size))
	})
	return cmd
}
