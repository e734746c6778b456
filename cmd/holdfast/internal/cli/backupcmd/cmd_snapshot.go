package backupcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// SnapshotCommand returns the command `holdfast snapshot`.
func SnapshotCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("snapshot", "Save, inspect and restore the state of the cluster",
		"  holdfast snapshot save monday.snap\n  holdfast snapshot inspect monday.snap")
	cmd.AddCommand(snapshotSaveCommand(a), snapshotInspectCommand(a), snapshotRestoreCommand(a), snapshotReleaseCommand(a))
	return cmd
}

func snapshotSaveCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the state of the cluster to a new file",
		Long: `Saves chains, pools, nodes, configuration and history, but not the content of chains. FILE must not
exist. It is created when the snapshot is complete and its checksum correct.`,
		Example: "  holdfast snapshot save monday.snap",
	}
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if _, err := os.Lstat(args[0]); err == nil {
			return kit.Usage("FILE: %s exists; choose another name", args[0])
		}
		saved, err := s.Snapshot(cmd.Context(), at())
		if err != nil {
			return err
		}
		defer saved.Close()
		view, size, err := saveSnapshot(args[0], saved)
		if err != nil {
			return err
		}
		s.Hint("%s is the state at revision %d of lineage %s: %s; chains: %d, nodes: %d",
			args[0], view.Revision, view.Lineage, kit.FormatBytes(size), view.Chains.Len(), view.Nodes.Len())
		return nil
	})
	return cmd
}

// saveSnapshot writes a snapshot to a new file, and returns its outline and size.
func saveSnapshot(name string, saved io.Reader) (view *fsm.View, size int64, err error) {
	err = kit.WriteWhole(name, 0o600, os.Link, func(f *os.File) error { // a link does not replace an existing file
		if size, err = io.Copy(f, saved); err != nil {
			return fmt.Errorf("the snapshot ended after %s: %w; try again", kit.FormatBytes(size), err)
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
		view, err = fsm.ReadOutline(f) // the servers may be newer than this program
		return err
	})
	if errors.Is(err, os.ErrExist) {
		err = kit.Usage("FILE: %s exists; choose another name", name)
	}
	return view, size, err
}

func snapshotInspectCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "inspect FILE",
		Short:   "Show what a saved snapshot contains, and check it",
		Example: "  holdfast snapshot inspect monday.snap",
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		f, view, err := openSnapshot(args[0])
		if err != nil {
			return err
		}
		defer f.Close()
		info := snapshotInfo{
			Cluster:  api.Cluster{ID: view.ClusterID, Name: view.ClusterName, Lineage: view.Lineage, FeatureLevel: view.FeatureLevel},
			Revision: uint64(view.Revision), ClusterTime: api.ClusterTime(view.Now),
			Chains: view.Chains.Len(), Nodes: view.Nodes.Len(), Pools: backup.PoolsOf(view),
		}
		if a.Output == "json" {
			return json.NewEncoder(a.Program.Stdout).Encode(info)
		}
		return a.Program.Print(info.write, a.Output == "wide")
	}
	return cmd
}

// snapshotInfo describes a snapshot, as -o json prints it.
type snapshotInfo struct {
	Cluster     api.Cluster     `json:"cluster"`
	Revision    uint64          `json:"revision"`
	ClusterTime api.ClusterTime `json:"cluster_time"`
	Chains      int             `json:"chains"`
	Nodes       int             `json:"nodes"`
	Pools       backup.Pools    `json:"pools"`
}

func (i *snapshotInfo) write(w io.Writer) {
	fmt.Fprintf(w, "cluster\t%s, id %s\n", plaintext.Line(i.Cluster.Name), i.Cluster.ID)
	fmt.Fprintf(w, "lineage\t%s\n", i.Cluster.Lineage)
	fmt.Fprintf(w, "revision\t%d\n", i.Revision)
	fmt.Fprintf(w, "feature level\t%d\n", i.Cluster.FeatureLevel)
	fmt.Fprintf(w, "chains\t%d\n", i.Chains)
	fmt.Fprintf(w, "nodes\t%d\n", i.Nodes)
	if p := i.Pools; p.Total > 0 {
		fmt.Fprintf(w, "pools\t%d, with %d of the chains and %s\n", p.Total, p.Chains, plural.Of(p.Workers, "worker"))
	}
	fmt.Fprintln(w, "checksum\tcorrect")
}

