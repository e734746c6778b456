package server

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// newPools returns a cluster with the pool rooms of four slots, and the pool chat with chains on demand.
func newPools(t testing.TB) *backend {
	t.Helper()
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	b.must(&fsm.PutPool{Pool: "rooms", Slots: 4, OnSilence: placement.SilenceStop})
	b.must(&fsm.PutPool{Pool: "chat", OnDemand: true, OnSilence: placement.SilenceStop})
	return b
}

// enlist begins a session, and grants it chains. Its address is NAME:80.
func (b *backend) enlist(pool placement.PoolID, name string, chains ...placement.ChainID) *placement.Worker {
	b.t.Helper()
	process := sha256.Sum256(fmt.Append(nil, b.index))
	session := b.must(&fsm.JoinPool{Pool: pool, Process: process, Name: name, Address: name + ":80", Zone: "a"}).Incarnation
	for _, id := range chains {
		b.mustAll(&fsm.GrantChains{Items: []fsm.Grant{{Chain: id, To: session}}})
	}
	return b.m.View().Worker(session)
}

// mustAll is must for an operation with items.
func (b *backend) mustAll(body fsm.Body) {
	b.t.Helper()
	if codes := b.must(body).Items; slices.ContainsFunc(codes, func(c placement.Code) bool { return c != placement.Accepted }) {
		b.t.Fatalf("%T: %v", body, codes)
	}
}

// firstUse creates the chain of a key for a worker.
func (b *backend) firstUse(w *placement.Worker, key string) placement.ChainID {
	b.t.Helper()
	b.mustAll(&fsm.UseKeys{Pool: w.Pool, Items: []fsm.Use{{Key: key, To: w.ID}}})
	id, _ := b.m.View().Pool(w.Pool).ChainOf(key)
	return id
}

// giveBack releases a chain for its worker, as idle.
func (b *backend) giveBack(id placement.ChainID) {
	b.t.Helper()
	o := b.m.View().Owner(id)
	b.mustAll(&fsm.ReleaseChains{Session: o.Incarnation, Items: []fsm.WorkerRelease{{Chain: id, Token: o.Token, Idle: true}}})
}

// fetch returns the answer of a GET that succeeds.
func fetch[T any](t testing.TB, s *Server, target string) T {
	t.Helper()
	return into[T](t, ask(t, s, http.MethodGet, target, ""), http.StatusOK)
}

