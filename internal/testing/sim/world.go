package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/internal/testing/sim/simleader"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// Options says what is simulated. A zero field lets the seed choose.
type Options struct {
	Seed   uint64
	Nodes  int
	Chains int           // chains at the start
	Steps  int           // length of the safety phase
	Pace   time.Duration // what a step of it takes
	Trace  bool          // keep a log of what happens, for people
	// Judged lets a node lead, so that the leader also judges slow nodes, services, voters and itself.
	Judged bool
	Quiet  bool // no random events: a script says what happens
}

// World is a simulated cluster with faults.
type World struct {
	Options
	simcluster.Cluster // Clock is the leader's cluster time (rule S13)
	leader             *simleader.Leader
	apart              *apart // of the present leader
	scorers            scheduler.Registry
	facts              placement.Facts
	rng                *rand.Rand
	check              *invariant.Checker
	base               []byte  // a snapshot of the past
	tail               []entry // what was committed since

	now     placement.Time // the true time since the start
	skew    time.Duration  // by how much the leader's wall clock is wrong
	start   time.Time
	sampled int // one plan in so many is compared with Decide; 0 = none

	nodes         []*node
	zones         int            // 0 = none
	serves        bool           // nodes run services that own chains
	contradictory bool           // specs may contradict each other
	deliveries    []delivery     // reports on their way to the log
	late          []fsm.Batch    // batches that reach the log later than they were made
	rates         map[string]int // how often a kind of fault occurs, see chance
	scripted      map[string]int // how many more times a kind of fault strikes for certain, in a script
	healed        bool           // in the liveness phase: no more faults
	holds         bool           // the leader's plans are held back, in a script
	made          int            // chains ever created
	writes        int            // contents ever written
	keys          int            // keys ever given to a command
	failed        error          // the first error of a commit that a fault made

	saved []byte // a snapshot that an operator may restore
	// lineages counts the restores. restoredContents has the versions that the last one
	// brought back: their copies may have been replaced since.
	lineages         int
	restoredContents map[placement.ChainID]placement.Revision
	ended            []*fsm.View                // the last state of each lineage before the present one
	roles            *rand.Rand                 // draws changes of role, and leaves other draws as they were
	lostDisks        map[placement.ChainID]bool // whose last disk was replaced
	pieces           int                        // of data that existed before its chain did
	givenUp          map[placement.ChainID]bool // whose existing data may be deleted
	purged           map[orphan]bool            // the orphans that an operator has given up
	stopping         *node                      // an operator stops it after the present command

	machines
	undoing undoing
	pushing pushing
	goals   *rand.Rand // see newGoals

	steady  placement.Time                           // since when the leader's clock has discarded no time
	ticked  placement.Time                           // when the leader last committed an entry
	dead    map[placement.Incarnation]placement.Time // processes that have ended, and when this term first saw that
	waiting map[placement.ChainID]int                // how many turns a vacant chain has had a candidate
	tokens  map[placement.ChainID]placement.Token    // the largest that a process has used

	// Faults counts what was injected, by kind.
	Faults map[string]int
	// Verdicts counts what the leader has decided outside its plans, by kind.
	Verdicts map[string]int
	log      []string
	told     placement.Revision // decisions up to here are in the log
}

// entry is one entry of the log.
type entry struct {
	index, term uint64
	data        []byte
}

