package bench

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of workers.
const (
	allOwnedWorst = 30 * time.Second
	vanishWorst   = 500 * time.Millisecond // after the lease
	crashedWorst  = 3 * time.Second        // after the lease
	usesLeast     = 2000                   // per second
)

const (
	stopsMax    = 11  // workers that stop one after the other
	usesWorkers = 100 // at most, in the pool with chains on demand
	usesCallers = 48  // for each server
	// evenWithin is how long the start waits for even shares. It is more than one owner_cooldown.
	evenWithin    = 90 * time.Second
	progressEvery = 10 * time.Second
	// The leases of so many workers may be stretched, until half a minute after the load (docs/internals/rules.md#w20).
	stretchedFrom = 200
	relaxedWithin = time.Minute // and a lease, because the last long one must run out
)

// poolRun is the part of [Workers] that measures Holdfast.
type poolRun struct {
	cfg     WorkersConfig
	servers *processes
	fail    context.CancelCauseFunc
	report  *Report

	cluster *client.Client
	fleet   *fleet   // of the pool with slots
	fleets  []*fleet // all
	before  usage    // without workers
}

type phase struct {
	name string
	run  func(context.Context) error
}

// phases returns what follows the start. Workers that end are not replaced, so those phases come late.
func (r *poolRun) phases() []phase {
	return []phase{
		{"idle", r.idle},
		{"flood", r.flood},
		{"kill", r.kill},
		{"stop", r.stop},
		{"vanish", r.vanish},
		{"crash", r.crash},
		{"use", r.use},
	}
}

func (r *poolRun) close() {
	for _, f := range r.fleets {
		f.close()
	}
	if r.cluster != nil {
		r.cluster.Close()
	}
}

// addresses returns those of the servers' APIs, each after a prefix.
func (r *poolRun) addresses(prefix string) (all []string) {
	for _, one := range r.servers.all {
		all = append(all, prefix+one.http)
	}
	return all
}

// newPool creates a pool, and workers that have not started yet.
func (r *poolRun) newPool(ctx context.Context, name string, put api.PoolPut, workers int) (*fleet, error) {
	if r.cfg.Constraints {
		put.Settings = &api.PoolSettings{
			WorkerChainsMax: new(placement.SlotsMax), Require: []string{"disk=ssd"}, Prefer: []string{"zone!=far"},
		}
	}
	if _, err := r.cluster.PutPool(ctx, name, put, client.Within(patience)); err != nil {
		return nil, err
	}
	f, err := newFleet(r.addresses("http://"), name, workers, r.cfg.Constraints, r.fail)
	if err == nil {
		r.fleets = append(r.fleets, f)
	}
	return f, err
}

// start starts all workers at once, and waits until they have come to rest.
func (r *poolRun) start(ctx context.Context) (err error) {
	if r.cluster, err = client.New(r.addresses("http://"), client.WithRetry(failoverPatience)); err != nil {
		return err
	}
	// After a change of the configuration, the log counts the time until the cooldowns of copies are over.
	config := map[string]any{"lease_ttl": r.cfg.Lease.String(), "cooldown": "1s", "constraint_cooldown": "1s"}
	if _, err := r.cluster.PatchConfig(ctx, config); err != nil {
		return err
	}
	if r.fleet, err = r.newPool(ctx, "slots", api.PoolPut{Slots: &r.cfg.Chains}, r.cfg.Workers); err != nil {
		return err
	}
	if r.cfg.runs("idle") {
		if err := r.rest(ctx); err != nil {
			return err
		}
		if r.before, err = measureUsage(ctx, r.addresses(""), r.cfg.baseline()); err != nil {
			return err
		}
	}
	r.cfg.progress("%d workers start, for %d chains", r.cfg.Workers, r.cfg.Chains)
	began := time.Now()
	r.fleet.start()
	if err := r.allOwned(ctx); err != nil {
		return err
	}
	owned := r.fleet.count().lastGrant.Sub(began)
	r.cfg.progress("every chain is owned after %.1fs; waiting for the last hand-over", owned.Seconds())
	mean := 0
	for even := false; !even && time.Since(began) < owned+evenWithin; even = r.fleet.largestShare() <= mean+mean/4+1 {
		if err := r.rest(ctx); err != nil {
			return err
		}
		mean = r.evenShare()
	}
	counts := r.fleet.count()
	r.report.add(
		Figure{Key: "workers", What: "workers", Value: float64(r.cfg.Workers)},
		Figure{Key: "admitted", What: "  of which the servers have admitted", Value: float64(r.fleet.admitted())},
		Figure{Key: "chains", What: "chains", Value: float64(r.cfg.Chains)},
		timeAtMost("owned_seconds", "start: every chain is owned after", owned, allOwnedWorst),
		Figure{Key: "settled_seconds", What: "start: last hand-over after", Value: counts.lastGrant.Sub(began).Seconds(), Unit: Seconds},
		Figure{Key: "handovers_per_chain", What: "start: hand-overs per chain", Value: float64(counts.grants)/float64(r.cfg.Chains) - 1},
		Figure{Key: "largest_share", What: "start: most chains of one worker", Value: float64(r.fleet.largestShare()), Limit: float64(mean), Against: "if even"},
	)
	return nil
}

