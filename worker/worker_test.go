package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// These tests play servers that are late, wrong or gone at a chosen moment. Package testcluster has those
// with real ones.

// rig is a worker in a bubble, and the test is its servers.
type rig struct {
	*Worker
	t        *testing.T
	requests chan *request
	stop     context.CancelFunc
	ended    chan error
	revision uint64
	terms    api.SyncAnswer // what all answers of list and join say of offers and hand-overs

	mu        sync.Mutex
	log       bytes.Buffer
	reachable []string // hosts that pass a probe
	probed    []string
}

type request struct {
	api.SyncRequest
	ctx     context.Context
	host    string
	at      time.Time
	replies chan *http.Response // nil = the connection is refused
}

// obey returns when it should.
func obey(ctx context.Context, o Ownership) error {
	select {
	case <-o.Yield:
	case <-ctx.Done():
	}
	return nil
}

func inBubble(t *testing.T, cfg Config, test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(start(t, cfg)) })
}

func start(t *testing.T, cfg Config) *rig {
	r, began := &rig{t: t, requests: make(chan *request, 1000), ended: make(chan error, 1)}, time.Now()
	if cfg.Servers == nil {
		cfg.Servers = []string{"a", "b", "c"}
	}
	if cfg.Own == nil {
		cfg.Own = obey
	}
	cfg.Pool, cfg.HTTPClient, cfg.Logger = "p", &http.Client{Transport: r}, slog.New(slog.NewTextHandler(r, nil))
	cfg.Awake = func() time.Duration { return time.Since(began) }
	var err error
	if r.Worker, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	go func() { r.ended <- r.Run(ctx) }()
	t.Cleanup(r.Abort)
	return r
}

func (r *rig) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(line)
}

func (r *rig) RoundTrip(in *http.Request) (*http.Response, error) {
	q := &request{ctx: in.Context(), host: in.URL.Host, at: time.Now(), replies: make(chan *http.Response, 1)}
	if in.Method == http.MethodGet {
		r.mu.Lock()
		if r.probed = append(r.probed, q.host); slices.Contains(r.reachable, q.host) {
			q.reply(http.StatusOK, "ok")
		}
		r.mu.Unlock()
	} else if err := json.NewDecoder(in.Body).Decode(&q.SyncRequest); err != nil {
		return nil, err
	} else {
		r.requests <- q
	}
	select {
	case resp := <-q.replies:
		if resp == nil {
			return nil, syscall.ECONNREFUSED
		}
		return resp, nil
	case <-q.ctx.Done():
		return nil, q.ctx.Err()
	}
}

func (q *request) refuse() { q.replies <- nil }

func (q *request) reply(status int, body any, header ...string) {
	data, _ := json.Marshal(body)
	resp := &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(data))}
	for pair := range slices.Chunk(header, 2) {
		resp.Header.Set(pair[0], pair[1])
	}
	q.replies <- resp
}

func (q *request) fail(code api.Code, header ...string) {
	q.reply(api.Status(code), api.NewProblem(code, "the test says so"), header...)
}

// next returns the next request, which must come in time.
func (r *rig) next(within time.Duration) *request {
	r.t.Helper()
	select {
	case q := <-r.requests:
		return q
	case <-time.After(within + 1):
		r.t.Fatalf("no request within %v", within)
		return nil
	}
}

const (
	valid = 4300 * time.Millisecond // of a lease of 5 s
	// spread is the longest wait of a worker that has a lease and nothing to say (W14). jitterMax is that of
	// all others.
	spread = valid / 4
)

// list answers with a new list, and returns the next request.
func (r *rig) list(q *request, owned ...api.Assigned) *request {
	r.t.Helper()
	r.revision++
	q.reply(http.StatusOK, api.SyncAnswer{
		Session: 1, Revision: r.revision, ValidMS: valid.Milliseconds(), Owned: append([]api.Assigned{}, owned...),
		Servers: []string{"http://plain", "https://far", "https://near"},
		Offers:  r.terms.Offers, HandoverMS: r.terms.HandoverMS, PoolHandover: r.terms.PoolHandover,
	})
	return r.next(0)
}

// join lets the worker join and own the chain c, and returns the request that waits for a change.
func (r *rig) join() *request {
	r.t.Helper()
	r.next(0).reply(http.StatusOK, api.SyncAnswer{Session: 1, Offers: r.terms.Offers})
	return r.list(r.next(0), chain("c", 1, false))
}

func chain(id string, token uint64, yield bool) api.Assigned {
	return api.Assigned{Chain: id, Token: token, Yield: yield}
}

func (r *rig) owns() bool {
	synctest.Wait()
	_, ok := r.Owned("c")
	return ok
}

