package leader

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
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