// evenShare returns how many chains the largest worker should own.
func (r *poolRun) evenShare() int {
	workers := max(r.fleet.admitted(), 1)
	if r.cfg.Constraints {
		return (12*r.cfg.Chains-1)/(7*workers) + 1 // the share of size 4 among 1, 2 and 4
	}
	return (r.cfg.Chains-1)/workers + 1
}

func timeAtMost(key, what string, took, limit time.Duration) Figure {
	return Figure{Key: key, What: what, Value: took.Seconds(), Unit: Seconds, Goal: AtMost, Limit: limit.Seconds()}
}

func (r *poolRun) allOwned(ctx context.Context) error {
	told := time.Now()
	return await(ctx, "every chain is owned; try fewer --workers, or a longer --lease", func() bool {
		counts := r.fleet.count()
		if time.Since(told) > progressEvery {
			told = time.Now()
			r.cfg.progress("%d workers own %d chains; %d ownerships were lost", r.fleet.admitted(), counts.owned, counts.lost)
		}
		return counts.owned == r.cfg.Chains
	})
}

// index returns that of the last log entry.
func (r *poolRun) index(ctx context.Context) (uint64, error) {
	status, err := r.cluster.Status(ctx)
	if err != nil {
		return 0, err
	}
	return status.Index, nil
}

// rest waits until the log has not grown for a quarter of a lease, but not longer than evenWithin.
func (r *poolRun) rest(ctx context.Context) error {
	for last, began := uint64(0), time.Now(); time.Since(began) < evenWithin; {
		index, err := r.index(ctx)
		if err != nil || index == last {
			return err
		}
		last = index
		if err := sleep.For(ctx, r.cfg.Lease/4); err != nil {
			return err
		}
	}
	return nil
}

