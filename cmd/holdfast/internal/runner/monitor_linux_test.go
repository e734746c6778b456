package runner

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// serial starts a server that takes one request at a time.
const serial = "export SERIAL=1; " + serving

// watcher looks in place of the monitor's goroutine, with a clock of its own.
type watcher struct {
	*rig
	now  time.Time
	said string // what the cluster has been told
}

func newWatcher(r *rig) *watcher {
	w := &watcher{rig: r, now: time.Now()}
	r.monitor.tell = func(_ context.Context, why string) error {
		w.said = why
		return nil
	}
	r.t.Cleanup(r.monitor.checks.Wait)
	return w
}

func (w *watcher) look() {
	w.now = w.now.Add(lookEvery)
	w.monitor.look(w.t.Context(), w.now)
}

// await looks until the report has a text, or with "" is withdrawn.
func (w *watcher) await(text string) {
	w.t.Helper()
	w.until("the report is "+text, func() bool {
		w.look()
		return strings.Contains(w.said, text) && (text == "") == (w.said == "")
	})
}

// wantQuiet lets two minutes pass without a report. It calls between before each look.
func (w *watcher) wantQuiet(between func()) {
	w.t.Helper()
	for range 2 * time.Minute / lookEvery {
		between()
		w.look()
		if w.said != "" {
			w.t.Fatalf("it has reported: %s", w.said)
		}
	}
}

func trafficOf(g *gate) *traffic { return &g.await(context.Background()).traffic }

// giveUp sends a request, and leaves once the process should have it.
func (r *frontRig) giveUp(g *gate, path string) {
	counts := trafficOf(g)
	waiting := counts.waiting.Load()
	ctx, leave := context.WithCancel(r.t.Context())
	var call sync.WaitGroup
	call.Go(func() {
		if resp, err := r.client.Do(r.request(string(g.Chain), path, "").WithContext(ctx)); err == nil {
			resp.Body.Close()
		}
	})
	r.until("the request is sent", func() bool { return counts.waiting.Load() > waiting })
	leave()
	call.Wait()
	r.until("the request has ended", func() bool { return counts.waiting.Load() == waiting })
}

// A stopped process must be reported, with or without a listener, and no longer once it goes on.
func TestStoppedProcessIsReported(t *testing.T) {
	t.Parallel()
	r := newRig(t, `sh -c 'echo $$ >child; exec sleep 600'; true`)
	w := newWatcher(r)
	r.call("c", "acme")
	child := r.pid("child")
	w.wantQuiet(func() {})
	syscall.Kill(child, syscall.SIGSTOP)
	w.await("stopped by a signal")
	if !strings.HasPrefix(w.said, "chain c hangs: process ") || !strings.Contains(w.said, `(key "acme")`) {
		t.Errorf("the report is %q", w.said)
	}
	syscall.Kill(child, syscall.SIGCONT)
	w.await("")
}

// A process that waits for the reader of the worker's output must be reported.
func TestBlockedOutputIsReported(t *testing.T) {
	t.Parallel()
	from, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	defer to.Close()
	r := newRig(t, fmt.Sprintf("exec yes >/proc/%d/fd/%d", os.Getpid(), to.Fd()))
	r.monitor.outputs = []*os.File{to}
	r.call("c", "")
	newWatcher(r).await("nobody reads the output")
}

// A server that takes one request at a time must not be reported while a caller waits for that one, although others
// give up and fill its queue. It must be once that caller has left, and must still finish its work.
func TestSerialServer(t *testing.T) {
	r := newFrontRig(t, serial)
	w := newWatcher(r.rig)
	_, g := r.open("c", "")
	r.expect(r.send("c", "/", ""), "200 c")
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	go r.client.Do(r.request("c", "/slow", "").WithContext(ctx))
	r.read("slow")
	w.wantQuiet(func() { r.giveUp(g, "/") })
	leave()
	w.await("it listens, but answers nothing")
	r.touch("finish")
	r.expect(r.send("c", "/", ""), "200 c")
	w.await("")
	if n := r.starts.Load(); n != 1 {
		t.Errorf("%d starts", n)
	}
}

