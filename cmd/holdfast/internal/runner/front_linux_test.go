package runner

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/worker"
)

// Parts of scripts. $server is the test's server.
const (
	serving   = `exec $server 127.0.0.1`
	awaitGo   = `until [ -e go ]; do sleep 0.01; done; `
	tellsPort = `echo $HOLDFAST_PORT >port; `
)

const refused = "421 this worker does not serve that chain now\n"

// frontRig is a rig with a listener.
type frontRig struct {
	*rig
	url    string
	client *http.Client
	lapsed atomic.Bool
	loaded atomic.Bool // chain c has had a load above 0
}

func (r *frontRig) Owned(placement.ChainID) (placement.Token, bool) { return 7, !r.lapsed.Load() }

func (r *frontRig) ReportLoad(chain placement.ChainID, load float64) error {
	if chain == "c" && load > 0 {
		r.loaded.Store(true)
	}
	return nil
}

func newFrontRig(t *testing.T, script string) *frontRig {
	t.Helper()
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &frontRig{
		rig:    newRig(t, fmt.Sprintf("server='%s %s'; %s", self, serverArg, script)),
		url:    "http://" + listener.Addr().String(),
		client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
	}
	r.stopTime = time.Hour
	r.front = newFront(Config{StartTimeout: time.Hour}, r, r.log)
	t.Cleanup(r.front.serve(listener))
	return r
}

// open begins an ownership, and waits for its gate.
func (r *frontRig) open(chain placement.ChainID, key string) (c call, g *gate) {
	c = r.call(chain, key)
	r.until("the chain has a gate", func() bool {
		r.front.mu.RLock()
		defer r.front.mu.RUnlock()
		g = r.front.gates[chain]
		return g != nil
	})
	return c, g
}

func (r *frontRig) request(chain, path, body string) *http.Request {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, _ := http.NewRequestWithContext(r.t.Context(), method, r.url+path, strings.NewReader(body))
	req.Header.Set(api.HeaderChain, chain)
	if path == "/socket" {
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", "websocket")
	}
	return req
}

// send sends a request. The channel gets the status and the body of the answer.
func (r *frontRig) send(chain, path, body string) <-chan string {
	answer := make(chan string, 1)
	go func() {
		resp, err := r.client.Do(r.request(chain, path, body))
		if err != nil {
			answer <- err.Error()
			return
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		answer <- fmt.Sprintf("%d %s", resp.StatusCode, text)
	}()
	return answer
}

// requests returns how many are open.
func (g *gate) requests() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.open)
}

// hold sends a request, and waits until the gate has it.
func (r *frontRig) hold(g *gate, body string) <-chan string {
	r.until("no request is open", func() bool { return g.requests() == 0 })
	answer := r.send(string(g.Chain), "/", body)
	r.until("the request waits", func() bool { return g.requests() > 0 })
	return answer
}

// stream returns the body of an answer that has begun.
func (r *frontRig) stream(chain, path string) io.ReadCloser {
	r.t.Helper()
	resp, err := r.client.Do(r.request(chain, path, ""))
	if err != nil || resp.StatusCode > http.StatusOK {
		r.t.Fatalf("%s: %v, %v", path, resp, err)
	}
	r.t.Cleanup(func() { resp.Body.Close() })
	return resp.Body
}

func (r *frontRig) expect(answer <-chan string, prefix string) {
	r.t.Helper()
	if got := <-answer; !strings.HasPrefix(got, prefix) {
		r.t.Fatalf("got %q, want %q\n%s", got, prefix, r.logged())
	}
}

func (r *frontRig) touch(name string) { note(filepath.Join(r.dir, name)) }

// stranger listens on the port of the process. No request may reach it.
func (r *frontRig) stranger() (probes *atomic.Int64, leave func() error) {
	listener, err := net.Listen("tcp", "127.0.0.1:"+r.read("port"))
	if err != nil {
		r.t.Fatal(err)
	}
	probes = new(atomic.Int64)
	server := &http.Server{
		Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { r.t.Error("a stranger got a request") }),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				probes.Add(1)
			}
		},
	}
	go server.Serve(listener)
	r.t.Cleanup(func() { server.Close() })
	return probes, server.Close
}

// A request must wait for the process of its chain, wherever in the tree that listens, and count as load. Any other
// must be refused, also once the lease has ended.
func TestRequestsReachTheirChain(t *testing.T) {
	r := newFrontRig(t, awaitGo+`case $HOLDFAST_CHAIN in
		c) `+serving+`;;
		child) $server localhost; true;;
		daemon) (setsid $server 127.0.0.1 &); exec sleep 600;;
		esac`)
	_, g := r.open("c", "")
	r.open("child", "")
	r.open("daemon", "")
	held := r.hold(g, " got it")
	if r.starts.Load() > 0 {
		t.Error("a process that does not listen counts as working")
	}
	r.touch("go")
	r.expect(held, "200 c got it")
	r.expect(r.send("child", "/", ""), "200 child")
	r.expect(r.send("daemon", "/", ""), "200 daemon")
	r.expect(r.send("other", "/", ""), refused)
	r.until("there is load", r.loaded.Load)
	r.lapsed.Store(true)
	r.expect(r.send("c", "/", ""), refused)
}

