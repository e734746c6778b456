package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// This file has the faults that clients and operators cause in their daily work. Only Holdfast gets them.

func everydayFaults() []fault {
	return []fault{
		{"all-stop", (*scene).stopAll, holdfastWith("")},
		{"power-cut", (*scene).cutAllPower, holdfastWith("postgres")},
		{"savepoints", (*scene).cutPowerInImport, holdfastWith("postgres")},
		{"all-pause", (*scene).pauseAll, holdfastWith("")},
		{"no-servers", (*scene).loseServers, holdfastWith("")},
		{"slow-command", (*scene).runSlowCommand, holdfastWith("")},
		{"no-connections", (*scene).useUpConnections, holdfastWith("")},
		{"full-memory", (*scene).fillMemory, holdfastWith("redis")},
		{"grant", (*scene).grantToAll, holdfastWith("postgres")},
		{"alter-system", (*scene).alterSystem, holdfastWith("postgres")},
	}
}

// holdfastWith returns a function that reports whether a manager is Holdfast with a store; "" = with any.
func holdfastWith(store string) func(manager) bool {
	return func(m manager) bool {
		h, ok := m.(*holdfast)
		return ok && (store == "" || h.store.name() == store)
	}
}

// stopAll stops all data machines gracefully, at once.
func (s *scene) stopAll(ctx context.Context) error {
	failures := make([]error, len(s.data))
	var all sync.WaitGroup
	for i, m := range s.data {
		s.undo = append(s.undo, func(ctx context.Context) error { return s.manager.boot(ctx, m) })
		all.Go(func() { failures[i] = s.manager.stop(ctx, m) })
	}
	all.Wait()
	return errors.Join(failures...)
}

