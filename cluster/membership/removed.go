package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// ErrRemoved means that an operator has removed this node while it was running. The node stops with an
// error that wraps ErrRemoved, and so does every later start with the same data directory.
var ErrRemoved = errors.New("an operator has removed this node from the cluster")

const (
	// removedExitDelay is how long a removed node keeps running, so that it can still answer the request that removed it.
	removedExitDelay = time.Second
	// removalCheckEvery is how often a drained node without a leader asks whether it is still a member. The
	// leader sends nothing to a removed node, so the node may have missed its removal.
	removalCheckEvery = 10 * time.Second
)

func removedError(dir *datadir.Dir) error {
	return fmt.Errorf("%w; disable its service, or to join again, first run: "+
		"holdfast raft recover --rejoin --data-dir %s", ErrRemoved, shell.Word(dir.Path()))
}

// checkNotRemoved returns an error if the node was removed from its cluster. Otherwise an automatic restart
// would make the node join again.
func checkNotRemoved(dir *datadir.Dir) error {
	removed, err := dir.Removed()
	if err == nil && removed {
		return removedError(dir)
	}
	return err
}

// listedLineage returns the lineage of the last view that has listed this process, or "".
func (m *Member) listedLineage() string {
	lineage, _ := m.listedInLineage.Load().(string)
	return lineage
}

// endIfRemoved ends this node for good if err says that it was removed, and reports whether it did.
func (m *Member) endIfRemoved(ctx context.Context, err error) bool {
	if refused, ok := errors.AsType[*rpc.RefusedError](err); !ok || refused.Code != rpc.CodeRemoved {
		return false
	}
	dir := m.bootstrapper.Load().dir.Dir
	if err := dir.Volume().Do(ctx, dir.MarkRemoved); err != nil && ctx.Err() == nil {
		m.log.Error("cannot record that this node was removed: it joins again if it is restarted", "error", err)
	}
	wait.Sleep(ctx, removedExitDelay)
	m.expel(removedError(dir))
	return true
}

// refuseRemoved returns an error if the request comes from a process that was removed while it ran. That
// error makes the process exit, so refuseRemoved first takes its server out of the raft configuration.
func (m *Member) refuseRemoved(ctx context.Context, term *consensus.Term, req rpc.JoinRequest) error {
	view, id := m.cfg.Consensus.View(), raft.ServerID(req.Announce.Instance)
	if req.ListedIn == "" || req.ListedIn != view.Lineage || consensus.NodesByInstance(view)[string(id)] != nil {
		return nil // a node that is missing from a restored state joins again
	}
	if string(id) == m.Instance() {
		return errors.New("this node was removed, and must first transfer leadership")
	}
	if err := term.Lock(ctx); err != nil {
		return err
	}
	defer term.Unlock()
	if slices.ContainsFunc(term.Servers(), func(s raft.Server) bool { return s.ID == id }) {
		if err := term.CheckRemoval(ctx, id); err != nil {
			return err
		}
		if err := term.Remove(ctx, id); err != nil {
			return err
		}
	}
	return &rpc.RefusedError{Code: rpc.CodeRemoved, Detail: ErrRemoved.Error()}
}
