package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// The clients write slowly, except where a fault is measured.
const (
	idlePace   = 250 * time.Millisecond
	hurryPace  = 20 * time.Millisecond
	clingPace  = 50 * time.Millisecond
	askTimeout = time.Second // for finding the primary, and for connecting to it
)

// A load is the clients of a tenant.
type load struct {
	tenant
	history
	store   store
	manager manager
	last    atomic.Int64 // value
	hurry   atomic.Bool

	copies        []copyState    // when all were last sound
	lost, doubled map[int64]bool // values
}

// follow writes to whichever server the manager names, until ctx ends.
func (l *load) follow(ctx context.Context) {
	for sleep(ctx, hurryPace) {
		if e, err := l.find(ctx); err == nil {
			l.stay(ctx, e)
		}
	}
}

func (l *load) find(ctx context.Context) (endpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return l.manager.primary(ctx, l.tenant)
}

// stay writes to a server until that fails. While it waits for an answer, it asks the manager for another
// primary, so that the gaps do not depend on a timeout of the client.
func (l *load) stay(ctx context.Context, e endpoint) {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	var turns atomic.Int64 // even while it waits
	go func() {
		for seen := int64(0); sleep(ctx, hurryPace); seen = turns.Load() {
			if seen%2 == 0 && seen == turns.Load() {
				if other, err := l.find(ctx); err == nil && other.address != e.address {
					leave()
				}
			}
		}
	}()
	s, err := l.dial(ctx, e)
	if err != nil {
		return
	}
	defer s.close()
	for l.write(ctx, s, 10*time.Second) == nil {
		turns.Add(1)
		for rest := idlePace; rest > 0 && sleep(ctx, hurryPace) && !l.hurry.Load(); {
			rest -= hurryPace
		}
		turns.Add(1)
	}
}

// cling writes to the present primary until ctx ends, on one connection for as long as that works. So a
// primary that goes on after its replacement has a client.
func (l *load) cling(ctx context.Context) {
	for e, err := l.find(ctx); ctx.Err() == nil; sleep(ctx, 4*clingPace) {
		if err != nil {
			e, err = l.find(ctx)
		} else if s, failure := l.dial(ctx, e); failure == nil {
			for (failure == nil || errors.Is(failure, errUnconfirmed)) && sleep(ctx, clingPace) {
				failure = l.write(ctx, s, time.Hour)
			}
			s.close()
		}
	}
}

func (l *load) dial(ctx context.Context, e endpoint) (session, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return l.store.dial(ctx, e)
}

func (l *load) write(ctx context.Context, s session, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	value, began := l.last.Add(1), time.Now()
	term, err := s.write(ctx, value)
	if err == nil {
		l.add(value, term, began)
	}
	return err
}

// visit connects to a server for one call of f.
func (l *load) visit(ctx context.Context, e endpoint, f func(context.Context, session) error) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := l.store.dial(ctx, e)
	if err != nil {
		return err
	}
	defer s.close()
	return f(ctx, s)
}

// atPrimary calls f at the primary, until that succeeds.
func (l *load) atPrimary(ctx context.Context, f func(context.Context, session) error) error {
	return await(ctx, func() error {
		e, err := l.find(ctx)
		if err != nil {
			return err
		}
		return l.visit(ctx, e, f)
	})
}

// check compares the history with what the primary has, and returns what is wrong and was not before.
func (l *load) check(ctx context.Context) (lost, doubled []write, err error) {
	var stored []int64
	writes := l.all()
	if err := l.atPrimary(ctx, func(ctx context.Context, s session) error {
		// Only a server that confirms a write is the primary.
		if err := l.write(ctx, s, time.Minute); err != nil {
			return err
		}
		stored, err = s.read(ctx)
		return err
	}); err != nil {
		return nil, nil, err
	}
	return note(l.lost, missing(writes, stored)), note(l.doubled, doubles(l.all())), nil
}

// note adds the values of writes to a set, and returns the writes that it did not have.
func note(set map[int64]bool, writes []write) (news []write) {
	for _, w := range writes {
		if !set[w.value] {
			set[w.value], news = true, append(news, w)
		}
	}
	return news
}

// primaryCopy returns the copy that was the primary when all were last sound.
func (l *load) primaryCopy() copyState {
	for _, c := range l.copies {
		if c.primary {
			return c
		}
	}
	return copyState{}
}

// copyOn returns the copy that was on a machine then, or nil.
func (l *load) copyOn(m *machine) *copyState {
	for i, c := range l.copies {
		if c.machine == m {
			return &l.copies[i]
		}
	}
	return nil
}
