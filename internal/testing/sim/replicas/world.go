package replicas

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of a run.
const (
	step    = 100 * time.Millisecond
	faulty  = 90 * time.Second // how long faults strike
	healMax = 5 * time.Minute
)

// Options says what is simulated.
type Options struct {
	Seed  uint64
	Trace bool // keep a log of what happens, for people
	// Tamper, if set, changes what the leader believes, to show that the checks notice.
	Tamper func(*placement.View, placement.Standings) placement.Standings
}

// World is a simulated cluster of nodes with adapters.
type World struct {
	Options
	simcluster.Cluster
	leader
	rng   *rand.Rand
	check *invariant.Checker

	now     time.Duration
	nodes   []*node
	chains  []placement.ChainID
	durable bool // a server keeps its data when it restarts
	healed  bool
	late    []lateBatch
	saved   []byte // a snapshot of the past
	writes  int
	data    map[string]*history // by the ID of a replication
	failed  error
	log     []string

	// Counts has how often each fault has struck, and some of what has followed.
	Counts map[string]int
}

// lateBatch is on its way to the log.
type lateBatch struct {
	fsm.Batch
	at time.Duration
}

// New returns the cluster of a seed.
func New(o Options) *World {
	w := &World{
		Options: o, Cluster: simcluster.New(), check: invariant.New(), data: map[string]*history{}, Counts: map[string]int{},
		rng: rand.New(rand.NewPCG(o.Seed, 11)), //nolint:gosec // a seed must repeat
	}
	w.OnEntry, w.durable = w.check.Entry, w.rng.IntN(2) == 0
	for i := range 3 + w.rng.IntN(3) {
		w.nodes = append(w.nodes, &node{w: w, id: placement.NodeID(fmt.Sprint("n", i+1)), view: w.Machine.View()})
	}
	w.chains = []placement.ChainID{"a", "b"}[:1+w.rng.IntN(2)]
	return w
}

// Run lets faults strike, and then the cluster heal. The error names what does not hold.
func (w *World) Run() error {
	cfg := placement.DefaultConfig()
	cfg.RepairDelay = []time.Duration{3 * time.Second, 20 * time.Second}[w.rng.IntN(2)]
	cfg.BackoffMin, cfg.BackoffMax, cfg.RepairPauseMax = time.Second, 10*time.Second, 20*time.Second
	cfg.MoveDeadline, cfg.OwnerCooldown = 20*time.Second, 20*time.Second
	cfg.DeleteGrace = time.Minute
	cfg.SwapMode = []placement.SwapMode{placement.PlaceFirst, placement.EvictFirst}[w.rng.IntN(2)]
	w.command(&fsm.Genesis{ClusterID: "c", Name: "sim", Lineage: "first"})
	w.command(&fsm.RaiseLevel{Level: fsm.Level})
	if r := w.command(fsm.NewPutConfig(cfg)); !r.OK() {
		w.fail("the configuration is refused: %s", r.Detail)
	}
	w.elect()
	for _, id := range w.chains {
		w.create(id)
	}
	faults := w.drawFaults()
	for w.failed == nil && w.now < faulty {
		if w.now > 3*time.Second && w.chance(25) {
			f := faults[w.rng.IntN(len(faults))]
			n := w.victim()
			w.note("fault: %s (%s)", f.name, n.id)
			w.Counts[f.name]++
			f.strike(n)
		}
		w.step()
	}
	w.heal()
	return w.failed
}

// Log returns what happened, if Trace is set.
func (w *World) Log() []string { return w.log }

func (w *World) note(format string, args ...any) {
	if w.Trace {
		w.log = append(w.log, fmt.Sprintf("%6.1fs ", w.now.Seconds())+fmt.Sprintf(format, args...))
	}
}

func (w *World) fail(format string, args ...any) {
	if w.failed == nil {
		w.failed = fmt.Errorf("seed %d at %v: %s", w.Seed, w.now, fmt.Sprintf(format, args...))
	}
}

// chance is true about once in n calls, until the faults end.
func (w *World) chance(n int) bool { return !w.healed && w.rng.IntN(n) == 0 }

func (w *World) step() {
	w.now, w.Clock = w.now+step, w.Clock.Add(step)
	first := w.rng.IntN(len(w.nodes))
	for i := range w.nodes {
		w.nodes[(first+i)%len(w.nodes)].work()
	}
	w.lead()
	w.late = slices.DeleteFunc(w.late, func(b lateBatch) bool {
		if w.now >= b.at {
			w.commit(b.Batch)
		}
		return w.now >= b.at
	})
}

// send commits the operation of a node, now or later.
func (w *World) send(actor string, body fsm.Body) {
	w.delay(fsm.Batch{Ops: []fsm.Op{{Actor: actor, Reason: "sim", Body: body}}})
}

func (w *World) delay(b fsm.Batch) {
	if w.chance(5) {
		w.late = append(w.late, lateBatch{b, w.now + time.Duration(w.rng.Int64N(int64(8*time.Second)))})
	} else {
		w.commit(b)
	}
}

// command commits an operation now.
func (w *World) command(body fsm.Body) fsm.Result {
	return w.commit(fsm.Batch{Ops: []fsm.Op{{Actor: "sim", Reason: "sim", Body: body}}})[0]
}

func (w *World) commit(b fsm.Batch) []fsm.Result {
	b.Now = w.Clock
	before := w.Machine.View().Revision
	results, err := w.Commit(b)
	if err != nil {
		w.fail("%v", err)
		return make([]fsm.Result, len(b.Ops))
	}
	v := w.Machine.View()
	for i, r := range results {
		if g, grants := b.Ops[i].Body.(*fsm.GrantPrimary); grants && r.OK() && g.AllowLoss {
			w.forgive(v.Owner(g.Chain))
		}
	}
	v.ChangedSince(before, func(c fsm.Change) bool {
		if r := v.Decision(c.Revision); r != nil && r.Verdict == placement.Accepted {
			d := &r.Decision
			w.Counts[string(d.Kind)+" "+string(d.Reason.Name)]++
			w.note("%s of %s from %q to %q: %s", d.Kind, d.Chain, d.From, d.To, d.Reason)
		}
		return true
	})
	return results
}