// A program that takes the port before the process does must get no request.
func TestStrangerBeforeStart(t *testing.T) {
	r := newFrontRig(t, tellsPort+awaitGo+serving)
	_, g := r.open("c", "")
	probes, leave := r.stranger()
	held := r.hold(g, "!")
	r.until("the stranger was found twice", func() bool { return probes.Load() >= 2 })
	leave()
	r.touch("go")
	r.expect(held, "200 c!")
}

// Nor must one that takes the port after the process has closed it. The request goes to the next process, whole.
func TestStrangerAfterClose(t *testing.T) {
	r := newFrontRig(t, tellsPort+"echo $$ >first; "+serving)
	_, g := r.open("c", "")
	r.expect(r.send("c", "/close", ""), "200")
	probes, _ := r.stranger()
	held := r.hold(g, " again")
	r.until("the stranger was found twice", func() bool { return probes.Load() >= 2 })
	syscall.Kill(r.pid("first"), syscall.SIGKILL)
	r.expect(held, "200 c again")
}

// A port must not be given out again while a process may still bind it.
func TestPortsAreClaimed(t *testing.T) {
	seen := map[int]bool{}
	for range 500 { // the kernel alone would repeat about ten of them
		port, claim, err := claimPort()
		if err != nil || seen[port] {
			t.Fatalf("port %d: %v", port, err)
		}
		t.Cleanup(func() { claim.Close() })
		seen[port] = true
	}
}

// A request under which the process dies must not look refused, and must not be repeated.
func TestDeathUnderRequest(t *testing.T) {
	r := newFrontRig(t, serving)
	r.open("c", "")
	r.expect(r.send("c", "/", ""), "200 c") // it leaves a connection to reuse
	r.expect(r.send("c", "/die", ""), "502 ")
	r.awaitLog("restarting")
	r.expect(r.send("c", "/", ""), "200 c")
	if n := r.failures.Load(); n != 1 {
		t.Errorf("%d failures", n)
	}
}

// A hand-over must refuse new requests, and let an open one finish before SIGTERM. It must not wait for streams,
// although the server would.
func TestHandOverDrains(t *testing.T) {
	r := newFrontRig(t, serving)
	c, _ := r.open("c", "")
	streams := []io.Reader{r.stream("c", "/events"), r.stream("c", "/socket")}
	slow := r.send("c", "/slow", "")
	r.read("slow")
	close(c.yield)
	r.expect(r.send("c", "/", "new"), refused)
	<-time.After(100 * time.Millisecond) // for a signal that must not come
	r.touch("finish")
	r.expect(slow, "200 terminated: false")
	if err := <-c.done; err != nil {
		t.Error(err)
	}
	for _, stream := range streams {
		io.Copy(io.Discard, stream)
	}
}

// A request that does not finish must not use up the time of the process.
func TestHandOverLimit(t *testing.T) {
	r := newFrontRig(t, serving)
	r.stopTime = 50 * time.Millisecond
	c, _ := r.open("c", "")
	slow := r.send("c", "/slow", "")
	r.read("slow")
	close(c.yield)
	r.read("terminated")
	c.end()
	r.expect(slow, "502 ")
}

// A hand-over must refuse the requests that wait for the process.
func TestHandOverBeforeListening(t *testing.T) {
	r := newFrontRig(t, idling)
	c, g := r.open("c", "")
	held := r.hold(g, "x")
	close(c.yield)
	r.expect(held, refused)
	if err := <-c.done; err != nil || r.failures.Load() > 0 {
		t.Errorf("it counts as a failure: %v", err)
	}
}

