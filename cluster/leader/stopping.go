package leader

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Timing of the hand-over of a vote when a voter shuts down.
const (
	// StoppingTimeout is how long the leader may take to replace the voter.
	StoppingTimeout = 4 * time.Second
	// standbyWait is how long the leader waits for a standby that can take the vote. A new leader knows of none until
	// it has probed them.
	standbyWait       = time.Second
	standbyCheckEvery = 20 * time.Millisecond
	// minTimeAsLeader is the minimum time in office for a leader that is shutting down. It lets other voters
	// announce that they are shutting down too. Otherwise such voters would pass leadership around, and none would
	// be replaced.
	minTimeAsLeader = 100 * time.Millisecond
)

// AnswerStopping replaces a voter that is shutting down with a standby (docs/internals/rules.md#s16). It
// returns once the voter is demoted, or no standby can replace it. If that voter is the leader itself, it only
// transfers leadership and returns a [*rpc.NotLeaderError], so that the caller asks the next leader.
func (l *Loop) AnswerStopping(ctx context.Context, _ transport.Identity, req rpc.LeaveRequest) (struct{}, error) {
	t := l.currentTerm.Load()
	if t == nil {
		return struct{}{}, &rpc.NotLeaderError{}
	}
	ctx, cancel := context.WithTimeout(ctx, StoppingTimeout)
	defer cancel()
	if req.Instance == t.Consensus.Instance() {
		wait.Sleep(ctx, minTimeAsLeader-time.Since(t.term.Elected))
	}
	for progress := t.Elapsed(); t.Elapsed()-progress < standbyWait; {
		if err := t.term.Lock(ctx); err != nil {
			return struct{}{}, err
		}
		t.voterPlanner.Stops(req.Incarnation, t.clock.read())
		changes, again := t.voterPlanner.HandOver(t.Consensus.View(), t.servers(), req.Instance, t.clock.read())
		changed := len(changes) > 0
		if len(changes) > 1 { // a promotion and a demotion
			t.recordMajorityZone(ctx)
		}
		for _, change := range changes {
			changed = changed && t.tryVoterChange(ctx, change)
		}
		t.term.Unlock()
		switch {
		case t.term.Deposed():
			return struct{}{}, &rpc.NotLeaderError{}
		case !again:
			return struct{}{}, nil
		case changed:
			progress = t.Elapsed()
		case !wait.Sleep(ctx, standbyCheckEvery):
			return struct{}{}, ctx.Err()
		}
	}
	return struct{}{}, nil
}

// recordMajorityZone commits which zone has most of the votes. A failure is only logged, because the quorum may depend
// on the hand-over that follows. The caller must hold the term's lock.
func (t *leadership) recordMajorityZone(ctx context.Context) {
	if record := t.voterPlanner.RecordMajority(t.Consensus.View(), t.servers(), t.clock.read()); record != nil {
		_, _ = t.propose(ctx, "majority zone", consensus.Fence{}, t.newOp("a voter is stopping", record))
	}
}

// forgetMajorityZone clears that record once it is no longer needed. After a failure, the next call tries again. The
// caller must hold the term's lock.
func (t *leadership) forgetMajorityZone(ctx context.Context) {
	if t.voterPlanner.MayForgetMajority(t.Consensus.View(), t.servers(), t.clock.read()) {
		op := t.newOp("the zone needs no votes back", &fsm.SetMajorityZone{})
		_, _ = t.propose(ctx, "majority zone", consensus.Fence{}, op)
	}
}
