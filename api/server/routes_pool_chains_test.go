package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

func chainIDs(list api.ChainList) (ids []string) {
	for _, c := range list.Chains {
		ids = append(ids, c.ID)
	}
	for _, o := range list.Owners {
		ids = append(ids, o.Chain)
	}
	return ids
}

// A chain of a pool shows its worker and its key. What was read can be written back, also by a client that
// does not know the field pool, but the pool never changes.
func TestChainOfAPool(t *testing.T) {
	b := newPools(t)
	_, s := b.serve("n1")
	w := b.enlist("chat", "pod-0")
	path := "/v1/chains/" + string(b.firstUse(w, "ann"))
	c := fetch[api.Chain](t, s, path)
	if o := c.Owner; c.Key != "ann" || c.Spec.Pool != "chat" || c.Health != "healthy" || *c.Spec.Desired != 0 ||
		o.Node != string(w.Node()) || o.Name != "pod-0" || o.Address != "pod-0:80" || o.Zone != "a" {
		t.Errorf("chain %+v with owner %+v", c, o)
	}
	read := ask(t, s, http.MethodGet, path, "").Body.String()
	for _, body := range []string{read, strings.Replace(read, `,"pool":"chat"`, "", 1), `{"spec":{}}`} {
		if diff := cmp.Diff(c, into[api.Chain](t, ask(t, s, http.MethodPut, path, body), http.StatusOK)); diff != "" {
			t.Errorf("PUT %s (-before +after):\n%s", body, diff)
		}
	}

	into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/plain", `{}`), http.StatusCreated)
	for spec, field := range map[string]string{
		`{"pool":"rooms","desired":2}`: "spec.desired", `{"pool":"rooms","owned":false}`: "spec.owned", `{"pool":"a:b"}`: "spec.pool",
		`{"desired":0}`: "spec.desired",
	} {
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/new", `{"spec":`+spec+`}`), api.Invalid, field)
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/new", `{"spec":{"pool":"none"}}`), api.UnknownPool, "")
	refusedWith(t, ask(t, s, http.MethodPut, path, `{"spec":{"pool":"rooms"}}`), api.Invalid, "spec.pool")
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/plain", `{"spec":{"pool":"rooms"}}`), api.Invalid, "spec.pool")
	refusedWith(t, ask(t, s, http.MethodPut, path+"/content", "bytes"), api.Invalid, "")
	refusedWith(t, ask(t, s, http.MethodGet, path+"/content", ""), api.Invalid, "")
	refusedWith(t, ask(t, s, http.MethodPost, path+"/move", `{}`), api.Invalid, "")

	batch := `{"chains":[{"id":"lobby","spec":{"pool":"rooms"}},{"id":"x","spec":{"pool":"none"}},{"id":"rooms-0","spec":{"labels":{"a":"b"}}},
		{"id":"plain","spec":{"pool":"rooms"}}]}`
	results := into[api.BatchResults](t, ask(t, s, http.MethodPost, "/v1/chains:batch", batch), http.StatusOK).Results
	for i, want := range []api.Code{"", api.UnknownPool, "", api.Invalid} {
		if r := results[i]; api.Code(r.Code) != want || want == api.Invalid && r.Detail == "" {
			t.Errorf("item %+v, want the code %q", r, want)
		}
	}
	if c := fetch[api.Chain](t, s, "/v1/chains/lobby"); c.Spec.Pool != "rooms" || c.Vacant == nil {
		t.Errorf("lobby is %+v", c)
	}
}

// Each filter gives the same chains in one page and one by one, now and for an earlier time.
func TestListChainsOfPools(t *testing.T) {
	b := newPools(t)
	h := b.remember(t.TempDir())
	_, s := b.serve("n1", func(c *Config) { c.History = h })
	b.must(fsm.NewPutChain("rooms-1b", placement.Spec{Owned: true}))
	b.must(fsm.NewPutChain("rooms-2b", placement.Spec{Pool: "chat"}))
	w := b.enlist("rooms", "pod-0", "rooms-0", "rooms-2")
	check := func(query, want string) {
		t.Helper()
		var paged []string
		for list := (api.ChainList{}); paged == nil || list.Next != ""; {
			list = fetch[api.ChainList](t, s, "/v1/chains?limit=1&"+query+"&after="+string(list.Next))
			paged = append(paged, strings.Join(chainIDs(list), " "))
		}
		whole := chainIDs(fetch[api.ChainList](t, s, "/v1/chains?"+query))
		if strings.Join(whole, " ") != want || strings.Join(paged, " ") != want {
			t.Errorf("%s: %q, and page by page %q; want %q", query, whole, paged, want)
		}
	}
	check("pool=rooms", "rooms-0 rooms-1 rooms-2 rooms-3")
	check("pool=rooms&prefix=rooms-2", "rooms-2")
	check("pool=none", "")
	check("pool=-", "rooms-1b")
	check("vacant", "rooms-1 rooms-1b rooms-2b rooms-3")
	check("vacant&pool=rooms", "rooms-1 rooms-3")
	check("vacant&pool=-", "rooms-1b")
	check("owner="+string(w.Node()), "rooms-0 rooms-2")
	check("pool=chat&owner="+string(w.Node()), "")
	check("health=unavailable", "rooms-1b")
	check("risk=exposed", "")

	list := fetch[api.ChainList](t, s, "/v1/chains?fields=owners&pool=rooms&limit=1")
	if o := list.Owners[0]; len(list.Nodes) > 0 || o.Pool != "rooms" || o.Address != "pod-0:80" || o.Zone != "a" || string(o.Owner) != string(w.Node()) {
		t.Errorf("owners of one pool: %+v", list)
	}

	then := b.wall()
	b.must(&fsm.DeleteChain{Chain: "rooms-2b"})
	b.must(fsm.NewPutChain("late", placement.Spec{Pool: "chat"}))
	b.must(&fsm.ExpireLease{Incarnation: w.ID})
	check("pool=chat&at="+then, "rooms-2b")
	check("pool=-&at="+then, "rooms-1b")
	if c := fetch[api.Chain](t, s, "/v1/chains/rooms-2b?at="+then); c.Health != "healthy" || c.Spec.Pool != "chat" {
		t.Errorf("the deleted chain was %+v", c)
	}
	var story []string
	for _, d := range slices.Backward(fetch[api.DecisionList](t, s, "/v1/decisions?node="+string(w.Node())).Decisions) {
		story = append(story, strings.TrimSpace(d.Kind+" "+d.Chain))
	}
	if got, want := strings.Join(story, ", "), "worker, grant rooms-0, grant rooms-2, expire rooms-0, expire rooms-2, worker"; got != want {
		t.Errorf("the history of the ended worker is %q, want %q", got, want)
	}
	if in, out := fetch[api.DecisionList](t, s, "/v1/decisions?pool=rooms"), fetch[api.DecisionList](t, s, "/v1/decisions?pool=chat"); len(in.Decisions) != len(story) || len(out.Decisions) > 0 {
		t.Errorf("%d decisions about rooms, %d about chat", len(in.Decisions), len(out.Decisions))
	}
}

// W10: a watch reports that an idle chain was deleted, also if it is about one pool. Such a watch tells
// nothing of other pools, nor of nodes, and continues from any of its positions.
func TestWatchOfAPool(t *testing.T) {
	b := newPools(t)
	_, ts := b.listen("n1")
	c, w := dial(t, ts.URL), b.enlist("chat", "pod-0")
	b.must(fsm.NewPutChain("reused", placement.Spec{Pool: "chat"}))
	ann := b.firstUse(w, "ann")
	watch := func(from client.Position) client.Update {
		return pull(t, c.Watch(t.Context(), "", from, client.InPool("chat"), client.OnlyOwners()))()
	}
	first := watch(client.Position{})
	if got := chainIDs(api.ChainList{Owners: first.Owners}); !slices.Equal(got, []string{string(ann), "reused"}) {
		t.Fatalf("the watch begins with %v", got)
	}
	b.enlist("rooms", "pod-1", "rooms-0")
	b.giveBack(ann)
	b.must(&fsm.DeleteChain{Chain: "reused"})
	b.must(fsm.NewPutChain("reused", placement.Spec{Pool: "rooms"}))
	b.must(&fsm.SetWeight{Node: "n2", Weight: 5})
	bob := b.firstUse(w, "bob")
	b.must(&fsm.DeletePool{Pool: "rooms"})
	u := watch(first.Position)
	if u.Reset || len(u.Nodes) > 0 || !slices.Equal(u.Deleted, []string{string(ann), "reused"}) || len(u.Owners) != 1 || u.Owners[0].Chain != string(bob) {
		t.Errorf("the update is %+v", u)
	}
}

// A request that waits for one pool sleeps through the changes of another, even through more than
// the state keeps, and then needs no reset.
func TestWatchOfAQuietPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPools(t)
		_, s := b.serve("n1")
		w := b.enlist("chat", "pod-0")
		answer := make(chan api.ChainList, 1)
		target := fmt.Sprintf("/v1/chains?pool=chat&wait=30s&since=%d", b.m.View().Revision)
		go func() { answer <- fetch[api.ChainList](t, s, target) }()
		busy := slices.Repeat([]fsm.Op{{Body: &fsm.SetBrake{Pool: "rooms", For: time.Minute}}, {Body: &fsm.SetBrake{Pool: "rooms"}}}, 100)
		b.setLag(true) // only the leader is asked
		for end := b.m.View().Revision + fsm.ChangesMax; b.m.View().Revision <= end; {
			synctest.Wait()
			b.apply(fsm.Batch{Ops: busy})
		}
		ann := b.firstUse(w, "ann")
		if got := <-answer; got.Reset || !slices.Equal(chainIDs(got), []string{string(ann)}) {
			t.Errorf("reset %v, chains %.100v", got.Reset, chainIDs(got))
		}
	})
}

