package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of a transfer of leadership.
const (
	transferTries   = 3           // if any voter may take over: the chosen one may have just died
	successorWithin = time.Second // to confirm an entry; the heartbeat applies if it is longer
)

// Reasons why nobody can take over.
var (
	errOnlyVoter   = errors.New("there is no other voter")
	errNoSuccessor = errors.New("the latest log entry was not confirmed in time")
)

// TransferLeadership transfers leadership to a server or, if to is nil, to any other voter that
// is up to date.
func (t *Term) TransferLeadership(ctx context.Context, to *raft.Server) error {
	err := t.tryTransfer(ctx, to)
	for range transferTries - 1 {
		if err == nil || to != nil || errors.Is(err, errOnlyVoter) || !wait.Sleep(ctx, 10*time.Millisecond) {
			break
		}
		if t.raft.State() != raft.Leader {
			return nil
		}
		err = t.tryTransfer(ctx, nil)
	}
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// tryTransfer makes one attempt to transfer leadership. It first commits cluster time, because
// the next leader continues from there (docs/SAFETY.md#s13).
//
// Only a server that has confirmed that entry is named to raft. raft refuses all writes during a
// transfer, and its second transfer to a server that does not answer lasts until that server
// is back.
func (t *Term) tryTransfer(ctx context.Context, to *raft.Server) error {
	if _, err := t.Propose(ctx, Fence{}); err != nil {
		return fmt.Errorf("commit cluster time: %w", err)
	}
	r := t.runtime
	candidates := slices.DeleteFunc(r.votingServers(), func(s raft.Server) bool { return string(s.ID) == r.Instance() })
	if to != nil {
		candidates = []raft.Server{*to}
	}
	if len(candidates) == 0 {
		return errOnlyVoter
	}
	waiting, cancel := context.WithTimeout(ctx, max(successorWithin, r.Heartbeat()))
	defer cancel()
	successor, ok := r.server.Load().trans.commits.awaitMatch(waiting, candidates, t.CommitIndex())
	if !ok {
		return errNoSuccessor
	}
	return r.await(ctx, func() raft.Future {
		return countedTransfer{t.raft.LeadershipTransferToServer(successor.ID, successor.Address), r.cfg.Metrics.HandOvers}
	})
}

// countedTransfer counts successful transfers. The caller cannot, because its term may
// end before it sees the result.
type countedTransfer struct {
	raft.Future
	handOvers metrics.Counter
}

// Error implements raft.Future.
func (c countedTransfer) Error() error {
	err := c.Future.Error()
	if err == nil {
		c.handOvers.Add(1)
	}
	return err
}

// Transfer transfers leadership to another voter, or to any that is up to date if to is
// "". The log names by as the requester.
func (r *Runtime) Transfer(ctx context.Context, to placement.NodeID, by string) error {
	term := r.Term()
	if term == nil {
		return r.NotLeader()
	}
	if to == r.cfg.Node {
		return nil
	}
	var target *Server
	voters := 0
	for _, s := range r.Servers() {
		if s.Voter {
			voters++
		}
		if s.Voter && s.Node == to && to != "" {
			target = &s
		}
	}
	switch {
	case to != "" && target == nil:
		return &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf("to: node %s is not a voter", to)}
	case voters == 1:
		return &rpc.RefusedError{Code: placement.Invalid, Detail: "to: there is no other voter"}
	}
	r.log.Info("transferring leadership", "to", to, "by", by)
	if target == nil {
		err := term.TransferLeadership(ctx, nil)
		if term.raft.State() != raft.Leader {
			return nil // someone else leads now; do not ask the new leader to transfer again
		}
		return err
	}
	err := term.TransferLeadership(ctx, &raft.Server{ID: raft.ServerID(target.Instance), Address: raft.ServerAddress(target.Address)})
	if n := r.View().Node(to); errors.Is(err, errNoSuccessor) && n != nil && n.State == placement.NodeDead {
		return &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf("to: node %s is dead: start it, or choose another voter", to)}
	}
	_, deposed := errors.AsType[*rpc.NotLeaderError](err)
	if err != nil && !deposed && !errors.Is(err, ErrOutcomeUnknown) {
		return &rpc.RefusedError{Code: placement.NotReady, Detail: fmt.Sprintf("node %s did not take over: %v", to, err)}
	}
	return err
}