// A pool is created once, can be written back as it was read, and changes only its chains_max. Each
// change is in the audit log, and a retry gets the first answer.
func TestPutPool(t *testing.T) {
	b := newPools(t)
	_, s := b.serve("n1")
	const path = "/v1/pools/jobs"
	create := `{"slots":3,"on_silence":"continue","reason":"launch"}`
	want := api.Pool{ID: "jobs", Slots: new(3), OnSilence: "continue", Chains: 3, Vacant: 3}
	for range 2 {
		w := ask(t, s, http.MethodPut, path, create, api.HeaderIdempotencyKey, "k", "If-None-Match", "*")
		if diff := cmp.Diff(want, into[api.Pool](t, w, http.StatusCreated)); diff != "" || w.Header().Get("Location") == "" {
			t.Errorf("created at %q (-want +got):\n%s", w.Header().Get("Location"), diff)
		}
	}
	refusedWith(t, ask(t, s, http.MethodPut, path, create, "If-None-Match", "*"), api.Exists, "")
	into[api.Pool](t, ask(t, s, http.MethodPut, path, ask(t, s, http.MethodGet, path, "").Body.String()), http.StatusOK)

	want.ChainsMax = new(7)
	into[api.Pool](t, ask(t, s, http.MethodPut, path, `{"slots":3,"on_silence":"continue","chains_max":7}`), http.StatusOK)
	for field, body := range map[string]string{
		"slots":      `{"slots":4,"on_silence":"continue"}`,
		"on_silence": `{"slots":3}`,
	} {
		refusedWith(t, ask(t, s, http.MethodPut, path, body), api.Exists, field)
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/pools/chat", `{}`), api.Exists, "on_demand")
	if diff := cmp.Diff(want, fetch[api.Pool](t, s, path)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	into[api.Done](t, ask(t, s, http.MethodDelete, path+"?reason=over", ""), http.StatusOK)
	refusedWith(t, ask(t, s, http.MethodGet, path, ""), api.UnknownPool, "")
	refusedWith(t, ask(t, s, http.MethodDelete, path, ""), api.UnknownPool, "")
	var acts []string
	for _, a := range fetch[api.ActList](t, s, "/v1/audit?actor=anonymous").Acts {
		acts = append(acts, fmt.Sprint(a.Act, " ", a.Target, " ", a.Reason))
	}
	if len(acts) < 3 || acts[0] != "delete-pool jobs over" || acts[len(acts)-1] != "put-pool jobs launch" {
		t.Errorf("audit log: %q", acts)
	}
}

// A wrong request about a pool names its field, and changes nothing.
func TestBadPool(t *testing.T) {
	b := newPools(t)
	_, s := b.serve("n1")
	before := b.m.View().Revision
	for body, field := range map[string]string{
		`{"slots":0}`: "slots", `{"slots":-1}`: "slots", `{"slots":250001}`: "slots", `{"slots":"many"}`: "slots", `{"slot":1}`: "slot",
		`{"slots":2,"on_demand":true}`: "on_demand", `{"on_silence":"Stop"}`: "on_silence", `{"chains_max":0}`: "chains_max",
	} {
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/pools/p", body), api.Invalid, field)
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/pools/a:b", `{}`), api.Invalid, "pool")
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/pools/p/workers", ""), api.UnknownPool, "")
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/pools/rooms/workers?after=x", ""), api.Invalid, "after")
	for _, target := range []string{"/v1/chains", "/v1/events", "/v1/decisions"} {
		refusedWith(t, ask(t, s, http.MethodGet, target+"?pool=a:b", ""), api.Invalid, "pool")
	}
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/chains?owner=rooms:x", ""), api.Invalid, "owner")
	if now := b.m.View().Revision; now != before {
		t.Errorf("the revision went from %d to %d", before, now)
	}
}

// While a server may have an older build, nothing about pools gets into the log.
func TestPoolsNeedTheirLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		b.must(&fsm.RaiseLevel{Level: placement.PoolsLevel - 1})
		_, s := b.serve("n1")
		before := b.index
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/pools/p", `{}`), api.Unsupported, "")
		refusedWith(t, ask(t, s, http.MethodDelete, "/v1/pools/p", ""), api.Unsupported, "")
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"pool":"p"}}`), api.Unsupported, "")
		refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains:batch", `{"chains":[{"id":"c","spec":{"pool":"p"}}]}`), api.Unsupported, "")
		if pools := fetch[api.PoolList](t, s, "/v1/pools").Pools; b.index != before || len(pools) != 0 {
			t.Errorf("%d log entries, pools %v", b.index-before, pools)
		}
	})
}

// W8: no answer shows the hash of a worker's process. Pools and workers are listed page by page.
func TestListPoolsAndWorkers(t *testing.T) {
	b := newPools(t)
	_, s := b.serve("n1")
	first := b.enlist("rooms", "pod-0", "rooms-0", "rooms-1")
	b.enlist("chat", "other")
	second := b.enlist("rooms", "pod-1")

	pools := fetch[api.PoolList](t, s, "/v1/pools?limit=1")
	rest := fetch[api.PoolList](t, s, "/v1/pools?limit=1&after="+string(pools.Next))
	want := []api.Pool{
		{ID: "chat", OnDemand: true, OnSilence: "stop", Workers: 1},
		{ID: "rooms", Slots: new(4), OnSilence: "stop", Workers: 2, Chains: 4, Vacant: 2},
	}
	if diff := cmp.Diff(want, append(pools.Pools, rest.Pools...)); diff != "" || rest.Next != "" {
		t.Errorf("next %q (-want +got):\n%s", rest.Next, diff)
	}

	page := fetch[api.WorkerList](t, s, "/v1/pools/rooms/workers?limit=1")
	if diff := cmp.Diff([]api.Worker{{
		Session: uint64(first.ID), Node: string(first.Node()), Name: "pod-0", Address: "pod-0:80", Zone: "a",
		Labels: map[string]string{}, Since: api.ClusterTime(first.Since), Chains: 2,
		Weight: 1, Eligibility: "eligible", Conditions: []api.Condition{},
	}}, page.Workers); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	page = fetch[api.WorkerList](t, s, "/v1/pools/rooms/workers?limit=1&after="+string(page.Next))
	if len(page.Workers) != 1 || page.Workers[0].Node != string(second.Node()) || page.Next != "" {
		t.Errorf("the last page is %+v", page)
	}

	hash := first.Process[:6]
	forms := []string{hex.EncodeToString(hash), base64.StdEncoding.EncodeToString(hash), strings.ReplaceAll(strings.Trim(fmt.Sprintf("%d", hash), "[]"), " ", ",")}
	for _, target := range []string{
		"/v1/pools/rooms/workers", "/v1/chains", "/v1/chains?fields=owners", "/v1/chains/rooms-0/explain", "/v1/decisions", "/v1/audit",
		"/v1/overview", "/metrics",
	} {
		w := ask(t, s, http.MethodGet, target, "")
		if w.Code != http.StatusOK || slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(w.Body.String(), form) }) {
			t.Errorf("%s: %d %s", target, w.Code, w.Body)
		}
	}
}
