package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	transferTries     = 3           // attempts of TransferAmong; the chosen voter may have just died
	minConfirmTimeout = time.Second // minimum time that a follower gets to confirm an entry
)

var (
	errOnlyVoter   = errors.New("there is no other voter")
	errUnconfirmed = errors.New("the latest log entry was not confirmed in time")
)

// TransferLeadership transfers leadership to the given server. With a nil server, it chooses any other voter
// that is up to date.
func (t *Term) TransferLeadership(ctx context.Context, to *raft.Server) error {
	if to == nil {
		return t.TransferAmong(ctx, nil)
	}
	// Check the target first, so that writes are not paused for one that is down.
	err := t.checkReplication(ctx, []raft.Server{*to}, 1)
	if err == nil {
		err = t.tryTransfer(ctx, []raft.Server{*to})
	}
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// TransferAmong transfers leadership to one of the given voters that is up to date. If none is
// given, it prefers those that are not slow.
func (t *Term) TransferAmong(ctx context.Context, voters []raft.Server) error {
	if len(voters) == 0 {
		voters = t.runtime.preferredSuccessors(t.otherVoters())
	}
	err := t.tryTransfer(ctx, voters)
	for range transferTries - 1 {
		if err == nil || errors.Is(err, errOnlyVoter) || !wait.Sleep(ctx, 10*time.Millisecond) {
			break
		}
		if t.Deposed() {
			return nil
		}
		err = t.tryTransfer(ctx, voters)
	}
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// tryTransfer makes one attempt to transfer leadership. It first commits cluster time, because
// the next leader continues from there (docs/internals/rules.md#s13).
func (t *Term) tryTransfer(ctx context.Context, candidates []raft.Server) error {
	if _, err := t.Propose(ctx, Fence{}); err != nil {
		return fmt.Errorf("commit cluster time: %w", err)
	}
	if len(candidates) == 0 {
		return errOnlyVoter
	}
	resume, err := t.proposer.pause(ctx)
	if err != nil {
		return err
	}
	defer resume()
	return t.handOver(ctx, candidates, t.raft.LastIndex())
}

// handOver tells the first candidate that has the log up to index to start an election, and waits until this node
// is deposed. It gives up after two heartbeat timeouts, because writes are paused meanwhile.
//
// raft's LeadershipTransfer has no such limit. If its target stops answering, it can refuse all
// writes until the target is back, also in later terms.
func (t *Term) handOver(ctx context.Context, candidates []raft.Server, index uint64) error {
	server := t.runtime.server.Load()
	ctx, cancel := context.WithTimeout(ctx, 2*t.runtime.effectiveTimeout())
	defer cancel()
	ready := server.trans.commitNotifier.awaitMatch(ctx, candidates, 1, index)
	switch {
	case t.Deposed():
		return t.runtime.NotLeader()
	case len(ready) == 0:
		return errUnconfirmed
	}
	failed := make(chan error, 1)
	go func() { // ends when the request times out or the transport is closed
		request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
		if err := server.trans.TimeoutNow(ready[0].ID, ready[0].Address, request, new(raft.TimeoutNowResponse)); err != nil {
			failed <- err
		}
	}()
	err := errors.New("no election has followed")
	select {
	case err = <-failed:
	case <-t.ended:
	case <-ctx.Done():
	}
	if !t.Deposed() {
		return err
	}
	t.runtime.cfg.Metrics.HandOvers.Add(1)
	return nil
}

// Deposed reports whether this node is no longer the leader of this term.
func (t *Term) Deposed() bool {
	return t.raft.State() != raft.Leader || t.raft.CurrentTerm() != t.Number
}

// otherVoters returns the voters except this node.
func (t *Term) otherVoters() []raft.Server {
	return slices.DeleteFunc(t.runtime.votingServers(), func(s raft.Server) bool { return string(s.ID) == t.runtime.Instance() })
}

// checkReplication commits an empty entry, and fails if fewer than the given number of servers store it in
// time.
func (t *Term) checkReplication(ctx context.Context, servers []raft.Server, count int) error {
	if _, err := t.Propose(ctx, Fence{}); err != nil {
		return err
	}
	server := t.runtime.server.Load()
	ctx, cancel := context.WithTimeout(ctx, max(minConfirmTimeout, t.runtime.effectiveTimeout()))
	defer cancel()
	if len(server.trans.commitNotifier.awaitMatch(ctx, servers, count, t.CommitIndex())) < count {
		return errUnconfirmed
	}
	return nil
}

// CheckRemoval refuses the removal of a voter if no majority of the remaining ones answers.
func (t *Term) CheckRemoval(ctx context.Context, id raft.ServerID) error {
	others := t.otherVoters()
	i := slices.IndexFunc(others, func(s raft.Server) bool { return s.ID == id })
	if i < 0 {
		return nil
	}
	others = slices.Delete(others, i, i+1)
	err := t.checkReplication(ctx, others, (len(others)+1)/2) // a majority together with this node
	if errors.Is(err, errUnconfirmed) {
		return &rpc.RefusedError{Code: placement.NotReady, Detail: "too few of the other voters answer to form a majority: start or remove them first"}
	}
	return err
}

// Transfer transfers leadership to the given voter. With an empty node id, it chooses any voter that is up to
// date. The last argument names the requester, for the log message.
func (r *Runtime) Transfer(ctx context.Context, to placement.NodeID, by string) error {
	term := r.Term()
	if term == nil {
		return r.NotLeader()
	}
	if to == r.cfg.Node {
		return nil
	}
	if n := r.View().Node(to); n != nil && n.WhyNoVote() != "" {
		return &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf("to: node %s should not lead, because %s: choose another voter", to, n.WhyNoVote())}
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
	if n := r.View().Node(to); n != nil && n.Slow() {
		return &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf("to: node %s is slow (%s): choose another voter", to, n.Slowness().Why)}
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
	if n := r.View().Node(to); errors.Is(err, errUnconfirmed) && n != nil && n.State == placement.NodeDead {
		return &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf("to: node %s is dead: start it, or choose another voter", to)}
	}
	_, deposed := errors.AsType[*rpc.NotLeaderError](err)
	if err != nil && !deposed && !errors.Is(err, ErrOutcomeUnknown) {
		return &rpc.RefusedError{Code: placement.NotReady, Detail: fmt.Sprintf("node %s did not take over: %v", to, err)}
	}
	return err
}