// Of the exchanges that began long ago, a hand-over must wait for a stream only for a while, and never for events.
func TestWhatHandOverWaitsFor(t *testing.T) {
	answer := func(method, kind string, length int64) func(*exchange) {
		return func(x *exchange) {
			header := http.Header{"Content-Type": {kind}}
			x.noteAnswer(&http.Response{Header: header, ContentLength: length, Request: &http.Request{Method: method}})
		}
	}
	unary := func(x *exchange) {
		x.sending.Store(true)
		io.ReadAll(callBody{http.NoBody, x})
	}
	for name, c := range map[string]struct {
		prepare func(*exchange)
		want    string // at first, and after the grace
	}{
		"no answer":      {func(*exchange) {}, "1 1"},
		"download":       {answer("GET", "video/mp4", 1<<30), "1 1"},
		"chunks":         {answer("GET", "text/plain", -1), "1 0"},
		"events":         {answer("GET", "text/event-stream; charset=utf-8", -1), "0 0"},
		"events of POST": {answer("POST", "text/event-stream", -1), "1 0"},
		"gRPC call":      {unary, "1 1"},
		"gRPC stream":    {func(x *exchange) { x.sending.Store(true) }, "1 0"},
	} {
		g := &gate{open: map[*exchange]struct{}{}}
		x := g.enter(nil)
		c.prepare(x)
		if !x.stream.IsZero() {
			x.stream = x.stream.Add(-time.Hour)
		}
		got := fmt.Sprint(g.unfinished(time.Now().Add(time.Hour)), g.unfinished(time.Now().Add(-streamGrace)))
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// A process that does not listen must be a failure, even if it ends with status 0. Only after the cluster has heard
// of that may its chain be idle.
func TestNeverListens(t *testing.T) {
	r := newFrontRig(t, `[ $HOLDFAST_CHAIN = quick ] && exit 0; trap "exit 0" TERM; `+idling)
	r.front.startTimeout = 50 * time.Millisecond
	r.front.idle = time.Millisecond
	r.stopTime = time.Second
	err := <-r.call("c", "key").done
	if !strings.Contains(fmt.Sprint(err), "did not listen on $PORT") || r.failures.Load() != 1 {
		t.Errorf("after %d failures: %v", r.failures.Load(), err)
	}
	if err := <-r.call("c", "key").done; !errors.Is(err, worker.ErrIdle) || r.failures.Load() != 2 {
		t.Errorf("after %d failures: %v", r.failures.Load(), err)
	}
	r.front.startTimeout = time.Hour
	r.remember("quick", backoff{failures: failuresMax - 1, next: r.now()})
	if err := <-r.call("quick", "key").done; !strings.Contains(fmt.Sprint(err), "exit status 0; it never listened") {
		t.Errorf("after exit status 0: %v", err)
	}
}

// A chain on demand must be idle only without an open stream. A request that comes while its process stops must get
// the next one. Any other chain must stay, with a warning.
func TestIdle(t *testing.T) {
	r := newFrontRig(t, awaitGo+serving)
	r.front.idle = 20 * time.Millisecond
	r.touch("linger")
	named, _ := r.open("named", "")
	r.awaitLog("warning: --idle has no effect on named")
	c, g := r.open("c", "key")
	go func() {
		for g.requests() == 0 {
			<-time.After(time.Millisecond)
		}
		r.touch("go")
	}()
	socket := r.stream("c", "/socket")
	<-time.After(5 * r.front.idle)
	if text := r.logged(); strings.Contains(text, "SIGTERM") {
		t.Fatalf("stopped under a stream:\n%s", text)
	}
	socket.Close()
	r.read("terminated")
	held := r.hold(g, " is back")
	r.touch("exit")
	r.expect(held, "200 c is back")
	if err := <-c.done; !errors.Is(err, worker.ErrIdle) || r.failures.Load() > 0 || len(named.done) > 0 {
		t.Errorf("it ends with %v:\n%s", err, r.logged())
	}
	r.expect(r.send("c", "/", ""), refused)
}

// TestStartsWaitForProcessors: on a busy machine, a process starts only when the one before it listens. A process
// that merely waits holds up no other.
func TestStartsWaitForProcessors(t *testing.T) {
	r := newFrontRig(t, `until [ -e go-$HOLDFAST_CHAIN ]; do sleep 0.01; done; `+serving)
	var idle atomic.Bool
	var asked atomic.Int64
	r.starting = make(chan struct{}, 1)
	r.busyMax = time.Hour
	r.busy = func() bool {
		asked.Add(1)
		return !idle.Load()
	}
	r.open("a", "")
	r.awaitLog("a: started")
	r.open("b", "")
	before := asked.Load()
	r.until("the worker has waited", func() bool { return asked.Load() > before+5 })
	if strings.Contains(r.logged(), "b: started") {
		t.Fatalf("b has not waited for a:\n%s", r.logged())
	}
	r.touch("go-a")
	r.awaitLog("b: started")

	r.open("c", "")
	idle.Store(true)
	r.awaitLog("c: started")
}

// TestWantedChainStartsFirst: a caller does not wait for the starts of all chains that have come with its own.
func TestWantedChainStartsFirst(t *testing.T) {
	r := newFrontRig(t, serving)
	r.starting = make(chan struct{}, 1)
	r.unwanted <- struct{}{} // as if a long queue of them never moved
	r.open("a", "")
	r.open("b", "")
	r.expect(r.send("b", "/", ""), "200 b")
	if strings.Contains(r.logged(), "a: started") {
		t.Fatalf("a has left the queue:\n%s", r.logged())
	}
	<-r.unwanted
	r.awaitLog("a: listens")
}

// TestOutcomeIsNamed: the proxy must know whether an error status is that of the process.
func TestOutcomeIsNamed(t *testing.T) {
	r := newFrontRig(t, serving)
	r.open("c", "")
	for _, c := range [][2]string{{"/", ""}, {"/421", api.RelayPassed}, {"/die", api.RelayLost}} {
		resp, err := r.client.Do(r.request("c", c[0], ""))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if got := resp.Header.Get(api.HeaderRelay); got != c[1] {
			t.Errorf("%s has the outcome %q, want %q", c[0], got, c[1])
		}
	}
}
