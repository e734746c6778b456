package server

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// pipeListener is an in-memory listener, for synctest bubbles.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	c, ok := <-l
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}
func (l pipeListener) Close() error   { return nil }
func (l pipeListener) Addr() net.Addr { return &net.IPAddr{} }

// halfCloser is the server's end of a pipe. Like TCP, it shows the end of the answer when the server stops
// writing, which net/http does half a second before it closes a connection with an unread body.
type halfCloser struct{ net.Conn }

func (c halfCloser) CloseWrite() error { return c.Close() }

// pipes serves a handler until the test ends. It returns a function that opens a connection.
func pipes(t *testing.T, h http.Handler) func() net.Conn {
	t.Helper()
	l := make(pipeListener)
	server := &http.Server{Handler: h}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	t.Cleanup(func() {
		close(l)
		if err := server.Close(); err != nil {
			t.Error(err)
		}
		<-served
		time.Sleep(time.Second) // for the goroutine of a half-closed connection to end
	})
	return func() net.Conn {
		near, far := net.Pipe()
		t.Cleanup(func() { near.Close() })
		l <- halfCloser{far}
		return near
	}
}

// answerOf reads one answer. If it is an error, it must have a problem document.
func answerOf(t *testing.T, r *bufio.Reader) (int, api.Problem) {
	t.Helper()
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	var p api.Problem
	if resp.StatusCode >= http.StatusBadRequest {
		if err := json.Unmarshal(text, &p); err != nil {
			t.Fatalf("%d %q: %v", resp.StatusCode, text, err)
		}
	}
	return resp.StatusCode, p
}

// closes checks that the other end closes a connection.
func closes(t *testing.T, r *bufio.Reader) {
	t.Helper()
	if b, err := r.ReadByte(); err == nil {
		t.Errorf("the connection is still open and sent %q", b)
	}
}

// ended reads until the other end closes a connection.
func ended(c net.Conn) { _, _ = io.Copy(io.Discard, c) } // how it ends does not matter

// A body that is announced but never sent delays neither the answer nor the connection for longer than
// BodyTimeout, whether or not the handler reads it.
func TestUnreadBody(t *testing.T) {
	for _, line := range []string{
		"GET /v1/status", "GET /livez", "GET /nowhere", "POST /v1/status", "POST /v1/plan", "PUT /v1/chains/no.such/content?timeout=x",
		"PUT /v1/snapshot",
	} {
		t.Run(line, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, s := newBackend(t).serve("n1")
				near := pipes(t, s)()
				begin := time.Now()
				fmt.Fprintf(near, "%s HTTP/1.1\r\nHost: x\r\n%s: %s\r\nContent-Length: 100\r\n\r\n", line, api.HeaderConfirm, clusterID)
				r := bufio.NewReader(near)
				answerOf(t, r)
				closes(t, r)
				if took := time.Since(begin); took > 15*time.Second {
					t.Errorf("the connection was held for %v", took)
				}
			})
		})
	}
}

// The time limit of the body does not end a blocking read, nor the connection after it.
func TestBodyTimeIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n1")
		near := pipes(t, s)()
		r := bufio.NewReader(near)
		at := b.m.View().Revision
		time.AfterFunc(time.Minute, func() { b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1})) })
		fmt.Fprintf(near, "GET /v1/status?revision=%d&wait=5m HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}", at)
		begin := time.Now()
		status, _ := answerOf(t, r)
		if took := time.Since(begin); status != http.StatusOK || took != time.Minute {
			t.Errorf("status %d after %v, want 200 after the change", status, took)
		}
		near = pipes(t, s)()
		fmt.Fprint(near, "PUT /v1/chains/d HTTP/1.1\r\nHost: x\r\nContent-Length: 11\r\n\r\n{\"spec\":{}}")
		r = bufio.NewReader(near)
		if status, p := answerOf(t, r); status != http.StatusCreated {
			t.Errorf("a write: %d %s", status, p.Detail)
		}
		time.Sleep(time.Hour)
		fmt.Fprint(near, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
		if status, _ := answerOf(t, r); status != http.StatusOK {
			t.Errorf("on the same connection, an hour later: %d", status)
		}
	})
}

