package pools

import (
	"container/heap"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// Options says what is simulated.
type Options struct {
	Seed    uint64
	Faulty  time.Duration // how long faults strike
	Scoring Scoring
	Trace   bool // keep a log of what happens, for people
}

// Totals is what has happened in one or more runs.
type Totals struct {
	Simulated time.Duration
	Faults    map[string]int // by kind
	Decisions map[string]int // by cause and kind
	Starts    int            // how often a worker began to act for a chain
	Overlaps  int            // how often it did while another acted, in a pool with on_silence continue
}

// World is a cluster with pools, their workers, and faults.
type World struct {
	Options
	Totals
	log   simcluster.Cluster
	check *invariant.Checker
	rng   *rand.Rand

	now    time.Duration // true time
	events events
	failed error
	healed bool // faults have ended
	trace  []string

	leader  *leader // nil = there is none
	servers [3]*server
	pools   []*pool
	workers []*worker // that run
	started int       // processes so far

	installed scheduler.PlacementScorer // in a world with BuiltIn; nil = none
	installs  uint64

	flaky  int         // one message in so many is lost, late or repeated; 0 = none
	saved  *fsm.View   // a snapshot that an operator may restore
	recent []*fsm.View // the states to which a recovery may fall back, oldest first

	tokens map[placement.ChainID]placement.Token // the largest that was used within a lease
	used   map[placement.Token]bool
}

// pool is a service as its operator wants it.
type pool struct {
	fsm.PutPool
	size  int  // number of workers
	mixed bool // they have sizes and maximums

	deadly map[string]time.Duration // until when a chain crashes its owners, or a name at any chain
}

// New returns the world of a seed.
func New(o Options) *World {
	w := &World{
		Options: o, Totals: Totals{Faults: map[string]int{}}, log: simcluster.New(), check: invariant.New().WithTwin(),
		rng: rand.New(rand.NewPCG(o.Seed, 27)), tokens: map[placement.ChainID]placement.Token{}, used: map[placement.Token]bool{},
	}
	w.Decisions, w.log.OnEntry = w.check.Decisions, w.check.Entry
	for i := range w.servers {
		w.servers[i] = &server{w: w, view: w.state()}
	}
	w.flaky = pick(w, 0, 30, 100, 1000)
	for i := range 1 + w.rng.IntN(2) {
		p := &pool{PutPool: fsm.PutPool{Pool: placement.PoolID(fmt.Sprint("p", i))}, size: pick(w, 1, 2, 2, 3, 3, 4, 5, 11)}
		p.OnSilence = pick(w, placement.SilenceStop, placement.SilenceStop, placement.SilenceContinue)
		p.mixed, p.deadly = w.oneIn(3), map[string]time.Duration{}
		w.shape(p)
		if o.Scoring != Unscored {
			p.PutPool = *p.WithSettings(placement.PoolSettings{Scored: true})
		}
		w.pools = append(w.pools, p)
	}
	return w
}

// shape chooses how a pool maps keys.
func (w *World) shape(p *pool) {
	p.Slots = pick(w, 0, 0, 1, 5, 12, 24)
	p.OnDemand, p.ChainsMax = p.Slots == 0, 0
	if p.OnDemand {
		p.ChainsMax = pick(w, 0, 8)
	}
}

// Run simulates the time with faults, and the recovery from them. The error names what did not hold.
func (w *World) Run() error {
	config := placement.DefaultConfig()
	config.HandoverTimeout, config.OwnerCooldown = pick(w, 2*time.Second, 10*time.Second), 5*time.Second
	if w.Scoring == Opinions {
		config.Cooldown = 10 * time.Second // the ban on returns must end in time
	}
	w.install(scorer.New())
	for _, body := range []fsm.Body{
		&fsm.Genesis{ClusterID: "c", Name: "sim", Lineage: "l"}, &fsm.RaiseLevel{Level: fsm.Level}, fsm.NewPutConfig(config),
	} {
		w.commit(fsm.Batch{Ops: []fsm.Op{{Body: body}}})
	}
	w.elect()
	w.operate()
	w.use()
	w.strike(w.chooseFaults())
	w.runFor(w.Faulty)
	w.healed = true
	w.install(scorer.New())
	w.rest()
	if w.Simulated = w.now; w.failed != nil {
		return fmt.Errorf("seed %d at %v: %w", w.Seed, w.now, w.failed)
	}
	return nil
}

// Log returns what has happened, if Trace is set.
func (w *World) Log() []string { return w.trace }

func (w *World) state() *fsm.View { return w.log.Machine.View() }

func (w *World) note(format string, args ...any) {
	if w.Trace {
		w.trace = append(w.trace, fmt.Sprintf("%9.3fs ", w.now.Seconds())+fmt.Sprintf(format, args...))
	}
}

func (w *World) fail(format string, args ...any) {
	if w.failed == nil {
		w.failed = fmt.Errorf(format, args...)
	}
}

// commit applies the next entry of the log, and sends the new state to the servers.
func (w *World) commit(b fsm.Batch) []fsm.Result {
	before := w.state()
	results, err := w.log.Commit(b)
	if err != nil {
		w.fail("%w", err)
	}
	if results == nil {
		results = []fsm.Result{} // nil would be an unknown outcome
	}
	for i := 0; w.Trace && i < len(results); i++ {
		body, _ := json.Marshal(b.Ops[i].Body) // %+v would show addresses, which differ between runs
		w.note("commit %T%s: %s %q", b.Ops[i].Body, body, results[i].Code, results[i].Items)
	}
	v := w.state()
	if v.Lineage != before.Lineage || v.LeaseMax > before.LeaseMax {
		w.recent = nil // a recovery cannot know of longer leases than its state allows
	}
	w.recent = append(w.recent[max(len(w.recent)-10, 0):], v)
	for _, s := range w.servers {
		s.replicate(v, w.leader)
	}
	return results
}

// operate is the operator's loop: it creates the pools that are missing, and starts the workers.
func (w *World) operate() {
	for _, p := range w.pools {
		if state := w.state().Pool(p.Pool); state == nil {
			w.command(new(p.PutPool))
		} else if w.healed {
			w.tidy(state)
		}
		for range p.size - len(w.workersOf(p)) {
			w.startWorker(p)
		}
	}
	w.after(w.upTo(4*time.Second), w.operate)
}

// command sends an operator's request to the leader, if there is one.
func (w *World) command(body fsm.Body) {
	if l := w.leader; l != nil {
		l.propose(fsm.Batch{Ops: []fsm.Op{{Actor: "operator", Reason: "simulated", Body: body}}}, func([]fsm.Result) {})
	}
}

// workersOf returns the running workers of a pool, without those that stop.
func (w *World) workersOf(p *pool) (list []*worker) {
	for _, x := range w.workers {
		if x.pool == p && !x.stopping {
			list = append(list, x)
		}
	}
	return list
}

// send delivers a message, unless it is lost. It may be late, or arrive twice.
func (w *World) send(what string, deliver func()) {
	if w.healed || w.flaky == 0 || !w.oneIn(w.flaky) {
		w.after(w.upTo(5*time.Millisecond), deliver)
		return
	}
	how := pick(w, "lost", "late", "repeated")
	w.Faults[what+" "+how]++
	if how == "repeated" {
		w.after(w.upTo(5*time.Millisecond), deliver)
	}
	if how != "lost" {
		w.after(w.aWhile(), deliver)
	}
}

func pick[T any](w *World, from ...T) T { return from[w.rng.IntN(len(from))] }

func (w *World) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

func (w *World) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d))) }