// openSnapshot opens a snapshot and verifies it.
func openSnapshot(name string) (*os.File, *fsm.View, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, nil, kit.Usage("FILE: %w", err)
	}
	view, err := fsm.ReadSnapshot(f)
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		f.Close()
		return nil, nil, fmt.Errorf("%s: %w", name, err)
	}
	return f, view, nil
}

func snapshotRestoreCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace the state of the cluster by a snapshot",
		Long: `Replaces the chains, pools and configuration of the cluster by those of a snapshot. Changes to them
since the snapshot are lost, and a retried request may be applied twice. The nodes of the cluster
stay; workers join again. Nothing is moved, repaired or deleted until every node has reported its
copies. A freeze, a repair pause, pins, cordons, drains and maintenance stay in force.

A snapshot has no contents: each chain keeps the newest content that the nodes have. To undo a
deletion, "holdfast chain undelete" is gentler. To bring back contents, see "holdfast backup".

Without --confirm it only says what it would do.`,
		Example: "  holdfast snapshot restore monday.snap\n  holdfast snapshot restore monday.snap --confirm ID --reason \"a script changed all chains\"",
	}
	why := kit.ReasonFlag(cmd)
	confirm := cmd.Flags().String("confirm", "", "`ID` of the cluster whose state is replaced")
	foreign := cmd.Flags().Bool("foreign", false, "allow a snapshot of another cluster")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		f, saved, err := openSnapshot(args[0])
		if err != nil {
			return err
		}
		defer f.Close()
		now, err := s.Status(cmd.Context(), client.At(api.FromLeader))
		if err != nil {
			return err
		}
		if *confirm == "" {
			return previewRestore(cmd.Context(), s, args[0], saved, now, *foreign)
		}
		if *confirm != now.Cluster.ID {
			return kit.Usage("--confirm: %s is not the id of this cluster, %s", *confirm, now.Cluster.ID)
		}
		info, err := f.Stat()
		if err != nil {
			return err
		}
		opts := []client.CallOption{client.OfLineage(now.Cluster.Lineage), client.Because(*why)}
		if *foreign {
			opts = append(opts, client.Foreign())
		}
		done, err := s.Restore(cmd.Context(), *confirm, f, info.Size(), opts...)
		if err != nil {
			return err
		}
		return s.Print(func(w io.Writer) {
			fmt.Fprintf(w, "restored\trevision %d, new lineage %s\n", done.Revision, done.Lineage)
			fmt.Fprintf(w, "restore guard\twaits for the inventory of %s; holdfast snapshot release ends it at once\n",
				kit.List(done.Missing))
		})
	})
	return cmd
}

// previewRestore says what a restore would do. It always returns an error, which names the next step.
func previewRestore(
	ctx context.Context, s *kit.Session, name string, saved *fsm.View, now *api.ClusterStatus, foreign bool,
) error {
	contents, refused := contentPlan(ctx, s, saved)
	width := cmp.Or(kit.Columns(s.Program.Stderr), kit.WidthPiped)
	for line := range strings.Lines(restorePlan(name, saved, now) + contents) {
		s.Hint("%s", strings.Join(kit.Fold(strings.TrimSpace(line), width), "\n"))
	}
	switch {
	case saved.FeatureLevel > now.Cluster.FeatureLevel:
		return kit.Usage("%s cannot be restored until the cluster is at feature level %d", name, saved.FeatureLevel)
	case refused != nil:
		return kit.Usage("%s cannot be restored: %w", name, refused)
	case saved.ClusterID != now.Cluster.ID && !foreign:
		return kit.Usage("to restore, add --confirm %s --foreign", now.Cluster.ID)
	}
	return kit.Usage("to restore, add --confirm %s", now.Cluster.ID)
}

