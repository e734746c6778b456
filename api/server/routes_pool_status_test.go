package server

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The status and the metrics follow a pool from its start through each fault. They are quiet while it
// is well, also while a chain is between two owners.
func TestStatusOfPools(t *testing.T) {
	b := newPools(t)
	var idle time.Duration // since the last log entry
	_, s := b.serve("n1", func(c *Config) { c.LeaderTime = func() placement.Time { return b.now.Add(idle) } })
	finds := func(want string) api.ClusterStatus {
		t.Helper()
		status := fetch[api.ClusterStatus](t, s, "/v1/status")
		kinds := list(status.Findings, func(f api.Finding) string { return strings.TrimSpace(f.Kind + " " + string(f.Pool)) })
		if got := strings.Join(kinds, ", "); got != want {
			t.Errorf("findings %q, want %q", got, want)
		}
		return status
	}
	finds("pool-no-workers rooms, pool-no-workers chat")
	w, chat := b.enlist("rooms", "pod-0", "rooms-0", "rooms-1", "rooms-2", "rooms-3"), b.enlist("chat", "pod-1")
	b.firstUse(chat, "ann")
	finds("")

	b.giveBack("rooms-3")
	status := finds("")
	if p := status.Pools; p.Total != 2 || p.Workers != 2 || p.Chains != 5 || p.Vacant != 1 || len(p.List) != 2 ||
		status.Owned.Total != 5 || status.Owned.Vacant != 1 || status.Chains != (api.ChainCounts{Total: 5, Healthy: 5}) {
		t.Errorf("pools %+v, owned %+v, chains %+v", p, status.Owned, status.Chains)
	}
	idle = 5 * time.Second
	finds("pool-vacant rooms")

	b.must(&fsm.SetBrake{Pool: "rooms", For: time.Minute, ChainsMax: 3})
	b.must(&fsm.PutPool{Pool: "chat", OnDemand: true, OnSilence: placement.SilenceStop, ChainsMax: 1})
	b.enlist("rooms", "pod-2")
	b.must(&fsm.HandOver{Chain: "rooms-0", Cause: placement.YieldOperator})
	b.mustAll(&fsm.RevokeChains{Items: []fsm.Ownership{{Chain: "rooms-0", Token: b.m.View().Owner("rooms-0").Token}}})
	finds("pool-vacant rooms, pool-brake rooms, worker-stuck rooms, pool-full chat")
	text := ask(t, s, http.MethodGet, "/metrics", "").Body.String()
	for _, line := range []string{`workers{pool="rooms"} 2`, `chains{pool="rooms"} 4`, `vacant_chains{pool="rooms"} 1`, `brake{pool="rooms"} 1`, `brake{pool="chat"} 0`} {
		if !strings.Contains(text, "\nholdfast_pool_"+line+"\n") || strings.Contains(text, string(w.Node())) {
			t.Errorf("the metrics lack %s, or name a worker", line)
		}
	}
	b.giveBack("rooms-0")
	idle = time.Minute
	finds("pool-vacant rooms, pool-full chat")

	b.restore("lineage-2")
	if kinds := list(fetch[api.ClusterStatus](t, s, "/v1/status").Findings, func(f api.Finding) string { return f.Kind }); !slices.Contains(kinds, "pools-held") {
		t.Errorf("after a restore: %v", kinds)
	}
}

// The explanation of a pool's chain says how its owner got it, or why it has none.
func TestExplainInAPool(t *testing.T) {
	b := newPools(t)
	_, s := b.serve("n1")
	says := func(id placement.ChainID, format string, args ...any) {
		t.Helper()
		e := fetch[api.Explanation](t, s, "/v1/chains/"+string(id)+"/explain")
		if want := fmt.Sprintf(format, args...); e.Text != want || e.Pool == "" || (e.Owner == nil) == (e.Vacant == nil) || len(e.Candidates) > 0 {
			t.Errorf("got %+v, want the text %q", e, want)
		}
	}
	says("rooms-0", "it has no owner: pool rooms has no worker")
	first, next, chat := b.enlist("rooms", "pod-0", "rooms-0"), b.enlist("rooms", "pod-1"), b.enlist("chat", "pod-2")
	says("rooms-0", "worker %s got it when it was vacant, as the worker that owned least", first.Node())
	says(b.firstUse(chat, "ann"), "worker %s got it at the first use of its key", chat.Node())
	b.mustAll(&fsm.ReleaseChains{Session: first.ID, Items: []fsm.WorkerRelease{{Chain: "rooms-0", Token: b.m.View().Owner("rooms-0").Token, To: next.ID}}})
	says("rooms-0", "worker %s got it from its last owner", next.Node())
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/chains/rooms-0/explain?node=n1", ""), api.Invalid, "node")
}

// A chain that is given up again and again shows in the status and its explanation, until that has ended.
func TestFailingPool(t *testing.T) {
	b := newPools(t)
	var idle time.Duration
	_, s := b.serve("n1", func(c *Config) { c.LeaderTime = func() placement.Time { return b.now.Add(idle) } })
	check := func(want bool) {
		t.Helper()
		found := slices.ContainsFunc(fetch[api.ClusterStatus](t, s, "/v1/status").Findings,
			func(f api.Finding) bool { return f.Kind == "pool-failing" && f.Chain == "rooms-0" })
		if text := fetch[api.Explanation](t, s, "/v1/chains/rooms-0/explain").Text; found != want || strings.Contains(text, "up 3 times lately") != want {
			t.Errorf("finding: %v, want %v; explanation %q", found, want, text)
		}
	}
	w := b.enlist("rooms", "pod-0", "rooms-0")
	for range chainindex.FailingFrom {
		check(false)
		b.giveBack("rooms-0")
		b.mustAll(&fsm.GrantChains{Items: []fsm.Grant{{Chain: "rooms-0", To: w.ID}}})
	}
	check(true)
	idle = 2 * chainindex.FailingFor
	check(false)
}