// A release goes out at once, and is repeated until it is answered. The request that it replaces keeps its
// connection, but its answer no longer counts.
func TestRelease(t *testing.T) {
	var returns chan struct{}
	own := func(context.Context, Ownership) error { <-returns; return ErrIdle }
	synctest.Test(t, func(t *testing.T) {
		returns = make(chan struct{})
		r := start(t, Config{Own: own})
		old := r.join()
		close(returns)
		q, want := r.next(0), []api.Released{{Chain: "c", Token: 1, Idle: true}}
		if !slices.Equal(q.Released, want) || q.WaitMS != 0 || old.ctx.Err() != nil || old.WaitMS != 1000 {
			t.Fatalf("after %+v it asks %+v; the old request: %v", old.SyncRequest, q.SyncRequest, old.ctx.Err())
		}
		old.fail(api.UnknownSession)
		q.refuse()
		if q = r.next(quickJitter); !slices.Equal(q.Released, want) {
			t.Errorf("after a failure it releases %v", q.Released)
		}
		if q = r.list(q); len(q.Released) > 0 || q.Revision != r.revision {
			t.Errorf("after the answer it asks %+v", q.SyncRequest)
		}
	})
}

// A lease counts from the request, and ends although no answer comes. Then the chain is released, and is not
// started again; the session goes on.
func TestLapse(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		q := r.join()
		time.Sleep(time.Second)
		r.list(q, chain("c", 1, false))
		time.Sleep(valid - time.Second - 1)
		if !r.owns() {
			r.t.Error("the lease ends early")
		}
		if time.Sleep(time.Nanosecond); r.owns() {
			r.t.Error("the lease ends late")
		}
		for len(q.Released) == 0 {
			q = r.next(overdueMax + jitterMax)
		}
		if q = r.list(q, chain("c", 1, false)); r.owns() || q.Session == nil {
			r.t.Error("it owns the chain again, or has left its session")
		}
		if r.list(q, chain("c", 2, false)); !r.owns() {
			r.t.Error("it does not own the chain under a new token")
		}
	})
}

// At 410 a worker stops everything, and joins with a new process.
func TestSessionEnds(t *testing.T) {
	inBubble(t, Config{Name: "web-0"}, func(r *rig) {
		old := r.join()
		if old.fail(api.UnknownSession); r.owns() || r.Node() != "" {
			r.t.Error("it still owns the chain, or has a session")
		}
		if q := r.next(quickJitter); q.Session != nil || q.Process == old.Process || q.Name != "web-0" || len(q.Released) > 0 {
			r.t.Errorf("it asks %+v", q.SyncRequest)
		}
	})
}

// W14: workers begin at random servers. If an answer is overdue by a third of the time that the lease leaves,
// they ask another one without waiting, after a jitter of at most a quarter of the remaining lease.
func TestW14Overdue(t *testing.T) {
	hosts, times := map[string]bool{}, map[time.Duration]bool{}
	for range 40 {
		inBubble(t, Config{}, func(r *rig) {
			old := r.join()
			q := r.next(valid)
			took, least := q.at.Sub(old.at), time.Second+(valid-time.Second)/3
			if q.host == old.host || q.WaitMS != 0 || took < least || took > least+(valid-least)/4 {
				r.t.Errorf("%v after it has asked %s, it asks %s to wait %d ms", took, old.host, q.host, q.WaitMS)
			}
			hosts[old.host], times[took] = true, true
		})
	}
	if len(hosts) < 2 || len(times) < 30 {
		t.Errorf("40 workers began at %d servers, and changed at %d moments", len(hosts), len(times))
	}
}

// W14: after a late answer, the next request must end well before the lease. Here the first renewal takes most
// of its time.
func TestW14LateAnswer(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		r.join().fail(api.UnknownSession)
		r.next(quickJitter).reply(http.StatusOK, api.SyncAnswer{Session: 1})
		q := r.next(0)
		time.Sleep(1400 * time.Millisecond) // the answer is late
		q.reply(http.StatusOK, api.SyncAnswer{Session: 1, ValidMS: 1800, Owned: []api.Assigned{}})
		if q = r.next(0); q.WaitMS != 200 {
			r.t.Errorf("with 400 ms left, it waits for %d ms", q.WaitMS)
		}
	})
}

// W14: a worker whose answers are late stays with its server, but leaves a silent one while it has a lease.
func TestW14SlowServers(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		const valid = 8800 * time.Millisecond // of a lease of 10 s
		q := r.join()
		first := q.host
		for _, late := range []int64{0, 450, 850, 1600, 2000, 2000, 2000} {
			time.Sleep(time.Duration(q.WaitMS+late) * time.Millisecond)
			q.reply(http.StatusOK, api.SyncAnswer{Session: 1, Revision: r.revision, ValidMS: valid.Milliseconds()})
			if q = r.next(0); q.host != first {
				r.t.Fatalf("it has left its server when that was %d ms late", late)
			}
		}
		if q = r.next(valid); q.host == first || !r.owns() {
			r.t.Errorf("it asks %s after %s, and owns its chain: %t", q.host, first, r.owns())
		}
	})
}

