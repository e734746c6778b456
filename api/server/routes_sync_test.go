package server

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/dispatch"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

const aProcess = "5ec2e7aa-1111-4222-8333-444455556666"

// SyncWorkers commits joins and accepts all else. The tests of package dispatch have a real leader.
func (n *node) SyncWorkers(_ context.Context, batch sessions.Batch) (sessions.Answer, error) {
	out := sessions.Answer{
		Syncs: make([]sessions.Verdict, len(batch.Syncs)),
		Uses:  make([]sessions.Verdict, len(batch.Uses)),
	}
	for i, s := range batch.Syncs {
		if s.Join != nil {
			out.Syncs[i].Session = n.must(&fsm.JoinPool{Pool: s.Pool, Process: s.Process, Address: s.Join.Address}).Incarnation
		}
	}
	v := n.View()
	out.Lineage, out.Index, out.TTL = v.Lineage, v.Index, v.LeaseTTL()
	return out, nil
}

func (*node) WorkerBacklog() sessions.Backlog { return sessions.Backlog{} }

// servingWorkers returns the server of the leader. Its cluster has the pools own and other, of one slot each.
func servingWorkers(t *testing.T, change ...func(*Config)) (*backend, *Server) {
	b := newBackend(t)
	for _, id := range []placement.NodeID{"n1", "n2", "n3"} {
		b.must(&fsm.Announce{Node: id, Instance: "instance-" + string(id), Process: "new-" + string(id), Role: placement.RoleServer, FeatureLevel: fsm.Level})
	}
	b.must(&fsm.RaiseLevel{Level: placement.PoolsLevel})
	for _, id := range []placement.PoolID{"own", "other"} {
		b.must(&fsm.PutPool{Pool: id, Slots: 1, OnSilence: placement.SilenceStop})
	}
	n, s := b.serve("n1", change...)
	dispatchFor(t, n, s)
	return b, s
}

func dispatchFor(t *testing.T, n *node, s *Server) {
	d := dispatch.New(n, nil)
	var running sync.WaitGroup
	running.Go(func() { d.Run(t.Context()) })
	t.Cleanup(running.Wait)
	s.cfg.Workers = d
}

// syncBody returns a request of aProcess with further fields.
func syncBody(format string, args ...any) string {
	return `{"process":"` + aProcess + `"` + fmt.Sprintf(format, args...) + "}"
}

// A worker joins, gets its list, and then none while that stays the same; callers find it.
func TestSyncAndLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, s := servingWorkers(t)
		const path, lookup = "/v1/pools/own/sync", "/v1/pools/own/lookup?key=ann"
		has := func(w *httptest.ResponseRecorder, want string) {
			t.Helper()
			if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) || strings.Contains(w.Body.String(), aProcess) {
				t.Errorf("%d %s, want %s", w.Code, w.Body, want)
			}
		}
		has(ask(t, s, http.MethodGet, lookup, ""), `{"chain":"own-0","owner":null}`)
		refusedWith(t, ask(t, s, http.MethodPost, lookup, ""), api.NoWorker, "")
		joined := ask(t, s, http.MethodPost, path, syncBody(`,"session":null,"address":"pod:80"`))
		has(joined, `"revision":0,"valid_ms":0,"on_silence":"stop","owned":[],`)
		session := into[api.SyncAnswer](t, joined, http.StatusOK).Session
		b.must(&fsm.GrantChains{Items: []fsm.Grant{{Chain: "own-0", To: placement.Incarnation(session)}}})
		token := b.m.View().Owner("own-0").Token

		listed := ask(t, s, http.MethodPost, path, syncBody(`,"session":%d`, session))
		has(listed, fmt.Sprintf(`"valid_ms":4300,"on_silence":"stop","owned":[{"chain":"own-0","key":null,"token":%d,"yield":false}]`, token))
		again := syncBody(`,"session":%d,"revision":%d,"wait_ms":1e3`, session, into[api.SyncAnswer](t, listed, http.StatusOK).Revision)
		has(ask(t, s, http.MethodPost, path, again), `"owned":null`)
		copied := `,"session":%d,"released":[{"chain":"a","key":null,"token":1,"yield":true},{"chain":"b","key":%q,"token":1}]`
		has(ask(t, s, http.MethodPost, path, syncBody(copied, session, strings.Repeat("k", placement.KeyBytesMax-1)+"\n")), `"valid_ms":4300`)
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			has(ask(t, s, method, lookup, ""), fmt.Sprintf(`"owner":{"node":"own:%d","address":"pod:80","token":%d}`, session, token))
			refusedWith(t, ask(t, s, method, "/v1/pools/none/lookup?key=ann", ""), api.UnknownPool, "")
			refusedWith(t, ask(t, s, method, "/v1/pools/own/lookup?key", ""), api.Invalid, "key")
		}

		b.must(&fsm.StopWorker{Session: placement.Incarnation(session)})
		b.must(&fsm.RevokeChains{Items: []fsm.Ownership{{Chain: "own-0", Token: token}}})
		has(ask(t, s, http.MethodPost, path, again), `"owned":[]`)
		has(ask(t, s, http.MethodGet, lookup, ""), `"owner":null`)
		refusedWith(t, ask(t, s, http.MethodPost, path, syncBody(`,"session":99999`)), api.UnknownSession, "")
	})
}

