package testcluster_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

var (
	nemesisSeed  = flag.Int64("nemesis.seed", 1, "the first seed of TestNemesis")
	nemesisSeeds = flag.Int64("nemesis.seeds", 0, "how many seeds TestNemesis runs; 0 = 2, or 6 in a sweep")
)

// nemesis breaks a cluster at random, several things at a time, even majorities. It avoids
// only what no such system can survive: a disk is lost only while the rest of the cluster
// is healthy.
type nemesis struct {
	*testcluster.Cluster
	t      *testing.T
	rng    *rand.Rand
	began  time.Time
	kinds  []string       // the kinds of fault that this seed uses
	count  map[string]int // how often each was done
	tlsDir string         // with the fault "certificate"
	active []fault        // faults that have not ended

	nonVoters map[int]bool // nodes that are started with --voter=false
}

// fault is a fault that lasts for some time.
type fault struct {
	kind  string
	node  int // the affected node; 0 = the network
	until time.Time
	end   func()
}

// faults are all kinds of fault. A function returns a fault without end if it is not
// possible now.
var faults = map[string]func(n *nemesis) fault{
	"kill":        (*nemesis).kill,
	"stop":        (*nemesis).stop,
	"wipe":        (*nemesis).wipe,
	"pause":       (*nemesis).pause,
	"disk":        (*nemesis).stallDisk,
	"limp":        (*nemesis).slowDisk,
	"flaw":        (*nemesis).flawLink,
	"partition":   (*nemesis).partition,
	"isolate":     (*nemesis).isolate,
	"one-way":     (*nemesis).oneWay,
	"hiccup":      (*nemesis).hiccup,
	"slow":        (*nemesis).slow,
	"loss":        (*nemesis).loss,
	"volume":      (*nemesis).resizeVolume,
	"throttle":    (*nemesis).throttle,
	"skew":        (*nemesis).skew,
	"transfer":    (*nemesis).transfer,
	"move":        (*nemesis).move,
	"exchange":    (*nemesis).exchange,
	"dns":         (*nemesis).failDNS,
	"outage":      (*nemesis).outage,
	"non-voter":   (*nemesis).nonVoter,
	"certificate": (*nemesis).replaceCertificate,
}

// logf logs a line of the schedule.
func (n *nemesis) logf(format string, args ...any) {
	n.t.Logf("%8.3f s  %s", time.Since(n.began).Seconds(), fmt.Sprintf(format, args...))
}

// swarm draws which kinds of fault this seed uses, between few and most of them.
func (n *nemesis) swarm() {
	keep := 0.3 + 0.6*n.rng.Float64()
	for _, kind := range slices.Sorted(maps.Keys(faults)) {
		if n.rng.Float64() < keep && kind != "certificate" { // TLS is slow: see TestNemesisOfNames
			n.kinds = append(n.kinds, kind)
		}
	}
	if sweep.Race { // see sweep.ChangesAddresses
		n.kinds = slices.DeleteFunc(n.kinds, func(kind string) bool { return kind == "move" || kind == "exchange" || kind == "outage" })
	}
	if len(n.kinds) == 0 {
		n.kinds = []string{"kill"}
	}
}

// between draws a duration.
func (n *nemesis) between(least, most time.Duration) time.Duration {
	return least + time.Duration(n.rng.Int64N(int64(most-least)))
}

// step waits, ends faults whose time is over, and starts a new one.
func (n *nemesis) step() {
	n.Advance(n.between(0, 4*time.Second))
	n.active = slices.DeleteFunc(n.active, func(x fault) bool {
		if time.Now().Before(x.until) {
			return false
		}
		n.logf("end of %s %d", x.kind, x.node)
		x.end()
		return true
	})
	kind := n.kinds[n.rng.IntN(len(n.kinds))]
	if x := faults[kind](n); x.end != nil {
		x.kind = kind
		n.count[kind]++
		n.active = append(n.active, x)
	}
}

