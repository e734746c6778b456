package proxy_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testhook"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
	"github.com/holdfast-cluster/holdfast/worker"
)

// Addresses and tokens of a world.
const (
	serverAddress = "10.0.0.1:7401"
	proxyAddress  = "10.0.0.2:80"
	adminToken    = "admin-0123456789abcdef0123456789"
	workerToken   = "worker-0123456789abcdef012345678"
)

// world is a real server, real workers of the pool p and a proxy, on a simulated network in a bubble.
type world struct {
	*testing.T
	net    *simnet.Net
	admin  *client.Client
	caller *http.Client
	stop   context.CancelFunc // of the proxy
	ended  chan struct{}      // closed when its Run has returned

	probes http.Handler // of the proxy

	workers   int
	firstUses atomic.Int64                  // POSTs of the proxy to the server
	hearing   atomic.Pointer[chan struct{}] // see holdWatch
}

func inWorld(t *testing.T, test func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, net: simnet.New(1)}
		t.Cleanup(func() { w.net.Close() })
		tokens := filepath.Join(t.TempDir(), "tokens")
		w.must(os.WriteFile(tokens, fmt.Appendf(nil, "- {name: a, sha256: %x, role: admin}\n- {name: w, sha256: %x, role: worker, pool: p}\n",
			sha256.Sum256([]byte(adminToken)), sha256.Sum256([]byte(workerToken))), 0o600))
		host := w.net.Host("server", "10.0.0.1")
		cfg := agent.Config{
			Node: "n1", DataDir: t.TempDir(), BootstrapExpect: 1, Listen: "10.0.0.1:7400", HTTP: serverAddress, Insecure: true,
			AuthFile: tokens, ServiceAddr: "10.0.0.1:80", Own: own, Logger: slog.New(slog.DiscardHandler),
			Testing: testhook.Hooks{
				Network: host, Telemetry: telemetry.Unknown,
				Capabilities: func() placement.Capabilities { return nil },
				Volume:       func() (int64, int64, error) { return 1 << 40, 1 << 40, nil },
			},
		}
		var node *agent.Agent
		view := func() *fsm.View { return node.Node().View() }
		cfg.Testing.OnApply = invariant.AuditTest(t).Observer(cfg.Node, view, nil)
		node, err := agent.New(cfg)
		w.must(err)
		var running sync.WaitGroup
		running.Go(func() { node.Run(context.Background()) })
		t.Cleanup(func() { node.Kill(); running.Wait() })
		<-node.Ready()
		w.serve(host, cfg.ServiceAddr, &service{name: "n1", owned: node.Owned})
		outside := w.transport(w.net.Host("caller", "10.0.0.9"))
		w.admin, w.caller = w.client(outside, adminToken), &http.Client{Transport: outside}
		test(w)
	})
}

func own(ctx context.Context, o worker.Ownership) error {
	select {
	case <-o.Yield:
	case <-ctx.Done():
	}
	return nil
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) pass(d time.Duration) { time.Sleep(d) }

func (w *world) transport(host transport.Network) *http.Transport {
	tr := &http.Transport{DisableCompression: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		return host.Dial(ctx, address)
	}}
	w.Cleanup(tr.CloseIdleConnections)
	return tr
}

func (w *world) client(over http.RoundTripper, token string) *client.Client {
	c, err := client.New([]string{serverAddress}, client.WithToken(token), client.WithHTTPClient(&http.Client{Transport: over}))
	w.must(err)
	return c
}

