package main

import (
	"context"
	"slices"
	"time"
)

// A site is what a manager runs on.
type site struct {
	options
	store   store
	control []*machine // three, for whatever chooses the primaries
	data    []*machine // four, for the servers
	tenants []tenant
}

// A tenant has three copies, of which one replica must confirm a write.
type tenant struct {
	name   string
	number int // from 0
}

// continues reports whether Holdfast's primary serves without the servers. Most do, as in the examples.
func (t tenant) continues() bool { return t.number%4 != 3 }

// A manager keeps a primary for each tenant. Its methods are called concurrently.
type manager interface {
	operator
	// start boots all machines for the first time, and creates the tenants. They need not be ready.
	start(ctx context.Context) error
	// boot starts the programs of a machine after a power-off or a stop. m.copies may have been emptied.
	boot(ctx context.Context, m *machine) error
	// primary finds the primary as a client would. It is called every few milliseconds during a failover.
	primary(ctx context.Context, t tenant) (endpoint, error)
	// copies returns all copies that a tenant should have, also those that are down.
	copies(ctx context.Context, t tenant) ([]copyState, error)
}

// An operator does planned work on a data machine, in the way that the manager's manual recommends.
type operator interface {
	// stop hands the primaries of a machine over, and returns when its programs have ended.
	stop(ctx context.Context, m *machine) error
	// drain returns when the machine has no primaries, and no copies either if the manager can move them.
	drain(ctx context.Context, m *machine) error
	// undrain lets the machine have both again.
	undrain(ctx context.Context, m *machine) error
}

// A led manager has a leader among its control machines.
type led interface {
	leader(ctx context.Context) (*machine, error)
}

// An adapted manager has programs on the data machines that drive the servers.
type adapted interface {
	isAdapter(p process) bool
}

// A guarded manager lets no client in at a replica.
type guarded interface {
	readReplica(ctx context.Context, c copyState) ([]int64, error)
}

// A describer says what it knows about a tenant, for the report of a failure.
type describer interface {
	describe(ctx context.Context, t tenant) string
}

// copyState is the state of one server of a tenant.
type copyState struct {
	machine  *machine
	endpoint endpoint // at which its data can be read, unless the manager is guarded
	primary  bool
	// sound says that it serves as the primary, or has lost no data and follows the primary at a small lag.
	sound bool
}

// A system is a manager for a store.
type system struct {
	name  string
	store store
	new   func(*site) manager
}

// systems returns Holdfast for a store, and then its rival. It returns nil for an unknown store.
func systems(store string) []system {
	switch store {
	case "redis":
		return []system{
			{"Holdfast", redisStore{}, newHoldfast},
			{"Sentinel", redisStore{}, newSentinel},
		}
	case "postgres":
		return []system{
			{"Holdfast", postgresStore{}, newHoldfast},
			{"Patroni", postgresStore{}, newPatroni},
		}
	}
	return nil
}

// machines returns the control machines, and then the data machines.
func (s *site) machines() []*machine {
	return append(s.control[:len(s.control):len(s.control)], s.data...)
}

// homes returns the machines of a tenant whose copies never move. The first one has its first primary.
func (s *site) homes(t tenant) []*machine {
	return slices.Concat(s.data, s.data)[t.number%len(s.data):][:3]
}

// machineAt returns the machine of a HOST or HOST:PORT, or nil.
func (s *site) machineAt(address string) *machine {
	for _, m := range s.machines() {
		if m.has(address) {
			return m
		}
	}
	return nil
}

// await calls check until it succeeds. When ctx ends, it returns the last reason that check gave.
func await(ctx context.Context, check func() error) error {
	var last error
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		err := check()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !sleep(ctx, pause) {
			return last
		}
	}
}

// sleep reports whether d has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
