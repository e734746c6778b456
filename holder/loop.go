package holder

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Config configures a [Loop]. Runner, State and Reports are required; every other field has
// a default.
type Config struct {
	Runner  Runner
	State   State
	Reports Reports
	// Space returns the free bytes on the content volume, and how many bytes content must
	// leave free. nil = no limit.
	Space func() (freeBytes, reserveBytes int64, err error)
	// CheckDisk writes and reads the data directory. Probes call it, one at a time. nil =
	// probes do not check the disk.
	CheckDisk func(ctx context.Context) error
	// MaxPulls bounds how many pulls of large copies (16 MiB or more) run at once, and
	// likewise the drops and the proofs. A smaller copy counts as a fraction of a large
	// one. Repairs go first, and the rebalancer's pulls leave a slot to others. Default 2.
	MaxPulls int
	// Tries is how often a pull is tried before it is reported as failed. Default 3.
	Tries int
	// RetryMin and RetryMax bound the exponential backoff after a pull, drop, listing or
	// report has failed. Defaults 1 s and 1 min.
	RetryMin, RetryMax time.Duration
	// InventoryEvery is how often all copies are listed when nothing else requires it. The
	// probe fails while a listing takes longer than this. Default 1 min.
	InventoryEvery time.Duration
	// Logger receives each pull, drop and failure. Default: no log.
	Logger hclog.Logger
}

func (c Config) withDefaults() (Config, error) {
	if c.Runner == nil || c.State == nil || c.Reports == nil {
		return c, errors.New("holder: Runner, State and Reports must all be given")
	}
	if c.MaxPulls < 0 || c.Tries < 0 || c.RetryMin < 0 || c.RetryMax < 0 || c.InventoryEvery < 0 {
		return c, errors.New("holder: MaxPulls, Tries, RetryMin, RetryMax and InventoryEvery must not be negative")
	}
	if c.MaxPulls == 0 {
		c.MaxPulls = 2
	}
	if c.Tries == 0 {
		c.Tries = 3
	}
	if c.RetryMin == 0 {
		c.RetryMin = time.Second
	}
	if c.RetryMax == 0 {
		c.RetryMax = time.Minute
	}
	if c.InventoryEvery == 0 {
		c.InventoryEvery = time.Minute
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c, nil
}

// Loop carries out a node's tasks. Create one with New.
type Loop struct {
	cfg     Config
	lineage atomic.Value // string, of the latest tasks
	probes  chan chan<- error
	lists   chan chan<- []Copy
}

// New returns a Loop. It does nothing until Run is called.
func New(cfg Config) (*Loop, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	return &Loop{cfg: cfg, probes: make(chan chan<- error), lists: make(chan chan<- []Copy)}, nil
}

// Run carries out tasks until ctx ends. It returns ctx's error after every pull, drop,
// listing and report that it started has returned. Call it once.
func (l *Loop) Run(ctx context.Context) error {
	r := newRun(ctx, l.cfg)
	r.lineage = &l.lineage
	r.spawn(r.watch)
	var lost <-chan struct{}
	if watcher, ok := l.cfg.Runner.(Watcher); ok {
		lost = watcher.Lost()
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			r.workers.Wait()
			return ctx.Err()
		case event := <-r.events:
			event()
		case answer := <-l.probes:
			r.probe(answer)
		case answer := <-l.lists:
			answer <- r.held()
		case <-lost:
			r.listing.wanted = true
		case <-timer.C:
		}
		timer.Reset(r.step(time.Now()))
	}
}

// Lineage returns the lineage of the latest tasks, or "" before there are any. After a
// restore, the loop may drop copies that the restored state needs until Lineage has
// changed.
func (l *Loop) Lineage() string {
	lineage, _ := l.lineage.Load().(string)
	return lineage
}

// Probe reports whether the node can work (docs/internals/rules.md#s18): the loop must answer, must
// be able to list the copies, and the disk check must succeed. If Run is not running, Probe
// blocks until ctx ends.
func (l *Loop) Probe(ctx context.Context) error {
	answer := make(chan error, 1)
	select {
	case l.probes <- answer:
	case <-ctx.Done():
		return fmt.Errorf("the holder loop does not answer: %w", ctx.Err())
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the check of the data directory has not ended: %w", ctx.Err())
	}
}

// Copies returns the copies found by the last listing, sorted by chain and epoch. If Run is
// not running, it blocks until ctx ends.
func (l *Loop) Copies(ctx context.Context) ([]Copy, error) {
	answer := make(chan []Copy, 1)
	select {
	case l.lists <- answer:
		return <-answer, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("the holder loop does not answer: %w", ctx.Err())
	}
}

// clusterRetryMax bounds the backoff after a failed call to the cluster. A new leader is
// elected within seconds, and needs the nodes' reports.
const clusterRetryMax = 5 * time.Second

// run is the state of one call of Run. Its fields belong to the goroutine of Run; workers
// send their results as functions, which that goroutine calls.
//
// A step costs time in proportion to what has changed, not to the copies held. A chain is
// examined when something about it changes, and then waits in queues.
type run struct {
	ctx     context.Context
	cfg     Config
	lineage *atomic.Value
	events  chan func()
	workers sync.WaitGroup

	tasks     placement.Tasks // the latest view, without its lists
	chains    map[placement.ChainID]*chain
	discarded map[placement.ChainID]*chain // those with discards
	changed   map[placement.ChainID]*chain // to be examined
	working   map[placement.ChainID]*chain // with a job
	toList    map[placement.ChainID]*chain // to be listed with Lister.HeldOf

	pulls, drops, proofs *queue // chains where one may be started
	toReport             *queue // chains with something to report
	timers               *queue // chains to be examined at a certain time

	listing listing
	short   bool // the disk reserve was reached when last measured
	out     outbox
	waiting []chan<- error // probes that wait for the disk check
}

