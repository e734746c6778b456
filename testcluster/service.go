package testcluster

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/transport"
)

// serviceTimeout is how long a service may take to return after its node has ended.
const serviceTimeout = time.Minute

// Host is a node's machine, as one process of your service sees it; see [Options].Service. When that process has
// ended, its listeners and connections are closed, and it gets no new ones.
type Host struct {
	// Dir is a directory for the service. It outlasts restarts, and [Cluster.Wipe] empties it. What the service
	// writes after [Cluster.Kill], such as in deferred calls, is undone. Faults of the disk do not slow it.
	Dir string
	// IP is the address of the machine. After a restart, it may be another one.
	IP string
	// Config is the node's configuration, with [Options].Config applied. Set its Adapter, Runner, Own, Scorer or
	// ServiceAddr before you call Start.
	Config agent.Config

	configAtStart agent.Config // what Config was at Start
	cluster       *Cluster
	member        *member
	network       transport.Network
	configured    chan struct{} // closed by Start
	started       chan struct{} // closed when agent is set
	agent         *agent.Agent
	cancel        context.CancelFunc
	offline       atomic.Bool   // the process has no network any more
	done          chan struct{} // closed when the service has returned, and err is set
	err           error
}

// Start starts the node with h.Config, and returns it. Call it once. It does not wait until the node is ready.
// The cluster runs and stops the node, so do not call its method Run.
func (h *Host) Start() *agent.Agent {
	if chans.Closed(h.configured) {
		panic("testcluster: Host.Start was called twice")
	}
	h.configAtStart = h.Config
	close(h.configured)
	<-h.started
	if h.agent == nil { // the configuration is invalid, and the test has failed
		runtime.Goexit()
	}
	return h.agent
}

// Listen is like [net.Listen] for "tcp", on the simulated network.
func (h *Host) Listen(network, address string) (net.Listener, error) {
	if err := h.checkNetwork("listen", network); err != nil {
		return nil, err
	}
	listener, err := h.network.Listen(address)
	host, port, _ := net.SplitHostPort(address)
	if err == nil {
		h.cluster.servicePorts.Store(port, true)
	}
	if err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback()) {
		return loopbackListener{listener, h, address}, nil
	}
	return listener, err
}

// Dial is like [net.Dialer.DialContext] for "tcp", on the simulated network. All faults between nodes affect it.
// The id of a node resolves to its present address.
func (h *Host) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := h.checkNetwork("dial", network); err != nil {
		return nil, err
	}
	return h.network.Dial(ctx, address)
}

func (h *Host) checkNetwork(op, network string) error {
	switch {
	case network != "tcp" && network != "tcp4":
		return &net.OpError{Op: op, Net: network, Err: net.UnknownNetworkError(network)}
	case h.offline.Load():
		return &net.OpError{Op: op, Net: network, Err: net.ErrClosed}
	}
	return nil
}

// Client returns a client of the API of this node.
func (h *Host) Client(opts ...client.Option) *client.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := h.checkNetwork("dial", network); err != nil {
			return nil, err
		}
		return h.cluster.dialFrom(ctx, address, func(*member) transport.Network { return h.network })
	}
	opts = append(opts, client.WithHTTPClient(&http.Client{Transport: &http.Transport{DialContext: dial}}))
	api, err := client.New([]string{"http://" + h.IP + httpPort}, opts...)
	if err != nil {
		panic("testcluster: Host.Client: " + err.Error())
	}
	return api
}

// Dial connects a client of the test to a service, at an address such as "n2:8080", or one that the service has
// announced. Like [Cluster.Client], it calls from outside the cluster, so partitions do not affect it.
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	for _, m := range c.allMembers() {
		if host == m.name || host == m.ip() {
			outside := Host{network: c.net.Host(m.clientHost, clientIP(m.number))}
			return outside.Dial(ctx, network, address)
		}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: &net.AddrError{Err: "no node has that address", Addr: address}}
}

func (m *member) serviceDir() string { return m.dir + "-service" }

// startService runs the service of a new process until it has configured its node.
func (c *Cluster) startService(m *member, cfg agent.Config) *Host {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	h := &Host{
		Dir: m.serviceDir(), IP: m.ip(), Config: cfg,
		cluster: c, member: m, network: c.net.Host(m.name, m.ip()), cancel: cancel,
		configured: make(chan struct{}), started: make(chan struct{}),
		done: make(chan struct{}),
	}
	if err := os.MkdirAll(h.Dir, 0o700); err != nil {
		c.t.Fatalf("testcluster: %v", err)
	}
	go func() {
		defer close(h.done)
		h.err = c.opts.Service(ctx, h)
		if h.err != nil && h.agent != nil && ctx.Err() == nil && !h.offline.Load() {
			c.failf("the service of node %s has ended by itself: %v", m.name, h.err)
		}
	}()
	select {
	case <-h.configured:
	case <-h.done:
		c.t.Fatalf("testcluster: the service of node %s has returned before it called Start: %v", m.name, h.err)
	case <-time.After(serviceTimeout):
		cancel()
		c.t.Fatalf("testcluster: the service of node %s has not called Start within %v", m.name, serviceTimeout)
	}
	return h
}

// stopService stops the service once its node has exited, and closes the sockets that the service has left
// open.
func (h *Host) stopService(failed bool) {
	if failed { // a real process would exit at once, so cut the network first
		h.offline.Store(true)
		h.cluster.closeSockets(h.member)
	}
	h.cancel()
	select {
	case <-h.done:
		h.warnIfConfigChanged()
	case <-time.After(serviceTimeout):
		h.cluster.failf("the service of node %s still runs %v after the end of its context", h.member.name, serviceTimeout)
	}
	h.offline.Store(true)
	h.cluster.closeSockets(h.member)
}

// powerOff is called before a process is killed. A goroutine cannot be killed, so the service will still run its
// deferred calls. The returned function undoes what they write.
func (h *Host) powerOff() (undo func()) {
	synctest.Wait() // wait until no goroutine is in the middle of a write
	h.offline.Store(true)
	saved := h.Dir + "-killed"
	err := copyDir(saved, h.Dir)
	return func() {
		if err := errors.Join(err, os.RemoveAll(h.Dir), os.Rename(saved, h.Dir)); err != nil {
			h.cluster.failf("keep the files of the service of node %s: %v", h.member.name, err)
		}
	}
}

// copyDir copies a directory with the permissions of its files.
func copyDir(to, from string) error {
	files := os.DirFS(from)
	if err := os.CopyFS(to, files); err != nil {
		return err
	}
	return fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		return os.Chmod(filepath.Join(to, path), info.Mode())
	})
}
