package testcluster

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Faults configures [Cluster.RandomFaults]. The zero value causes 30 faults, whose kinds depend on the seed.
type Faults struct {
	// Steps is how many faults to attempt; default 30. A fault that is not possible when its turn comes is
	// skipped.
	Steps int
	// Kinds are the kinds of fault to draw from. By default, the seed chooses between few and most of them.
	//
	//	processes  kill, stop, pause, transfer (of the lead), non-voter, worker
	//	disks      wipe, disk (it hangs), limp (it is slow), volume (it is full, or has another size)
	//	network    partition, isolate (the leader), one-way, hiccup, slow, loss, flaw, throttle
	//	addresses  move, exchange, outage (all nodes end, and return at other addresses)
	//	clocks     skew
	Kinds []string
	// Custom adds kinds of fault by name, such as a scorer that hangs. Each function starts its fault on a node
	// that has no other fault, and returns a function that ends the fault. RandomFaults calls end up to 30 s
	// later.
	Custom map[string]func(node int) (end func())
	// Ended is called 10 s after the last fault has ended. Stop your clients there: RandomFaults then waits for minutes,
	// until the cluster is idle. It may be nil.
	Ended func()
}

const (
	defaultSteps  = 30
	workerKind    = "worker"        // if enabled, it is tried in every step, besides the step's random kind
	repairTimeout = 2 * time.Minute // how long a wipe waits for a moment at which it loses no data
)

// RandomFaults breaks the cluster at random, ends all faults, and checks that it recovers. Create your chains,
// pools and workers first; all nodes must be running. The same [Options].Seed draws the same faults in the same
// order. It does not repeat the exact run: another node may lead, and so a fault may hit another node.
//
// Faults overlap, and may hit a majority. A disk is lost only if the cluster can survive that. Workers that are
// stopped or killed are replaced by new ones. Clocks stay wrong, and nodes keep their new addresses.
//
// If chains have owners, a last fault takes one owner away for longer than its lease. For a node, Kinds must be
// empty, or have kill, wipe, move, outage, partition, isolate, one-way, pause, stop or disk. For a worker, Kinds must
// be empty, or have worker.
//
// The invariants are checked all the time. At the end, the cluster must settle, and stop making decisions. If the
// nodes have the built-in store and the default scorer, three clients also write to chains of their own, and no
// acknowledged write may be lost.
func (c *Cluster) RandomFaults(faults Faults) {
	c.t.Helper()
	n := c.newNemesis(faults)
	c.note("RandomFaults of the kinds %v", n.kinds)
	writers := 0
	if !slices.ContainsFunc(c.all(), func(m *member) bool { return !m.usesBuiltins }) {
		writers = 3 // a test's own runner or scorer need not cope with chains that it does not know
	}
	l := c.startLoad(c.opts.Seed, writers, 0)
	defer l.stop()
	for step := range cmp.Or(faults.Steps, defaultSteps) {
		n.step(step + 1)
	}
	n.endAll()
	n.readmit()
	n.mendWorkers()
	n.failOver(faults.Kinds)
	c.note("all random faults have ended")
	c.Advance(10 * time.Second)
	if faults.Ended != nil {
		faults.Ended()
	}
	l.stop()
	c.Settle()
	l.check()
	l.deleteChains()
	n.awaitIdle()
}

// nemesis injects random faults, as in Jepsen. It holds the state of one call of [Cluster.RandomFaults].
type nemesis struct {
	*Cluster
	begin       map[string]func(*nemesis) fault // the function that starts each kind of fault
	kinds       []string                        // the kinds that this run uses, without workerKind
	withWorkers bool
	active      []fault // faults that have not ended

	// A seed must repeat the same faults, although the cluster behaves differently in each run. So rng is seeded
	// anew in each step, and faults end by a clock that counts only the random pauses between steps.
	call  uint64 // counts the calls of RandomFaults
	rng   *rand.Rand
	clock time.Duration
}

// fault is a fault that lasts for some time.
type fault struct {
	kind  string
	node  int           // the affected node; 0 = the network
	until time.Duration // when the fault ends, by nemesis.clock
	end   func()
}

// newNemesis fails the test if faults is not valid.
func (c *Cluster) newNemesis(faults Faults) *nemesis {
	c.t.Helper()
	if faults.Steps < 0 {
		c.t.Fatalf("testcluster: RandomFaults: Steps: %d is negative", faults.Steps)
	}
	for _, m := range c.all() {
		if !m.running() {
			c.t.Fatalf("testcluster: RandomFaults: node %s is not running: call Restart first", m.name)
		}
	}
	c.randomRuns++
	n := &nemesis{Cluster: c, begin: builtinFaults(), call: c.randomRuns}
	n.seed(0, 0)
	for kind, begin := range faults.Custom {
		if begin == nil || n.begin[kind] != nil || kind == workerKind {
			c.t.Fatalf("testcluster: RandomFaults: Custom: %q is nil, or the name of a built-in kind", kind)
		}
		n.begin[kind] = func(n *nemesis) fault { return n.custom(kind, begin) }
	}
	known := slices.Sorted(maps.Keys(n.begin))
	for _, kind := range faults.Kinds {
		switch {
		case kind == workerKind:
			n.withWorkers = true
		case n.begin[kind] != nil:
			n.kinds = append(n.kinds, kind)
		default:
			c.t.Fatalf("testcluster: RandomFaults: Kinds: unknown kind %q: use %s or %s",
				kind, strings.Join(known, ", "), workerKind)
		}
	}
	if len(faults.Kinds) == 0 {
		n.chooseKinds(known, faults)
	}
	return n
}

