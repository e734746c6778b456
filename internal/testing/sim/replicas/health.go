package replicas

import (
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
)

var errBusy = errors.New("the server does not answer")

// health is what an adapter knows about a server in a world with [Options].Health.
type health struct {
	// These say until when the server has each trouble.
	busy, full, paused time.Duration

	applied uint64
	last    holder.CopyState // that was read
}

// doWithHealth carries out a step as an adapter that reports health. It lets each trouble strike now and then.
func (s *server) doWithHealth(step holder.Step) (holder.CopyState, error) {
	w, h := s.node.w, &s.health
	for _, until := range []*time.Duration{&h.busy, &h.full, &h.paused} {
		if w.chance(150) {
			*until = w.now + time.Duration(w.rng.Int64N(int64(20*time.Second)))
		}
	}
	goesOn := h.last.Role == s.role && s.role == step.Role && s.step.Token == step.Token
	switch {
	case w.now >= h.busy:
	case goesOn && ((step.Serve && s.serving()) || step.Role == holder.RoleReplica):
		w.Counts["busy"]++
		state := h.last // even if the step has changed, which the node must not take for done
		state.Busy = true
		return state, nil
	default:
		return holder.CopyState{}, errBusy
	}

	state := s.do(step)
	size := uint64(len(s.log))
	state.SizeBytes = &size
	state.FreeBytes = new(uint64(1 << 30))
	if w.now < h.full {
		w.Counts["full"]++
		state.FreeBytes = new(uint64(0))
	}
	if w.now >= h.paused {
		h.applied = size
	}
	state.Applied = new(h.applied)
	if s.blank {
		state.Progress = size
	}
	h.last = state
	return state, nil
}