func (w *world) serve(host transport.Network, address string, h http.Handler) *http.Server {
	listener, err := host.Listen(address)
	w.must(err)
	server := &http.Server{Handler: h, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	go server.Serve(listener)
	w.Cleanup(func() { server.Close() })
	return server
}

// pool creates the pool, as soon as its name is free.
func (w *world) pool(put api.PoolPut) {
	w.Helper()
	_, err := w.admin.PutPool(w.Context(), "p", put)
	for range 20 {
		if err != nil {
			w.pass(500 * time.Millisecond)
			_, err = w.admin.PutPool(w.Context(), "p", put)
		}
	}
	w.must(err)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// proxy starts the proxy. For a pool, it has only the token of a worker.
func (w *world) proxy(key string, cfg proxy.Config) {
	w.Helper()
	host, token := w.net.Host("proxy", "10.0.0.2"), workerToken
	if cfg.Pool == "" {
		token = adminToken
	}
	tr := w.transport(host)
	var err error
	cfg.Key, err = proxy.ParseKey(key)
	w.must(err)
	cfg.Wait = 10 * time.Second
	cfg.Dial = tr.DialContext
	cfg.Logger = slog.New(slog.NewTextHandler(w.Output(), nil))
	cfg.BodyMax = cmp.Or(cfg.BodyMax, 1000)
	cfg.Memory = cmp.Or(cfg.Memory, 64<<20)
	p, err := proxy.Open(w.Context(), w.client(roundTripper(func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodPost {
			w.firstUses.Add(1)
		}
		resp, err := tr.RoundTrip(r)
		if again := w.hearing.Load(); again != nil && r.URL.Query().Has("since") {
			<-*again
		}
		return resp, err
	}), token), cfg)
	w.must(err)
	w.probes = p.Admin()
	listener, err := host.Listen(proxyAddress)
	w.must(err)
	ctx, stop := context.WithCancel(w.Context())
	w.stop, w.ended = stop, make(chan struct{})
	go func() {
		defer close(w.ended)
		defer p.Close()
		if err := p.Run(ctx, listener, w.Context().Done()); err != nil {
			w.Error(err)
		}
	}()
	w.Cleanup(func() { <-w.ended })
}

// holdWatch delays the answers to the proxy's watch until release is called.
func (w *world) holdWatch() (release func()) {
	again := make(chan struct{})
	w.hearing.Store(&again)
	release = sync.OnceFunc(func() { close(again) })
	w.Cleanup(release)
	return release
}

// service refuses what it does not own with a plain 421. It answers with its name, unless then is set.
type service struct {
	name      string
	owned     func(placement.ChainID) (uint64, bool)
	then      http.HandlerFunc
	processed atomic.Int64

	host   transport.Network
	server *http.Server
	stop   func() // hands all over, and waits for that
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token, ok := s.owned(placement.ChainID(r.Header.Get(api.HeaderChain)))
	if !ok || strconv.FormatUint(token, 10) != r.Header.Get(api.HeaderOwnerToken) {
		w.WriteHeader(http.StatusMisdirectedRequest)
		return
	}
	s.processed.Add(1)
	if s.then != nil {
		s.then(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s %s %s %d", s.name, r.Header.Get(api.HeaderChain), r.Header.Get(api.HeaderKey), len(body))
}

// worker starts the next worker, w1 first, and lets it get its share.
func (w *world) worker(then http.HandlerFunc, change ...func(*worker.Config)) *service {
	w.Helper()
	w.workers++
	s, ip := &service{name: fmt.Sprint("w", w.workers), then: then}, fmt.Sprint("10.0.1.", w.workers)
	host := w.net.Host(s.name, ip)
	s.host = host
	cfg := worker.Config{
		Servers: []string{serverAddress}, Pool: "p", Token: workerToken, Name: s.name, Address: ip + ":80", Own: own,
		HTTPClient: &http.Client{Transport: w.transport(host)}, Logger: slog.New(slog.DiscardHandler),
	}
	began := time.Now()
	cfg.Awake = func() time.Duration { return time.Since(began) + time.Hour }
	for _, f := range change {
		f(&cfg)
	}
	process, err := worker.New(cfg)
	w.must(err)
	s.owned, s.server = process.Owned, w.serve(host, ip+":80", s)
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { process.Run(ctx) })
	s.stop = func() { stop(); running.Wait() }
	w.Cleanup(func() { process.Abort(); s.stop() })
	w.pass(2 * time.Second)
	return s
}

// open sends a request to the proxy. headers are pairs of name and value.
func (w *world) open(method, path string, body io.Reader, headers ...string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(w.Context(), method, "http://"+proxyAddress+path, body)
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(headers); i += 2 {
		if r.Header[headers[i]] = append(r.Header[headers[i]], headers[i+1]); headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	return w.caller.Do(r)
}

// ask returns the status and the text of an answer. A body is sent in chunks.
func (w *world) ask(method, path, body string, headers ...string) string {
	var content io.Reader
	if body != "" {
		content = io.MultiReader(strings.NewReader(body))
	}
	return w.read(w.open(method, path, content, headers...))
}

func (w *world) read(resp *http.Response, err error) string {
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	if (resp.StatusCode == http.StatusServiceUnavailable) != (resp.Header.Get("Retry-After") != "") {
		w.Errorf("status %d has Retry-After %q", resp.StatusCode, resp.Header.Get("Retry-After"))
	}
	return fmt.Sprintf("%d %s", resp.StatusCode, text)
}

// later is ask in the background.
func (w *world) later(method, path, body string) <-chan string {
	answer := make(chan string, 1)
	go func() { answer <- w.ask(method, path, body) }()
	return answer
}

func (w *world) want(got, want string) {
	w.Helper()
	if !strings.HasPrefix(got, want) {
		w.Errorf("got %q, want %q", got, want)
	}
}

// within checks how long f takes.
func (w *world) within(limit time.Duration, f func()) {
	w.Helper()
	began := time.Now()
	if f(); time.Since(began) > limit {
		w.Errorf("it took %v, want at most %v", time.Since(began), limit)
	}
}