// Where keys are ids, a lookup finds the chains of that pool and no others.
func TestLookupByID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, s := servingWorkers(t)
		b.must(&fsm.PutPool{Pool: "jobs", OnSilence: placement.SilenceStop})
		into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/mail", `{"spec":{"pool":"jobs"}}`), http.StatusCreated)
		into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/web", `{"spec":{"desired":1}}`), http.StatusCreated)
		session := into[api.SyncAnswer](t, ask(t, s, http.MethodPost, "/v1/pools/jobs/sync", syncBody("")), http.StatusOK).Session
		b.must(&fsm.GrantChains{Items: []fsm.Grant{{Chain: "mail", To: placement.Incarnation(session)}}})
		const lookup = "/v1/pools/jobs/lookup?key="
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			if got := into[api.Lookup](t, ask(t, s, method, lookup+"mail", ""), http.StatusOK); got.Chain != "mail" || got.Owner == nil {
				t.Errorf("%s: %+v", method, got)
			}
			for _, key := range []string{"none", "own-0", "web"} {
				refusedWith(t, ask(t, s, method, lookup+key, ""), api.UnknownChain, "")
			}
			refusedWith(t, ask(t, s, method, lookup+"a@b", ""), api.Invalid, "key")
		}
	})
}

// A malformed request is refused with the name of its field, changes nothing, and never shows the process.
func TestSyncRefuses(t *testing.T) {
	b, s := servingWorkers(t)
	before, long := b.m.View().Index, strings.Repeat("x", 257)
	for body, field := range map[string]string{
		``:                                "body",
		`{}`:                              "process",
		`{"process":7}`:                   "process",
		`{"process":"` + aProcess + `0"}`: "process",
		`{"process":"` + strings.Repeat("0", 32) + `"}`: "process",
		syncBody(`,"session":-1`):                       "session",
		syncBody(`,"wait_ms":-1`):                       "wait_ms",
		syncBody(`,"wait":1`):                           "wait",
		syncBody(`,"name":%q`, long):                    "name",
		syncBody(`,"zone":"a\nb"`):                      "zone",
		syncBody(`,"address":"pod"`):                    "address",
		syncBody(`,"address":":80"`):                    "address",
		syncBody(`,"address":"0.0.0.0:80"`):             "address",
		syncBody(`,"address":"[::]:80"`):                "address",
		syncBody(`,"address":"http://pod:80"`):          "address",
		syncBody(`,"labels":{"a":%q}`, long):            "labels",
		syncBody(`,"released":[{"token":1}]`):           "released[0].chain",
		syncBody(`,"released":[{"chain":"c"}]`):         "released[0].token",
		syncBody(`,"load":[{"chain":"c","value":-1}]`):  "load[0].value",
	} {
		w := ask(t, s, http.MethodPost, "/v1/pools/own/sync", body)
		if refusedWith(t, w, api.Invalid, field); strings.Contains(w.Body.String(), aProcess[:8]) {
			t.Errorf("the answer shows the process: %s", w.Body)
		}
	}
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/pools/a:b/sync", syncBody("")), api.Invalid, "pool")
	if b.m.View().Index != before {
		t.Error("a refused request has changed the state")
	}

	n, old := newBackend(t).serve("n1")
	dispatchFor(t, n, old)
	refusedWith(t, ask(t, old, http.MethodPost, "/v1/pools/own/sync", syncBody("")), api.Unsupported, "")
	refusedWith(t, ask(t, old, http.MethodPost, "/v1/pools/own/lookup?key=a", ""), api.Unsupported, "")
}

