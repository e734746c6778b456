package redis

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

const (
	busyAfter  = 500 * time.Millisecond // without an answer; the node calls a step hung after 1.5 s
	lockOutMin = 50 * time.Millisecond
	lockOutMax = 5 * time.Second // if there is no deadline
)

// errBusy ends a step whose server works on a slow command.
var errBusy = errors.New("it is busy")

// steady is a step that has let clients in, or has found a replica in touch with its primary, and its result.
type steady struct {
	step  holder.Step
	state holder.CopyState
}

// repeats reports whether a step changes nothing. s may be nil.
func (s *steady) repeats(step holder.Step) bool {
	if s == nil || step.Role != s.step.Role || step.Serve != s.step.Serve {
		return false
	}
	return step.Token == s.step.Token && step.Primary == s.step.Primary && slices.Equal(step.Attach, s.step.Attach)
}

// applyUnlessBusy carries out a step that changes nothing. If the server is working on a slow command, it
// returns the last state instead. A server that is stopped, or waits for something, fails the step.
func (s *server) applyUnlessBusy(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	last := s.steady.state
	watching, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	p := s.process
	go func() {
		defer close(watched)
		if awaitWork(watching, p) {
			cancel(errBusy)
		}
	}()
	state, err := s.apply(watching, step)
	cancel(nil)
	<-watched
	if s.steady != nil && (runsScript(err) || errors.Is(err, errBusy)) {
		last.Busy = true
		return last, nil
	}
	return state, err
}

// awaitWork reports whether the process has been computing for a while. It returns false when ctx ends.
func awaitWork(ctx context.Context, p *process) bool {
	period := busyAfter
	if deadline, ok := ctx.Deadline(); ok {
		period = min(period, time.Until(deadline)/2)
	}
	if sleep.For(ctx, period/2) != nil { // most steps end here
		return false
	}
	for {
		before := p.activity()
		if sleep.For(ctx, period/2) != nil {
			return false
		}
		if p.activity().worksSince(before) {
			return true
		}
	}
}

// lockOut returns without an error once no client can write. It kills a server that has not confirmed that
// when a quarter of the time is left, because after the deadline the supervisor kills all servers of the
// machine (docs/internals/rules.md#r8). Just after a pause of the adapter, it fails instead.
func (s *server) lockOut(ctx context.Context) (killed bool, err error) {
	if !s.open {
		return false, nil
	}
	by := time.Now().Add(lockOutMax)
	if deadline, ok := ctx.Deadline(); ok {
		by = deadline.Add(-time.Until(deadline) / 4)
	}
	if s.lockBy.IsZero() || by.Before(s.lockBy) { // a step that replaces this one gains no time
		s.lockBy = by
	}
	if time.Until(s.lockBy) <= 0 { // the adapter is late, which is not the server's fault
		s.lockBy = time.Now().Add(lockOutMin)
	}
	trying, cancel := context.WithDeadline(ctx, s.lockBy)
	defer cancel()
	for !s.process.ended() {
		err = s.closeClients(trying)
		if err == nil {
			return false, nil
		}
		if runsScript(err) {
			s.killScript(trying)
		}
		if sleep.For(trying, pollEvery) == nil {
			continue
		}
		if time.Now().Before(s.lockBy) { // ctx was cancelled
			return false, err
		}
		if grace := s.Grace(); grace > 0 { // the server has not had its time, and the node will repeat the step
			s.lockBy = time.Now().Add(grace)
			return false, err
		}
		s.process.kill()
		s.warn("the server was killed, because it did not lock clients out in time: %v", err)
		s.process.endsSoon() // if it takes longer, it is freeing memory, and runs no command
		break
	}
	s.open = false
	s.killed = true
	return true, nil
}

// sealAfterLockOut seals a primary that has just locked its clients out. That takes many more commands, and an error
// would hide the lock-out, for which the supervisor waits. So if half of the time passes, it returns the state of a
// primary. That is no seal, and the node repeats the step.
func (s *server) sealAfterLockOut(ctx context.Context, step holder.Step) holder.CopyState {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	state, err := s.insist(ctx, step)
	if err != nil {
		return holder.CopyState{Role: holder.RolePrimary, Address: s.address, Position: s.ledAt, Health: s.health(nil)}
	}
	return state
}

// closeClients turns their user off, and closes their connections.
func (s *server) closeClients(ctx context.Context) error {
	s.steady = nil
	s.granted[clientUser] = grant{}
	err := s.link.tell(ctx, words("ACL SETUSER", clientUser, "off"), words("CLIENT KILL USER", clientUser))
	if err == nil {
		s.open = false
		s.lockBy = time.Time{}
	}
	return err
}

// killScript ends a slow script, unless it has written something. The caller finds out by trying again.
func (s *server) killScript(ctx context.Context) {
	_ = s.link.tell(ctx, words("SCRIPT KILL"))
}
