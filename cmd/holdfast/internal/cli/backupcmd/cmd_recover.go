package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// recoverFlags holds the flags of `raft recover`.
type recoverFlags struct {
	dataDir, confirm string
	rejoin, force    bool
}

func raftRecoverCommand(p *kit.Program) *cobra.Command {
	v := new(recoverFlags)
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Continue with one node after a majority of the voters is lost for good",
		Long: `Changes the data directory of a stopped node. Without --confirm it only shows what the directory
contains and what would be done. Run it as the user that the node runs as.

While the voters can still come back, start them instead: that loses nothing. If only the log of one
node is damaged, do step 3 for it alone.

If a majority of the voters is lost for good:
 1. Stop the remaining nodes, and run this command on each.
 2. Choose the node whose last entry has the highest term and, if equal, the highest index. Run the
    command there with --confirm, and start the node. It is then the only node of a cluster with a
    new id. Entries that it does not have are lost.
 3. On each other node run the command with --rejoin --confirm, then start the node with --join. It
    keeps its name and content.
Nothing is moved, repaired or deleted until every node has reported its copies. If a lost node
comes back, it is refused until you do step 3 for it.`,
		Example: `  holdfast raft recover --data-dir /var/lib/holdfast
  holdfast raft recover --data-dir /var/lib/holdfast --confirm ID
  holdfast raft recover --data-dir /var/lib/holdfast --rejoin --confirm ID`,
	}
	f := cmd.Flags()
	f.StringVar(&v.dataDir, "data-dir", "", "data `DIRECTORY` of the node; or set HOLDFAST_DATA_DIR")
	f.StringVar(&v.confirm, "confirm", "", "`ID` of the cluster, as the command shows it without this flag")
	f.BoolVar(&v.rejoin, "rejoin", false, "make this node join the cluster that was recovered on another node")
	f.BoolVar(&v.force, "force", false, "recover even if a program answers at the address of another node")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if dir, ok := p.Env("HOLDFAST_DATA_DIR"); ok && v.dataDir == "" {
			if err := f.Set("data-dir", dir); err != nil {
				return kit.Usage("HOLDFAST_DATA_DIR: %w", kit.InWords(err))
			}
		}
		switch {
		case v.dataDir == "":
			return kit.Usage("--data-dir: name the data directory of the node that is stopped")
		case v.rejoin:
			return diskerr.Explain(rejoin(p, v), v.dataDir)
		}
		return diskerr.Explain(recoverRaft(cmd.Context(), p, v), v.dataDir)
	}
	return cmd
}

// recoverRaft shows a data directory or, if confirmed, recovers the cluster from it.
func recoverRaft(ctx context.Context, p *kit.Program, v *recoverFlags) (err error) {
	o, err := membership.OpenOffline(v.dataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.Close()) }()
	found, running := o.Summary(), o.Running(ctx)
	defer func() {
		if self := found.View.Node(placement.NodeID(found.Node)); err == nil && self != nil && self.WhyNoVote() != "" {
			fmt.Fprintf(p.Stdout,
				"Node %s should not vote: %s.\nAs the only server it votes nevertheless, until a node that may vote has joined.\n",
				found.Node, self.WhyNoVote())
		}
	}()
	if v.confirm == "" {
		if err := p.Print(func(w io.Writer) { writeFound(w, &found) }, false); err != nil {
			return err
		}
		for _, s := range running {
			fmt.Fprintf(p.Stdout, "A program answers at %s, the address of node %s: stop it first.\n",
				s.Address, kit.Dash(string(s.Node)))
		}
		warnOfRecovery(p, found.View)
		fmt.Fprintln(p.Stdout,
			"Writes that only other nodes have would be lost.\nIf a majority of the voters can come back, start them instead.")
		fmt.Fprintf(p.Stdout, "To make node %s the only server, with a new cluster id and lineage, add:\n  --confirm %s\n",
			found.Node, found.ClusterID)
		return nil
	}
	switch {
	case v.confirm != found.ClusterID:
		return kit.Usage("--confirm: the directory is of cluster id %s, not %s", found.ClusterID, v.confirm)
	case len(running) > 0 && !v.force:
		return kit.Usage("a program answers at %s, the address of node %s: stop all other servers, "+
			"or use --force if it is not one of them", running[0].Address, kit.Dash(string(running[0].Node)))
	}
	id, err := o.Recover()
	if err != nil {
		return err
	}
	warnOfRecovery(p, found.View)
	fmt.Fprintf(p.Stdout, "Node %s is now the only server. The new cluster id is %s.\nStart it. "+
		"Then run on each other node, while it is stopped:\n  holdfast raft recover --rejoin --data-dir … --confirm %s\n",
		found.Node, id, found.ClusterID)
	return nil
}

func writeFound(w io.Writer, f *membership.Summary) {
	fmt.Fprintf(w, "node\t%s, instance %s\n", f.Node, f.Instance)
	fmt.Fprintf(w, "cluster\t%s, id %s, lineage %s\n", plaintext.Line(f.View.ClusterName), f.ClusterID, f.View.Lineage)
	fmt.Fprintf(w, "last entry\tterm %d, index %d\n", f.Term, f.Index)
	fmt.Fprintf(w, "state\trevision %d, %s, %s\n",
		f.View.Revision, plural.Of(f.View.Chains.Len(), "chain"), plural.Of(f.View.Nodes.Len(), "node"))
	title := "servers"
	for _, s := range f.Servers {
		fmt.Fprintf(w, "%s\t%s, %s, at %s\n", title, kit.Dash(s.Node), kit.RaftRole(false, s.Voter), s.Address)
		title = ""
	}
}

// rejoin makes a node forget its cluster, if confirmed, so that it can join another one.
func rejoin(p *kit.Program, v *recoverFlags) (err error) {
	dir, err := datadir.Open(v.dataDir, datadir.Options{MustExist: true, ForReset: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	id := cmp.Or(dir.Cluster().ID, dir.Instance()) // the file with the cluster's id may be lost
	switch {
	case !dir.NeedsReset():
		return kit.Usage("--data-dir: the node of %s is not a member of a cluster: start it with --join", v.dataDir)
	case v.confirm == "":
		fmt.Fprintf(p.Stdout, "To make node %s forget its log and its cluster, add:\n  --confirm %s\n"+
			"It can then join again, with its name and content.\n"+
			"The log is moved aside, not deleted. If no other node has one, "+
			"first read \"When every log is lost\" in docs/operate/backup.md.\n", kit.Dash(dir.NodeID()), id)
		return nil
	case v.confirm != id:
		return kit.Usage("--confirm: the directory is of cluster id %s, not %s", id, v.confirm)
	}
	aside, err := dir.Reset()
	if err != nil {
		return err
	}
	fmt.Fprintf(p.Stdout, "Node %s can join again: start it with --join. When the cluster is healthy, "+
		"delete its old log:\n  %s\n", kit.Dash(dir.NodeID()), aside)
	return nil
}