func newRun(ctx context.Context, cfg Config) *run {
	return &run{
		ctx: ctx, cfg: cfg, events: make(chan func()),
		chains: map[placement.ChainID]*chain{}, discarded: map[placement.ChainID]*chain{},
		changed: map[placement.ChainID]*chain{}, working: map[placement.ChainID]*chain{}, toList: map[placement.ChainID]*chain{},
		pulls: newQueue(), drops: newQueue(), proofs: newQueue(), toReport: newQueue(), timers: newQueue(),
	}
}

// spawn runs f in a goroutine that Run waits for.
func (r *run) spawn(f func()) { r.workers.Go(f) }

// post sends a result to the loop, or discards it if ctx has ended.
func (r *run) post(event func()) {
	select {
	case r.events <- event:
	case <-r.ctx.Done():
	}
}

// backoff returns the wait after a number of failures in a row.
func (r *run) backoff(failures int) time.Duration {
	d := r.cfg.RetryMin
	for range failures - 1 {
		if d *= 2; d >= r.cfg.RetryMax {
			return r.cfg.RetryMax
		}
	}
	return min(d, r.cfg.RetryMax)
}

// watch sends each new view of the tasks to the loop.
func (r *run) watch() {
	var after uint64
	failures := 0
	for r.ctx.Err() == nil {
		d, err := r.cfg.State.Tasks(r.ctx, after)
		if err != nil {
			if failures++; r.ctx.Err() == nil {
				r.cfg.Logger.Warn("cannot read this node's tasks", "error", err)
			}
			_ = sleep.For(r.ctx, min(r.backoff(failures), clusterRetryMax))
			continue
		}
		if d.Index <= after && sleep.For(r.ctx, r.cfg.RetryMin) != nil {
			return // the sleep avoids a busy loop if State does not block
		}
		failures, after = 0, max(after, d.Index)
		r.post(func() { r.updateTasks(d, time.Now()) })
	}
}

// updateTasks stores a view of the tasks, unless it is older than the last one.
func (r *run) updateTasks(d placement.Tasks, now time.Time) {
	if d.Index < r.tasks.Index {
		r.cfg.Logger.Warn("ignored an outdated view of the tasks", "index", d.Index, "have", r.tasks.Index)
		return
	}
	asked := d.WantInventory && !r.tasks.WantInventory || d.InventoryFrom > r.tasks.InventoryFrom
	if asked || d.Incarnation != r.tasks.Incarnation || d.Lineage != r.tasks.Lineage {
		r.out.inventoryDue = true
		r.listing.wanted = true
		r.forgetAcks()
	}
	r.updateKept(&d)
	if !d.Partial {
		listed := make(map[placement.ChainID]bool, len(d.List))
		for i := range d.List {
			listed[d.List[i].Chain] = true
		}
		for id, c := range r.chains {
			if c.task != nil && !listed[id] {
				d.Gone = append(d.Gone, id)
			}
		}
	}
	for _, id := range d.Gone {
		if c := r.chains[id]; c != nil && c.task != nil {
			r.removeTask(c, now)
		}
	}
	for _, task := range d.List {
		r.updateTask(r.chain(task.Chain), task, &d, now)
	}
	r.updateDiscards(d.Discard)
	d.List, d.Gone, d.Discard, d.Keep = nil, nil, nil, nil
	r.tasks = d
	r.lineage.Store(d.Lineage)
}

// step examines what has changed, starts and sends what is due, and returns how long to
// wait if no event arrives.
func (r *run) step(now time.Time) time.Duration {
	if r.tasks.Incarnation == 0 {
		return r.cfg.InventoryEvery // the first view wakes the loop
	}
	wake := wakeup{now: now, in: r.cfg.InventoryEvery}
	r.list(&wake)
	if !r.listing.known {
		return wake.in
	}
	for id := range r.timers.due(now) {
		r.changed[id] = r.chains[id]
	}
	r.examineChanged(now)
	r.startPulls()
	r.startDrops()
	r.startProofs()
	r.examineChanged(now) // chains with a new job may have something to report as well
	r.listChains()
	r.send(&wake)
	wake.at(r.timers.next())
	if r.listing.wanted && !r.listing.running {
		wake.at(now)
	}
	return wake.in
}

func (r *run) examineChanged(now time.Time) {
	changed := r.changed
	r.changed = map[placement.ChainID]*chain{}
	for _, c := range changed {
		r.examine(c, now)
	}
}

// wakeup is how long the loop may sleep: until the earliest time at which something is due.
type wakeup struct {
	now time.Time
	in  time.Duration
}

// at adds a time. Zero means never.
func (a *wakeup) at(t time.Time) {
	if !t.IsZero() {
		a.in = min(a.in, max(t.Sub(a.now), 0))
	}
}

// due reports whether t has come. If not, it adds t.
func (a *wakeup) due(t time.Time) bool {
	if t.After(a.now) {
		a.at(t)
		return false
	}
	return true
}
