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
	// StoppingTimeout limits the hand-over.
	StoppingTimeout = 4 * time.Second
	// standbyWait is how long the leader waits for a standby that can take the vote. A new leader knows of none until
	// it has probed them.
	standbyWait       = time.Second
	standbyCheckEvery = 20 * time.Millisecond
	// leadAtLeast is how long a new leader that is shutting down keeps leading, so that other voters can tell it that
	// they are shutting down too. Otherwise they would pass leadership around, and none would hand over its vote.
	leadAtLeast = 100 * time.Millisecond
)

// AnswerStopping gives the vote of a node that stops to a standby (docs/internals/rules.md#s16). It returns once the
// node has no vote, or no standby may take it. For the leader itself, it only transfers leadership and returns a
// [*rpc.NotLeaderError]: the next leader must be asked.
func (l *Loop) AnswerStopping(ctx context.Context, _ transport.Identity, req rpc.LeaveRequest) (struct{}, error) {
	t := l.current.Load()
	if t == nil {
		return struct{}{}, &rpc.NotLeaderError{}
	}
	ctx, cancel := context.WithTimeout(ctx, StoppingTimeout)
	defer cancel()
	if req.Instance == t.Consensus.Instance() {
		wait.Sleep(ctx, leadAtLeast-time.Since(t.term.Elected))
	}
	for progress := t.Elapsed(); t.Elapsed()-progress < standbyWait; {
		if err := t.term.Lock(ctx); err != nil {
			return struct{}{}, err
		}
		t.voterPlanner.Stops(req.Incarnation, t.clock.read())
		changes, again := t.voterPlanner.HandOver(t.Consensus.View(), t.servers(), req.Instance, t.clock.read())
		changed := len(changes) > 0
		for _, change := range changes {
			changed = changed && t.tryChange(ctx, change)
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