// restorePlan says what a restore would do.
func restorePlan(name string, saved *fsm.View, now *api.ClusterStatus) string {
	text := fmt.Sprintf("The state of cluster %s (%s, revision %d) would be replaced by that of %s (%s, revision %d).",
		now.Cluster.Name, plural.Of(now.Chains.Total, "chain"), now.Revision,
		name, plural.Of(saved.Chains.Len(), "chain"), saved.Revision)
	if saved.ClusterID != now.Cluster.ID {
		text += fmt.Sprintf("\nIt is of another cluster, %s with id %s: that needs --foreign.", plaintext.Line(saved.ClusterName), saved.ClusterID)
	}
	if saved.FeatureLevel > now.Cluster.FeatureLevel {
		text += fmt.Sprintf("\nIt is of feature level %d, the cluster is at %d: upgrade every server first,\n"+
			"and remove a lower --feature-level-max.", saved.FeatureLevel, now.Cluster.FeatureLevel)
	}
	if pools := backup.PoolsOf(saved).Total; pools > 0 || now.Pools != nil {
		present := cmp.Or(now.Pools, &api.PoolCounts{})
		text += fmt.Sprintf("\nIts %s would replace the cluster's %d. The sessions of %s would end, "+
			"and no chain of a pool would get an owner for one lease.",
			plural.Of(pools, "pool"), present.Total, plural.Of(present.Workers, "worker"))
	}
	return text + "\nEvery node would then have to say what it holds before anything is moved, repaired or deleted."
}

// presentState returns the state of the cluster.
func presentState(ctx context.Context, s *kit.Session) (*fsm.View, error) {
	state, err := s.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer state.Close()
	return fsm.ReadSnapshot(state)
}

// contentPlan says what a restore would do to the contents of chains. It returns an error if the
// cluster would refuse the restore because of a chain.
func contentPlan(ctx context.Context, s *kit.Session, saved *fsm.View) (string, error) {
	present, err := presentState(ctx, s)
	if err != nil { // such as without the role admin
		return fmt.Sprintf("\nThe chains written since the snapshot cannot be counted: %v.", err), nil
	}
	if err := fsm.CheckRestore(saved, present); err != nil {
		return "", err
	}
	p, text := fsm.PlanRestore(saved, present), ""
	if saved.ClusterID != present.ClusterID {
		text = "\nA chain of which a node has a newer content than the snapshot knows would get that."
	}
	for _, c := range []kit.Count{
		{N: p.Written, Name: "written since the snapshot would keep the content that the holders have now"},
		{N: p.Undeleted, Name: "deleted since the snapshot would come back with the last content"},
		{N: p.Missing, Name: "would be unavailable until the content is uploaded, or a node that has it joins"},
		{N: p.Forgotten, Name: `that the snapshot lacks would be forgotten; the copies stay for "holdfast chain adopt"`},
		{N: p.Kept, Name: "that the snapshot lacks would stay, because a restore gives up no database"},
		{N: p.Doubted, Name: `would come back as databases without a primary, and wait for "holdfast chain grant"`},
	} {
		if c.N > 0 {
			text += fmt.Sprintf("\n%s %s.", plural.Of(c.N, "chain"), c.Name)
		}
	}
	return text + effectsPlan(saved, present) + servingAfterRestore(saved, present), nil
}

func snapshotReleaseCommand(a *kit.Access) *cobra.Command {
	return a.Act(&cobra.Command{
		Use:   "release",
		Short: "After a restore, go on without the nodes that have not reported",
		Long: `After a restore nothing is moved, repaired or deleted until every node has reported which copies it
holds. This ends that wait. Copies on the nodes that have not reported count as lost after
repair_delay, and are replaced if another copy is live.`,
		Example: "  holdfast snapshot release --reason \"n3 burnt down\"",
	}, func(ctx context.Context, s *kit.Session, _ []string, why string) (string, error) {
		_, err := s.ReleaseSnapshot(ctx, why)
		return "the cluster goes on without the missing reports", err
	})
}
