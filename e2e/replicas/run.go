package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"sync"
	"time"
)

// A run causes faults in one system.
type run struct {
	*site
	manager manager
	loads   []*load
	chance  *rand.Rand
	result  result
	// strict makes it a failure if a write is lost or confirmed by a stale primary, or if a tenant waits for
	// the end of a fault that it should survive. Of a rival, these are only counted.
	strict bool
}

func newRun(ctx context.Context, o options, sys system, dir string) (*run, error) {
	s := &site{options: o, store: sys.store}
	for i := range 7 {
		list, name := &s.control, fmt.Sprint("c", i+1)
		if i >= 3 {
			list, name = &s.data, fmt.Sprint("d", i-2)
		}
		m, err := newMachine(ctx, dir, name, 11+i, o.lossy)
		if err != nil {
			return nil, err
		}
		*list = append(*list, m)
	}
	for i := range o.tenantCount {
		s.tenants = append(s.tenants, tenant{fmt.Sprint("t", i+1), i})
	}
	r := &run{site: s, manager: sys.new(s), chance: rand.New(rand.NewPCG(o.seed, 0))}
	r.result = result{System: sys.name, Gaps: map[string][]time.Duration{}}
	for _, t := range s.tenants {
		r.loads = append(r.loads, &load{
			tenant: t, store: s.store, manager: r.manager, lost: map[int64]bool{}, doubled: map[int64]bool{},
		})
	}
	return r, nil
}

// patience limits each wait for something that must happen. It is long enough for a busy machine.
func (r *run) patience(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, 2*time.Minute+4*r.lease+time.Duration(len(r.loads))*6*time.Second)
}

// perform starts the system and its clients, and causes all faults. The sandbox ends what is left.
func (r *run) perform(ctx context.Context) error {
	managers := []manager{r.manager}
	if r.rivals {
		for _, other := range systems(r.store.name()) {
			managers = append(managers, other.new(r.site))
		}
	}
	kinds, err := r.chosenFaults(managers)
	if err != nil {
		return err
	}
	defer r.count()
	if err := r.begin(ctx); err != nil {
		return fmt.Errorf("at the start: %w", err)
	}
	if r.python != "" {
		if err := r.changeAdapters(ctx); err != nil {
			return err
		}
	}
	r.result.Manager, r.result.Servers = r.footprint()
	for i, f := range schedule(kinds, r.faults, r.seed) {
		if err := r.endure(ctx, i+1, f); err != nil {
			return fmt.Errorf("fault %d, %s: %w", i+1, f.name, err)
		}
		r.result.Faults++
	}
	return nil
}

func (r *run) begin(ctx context.Context) error {
	began := time.Now()
	limited, cancel := r.patience(ctx)
	defer cancel()
	if err := r.manager.start(limited); err != nil {
		return err
	}
	if err := r.forAll(ctx, r.loads, func(ctx context.Context, l *load) error {
		return l.atPrimary(ctx, func(ctx context.Context, s session) error { return s.prepare(ctx) })
	}); err != nil {
		return err
	}
	for _, l := range r.loads {
		go l.follow(ctx)
	}
	if err := r.settle(ctx); err != nil {
		return err
	}
	log.Printf("all tenants serve after %.1fs", time.Since(began).Seconds())
	return nil
}

// endure causes a fault, waits until the tenants have recovered, and checks their data.
func (r *run) endure(ctx context.Context, number int, f fault) error {
	began := time.Now()
	for attempt := 1; ; attempt++ {
		s := r.newScene(f.name)
		err := s.play(ctx, f)
		if err != nil && (!errors.Is(err, errMissed) || attempt == 10) {
			return fmt.Errorf("%s: %w", s, err)
		}
		if failure := r.verify(ctx); failure != nil {
			return fmt.Errorf("%s: %w", s, failure)
		}
		if err == nil {
			log.Printf("%d %s: %s (%.1fs)", number, f.name, s, time.Since(began).Seconds())
			return nil
		}
		log.Printf("%d %s: again: %v", number, f.name, err)
	}
}

// settle waits until every tenant takes writes, and all its copies are sound. So the next fault never
// costs more disks than the tenant can spare.
func (r *run) settle(ctx context.Context) error {
	healed := time.Now()
	sound := func(ctx context.Context, l *load) error {
		if len(l.since(healed)) == 0 {
			return errors.New("it confirms no write")
		}
		ctx, cancel := context.WithTimeout(ctx, 2*askTimeout)
		defer cancel()
		copies, err := r.manager.copies(ctx, l.tenant)
		if err != nil {
			return err
		}
		primaries := 0
		for _, c := range copies {
			if !c.sound {
				return fmt.Errorf("its copy on %s is not sound", c.machine.name)
			}
			if c.primary {
				primaries++
			}
		}
		if primaries != 1 || len(copies) < 3 {
			return fmt.Errorf("it has %d primaries among %d copies", primaries, len(copies))
		}
		l.copies = copies
		return nil
	}
	wait := func(ctx context.Context, l *load) error { return await(ctx, func() error { return sound(ctx, l) }) }
	if err := r.forAll(ctx, r.loads, wait); err != nil {
		return err
	}
	return r.forAll(ctx, r.loads, wait) // the first to recover may have changed again
}

// verify checks the data of all tenants.
func (r *run) verify(ctx context.Context) error {
	return r.forAll(ctx, r.loads, func(ctx context.Context, l *load) error {
		lost, doubled, err := l.check(ctx)
		var wrong error
		if len(lost) > 0 {
			wrong = fmt.Errorf("%d confirmed writes are lost, first %s", len(lost), lost[0])
		}
		if len(doubled) > 0 {
			wrong = errors.Join(wrong, fmt.Errorf("a stale primary confirmed %d writes, first %s", len(doubled), doubled[0]))
		}
		if wrong != nil && !r.strict {
			log.Printf("%s: %v", l.name, wrong)
			return err
		}
		return errors.Join(err, wrong)
	})
}

func (w write) String() string {
	return fmt.Sprintf("%d at %s, in term %s", w.value, w.confirmed.Format("15:04:05.000"), w.term)
}

// forAll calls f for some tenants at once, with patience. An error has the manager's view of its tenant.
func (r *run) forAll(ctx context.Context, loads []*load, f func(context.Context, *load) error) error {
	limited, cancel := r.patience(ctx)
	defer cancel()
	failures := make([]error, len(loads))
	var all sync.WaitGroup
	for i, l := range loads {
		all.Go(func() {
			if err := f(limited, l); err != nil {
				failures[i] = fmt.Errorf("%s: %w%s", l.name, err, r.describe(ctx, l.tenant))
			}
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

func (r *run) describe(ctx context.Context, t tenant) string {
	if d, ok := r.manager.(describer); ok {
		return "\n" + d.describe(ctx, t)
	}
	return ""
}

func (r *run) count() {
	for _, l := range r.loads {
		r.result.Confirmed += len(l.all())
		r.result.Lost += len(l.lost)
		r.result.Doubled += len(l.doubled)
	}
}

func (r *run) footprint() (manager, servers footprint) {
	for _, m := range r.machines() {
		for _, p := range m.processes() {
			sum := &manager
			if r.store.isServer(p) {
				sum = &servers
			}
			sum.Processes++
			sum.Bytes += p.memory()
		}
	}
	return manager, servers
}