// New returns the cluster of a seed.
func New(o Options) *World {
	w := &World{
		Options: o, Cluster: simcluster.New(),
		rng: rand.New(rand.NewPCG(o.Seed, 0x9e3779b97f4a7c15)), check: invariant.New().WithTwin(),
		rates: map[string]int{}, Faults: map[string]int{}, lostDisks: map[placement.ChainID]bool{}, givenUp: map[placement.ChainID]bool{},
		tokens: map[placement.ChainID]placement.Token{}, undoing: newUndoing(o), goals: newGoals(o), pushing: newPushing(o),
		purged:   map[orphan]bool{},
		roles:    rand.New(rand.NewPCG(o.Seed, feature.Paced+1)),
		Verdicts: map[string]int{},
		start:    time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	w.scorers.Install(scorer.New())
	w.beginTerm()
	w.OnEntry = func(index, term uint64, data []byte) error {
		if w.base != nil {
			w.tail = append(w.tail, entry{index, term, data})
		}
		return w.check.Entry(index, term, data)
	}
	if !w.Quiet {
		w.draw()
	}
	for i := range w.Nodes {
		w.nodes = append(w.nodes, newNode(w, i))
	}
	return w
}

// Run simulates both phases. The error names the invariant that was broken.
func (w *World) Run() error {
	err := w.found(w.config())
	for range w.Chains {
		if err == nil {
			err = w.apply(w.newChain())
		}
	}
	for i := 0; i < w.Steps && err == nil; i++ {
		w.inject()
		w.undo()
		w.grow()
		w.push()
		w.changeRole()
		if err = w.failed; err == nil {
			err = w.step(w.Pace)
		}
	}
	if err == nil {
		w.heal()
		if err = w.failed; err == nil {
			err = w.settle()
		}
	}
	if err != nil {
		return fmt.Errorf("seed %d at %v: %w", w.Seed, w.Elapsed(), err)
	}
	return nil
}

// Elapsed returns how much time has been simulated.
func (w *World) Elapsed() time.Duration { return time.Duration(w.now) }

// Decisions counts the accepted decisions by cause and kind.
func (w *World) Decisions() map[string]int { return w.check.Decisions }

// Log returns what happened, if Trace is set.
func (w *World) Log() []string { return w.log }

func (w *World) note(format string, args ...any) {
	if w.Trace {
		w.log = append(w.log, fmt.Sprintf("%9.2fs ", w.now.Seconds())+fmt.Sprintf(format, args...))
	}
}

// found founds the cluster and starts its nodes.
func (w *World) found(cfg placement.Config) error {
	if err := w.apply(
		fsm.Op{Actor: "sim", Reason: "founded", Body: &fsm.Genesis{ClusterID: "c", Name: "sim", Lineage: "l1"}},
		fsm.Op{Actor: "sim", Reason: "founded", Body: fsm.NewPutConfig(cfg)},
	); err != nil {
		return err
	}
	if !w.chance("founded at level 1", 3) {
		if err := w.raise(); err != nil {
			return err
		}
	}
	for _, n := range w.nodes {
		if w.chance("existing data", 3) {
			w.discover(n)
		}
		n.start()
	}
	return nil
}

// raise raises the feature level to that of this build.
func (w *World) raise() error {
	if w.Machine.View().FeatureLevel == fsm.Level {
		return nil
	}
	return w.apply(fsm.Op{Actor: "leader", Reason: "every server supports it", Body: &fsm.RaiseLevel{Level: fsm.Level}})
}

// apply commits operations as one entry.
func (w *World) apply(ops ...fsm.Op) error {
	return w.commit(fsm.Batch{Now: w.Clock, Ops: ops})
}

// commit applies a batch as the next entry.
func (w *World) commit(b fsm.Batch) error {
	_, err := w.commitWithResults(b)
	return err
}

func (w *World) commitWithResults(b fsm.Batch) ([]fsm.Result, error) {
	w.leader.Flush()
	b.Wall = w.start.Add(w.Elapsed() + w.skew)
	results, err := w.Cluster.Commit(b)
	if err != nil {
		return nil, err
	}
	for i, r := range results {
		if !r.OK() {
			w.note("refused %s: %s", r.Code, r.Detail)
		} else {
			w.giveUp(b.Ops[i])
			w.noteVersions(b.Ops[i])
		}
	}
	w.tell()
	return results, nil
}

// pass lets time pass. The leader's clock discards what exceeds two seconds, except in the
// liveness phase, in which a long step stands for many ticks without a change.
func (w *World) pass(d time.Duration) {
	w.now += placement.Time(d)
	counted := d
	if !w.healed {
		counted = min(d, 2*time.Second)
	}
	w.Clock += placement.Time(counted)
	if !w.Quiet {
		w.Clock += placement.Time(clockError * float64(counted))
	}
	if counted < d {
		w.steady = w.Clock
	}
}

// step simulates one tick: the leader plans, then the nodes work.
func (w *World) step(d time.Duration) error {
	w.pass(d)
	if w.Judged {
		w.keepLeader()
	}
	for _, n := range w.nodes {
		if err := n.serve(); err != nil {
			return err
		}
	}
	if err := w.lead(); err != nil {
		return err
	}
	first := 0
	if !w.healed && !w.Quiet {
		first = w.rng.IntN(len(w.nodes))
	}
	for i := range w.nodes {
		if err := w.nodes[(first+i)%len(w.nodes)].work(); err != nil {
			return err
		}
	}
	if err := w.deliver(); err != nil {
		return err
	}
	if w.chance("", 120) {
		return w.examine()
	}
	return nil
}

func (w *World) node(id placement.NodeID) *node {
	for _, n := range w.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}
