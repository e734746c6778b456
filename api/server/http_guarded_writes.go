package server

import (
	"context"
	"hash/crc32"
	"math"
	"strconv"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// guard is a condition in the form that the state machine checks, together with the write. The zero
// guard always holds.
type guard struct {
	generation placement.Generation // required; 0: any
	absent     bool                 // the chain must not exist
}

// noGeneration is a generation that nothing has.
const noGeneration = placement.Generation(math.MaxInt64)

// guardedWrite is a write to a chain, a pool or the configuration.
type guardedWrite struct {
	target  func(*fsm.View) resource
	creates bool // it can create its target
	submit  func(fsm.Request, guard) (fsm.Result, error)
}

// asGuard returns the guard that means the same as c, if there is one.
func (c conditions) asGuard(creates bool) (guard, bool) {
	switch {
	case !c.given():
		return guard{}, true
	case !c.match.given:
		return guard{absent: true}, c.noneMatch.star && creates
	case c.noneMatch.given || len(c.match.tags) != 1:
		return guard{}, false
	}
	tag := c.match.tags[0]
	n, _ := strconv.ParseUint(tag.text, 10, 64)
	return guard{generation: placement.Generation(n)}, n != 0 && !tag.weak && tag.text == strconv.FormatUint(n, 10)
}

// writeIf commits w if the conditions of the request hold. The result may be a refusal.
//
// Conditions that no guard expresses are evaluated here, and the write is guarded by the state in
// which they held. If another write comes first, that is repeated. Each attempt has its own
// idempotency key, because a refusal is remembered; a retry of the request follows the same keys to
// its first answer (docs/internals/rules.md#s20).
func (s *Server) writeIf(ctx context.Context, w guardedWrite) (fsm.Result, error) {
	x := exchangeOf(ctx)
	if g, ok := x.conditions.asGuard(w.creates); ok {
		return w.submit(x.request, g)
	}
	release, err := s.turns.take(ctx, x.r.URL.Path)
	if err != nil {
		return fsm.Result{}, err
	}
	defer release()
	for try, req := 1, x.request; ; try++ {
		v, err := s.readLatest(ctx)
		if err != nil {
			return fsm.Result{}, err
		}
		now, g := w.target(v), guard{generation: noGeneration}
		switch failed := x.conditions.checkWrite(now); {
		case !now.exists && !w.creates: // the state machine answers that it is unknown
		case failed == nil:
			g = guard{now.generation, !now.exists}
		case !v.Answered(req.Key):
			s.stamp(x, v)
			return fsm.Result{}, failed
		}
		r, err := w.submit(req, g)
		if err != nil || r.Code != placement.StaleGeneration && (r.Code != placement.Exists || !g.absent && !r.Replayed) {
			return r, err
		}
		req.Key = x.request.Key + "/" + strconv.Itoa(try)
	}
}

// readLatest returns the state that a condition is evaluated in. The read is linearizable: a former
// leader that was paused might refuse a condition that holds.
func (s *Server) readLatest(ctx context.Context) (*fsm.View, error) {
	v, err := s.cfg.State.Read(ctx, true)
	if err != nil && ctx.Err() != nil {
		return nil, ErrNotLeader
	}
	return v, err
}

// turns keep writes that first read the state from overtaking each other, which would repeat them
// again and again. Writes to one path share a channel of size 1.
type turns [64]chan struct{}

func newTurns() (t turns) {
	for i := range t {
		t[i] = make(chan struct{}, 1)
	}
	return t
}

// take waits until no other write to path has its turn.
func (t *turns) take(ctx context.Context, path string) (release func(), err error) {
	turn := t[crc32.ChecksumIEEE([]byte(path))%uint32(len(t))]
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