func (n *nemesis) endAll() {
	for _, x := range n.active {
		x.end()
	}
	n.active = nil
}

// victim draws a node without a fault, or returns 0.
func (n *nemesis) victim() int {
	i := 1 + n.rng.IntN(n.Len())
	if leader := n.Leader(); leader != 0 && n.rng.IntN(3) == 0 {
		i = leader // more often, since its faults are the most interesting
	}
	if slices.ContainsFunc(n.active, func(x fault) bool { return x.node == i }) {
		return 0
	}
	return i
}

// cuts reports whether a part of the network is cut.
func (n *nemesis) cuts() bool {
	return slices.ContainsFunc(n.active, func(x fault) bool {
		return x.kind == "partition" || x.kind == "isolate" || x.kind == "one-way" || x.kind == "hiccup"
	})
}

// lasting returns a fault of a node that ends after d.
func (n *nemesis) lasting(node int, d time.Duration, end func()) fault {
	return fault{node: node, until: time.Now().Add(d), end: end}
}

func (n *nemesis) kill() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 30*time.Second)
	n.logf("kill %d for %v", i, d)
	n.Kill(i)
	return n.lasting(i, d, func() { n.Restart(i) })
}

func (n *nemesis) stop() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 20*time.Second)
	n.logf("stop %d for %v", i, d)
	n.Stop(i)
	return n.lasting(i, d, func() { n.Restart(i) })
}

// wipe deletes a disk that the cluster can lose.
func (n *nemesis) wipe() fault {
	n.logf("end all faults before a wipe")
	n.endAll()
	i := 1 + n.rng.IntN(n.Len())
	n.WaitFor(fmt.Sprintf("node %d may lose its disk", i), 20*time.Minute, func() bool { return n.Readmit() && n.expendable(i) })
	d := n.between(100*time.Millisecond, 90*time.Second)
	n.logf("wipe %d for %v", i, d)
	n.Wipe(i)
	return n.lasting(i, d, func() { n.Restart(i) })
}

// expendable reports whether nothing is lost with the disk of node i: every node is alive
// and has sent its inventory, there are at least three voters, and all content has a live
// copy on another node.
func (n *nemesis) expendable(i int) bool {
	leader := n.Leader()
	if leader == 0 {
		return false
	}
	v, voters := n.View(leader), n.Node(leader).Node().Status().Voters
	for _, j := range n.Nodes() {
		node, process := v.Node(n.ID(j)), n.Node(j).Node()
		if process == nil || node == nil || node.State != placement.NodeAlive || node.Incarnation != process.Status().Incarnation || !node.Inventoried {
			return false
		}
		if !slices.Equal(process.Status().Voters, voters) { // the leader may have a change that is not committed
			return false
		}
	}
	if len(voters) < 3 || slices.Contains(voters, "") { // a removed node loses its vote a moment later
		return false
	}
	safe := true
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		elsewhere := slices.ContainsFunc(c.Holders, func(h placement.Holder) bool { return h.Node != n.ID(i) && v.Live(c, &h) })
		safe = safe && (elsewhere || !c.EverReady)
		return safe
	})
	return safe
}

func (n *nemesis) pause() fault {
	i := n.victim()
	if i == 0 || !n.Running(i) {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 20*time.Second)
	n.logf("pause %d for %v", i, d)
	n.Pause(i)
	return n.lasting(i, d, func() {
		n.Resume(i)
		n.revive(i)
	})
}

func (n *nemesis) stallDisk() fault {
	i := n.victim()
	if i == 0 || !n.Running(i) {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 25*time.Second)
	n.logf("disk of %d hangs for %v", i, d)
	n.StallDisk(i)
	return n.lasting(i, d, func() {
		n.MendDisk(i)
		n.revive(i)
	})
}

