package server

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// newOwners returns a cluster of three nodes, each with a service that can own chains.
func newOwners(t *testing.T) *backend {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: feature.Owners})
	for _, id := range []placement.NodeID{"n1", "n2", "n3"} {
		a := &fsm.Announce{
			Node: id, Instance: "instance-" + string(id), Process: "service-" + string(id),
			Role: placement.RoleServer, FeatureLevel: feature.Owners,
		}
		a.SetAddresses(placement.Addresses{Node: string(id) + ":7400", HTTP: string(id) + ":7401"})
		a.SetCapabilities(placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}})
		b.must(&fsm.Report{Node: id, Lineage: lineage, Incarnation: b.must(a).Incarnation, Inventory: true})
	}
	return b
}

// grant makes a node the owner of a chain and returns the token.
func (b *backend) grant(node placement.NodeID, chain placement.ChainID) placement.Token {
	b.t.Helper()
	r := b.must(&fsm.GrantOwners{Node: node, Incarnation: b.m.View().Node(node).Incarnation, Chains: []placement.ChainID{chain}})
	if r.Items[0] != placement.Accepted {
		b.t.Fatalf("grant %s to %s: %s", chain, node, r.Items[0])
	}
	return b.m.View().Owner(chain).Token
}

// release gives a chain back, as its owner does.
func (b *backend) release(chain placement.ChainID) {
	b.t.Helper()
	b.must(&fsm.ReleaseOwners{Items: []fsm.Release{{Chain: chain, Token: b.m.View().Owner(chain).Token}}})
}

// The status, the nodes and the lists must show who owns what, and which chains lack an owner.
func TestOwnersAreShown(t *testing.T) {
	b := newOwners(t)
	_, s := b.serve("n1")
	for _, id := range []string{"a1", "a2", "b1"} {
		into[api.Chain](t, ask(t, s, "PUT", "/v1/chains/"+id, `{"spec":{"desired":3,"owned":true}}`), http.StatusCreated)
	}
	into[api.Chain](t, ask(t, s, "PUT", "/v1/chains/free", `{"spec":{"desired":3}}`), http.StatusCreated)
	b.settle()
	token := b.grant("n2", "a1")

	if got, want := into[api.ClusterStatus](t, ask(t, s, "GET", "/v1/status", ""), http.StatusOK).Owned, (api.OwnedCounts{Total: 3, Vacant: 2, LeaseTTL: api.Duration(5 * time.Second), Down: []string{}, Stuck: []string{}}); !reflect.DeepEqual(got, want) {
		t.Errorf("the status has %+v, want %+v", got, want)
	}
	for id, want := range map[string]int{"n1": 0, "n2": 1} {
		if got := into[api.Node](t, ask(t, s, "GET", "/v1/nodes/"+id, ""), http.StatusOK).Owners; got != want {
			t.Errorf("node %s owns %d chains, want %d", id, got, want)
		}
	}
	for query, want := range map[string]string{
		"vacant=true": "a2 b1", "vacant=true&prefix=a": "a2", "vacant=true&after=a2": "b1", "vacant=true&limit=1": "a2",
		"vacant=true&health=under": "", "vacant=false": "a1 a2 b1 free", "": "a1 a2 b1 free",
		"owner=n2": "a1", "owner=n1": "",
	} {
		var ids []string
		for _, c := range into[api.ChainList](t, ask(t, s, "GET", "/v1/chains?"+query, ""), http.StatusOK).Chains {
			ids = append(ids, c.ID)
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("%q lists %q, want %q", query, got, want)
		}
	}
	refusedWith(t, ask(t, s, "GET", "/v1/chains?vacant=perhaps", ""), api.Invalid, "vacant")
	refusedWith(t, ask(t, s, "GET", "/v1/chains?vacant=true&owner=n1", ""), api.Invalid, "vacant")
	refusedWith(t, ask(t, s, "GET", "/v1/chains?vacant=true&since=1", ""), api.Invalid, "since")
	refusedWith(t, ask(t, s, "GET", "/v1/chains?owner=-", ""), api.Invalid, "owner")

	owner := &api.Owner{Node: "n2", Address: "n2:7401", Token: token, Since: api.ClusterTime(b.m.View().Owner("a1").Since), State: "active"}
	if diff := cmp.Diff(owner, into[api.Explanation](t, ask(t, s, "GET", "/v1/chains/a1/explain", ""), http.StatusOK).Owner); diff != "" {
		t.Errorf("the explanation of a1 (-want +got):\n%s", diff)
	}
	for _, path := range []string{"/v1/chains/a2/explain", "/v1/chains/a2/explain?node=n1"} {
		if got := into[api.Explanation](t, ask(t, s, "GET", path, ""), http.StatusOK); got.Owner != nil || got.Vacant == nil || got.Vacant.Why != "a new owner is being chosen" {
			t.Errorf("%s: owner %+v, vacant %+v", path, got.Owner, got.Vacant)
		}
	}
	// An owner that must give a chain back stays visible until it has done so.
	changed := into[api.Chain](t, ask(t, s, "PUT", "/v1/chains/a1", `{"spec":{"desired":3,"owned":false}}`), http.StatusOK)
	if changed.Owner == nil || changed.Owner.State != "yielding" {
		t.Errorf("after owned was taken back, the owner is %+v, want it yielding", changed.Owner)
	}
}