// W21: a pool is failing while several keys are deleted again and again. One typo or a scanner shows nothing.
func TestDroppedKeys(t *testing.T) {
	b := newPools(t)
	var idle time.Duration
	_, s := b.serve("n1", func(c *Config) { c.LeaderTime = func() placement.Time { return b.now.Add(idle) } })
	check := func(when string, want bool) {
		t.Helper()
		found := slices.ContainsFunc(fetch[api.ClusterStatus](t, s, "/v1/status").Findings,
			func(f api.Finding) bool { return f.Kind == "pool-failing" })
		if found != want {
			t.Errorf("%s: the finding is there: %v", when, found)
		}
	}
	w := b.enlist("chat", "pod-0")
	drop := func(keys ...string) {
		for _, key := range keys {
			id := b.firstUse(w, key)
			failed := fsm.WorkerRelease{Chain: id, Token: b.m.View().Owner(id).Token}
			b.mustAll(&fsm.ReleaseChains{Session: w.ID, Items: []fsm.WorkerRelease{failed}})
			b.mustAll(&fsm.GrantChains{Items: []fsm.Grant{{Chain: id, To: w.ID}}})
			b.giveBack(id)
		}
	}
	for _, key := range []string{"ann", "bob", "ann", "bob"} {
		b.giveBack(b.firstUse(w, key))
	}
	check("tenants go idle", false)
	drop("a", "b", "c", "d")
	check("a scanner", false)
	drop("typo", "typo", "typo")
	check("one typo", false)
	drop("ann", "bob")
	check("tenants fail", true)
	idle = 2 * chainindex.FailingFor
	check("later", false)
}

// renewedBefore is a leader at which every worker has last renewed that long ago.
type renewedBefore time.Duration

func (renewedBefore) WhyPoolChain(placement.ChainID) string { return "" }
func (renewedBefore) WorkerRenewals() float64               { return 0 }
func (d renewedBefore) WorkerRenewed(placement.Incarnation) (time.Duration, bool) {
	return time.Duration(d), true
}

// A worker is silent after half a lease.
func TestSilentWorker(t *testing.T) {
	b := newPools(t)
	b.enlist("rooms", "pod-0")
	for ago, want := range map[time.Duration]bool{2 * time.Second: false, 3 * time.Second: true} {
		_, s := b.serve("n1", func(c *Config) { c.PoolLeader = renewedBefore(ago) })
		if got := fetch[api.WorkerList](t, s, "/v1/pools/rooms/workers").Workers[0].Silent; got != want {
			t.Errorf("after %v: silent is %v", ago, got)
		}
	}
}

// What is only for nodes and their chains says so when it is asked of a worker or its chain.
func TestNotForPools(t *testing.T) {
	_, s := newPools(t).serve("n1")
	for request, want := range map[string]string{
		"GET /v1/nodes/rooms:18":         "holdfast pool show rooms",
		"GET /v1/nodes/rooms:18/explain": "holdfast pool show rooms",
		"POST /v1/chains/gone/undelete":  "belonged to a pool",
	} {
		method, path, _ := strings.Cut(request, " ")
		if w := ask(t, s, method, path, ""); w.Code/100 != 4 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s, want %q", request, w.Code, w.Body, want)
		}
	}
}

// BenchmarkManyWorkers measures what operators ask of 10,000 workers with 100,000 chains, after each change.
func BenchmarkManyWorkers(b *testing.B) {
	c := newPools(b)
	_, s := c.serve("n1")
	c.must(&fsm.PutPool{Pool: "big", Slots: 100_000, OnSilence: placement.SilenceStop})
	for part := range 100 {
		var joins fsm.Batch
		for i := range 100 {
			joins.Ops = append(joins.Ops, fsm.Op{Body: &fsm.JoinPool{Pool: "big", Process: sha256.Sum256(fmt.Append(nil, part, i))}})
		}
		var grants fsm.GrantChains
		for i, r := range c.apply(joins) {
			for slot := range 10 {
				grants.Items = append(grants.Items, fsm.Grant{Chain: placement.ChainID(fmt.Sprint("big-", part*1000+i*10+slot)), To: r.Incarnation})
			}
		}
		c.mustAll(&grants)
	}
	for _, target := range []string{"status", "overview", "pools/big/workers", "chains?pool=rooms", "chains?vacant", "chains/big-7/explain"} {
		b.Run(strings.ReplaceAll(target, "/", "-"), func(b *testing.B) {
			fetch[any](b, s, "/v1/"+target)
			for b.Loop() {
				c.must(&fsm.SetBrake{Pool: "rooms", For: time.Minute, ChainsMax: 1})
				s.overviews.until = time.Time{}
				ask(b, s, http.MethodGet, "/v1/"+target, "")
			}
		})
	}
}