// When their server ends, workers spread over a quarter of their lease, unless they have something to say.
func TestW14ServerEnds(t *testing.T) {
	var longest time.Duration
	for range 40 {
		inBubble(t, Config{}, func(r *rig) {
			old := r.join()
			old.refuse()
			longest = max(longest, r.next(spread).at.Sub(old.at))
		})
	}
	if longest < valid/8 {
		t.Errorf("40 workers were all at another server within %v", longest)
	}
	inBubble(t, Config{}, func(r *rig) {
		r.join().refuse()
		synctest.Wait()
		r.stop()
		if q := r.next(0); !q.Stopping {
			r.t.Error("it does not say that it stops")
		}
	})
}

// W14: while all servers refuse, a worker neither floods them nor backs off for longer than a second. It
// warns once.
func TestW14Refused(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		r.join().refuse()
		q, requests := r.next(spread), 0
		for began := time.Now(); time.Since(began) < time.Minute; requests++ {
			q.refuse()
			q = r.next(jitterMax)
		}
		synctest.Wait()
		if warnings := strings.Count(r.log.String(), "cannot sync"); requests > 250 || warnings != 1 {
			r.t.Errorf("%d requests in a minute, and %d warnings", requests, warnings)
		}
	})
}

// W14: a join obeys Retry-After, with the same process. A renewal cannot wait that long.
func TestW14RetryAfter(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		first := r.next(0)
		first.fail(api.Overloaded, "Retry-After", "7")
		q := r.next(7*time.Second + jitterMax)
		if took := q.at.Sub(first.at); took < 7*time.Second || q.Process != first.Process || q.host != first.host {
			r.t.Errorf("it joins again after %v, as %s after %s", took, q.Process, first.Process)
		}
		r.requests <- q
		r.join().fail(api.Overloaded, "Retry-After", "7")
		r.next(spread)
	})
}

// The servers that answers name are used when the configured ones fail, unless they cannot be reached or
// lack TLS.
func TestFallbacks(t *testing.T) {
	inBubble(t, Config{Servers: []string{"https://balancer"}}, func(r *rig) {
		r.reachable = []string{"plain", "near"}
		q := r.join()
		if len(r.probed) > 0 {
			r.t.Errorf("it has probed %v without need", r.probed)
		}
		asked := map[string]bool{}
		for range 6 {
			q.refuse()
			q = r.next(spread)
			asked[q.host] = true
		}
		if len(asked) != 2 || !asked["balancer"] || !asked["near"] {
			r.t.Errorf("it has asked %v", asked)
		}
	})
}

// An answer that does not fit the request extends no lease and changes no list.
func TestWrongAnswers(t *testing.T) {
	for name, answer := range map[string]any{
		"no JSON object":  "welcome",
		"another session": api.SyncAnswer{Session: 2, Revision: 1, ValidMS: 60_000},
		"older":           api.SyncAnswer{Session: 1, Revision: 0, ValidMS: 60_000, Owned: []api.Assigned{}},
		"without a list":  api.SyncAnswer{Session: 1, Revision: 2, ValidMS: 60_000},
	} {
		inBubble(t, Config{}, func(r *rig) {
			r.join().reply(http.StatusOK, answer)
			before := r.owns()
			if time.Sleep(valid); !before || r.owns() {
				t.Errorf("%s: it owns the chain at first: %t, and after the lease: %t", name, before, r.owns())
			}
		})
	}
}

// A load is sent until it is answered, when it has changed, and now and then for a new leader.
func TestLoads(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		q := r.join()
		sends := func(report float64, want ...api.ChainLoad) {
			r.t.Helper()
			if err := errors.Join(r.ReportLoad("c", report), r.ReportLoad("not-mine", 1)); err != nil {
				r.t.Fatal(err)
			}
			time.Sleep(time.Second)
			if q = r.list(q, chain("c", 1, false)); !slices.Equal(q.Load, want) {
				r.t.Errorf("after a report of %v it sends %v, want %v", report, q.Load, want)
			}
		}
		sends(0, api.ChainLoad{Chain: "c"})
		sends(100, api.ChainLoad{Chain: "c", Value: 100})
		for range loadRepeat/time.Second - 3 {
			sends(101)
		}
		sends(101, api.ChainLoad{Chain: "c", Value: 101})
		if r.ReportLoad("c", math.NaN()) == nil || r.ReportLoad("c", -1) == nil {
			r.t.Error("it accepts what is no load")
		}
	})
}

