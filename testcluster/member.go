package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/testhook"
	"github.com/holdfast-cluster/holdfast/placement"
)

// member is the simulated machine of one node. Its disk and address survive restarts of the node's process.
type member struct {
	number          int
	name            string
	clientHost      string // name of the simulated host from which test clients connect to this node
	dir             string
	zone            string
	rack            string
	bootstrapExpect int // its BootstrapExpect; 0 = it is not a bootstrap server, and joins

	address     atomic.Int32 // see Cluster.Address
	usesHTTPS   atomic.Bool  // its API uses TLS
	hasAdapter  atomic.Bool  // its process has an adapter
	volumeBytes atomic.Int64 // see Cluster.ResizeVolume

	smallMTU atomic.Bool // its link drops long messages; see Cluster.FlawLink

	hasExternalRunner bool // the test runs its external runner and reports its inventory
	usesBuiltins      bool // it has the built-in store and the default scorer
	nonVoter          bool // RandomFaults has restarted the node as a non-voter

	disk   disk
	clock  skewedClock
	paused bool // guarded by Cluster.mu

	mu          sync.Mutex
	lastProcess *process // the current or last process; nil before the first
}

// process is one run of an agent.
type process struct {
	agent        *agent.Agent
	host         *Host // nil without a service
	cancel       context.CancelFunc
	runReturned  atomic.Bool   // Run has returned
	done         chan struct{} // closed when Run has returned, err is set, and the service has ended
	err          error
	exitExpected bool // the test stopped the process, or has already noticed its exit
}

// isEnding reports whether the node has failed or ended. Its service may still run.
func (p *process) isEnding() bool {
	node := p.agent.Node()
	return p.runReturned.Load() || (node != nil && node.Failed().Err() != nil)
}

