package testcluster

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Cluster is a cluster in a synctest bubble. Create it with [Start].
type Cluster struct {
	t          testing.TB
	opts       Options
	net        *simnet.Net
	rng        *rand.Rand
	rootDir    string
	logs       *logs
	journal    journal
	invariants *invariant.Audit // nil with NoChecks
	// ownerTracker tracks which service owns each chain, and checks the ownership invariants unless NoChecks
	// is set.
	ownerTracker    *invariant.Services
	closing         chan struct{}
	background      sync.WaitGroup
	lateOwnCalls    atomic.Int64 // calls of Own that were still running when the chain's next owner started
	randomFaultRuns uint64       // calls of RandomFaults
	loggedWarnings  sync.Map     // the formats of the warnings that were logged
	servicePorts    sync.Map     // the set of ports on which services have listened
	scorerPanicked  atomic.Bool  // a panic of the scorer was reported
	failedWait      atomic.Value // a string that describes the wait that timed out
	standstill      *standstillDetector

	leaderAtLastCheck int // the leader at the last call of checkOwners

	mu            sync.Mutex // never held while waiting
	members       []*member
	workers       []*Worker
	partitionSide map[int]int // each node's side of the partition; nil = no partition
	oneWayCuts    [][2]int    // the one-way cuts, as node numbers {from, to}
	transports    []*http.Transport
}

// Start starts a cluster in the test's bubble and waits until it has formed: there is a
// leader, and the state shows every node as alive. The cluster ends with the test.
func Start(t testing.TB, opts Options) *Cluster {
	t.Helper()
	opts.Nodes = cmp.Or(opts.Nodes, 3)
	if opts.Nodes < 1 || opts.Nodes > nodesMax {
		t.Fatalf("testcluster: Nodes: %d is not within 1..%d", opts.Nodes, nodesMax)
	}
	if opts.NonVoters < 0 || opts.NonVoters >= opts.Nodes {
		t.Fatalf("testcluster: NonVoters: %d is not within 0..%d", opts.NonVoters, opts.Nodes-1)
	}
	if opts.CopyTime < 0 {
		t.Fatalf("testcluster: CopyTime: %v is negative", opts.CopyTime)
	}
	c := &Cluster{
		t: t, opts: opts, net: simnet.New(opts.Seed), rng: rand.New(rand.NewPCG(uint64(opts.Seed), 1)),
		rootDir: t.TempDir(), logs: newLogs(opts.FullLogs), closing: make(chan struct{}),
	}
	c.ownerTracker = invariant.NewServices(func(err error) {
		if !opts.NoChecks {
			c.failf("%v", err)
		}
	})
	c.ownerTracker.OnLinger = c.reportLateOwn
	if !opts.NoChecks {
		c.invariants = invariant.NewAudit(func(err error) { c.failf("%v", err) })
	}
	c.standstill = watchStandstill(t.Name())
	c.background.Go(c.runPeriodicChecks)
	t.Cleanup(c.close)
	for range opts.Nodes {
		c.newMember()
	}
	for _, m := range c.allMembers() {
		c.launch(m)
	}
	c.Settle()
	if opts.Replicated != nil {
		c.applyReplicatedConfig()
		c.Settle()
	}
	c.logs.takeWarnings() // discard the warnings that nodes log while they look for each other
	return c
}

// applyReplicatedConfig sets the replicated configuration according to the options.
func (c *Cluster) applyReplicatedConfig() {
	c.t.Helper()
	cfg := placement.DefaultConfig()
	c.opts.Replicated(&cfg)
	node := c.Node(c.WaitLeader()).Node()
	results, err := node.Propose(c.t.Context(), fsm.Op{Actor: "testcluster", Reason: "the test's options", Body: fsm.NewPutConfig(cfg)})
	if err != nil {
		c.t.Fatalf("testcluster: Replicated: %v", err)
	}
	if r := results[0]; !r.OK() {
		c.t.Fatalf("testcluster: Replicated: %s: %s", r.Code, r.Detail)
	}
}

// close stops everything that the cluster has started.
func (c *Cluster) close() {
	defer c.standstill.ended.Store(true)
	c.CheckSame()
	c.checkUnexpectedExits()
	c.checkScorer()
	c.logs.freeze()
	close(c.closing)
	c.background.Wait()
	state := ""
	if c.t.Failed() {
		state = c.describeState()
	}
	for _, w := range c.Workers() {
		w.killIfRunning()
	}
	for _, m := range c.allMembers() {
		c.kill(m)
		m.disk.resume(errPowerOff) // a node that ended by itself may still have hanging writes
	}
	for _, tr := range c.transports {
		tr.CloseIdleConnections()
	}
	c.net.Close()
	time.Sleep(time.Minute) // let the remaining timers of libraries expire
	if c.t.Failed() {
		c.t.Logf("testcluster, with the seed %d:\n%s%s%s", c.opts.Seed, state, &c.journal, c.logs)
		if c.randomFaultRuns > 0 {
			c.t.Logf("to repeat these faults, keep Options.Seed at %d, and run this; the timing differs in each run:\n"+
				"go test -count 10 -failfast -run %s", c.opts.Seed, shell.Word(runPattern(c.t.Name())))
		}
	}
}

