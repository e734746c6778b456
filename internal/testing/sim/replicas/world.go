package replicas

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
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
	// Follow adds to that log each change of what the state and the disks have under an id.
	Follow placement.ChainID
	// Health makes adapters report their servers' health, and lets that get bad.
	Health bool
	// Voting makes two of the nodes vote. The leader is isolated, and old processes run beside their successors.
	Voting bool
	// Tamper, if set, changes what the leader believes, to show that the checks notice.
	Tamper func(*placement.View, placement.Standings) placement.Standings
}

// World is a simulated cluster.
type World struct {
	Options
	simcluster.Cluster
	leader
	rng   *rand.Rand
	check *invariant.Checker

	ledger
	silence
	lingering []*oldProcess

	config   placement.Config
	mixed    bool    // it has all kinds of chain, and more operators than accidents
	durable  bool    // a server keeps its data when it restarts
	nodes    []*node // with an adapter
	machines []*node // all
	chains   []placement.ChainID

	now       time.Duration
	entries   int                        // of all logs
	kinds     map[placement.ChainID]kind // as which each id was last created
	healed    bool
	late      []lateBatch
	saved     *fsm.View // a snapshot of the past
	restoreAt time.Duration
	writes    int
	data      map[string]*history // by the ID of a replication
	failed    error
	log       []string
	followed  string // the last dump of Follow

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
		Options: o, mixed: o.Seed%3 != 0, data: map[string]*history{}, Counts: map[string]int{},
		kinds: map[placement.ChainID]kind{},
		ledger: ledger{
			confirmed: map[write]bool{}, files: map[file]excuse{}, listed: map[file]time.Duration{},
			served: map[placement.ChainID]file{}, ordered: map[onNode]excuse{}, chosen: map[string][]string{},
			unheard: map[placement.ChainID]string{},
		},
		rng: rand.New(rand.NewPCG(o.Seed, 11)), //nolint:gosec // a seed must repeat
	}
	w.continuing = o.Seed%4 == 1
	w.durable = w.rng.IntN(2) == 0 || (w.mixed && w.rng.IntN(4) > 0)
	adapters := 3 + w.rng.IntN(3)
	kinds := slices.Repeat([]kind{database}, adapters)
	w.chains = []placement.ChainID{"a", "b"}[:1+w.rng.IntN(2)]
	if w.mixed {
		kinds = append(kinds, stored, stored, pick(w, stored, external), external)
		w.chains = []placement.ChainID{"a", slotID, keyID}
	}
	for i, k := range kinds {
		n := &node{w: w, id: placement.NodeID(fmt.Sprint("n", i+1)), runs: k}
		n.features = pick(w, []holder.Features{{}, {Stop: true}, {Stop: true, SetAside: true}}...)
		w.machines = append(w.machines, n)
	}
	w.nodes = w.machines[:adapters]
	return w
}

// Run lets faults strike, and then the cluster heal. The error names what does not hold.
func (w *World) Run() error {
	w.begin()
	for _, id := range w.chains {
		w.create(id)
	}
	faults := w.drawFaults()
	for w.failed == nil && w.now < faulty {
		if w.now > 3*time.Second && (w.chance(25) || (w.mixed && w.chance(30))) {
			f := faults[w.rng.IntN(len(faults))]
			w.strike(f, w.victim())
		}
		w.step()
		if w.mixed && !w.leaderless() {
			w.routine()
		}
	}
	w.heal()
	return w.failed
}

// begin draws a configuration, and starts the cluster.
func (w *World) begin() {
	cfg := placement.DefaultConfig()
	cfg.RepairDelay = []time.Duration{3 * time.Second, 20 * time.Second}[w.rng.IntN(2)]
	cfg.BackoffMin, cfg.BackoffMax, cfg.RepairPauseMax = time.Second, 10*time.Second, 20*time.Second
	cfg.MoveDeadline, cfg.OwnerCooldown = 20*time.Second, 20*time.Second
	cfg.DeleteGrace = pick(w, 15*time.Second, time.Minute)
	cfg.SwapMode = []placement.SwapMode{placement.PlaceFirst, placement.EvictFirst}[w.rng.IntN(2)]
	w.config = cfg
	w.bootstrap()
}

// routine is what clients and operators do all the time in a mixed world.
func (w *World) routine() {
	if w.now == w.restoreAt {
		w.restore()
	}
	if w.saved == nil && w.chance(50) {
		w.save()
	}
	if w.chance(80) {
		w.checkSnapshot()
	}
	id := w.chain()
	v := w.Machine.View()
	switch c, r := v.Chain(id), v.Replication(id); {
	case !w.chance(8):
	case c == nil && w.chance(2):
		pick(w, w.create, w.adopt, w.undelete)(id)
	case r != nil && r.Doubted:
		w.grant(id, "")
	case c != nil && r == nil:
		w.put(c)
	}
}

// wall returns the time of day. It advances with each entry, as a real one does.
func (w *World) wall() time.Time {
	return time.Unix(1_900_000_000, 0).Add(w.now + time.Duration(w.entries)*time.Millisecond)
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
	first := w.rng.IntN(len(w.machines))
	for i := range w.machines {
		w.machines[(first+i)%len(w.machines)].work()
	}
	w.renewOld()
	w.deliver()
	w.checkServing()
	if w.leaderless() {
		return
	}
	if w.now == w.outageEnd {
		w.elect()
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
	b := fsm.Batch{Ops: []fsm.Op{{Actor: actor, Reason: "sim", Body: body}}}
	if w.chance(5) {
		w.delay(b)
	} else {
		w.commit(b)
	}
}

// delay commits a batch some seconds later.
func (w *World) delay(b fsm.Batch) {
	w.late = append(w.late, lateBatch{b, w.now + time.Duration(w.rng.Int64N(int64(8*time.Second)))})
}

// after commits an operation when some time has passed.
func (w *World) after(d time.Duration, body fsm.Body) {
	b := fsm.Batch{Ops: []fsm.Op{{Actor: "sim", Reason: "sim", Body: body}}}
	w.late = append(w.late, lateBatch{b, w.now + d})
}

// command commits an operation now.
func (w *World) command(body fsm.Body) fsm.Result {
	return w.commit(fsm.Batch{Ops: []fsm.Op{{Actor: "sim", Reason: "sim", Body: body}}})[0]
}

func (w *World) commit(b fsm.Batch) []fsm.Result {
	w.Flush()
	b.Now = cmp.Or(b.Now, w.Clock)
	w.entries++
	b.Wall = w.wall()
	before := w.Machine.View()
	results, err := w.Commit(b)
	if err != nil {
		w.fail("%v", err)
		return make([]fsm.Result, len(b.Ops))
	}
	v := w.Machine.View()
	if v.Revision != before.Revision {
		if len(b.Ops) == 1 && isReport(b.Ops[0].Body) {
			w.checkForward(before)
		}
		w.noteTime(before)
	}
	for i, r := range results {
		if r.OK() {
			w.noteOperation(before, b.Ops[i].Body)
			w.checkExpiry(b.Ops[i].Body)
		}
	}
	w.follow(b)
	v.ChangedSince(before.Revision, func(c fsm.Change) bool {
		if r := v.Decision(c.Revision); r != nil && r.Verdict == placement.Accepted {
			d := &r.Decision
			w.Counts[string(d.Kind)+" "+string(d.Reason.Name)]++
			w.note("%s of %s from %q to %q: %s", d.Kind, d.Chain, d.From, d.To, d.Reason)
		}
		return true
	})
	return results
}

func isReport(body fsm.Body) bool {
	_, ok := body.(*fsm.Report)
	return ok
}