// A content is accepted however long it takes while the sender makes progress. If it stalls, or sends single bytes,
// the upload fails within Limits.Stall and no longer counts towards the limit.
func TestSlowContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n1")
		b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
		b.settle()
		dial := pipes(t, s)
		put := func(steps, bytes int, every time.Duration) (int, api.Problem, time.Duration) {
			near := dial()
			begin := time.Now()
			fmt.Fprintf(near, "PUT /v1/chains/c/content HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", 40*stallBytes)
			go func() {
				for range steps {
					if _, err := near.Write(make([]byte, bytes)); err != nil {
						return
					}
					time.Sleep(every)
				}
			}()
			r := bufio.NewReader(near)
			status, p := answerOf(t, r)
			if status != http.StatusOK {
				closes(t, r)
			}
			return status, p, time.Since(begin)
		}
		if status, p, took := put(40, stallBytes, 29*time.Second); status != http.StatusOK || took < 10*time.Minute {
			t.Errorf("a slow sender: %d %s after %v", status, p.Detail, took)
		}
		before := b.m.View().Revision
		for _, steps := range []int{0, 1, 10_000} {
			status, p, took := put(steps, 1, time.Second)
			if p.Code != api.Invalid || !strings.Contains(p.Detail, "30s") || took > 31*time.Second {
				t.Errorf("%d bytes, one a second: %d %+v after %v", steps, status, p, took)
			}
			if steps == 10_000 {
				time.Sleep(time.Minute) // the sender notices
			}
		}
		synctest.Wait()
		if got := b.m.View().Revision; got != before || s.clients.contents.used.Load() != 0 {
			t.Errorf("revision %d, was %d; %d places are still taken", got, before, s.clients.contents.used.Load())
		}
	})
}

// The sender of a content that was too slow receives the answer: the rest of the body is discarded before the
// connection is closed.
func TestSlowContentHears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n1")
		b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
		b.settle()
		near := pipes(t, s)()
		fmt.Fprint(near, "PUT /v1/chains/c/content HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\n")
		sent := make(chan error, 1)
		go func() {
			for range 40 {
				if _, err := near.Write(make([]byte, 25)); err != nil {
					sent <- err
					return
				}
				time.Sleep(time.Second)
			}
			sent <- nil
		}()
		if status, p := answerOf(t, bufio.NewReader(near)); status != http.StatusBadRequest || !strings.Contains(p.Detail, "30s") {
			t.Errorf("answered %d %s", status, p.Detail)
		}
		if err := <-sent; err != nil {
			t.Errorf("what it still sent: %v", err)
		}
	})
}

// A sender that is refused before 100 Continue may send its body all the same.
func TestRefusalBeforeContinue(t *testing.T) {
	for _, line := range []string{"PUT /v1/chains/c/content?timeout=x", "POST /nowhere"} {
		t.Run(line, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, s := newBackend(t).serve("n1")
				near := pipes(t, s)()
				defer near.Close()
				const size = 2 << 20
				fmt.Fprintf(near, "%s HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", line, size)
				answers := bufio.NewReader(near)
				if status, _ := answerOf(t, answers); status < http.StatusBadRequest {
					t.Errorf("got status %d, want a refusal", status)
				}
				began := time.Now()
				if _, err := near.Write(make([]byte, size)); err != nil {
					t.Errorf("the connection was closed while the sender still wrote: %v", err)
				}
				closes(t, answers)
				if took := time.Since(began); took > 0 {
					t.Errorf("the connection was held for %v after the body", took)
				}
			})
		})
	}
}

// Some clients expect 100 Continue for every body. If theirs has been read, an error keeps the connection.
func TestErrorAfterContinue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newBackend(t).serve("n1")
		near := pipes(t, s)()
		answers := bufio.NewReader(near)
		for range 2 {
			fmt.Fprint(near, "PUT /v1/chains/c HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n")
			if status, _ := answerOf(t, answers); status != http.StatusContinue {
				t.Fatalf("got status %d, want 100", status)
			}
			fmt.Fprint(near, "[]")
			if status, _ := answerOf(t, answers); status != http.StatusBadRequest {
				t.Fatalf("got status %d, want 400", status)
			}
		}
	})
}

// A sender that expects 100 Continue, as curl does, gets the whole error of a failed upload, and
// may go on sending meanwhile.
func TestErrorDuringUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n1")
		b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
		b.settle()
		near := pipes(t, s)()
		defer near.Close()
		fmt.Fprintf(near, "PUT /v1/chains/c/content HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", 2<<20)
		answers := bufio.NewReader(near)
		for _, want := range []int{http.StatusContinue, http.StatusBadRequest} { // since nothing is sent
			resp, err := http.ReadResponse(answers, nil)
			if err != nil {
				t.Fatal(err)
			}
			_, err = io.ReadAll(resp.Body)
			if resp.Body.Close(); err != nil || resp.StatusCode != want {
				t.Fatalf("got %s, %v, want %d", resp.Status, err, want)
			}
		}
		if _, err := near.Write(make([]byte, 1<<20)); err != nil {
			t.Errorf("the connection was closed while the sender still wrote: %v", err)
		}
		if used := s.clients.contents.used.Load(); used != 0 {
			t.Errorf("%d uploads count against the limit, want 0", used)
		}
		closes(t, answers)
	})
}

