package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A fault is caused by a function that returns when it may be healed. None costs more than one disk, also
// if each restart of a server counts as a lost disk.
type fault struct {
	name    string
	cause   func(*scene, context.Context) error
	applies func(manager) bool // nil = to all
}

func allFaults() []fault {
	return append([]fault{
		{"power-off", (*scene).powerOffWithLag, nil},
		{"planned-stop", (*scene).stopWithLag, nil},
		{"replica-returns", (*scene).returnAtDeath, nil},
		{"empty-replica", (*scene).returnEmpty, nil},
		{"pause", (*scene).pause, nil},
		{"hung-adapter", (*scene).hangAdapter, func(m manager) bool { _, ok := m.(adapted); return ok }},
		{"partition", (*scene).partition, nil},
		{"no-replicas", (*scene).cutReplicas, holdfastWith("")},
		{"drain", (*scene).drain, nil},
		{"leader-killed", (*scene).killLeader, func(m manager) bool { _, ok := m.(led); return ok }},
	}, everydayFaults()...)
}

// chosenFaults returns the faults that the options ask for, and that apply to all of some managers.
func (o options) chosenFaults(managers []manager) ([]fault, error) {
	faults := allFaults()
	if o.kinds != "" {
		var names []string
		for _, f := range faults {
			names = append(names, f.name)
		}
		var chosen []fault
		for name := range strings.SplitSeq(o.kinds, ",") {
			i := slices.Index(names, name)
			if i < 0 {
				return nil, fmt.Errorf("unknown fault %q: use %s", name, strings.Join(names, ", "))
			}
			chosen = append(chosen, faults[i])
		}
		faults = chosen
	}
	for _, m := range managers {
		faults = slices.DeleteFunc(faults, func(f fault) bool { return f.applies != nil && !f.applies(m) })
	}
	if len(faults) == 0 {
		return nil, fmt.Errorf("%s does not apply to this system", o.kinds)
	}
	return faults, nil
}

// schedule returns count faults. Each kind has its turn before any has another.
func schedule(kinds []fault, count int, seed uint64) []fault {
	chance := rand.New(rand.NewPCG(seed, 1))
	var list []fault
	for len(list) < count {
		for _, i := range chance.Perm(len(kinds)) {
			list = append(list, kinds[i])
		}
	}
	return list[:count]
}

// powerOffWithLag turns the machine of some primaries off while a replica lags.
func (s *scene) powerOffWithLag(ctx context.Context) error {
	if _, err := s.lag(ctx, s.victim); err != nil {
		return err
	}
	s.strike(ctx)
	if err := s.powerOff(ctx, s.victim); err != nil {
		return err
	}
	return s.failover(ctx)
}

// stopWithLag stops it in an orderly way while a replica lags.
func (s *scene) stopWithLag(ctx context.Context) error {
	if _, err := s.lag(ctx, s.victim); err != nil {
		return err
	}
	return s.stopVictim(ctx)
}

func (s *scene) stopVictim(ctx context.Context) error {
	s.strike(ctx)
	if err := s.manager.stop(ctx, s.victim); err != nil {
		return err
	}
	s.undo = append(s.undo, func(ctx context.Context) error { return s.manager.boot(ctx, s.victim) })
	return s.failover(ctx)
}

// returnAtDeath brings back a replica that was cut off from all machines, just as the primary dies.
func (s *scene) returnAtDeath(ctx context.Context) error {
	mend, err := s.lag(ctx, s.machines()...)
	if err != nil {
		return err
	}
	s.strike(ctx)
	if err := errors.Join(s.powerOff(ctx, s.victim), mend()); err != nil {
		return err
	}
	return s.failover(ctx)
}

// returnEmpty restarts the replica that has all writes without its data, while the other one lags and the
// primary is cut off. Only the primary has those writes now, so the right choice is to wait for it.
func (s *scene) returnEmpty(ctx context.Context) error {
	if _, err := s.lag(ctx, s.victim); err != nil {
		return err
	}
	s.strike(ctx)
	s.notef("%s returns empty", s.current.name)
	if err := errors.Join(s.current.powerOff(ctx), s.current.wipe()); err != nil {
		return err
	}
	if _, err := s.cut(ctx, s.victim, s.machines()...); err != nil {
		return err
	}
	if err := s.powerOn(ctx, s.current); err != nil {
		return err
	}
	// Nothing should happen, so there is no condition to wait for. This is the time for a wrong choice.
	s.deposed(ctx, 2*s.lease+2*time.Second)
	sleep(ctx, 2500*time.Millisecond)
	return nil
}

// pause stops all processes of the machine, or only its servers, until others have taken over.
func (s *scene) pause(ctx context.Context) error {
	if s.chance.IntN(2) == 0 {
		s.notef("only the servers")
		return s.freeze(ctx, s.store.isServer)
	}
	return s.freeze(ctx, anyProcess)
}

// hangAdapter stops only the programs that drive the servers.
func (s *scene) hangAdapter(ctx context.Context) error {
	manager, _ := s.manager.(adapted)
	return s.freeze(ctx, manager.isAdapter)
}

func (s *scene) freeze(ctx context.Context, chosen func(process) bool) error {
	s.strike(ctx)
	if s.victim.signal(syscall.SIGSTOP, chosen) == 0 {
		return fmt.Errorf("%s has no process to pause", s.victim.name)
	}
	s.undo = append(s.undo, func(context.Context) error {
		s.victim.signal(syscall.SIGCONT, anyProcess)
		return nil
	})
	return s.failover(ctx)
}

// partition cuts the machine off from all others, or only from the control machines, so that its replicas
// could go on confirming its writes. Its clients still reach it.
func (s *scene) partition(ctx context.Context) error {
	others := s.machines()
	if s.chance.IntN(2) == 0 {
		s.notef("only from the control machines")
		others = s.control
	}
	s.strike(ctx)
	if _, err := s.cut(ctx, s.victim, others...); err != nil {
		return err
	}
	return s.failover(ctx)
}

// cutReplicas cuts the machine off from the other data machines only, so that it keeps its lease. The rivals
// do not look for this fault.
func (s *scene) cutReplicas(ctx context.Context) error {
	s.strike(ctx)
	if _, err := s.cut(ctx, s.victim, s.data...); err != nil {
		return err
	}
	return s.failover(ctx)
}

// drain moves everything off the machine. It is the planned switch without a lag.
func (s *scene) drain(ctx context.Context) error {
	s.strike(ctx)
	s.undo = append(s.undo, func(ctx context.Context) error { return s.manager.undrain(ctx, s.victim) })
	if err := s.manager.drain(ctx, s.victim); err != nil {
		return err
	}
	return s.failover(ctx)
}

// killLeader turns the machine off, and then the manager's leader: while that waits for the lease to end, or
// as soon as it has ended the first ownership.
func (s *scene) killLeader(ctx context.Context) error {
	manager, _ := s.manager.(led)
	leader, err := manager.leader(ctx)
	if err != nil {
		return err
	}
	s.strike(ctx)
	if err := s.powerOff(ctx, s.victim); err != nil {
		return err
	}
	s.deposed(ctx, []time.Duration{s.lease / 2, 3 * s.lease, 3 * s.lease}[s.chance.IntN(3)])
	s.notef("%s killed after %.2fs", leader.name, time.Since(s.struck).Seconds())
	if err := s.powerOff(ctx, leader); err != nil {
		return err
	}
	return s.failover(ctx)
}
