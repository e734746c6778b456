package server

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

func workerPath(w *placement.Worker, verb string) string {
	return fmt.Sprintf("/v1/pools/%s/workers/%s/%s", w.Pool, w.Node(), verb)
}

// Settings are read like the fields of a spec, become the defaults of chains, and outlast the PUT of a client
// that does not know them. A wrong one names its field.
func TestPoolSettings(t *testing.T) {
	b := newPools(t)
	_, s := b.serve("n1")
	b.enlist("rooms", "pod-0")
	const path = "/v1/pools/rooms"
	put := func(body string) *api.PoolSettings {
		t.Helper()
		return into[api.Pool](t, ask(t, s, http.MethodPut, path, body), http.StatusOK).Settings
	}
	long := "node!=" + strings.Repeat("pod", 30)
	want := &api.PoolSettings{
		WorkerChainsMax: new(9), WorkersMin: new(2), Weight: new(2.5),
		Require: []string{"zone!=x", "zone!=y", long}, Prefer: []string{"gpu"}, Placement: api.PlacementScorer,
		Cooldown: new(api.Duration(time.Hour)), HandoverTimeout: new(api.Duration(time.Minute)), Quarantine: new(false),
	}
	put(`{"slots":4,"settings":{"worker_chains_max":9,"workers_min":2,"weight":2.5,"prefer":["gpu"],
		"require":["zone != x,y","` + long + `"],"placement":"scorer","cooldown":"1h","handover_timeout":"1m",
		"quarantine":false}}`)
	for _, body := range []string{`{"slots":4}`, ask(t, s, http.MethodGet, path, "").Body.String()} {
		if diff := cmp.Diff(want, put(body)); diff != "" {
			t.Errorf("PUT %s (-want +got):\n%s", body, diff)
		}
	}
	w := ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"pool":"rooms","prefer":["tpu"],"gap":0.2}}`)
	c := into[api.Chain](t, w, http.StatusCreated)
	if *c.Spec.Weight != 2.5 || len(c.Spec.Require) != 3 || c.Spec.Prefer[0] != "tpu" || len(c.Warnings) > 0 {
		t.Errorf("the chain has the spec %+v, and the warnings %q", c.Spec, c.Warnings)
	}

	before := b.index
	for field, value := range map[string]string{
		"worker_chains_max": "0", "workers_min": "-1", "weight": "0", "require": `["zone!=A"]`, "prefer": `["a:b"]`,
		"placement": `"best"`, "cooldown": `"0s"`, "handover_timeout": `"2h"`,
	} {
		body := fmt.Sprintf(`{"slots":4,"settings":{%q:%s}}`, field, value)
		refusedWith(t, ask(t, s, http.MethodPut, path, body), api.Invalid, "settings."+field)
	}
	if b.index != before {
		t.Errorf("wrong settings made %d log entries", b.index-before)
	}
	if got := put(`{"slots":4,"settings":{}}`); got != nil {
		t.Errorf("after a reset, the settings are %+v", got)
	}
}

// While a server may have an older build, nothing that it does not know gets into the log.
func TestPoolSettingsNeedTheirLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		b.must(&fsm.RaiseLevel{Level: placement.PoolSettingsLevel - 1})
		_, s := b.serve("n1")
		into[api.Pool](t, ask(t, s, http.MethodPut, "/v1/pools/p", `{"settings":{}}`), http.StatusCreated)
		w := b.enlist("p", "pod-0")
		before := b.index
		for request, body := range map[string]string{
			"PUT /v1/pools/p":                     `{"settings":{"workers_min":2}}`,
			"PUT /v1/chains/c":                    `{"spec":{"pool":"p","require":["gpu"]}}`,
			"POST " + workerPath(w, "cordon"):     "",
			"POST " + workerPath(w, "evict"):      "",
			"PUT " + workerPath(w, "unreachable"): `{"error":"refused"}`,
		} {
			method, path, _ := strings.Cut(request, " ")
			refusedWith(t, ask(t, s, method, path, body), api.Unsupported, "")
		}
		if b.index != before {
			t.Errorf("%d log entries", b.index-before)
		}
	})
}

// A session or a name is cordoned, drained and uncordoned, and a worker evicted. A name that the pool does not
// know is refused, because it is probably a typo.
func TestWorkerActs(t *testing.T) {
	b := newPools(t)
	_, s := b.serve("n1")
	const path = "/v1/pools/rooms/workers"
	first := b.enlist("rooms", "pod/0", "rooms-0")
	post := func(path, body string) {
		t.Helper()
		into[api.Done](t, ask(t, s, http.MethodPost, path, body), http.StatusOK)
	}
	shows := func(query, want string) {
		t.Helper()
		l := fetch[api.WorkerList](t, s, path+query)
		got := fmt.Sprint(list(l.Workers, func(w api.Worker) string { return w.Eligibility + w.DrainBlocked }), l.Holds)
		if got != want {
			t.Errorf("workers and holds are %q, want %q", got, want)
		}
	}
	post(workerPath(first, "cordon"), "")
	shows("", "[cordoned] []")
	post(path+"/pod%2F0/drain", `{"reason":"old"}`)
	shows("", "[drainingpool rooms has no other worker] [{pod/0 draining}]")
	second := b.enlist("rooms", "pod/0")
	shows("?worker="+string(second.Node()), "[draining] [{pod/0 draining}]")
	refusedWith(t, ask(t, s, http.MethodPost, path+"/pod%2F0/evict", ""), api.Invalid, "worker")
	post(path+"/pod%2F0/uncordon", "")
	b.enlist("rooms", "other")
	shows("?worker=pod%2F0", "[eligible eligible] []")

	for _, verb := range []string{"cordon", "drain", "uncordon", "evict"} {
		refusedWith(t, ask(t, s, http.MethodPost, path+"/typo/"+verb, ""), api.UnknownNode, "")
		refusedWith(t, ask(t, s, http.MethodPost, path+"/rooms:1/"+verb, ""), api.UnknownSession, "")
	}
	post(path+"/later/cordon", `{"absent":true}`)
	shows("?worker=later", "[] [{later cordoned}]")
	post(workerPath(first, "evict"), "")
	if !b.m.View().Owner("rooms-0").Revoked {
		t.Error("the evicted worker keeps its chain")
	}
}

// The tokens of a proxy may report a worker. A repeated report is committed only when the last one has aged,
// and none is an act.
func TestUnreachableReports(t *testing.T) {
	b := newPools(t)
	b.must(&fsm.PutPool{Pool: "own", OnSilence: placement.SilenceStop})
	n, open := b.serve("n1")
	s := b.guarded(n)
	w := b.enlist("own", "pod-0")
	path := workerPath(w, "unreachable")
	commits := func(method, body string, token api.Role, want uint64) {
		t.Helper()
		before := b.index
		headers := append(bearer(string(token)), api.HeaderIdempotencyKey, fmt.Sprint("key-", before))
		into[api.Done](t, ask(t, s, method, path, body, headers...), http.StatusOK)
		if got := b.index - before; got != want {
			t.Errorf("%s as %s made %d log entries, want %d", method, token, got, want)
		}
	}
	const report = `{"error":"connection refused"}`
	commits(http.MethodDelete, "", api.RoleWorker, 0)
	commits(http.MethodPut, report, api.RoleWorker, 1)
	commits(http.MethodPut, report, api.RoleRead, 0)
	b.now = b.now.Add(placement.UnreachableFor / 2)
	other := b.enlist("rooms", "pod-1")
	commits(http.MethodPut, report, api.RoleRead, 1)
	commits(http.MethodDelete, "", api.RoleRead, 1)
	if acts := fetch[api.ActList](t, open, "/v1/audit").Acts; len(acts) > 0 {
		t.Errorf("the audit has %+v", acts)
	}

	worker := bearer(string(api.RoleWorker))
	refusedWith(t, ask(t, s, http.MethodPut, workerPath(other, "unreachable"), report, worker...), api.Forbidden, "")
	refusedWith(t, ask(t, s, http.MethodPost, workerPath(w, "evict"), "", worker...), api.Forbidden, "")
	foreign := strings.Replace(path, string(w.Node()), string(other.Node()), 1)
	refusedWith(t, ask(t, s, http.MethodPut, foreign, report, worker...), api.UnknownNode, "")
	refusedWith(t, ask(t, s, http.MethodPut, path, `{"error":""}`, worker...), api.Invalid, "error")

	_, s = b.serve("n1", func(c *Config) { c.PoolLeader = renewedBefore(time.Minute) })
	commits(http.MethodPut, report, api.RoleRead, 0) // it has died
}

// Each trouble of a pool gives one finding with its advice, which ends with the trouble.
func TestFindingsOfWorkers(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	var idle time.Duration
	_, s := b.serve("n1", func(c *Config) { c.LeaderTime = func() placement.Time { return b.now.Add(idle) } })
	finds := func(after time.Duration, kinds, text string) {
		t.Helper()
		idle = after
		found := fetch[api.ClusterStatus](t, s, "/v1/status").Findings
		got := strings.Join(list(found, func(f api.Finding) string { return f.Kind }), " ")
		if got != kinds || !strings.Contains(fmt.Sprint(found), text) || (len(found) > 0 && found[0].Pool != "p") {
			t.Errorf("findings %+v, want %q with %q", found, kinds, text)
		}
	}
	settings := func(to placement.PoolSettings) {
		b.must(fsm.PutPool{Pool: "p", Slots: 2, OnSilence: placement.SilenceStop}.WithSettings(to))
	}
	settings(placement.PoolSettings{WorkersMin: 2})
	w := b.enlist("p", "pod-0")
	condition := func(kind placement.ConditionKind, why string) {
		b.must(&fsm.SetWorkerCondition{Session: w.ID, Kind: kind, Why: why})
	}
	hold := func(e placement.Eligibility) {
		b.must(&fsm.SetWorkerEligibility{Pool: "p", Name: w.Name, Eligibility: e})
	}
	grant := func(id placement.ChainID) { b.mustAll(&fsm.GrantChains{Items: []fsm.Grant{{Chain: id, To: w.ID}}}) }
	finds(time.Hour, "pool-starting", "--workers-min 1")
	settings(placement.PoolSettings{Require: []string{"gpu"}})
	finds(time.Hour, "pool-vacant", "meets the constraint")
	settings(placement.PoolSettings{WorkerChainsMax: 1})
	grant("p-0")
	finds(time.Hour, "pool-vacant", "--worker-chains-max")
	settings(placement.PoolSettings{})
	hold(placement.Cordoned)
	finds(time.Hour, "pool-vacant", "pool uncordon p")
	hold(placement.Eligible)
	grant("p-1")

	condition(placement.WorkerNotReady, "warming up")
	finds(time.Minute, "", "")
	finds(time.Hour, "worker-not-ready", "Warming up")
	condition(placement.WorkerNotReady, "")
	condition(placement.WorkerUnreachable, "refused")
	finds(0, "worker-unreachable", "pod-0:80")
	finds(placement.UnreachableFor, "", "")
	for range 3 {
		b.giveBack("p-0")
		grant("p-0")
	}
	condition(placement.WorkerFailing, "exit status 1")
	finds(0, "worker-failing", "pool drain p "+string(w.Node()))
	b.now = b.now.Add(time.Hour)
	condition(placement.WorkerFailing, "")
	hold(placement.Cordoned)
	finds(0, "worker-cordoned", `pool uncordon p "pod-0"`)
	hold(placement.Draining)
	finds(0, "worker-drain-stuck", "no other worker")
}

// A name that keeps crashing is a finding, also without a session. A chain that explains crashes is the only
// one, until an operator releases it.
func TestFindingsOfCrashes(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	b.must(&fsm.PutPool{Pool: "p", Slots: 10, OnSilence: placement.SilenceStop})
	_, s := b.serve("n1")
	finds := func(want string) {
		t.Helper()
		status := fetch[api.ClusterStatus](t, s, "/v1/status")
		if got := strings.Join(list(status.Findings, func(f api.Finding) string { return f.Title }), " "); got != want {
			t.Errorf("findings %q, want %q", got, want)
		}
	}
	for i := 1; i < 10; i++ {
		b.enlist("p", fmt.Sprint("pod-", i), placement.ChainID(fmt.Sprint("p-", i)))
	}
	crash := func(name string, alone bool) {
		w := b.enlist("p", name, "p-0")
		b.must(&fsm.RecordCrash{Session: w.ID, Alone: alone})
		b.must(&fsm.ExpireLease{Incarnation: w.ID})
	}
	crash("flaky", false)
	finds("")
	crash("flaky", false)
	finds(`Worker "flaky" of pool p keeps crashing.`)
	b.now = b.now.Add(placement.CrashMemory)
	for b.m.View().Chain("p-0").Quarantine == nil {
		crash("victim", true)
	}
	b.now = b.now.Add(10 * time.Second)
	b.enlist("p", "victim")
	finds("Chain p-0 of pool p is quarantined for crashing workers.")
	into[api.Done](t, ask(t, s, http.MethodPost, "/v1/chains/p-0/retry", ""), http.StatusOK)
	b.enlist("p", "last", "p-0")
	finds("")
}