// newMember adds a machine without starting a process.
func (c *Cluster) newMember() *member {
	address := c.Len() + 1
	if c.memberAt(address) != nil {
		address = c.unusedAddress()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	i := len(c.members) + 1
	m := &member{number: i, name: fmt.Sprintf("n%d", i), clientHost: fmt.Sprintf("c%d", i)}
	m.dir = filepath.Join(c.rootDir, m.name)
	if len(c.opts.Zones) > 0 {
		m.zone = c.opts.Zones[(i-1)%len(c.opts.Zones)]
	}
	if len(c.opts.Racks) > 0 {
		m.rack = c.opts.Racks[(i-1)/max(len(c.opts.Zones), 1)%len(c.opts.Racks)]
	}
	if n := bootstrapExpect(c.opts.Nodes - c.opts.NonVoters); i <= n {
		m.bootstrapExpect = n
	}
	m.address.Store(int32(address))
	c.net.Host(m.name, m.ip())
	c.net.Host(m.clientHost, clientIP(i))
	for _, other := range c.members {
		delay := 500*time.Microsecond + time.Duration(c.rng.Int64N(int64(2*time.Millisecond)))
		c.net.Delay(m.name, other.name, delay)
	}
	c.members = append(c.members, m)
	return m
}

// agentConfig returns the configuration for the member's next process.
func (c *Cluster) agentConfig(m *member) agent.Config {
	cfg := agent.Config{
		Node: m.name, DataDir: m.dir, Cluster: "test", BootstrapExpect: m.bootstrapExpect,
		NonVoter: m.number > c.opts.Nodes-c.opts.NonVoters && m.number <= c.opts.Nodes,
		Listen:   m.ip() + nodePort, HTTP: m.ip() + httpPort,
		Insecure: true, // safe on a simulated network
		Zone:     m.zone, Rack: m.rack, Resources: maps.Clone(c.opts.Resources), Logger: c.logs.logger(m.name),
		Testing: testhook.Hooks{
			Network: c.net.Host(m.name, m.ip()),
			Volume: func() (freeBytes, totalBytes int64, err error) {
				size := cmp.Or(m.volumeBytes.Load(), volumeBytes)
				return size, size, nil
			},
			Capabilities: func() placement.Capabilities {
				return placement.Capabilities{{Key: placement.CapabilityCores, Number: 8, IsNumber: true}}
			},
			Telemetry: telemetry.Unknown,
		},
	}
	for _, other := range c.allMembers() {
		alone := m.bootstrapExpect == 1 && m.lastAgent() == nil // the first start of the only bootstrap server
		if nodeIP(other.number) != m.ip() && !alone {
			cfg.Join = append(cfg.Join, nodeIP(other.number)+nodePort)
		}
	}
	if c.opts.Config != nil {
		c.opts.Config(m.number, &cfg)
	}
	return cfg
}

// instrumentConfig records on the member which features its configuration uses, and adds the test hooks to that
// configuration.
func (c *Cluster) instrumentConfig(m *member, cfg *agent.Config) {
	m.hasExternalRunner = cfg.ExternalRunner
	m.usesBuiltins = cfg.Runner == nil && !cfg.ExternalRunner && cfg.Adapter == nil && cfg.Scorer == nil
	cfg.NonVoter = cfg.NonVoter || m.nonVoter
	if takes := c.opts.CopyTime; takes > 0 {
		cfg.Testing.WrapRunner = func(r holder.Runner) holder.Runner { return slowRunner{r, takes} }
	}
	m.hasAdapter.Store(cfg.Adapter != nil)
	m.usesHTTPS.Store(cfg.TLSCert != "" || cfg.HTTPTLSCert != "")
	m.setHooks(&cfg.Testing)
	if cfg.Own != nil {
		cfg.Own = c.ownerTracker.Watch(placement.NodeID(m.name), cfg.Own)
	}
}

// setHooks connects a process to the machine's disk and clocks.
func (m *member) setHooks(hooks *testhook.Hooks) {
	m.disk.resume(nil) // a new process starts with a disk that does not hang
	hooks.Elapsed, hooks.Wall, hooks.Awake = m.clock.elapsed, m.clock.wallTime, leaseClock
	userGate := hooks.Gate
	hooks.Gate = func(what string) error {
		if userGate != nil {
			if err := userGate(what); err != nil {
				return err
			}
		}
		return m.disk.delayWrite()
	}
}

// volumeBytes is the simulated size of every node's content volume, all of it free. It is fixed, so that
// tests do not depend on the real disk.
const volumeBytes = 1 << 40

// launch starts a process on a member.
func (c *Cluster) launch(m *member) {
	c.t.Helper()
	cfg := c.agentConfig(m)
	var host *Host
	if c.opts.Service != nil {
		host = c.startService(m, cfg)
		defer close(host.started)
		cfg = host.configAtStart
	}
	c.instrumentConfig(m, &cfg)
	if c.invariants != nil {
		cfg.Testing.OnApply = c.invariants.Observer(m.name, m.view, cfg.Testing.OnApply)
	}
	a, err := agent.New(cfg)
	if err != nil {
		c.t.Fatalf("testcluster: node %s: %v", m.name, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	if host != nil {
		host.agent = a
	}
	p := &process{agent: a, host: host, cancel: cancel, done: make(chan struct{})}
	m.mu.Lock()
	m.lastProcess = p
	m.mu.Unlock()
	go func() { // close, Kill or Stop waits for done
		defer close(p.done)
		p.err = a.Run(ctx)
		p.runReturned.Store(true)
		if host != nil {
			host.stopService(p.err != nil)
		}
	}()
}

// process returns the current or last process, or nil before the first.
func (m *member) process() *process {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastProcess
}

// lastAgent returns the agent of the current or last process, or nil before the first.
func (m *member) lastAgent() *agent.Agent {
	if p := m.process(); p != nil {
		return p.agent
	}
	return nil
}

func (m *member) running() bool {
	p := m.process()
	if p == nil {
		return false
	}
	return !chans.Closed(p.done)
}

// view returns the member's state.
func (m *member) view() *fsm.View {
	if a := m.lastAgent(); a != nil && a.Node() != nil {
		return a.Node().View()
	}
	return fsm.New().View()
}

// expectExit marks the end of a running process as expected, so that checkNodeExit does not fail the test.
// It returns the process.
func (m *member) expectExit() *process {
	p := m.process()
	if m.running() {
		p.exitExpected = true
	}
	return p
}

// kill ends a member's process, if it is running. To others it looks like a crash.
func (c *Cluster) kill(m *member) {
	if !m.running() {
		return
	}
	c.checkScorer()
	p := m.expectExit()
	if p.host != nil {
		defer p.host.powerOff()()
	}
	c.net.Kill(m.name)
	p.agent.Kill()
	m.disk.resume(errPowerOff)
	<-p.done // ignore its error: it only says that the network is gone
	p.cancel()
	c.net.Revive(m.name)
}

// Kill ends node i like kill -9: without leaving or transferring leadership, and with its
// connections reset. Its disk is kept.
func (c *Cluster) Kill(i int) {
	c.t.Helper()
	c.journalf("Kill n%d%s", i, c.leaderSuffix(i))
	m := c.member(i)
	if !m.running() {
		c.t.Fatalf("testcluster: Kill: node %s is not running", m.name)
	}
	c.kill(m)
}

// Stop ends node i gracefully, like SIGTERM, and waits for its end. A leader transfers
// leadership first.
func (c *Cluster) Stop(i int) {
	c.t.Helper()
	c.journalf("Stop n%d%s", i, c.leaderSuffix(i))
	m := c.member(i)
	if !m.running() {
		c.t.Fatalf("testcluster: Stop: node %s is not running", m.name)
	}
	c.checkScorer()
	p := m.expectExit()
	p.cancel()
	<-p.done
	if p.err != nil {
		c.failf("stop node %s: %v", m.name, p.err)
	}
}

// Restart starts a node that is not running, with whatever is on its disk. It does not wait until the node
// is ready.
func (c *Cluster) Restart(i int) {
	c.t.Helper()
	c.journalf("Restart n%d", i)
	m := c.member(i)
	if m.running() {
		c.t.Fatalf("testcluster: Restart: node %s is still running: call Kill or Stop first", m.name)
	}
	c.restart(m)
}

func (c *Cluster) restart(m *member) {
	c.t.Helper()
	c.checkNodeExit(m)
	if m.address.Load() == 0 {
		c.setAddress(m, c.unusedAddress())
	}
	c.launch(m)
}

// Wipe kills node i, if it is running, and deletes its data, as if the machine were
// replaced by one with the same name and address.
func (c *Cluster) Wipe(i int) {
	c.t.Helper()
	c.journalf("Wipe n%d%s", i, c.leaderSuffix(i))
	m := c.member(i)
	c.kill(m)
	if err := errors.Join(os.RemoveAll(m.dir), os.RemoveAll(m.serviceDir())); err != nil {
		c.t.Fatalf("testcluster: Wipe: %v", err)
	}
}

// Readmit lets wiped nodes rejoin. A node that restarts with an empty disk cannot take its id while the state
// still lists copies under that id. So Readmit removes the old node once that is dead, as an operator would.
// It reports whether every running node is a member under its id; pass it to [Cluster.WaitFor].
func (c *Cluster) Readmit() bool {
	c.t.Helper()
	leader, all := c.Leader(), true
	for _, i := range c.Nodes() {
		if leader == 0 || !c.Running(i) {
			continue
		}
		n, running := c.View(leader).Node(c.ID(i)), c.Node(i).Node()
		if n != nil && running != nil && n.Instance == running.Status().Instance {
			continue
		}
		all = false
		if n != nil && running != nil && n.State == placement.NodeDead {
			c.journalf("Readmit: remove the old %s", n.ID)
			ctx, cancel := context.WithTimeout(context.Background(), verifyTimeout)
			_, _ = c.Client(leader).RemoveNode(ctx, string(n.ID),
				api.NodeRemoval{AllowDataLoss: true, Reason: "its disk was replaced"}) // on failure, the next call retries
			cancel()
		}
	}
	return leader != 0 && all
}

// Add starts another node, which joins the cluster, and returns its number. It does not
// wait until the node is a member.
func (c *Cluster) Add() int {
	c.t.Helper()
	if c.Len() == nodesMax {
		c.t.Fatalf("testcluster: Add: there are already %d nodes", nodesMax)
	}
	m := c.newMember()
	c.journalf("Add %s", m.name)
	c.launch(m)
	return m.number
}

// Ended waits until node i ends by itself, and returns the reason. A test fails if a node
// ends by itself and Ended is not called.
func (c *Cluster) Ended(i int) error {
	p := c.member(i).process()
	<-p.done
	p.exitExpected = true
	return p.err
}

// checkUnexpectedExits fails the test if a node or a worker has ended by itself.
func (c *Cluster) checkUnexpectedExits() {
	c.t.Helper()
	for _, m := range c.allMembers() {
		c.checkNodeExit(m)
	}
	c.checkWorkerExits()
}

func (c *Cluster) checkNodeExit(m *member) {
	c.t.Helper()
	if p := m.process(); p != nil && !m.running() && !p.exitExpected {
		p.exitExpected = true
		c.failf("node %s has ended by itself: %v", m.name, p.err)
	}
}

// ResizeVolume sets the size of the content volume of node i, all of which is free. A volume that is
// smaller than the disk reserve is full. 0 restores the usual 1 TiB.
func (c *Cluster) ResizeVolume(i int, totalBytes int64) {
	c.t.Helper()
	c.journalf("ResizeVolume n%d: %d bytes", i, totalBytes)
	c.member(i).volumeBytes.Store(totalBytes)
}