// cutAllPower turns all machines off. Redis would need an operator afterwards.
func (s *scene) cutAllPower(ctx context.Context) error {
	for _, m := range s.machines() {
		m.freeze()
	}
	for _, m := range s.machines() {
		if err := s.powerOff(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// cutPowerInImport turns all machines off during a transaction of more than 64 savepoints. After a checkpoint
// in such a transaction, a standby starts without accepting connections.
func (s *scene) cutPowerInImport(ctx context.Context) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.close()
	const row = "; SAVEPOINT s; INSERT INTO writes VALUES (0); RELEASE s"
	if err := client.do(ctx, "BEGIN"+strings.Repeat(row, 100)); err != nil {
		return fmt.Errorf("%w: %w", errMissed, err)
	}
	if _, err := superuser(ctx, s.hit[0].primaryCopy(), "CHECKPOINT"); err != nil {
		return fmt.Errorf("%w: %w", errMissed, err)
	}
	sleep(ctx, 500*time.Millisecond) // the replicas replay the checkpoint
	for _, c := range s.hit[0].copies {
		if _, err := superuser(ctx, c, "CHECKPOINT"); err != nil {
			return fmt.Errorf("%w: %w", errMissed, err)
		}
	}
	return s.cutAllPower(ctx)
}

// pauseAll stops all processes for longer than a lease, as a host does that takes snapshots of its guests.
// The control machines may be among them.
func (s *scene) pauseAll(ctx context.Context) error {
	paused := s.machines()
	if s.chance.IntN(2) == 0 {
		s.notef("only the data machines")
		paused = s.data
	}
	for _, m := range paused {
		m.freeze()
	}
	sleep(ctx, s.lease+2*time.Second)
	for _, i := range s.chance.Perm(len(paused)) {
		paused[i].signal(syscall.SIGCONT, anyProcess)
	}
	return nil
}

// loseServers turns off all control machines, and one with a replica. The victim's primaries must go on.
func (s *scene) loseServers(ctx context.Context) error {
	s.strike(ctx)
	var loads []*load
	for l := range s.terms {
		if l.continues() {
			loads = append(loads, l)
		}
	}
	if len(loads) == 0 {
		return fmt.Errorf("%w: no primary on %s continues without the servers", errMissed, s.victim.name)
	}
	for _, m := range append([]*machine{s.lagging}, s.control...) {
		if err := s.powerOff(ctx, m); err != nil {
			return err
		}
	}
	expired := time.Now().Add(2 * s.lease)
	return s.forAll(ctx, loads, func(ctx context.Context, l *load) error {
		return await(ctx, func() error {
			if len(l.since(expired)) == 0 {
				return errors.New("it confirms no write without the servers")
			}
			return nil
		})
	})
}

// runSlowCommand keeps a primary busy for longer than a lease.
func (s *scene) runSlowCommand(ctx context.Context) error {
	millis := strconv.FormatInt((3 * s.lease / 2).Milliseconds(), 10)
	command := []string{"BEGIN; LOCK writes; SELECT pg_sleep(" + millis + " / 1000.0); COMMIT"}
	if s.store.name() == "redis" {
		const now = "local function now() local t = redis.call('TIME') return t[1] * 1000 + t[2] / 1000 end "
		command = []string{"EVAL", now + "local t = now() + " + millis + " while now() < t do end", "0"}
	}
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.close()
	if err := client.do(ctx, command...); err != nil {
		s.notef("the command failed: %v", err) // as it must if the primary is handed over meanwhile
	}
	return nil
}

// useUpConnections stops the machine of a primary that accepts no further connection.
func (s *scene) useUpConnections(ctx context.Context) error {
	for count := 0; ; count++ {
		client, err := s.connect(ctx)
		if err != nil {
			s.notef("%d connections", count)
			return s.stopVictim(ctx)
		}
		defer client.close() //nolint:gocritic // they must stay open until the end
	}
}

// fillMemory stops the machine of a primary that refuses writes. The next one must let a client make room.
func (s *scene) fillMemory(ctx context.Context) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.close()
	s.strike(ctx)
	if err := client.do(ctx, "SETRANGE", "ballast", strconv.Itoa(redisMemoryBytes), "x"); err != nil {
		return fmt.Errorf("%w: %w", errMissed, err)
	}
	if client.do(ctx, "SET", "more", "x") == nil {
		return errors.New("the primary has taken a write beyond maxmemory")
	}
	s.undo = append(s.undo, func(ctx context.Context) error { return s.manager.boot(ctx, s.victim) })
	if err := s.manager.stop(ctx, s.victim); err != nil {
		return err
	}
	makeRoom := func(ctx context.Context, c session) error { return c.do(ctx, "DEL", "ballast") }
	if err := s.hit[0].atPrimary(ctx, makeRoom); err != nil {
		return err
	}
	return s.failover(ctx)
}

// grantToAll gives the logins of the replicas a privilege, so that they cannot be dropped.
func (s *scene) grantToAll(ctx context.Context) error {
	const grant = `DO $$ DECLARE r name; BEGIN FOR r IN SELECT rolname FROM pg_roles WHERE rolcanlogin LOOP
		EXECUTE format('GRANT SELECT ON writes TO %I', r); END LOOP; END $$`
	if err := s.hit[0].atPrimary(ctx, func(ctx context.Context, c session) error { return c.do(ctx, grant) }); err != nil {
		return err
	}
	return s.powerOffWithLag(ctx)
}

// alterSystem lets the superuser try to turn synchronous replication off. Then both replicas are cut off,
// and the primary's machine loses power.
func (s *scene) alterSystem(ctx context.Context) error {
	_, err := superuser(ctx, s.hit[0].primaryCopy(),
		"ALTER SYSTEM SET synchronous_standby_names = ''", "SELECT pg_reload_conf()")
	s.notef("refused: %t", err != nil)
	s.strike(ctx)
	if _, err := s.cut(ctx, s.victim, s.data...); err != nil {
		return err
	}
	sleep(ctx, time.Second) // the time for writes that no replica has
	if err := s.powerOff(ctx, s.victim); err != nil {
		return err
	}
	return s.failover(ctx)
}

// connect returns a session with one of the victim's primaries.
func (s *scene) connect(ctx context.Context) (session, error) {
	e, err := s.hit[0].find(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errMissed, err)
	}
	client, err := s.hit[0].dial(ctx, e)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errMissed, err)
	}
	return client, nil
}

// changeAdapters restarts one data machine after the other, each with the built-in adapter.
func (r *run) changeAdapters(ctx context.Context) error {
	for _, m := range r.data {
		limited, cancel := r.patience(ctx)
		err := errors.Join(r.manager.stop(limited, m), r.manager.boot(limited, m))
		cancel()
		if err == nil {
			err = errors.Join(r.settle(ctx), r.verify(ctx))
		}
		if err != nil {
			return fmt.Errorf("changing the adapter of %s: %w", m.name, err)
		}
		log.Printf("%s runs the built-in adapter", m.name)
	}
	return nil
}
