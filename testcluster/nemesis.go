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
	// Kinds are the kinds of fault to draw from. By default, Options.Seed selects a random subset.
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
	defaultFaultSteps = 30
	workerFaultKind   = "worker"        // if enabled, every step may break a worker, besides its other fault
	repairTimeout     = 2 * time.Minute // how long to wait until a disk can be wiped without losing data
)

// RandomFaults breaks the cluster at random, ends all faults, and checks that it recovers. Create your chains,
// pools and workers first; all nodes must be running. The same [Options].Seed draws the same faults in the same
// order. It does not repeat the exact run: another node may lead, and so a fault may hit another node.
//
// Faults overlap, and may hit a majority. A disk is lost only if the cluster can survive that. Workers that are
// stopped or killed are replaced by new ones. Clocks stay wrong, and nodes keep their new addresses.
//
// If chains have owners, a last fault takes one owner away for longer than its lease. If the owner is a
// node, this happens only if Kinds is empty or includes kill, wipe, move, outage, partition, isolate,
// one-way, pause, stop or disk. If it is a worker, Kinds must be empty or include "worker".
//
// The invariants are checked all the time. At the end, the cluster must settle, and stop making decisions. If the
// nodes have the built-in store and the default scorer, three clients also write to chains of their own, and no
// acknowledged write may be lost.
func (c *Cluster) RandomFaults(faults Faults) {
	c.t.Helper()
	n := c.newNemesis(faults)
	c.journalf("RandomFaults of the kinds %v", n.enabledKinds)
	writers := 0
	if !slices.ContainsFunc(c.allMembers(), func(m *member) bool { return !m.usesBuiltins }) {
		writers = 3 // only with the built-ins: extra chains could confuse a test's own runner or scorer
	}
	l := c.startLoad(c.opts.Seed, writers, 0)
	defer l.stop()
	for step := range cmp.Or(faults.Steps, defaultFaultSteps) {
		n.runStep(step + 1)
	}
	n.endAllFaults()
	n.readmitWipedNodes()
	n.healWorkers()
	n.forceOwnerFailover(faults.Kinds)
	c.journalf("all random faults have ended")
	c.Advance(10 * time.Second)
	if faults.Ended != nil {
		faults.Ended()
	}
	l.stop()
	c.Settle()
	l.checkNoWriteLost()
	l.deleteChains()
	n.awaitIdle()
}

// nemesis injects random faults, as in Jepsen. It holds the state of one call of [Cluster.RandomFaults].
type nemesis struct {
	*Cluster
	faultStarters map[string]func(*nemesis) fault // the function that starts each kind of fault
	enabledKinds  []string                        // the kinds that this run uses, without workerFaultKind
	breaksWorkers bool
	activeFaults  []fault // faults that have not ended

	// A seed must repeat the same faults, although the cluster behaves differently in each run. So rng is seeded
	// anew in each step, and faults end by a clock that counts only the random pauses between steps.
	runNumber    uint64 // counts the calls of RandomFaults
	rng          *rand.Rand
	scheduleTime time.Duration
}

// fault is a fault that lasts for some time.
type fault struct {
	kind   string
	node   int           // the affected node; 0 = the network
	endsAt time.Duration // when the fault ends, measured by nemesis.scheduleTime
	end    func()
}