// Long polls and quiet streams must not be reported, even if callers leave. A deadlock in the handlers of a server
// that still takes connections must be.
func TestConcurrentServer(t *testing.T) {
	r := newFrontRig(t, serving)
	w := newWatcher(r.rig)
	_, g := r.open("c", "")
	r.touch("finish")
	r.until("an answer was prompt", func() bool {
		r.expect(r.send("c", "/slow", ""), "200")
		word, bit := trafficOf(g).bitOf(r.request("c", "/slow", ""))
		return word.Load()&bit != 0
	})
	os.Remove(r.dir + "/finish")
	word, bit := trafficOf(g).bitOf(r.request("c", "/slow", ""))
	poll := "/slow?wait"
	for other, otherBit := word, bit; other == word && otherBit == bit; { // two targets may share a bit
		poll += "1"
		other, otherBit = trafficOf(g).bitOf(r.request("c", poll, ""))
	}
	r.stream("c", "/events")
	r.stream("c", "/socket")
	patient := r.send("c", poll, "")
	r.until("the poll is sent", func() bool { return trafficOf(g).waiting.Load() == 1 })
	for range 2 * time.Minute / lookEvery {
		r.giveUp(g, poll)
		w.look()
		r.monitor.checks.Wait()
	}
	if text := r.logged(); strings.Contains(text, "hangs") {
		t.Fatal(text)
	}
	for range 2 * hangsAfter / lookEvery {
		r.giveUp(g, "/slow")
		w.look()
		r.monitor.checks.Wait()
	}
	if !strings.Contains(w.said, "its callers give up") {
		t.Errorf("the report is %q", w.said)
	}
	r.touch("finish")
	r.expect(patient, "200")
	w.await("")
}

// With an address of its own, a process must be reported if it leaves a connection in its queue for no caller.
func TestOwnPortIsWatched(t *testing.T) {
	r := newFrontRig(t, serial)
	_, g := r.open("c", "")
	b := g.await(t.Context())
	w := newWatcher(r.rig)
	for s := range r.monitor.subjects {
		s.backend = nil // the monitor must do with the port
	}
	r.monitor.port = b.port
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", b.found.Load().address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		io.WriteString(conn, "GET /slow HTTP/1.1\r\nHost: h\r\n\r\n")
		return conn
	}
	first := dial()
	r.read("slow")
	dial()
	w.wantQuiet(func() {})
	first.Close()
	w.await("accepts no connection")
}

// Hundreds of held requests must all be answered by a server with a short queue, and never overflow it.
func TestHeldRequestsFitTheQueue(t *testing.T) {
	const held = 200
	r := newFrontRig(t, awaitGo+serial)
	_, g := r.open("c", "")
	answers := []<-chan string{}
	for range held {
		answers = append(answers, r.send("c", "/slow", "x"))
	}
	r.touch("go")
	b := g.await(t.Context())
	r.read("slow")
	address := netip.MustParseAddrPort(b.found.Load().address)
	free := func() int {
		n, err := freePlaces(address)
		if err != nil {
			t.Skipf("this kernel does not show listen queues: %v", err)
		}
		return n
	}
	r.until("the queue is full", func() bool { return b.traffic.waiting.Load() == held && free() <= 0 })
	if n := free(); n < 0 {
		t.Errorf("the queue has %d free places", n)
	}
	r.touch("finish")
	for _, answer := range answers {
		r.expect(answer, "200")
	}
}

// listenShort listens at an address of IPv4 with the backlog of Python's servers.
func listenShort(_, address string) (net.Listener, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), address)
	defer file.Close()
	at := netip.MustParseAddrPort(address)
	if err := unix.Bind(fd, &unix.SockaddrInet4{Port: int(at.Port()), Addr: at.Addr().As4()}); err != nil {
		return nil, err
	}
	if err := unix.Listen(fd, 5); err != nil {
		return nil, err
	}
	return net.FileListener(file)
}

// serialListener accepts a connection only when the one before it is closed.
type serialListener struct {
	net.Listener
	turn chan struct{}
}

func (l serialListener) Accept() (net.Conn, error) {
	l.turn <- struct{}{}
	conn, err := l.Listener.Accept()
	return serialConn{conn, sync.OnceFunc(func() { <-l.turn })}, err
}

type serialConn struct {
	net.Conn
	closed func()
}

func (c serialConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// serveSerially serves one request at a time.
func serveSerially(server *http.Server, listener net.Listener) {
	server.SetKeepAlivesEnabled(false)
	server.Serve(serialListener{listener, make(chan struct{}, 1)})
}

// A report must name the other chains that hang, and keep their keys short and on one line.
func TestReportNamesKeys(t *testing.T) {
	long := "a\n" + strings.Repeat("é", 200)
	hung := []*subject{{chain: "a"}, {chain: "b", key: long, hangs: "how"}, {chain: "c", key: "acme"}, {chain: "d"}}
	want := `process 0 (key "a\n` + strings.Repeat("é", 18) + `"...): how; also affected: chain a, key "acme" and 1 more`
	if got := describeHang(hung[1], hung); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
