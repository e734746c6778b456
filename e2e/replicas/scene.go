package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// A scene is one fault, and the machines that it involves.
type scene struct {
	*run
	kind    string
	victim  *machine // it has primaries
	lagging *machine // of those with their replicas, the one with the fewest primaries: the naive successor
	current *machine // it has the third copy of a tenant of those two
	hit     []*load  // the tenants whose primaries are on the victim

	struck time.Time
	terms  map[*load]string // of those tenants then
	undo   []func(context.Context) error
	notes  []string
}

// errMissed says that a fault could not be set up, as when primaries have moved meanwhile.
var errMissed = errors.New("the fault has missed")

var errNoFailover = errors.New("no new primary confirms writes while the fault lasts")

func (r *run) newScene(kind string) *scene {
	primaries := map[*machine][]*load{}
	for _, l := range r.loads {
		m := l.primaryCopy().machine
		primaries[m] = append(primaries[m], l)
	}
	s := &scene{run: r, kind: kind, victim: r.loads[r.chance.IntN(len(r.loads))].primaryCopy().machine}
	s.hit = primaries[s.victim]
	for _, l := range s.hit {
		replicas := slices.DeleteFunc(slices.Clone(l.copies), func(c copyState) bool { return c.primary })
		for i, c := range replicas {
			if s.lagging == nil || len(primaries[c.machine]) < len(primaries[s.lagging]) {
				s.lagging, s.current = c.machine, replicas[(i+1)%len(replicas)].machine
			}
		}
	}
	return s
}

func (s *scene) String() string {
	victim := fmt.Sprintf("%s with %d of the primaries", s.victim.name, len(s.hit))
	return strings.Join(append([]string{victim}, s.notes...), ", ")
}