// revive restarts a node that has stopped because its disk hung. A node that is about to
// stop has waited for the disk, so it stops as soon as the disk works again.
func (n *nemesis) revive(i int) {
	n.Advance(time.Second)
	if n.Running(i) {
		return
	}
	err := n.Ended(i)
	n.logf("node %d had stopped: %v", i, err)
	if err == nil || !strings.Contains(err.Error(), "no answer from the disk") {
		n.t.Errorf("node %d stopped after its disk had hung, with an unexpected error: %v", i, err)
	}
	n.Restart(i)
}

func (n *nemesis) partition() fault {
	if n.cuts() {
		return fault{}
	}
	nodes := n.Nodes()
	n.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	a := 1 + n.rng.IntN(len(nodes)-1)
	b := a + n.rng.IntN(len(nodes)-a)
	d := n.between(time.Second, 60*time.Second)
	n.logf("partition %v %v %v for %v", nodes[:a], nodes[a:b], nodes[b:], d)
	n.Partition(nodes[:a], nodes[a:b])
	return n.lasting(0, d, n.Heal)
}

func (n *nemesis) isolate() fault {
	leader := n.Leader()
	if n.cuts() || leader == 0 {
		return fault{}
	}
	d := n.between(time.Second, 30*time.Second)
	n.logf("isolate leader %d for %v", leader, d)
	n.Partition([]int{leader})
	return n.lasting(0, d, n.Heal)
}

func (n *nemesis) oneWay() fault {
	if n.cuts() {
		return fault{}
	}
	from, d := 1+n.rng.IntN(n.Len()), n.between(time.Second, 30*time.Second)
	var to []int
	for _, j := range n.Nodes() {
		if j != from && n.rng.IntN(3) > 0 {
			to = append(to, j)
			if n.rng.IntN(2) == 0 {
				n.CutOneWay(from, j)
			} else {
				n.CutOneWay(j, from)
			}
		}
	}
	n.logf("one-way cuts between %d and %v for %v", from, to, d)
	return n.lasting(0, d, n.Heal)
}

// hiccup stalls all connections for a moment, as packet loss does.
func (n *nemesis) hiccup() fault {
	if n.cuts() {
		return fault{}
	}
	d := n.between(50*time.Millisecond, 1500*time.Millisecond)
	n.logf("everything stalls for %v", d)
	groups := make([][]int, n.Len())
	for k := range groups {
		groups[k] = []int{k + 1}
	}
	n.Partition(groups...)
	n.Advance(d)
	n.Heal()
	return n.lasting(0, 0, func() {})
}

// links calls do with each pair of nodes.
func (n *nemesis) links(do func(i, j int)) {
	for _, i := range n.Nodes() {
		for j := 1; j < i; j++ {
			do(i, j)
		}
	}
}

func (n *nemesis) slow() fault {
	most, d := n.between(2*time.Millisecond, 400*time.Millisecond), n.between(time.Second, 60*time.Second)
	n.logf("links take up to %v for %v", most, d)
	n.links(func(i, j int) { n.Delay(i, j, n.between(time.Millisecond, most)) })
	return n.lasting(0, d, func() { n.links(func(i, j int) { n.Delay(i, j, 2*time.Millisecond) }) })
}

func (n *nemesis) loss() fault {
	chance, d := n.rng.Float64()*0.6, n.between(time.Second, 60*time.Second)
	n.logf("%.0f %% of the packets are lost for %v", 100*chance, d)
	n.links(func(i, j int) { n.Loss(i, j, chance) })
	return n.lasting(0, d, func() { n.links(func(i, j int) { n.Loss(i, j, 0) }) })
}

// throttle limits the bandwidth of a node.
func (n *nemesis) throttle() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	kbits, d := 200+n.rng.IntN(5000), n.between(time.Second, 60*time.Second)
	n.logf("the links of %d carry %d kbit/s for %v", i, kbits, d)
	n.Throttle(i, kbits*1000)
	return n.lasting(i, d, func() { n.Throttle(i, 0) })
}

