package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// joinedPut returns a write that puts a chain with the default spec.
func joinedPut(chain string) api.ChainWrite {
	return api.ChainWrite{Method: http.MethodPut, Chain: chain, Body: `{"spec":{}}`}
}

// askWrites sends writes in one request.
func askWrites(t *testing.T, h http.Handler, writes []api.ChainWrite, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	body, err := json.Marshal(api.ChainWrites{Writes: writes})
	if err != nil {
		t.Fatal(err)
	}
	return ask(t, h, http.MethodPost, writesPath, string(body), headers...)
}

// answersOf returns the answers to joined writes, in the order of the writes.
func answersOf(t *testing.T, w *httptest.ResponseRecorder) (answers []api.ChainWriteAnswer, statuses []int) {
	t.Helper()
	for line := range strings.Lines(w.Body.String()) {
		var a api.ChainWriteAnswer
		if err := json.Unmarshal([]byte(line), &a); err != nil || w.Code != http.StatusOK {
			t.Fatalf("status %d, line %s: %v", w.Code, line, err)
		}
		answers = append(answers, a)
	}
	slices.SortFunc(answers, func(a, b api.ChainWriteAnswer) int { return a.Index - b.Index })
	for _, a := range answers {
		statuses = append(statuses, a.Status)
	}
	return answers, statuses
}

// Each joined write gets its own answer and act. A bad one fails alone, and none reaches another route.
func TestJoinedWrites(t *testing.T) {
	b := newPools(t) // its feature level has acts
	n, _ := b.serve("n1")
	s := b.guarded(n)
	b.must(fsm.NewPutChain("old", placement.Spec{Desired: 1}))
	b.must(fsm.NewPutChain("gone", placement.Spec{Desired: 1}))
	const put, spec = http.MethodPut, `{"spec":{}}`
	var writes []api.ChainWrite
	var want []int
	for write, status := range map[api.ChainWrite]int{
		{Method: put, Chain: "new", Body: spec, Reason: "a & b"}:       201,
		{Method: http.MethodDelete, Chain: "gone", Reason: "unused"}:   200,
		{Method: put, Chain: "old", Body: spec, IfMatch: `"99999"`}:    412,
		{Method: put, Chain: "old", Body: spec, IfNoneMatch: "*"}:      409,
		{Method: put, Chain: "bad", Body: `{"spec":`}:                  400,
		{Method: put, Chain: "bad", Body: spec, Timeout: "soon"}:       400,
		{Method: put, Chain: "bad", Body: spec, IfMatch: "\"1\r\n\""}:  400,
		{Method: put, Chain: "bad", Reason: strings.Repeat("x", 5000)}: 400,
		{Method: http.MethodGet, Chain: "old"}:                         400,
		{Method: http.MethodPost, Chain: "../chains:writes"}:           400,
		{Method: put, Chain: "old/content", Body: spec}:                400,
		{Method: put, Chain: "../config", Body: spec}:                  400,
		{Method: put, Chain: "..", Body: spec}:                         404,
		{Method: put, Body: spec}:                                      404,
	} {
		writes = append(writes, write)
		want = append(want, status)
	}
	refusedWith(t, askWrites(t, s, writes, bearer("read")...), api.Forbidden, "")
	refusedWith(t, askWrites(t, s, writes, bearer("worker")...), api.Forbidden, "")
	refusedWith(t, askWrites(t, s, []api.ChainWrite{}, bearer("operate")...), api.Invalid, "writes")
	tooMany := slices.Repeat([]api.ChainWrite{joinedPut("bad")}, api.ChainWritesMax+1)
	refusedWith(t, askWrites(t, s, tooMany, bearer("operate")...), api.Invalid, "writes")

	if _, got := answersOf(t, askWrites(t, s, writes, bearer("operate")...)); !slices.Equal(got, want) {
		t.Errorf("statuses %v, want %v for %.100v", got, want, writes)
	}
	acts := map[string]string{}
	b.m.View().Acts(0, func(a *fsm.Act) bool {
		if a.Actor == "the-operate" {
			acts[a.Target] = a.Reason
		}
		return true
	})
	if !maps.Equal(acts, map[string]string{"new": "a & b", "gone": "unused"}) {
		t.Errorf("acts: %v", acts)
	}
	const counted = `holdfast_http_requests_total{code="412",method="PUT",route="/v1/chains/{id}"} 1`
	if !strings.Contains(ask(t, s, http.MethodGet, "/metrics", "").Body.String(), counted) {
		t.Errorf("the metrics lack %s", counted)
	}
}

