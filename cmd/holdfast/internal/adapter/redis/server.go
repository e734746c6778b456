package redis

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	pollEvery = 5 * time.Millisecond // while the server starts, loads data, or ends a script
	loadWait  = time.Second          // after which a step says that the server is still reading its file
)

var errStarting = errors.New(primaries.NoPositionYet + "redis-server is still reading its file")

// server is the [adapter.Server] of one copy.
type server struct {
	*machine
	dir string
	run
	notes []note
}

// run is what the adapter knows about one process. A command may take effect after its call has failed, so
// a field that says what may be the case is set before the command is sent.
type run struct {
	process  *process // nil = none was started
	killed   bool     // it will end soon
	link     *link    // nil = the process does not listen yet
	address  string
	password string // of the adapter
	proof
	room

	granted map[string]grant // by user
	led     placement.Token  // under which it may lead; 0 = none
	source  source           // that it may follow
	follows bool             // it does
	tries   int              // to log in at a primary

	ledAt *placement.Position // in its last step as a primary

	open   bool      // clients may be in
	lockBy time.Time // when it is killed unless it has locked them out; zero = nobody has asked for that

	steady   *steady // the last step; nil = it was of another kind
	progress uint64
}

// Do implements [adapter.Server].
func (s *server) Do(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	state, err := s.do(ctx, step)
	if err != nil {
		return holder.CopyState{Health: s.health(nil)}, err
	}
	return state, nil
}

func (s *server) do(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	if step.Serve && step.Role == holder.RolePrimary && step.Token == s.led {
		s.lockBy = time.Time{}
	} else {
		wasOpen := s.open
		killed, err := s.lockOut(ctx)
		if err != nil {
			return holder.CopyState{}, err
		}
		if killed { // to start another server would take time that the step does not have
			return holder.CopyState{Role: holder.RoleSealed, Address: s.address, Health: s.health(nil)}, nil
		}
		if wasOpen && step.Role == holder.RoleSealed {
			return s.sealAfterLockOut(ctx, step), nil
		}
	}
	if err := s.start(ctx, step); err != nil {
		return holder.CopyState{}, err
	}
	if s.steady.repeats(step) {
		state, err := s.applyUnlessBusy(ctx, step)
		if !loads(err) { // as a replica does that has fallen too far behind
			return state, err
		}
	}
	s.steady = nil
	return s.insist(ctx, step)
}

// insist applies a step as soon as the server is neither in a script nor loading data.
func (s *server) insist(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	began := time.Now()
	for {
		state, err := s.apply(ctx, step)
		switch {
		case runsScript(err):
			s.killScript(ctx)
		case err == nil:
			return state, nil
		case !loads(err):
			return state, s.explain(err)
		case s.follows && s.source == sourceOf(step):
			return s.filling(ctx)
		case !s.adopted && !step.Promote && time.Since(began) >= loadWait:
			_, err := s.filling(ctx) // for the progress
			return holder.CopyState{}, cmp.Or(err, errStarting)
		}
		if sleep.For(ctx, pollEvery) != nil {
			return holder.CopyState{}, err
		}
	}
}

// explain returns why the server has ended, if that has broken a call.
func (s *server) explain(err error) error {
	if !isReply(err) && s.process.endsSoon() {
		return s.process.failure()
	}
	return err
}

// apply carries out a step once.
func (s *server) apply(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	v, err := s.inspect(ctx)
	if err != nil {
		return holder.CopyState{}, err
	}
	if !step.Member && v.end == nil {
		s.blank = true
	}
	if step.Role == holder.RolePrimary && step.Promote && s.isAt(v, step.From) {
		v, err = s.promote(ctx, v, step.Token)
		if err != nil {
			return holder.CopyState{}, err
		}
	}
	if step.Role == holder.RolePrimary && v.leads() && v.hasToken(step.Token) {
		return s.lead(ctx, v, step)
	}
	return s.follow(ctx, v, step)
}

// isAt reports whether the copy has the position of its grant. nil stands for an operator's grant.
func (s *server) isAt(v view, from *placement.Position) bool {
	at := s.position(v)
	return from == nil || (at != nil && *at == *from)
}

// state returns what a step reports.
func (s *server) state(role holder.Role, v view) holder.CopyState {
	state := holder.CopyState{Role: role, Address: s.address, Position: s.position(v), Health: s.health(v.info)}
	if state.Position == nil {
		state.Unproven = v.end
	}
	return state
}

// filling returns the state of a replica that is loading data, and so cannot tell its position.
func (s *server) filling(ctx context.Context) (holder.CopyState, error) {
	i, err := s.link.info(ctx)
	if err != nil {
		return holder.CopyState{}, err
	}
	state := holder.CopyState{Role: holder.RoleReplica, Address: s.address, Health: s.health(i)}
	if s.mark != nil {
		state.Unproven = &placement.Position{Token: s.mark.Token, Offset: s.mark.Offset}
	}
	return state, nil
}

// Kill implements [adapter.Server].
func (s *server) Kill() {
	if s.process != nil {
		s.process.kill()
		<-s.process.done
	}
	if s.link != nil {
		s.link.close()
	}
	s.run = run{}
}