// Only one restore runs at a time, so one whose sender has stopped must end.
func TestStalledRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newBackend(t).serve("n1")
		near, began := pipes(t, s)(), time.Now()
		fmt.Fprintf(near, "PUT /v1/snapshot HTTP/1.1\r\nHost: x\r\n%s: %s\r\nContent-Length: %d\r\n\r\n", api.HeaderConfirm, clusterID, 1<<30)
		answers := bufio.NewReader(near)
		if _, p := answerOf(t, answers); p.Code != api.Invalid || time.Since(began) != s.limits.BodyTimeout {
			t.Errorf("got %+v after %v, want %s after %v", p, time.Since(began), api.Invalid, s.limits.BodyTimeout)
		}
		closes(t, answers)
	})
}

// asks sends a request in a goroutine and returns when it is blocked.
func asks(t *testing.T, h http.Handler, method, target, body string) (end func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	r := httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.ServeHTTP(httptest.NewRecorder(), r)
	}()
	synctest.Wait()
	return func() { cancel(); <-done }
}

// At the limit of one kind, further requests of that kind get 429 with Retry-After and change nothing. Requests of
// other kinds and probes are answered. When a request ends, another one is accepted.
func TestLimits(t *testing.T) {
	for _, c := range []struct {
		kind, method, target, body string
		change                     func(*Limits)
		other                      string
	}{
		{"watchers", "GET", "/v1/events", "", func(l *Limits) { l.Watchers = 2 }, "/v1/status"},
		{"watchers", "GET", "/v1/chains?since=1000&wait=10m", "", func(l *Limits) { l.Watchers = 2 }, "/v1/status"},
		{"requests", "PUT", "/v1/chains/new?timeout=5m", `{"spec":{}}`, func(l *Limits) { l.Requests = 2 }, "/v1/status?wait=1ms"},
		{"body bytes", "PUT", "/v1/chains/new?timeout=5m", `{"spec":{}}`, func(l *Limits) { l.BodyBytes = 30 }, "/v1/status"},
		{"contents", "GET", "/v1/chains/c/content?wait=1ms&timeout=5m", "", func(l *Limits) { l.Contents = 2 }, "/v1/status?wait=1ms"},
		{"contents", "GET", "/v1/snapshot?timeout=5m", "", func(l *Limits) { l.Contents = 2 }, "/v1/status"},
	} {
		t.Run(c.kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBackend(t)
				_, s := b.serve("n1", func(cfg *Config) { c.change(&cfg.Limits) })
				b.setLeader("") // requests that need a leader block
				first := asks(t, s, c.method, c.target, c.body)
				second := asks(t, s, c.method, c.target, c.body)
				before := b.m.View().Revision
				for range 10 {
					w := ask(t, s, c.method, c.target, c.body)
					refusedWith(t, w, api.Overloaded, "")
					if w.Header().Get("Retry-After") == "" {
						t.Error("no Retry-After")
					}
				}
				for _, page := range []string{"/livez", "/readyz", "/metrics", c.other} {
					if w := ask(t, s, http.MethodGet, page, ""); w.Code != http.StatusOK {
						t.Errorf("%s: %d %s", page, w.Code, w.Body)
					}
				}
				metrics := ask(t, s, http.MethodGet, "/metrics", "").Body.String()
				if want := fmt.Sprintf("holdfast_http_refused_total{kind=%q,port=\"http\"} 10", c.kind); !strings.Contains(metrics, want) {
					t.Errorf("the metrics lack %s", want)
				}
				first()
				third := asks(t, s, c.method, c.target, c.body)
				refusedWith(t, ask(t, s, c.method, c.target, c.body), api.Overloaded, "")
				second()
				third()
				if got := b.m.View().Revision; got != before {
					t.Errorf("the revision went from %d to %d", before, got)
				}
				for _, g := range []*limit{s.clients.requests, s.clients.watchers, s.clients.contents, s.clients.bodies} {
					if n := g.used.Load(); n != 0 {
						t.Errorf("%s: %d places are still taken", g.name, n)
					}
				}
			})
		})
	}
}