func (s *scene) notef(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// play causes a fault, heals it, and waits until all is sound. Meanwhile, clients cling to the victim.
func (s *scene) play(ctx context.Context, f fault) error {
	clinging, release := context.WithCancel(ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer release()
	for _, l := range s.hit {
		l.hurry.Store(true)
		clients.Go(func() { l.cling(clinging) })
	}
	limited, cancel := s.patience(ctx)
	defer cancel()
	err := f.cause(s, limited)
	if err != nil && !errors.Is(err, errMissed) {
		return s.explain(ctx, err)
	}
	for _, l := range s.hit {
		l.hurry.Store(false)
	}
	limited, cancel = s.patience(ctx)
	defer cancel()
	for _, undo := range slices.Backward(s.undo) {
		if err := undo(limited); err != nil {
			return s.explain(ctx, fmt.Errorf("healing: %w", err))
		}
	}
	if err := s.settle(ctx); err != nil {
		return fmt.Errorf("after healing: %w", err)
	}
	return err
}

// explain adds the manager's view of the tenants on the victim to an error that is about no single one.
func (s *scene) explain(ctx context.Context, err error) error {
	if errors.Is(err, errNoFailover) {
		return err
	}
	for _, l := range s.loads {
		if l.copyOn(s.victim) != nil {
			err = fmt.Errorf("%w%s", err, s.describe(ctx, l.tenant))
		}
	}
	return err
}

// cut separates a machine from others, until the fault is healed or mend is called.
func (s *scene) cut(ctx context.Context, m *machine, others ...*machine) (mend func() error, err error) {
	if mend, err = cut(ctx, m, others...); err != nil {
		return nil, err
	}
	mend = sync.OnceValue(mend)
	s.undo = append(s.undo, func(context.Context) error { return mend() })
	return mend, nil
}

// powerOff turns a machine off until the fault is healed.
func (s *scene) powerOff(ctx context.Context, m *machine) error {
	s.undo = append(s.undo, func(ctx context.Context) error { return s.powerOn(ctx, m) })
	return m.powerOff(ctx)
}

func (s *scene) powerOn(ctx context.Context, m *machine) error {
	if err := m.powerOn(ctx); err != nil {
		return err
	}
	return s.manager.boot(ctx, m)
}

// lag cuts the lagging machine off from others, and returns once a replica on it lacks confirmed writes.
// That takes a moment, or longer than a manager would call a small lag.
func (s *scene) lag(ctx context.Context, from ...*machine) (mend func() error, err error) {
	if mend, err = s.cut(ctx, s.lagging, from...); err != nil {
		return nil, err
	}
	began := time.Now()
	sleep(ctx, time.Duration([]int{200, 200, 800, 2500}[s.chance.IntN(4)])*time.Millisecond)
	trying, cancel := context.WithTimeout(ctx, s.lease)
	defer cancel()
	return mend, await(trying, func() error {
		why := errors.New("its primary has moved")
		for _, l := range s.hit {
			replica, writes := l.copyOn(s.lagging), l.since(began)
			if e, err := l.find(ctx); replica == nil || err != nil || !s.victim.has(e.address) {
				continue
			}
			stored, err := s.readReplica(ctx, *replica)
			if lacks := len(missing(writes, stored)); err == nil && lacks > 0 {
				s.notef("%s lacks %d writes of %s", s.lagging.name, lacks, l.name)
				return nil
			}
			why = cmp.Or(err, fmt.Errorf("it has all writes of %s", l.name))
		}
		return fmt.Errorf("%w: no replica on %s fell behind: %w", errMissed, s.lagging.name, why)
	})
}

func (s *scene) readReplica(ctx context.Context, c copyState) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	if manager, ok := s.manager.(guarded); ok {
		return manager.readReplica(ctx, c)
	}
	return readFrom(ctx, s.store, c.endpoint)
}

// strike notes that the primaries of the victim are hit now. It waits until each has just confirmed a
// write, if it can, so that the clients are connected. Those that have moved away are left out.
func (s *scene) strike(ctx context.Context) {
	began := time.Now()
	brief, cancel := context.WithTimeout(ctx, idlePace)
	defer cancel()
	s.terms = map[*load]string{}
	for _, l := range s.hit {
		_ = await(brief, func() error { return confirms(l, began, "") }) // a lag may have stalled it
	}
	for _, l := range s.hit {
		writes := l.all()
		term := writes[len(writes)-1].term
		if e, err := l.find(ctx); err == nil && s.victim.has(e.address) {
			s.terms[l] = term
		}
	}
	s.struck = time.Now()
}

// confirms fails unless a write that began after a time was confirmed in another term than old.
func confirms(l *load, since time.Time, old string) error {
	if !slices.ContainsFunc(l.since(since), func(w write) bool { return w.term != old }) {
		return errNoFailover
	}
	return nil
}

// failover waits until new primaries have replaced those that were struck, and records the gaps.
func (s *scene) failover(ctx context.Context) error {
	if len(s.terms) == 0 {
		return fmt.Errorf("%w: the primaries have left %s", errMissed, s.victim.name)
	}
	var mu sync.Mutex
	var gaps []time.Duration
	struck := slices.DeleteFunc(slices.Clone(s.hit), func(l *load) bool { return s.terms[l] == "" })
	err := s.forAll(context.WithoutCancel(ctx), struck, func(ctx context.Context, l *load) error {
		if !s.strict {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, 30*time.Second+4*s.lease)
			defer cancel()
		}
		err := await(ctx, func() error { return confirms(l, s.struck, s.terms[l]) })
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			gaps = append(gaps, longestGap(l.all(), s.struck, time.Now()))
		} else if s.result.Stuck++; !s.strict {
			return nil
		}
		return err
	})
	if len(gaps) > 0 {
		s.result.Gaps[s.kind] = append(s.result.Gaps[s.kind], gaps...)
		s.notef("gap %.2fs", slices.Max(gaps).Seconds())
	}
	return err
}

// deposed waits until the manager no longer names the victim as the primary of some tenant, at most for d.
func (s *scene) deposed(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for sleep(ctx, 5*time.Millisecond) {
		for l := range s.terms {
			if e, err := l.find(ctx); err != nil || !s.victim.has(e.address) {
				return
			}
		}
	}
}
