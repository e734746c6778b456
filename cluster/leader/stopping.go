package leader

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Times for the vote of a node that stops.
const (
	// StoppingTimeout limits the hand-over.
	StoppingTimeout = 4 * time.Second
	// standbyWait is how long the leader waits for a standby to be fit. A new leader must first probe it.
	standbyWait       = time.Second
	standbyCheckEvery = 20 * time.Millisecond
)

// AnswerStopping gives the vote of a node that stops to a standby (docs/internals/rules.md#s16). It returns once the
// node has no vote, or no standby can take it. For the leader itself, it only transfers leadership and returns a
// [*rpc.NotLeaderError]: the next leader must be asked.
func (l *Loop) AnswerStopping(ctx context.Context, _ transport.Identity, req rpc.LeaveRequest) (struct{}, error) {
	t := l.current.Load()
	if t == nil {
		return struct{}{}, &rpc.NotLeaderError{}
	}
	ctx, cancel := context.WithTimeout(ctx, StoppingTimeout)
	defer cancel()
	isIt := func(s raft.Server) bool { return string(s.ID) == req.Instance }
	for progress := t.Elapsed(); t.Elapsed()-progress < standbyWait; {
		if err := t.term.Lock(ctx); err != nil {
			return struct{}{}, err
		}
		t.votes.Stops(req.Incarnation, t.clock.read())
		votes := slices.ContainsFunc(t.voters(), isIt)
		changed := votes && t.nextChange(ctx)
		t.term.Unlock()
		switch {
		case !votes:
			return struct{}{}, nil
		case t.term.Deposed():
			return struct{}{}, &rpc.NotLeaderError{}
		case changed:
			progress = t.Elapsed()
		case !wait.Sleep(ctx, standbyCheckEvery):
			return struct{}{}, ctx.Err()
		}
	}
	return struct{}{}, nil
}