// A worker that stops says so at once, yields, releases, and ends after the 410, with time for its callers.
func TestStop(t *testing.T) {
	for address, want := range map[string]time.Duration{"": 0, "host:80": 500 * time.Millisecond} {
		inBubble(t, Config{Address: address}, func(r *rig) {
			r.join()
			r.stop()
			q, began := r.next(0), time.Now()
			if !q.Stopping || q.WaitMS != 0 || !r.owns() {
				t.Fatalf("it asks %+v, or has not waited for the answer", q.SyncRequest)
			}
			if q = r.list(q, chain("c", 1, true)); !q.Stopping || len(q.Released) != 1 {
				t.Fatalf("after the yield it asks %+v", q.SyncRequest)
			}
			q.fail(api.UnknownSession)
			if err := <-r.ended; err != nil || time.Since(began) != want || len(r.requests) > 0 {
				t.Errorf("Run returns %v after %v, and %d more requests", err, time.Since(began), len(r.requests))
			}
		})
	}
}

// A stop is bounded when no server answers, also if Own hangs or the worker has never joined.
func TestStopAlone(t *testing.T) {
	for name, tt := range map[string]struct {
		joins, hangs bool
		most         time.Duration
	}{
		"not joined": {false, false, time.Second},
		"joined":     {true, false, 3100 * time.Millisecond},
		"Own hangs":  {true, true, 9 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := Config{}
			if tt.hangs {
				cfg.Own = func(context.Context, Ownership) error { <-t.Context().Done(); return nil }
			}
			r := start(t, cfg)
			if synctest.Wait(); tt.joins {
				r.join()
			}
			began := time.Now()
			r.stop()
			if err := <-r.ended; err != nil || time.Since(began) > tt.most || r.owns() {
				t.Errorf("%s: Run returns %v after %v", name, err, time.Since(began))
			}
		})
	}
}

// Abort ends everything without a request.
func TestAbort(t *testing.T) {
	inBubble(t, Config{}, func(r *rig) {
		r.join()
		r.Abort()
		if _, ok := r.Owned("c"); ok || <-r.ended != nil || len(r.requests) > 0 {
			r.t.Error("it still owns the chain, fails, or has sent a request")
		}
		if r.Run(r.t.Context()) == nil {
			r.t.Error("it runs twice")
		}
	})
}

// Run fails if its first join can never work. It keeps trying after all other failures.
func TestRefusals(t *testing.T) {
	for code, final := range map[api.Code]bool{
		api.Invalid: true, api.Unauthorized: true, api.Forbidden: true,
		api.UnknownPool: false, api.NoLeader: false, api.Unsupported: false,
	} {
		inBubble(t, Config{}, func(r *rig) {
			if r.next(0).fail(code); final {
				if p, ok := errors.AsType[*api.Problem](<-r.ended); !ok || p.Code != code {
					t.Errorf("%s: Run returns %v", code, p)
				}
				return
			}
			r.requests <- r.next(jitterMax)
			r.join().fail(api.Unauthorized) // tokens may be in the midst of a change
			r.next(spread)
		})
	}
}

// Run names the cause if the worker and its server disagree about TLS.
func TestTLSMismatch(t *testing.T) {
	secure, plain := httptest.NewUnstartedServer(http.NotFoundHandler()), httptest.NewServer(http.NotFoundHandler())
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	secure.StartTLS()
	defer secure.Close()
	defer plain.Close()
	for server, want := range map[string]string{
		secure.URL:                                  "certificate",
		secure.Listener.Addr().String():             "requires TLS",
		"https://" + plain.Listener.Addr().String(): "HTTP response to HTTPS client",
	} {
		err := Run(t.Context(), Config{Servers: []string{server}, Pool: "p", Own: obey})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: Run returns %v, want %q", server, err, want)
		}
	}
}

// New names the field that is wrong.
func TestInvalidConfig(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"Servers: name":    func(c *Config) { c.Servers = nil },
		"Servers: address": func(c *Config) { c.Servers = []string{"ftp://a"} },
		"Pool":             func(c *Config) { c.Pool = "a/b" },
		"Own":              func(c *Config) { c.Own = nil },
		"Address":          func(c *Config) { c.Address = ":8080" },
		"Weight: NaN":      func(c *Config) { c.Weight = math.NaN() },
		"Weight: -1":       func(c *Config) { c.Weight = -1 },
		"ChainsMax":        func(c *Config) { c.ChainsMax = -1 },
		"Token":            func(c *Config) { c.Token = "two\nlines" },
		"HTTPClient":       func(c *Config) { c.HTTPClient = &http.Client{Timeout: time.Second} },
	} {
		cfg := Config{Servers: []string{"a"}, Pool: "p", Own: obey}
		change(&cfg)
		if _, err := New(cfg); err == nil || !strings.HasPrefix(err.Error(), "worker: "+want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}