// A hand-over must go to the named node or, if none is named, to the best other one. The history
// must tell it to people: decisions, the event of the chain, and the audit.
func TestHandOver(t *testing.T) {
	b := newOwners(t)
	_, s := b.serve("n1")
	const path = "/v1/chains/web/handover"
	into[api.Chain](t, ask(t, s, "PUT", "/v1/chains/web", `{"spec":{"desired":2,"owned":true}}`), http.StatusCreated)
	b.settle()
	refusedWith(t, ask(t, s, "POST", path, `{}`), api.NoOwner, "")
	refusedWith(t, ask(t, s, "POST", "/v1/chains/none/handover", `{}`), api.UnknownChain, "")
	held := b.m.View().Chain("web").Holders
	first, second := held[0].Node, held[1].Node
	without := placement.NodeID(strings.NewReplacer(string(first), "", string(second), "").Replace("n1n2n3"))
	old := b.grant(first, "web")
	began := b.m.View().Revision
	refusedWith(t, ask(t, s, "POST", path, `{"to":"-"}`), api.Invalid, "to")
	refusedWith(t, ask(t, s, "POST", path, `{"to":"n9"}`), api.UnknownNode, "")
	refusedWith(t, ask(t, s, "POST", path, `{"to":"`+string(without)+`"}`), api.NotHolder, "")
	refusedWith(t, ask(t, s, "POST", path, `{"to":"`+string(first)+`"}`), api.StaleDecision, "")

	w := ask(t, s, "POST", path, `{"to":null,"reason":"its disk is slow"}`, api.HeaderIdempotencyKey, "k")
	if c := into[api.Chain](t, w, http.StatusAccepted); c.Owner == nil || c.Owner.Node != string(first) || c.Owner.State != "yielding" {
		t.Errorf("after the request, the owner is %+v", c.Owner)
	}
	b.release("web")
	if o := b.m.View().Owner("web"); o.Node != second || o.Token <= old {
		t.Errorf("after the release, the owner is %+v, want %s", o, second)
	}
	// A repeated request must not begin another hand-over, although the first is complete.
	w = ask(t, s, "POST", path, `{"to":null,"reason":"its disk is slow"}`, api.HeaderIdempotencyKey, "k")
	if c := into[api.Chain](t, w, http.StatusAccepted); c.Owner == nil || c.Owner.Node != string(second) || c.Owner.State != "active" {
		t.Errorf("after a repeated request, the owner is %+v", c.Owner)
	}

	var kinds []string
	for _, d := range into[api.DecisionList](t, ask(t, s, "GET", "/v1/decisions?cause=owner&chain=web", ""), http.StatusOK).Decisions {
		kinds = append(kinds, d.Kind+" "+string(d.From)+">"+string(d.To)+" "+d.Reason)
	}
	want := []string{
		"grant >" + string(second) + " successor", "release " + string(first) + "> operator",
		"hand-over " + string(first) + ">" + string(second) + " operator: its disk is slow", "grant >" + string(first) + " chosen: test",
	}
	if diff := cmp.Diff(want, kinds); diff != "" {
		t.Errorf("decisions (-want +got):\n%s", diff)
	}
	act := into[api.ActList](t, ask(t, s, "GET", "/v1/audit?limit=1", ""), http.StatusOK).Acts[0]
	if act.Act != "hand-over" || act.Target != "web" || act.Reason != "its disk is slow" || act.Before["owner"] != string(first) || act.After["owner"] != string(second) {
		t.Errorf("the audit has %+v", act)
	}
	changes := into[api.ChainList](t, ask(t, s, "GET", "/v1/chains?since="+strconv.FormatUint(uint64(began), 10), ""), http.StatusOK).Chains
	if len(changes) != 1 || changes[0].Owner == nil || changes[0].Owner.Node != string(second) {
		t.Errorf("the changes do not show the new owner: %+v", changes)
	}
	// The only other holder leaves, so nobody can take over.
	b.must(&fsm.Observe{Node: first, Incarnation: b.m.View().Node(first).Incarnation, State: placement.NodeDead})
	refusedWith(t, ask(t, s, "POST", path, ``), api.IneligibleTarget, "")
}

