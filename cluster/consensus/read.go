package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// Consistency says how fresh a read must be (docs/internals/rules.md#s21).
type Consistency string

// Consistency levels. Stale returns the local state. FromLeader returns the leader's
// state without asking a quorum, so it may be stale after a pause or a partition.
// Linearizable confirms leadership with a majority of the voters first.
const (
	Stale        Consistency = "stale"
	FromLeader   Consistency = "leader"
	Linearizable Consistency = "linearizable"
)

// Propose appends operations to the log and returns their results in order, once they are
// committed and applied on this node. If this node is not the leader, it returns a
// *rpc.NotLeaderError. After an error that wraps ErrOutcomeUnknown, the operations may or
// may not have been applied.
func (r *Runtime) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	term := r.Term()
	if term == nil {
		return nil, r.NotLeader()
	}
	return term.Propose(ctx, Fence{}, ops...)
}

// Read returns a view with the requested consistency. Only the leader can serve reads
// that are not stale; other nodes return a *rpc.NotLeaderError.
func (r *Runtime) Read(ctx context.Context, c Consistency) (*fsm.View, error) {
	if c == Stale {
		return r.View(), nil
	}
	term := r.Term()
	if term == nil {
		return nil, r.NotLeader()
	}
	if c != Linearizable {
		return r.View(), nil
	}
	index := term.CommitIndex()
	if err := term.verifier.confirm(ctx); err != nil {
		return nil, err
	}
	return r.awaitApplied(ctx, index)
}

// awaitApplied waits until the local state includes every operation up to index.
func (r *Runtime) awaitApplied(ctx context.Context, index uint64) (*fsm.View, error) {
	for {
		view := r.View()
		last, err := r.lastCommandIndex(view.Index, index)
		if err != nil {
			return nil, err
		}
		if view.Index >= last {
			return view, nil
		}
		select {
		case <-view.Next():
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for index %d, the state is at %d: %w", last, view.Index, ctx.Err())
		}
	}
}

// LearnCommitted records a commit index that a leader has sent.
func (r *Runtime) LearnCommitted(index uint64) {
	for old := r.leaderCommit.Load(); index > old && !r.leaderCommit.CompareAndSwap(old, index); {
		old = r.leaderCommit.Load()
	}
}

// Committed returns the highest index that this node knows to be committed. Unlike raft's own commit index, it
// can be beyond the end of the local log. Committed must not be called before Open.
func (r *Runtime) Committed() uint64 { return max(r.leaderCommit.Load(), r.Raft().CommitIndex()) }

// HasApplied reports whether the local state includes every operation up to a committed index. It
// must not be called before Open.
func (r *Runtime) HasApplied(index uint64) bool {
	applied := r.View().Index
	if applied < index && r.Raft().AppliedIndex() < index {
		return false
	}
	last, err := r.lastCommandIndex(applied, index)
	return err == nil && last == applied
}

// lastCommandIndex returns the index of the last command entry in the range (applied, index]. Only command
// entries advance the state's index, so a reader must not wait for any other kind. If the range has no command,
// or was compacted, the result is the applied index.
func (r *Runtime) lastCommandIndex(applied, index uint64) (uint64, error) {
	store := r.storage.Load().log
	for ; index > applied; index-- {
		var entry raft.Log
		err := store.GetLog(index, &entry)
		switch {
		case errors.Is(err, raft.ErrLogNotFound):
			return applied, nil
		case err != nil:
			return 0, err
		case entry.Type == raft.LogCommand:
			return index, nil
		}
	}
	return applied, nil
}