// skew sets a clock wrong permanently.
func (n *nemesis) skew() fault {
	i, by := 1+n.rng.IntN(n.Len()), n.between(-5*time.Hour, 5*time.Hour)
	n.logf("clock of %d is off by %v", i, by)
	n.Skew(i, by)
	return n.lasting(0, 0, func() {})
}

func (n *nemesis) transfer() fault {
	leader := n.Leader()
	if leader == 0 {
		return fault{}
	}
	ctx, cancel := context.WithTimeout(n.t.Context(), 5*time.Second)
	defer cancel()
	err := n.Node(leader).Node().Transfer(ctx, "", "nemesis")
	n.logf("leader %d transfers its leadership: %v", leader, err)
	return n.lasting(0, 0, func() {})
}

// No combination of faults breaks an invariant: nodes killed, stopped, paused or cut off,
// disks that hang or are lost, slow and lossy links, wrong clocks, and changing addresses; meanwhile
// workers are replaced, killed, paused and cut off.
// When the faults end, the cluster recovers automatically, has all acknowledged writes with the
// same content on every node, and becomes idle. Use -nemesis.seeds=N to run more seeds, starting
// with -nemesis.seed. A seed repeats the schedule of faults, but not the exact run.
func TestNemesis(t *testing.T) {
	for seed := *nemesisSeed; seed < *nemesisSeed+cmp.Or(*nemesisSeeds, sweep.Seeds(1, 6)); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runNemesis(t, seed, 30) })
		})
	}
}

// runNemesis causes a number of faults of the given kinds, or of kinds that the seed draws.
func runNemesis(t *testing.T, seed int64, steps int, kinds ...string) {
	rng := rand.New(rand.NewPCG(uint64(seed), 7))
	opts := testcluster.Options{Nodes: []int{3, 3, 4, 5, 5}[rng.IntN(5)], Seed: seed, Replicated: func(cfg *placement.Config) {
		cfg.Cooldown, cfg.RepairDelay = time.Minute, 10*time.Second
	}}
	if rng.IntN(2) == 0 {
		opts.Zones = []string{"a", "b", "c"}
	}
	n := &nemesis{t: t, rng: rng, count: map[string]int{}, nonVoters: map[int]bool{}}
	if n.kinds = kinds; kinds == nil {
		n.swarm()
	}
	opts.Config = func(i int, cfg *agent.Config) {
		n.configure(i, cfg)
		cfg.NonVoter = n.nonVoters[i]
	}
	n.Cluster, n.began = testcluster.Start(t, opts), time.Now()
	n.logf("seed %d: %d nodes, zones %v, faults %v", seed, opts.Nodes, opts.Zones, n.kinds)
	l := startLoad(t, n.Cluster, seed, 3, 0)
	workers := n.startWorkers(seed)
	for range steps {
		n.step()
		workers.step()
	}
	n.endAll()
	n.WaitFor("the operator readmits the wiped nodes", 20*time.Minute, n.Readmit)
	n.logf("all faults have ended: %v", n.count)
	workers.end()
	n.Advance(10 * time.Second)
	l.stop()
	n.logf("%v", l)
	n.Settle()
	l.check(n.Cluster)
	n.awaitIdle()
	n.logf("the cluster is idle")
}

// awaitIdle waits until there has been no decision for three minutes. Balance may have to
// move a chain several times, and pauses for the cooldown of one minute in between.
func (n *nemesis) awaitIdle() {
	n.t.Helper()
	decided := placement.Revision(0)
	n.WaitFor("the cluster still makes decisions after all faults have ended", 20*time.Minute, func() bool {
		before := decided
		if decided = n.View(n.WaitLeader()).Decided(); decided == before {
			return true
		}
		n.Advance(3 * time.Minute)
		return false
	})
	n.Settle()
}