// relax waits for the entries that end the longer leases of a busy start. Servers without a reserve keep them.
func (r *poolRun) relax(ctx context.Context) error {
	for began := time.Now(); r.cfg.Workers >= stretchedFrom && time.Since(began) < relaxedWithin+r.cfg.Lease; {
		status, err := r.cluster.Status(ctx)
		if err != nil || time.Duration(status.Owned.LeaseTTL) <= r.cfg.Lease {
			return err
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
	return nil
}

func (r *poolRun) idle(ctx context.Context) error {
	if err := r.relax(ctx); err != nil {
		return err
	}
	r.cfg.progress("measuring costs for %v", r.cfg.Length)
	first, err := r.index(ctx)
	if err != nil {
		return err
	}
	with, err := measureUsage(ctx, r.addresses(""), r.cfg.Length)
	if err != nil {
		return err
	}
	last, err := r.index(ctx)
	r.report.add(Figure{Key: "log_entries", What: fmt.Sprintf("idle: log entries in %v", r.cfg.Length), Value: float64(last - first), Goal: AtMost})
	r.report.add(workersCost{r.before, with}.figures(r.fleet.admitted())...)
	return err
}

// kill kills the leader and a follower in turn. Each is away for two renewals, so all its workers move.
func (r *poolRun) kill(ctx context.Context) error {
	lost := r.fleet.count().lost
	for i := range r.cfg.Kills {
		victim, err := r.servers.whole(ctx)
		if err != nil {
			return err
		}
		role := "the leader"
		if i%2 == 1 {
			role, victim = "a follower", r.servers.all[(slices.Index(r.servers.all, victim)+1+i/2%2)%len(r.servers.all)]
		}
		r.cfg.progress("kill %d of %d: %s, %s; %d ownerships lost so far", i+1, r.cfg.Kills, victim.name, role, r.fleet.count().lost-lost)
		victim.running.Kill()
		<-victim.running.Ended()
		if err := sleep.For(ctx, r.cfg.Lease*2/5); err != nil {
			return err
		}
		if err := r.servers.start(victim); err != nil {
			return err
		}
	}
	if _, err := r.servers.whole(ctx); err != nil {
		return err
	}
	if err := sleep.For(ctx, r.cfg.Lease); err != nil { // a lease that was not renewed has ended by then
		return err
	}
	r.report.add(
		Figure{Key: "kills", What: "kill: servers killed and restarted", Value: float64(r.cfg.Kills)},
		Figure{Key: "kill_admitted", What: "kill: workers admitted by the end", Value: float64(r.fleet.admitted())},
		Figure{Key: "kill_lost", What: "kill: ownerships lost", Value: float64(r.fleet.count().lost - lost), Goal: AtMost},
	)
	return r.allOwned(ctx)
}

func (r *poolRun) stop(ctx context.Context) error {
	seconds := make([]float64, min(stopsMax, r.cfg.Workers/workersMin))
	r.cfg.progress("%d workers stop, one after the other", len(seconds))
	for i := range seconds {
		took, err := r.fleet.replace(ctx, 1, func(m *member) { m.stop() })
		if err != nil {
			return err
		}
		seconds[i] = took.Seconds()
	}
	r.report.add(
		Figure{Key: "stop_median_seconds", What: "stop: next owner after, median", Value: median(seconds), Unit: Seconds, Goal: AtMost, Limit: plannedWorst.Seconds()},
		Figure{Key: "stop_max_seconds", What: fmt.Sprintf("stop: the same, worst of %d", len(seconds)), Value: slices.Max(seconds), Unit: Seconds},
	)
	return nil
}

func (r *poolRun) vanish(ctx context.Context) error {
	return r.lose(ctx, 1, "vanish_seconds", "vanish: one worker, next owner after", vanishWorst)
}

func (r *poolRun) crash(ctx context.Context) error {
	count := len(r.fleet.members) * 3 / 10
	return r.lose(ctx, count, "crash_seconds", fmt.Sprintf("crash: %d workers, last next owner after", count), crashedWorst)
}

// lose aborts workers. The limit is the lease in force, which a busy machine prolongs, and beyond.
func (r *poolRun) lose(ctx context.Context, count int, key, what string, beyond time.Duration) error {
	r.cfg.progress("%d of the workers vanish", count)
	status, err := r.cluster.Status(ctx)
	if err != nil {
		return err
	}
	took, err := r.fleet.replace(ctx, count, (*member).abort)
	r.report.add(timeAtMost(key, what, took, time.Duration(status.Owned.LeaseTTL)+beyond))
	return err
}

// use has callers ask all servers for new keys, while the pool with slots goes on.
func (r *poolRun) use(ctx context.Context) error {
	const pool = "rooms"
	r.cfg.progress("first uses of keys for %v", r.cfg.Length/4)
	f, err := r.newPool(ctx, pool, api.PoolPut{OnDemand: true}, min(usesWorkers, r.cfg.Workers))
	if err != nil {
		return err
	}
	f.start()
	if err := await(ctx, "the workers have joined", f.joined); err != nil {
		return err
	}
	var callers []*client.Client
	defer func() {
		for _, c := range callers {
			c.Close()
		}
	}()
	for _, address := range r.addresses("http://") {
		c, err := client.New([]string{address}, client.WithRetry(failoverPatience))
		if err != nil {
			return err
		}
		callers = append(callers, c)
	}
	var keys atomic.Int64
	uses := &crowd{size: usesCallers * len(callers), do: func(i int) (int, error) {
		_, err := callers[i%len(callers)].Use(ctx, pool, fmt.Sprint("room ", keys.Add(1)))
		return 1, err
	}}
	if err := uses.measure(ctx, r.cfg.Length/4); err != nil {
		return err
	}
	r.report.add(Figure{Key: "uses_per_second", What: "use: first uses of keys", Value: uses.rate(), Unit: PerSecond, Goal: AtLeast, Limit: usesLeast})
	return await(ctx, "the workers own the new chains", func() bool { return int64(f.count().owned) == keys.Load() })
}
