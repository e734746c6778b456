//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// firstPort is random, so that two checkouts can be tested on one machine at once. A run needs some
// thousand ports, which must stay below the range from which Linux takes the local ports of connections.
var firstPort = 10_000 + rand.IntN(15_000)

// usedPorts makes each cluster of a test run use its own ports.
var usedPorts atomic.Int32

// machines is a cluster of real processes on this machine. Its nodes are numbered from 1. Different
// nodes may be started and stopped concurrently.
type machines struct {
	t     *testing.T
	bin   string
	dir   string
	base  int
	count int
	extra []string
	newer []string // flags for the nodes that run this build
	// founder is a node that starts a new cluster without looking for one; 0 = none.
	founder int
	bins    map[int]string // binaries of nodes that run another build
	tls     *security      // nil = no TLS and no tokens
	zones   []string       // of the nodes, in order; nil = none
	network *network       // nil = the nodes share the loopback interface
	places  []int          // see place; nil = in order

	expect int              // how many nodes bootstrap the cluster; 0 = as many as can
	own    map[int][]string // flags of single nodes
	// ownSeeds means that only those flags have --join.
	ownSeeds bool

	group     *procs.Group
	running   *sync.Map    // the *procs.Process of each node
	web       *http.Client // see retrying
	mayDiffer bool         // the test makes replicas differ
}

func binary(t *testing.T) string {
	t.Helper()
	bin := os.Getenv("HOLDFAST_BIN")
	if bin == "" {
		t.Fatal("HOLDFAST_BIN is not set: run `make e2e`")
	}
	return bin
}

// ports reserves the ports of n nodes. HOLDFAST_E2E_PORT sets the first port.
func ports(n int) int {
	first, err := strconv.Atoi(os.Getenv("HOLDFAST_E2E_PORT"))
	if err != nil {
		first = firstPort
	}
	for {
		base := first + int(usedPorts.Add(int32(2*n))) - 2*n
		if free(base, 2*n) {
			return base
		}
	}
}

// free reports whether nothing listens on any of count ports.
func free(first, count int) bool {
	for port := first; port < first+count; port++ {
		ln, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			return false
		}
		ln.Close()
	}
	return true
}

// boot starts count nodes and waits until they are ready and have a leader.
func boot(t *testing.T, count int, extra ...string) *machines {
	t.Helper()
	return bootIn(t, t.TempDir(), count, extra...)
}

// bootIn is boot in an existing directory.
func bootIn(t *testing.T, dir string, count int, extra ...string) *machines {
	t.Helper()
	m := prepare(t, dir, count, extra...)
	m.startAll()
	return m
}

// prepare returns a cluster whose nodes have not been started.
func prepare(t *testing.T, dir string, count int, extra ...string) *machines {
	t.Helper()
	m := &machines{t: t, bin: binary(t), dir: dir, base: ports(count + 2), count: count, extra: extra}
	t.Cleanup(m.awaitSupervisors)
	m.group = procs.NewGroup(t)
	m.running = new(sync.Map)
	m.web = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8, IdleConnTimeout: 5 * time.Second}}
	t.Cleanup(m.web.CloseIdleConnections)
	return m
}

// bootVoters is boot for nodes that all vote, in a network; nil = on the loopback interface.
func bootVoters(t *testing.T, count int, w *network) *machines {
	t.Helper()
	m := prepare(t, t.TempDir(), count, "--insecure")
	m.network = w
	m.expect = count
	m.startAll()
	return m
}

// startAll starts all nodes and waits until they are ready and have a leader.
func (m *machines) startAll() {
	m.t.Helper()
	for i := 1; i <= m.count; i++ {
		m.start(i)
	}
	m.awaitReady()
}

// awaitReady waits until all nodes have replayed their logs and know a leader.
func (m *machines) awaitReady() {
	m.t.Helper()
	for _, i := range m.all() {
		c := m.client(i)
		m.eventually(time.Minute, fmt.Sprintf("n%d is ready", i), func() error { return c.Ready(m.t.Context(), true) })
	}
}

func (m *machines) all() []int {
	var list []int
	for i := 1; i <= m.count; i++ {
		list = append(list, i)
	}
	return list
}

// place returns which of the addresses on the loopback interface node i has.
func (m *machines) place(i int) int {
	if i < 1 || i > len(m.places) {
		return i - 1
	}
	return m.places[i-1]
}

// node returns the address of node i for other nodes.
func (m *machines) node(i int) string {
	if m.network != nil {
		return m.network.hostPort(i, 7400)
	}
	return fmt.Sprintf("127.0.0.1:%d", m.base+2*m.place(i))
}