// A follower forwards joined writes as ordinary requests. Two that create one chain race as separate ones
// do, and a retry without the others gets the first answer.
func TestJoinedWritesAreForwarded(t *testing.T) {
	b := newBackend(t)
	b.listen("n1")
	_, s := b.serve("n2")
	writes := []api.ChainWrite{joinedPut("c"), joinedPut("c")}
	for i := range writes {
		writes[i].Key = fmt.Sprint("key-", i)
		writes[i].IfNoneMatch = "*"
	}
	answers, statuses := answersOf(t, askWrites(t, s, writes))
	if !slices.Equal(slices.Sorted(slices.Values(statuses)), []int{201, 409}) {
		t.Fatalf("statuses: %v", statuses)
	}
	for i, a := range answers {
		w := ask(t, s, http.MethodPut, "/v1/chains/c", writes[i].Body,
			api.HeaderIdempotencyKey, writes[i].Key, "If-None-Match", "*")
		if w.Code != a.Status || a.Headers[api.HeaderForwarded] != "n2" {
			t.Errorf("write %d: %d with %v, but alone %d", i, a.Status, a.Headers, w.Code)
		}
	}
}

// Joined writes take as many places in the limit of requests as separate ones.
func TestJoinedWritesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n1", func(cfg *Config) { cfg.Limits.Requests = 2 })
		b.setLeader("")
		_, statuses := answersOf(t, askWrites(t, s, slices.Repeat([]api.ChainWrite{joinedPut("c")}, 4)))
		slices.Sort(statuses)
		if !slices.Equal(statuses, []int{429, 429, 503, 503}) || s.clients.requests.used.Load() != 0 {
			t.Errorf("statuses %v, %d places in use", statuses, s.clients.requests.used.Load())
		}
	})
}

// joinScene is a node behind a proxy, for Go clients in a bubble. A commit takes a millisecond. That of a
// chain whose id begins with "slow" waits three seconds first, unless its request ends.
type joinScene struct {
	*node
	transport     *http.Transport
	joined, alone atomic.Int64 // requests that have reached the proxy
}

// newJoinScene starts a scene. Its proxy passes joined writes to via, if that is not nil.
func newJoinScene(t *testing.T, via func(node http.Handler, w http.ResponseWriter, r *http.Request)) *joinScene {
	scene := new(joinScene)
	n, s := newBackend(t).serve("n1", func(cfg *Config) { cfg.Writer = scene })
	scene.node = n
	dial := pipes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != writesPath {
			scene.alone.Add(1)
			s.ServeHTTP(w, r)
			return
		}
		scene.joined.Add(1)
		if via != nil {
			via(s, w, r)
			return
		}
		s.ServeHTTP(w, r)
	}))
	scene.transport = &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return dial(), nil },
	}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // requests without a caller end
	return scene
}

// Propose implements Writer.
func (s *joinScene) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	wait := time.Millisecond
	if put, ok := ops[0].Body.(*fsm.PutChain); ok && strings.HasPrefix(string(put.Chain), "slow") {
		wait = 3 * time.Second
	}
	select {
	case <-time.After(wait):
		return s.node.Propose(ctx, ops...)
	case <-ctx.Done():
		return nil, ErrNotLeader
	}
}

// client returns a client without retries, so that each failure shows.
func (s *joinScene) client(t *testing.T, via http.RoundTripper) *client.Client {
	t.Helper()
	c, err := client.New([]string{"n1"}, client.WithRetry(0), client.WithHTTPClient(&http.Client{Transport: via}))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// createAll creates chains concurrently. Each call must get its own answer, and would fail if it were
// applied twice.
func createAll(ctx context.Context, t *testing.T, c *client.Client, prefix string, count int) {
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() {
			var meta client.Meta
			id := fmt.Sprint(prefix, i)
			chain, err := c.PutChain(ctx, id, api.Spec{}, client.CreateOnly(), client.WithMeta(&meta))
			if err != nil || chain.ID != id || !meta.Created || meta.ETag != strconv.FormatUint(chain.Generation, 10) {
				t.Errorf("%s: %v, %+v", id, err, meta)
			}
		})
	}
	all.Wait()
}