// Workers have a limit of their own, so operators get through when it is reached.
func TestWorkersLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := servingWorkers(t, func(c *Config) { c.Limits = Limits{Workers: 1, Requests: 1, Watchers: 1} })
		post := func(body string) *httptest.ResponseRecorder {
			return ask(t, s, http.MethodPost, "/v1/pools/own/sync", body)
		}
		session := into[api.SyncAnswer](t, post(syncBody("")), http.StatusOK).Session
		revision := into[api.SyncAnswer](t, post(syncBody(`,"session":%d`, session)), http.StatusOK).Revision
		var waiting sync.WaitGroup
		defer waiting.Wait()
		waiting.Go(func() { post(syncBody(`,"session":%d,"revision":%d,"wait_ms":1000`, session, revision)) })
		synctest.Wait()
		w := post(syncBody(""))
		if refusedWith(t, w, api.Overloaded, ""); w.Header().Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		into[api.ClusterStatus](t, ask(t, s, http.MethodGet, "/v1/status", ""), http.StatusOK)
		into[api.ChainList](t, ask(t, s, http.MethodGet, "/v1/chains?wait=1s", ""), http.StatusOK)
	})
}

// W8: a token of the role worker may sync, look up and watch in its pool, also through a node that
// forwards, and may use no other route or pool.
func TestWorkerRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := servingWorkers(t)
		n1, _ := b.serve("n1")
		n2, _ := b.serve("n2")
		b.addrs["n1"], n2.transport = "n1:7400", handlerTransport{b.guarded(n1).Peers()}
		s := b.guarded(n2)
		dispatchFor(t, n2, s)
		status := func(method, target string) int {
			ctx, cancel := context.WithTimeout(t.Context(), attemptMin) // for streams
			defer cancel()
			r, w := httptest.NewRequestWithContext(ctx, method, target, http.NoBody), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer worker")
			s.ServeHTTP(w, r)
			return w.Code
		}
		allowed := map[string]struct {
			query  string
			status int
		}{
			"POST /v1/pools/{pool}/sync":   {"", http.StatusBadRequest}, // it has no body
			"POST /v1/pools/{pool}/lookup": {"?key=a", http.StatusServiceUnavailable},
			"GET /v1/pools/{pool}/lookup":  {"?key=a", http.StatusOK},
			"GET /v1/pools/{pool}":         {"", http.StatusOK},
			"GET /v1/chains":               {"?pool={pool}", http.StatusOK},
			"GET /v1/events":               {"?pool={pool}", http.StatusOK},

			"PUT " + unreachablePath:    {"", http.StatusBadRequest},
			"DELETE " + unreachablePath: {"", http.StatusNotImplemented}, // at this feature level
		}
		for pattern, rt := range s.routes {
			if _, open := rt.requiredRole(); open {
				continue
			}
			want, ok := allowed[pattern]
			if delete(allowed, pattern); !ok {
				want.query, want.status = "?pool={pool}", http.StatusForbidden
			}
			for pool, expected := range map[string]int{"own": want.status, "other": http.StatusForbidden} {
				target := strings.NewReplacer("{pool}", pool, "{id}", "n1", "{chain}", "c").Replace(rt.path + want.query)
				if got := status(rt.method, target); got != expected {
					t.Errorf("%s %s: %d, want %d", rt.method, target, got, expected)
				}
			}
		}
		if len(allowed) > 0 {
			t.Errorf("these routes do not exist: %v", allowed)
		}
		for _, query := range []string{"", "?pool=", "?prefix=own-", "?pool=own&pool=other", "?pool=own&at=1s"} {
			if got := status(http.MethodGet, "/v1/chains"+query); got != http.StatusForbidden {
				t.Errorf("/v1/chains%s: %d", query, got)
			}
		}
	})
}