// http returns the address of node i's API.
func (m *machines) http(i int) string {
	if m.network != nil {
		return m.network.hostPort(i, 7401)
	}
	return fmt.Sprintf("127.0.0.1:%d", m.base+2*m.place(i)+1)
}

func (m *machines) data(i int) string { return filepath.Join(m.dir, fmt.Sprintf("n%d", i)) }
func (m *machines) log(i int) string  { return m.data(i) + ".log" }

// start starts node i with its existing data.
func (m *machines) start(i int) {
	m.t.Helper()
	m.startAs(i, procs.Spec{Cmd: m.command(i)})
}

// startAs starts a process as node i.
func (m *machines) startAs(i int, spec procs.Spec) {
	m.t.Helper()
	spec.Log = m.log(i)
	spec.MayDiffer = m.mayDiffer
	m.running.Store(i, m.group.Start(spec))
}

// process returns the process of node i, or nil if the test has not started it, or has seen it end.
func (m *machines) process(i int) *procs.Process {
	value, _ := m.running.Load(i)
	p, _ := value.(*procs.Process)
	return p
}

// processNumber tells the processes of node i apart. It returns 0 if none runs.
func (m *machines) processNumber(i int) int {
	if p := m.process(i); p != nil {
		return p.Number
	}
	return 0
}

// command returns the command that runs node i.
func (m *machines) command(i int) *exec.Cmd {
	m.t.Helper()
	args := []string{"agent", "--node-id", fmt.Sprintf("n%d", i), "--data-dir", m.data(i), "--listen", m.node(i), "--http", m.http(i), "--profile", "local"}
	expect := 1
	if m.count >= 3 {
		expect = 3
	}
	if m.count >= 5 {
		expect = 5
	}
	if m.expect != 0 {
		expect = m.expect
	}
	if i <= expect {
		args = append(args, "--bootstrap-expect", strconv.Itoa(expect))
	}
	for j := 1; j <= expect; j++ {
		if j != i && i != m.founder && !m.ownSeeds {
			args = append(args, "--join", m.node(j))
		}
	}
	if m.zones != nil {
		args = append(args, "--zone", m.zones[i-1])
	}
	if m.bins[i] == "" {
		args = append(args, m.newer...)
	}
	args = append(args, m.own[i]...)
	args = append(args, m.tls.flags(i)...)
	bin := cmp.Or(m.bins[i], m.bin)
	return procs.Command(m.network.namespace(i), slices.Concat([]string{bin}, args, m.extra)...)
}

// kill sends SIGKILL and waits until the process has ended.
func (m *machines) kill(i int) {
	if p := m.process(i); p != nil {
		m.running.Delete(i)
		p.Kill()
	}
}

// terminate sends SIGTERM, as a supervisor does. The process must end without an error.
func (m *machines) terminate(i int) {
	m.t.Helper()
	p := m.process(i)
	m.eventually(time.Minute, fmt.Sprintf("n%d handles signals", i), func() error {
		if p.Output() == "" {
			return errors.New("it has logged nothing yet")
		}
		return nil
	})
	m.terminateNow(i)
}

// terminateNow is terminate for a process that is known to handle signals, even if it has logged nothing.
func (m *machines) terminateNow(i int) {
	m.t.Helper()
	p := m.process(i)
	m.running.Delete(i)
	p.Stop(syscall.SIGTERM)
}

// ends waits until node i has stopped itself, and returns what its process has logged.
func (m *machines) ends(i int) string {
	m.t.Helper()
	p := m.process(i)
	m.running.Delete(i)
	_ = p.Wait(2 * time.Minute)
	return p.Output()
}

// awaitSupervisors waits until no supervisor of a --service runs. One outlives its killed agent,
// to record in the data directory that the program has ended. It may not have its lock yet.
func (m *machines) awaitSupervisors() {
	m.t.Helper()
	supervises := func(cmdline string) bool {
		args, _ := os.ReadFile(cmdline) // the process may have ended
		return strings.Contains(string(args), "\x00supervise\x00--\x00"+m.dir+"/")
	}
	for began := time.Now(); time.Since(began) < time.Minute; <-time.After(10 * time.Millisecond) {
		if all, _ := filepath.Glob("/proc/[0-9]*/cmdline"); !slices.ContainsFunc(all, supervises) {
			return
		}
	}
	m.t.Error("a supervisor has not ended")
}

// client returns a client for node i only.
func (m *machines) client(i int) *client.Client { return m.clients(i) }

// clients returns a client that tries the given nodes in order.
func (m *machines) clients(nodes ...int) *client.Client {
	m.t.Helper()
	var addrs []string
	for _, i := range nodes {
		addrs = append(addrs, m.tls.scheme()+"://"+m.http(i))
	}
	c, err := client.New(addrs, m.tls.options()...)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(c.Close)
	return c
}