// The keys about owners must be zero below their feature level, where older builds would stop at
// them, and have defaults from then on.
func TestOwnerConfig(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	is := func(w *httptest.ResponseRecorder, when string, ttl, timeout, cooldown time.Duration) {
		t.Helper()
		got := into[api.Config](t, ask(t, s, "GET", "/v1/config", ""), http.StatusOK)
		if w.Code != http.StatusOK || time.Duration(got.LeaseTTL) != ttl || time.Duration(got.HandoverTimeout) != timeout || time.Duration(got.OwnerCooldown) != cooldown {
			t.Errorf("%s: %d; lease_ttl %v, handover_timeout %v, owner_cooldown %v", when, w.Code, got.LeaseTTL, got.HandoverTimeout, got.OwnerCooldown)
		}
	}
	proposed := func(w *httptest.ResponseRecorder, when string) {
		t.Helper()
		is(w, when, 0, 0, 0)
		op, err := fsm.DecodeBatch(b.last)
		if err != nil {
			t.Fatal(err)
		}
		if put := op.Ops[0].Body.(*fsm.PutConfig); put.Config.LeaseTTL != 0 || put.Config.HandoverTimeout != 0 || put.Config.OwnerCooldown != 0 {
			t.Errorf("%s: the log has %+v, at which older builds stop", when, put.Config)
		}
	}
	proposed(ask(t, s, "PUT", "/v1/config", `{"moves_max":65}`), "PUT at level 1")
	proposed(ask(t, s, "PATCH", "/v1/config", `{"lease_ttl":null,"moves_max":66}`), "reset at level 1")
	refusedWith(t, ask(t, s, "PATCH", "/v1/config", `{"lease_ttl":"7s"}`), api.Unsupported, "")

	b.must(&fsm.RaiseLevel{Level: feature.Owners})
	is(ask(t, s, "PATCH", "/v1/config", `{"lease_ttl":"7s"}`), "PATCH", 7*time.Second, 30*time.Second, time.Minute)
	is(ask(t, s, "PATCH", "/v1/config", `{"owner_cooldown":"2m","lease_ttl":"0s"}`), "PATCH with 0", 5*time.Second, 30*time.Second, 2*time.Minute)
	is(ask(t, s, "PATCH", "/v1/config", `{"owner_cooldown":null}`), "reset", 5*time.Second, 30*time.Second, time.Minute)
	is(ask(t, s, "PUT", "/v1/config", `{"handover_timeout":"1m"}`), "PUT", 5*time.Second, time.Minute, time.Minute)
	refusedWith(t, ask(t, s, "PATCH", "/v1/config", `{"lease_ttl":"10ms"}`), api.Invalid, "lease_ttl")
}

// A new owner that reads the content at its token must never get an older state: a node that lags
// waits, and then refuses.
func TestContentAtToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newOwners(t)
		_, s := b.serve("n1")
		_, behind := b.serve("n2")
		into[api.Chain](t, ask(t, s, "PUT", "/v1/chains/web", `{"spec":{"desired":3,"owned":true}}`), http.StatusCreated)
		b.settle()
		into[api.ContentPut](t, ask(t, s, "PUT", "/v1/chains/web/content", "old"), http.StatusOK)
		b.setLag(true)
		into[api.ContentPut](t, ask(t, s, "PUT", "/v1/chains/web/content", "new"), http.StatusOK)
		path := "/v1/chains/web/content?consistency=stale&revision=" + strconv.FormatUint(b.grant("n2", "web"), 10)
		began := time.Now()
		refusedWith(t, ask(t, behind, "GET", path+"&wait=7s", ""), api.NotReady, "")
		if waited := time.Since(began); waited != 7*time.Second {
			t.Errorf("a node that is behind refused after %v, want 7s", waited)
		}
		time.AfterFunc(time.Second, func() { b.setLag(false) })
		if w := ask(t, behind, "GET", path, ""); w.Code != http.StatusOK || w.Body.String() != "new" {
			t.Errorf("at its token, the new owner reads %d %s", w.Code, w.Body)
		}
	})
}

// Nodes whose service is down must be named, and must not count as successors.
func TestServicesDown(t *testing.T) {
	b := newOwners(t)
	_, s := b.serve("n1", func(c *Config) { c.ServiceHealth = func(n *placement.Node) (bool, int) { return n.ID != "n1", 0 } })
	into[api.Chain](t, ask(t, s, "PUT", "/v1/chains/a", `{"spec":{"desired":3,"owned":true}}`), http.StatusCreated)
	b.settle()
	b.grant("n1", "a")
	if down := into[api.ClusterStatus](t, ask(t, s, "GET", "/v1/status", ""), http.StatusOK).Owned.Down; len(down) != 2 {
		t.Errorf("down are %v, want n2 and n3", down)
	}
	refusedWith(t, ask(t, s, "POST", "/v1/nodes/n1/maintenance", ""), api.CannotStop, "")
	refusedWith(t, ask(t, s, "POST", "/v1/chains/a/handover", ""), api.IneligibleTarget, "")
	refusedWith(t, ask(t, s, "POST", "/v1/chains/a/handover", `{"to":"n2"}`), api.IneligibleTarget, "")
}