// aWhile returns a duration that is far below a lease, near one, or far above.
func (w *World) aWhile() time.Duration {
	ttl := w.state().LeaseTTL()
	return pick(w, w.upTo(time.Second), w.upTo(ttl), ttl*3/4+w.upTo(ttl/2), w.upTo(4*ttl))
}

// clockRate returns how fast a clock runs: most are as wrong as the rules allow (docs/internals/rules.md#o3).
func (w *World) clockRate() float64 { return pick(w, 0.95, 1, 1.05) }

// event is something that happens at a time. Those of one time happen in the order of their numbers.
type event struct {
	at     time.Duration
	number int
	do     func()
}

// events implements heap.Interface.
type events struct {
	list  []*event
	added int
}

func (e *events) Len() int      { return len(e.list) }
func (e *events) Swap(i, j int) { e.list[i], e.list[j] = e.list[j], e.list[i] }
func (e *events) Push(x any)    { e.list = append(e.list, x.(*event)) } //nolint:errcheck,forcetypeassert // only after calls it

func (e *events) Less(i, j int) bool {
	a, b := e.list[i], e.list[j]
	return a.at < b.at || a.at == b.at && a.number < b.number
}

func (e *events) Pop() any {
	last := e.list[len(e.list)-1]
	e.list = e.list[:len(e.list)-1]
	return last
}

func (w *World) after(d time.Duration, do func()) {
	w.events.added++
	heap.Push(&w.events, &event{w.now + max(d, 0), w.events.added, do})
}

// runFor lets time pass, until something fails. The operator's loop keeps the queue from running empty.
func (w *World) runFor(d time.Duration) {
	end := w.now + d
	for w.failed == nil {
		next := w.events.list[0]
		if next.at > end {
			w.now = end
			return
		}
		heap.Pop(&w.events)
		w.now = next.at
		next.do()
	}
}

// process is something that can be paused and can end.
type process struct {
	w      *World
	resume time.Duration // it does nothing before
	ended  bool
}

// run does something now, or when the pause is over.
func (p *process) run(do func()) {
	switch {
	case p.ended:
	case p.w.now < p.resume:
		p.after(p.resume-p.w.now+p.w.upTo(time.Millisecond), do)
	default:
		do()
	}
}

func (p *process) after(d time.Duration, do func()) { p.w.after(d, func() { p.run(do) }) }