// The event stream of a pool has that pool, its workers and its chains, and nothing else.
func TestEventsOfAPool(t *testing.T) {
	b := newPools(t)
	_, ts := b.listen("n1")
	start := fmt.Sprintf("%s-%d", lineage, b.m.View().Revision)
	gone, stays := b.enlist("chat", "pod-0"), b.enlist("chat", "pod-1")
	b.enlist("rooms", "other", "rooms-0")
	b.must(&fsm.SetWeight{Node: "n2", Weight: 5})
	ann, bob := b.firstUse(gone, "ann"), b.firstUse(stays, "bob")
	b.giveBack(ann)
	b.must(&fsm.StopWorker{Session: gone.ID})
	b.must(&fsm.PutPool{Pool: "chat", OnDemand: true, OnSilence: placement.SilenceStop, ChainsMax: 9})

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	next, seen := pull(t, dial(t, ts.URL).PoolEvents(ctx, "chat", start)), map[string]bool{}
	for !seen["pool chat false"] {
		e := next()
		var about struct {
			ID, Node, Chain string
			Deleted         bool
		}
		if err := json.Unmarshal(e.Data, &about); err != nil {
			t.Fatal(err)
		}
		seen[fmt.Sprint(e.Kind, " ", about.ID+about.Node+about.Chain, " ", about.Deleted)] = true
	}
	want := map[string]bool{
		"pool chat false": true, fmt.Sprint("worker ", gone.Node(), " true"): true, fmt.Sprint("worker ", stays.Node(), " false"): true,
		fmt.Sprint("chain ", ann, " true"): true, fmt.Sprint("chain ", bob, " false"): true,
		fmt.Sprint("decision ", ann, " false"): true, fmt.Sprint("decision ", bob, " false"): true,
	}
	if diff := cmp.Diff(want, seen); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A chain of a pool is handed over to a session, to the only worker with a name, or to whom the leader chooses.
func TestHandOverInAPool(t *testing.T) {
	b := newPools(t)
	_, s := b.serve("n1")
	owner := b.enlist("rooms", "pod-0", "rooms-0", "rooms-1", "rooms-2")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains/rooms-0/handover", ""), api.IneligibleTarget, "")
	named, twin, foreign := b.enlist("rooms", "pod-1"), b.enlist("rooms", "twin"), b.enlist("chat", "pod-1")
	b.enlist("rooms", "twin")
	handOver := func(id placement.ChainID, to string) *httptest.ResponseRecorder {
		return ask(t, s, http.MethodPost, "/v1/chains/"+string(id)+"/handover", fmt.Sprintf(`{"to":%q}`, to))
	}
	refusedWith(t, handOver("rooms-0", "twin"), api.Invalid, "to")
	for _, to := range []string{"n2", "rooms:1", string(foreign.Node())} {
		refusedWith(t, handOver("rooms-0", to), api.UnknownNode, "")
	}
	refusedWith(t, handOver("rooms-0", string(owner.Node())), api.StaleDecision, "")
	for id, to := range map[placement.ChainID][2]string{
		"rooms-0": {"pod-1", string(named.Node())}, "rooms-1": {string(twin.Node()), string(twin.Node())}, "rooms-2": {"", ""},
	} {
		c := into[api.Chain](t, handOver(id, to[0]), http.StatusAccepted)
		if next := b.m.View().Owner(id).To; c.Owner.State != "yielding" || string(next) != to[1] {
			t.Errorf("to %q: the owner is %s, and the next one %q", to[0], c.Owner.State, next)
		}
	}
}

// What is about nodes gives the same answer with busy pools as without any.
func TestNodesIgnorePools(t *testing.T) {
	b := newPlanBackend(t)
	_, s := b.serve("n1")
	answers := func() map[string]any {
		plan := into[api.Plan](t, ask(t, s, http.MethodPost, "/v1/plan", `{"lose":["n3"]}`), http.StatusOK)
		status := fetch[api.ClusterStatus](t, s, "/v1/status")
		return map[string]any{
			"plan":     []any{plan.Stopped, plan.Moves, plan.OwnerChanges, plan.Short, plan.Unavailable, plan.Exposed},
			"status":   []any{status.Chains.Total - status.Chains.Healthy, status.Unplaced, status.Exposure, status.Findings},
			"summary":  fetch[api.Overview](t, s, "/v1/overview").Summary.Safe,
			"drain":    fetch[any](t, s, "/v1/nodes/n1/drain"),
			"can-stop": fetch[any](t, s, "/v1/nodes/n1/can-stop"),
			"explain":  fetch[any](t, s, "/v1/nodes/n1/explain"),
			"adoption": into[any](t, ask(t, s, http.MethodPost, "/v1/chains:adopt", `{"dry_run":true}`), http.StatusOK),
		}
	}
	without := answers()
	b.must(&fsm.PutPool{Pool: "rooms", Slots: 3, OnSilence: placement.SilenceStop})
	b.enlist("rooms", "pod-0", "rooms-0", "rooms-1", "rooms-2")
	next := b.enlist("rooms", "pod-1")
	b.must(&fsm.HandOver{Chain: "rooms-0", To: next.Node(), Cause: placement.YieldOperator})
	s.overviews.until = time.Time{}
	if diff := cmp.Diff(without, answers()); diff != "" {
		t.Errorf("(-without +with):\n%s", diff)
	}
}

// Decisions must name the workers that run. The last record of one that has ended must keep its name.
func TestDecisionsNameWorkers(t *testing.T) {
	b := newPools(t)
	h := b.remember(t.TempDir())
	_, s := b.serve("n1", func(c *Config) { c.History = h })
	w := b.enlist("rooms", "pod at 0", "rooms-0")
	b.giveBack("rooms-0")
	all := fetch[api.DecisionList](t, s, "/v1/decisions?chain=rooms-0").Decisions
	if len(all) != 2 || all[0].FromName != w.Name || all[1].ToName != w.Name {
		t.Errorf("while it runs: %+v", all)
	}
	b.must(&fsm.ExpireLease{Incarnation: w.ID})
	last := fetch[api.DecisionList](t, s, "/v1/decisions?limit=1&node="+string(w.Node())).Decisions[0]
	if last.ToName != w.Name || last.Source != "" {
		t.Errorf("after its end: %+v", last)
	}
}
