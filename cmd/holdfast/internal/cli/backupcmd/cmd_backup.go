package backupcmd

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/placement"
)

// BackupCommand returns the command `holdfast backup`.
func BackupCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("backup", "Save the state and all contents to a directory, and restore them",
		"  holdfast backup save /backup/prod\n  holdfast backup verify /backup/prod\n  holdfast backup restore /backup/prod")
	cmd.AddCommand(backupSaveCommand(a), backupListCommand(a), backupVerifyCommand(a), backupRestoreCommand(a), backupPruneCommand(a))
	return cmd
}

// runBackup is [kit.Access.Run] for a command whose argument is a directory of backups.
func runBackup(
	a *kit.Access, do func(s *kit.Session, cmd *cobra.Command, dir string) error,
) func(*cobra.Command, []string) error {
	return a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if args[0] == "" {
			return kit.Usage("DIR is empty: %s", cmd.UseLine())
		}
		if wait, _ := cmd.Flags().GetDuration("wait"); wait < 0 {
			return kit.Usage("--wait: %v is negative", wait)
		}
		for _, name := range []string{"backup", "chain"} { // an unset variable must not widen the command
			if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
				return kit.Usage("--%s is empty", name)
			}
		}
		s.Answer.Next.DisableKeepAlives, s.Answer.Next.MaxIdleConnsPerHost = false, 128 // a request for each chain
		return do(s, cmd, args[0])
	})
}

func backupSaveCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "save DIR",
		Short: "Add a backup of the state and all contents to a directory",
		Long: `Saves the state of the cluster and the content of every chain, while clients go on writing. It
copies only the contents that DIR lacks, or whose file there is damaged. If it is interrupted, the
earlier backups stay whole.

If some contents cannot be read, it saves the others, names the chains, and fails.`,
		Example: "  holdfast backup save /backup/prod",
	}
	var opts backup.SaveOptions
	f := cmd.Flags()
	f.BoolVar(&opts.NewCluster, "new-cluster", false, "add to the backups of another cluster, which this one has replaced")
	f.BoolVar(&opts.Quick, "quick", false, "check the files of the last backup by their size, and do not read them")
	f.DurationVar(&opts.Wait, "wait", backup.DefaultWait, "`TIME` to keep trying while no content can be read")
	cmd.RunE = runBackup(a, func(s *kit.Session, cmd *cobra.Command, dir string) error {
		cluster, err := withStores(cmd.Context(), s, a.Timeout)
		if err != nil {
			return err
		}
		var end func()
		opts.Progress, end = backupProgress(s)
		saved, err := backup.Save(cmd.Context(), cluster, dir, opts)
		if end(); saved == nil {
			return err
		}
		return errors.Join(err, s.PrintValue(saved, func(w io.Writer) { writeSaved(w, saved) }))
	})
	return cmd
}

// withStores returns a client that turns to the other nodes that store content if those of the
// session fail. It never changes from HTTPS to HTTP.
func withStores(ctx context.Context, s *kit.Session, retry time.Duration) (*client.Client, error) {
	nodes, err := s.Nodes(ctx, client.At(api.Stale))
	if err != nil {
		return nil, err
	}
	const secure = "https://"
	addrs := s.Dialer.Configured(s.Addrs)
	wantsTLS := strings.HasPrefix(strings.TrimSpace(addrs[0]), secure)
	needsTLS := strings.HasPrefix(strings.TrimSpace(s.Addrs[0]), secure)
	for _, n := range nodes {
		addr := n.Addresses.HTTP
		if wantsTLS && !needsTLS {
			addr = s.Dialer.Learned(addr)
		}
		known := slices.ContainsFunc(addrs, func(a string) bool { return strings.HasSuffix(a, addr) })
		if !known && n.State == api.NodeAlive && n.Capabilities[placement.CapabilityEmptyCopies] != nil &&
			strings.HasPrefix(addr, secure) == wantsTLS {
			addrs = append(addrs, addr)
		}
	}
	token, _ := s.Program.Env("HOLDFAST_TOKEN")
	addrs = s.AnsweredFirst(addrs)
	return client.New(addrs, client.WithToken(token), client.WithHTTPClient(s.HTTP), client.WithRetry(retry))
}

func backupListCommand(a *kit.Access) *cobra.Command {
	return &cobra.Command{
		Use:     "list DIR",
		Short:   "List the backups in a directory",
		Example: "  holdfast backup list /backup/prod",
		RunE: runBackup(a, func(s *kit.Session, _ *cobra.Command, dir string) error {
			all, err := backup.List(dir)
			if err != nil {
				return err
			}
			return s.PrintValue(map[string]any{"backups": all}, func(w io.Writer) { writeBackups(w, all) })
		}),
	}
}

func backupVerifyCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify DIR",
		Short: "Read every byte of the backups in a directory",
		Long: `Checks every file of all backups against its SHA-256, and names the chains whose content is damaged.
It fails if a backup is damaged, or none is complete. It needs no cluster and changes nothing.`,
		Example: "  holdfast backup verify /backup/prod\n  holdfast backup verify /backup/prod --backup 12",
	}
	which := cmd.Flags().String("backup", "", "`ID` or number of the only backup to check")
	cmd.RunE = runBackup(a, func(s *kit.Session, cmd *cobra.Command, dir string) error {
		progress, end := backupProgress(s)
		all, err := backup.Verify(cmd.Context(), dir, *which, progress)
		if end(); all == nil {
			return err
		}
		return errors.Join(err, s.PrintValue(map[string]any{"backups": all}, func(w io.Writer) { writeVerified(w, all) }))
	})
	return cmd
}

func backupRestoreCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore DIR",
		Short: "Fill an empty cluster from a backup, or put one chain back",
		Long: `Verifies the newest backup, and restores it into a cluster without chains or pools, whose nodes may
have other names. A chain is unavailable until its content is there. If the restore is interrupted,
repeat the command: it keeps what clients have written since.

With --chain it puts one chain back into a cluster that is in use. The present ownership ends first,
and the replaced content is kept for delete_grace.

Without --confirm it only says what it would do.`,
		Example: "  holdfast backup restore /backup/prod\n  holdfast backup restore /backup/prod --confirm ID\n" +
			"  holdfast backup restore /backup/prod --confirm ID --chain tenant-7 --backup 12",
	}
	var opts backup.RestoreOptions
	why, f := kit.ReasonFlag(cmd), cmd.Flags()
	f.StringVar(&opts.Confirm, "confirm", "", "`ID` of the cluster that is changed")
	f.StringVar(&opts.Backup, "backup", "", "`ID` or number of the backup (default: the newest)")
	f.DurationVar(&opts.Wait, "wait", backup.DefaultWait, "`TIME` to keep trying while no content can be stored")
	f.BoolVar(&opts.SkipDamaged, "skip-damaged", false, "restore the other chains if the files of some are damaged")
	chain := f.String("chain", "", "`ID` of the only chain to restore")
	cmd.RunE = runBackup(a, func(s *kit.Session, cmd *cobra.Command, dir string) error {
		opts.Reason = *why
		clusterID, err := restoreBackup(cmd.Context(), s, dir, *chain, opts)
		switch {
		case errors.Is(err, backup.ErrWrongCluster):
			return kit.Usage("--confirm: %w", err)
		case err == nil && opts.Confirm == "":
			return kit.Usage("nothing was changed; to restore, add --confirm %s", clusterID)
		}
		return err
	})
	return cmd
}

// restoreBackup restores one chain, or all if chain is "". It prints the result, and returns the id
// of the cluster.
func restoreBackup(ctx context.Context, s *kit.Session, dir, chain string, opts backup.RestoreOptions) (string, error) {
	var end func()
	opts.Progress, end = backupProgress(s)
	if chain != "" {
		done, err := backup.RestoreChain(ctx, s.Client, dir, chain, opts)
		if end(); err != nil {
			return "", err
		}
		return done.ClusterID, s.PrintValue(done, func(w io.Writer) { writeChainRestored(w, done) })
	}
	done, err := backup.Restore(ctx, s.Client, dir, opts)
	if end(); done == nil {
		if ctx.Err() != nil && opts.Confirm != "" {
			err = errors.New("interrupted: repeat the command to continue")
		}
		return "", err
	}
	return done.ClusterID, errors.Join(err, s.PrintValue(done, func(w io.Writer) { writeRestored(w, done) }))
}

func backupPruneCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prune DIR",
		Short: "Drop old backups",
		Long: `Drops all but the newest backups, and the contents that only the dropped ones have. If none of the
newest is complete, the last complete one stays, too.`,
		Example: "  holdfast backup prune /backup/prod --keep 14",
	}
	keep := cmd.Flags().Int("keep", 0, "`NUMBER` of backups that stay; required")
	dryRun := cmd.Flags().Bool("dry-run", false, "only say what would be dropped")
	cmd.RunE = runBackup(a, func(s *kit.Session, cmd *cobra.Command, dir string) error {
		if *keep < 1 {
			return kit.Usage("--keep: say how many backups stay, at least 1")
		}
		done, err := backup.Prune(cmd.Context(), dir, *keep, *dryRun)
		if err != nil {
			return err
		}
		return s.PrintValue(done, func(w io.Writer) { writePruned(w, done, *keep, *dryRun) })
	})
	return cmd
}