// Only received bytes count towards the limit of body bytes, not announced ones, and only until the request ends.
// What exceeds the limit is refused.
func TestAnnouncedBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newBackend(t).serve("n1", func(cfg *Config) { cfg.Limits.BodyBytes = 2 * api.BodyBytesMax })
		dial := pipes(t, s)
		announce := func() net.Conn {
			near := dial()
			fmt.Fprintf(near, "PUT /v1/chains/c HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", api.BodyBytesMax)
			go ended(near)
			return near
		}
		for range 100 {
			announce()
		}
		synctest.Wait()
		if w := ask(t, s, http.MethodPut, "/v1/chains/d", `{"spec":{}}`); w.Code != http.StatusCreated {
			t.Errorf("during stalled bodies: %d %s", w.Code, w.Body)
		}
		for range 2 {
			if _, err := announce().Write(make([]byte, api.BodyBytesMax-1)); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if got, want := s.clients.bodies.used.Load(), int64(2*(api.BodyBytesMax-1)); got != want {
			t.Errorf("%d bytes are taken, want %d", got, want)
		}
		w := ask(t, s, http.MethodPut, "/v1/chains/e", `{"spec":{}}`)
		refusedWith(t, w, api.Overloaded, "")
		time.Sleep(time.Hour)
		if got := s.clients.bodies.used.Load(); got != 0 {
			t.Errorf("%d bytes are still taken", got)
		}
	})
}

// inContent is a Content that reads and commits through its server while it stores.
type inContent struct {
	Content
	read *error
}

func (c inContent) Put(ctx context.Context, _ ContentWrite, leader Committer, _ io.Reader) (api.ContentPut, error) {
	_, *c.read = leader.Current(ctx)
	return leader.Commit(ctx, api.ContentCommit{SHA256: fmt.Sprintf("%064d", 0), Holders: []api.StoredCopy{}})
}

// A request counts once on each node. A forwarded one is answered even if the leader's own clients have reached their
// limit, and requests that a content upload makes to its own node do not count.
func TestCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		one := func(cfg *Config) { cfg.Limits.Requests = 1 }
		var read error
		n, s := b.serve("n1", one, func(cfg *Config) { cfg.Content = inContent{cfg.Content, &read} })
		b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
		b.settle()
		b.setLeader("")
		end := asks(t, s, http.MethodPut, "/v1/chains/x?timeout=5m", `{"spec":{}}`)
		refusedWith(t, ask(t, s, http.MethodGet, "/v1/chains", ""), api.Overloaded, "")
		b.setLeader("n1")
		s.clients.requests.used.Add(1) // the write above has been answered
		defer s.clients.requests.used.Add(-1)
		end()
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/c/content", "abc"), api.TooFewHolders, "")
		if read != nil {
			t.Errorf("the read of a content upload: %v", read)
		}
		passed := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/chains", http.NoBody)
		passed.Header.Set(api.HeaderForwarded, "n2")
		w := httptest.NewRecorder()
		s.Peers().ServeHTTP(w, passed)
		if w.Code != http.StatusOK {
			t.Errorf("forwarded by a node: %d %s", w.Code, w.Body)
		}
		_ = n
	})
}

// A small body does not need much memory, whatever its keys and nesting.
func TestCostlyBodies(t *testing.T) {
	_, s := newBackend(t).serve("n1")
	long := strings.Repeat("k", 300<<10)
	for name, body := range map[string]string{
		"long key": `{"spec":{},"holders":{"` + long + `":[` + strings.Repeat("1,", 300<<10) + `1]}}`,
		"deep":     `{"spec":{},"holders":` + strings.Repeat("[", 9000) + strings.Repeat("1,", 100<<10) + "1" + strings.Repeat("]", 9000) + `}`,
		"deeper":   `{"spec":{},"holders":` + strings.Repeat("[", 200<<10) + strings.Repeat("]", 200<<10) + `}`,
	} {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			w := ask(t, s, http.MethodPut, "/v1/chains/c", body)
			runtime.ReadMemStats(&after)
			if spent := after.TotalAlloc - before.TotalAlloc; spent > 200<<20 {
				t.Errorf("%d MiB were spent on %d KiB", spent>>20, len(body)>>10)
			}
			if name != "long key" && w.Code != http.StatusBadRequest || w.Body.Len() > 4096 {
				t.Errorf("%d with %d bytes: %.300s", w.Code, w.Body.Len(), w.Body)
			}
		})
	}
}