// chooseKinds picks a random subset of the kinds of fault for this run (swarm testing). A run with few kinds repeats
// each of them more often. The kinds in Faults.Custom are always used.
func (n *nemesis) chooseKinds(known []string, faults Faults) {
	n.withWorkers = true
	keep := 0.3 + 0.6*n.rng.Float64()
	for _, kind := range known {
		drawn := n.rng.Float64() < keep
		races := sweep.Race && slices.Contains([]string{"move", "exchange", "outage"}, kind) // see Cluster.RestartAt
		if (drawn && !races) || faults.Custom[kind] != nil {
			n.kinds = append(n.kinds, kind)
		}
	}
	if len(n.kinds) == 0 {
		n.kinds = []string{"kill"}
	}
}

// randDuration returns a random duration within the bounds, in steps of a millisecond.
func (n *nemesis) randDuration(least, most time.Duration) time.Duration {
	return least + time.Duration(n.rng.Int64N(int64(most-least))).Truncate(time.Millisecond)
}

// seed replaces rng with a generator that depends only on the test's seed, the call, the step and the part.
func (n *nemesis) seed(step, part int) {
	key := sha256.Sum256(fmt.Append(nil, n.opts.Seed, n.call, step, part))
	n.rng = rand.New(rand.NewChaCha8(key))
}

// step waits, ends faults whose time is over, and starts a new one.
func (n *nemesis) step(step int) {
	n.seed(step, 0)
	pause := n.randDuration(0, 4*time.Second)
	n.Advance(pause)
	n.clock += pause
	n.active = slices.DeleteFunc(n.active, func(x fault) bool {
		if n.clock < x.until {
			return false
		}
		x.end()
		return true
	})
	if len(n.kinds) > 0 {
		n.seed(step, 1)
		kind := n.kinds[n.rng.IntN(len(n.kinds))]
		n.note("step %d: %s", step, kind)
		if x := n.begin[kind](n); x.end != nil {
			x.kind = kind
			n.active = append(n.active, x)
		}
	}
	if n.withWorkers {
		n.seed(step, 2)
		n.breakWorker()
	}
}

// endAll ends all active faults. Their end functions get a separate random generator, so that the step's later
// random numbers do not depend on which faults were active.
func (n *nemesis) endAll() {
	stepRNG := n.rng
	defer func() { n.rng = stepRNG }()
	n.rng = rand.New(rand.NewPCG(stepRNG.Uint64(), 0))
	for _, x := range n.active {
		x.end()
	}
	n.active = nil
}

// readmit waits until the nodes that have lost their disks are members again.
func (n *nemesis) readmit() {
	n.WaitFor("the operator readmits the wiped nodes", settleTimeout, n.Readmit)
}

// pickNode picks a random node that has no active fault and is not listed in taken. It may return 0, more likely
// the fewer such nodes there are. That chance does not depend on which node leads, so a seed skips the same
// steps in each run.
func (n *nemesis) pickNode(taken ...int) int {
	free := slices.DeleteFunc(n.Nodes(), func(i int) bool {
		return slices.Contains(taken, i) || slices.ContainsFunc(n.active, func(x fault) bool { return x.node == i })
	})
	k := n.rng.IntN(n.Len())
	wantsLeader := n.rng.IntN(3) == 0 // faults of the leader are the most interesting
	if k >= len(free) {
		return 0
	}
	if leader := n.Leader(); wantsLeader && slices.Contains(free, leader) {
		return leader
	}
	return free[k]
}

// skip returns a fault that does nothing, in place of one that the cluster's state forbids. The node still
// counts as faulty, so later steps make the same random choices as if the fault had happened.
func (n *nemesis) skip(node int, d time.Duration) fault { return n.timedFault(node, d, func() {}) }

// isNetworkCut reports whether a part of the network is cut.
func (n *nemesis) isNetworkCut() bool {
	return slices.ContainsFunc(n.active, func(x fault) bool {
		return x.kind == "partition" || x.kind == "isolate" || x.kind == "one-way" || x.kind == "hiccup"
	})
}

// timedFault returns a fault of a node that ends after d.
func (n *nemesis) timedFault(node int, d time.Duration, end func()) fault {
	return fault{node: node, until: n.clock + d, end: end}
}

// custom begins a fault of [Faults].Custom.
func (n *nemesis) custom(kind string, begin func(node int) (end func())) fault {
	i := n.pickNode()
	if i == 0 {
		return fault{}
	}
	n.note("%s on n%d", kind, i)
	end := begin(i)
	return n.timedFault(i, n.randDuration(time.Second, 30*time.Second), func() {
		n.note("end of %s on n%d", kind, i)
		if end != nil {
			end()
		}
	})
}

// awaitIdle waits until there has been no decision for three minutes. Balance may have to
// move a chain several times, and pauses for the cooldown in between.
func (n *nemesis) awaitIdle() {
	n.t.Helper()
	decided := placement.Revision(0)
	n.WaitFor("the cluster still makes decisions after all faults have ended", settleTimeout, func() bool {
		before := decided
		if decided = n.View(n.WaitLeader()).Decided(); decided == before {
			return true
		}
		n.Advance(3 * time.Minute)
		return false
	})
	n.Settle()
}
