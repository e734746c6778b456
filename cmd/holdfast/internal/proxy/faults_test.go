package proxy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/worker"
)

// probe returns the status and the text of an answer of --admin.
func (w *world) probe(path string) string {
	answer := httptest.NewRecorder()
	w.probes.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
	return fmt.Sprint(answer.Code, " ", answer.Body)
}

func (w *world) wantMetric(line string) {
	w.Helper()
	if all := w.probe("/metrics"); !strings.Contains(all, "\n"+line+"\n") {
		w.Errorf("the metrics lack %q:\n%s", line, all)
	}
}

// W19: a request that kills its worker reaches one more, and no third.
func TestFatalRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		var killed atomic.Int64
		for range 4 {
			var s *service
			s = w.worker(func(_ http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/a/fatal" {
					killed.Add(1)
					s.server.Close()
					s.stop()
				}
			})
		}
		w.proxy("path:1", inPool())
		w.want(w.ask("GET", "/a/fatal", ""), "502 the outcome is unknown")
		w.want(w.ask("GET", "/a", ""), "200 ")
		if n := killed.Load(); n != 2 {
			t.Errorf("it has killed %d workers", n)
		}
	})
}

// W19: that also holds with many idle connections, on each of which net/http would try a GET again.
func TestNoHiddenRepeats(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		s := w.worker(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/a/odd" {
				panic(http.ErrAbortHandler)
			}
			w.pass(10 * time.Millisecond)
		})
		w.proxy("path:1", inPool())
		for method, want := range map[string]int64{"GET": 2, "DELETE": 1} {
			var answers []<-chan string
			for range 8 {
				answers = append(answers, w.later("GET", "/a", ""))
			}
			for _, answer := range answers {
				w.want(<-answer, "200 ")
			}
			before := s.processed.Load()
			w.want(w.ask(method, "/a/odd", ""), "502 the outcome is unknown")
			if n := s.processed.Load() - before; n != want {
				t.Errorf("a %s was processed %d times", method, n)
			}
		}
	})
}

// A worker that drops one kind of request, and OPTIONS *, gets all others without delay. After several in a row,
// it is used again by itself.
func TestOddRequests(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		s := w.worker(nil)
		s.server.Close()
		listener, err := s.host.Listen("10.0.1.1:80")
		w.must(err)
		server := &http.Server{
			DisableGeneralOptionsHandler: true,
			Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/a" {
					panic(http.ErrAbortHandler)
				}
				s.ServeHTTP(rw, r)
			}),
		}
		go server.Serve(listener)
		defer server.Close()
		w.proxy("path:1", inPool())
		for _, method := range []string{"POST", "GET"} {
			w.want(w.ask(method, "/a/odd", ""), "50")
			w.within(10*time.Millisecond, func() { w.want(w.ask("POST", "/a", "x"), "200 w1") })
		}
		for range 3 {
			w.want(w.ask("POST", "/a/odd", ""), "502 ")
		}
		w.within(time.Second, func() { w.want(w.ask("GET", "/a", ""), "200 w1") })
		w.want(w.ask("POST", "/a", "x"), "200 w1")
	})
}

// A request whose owner has the address of the proxy is refused at once.
func TestLoop(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.worker(nil, func(cfg *worker.Config) { cfg.Address = proxyAddress })
		w.proxy("path:1", inPool())
		w.within(time.Second, func() { w.want(w.ask("GET", "/a", ""), "508 the request has come back") })
		w.wantMetric(`holdfast_proxy_failures_total{code="508"} 1`)
	})
}

// A service may call another key through the proxy, with the headers that it has got. That is no loop.
func TestCallOfAnotherKey(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.worker(func(rw http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/a" {
				fmt.Fprint(rw, w.ask("GET", "/b", "", "Via", r.Header.Get("Via")))
			}
		})
		w.proxy("path:1", inPool())
		w.want(w.ask("GET", "/a", ""), "200 200 ")
	})
}

// upload sends a body of a known length in the background.
func (w *world) upload(size int) <-chan string {
	answer := make(chan string, 1)
	body := strings.NewReader(strings.Repeat("x", size))
	go func() { answer <- w.read(w.open("PUT", "/a", body)) }()
	return answer
}

// Requests beyond the memory get 503, and all memory is given back. The others are served, although their bodies
// are not kept and the proxy knows their owner before that does.
func TestMemory(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.proxy("path:1", proxy.Config{Pool: "p", Memory: 1 << 20})
		var answers []<-chan string
		for range 40 {
			answers = append(answers, w.upload(1_000_000))
		}
		w.pass(time.Second)
		w.worker(nil)
		got := map[string]int{}
		for _, answer := range answers {
			got[<-answer]++
		}
		served := got["200 w1 p-0 a 1000000"]
		refused := got["503 too many requests wait for an answer: try again\n"]
		if served != 23 || refused != 17 { // three quarters of the memory, and a little over 32 KiB each
			t.Errorf("the answers are %v", got)
		}
		w.wantMetric("holdfast_proxy_memory_bytes 0")
	})
}

// A body that waits for an owner stays with its caller.
func TestWaitingBodyIsNotRead(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.proxy("path:1", proxy.Config{Pool: "p", BodyMax: 8 << 20})
		answer := w.upload(1_000_000)
		w.pass(time.Second)
		if all := w.probe("/metrics"); !strings.Contains(all, "\nholdfast_proxy_memory_bytes 33") {
			t.Errorf("it uses more than the 33 kB of a request:\n%s", all)
		}
		w.worker(nil)
		w.want(<-answer, "200 w1 p-0 a 1000000")
	})
}

// The probes pass while no server answers. A stopping proxy is live, but not ready.
func TestAdmin(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.worker(nil)
		w.proxy("path:1", inPool())
		w.want(w.ask("GET", "/a", ""), "200 ")
		w.want(w.ask("GET", "/", ""), "400 ")
		w.wantMetric(`holdfast_proxy_requests_total{code="200"} 1`)
		w.wantMetric(`holdfast_proxy_failures_total{code="400"} 1`)
		w.wantMetric("holdfast_proxy_requests_open 0")
		w.net.Partition([]string{"server"}, []string{"proxy"})
		w.pass(time.Minute)
		w.want(w.probe("/readyz"), "200 ready")
		w.stop()
		w.pass(time.Millisecond)
		w.want(w.probe("/readyz"), "503 not ready")
		w.want(w.probe("/livez"), "200 live")
	})
}

// W19: behind holdfast run, a request that its process drops is repeated like any other that gets no answer. One
// that the process itself answers with 421 is not.
func TestOutcomes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		s := w.worker(func(out http.ResponseWriter, r *http.Request) {
			outcome, status := api.RelayLost, http.StatusBadGateway
			if r.URL.Path == "/a/421" {
				outcome, status = api.RelayPassed, http.StatusMisdirectedRequest
			}
			out.Header().Set(api.HeaderRelay, outcome)
			out.WriteHeader(status)
		})
		w.proxy("path:1", inPool())
		for _, c := range []struct {
			method, path, status string
			sent                 int64
		}{{"GET", "/a", "502", 2}, {"POST", "/a", "502", 1}, {"GET", "/a/421", "421", 1}} {
			before := s.processed.Load()
			w.want(w.ask(c.method, c.path, ""), c.status)
			if n := s.processed.Load() - before; n != c.sent {
				t.Errorf("%s %s was sent %d times, want %d", c.method, c.path, n, c.sent)
			}
		}
		w.want(w.ask("GET", "/a", "", "Connection", "upgrade", "Upgrade", "\u00e9"), "400 the header Upgrade")
	})
}