// retrying is like clients, but repeats requests for the given time. All such clients share their connections.
func (m *machines) retrying(retry time.Duration, nodes ...int) *client.Client {
	var addrs []string
	for _, i := range nodes {
		addrs = append(addrs, "http://"+m.http(i))
	}
	c, err := client.New(addrs, client.WithRetry(retry), client.WithHTTPClient(m.web))
	if err != nil {
		panic(err) // all addresses are valid
	}
	return c
}

// alive returns the running nodes.
func (m *machines) alive() []int {
	var list []int
	for i := 1; i <= m.count; i++ {
		if m.process(i) != nil {
			list = append(list, i)
		}
	}
	return list
}

// any returns a client for all running nodes.
func (m *machines) any() *client.Client { return m.clients(m.alive()...) }

// leader returns the number of the leader.
func (m *machines) leader() int {
	m.t.Helper()
	leader := 0
	m.eventually(30*time.Second, "a leader is known", func() error {
		s, err := m.any().Status(m.t.Context())
		if err != nil {
			return err
		}
		if s.Leader == nil {
			return fmt.Errorf("status names no leader")
		}
		_, err = fmt.Sscanf(s.Leader.Node, "n%d", &leader)
		if err == nil && m.process(leader) == nil {
			err = fmt.Errorf("the leader is said to be n%d, which is dead", leader)
		}
		return err
	})
	return leader
}

// leads returns the leader of the newest term that any node reports, or 0.
func (m *machines) leads(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	var leader int
	var term uint64
	for i := 1; i <= m.count; i++ {
		all.Go(func() {
			s, err := m.retrying(0, i).Status(ctx)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && s.Leader != nil && s.Term > term {
				term = s.Term
				_, _ = fmt.Sscanf(s.Leader.Node, "n%d", &leader)
			}
		})
	}
	all.Wait()
	return leader
}

// eventually repeats a check until it succeeds, and fails the test after limit. Limits are
// generous, since these tests do not measure speed.
func (m *machines) eventually(limit time.Duration, what string, check func() error) time.Duration {
	m.t.Helper()
	began := time.Now()
	for {
		err := check()
		took := time.Since(began)
		if err == nil {
			return took
		}
		if took > limit {
			m.t.Fatalf("%s: not within %v: %v", what, limit, err)
		}
		select {
		case <-m.t.Context().Done():
			m.t.Fatalf("%s: %v", what, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// file is content with its hash.
type file struct {
	id   string
	data []byte
	sha  string
}

func newFile(id string, size int, seed uint64) file {
	rng := rand.New(rand.NewPCG(seed, 1))
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(rng.Uint32())
	}
	sum := sha256.Sum256(data)
	return file{id, data, hex.EncodeToString(sum[:])}
}

// put creates the chain with its desired number of copies and uploads the file.
func (m *machines) put(c *client.Client, f file, desired int) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	if _, err := c.PutChain(ctx, f.id, api.Spec{Desired: &desired}); err != nil {
		m.t.Fatalf("create chain %s: %v", f.id, err)
	}
	m.eventually(time.Minute, "the content of "+f.id+" is accepted", func() error {
		put, err := c.PutContent(ctx, f.id, bytes.NewReader(f.data), int64(len(f.data)))
		if err == nil && put.SHA256 != f.sha {
			m.t.Fatalf("content of %s: stored sha256 %s, sent %s", f.id, put.SHA256, f.sha)
		}
		return err
	})
}

// readable checks that node i serves the file unchanged.
func (m *machines) readable(i int, f file) error {
	content, err := m.client(i).Content(m.t.Context(), f.id)
	if err != nil {
		return fmt.Errorf("read %s through n%d: %w", f.id, i, err)
	}
	defer content.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, content); err != nil {
		return fmt.Errorf("read %s through n%d: %w", f.id, i, err)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != f.sha {
		m.t.Fatalf("read %s through n%d: sha256 %s, written %s", f.id, i, got, f.sha)
	}
	return nil
}

// healthy checks that every chain has its desired live copies and no open move.
func (m *machines) healthy() error {
	for c, err := range m.any().AllChains(m.t.Context(), "") {
		if err != nil {
			return err
		}
		if c.Health != "healthy" || len(c.Moves) > 0 {
			return fmt.Errorf("chain %s is %s with %d open moves: %+v", c.ID, c.Health, len(c.Moves), c.Holders)
		}
	}
	return nil
}

func nodeID(i int) string { return "n" + strconv.Itoa(i) }