// The client sends a lone write at once by the ordinary route, and joins concurrent ones.
func TestClientJoinsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJoinScene(t, nil)
		c := s.client(t, s.transport)
		began := time.Now()
		createAll(t.Context(), t, c, "lone", 1)
		if took := time.Since(began); took != time.Millisecond || s.joined.Load() != 0 {
			t.Errorf("a lone write took %v, and %d joined requests", took, s.joined.Load())
		}
		createAll(t.Context(), t, c, "c", 200)
		if s.joined.Load() != 2 || s.alone.Load() != 4 {
			t.Errorf("%d joined and %d ordinary requests, want 2 and 4", s.joined.Load(), s.alone.Load())
		}
	})
}

// Writes that wait, fail, are large or are cancelled change nothing for the others of a client. A cancelled
// write that was still waiting is never applied.
func TestJoinedCallsAreIndependent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJoinScene(t, nil)
		c := s.client(t, s.transport)
		var all sync.WaitGroup
		all.Go(func() { createAll(t.Context(), t, c, "slow", 6) })
		synctest.Wait()
		began := time.Now()
		for id, patience := range map[string]time.Duration{"queued": time.Millisecond, "slow-sent": time.Second} {
			all.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				_, err := c.PutChain(ctx, id, api.Spec{})
				if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != patience {
					t.Errorf("%s: %v after %v", id, err, time.Since(began))
				}
			})
		}
		for reason, want := range map[string]api.Code{
			"unused": api.UnknownChain, "": api.Invalid, strings.Repeat("x", api.BodyBytesMax): api.TooLarge,
		} {
			all.Go(func() {
				_, err := c.DeleteChain(t.Context(), "none", reason)
				if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != want {
					t.Errorf("got %v, want %s", err, want)
				}
			})
		}
		createAll(t.Context(), t, c, "quick", 10)
		if took := time.Since(began); took > 20*time.Millisecond || s.joined.Load() != 1 {
			t.Errorf("the quick writes took %v, in %d joined requests", took, s.joined.Load())
		}
		all.Wait()
		time.Sleep(time.Minute)
		if v := s.m.View(); v.Chain("queued") != nil || v.Chain("slow-sent") != nil {
			t.Error("a cancelled write was applied")
		}
	})
}

// If joined writes get no answers, each is sent alone and applied once. The client does not try again at
// once, but later.
func TestJoinedWritesFallBack(t *testing.T) {
	type proxy = func(http.Handler, http.ResponseWriter, *http.Request)
	status := func(code int) proxy {
		return func(_ http.Handler, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	for name, via := range map[string]proxy{
		"older node":  status(http.StatusNotFound),
		"forbidden":   status(http.StatusForbidden),
		"bad gateway": status(http.StatusBadGateway),
		"other page":  status(http.StatusOK),
		"hangs up":    func(http.Handler, http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"answers are cut": func(node http.Handler, w http.ResponseWriter, r *http.Request) {
			whole := httptest.NewRecorder()
			node.ServeHTTP(whole, r)
			maps.Copy(w.Header(), whole.Header())
			w.Write(whole.Body.Bytes()[:whole.Body.Len()/2])
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newJoinScene(t, via)
				c := s.client(t, s.transport)
				createAll(t.Context(), t, c, "a", 10)
				first := s.joined.Load()
				createAll(t.Context(), t, c, "b", 10)
				second := s.joined.Load()
				time.Sleep(2 * time.Minute)
				createAll(t.Context(), t, c, "c", 10)
				if first == 0 || second != first || s.joined.Load() == second {
					t.Errorf("joined requests after each round: %d, %d, %d", first, second, s.joined.Load())
				}
			})
		})
	}
}

// watched is a program's own RoundTripper.
type watched struct{ http.RoundTripper }

// A program's own RoundTripper, and a trace in a context, see a request for each write.
func TestWatchedWritesGoAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJoinScene(t, nil)
		createAll(t.Context(), t, s.client(t, watched{s.transport}), "a", 10)
		traced := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{})
		createAll(traced, t, s.client(t, s.transport), "b", 10)
		if s.joined.Load() != 0 || s.alone.Load() != 20 {
			t.Errorf("%d joined and %d ordinary requests", s.joined.Load(), s.alone.Load())
		}
	})
}
