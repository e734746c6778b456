package leader

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/voters"
	"github.com/holdfast-cluster/holdfast/placement"
)

// TakeVote makes a running node a standby, so that it can be removed (docs/internals/rules.md#s16). It
// refuses if the remaining voters would have no live majority. If the node is the leader, it transfers
// leadership instead and returns a [*rpc.NotLeaderError]: the next leader must be asked.
func (l *Loop) TakeVote(ctx context.Context, node *placement.Node) error {
	t := l.currentTerm.Load()
	if t == nil {
		return &rpc.NotLeaderError{}
	}
	if err := t.term.Lock(ctx); err != nil {
		return err
	}
	defer t.term.Unlock()
	id, servers := raft.ServerID(node.Instance), t.term.Servers()
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id && s.Suffrage == raft.Voter }) {
		return nil
	}
	if err := t.checkRemainingVoters(node, servers); err != nil {
		return err
	}
	if node.Instance == t.Consensus.Instance() {
		return t.transferForRemoval(ctx, node)
	}
	if err := t.term.CheckRemoval(ctx, id); err != nil { // ask the voters too: the state may list a dead one as alive
		return err
	}
	t.Logger.Info("changing the raft configuration", "action", voters.Demote, "instance", id, "reason", "an operator removes it")
	if err := t.term.Demote(ctx, id); err != nil {
		return fmt.Errorf("%w: %w", consensus.ErrAborted, err) // the removal has not begun
	}
	return nil
}

// checkRemainingVoters refuses unless most of the other voters are alive and not in maintenance.
func (t *leadership) checkRemainingVoters(node *placement.Node, servers []raft.Server) error {
	nodes := consensus.NodesByInstance(t.Consensus.View())
	others, up := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter || string(s.ID) == node.Instance {
			continue
		}
		others++
		if n := nodes[string(s.ID)]; n != nil && n.State == placement.NodeAlive && !n.Absent() {
			up++
		}
	}
	if others == 0 || up > others/2 {
		return nil
	}
	return &rpc.RefusedError{Code: placement.NoQuorum, Detail: fmt.Sprintf(
		"without node %s, only %d of %d voters are alive and not in maintenance, which is no majority; keep it running, and first start or remove the others",
		node.ID, up, others)}
}

// transferForRemoval makes another server the leader. It always returns an error.
func (t *leadership) transferForRemoval(ctx context.Context, self *placement.Node) error {
	to, ok := voters.Successor(t.newVoterPlanner().Input(t.Consensus.View(), t.servers(), t.clock.read()))
	switch {
	case !ok && !t.hasProbedAll():
		return &rpc.NotLeaderError{} // the caller tries again
	case !ok:
		return &rpc.RefusedError{Code: placement.NoQuorum, Detail: fmt.Sprintf(
			"node %s is the leader, and no other can take over; keep it running, and first start or add a node that may vote and is not slow", self.ID)}
	}
	t.Logger.Info("transferring leadership", "instance", to.ID, "reason", "an operator removes this node")
	var err error
	if !to.Voter {
		err = t.applyVoterChange(ctx, voters.Change{Action: voters.Promote, ID: to.ID})
	}
	if err == nil {
		err = t.applyVoterChange(ctx, voters.Change{Action: voters.Transfer, ID: to.ID})
	}
	if err != nil {
		t.Logger.Warn("cannot transfer leadership", "instance", to.ID, "error", err)
	}
	return &rpc.NotLeaderError{}
}

// hasProbedAll reports whether this leader has probed the current process of every live node.
func (t *leadership) hasProbedAll() bool {
	all := true
	t.Consensus.View().Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		all = n.State != placement.NodeAlive || t.reconciler.Probes.Of(n).Seen
		return all
	})
	return all
}
