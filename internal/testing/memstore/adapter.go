package memstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// stepTime is how long a step takes.
const stepTime = time.Millisecond

type machine struct {
	id      placement.NodeID
	faults  Fault
	servers map[holder.Replica]*server
}

func (m *machine) runs() bool { return m.faults&(Off|Paused) == 0 }

// entry is a write. The first one of a primary has no number.
type entry struct {
	token  placement.Token
	number uint64
}

// server is a copy.
type server struct {
	data []entry
	lost bool // it has no position

	role   holder.Role
	token  placement.Token // under which it leads or follows
	acks   int
	attach []placement.NodeID
	serves bool
}

// restart leaves a server sealed.
func (s *server) restart() { *s = server{data: s.data, lost: s.lost, role: holder.RoleSealed} }

// stop ends a server, which may be nil, until its next step.
func (s *server) stop() {
	if s != nil {
		s.restart()
		s.role = holder.RoleStopped
	}
}

func (s *server) position() placement.Position {
	if len(s.data) == 0 {
		return placement.Position{}
	}
	return placement.Position{Token: s.data[len(s.data)-1].token, Offset: uint64(len(s.data))}
}

// adapter implements [holder.Adapter] for one process.
type adapter struct {
	fleet   *Fleet
	machine *machine
	calls   map[holder.Replica]*calls
}

// calls is what a process has asked of a copy.
type calls struct {
	running  bool
	sealed   bool            // by a step that has succeeded
	token    placement.Token // of the last step since then
	seal     placement.Token
	promoted placement.Token
}

var errBroken = errors.New("the machine is broken")

func (a *adapter) Held(context.Context) ([]holder.Replica, error) {
	a.fleet.mu.Lock()
	defer a.fleet.mu.Unlock()
	if a.machine.faults&(Off|Broken) != 0 {
		return nil, errBroken
	}
	return slices.Collect(maps.Keys(a.machine.servers)), nil
}

func (a *adapter) Features() holder.Features {
	a.fleet.mu.Lock()
	defer a.fleet.mu.Unlock()
	return a.fleet.features
}

func (a *adapter) Do(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	f := a.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	if a.calls[step.Replica] == nil {
		a.calls[step.Replica] = new(calls)
	}
	c := a.calls[step.Replica]
	if why := c.check(ctx, step); why != "" {
		f.fail(fmt.Errorf("%s: node %s got %s: %+v", step.Chain, a.machine.id, why, step))
	}
	c.running = true
	defer func() { c.running = false }()
	if err := a.await(ctx, step); err != nil {
		return holder.CopyState{}, err
	}
	state, err := a.apply(step)
	if err == nil && step.Role == holder.RoleSealed {
		c.sealed, c.token = true, 0
	}
	return state, err
}

// check notes a step, and returns what is wrong with it.
func (c *calls) check(ctx context.Context, s holder.Step) string {
	old := *c
	c.seal, c.token = max(c.seal, s.Seal), max(c.token, s.Token)
	if s.Promote {
		c.promoted = s.Token
	}
	switch _, ends := ctx.Deadline(); {
	case !ends:
		return "a step without a deadline"
	case old.running:
		return "two steps at once"
	case s.Role == holder.RoleSealed || s.Role == holder.RoleDropped || s.Role == holder.RoleStopped:
		return ""
	case !old.sealed || old.token != 0 && old.token != s.Token:
		return "a token without a seal before it"
	case s.Token <= c.seal:
		return "a token that it has sealed"
	case s.Promote && s.Token <= old.promoted:
		return "a second promotion"
	case !s.Member || slices.ContainsFunc(s.Attach, func(n placement.NodeID) bool { return !slices.Contains(s.Members, n) }):
		return "a role for a copy that is no member"
	}
	return ""
}

// await lets the time of a step pass. It unlocks the fleet meanwhile.
func (a *adapter) await(ctx context.Context, step holder.Step) error {
	for pause := stepTime; ; pause = 100 * time.Millisecond {
		a.fleet.mu.Unlock()
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		a.fleet.mu.Lock()
		s := a.machine.servers[step.Replica]
		switch {
		case a.machine.faults&(Off|Broken) != 0:
			return errBroken
		case a.machine.faults&Paused == 0:
			return nil
		case s != nil && s.serves && !step.Serve:
			s.restart() // it is killed
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		}
	}
}

func (a *adapter) apply(step holder.Step) (holder.CopyState, error) {
	f, m := a.fleet, a.machine
	s := m.servers[step.Replica]
	switch {
	case step.Role == holder.RoleStopped && !f.features.Stop, step.Aside != "" && !f.features.SetAside:
		f.fail(fmt.Errorf("%s: node %s got a step that it has not announced: %+v", step.Chain, m.id, step))
		return holder.CopyState{}, errBroken
	case step.Role == holder.RoleStopped:
		s.stop()
		return holder.CopyState{Role: holder.RoleStopped}, nil
	case step.Role == holder.RoleDropped:
		aside := holder.Replica{Chain: step.Chain, ID: step.Aside}
		if step.Aside != "" && s != nil && m.servers[aside] == nil {
			s.stop()
			m.servers[aside] = s
		}
		delete(m.servers, step.Replica)
		return holder.CopyState{Role: holder.RoleDropped}, nil
	case s == nil && m.faults&Full != 0:
		return holder.CopyState{}, errors.New("no space left on device")
	case s == nil:
		s = &server{role: holder.RoleSealed, lost: true}
		m.servers[step.Replica] = s
	}
	s.lost = s.lost && (step.Member || len(s.data) > 0)
	f.write(m, step.Replica, s)
	state := holder.CopyState{Address: string(m.id) + ":1"}
	switch {
	case step.Role == holder.RoleReplica:
		s.restart()
		s.role, s.token = holder.RoleReplica, step.Token
		from := f.machine(placement.NodeID(strings.TrimSuffix(step.Primary, ":1")))
		if primary := from.servers[step.Replica]; primary != nil && primary.role == holder.RolePrimary {
			f.replicate(from, step.Replica, primary)
		}
	case step.Role == holder.RolePrimary && a.leads(s, step):
		s.acks, s.attach, s.serves = step.Acks, step.Attach, step.Serve
		state.Confirmed = f.replicate(m, step.Replica, s)
		if s.serves {
			f.checkAlone(m, step.Replica)
			f.ledger(step.Replica).seeToken(s)
		}
	default:
		s.restart()
	}
	if state.Role = s.role; !s.lost {
		state.Position = new(s.position())
	}
	return state, nil
}

// leads promotes a server if the step says so, and reports whether it leads under the step's token.
func (a *adapter) leads(s *server, step holder.Step) bool {
	if step.Promote && s.role == holder.RoleSealed && (step.From == nil || !s.lost && s.position() == *step.From) {
		a.fleet.ledger(step.Replica).promoted(step.Token, s.data)
		s.role, s.token, s.lost = holder.RolePrimary, step.Token, false
		s.data = append(slices.Clip(s.data), entry{token: step.Token})
	}
	return s.role == holder.RolePrimary && s.token == step.Token
}

// seeToken records that clients can read all that a primary had when it was promoted.
func (l *ledger) seeToken(s *server) {
	l.see(s.data[:slices.Index(s.data, entry{token: s.token})+1])
}