// runPeriodicChecks runs the periodic checks until the cluster ends: each term has one leader, no node
// reports differing states, chains find owners, and the scorer has not panicked. It also tells the
// standstill detector that simulated time is passing.
func (c *Cluster) runPeriodicChecks() {
	const every = 200 * time.Millisecond // short enough to see even a brief leader several times
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for seen := newLeaderTerms(); ; {
		select {
		case <-c.closing:
			return
		case <-ticker.C:
		}
		c.standstill.ticks.Add(1)
		c.checkScorer()
		if c.opts.NoChecks {
			continue
		}
		claims := map[string]leaderClaim{}
		for _, m := range c.allMembers() {
			if s, ok := m.status(); ok && s.IsLeader {
				claims[m.name] = leaderClaim{s.ClusterID, s.Term}
			}
		}
		c.invariants.Report(seen.observe(claims))
		c.invariants.Report(c.checkDivergence())
		c.checkOwners()
	}
}

// checkDivergence returns an error if a node reports that the servers' states differ. Either the states do
// differ or the report is false, and both are bugs.
func (c *Cluster) checkDivergence() error {
	for _, m := range c.allMembers() {
		if a := m.lastAgent(); a != nil && a.Node() != nil {
			if found := a.Node().Comparison(); found.Advice != "" {
				return fmt.Errorf("same-state: node %s reports at index %d that states differ: %v, undecided %v", m.name, found.Index, found.Differ, found.Undecided)
			}
		}
	}
	return nil
}

// Len returns the number of nodes, running or not.
func (c *Cluster) Len() int { return len(c.allMembers()) }

// Nodes returns the numbers of all nodes, running or not.
func (c *Cluster) Nodes() []int {
	var all []int
	for _, m := range c.allMembers() {
		all = append(all, m.number)
	}
	return all
}

// Running reports whether node i is running.
func (c *Cluster) Running(i int) bool { return c.member(i).running() }

// ID returns the id of node i.
func (c *Cluster) ID(i int) placement.NodeID { return placement.NodeID(c.member(i).name) }

// Number returns the number of the node with that id.
func (c *Cluster) Number(id placement.NodeID) int {
	c.t.Helper()
	for _, m := range c.allMembers() {
		if m.name == string(id) {
			return m.number
		}
	}
	c.t.Fatalf("testcluster: there is no node %q: the ids are n1 to n%d", id, c.Len())
	return 0
}

// Node returns the agent of node i from its current or last run.
func (c *Cluster) Node(i int) *agent.Agent { return c.member(i).lastAgent() }

// View returns the state of node i, or its last state if it is not running.
func (c *Cluster) View(i int) *fsm.View { return c.member(i).view() }

// Leader returns the running node that believes that it is the leader, or 0. If there are
// several, it returns the one with the highest term.
func (c *Cluster) Leader() int {
	leader, term := 0, uint64(0)
	for _, m := range c.allMembers() {
		if s, ok := m.status(); ok && s.IsLeader && s.Term > term {
			leader, term = m.number, s.Term
		}
	}
	return leader
}

// Decisions returns the decision history, oldest first, of the node that has applied the
// most entries.
func (c *Cluster) Decisions() []placement.Record {
	v := c.newestView()
	all := make([]placement.Record, 0, 64)
	v.Decisions(0, func(r *placement.Record) bool {
		all = append(all, *r)
		return true
	})
	for i, j := 0, len(all)-1; i < j; i, j = i+1, j-1 {
		all[i], all[j] = all[j], all[i]
	}
	return all
}

// newestView returns the view with the highest index.
func (c *Cluster) newestView() *fsm.View {
	newest := fsm.New().View()
	for _, m := range c.allMembers() {
		if v := m.view(); v.Index > newest.Index {
			newest = v
		}
	}
	return newest
}

// allMembers returns all nodes, running or not, in the order of their numbers.
func (c *Cluster) allMembers() []*member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[:len(c.members):len(c.members)]
}

// member returns node i, or fails the test if there is none.
func (c *Cluster) member(i int) *member {
	c.t.Helper()
	all := c.allMembers()
	if i == 0 {
		c.t.Fatalf("testcluster: there is no node 0: nodes are numbered from 1 to %d; "+
			"Leader and Owner return 0 while there is none, unlike WaitLeader and WaitOwner", len(all))
	}
	if i < 1 || i > len(all) {
		c.t.Fatalf("testcluster: there is no node %d: nodes are numbered from 1 to %d", i, len(all))
	}
	return all[i-1]
}

// Connected reports whether two nodes can reach each other: no partition separates them, and neither is
// paused. If your test simulates database servers, let them exchange data only while Connected is true.
func (c *Cluster) Connected(i, j int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.partitionSide[i] == c.partitionSide[j] && !c.members[i-1].paused && !c.members[j-1].paused
}

// Ports of every node.
const (
	nodePort = ":7400"
	httpPort = ":7401"
)

// status returns the status of the node, if it is running.
func (m *member) status() (cluster.Status, bool) {
	a := m.lastAgent()
	if a == nil || a.Node() == nil || !m.running() {
		return cluster.Status{}, false
	}
	return a.Node().Status(), true
}
