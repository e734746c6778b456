package bench

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/worker"
)

// fleet is the workers of one pool, in this process, and a record of what they own.
type fleet struct {
	members []*member // those that still run
	running sync.WaitGroup
	fail    context.CancelCauseFunc

	mu     sync.Mutex
	chains map[placement.ChainID]*ownership // the newest of each
	counts fleetCounts
}

// fleetCounts is what has happened in a fleet so far.
type fleetCounts struct {
	owned      int // chains, now
	grants     int
	lastGrant  time.Time
	lost       int // ownerships that ended although the worker ran and was not asked to yield
	overlaps   int
	tokensBack int
}

// member is a worker of a fleet.
type member struct {
	*worker.Worker
	stop    context.CancelFunc
	aborted atomic.Bool
}

func (m *member) abort() {
	m.aborted.Store(true)
	m.Abort()
}

// ownership is one call of Own.
type ownership struct {
	by    *member
	token placement.Token
	began time.Time
	over  bool // the call has returned
}

// acts reports whether the owner may act now. It asks the lease: a context ends late in a busy process.
func (o *ownership) acts(chain placement.ChainID) bool {
	token, ok := o.by.Owned(chain)
	return ok && token == o.token && !o.over
}

// newFleet creates workers. If mixed, they have three sizes, a zone and a label. It calls fail
// if one of them ends with an error.
func newFleet(servers []string, pool string, size int, mixed bool, fail context.CancelCauseFunc) (_ *fleet, err error) {
	f := &fleet{fail: fail, chains: map[placement.ChainID]*ownership{}}
	for i := range size {
		m := new(member)
		cfg := worker.Config{
			Servers: servers, Pool: pool, Name: fmt.Sprint("w", i),
			Address: "192.0.2.1:8080", Logger: slog.New(slog.DiscardHandler), // nobody calls the address
			Own: func(ctx context.Context, o holder.Ownership) error { return f.own(ctx, m, o) },
		}
		if mixed {
			cfg.Weight = float64(int(1) << (i % 3))
			cfg.Zone = fmt.Sprint("z", i%4)
			cfg.Labels = map[string]string{"disk": "ssd"}
		}
		m.Worker, err = worker.New(cfg)
		if err != nil {
			return nil, err
		}
		f.members = append(f.members, m)
	}
	return f, nil
}

// start starts all workers at once.
func (f *fleet) start() {
	for _, m := range f.members {
		var ctx context.Context
		ctx, m.stop = context.WithCancel(context.Background())
		f.running.Go(func() {
			defer m.stop()
			if err := m.Run(ctx); err != nil && !m.aborted.Load() {
				f.fail(fmt.Errorf("a worker has failed: %w", err))
			}
		})
	}
}

// end ends workers at the same time. One after the other, it would take minutes on a busy machine.
func (f *fleet) end(some []*member, how func(*member)) {
	for _, m := range some {
		f.running.Go(func() { how(m) })
	}
}

// admitted returns how many workers have a session.
func (f *fleet) admitted() (n int) {
	for _, m := range f.members {
		if m.Node() != "" {
			n++
		}
	}
	return n
}

// joined reports whether all workers have a session.
func (f *fleet) joined() bool { return f.admitted() == len(f.members) }

// close aborts the workers and waits for them.
func (f *fleet) close() {
	f.end(f.members, (*member).abort)
	f.running.Wait()
}

func (f *fleet) own(ctx context.Context, by *member, o holder.Ownership) error {
	now := &ownership{by: by, token: o.Token}
	f.mu.Lock()
	if !now.acts(o.Chain) { // it has waited for the lock, and a successor may have come first
		defer f.mu.Unlock()
		if !by.aborted.Load() {
			f.counts.lost++
		}
		return worker.ErrLeaseEnded
	}
	last := f.chains[o.Chain]
	if last == nil || last.over {
		f.counts.owned++
	} else if last.acts(o.Chain) {
		f.counts.overlaps++
	}
	if last != nil && last.token >= o.Token {
		f.counts.tokensBack++
	}
	now.began = time.Now()
	f.chains[o.Chain], f.counts.lastGrant = now, now.began
	f.counts.grants++
	f.mu.Unlock()

	lost := false
	select {
	case <-o.Yield:
	case <-ctx.Done():
		lost = !by.aborted.Load()
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if now.over = true; f.chains[o.Chain] == now {
		f.counts.owned--
	}
	if lost {
		f.counts.lost++
	}
	return nil
}

func (f *fleet) count() fleetCounts {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counts
}

// shares returns the chains of each worker that owns any.
func (f *fleet) shares() map[*member][]placement.ChainID {
	f.mu.Lock()
	defer f.mu.Unlock()
	shares := map[*member][]placement.ChainID{}
	for id, o := range f.chains {
		if !o.over {
			shares[o.by] = append(shares[o.by], id)
		}
	}
	return shares
}

// largestShare returns how many chains the worker with the most owns.
func (f *fleet) largestShare() (most int) {
	for _, chains := range f.shares() {
		most = max(most, len(chains))
	}
	return most
}

// replace ends some workers, and returns how long it takes until others own all their chains.
func (f *fleet) replace(ctx context.Context, count int, how func(*member)) (took time.Duration, _ error) {
	shares, ended := f.shares(), map[*member]bool{}
	slices.SortStableFunc(f.members, func(a, b *member) int { return min(len(shares[b]), 1) - min(len(shares[a]), 1) }) // owners first
	var chains []placement.ChainID
	for _, m := range f.members[:count] {
		chains, ended[m] = append(chains, shares[m]...), true
	}
	began := time.Now()
	f.end(f.members[:count], how)
	f.members = f.members[count:]
	err := await(ctx, "other workers own the chains", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		for ; len(chains) > 0 && !ended[f.chains[chains[0]].by]; chains = chains[1:] {
			took = max(took, f.chains[chains[0]].began.Sub(began))
		}
		return len(chains) == 0
	})
	return took, err
}

// workersPatience limits each wait for workers. It is longer than the longest lease.
const workersPatience = 10 * time.Minute

// await waits until ok returns true.
func await(ctx context.Context, what string, ok func() bool) error {
	for began := time.Now(); !ok(); {
		if time.Since(began) > workersPatience {
			return fmt.Errorf("not within %v: %s", workersPatience, what)
		}
		if sleep.For(ctx, 10*time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}