// newNemesis prepares one run of RandomFaults. It fails the test if the options are invalid, or a node is
// down.
func (c *Cluster) newNemesis(faults Faults) *nemesis {
	c.t.Helper()
	if faults.Steps < 0 {
		c.t.Fatalf("testcluster: RandomFaults: Steps: %d is negative", faults.Steps)
	}
	for _, m := range c.allMembers() {
		if !m.running() {
			c.t.Fatalf("testcluster: RandomFaults: node %s is not running: call Restart first", m.name)
		}
	}
	c.randomFaultRuns++
	n := &nemesis{Cluster: c, faultStarters: builtinFaults(), runNumber: c.randomFaultRuns}
	n.reseed(0, 0)
	for kind, begin := range faults.Custom {
		if begin == nil || n.faultStarters[kind] != nil || kind == workerFaultKind {
			c.t.Fatalf("testcluster: RandomFaults: Custom: %q is nil, or the name of a built-in kind", kind)
		}
		n.faultStarters[kind] = func(n *nemesis) fault { return n.startCustomFault(kind, begin) }
	}
	known := slices.Sorted(maps.Keys(n.faultStarters))
	for _, kind := range faults.Kinds {
		switch {
		case kind == workerFaultKind:
			n.breaksWorkers = true
		case n.faultStarters[kind] != nil:
			n.enabledKinds = append(n.enabledKinds, kind)
		default:
			c.t.Fatalf("testcluster: RandomFaults: Kinds: unknown kind %q: use %s or %s",
				kind, strings.Join(known, ", "), workerFaultKind)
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
	n.breaksWorkers = true
	keep := 0.3 + 0.6*n.rng.Float64()
	for _, kind := range known {
		drawn := n.rng.Float64() < keep
		races := sweep.Race && slices.Contains([]string{"move", "exchange", "outage"}, kind) // see Cluster.RestartAt
		if (drawn && !races) || faults.Custom[kind] != nil {
			n.enabledKinds = append(n.enabledKinds, kind)
		}
	}
	if len(n.enabledKinds) == 0 {
		n.enabledKinds = []string{"kill"}
	}
}

// randDuration returns a random duration within the bounds, in steps of a millisecond.
func (n *nemesis) randDuration(least, most time.Duration) time.Duration {
	return least + time.Duration(n.rng.Int64N(int64(most-least))).Truncate(time.Millisecond)
}

// reseed replaces rng with a generator that depends only on Options.Seed, runNumber and the arguments. Each
// part of a step thus gets the same random numbers whenever the test is repeated.
func (n *nemesis) reseed(step, part int) {
	key := sha256.Sum256(fmt.Append(nil, n.opts.Seed, n.runNumber, step, part))
	n.rng = rand.New(rand.NewChaCha8(key))
}

// runStep waits, ends faults whose time is over, and starts a new one.
func (n *nemesis) runStep(step int) {
	n.reseed(step, 0)
	pause := n.randDuration(0, 4*time.Second)
	n.Advance(pause)
	n.scheduleTime += pause
	n.activeFaults = slices.DeleteFunc(n.activeFaults, func(x fault) bool {
		if n.scheduleTime < x.endsAt {
			return false
		}
		x.end()
		return true
	})
	if len(n.enabledKinds) > 0 {
		n.reseed(step, 1)
		kind := n.enabledKinds[n.rng.IntN(len(n.enabledKinds))]
		n.journalf("step %d: %s", step, kind)
		if x := n.faultStarters[kind](n); x.end != nil {
			x.kind = kind
			n.activeFaults = append(n.activeFaults, x)
		}
	}
	if n.breaksWorkers {
		n.reseed(step, 2)
		n.breakWorker()
	}
}

// endAllFaults ends all active faults. Their end functions get a separate random generator, so that the step's later
// random numbers do not depend on which faults were active.
func (n *nemesis) endAllFaults() {
	stepRNG := n.rng
	defer func() { n.rng = stepRNG }()
	n.rng = rand.New(rand.NewPCG(stepRNG.Uint64(), 0))
	for _, x := range n.activeFaults {
		x.end()
	}
	n.activeFaults = nil
}

// readmitWipedNodes waits until the nodes that have lost their disks are members again.
func (n *nemesis) readmitWipedNodes() {
	n.WaitFor("the operator readmits the wiped nodes", settleTimeout, n.Readmit)
}

// pickNode picks a random node that has no active fault and is not among the arguments. It may instead
// return 0, to skip the fault; the fewer nodes qualify, the likelier that is. The chance does not depend on
// which node leads, so a seed skips the same steps in each run.
func (n *nemesis) pickNode(taken ...int) int {
	free := slices.DeleteFunc(n.Nodes(), func(i int) bool {
		return slices.Contains(taken, i) || slices.ContainsFunc(n.activeFaults, func(x fault) bool { return x.node == i })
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

// noopFault returns a fault that does nothing, in place of one that the cluster's state forbids. The node still
// counts as faulty, so later steps make the same random choices as if the fault had happened.
func (n *nemesis) noopFault(node int, d time.Duration) fault { return n.timedFault(node, d, func() {}) }

// isNetworkCut reports whether a part of the network is cut.
func (n *nemesis) isNetworkCut() bool {
	return slices.ContainsFunc(n.activeFaults, func(x fault) bool {
		return x.kind == "partition" || x.kind == "isolate" || x.kind == "one-way" || x.kind == "hiccup"
	})
}

// timedFault returns a fault of a node that ends after d.
func (n *nemesis) timedFault(node int, d time.Duration, end func()) fault {
	return fault{node: node, endsAt: n.scheduleTime + d, end: end}
}

// startCustomFault begins a fault of [Faults].Custom.
func (n *nemesis) startCustomFault(kind string, begin func(node int) (end func())) fault {
	i := n.pickNode()
	if i == 0 {
		return fault{}
	}
	n.journalf("%s on n%d", kind, i)
	end := begin(i)
	return n.timedFault(i, n.randDuration(time.Second, 30*time.Second), func() {
		n.journalf("end of %s on n%d", kind, i)
		if end != nil {
			end()
		}
	})
}

// awaitIdle waits until there has been no decision for three minutes. The rebalancer may have to move a
// chain several times, and pauses for the cooldown in between.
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
