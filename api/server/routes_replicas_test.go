package server

import (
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
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// replicated is a cluster with the chain db on the machines m1, m2 and so on, and what these have told the leader.
type replicated struct {
	*backend
	*Server
	t     *testing.T
	said  map[placement.NodeID]*placement.Standing
	token placement.Token
	age   time.Duration // of the last log entry, by the leader's clock
}

// newReplicated returns a cluster in which m1 serves at offset 100, and all replicas have that.
func newReplicated(t *testing.T, copies, acks int) *replicated {
	f := &replicated{backend: newBackend(t), t: t, said: map[placement.NodeID]*placement.Standing{}, age: time.Minute}
	f.must(&fsm.RaiseLevel{Level: placement.ReplicationLevel})
	grant := &fsm.GrantPrimary{Chain: "db", Node: "m1", Address: "m1:6379"}
	for i := range copies {
		id := f.addMachine(i + 1)
		grant.Seals = append(grant.Seals, fsm.Seal{Node: id, Address: string(id) + ":6379"})
	}
	_, f.Server = f.backend.serve("n1", f.configure)
	into[api.Chain](t, ask(t, f, "PUT", "/v1/chains/db", fmt.Sprintf(`{"spec":{"desired":%d,"acks":%d}}`, copies, acks)), http.StatusCreated)
	f.settle()
	v := f.m.View()
	grant.Incarnation, grant.Seal = v.Node("m1").Incarnation, v.Replication("db").Seal
	f.must(grant)
	f.token = f.m.View().Owner("db").Token
	for _, s := range grant.Seals {
		f.said[s.Node] = &placement.Standing{Address: s.Address, Position: &placement.Position{Token: f.token, Offset: 100}}
		if s.Node != "m1" {
			f.said["m1"].Lags = append(f.said["m1"].Lags, placement.Lag{Node: s.Node})
		}
	}
	f.said["m1"].Leads, f.said["m1"].Serving = f.token, true
	return f
}

func (f *replicated) addMachine(i int) placement.NodeID {
	id := placement.NodeID(fmt.Sprint("m", i))
	a := &fsm.Announce{
		Node: id, Instance: "instance-" + string(id), Process: "process-" + string(id), Role: placement.RoleServer,
		Zone: "data", CapacityBytes: 1 << 30, FeatureLevel: placement.ReplicationLevel,
	}
	a.SetAddresses(placement.Addresses{Node: string(id) + ":7400", HTTP: string(id) + ":7401"})
	a.SetCapabilities(placement.Capabilities{{Key: placement.CapabilityAdapter, Text: "yes"}, {Key: placement.CapabilityOwner, Text: "yes"}})
	f.must(&fsm.Report{Node: id, Lineage: lineage, Incarnation: f.must(a).Incarnation, Inventory: true})
	return id
}

// configure makes a server know the standings.
func (f *replicated) configure(c *Config) {
	c.LeaderTime = func() placement.Time { return f.m.View().Now.Add(f.age) }
	c.Standings = func() placement.Standings {
		return func(_ placement.ChainID, node placement.NodeID) *placement.Standing {
			if f.said[node] == nil {
				return nil
			}
			s := *f.said[node]
			s.Heard = c.LeaderTime()
			return &s
		}
	}
}

func (f *replicated) delay(node placement.NodeID, by time.Duration) {
	lags := f.said["m1"].Lags
	lags[slices.IndexFunc(lags, func(l placement.Lag) bool { return l.Node == node })] = placement.Lag{Node: node, Offset: 40, Time: by}
	f.said[node].Position.Offset = 60
}

func (f *replicated) disconnect(node placement.NodeID) {
	f.said["m1"].Lags = slices.DeleteFunc(f.said["m1"].Lags, func(l placement.Lag) bool { return l.Node == node })
}

func (f *replicated) kill(node placement.NodeID) {
	if f.said["m1"] != nil {
		f.disconnect(node)
	}
	delete(f.said, node)
	f.must(&fsm.Observe{Node: node, Incarnation: f.m.View().Node(node).Incarnation, State: placement.NodeDead})
}

// vacate ends the ownership, and seals the copies that answer.
func (f *replicated) vacate() {
	f.release("db")
	for _, s := range f.said {
		*s = placement.Standing{Address: s.Address, Position: s.Position, Sealed: f.token}
	}
}

func (f *replicated) chain() api.Chain {
	return into[api.Chain](f.t, ask(f.t, f, "GET", "/v1/chains/db", ""), http.StatusOK)
}

// refuses checks the code of a refusal, and parts of its text.
func (f *replicated) refuses(w *httptest.ResponseRecorder, code api.Code, parts ...string) {
	f.t.Helper()
	refusedWith(f.t, w, code, "")
	f.says(w.Body.String(), parts...)
}

func (f *replicated) says(text string, parts ...string) {
	f.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			f.t.Errorf("%q lacks %q", text, part)
		}
	}
}

// A chain must show each copy's role, address, position and lag, and every list the primary's address.
// What GET returns must be fit for a PUT.
func TestStandingsAreShown(t *testing.T) {
	f := newReplicated(t, 3, 1)
	f.delay("m2", 5*time.Second)
	f.said["m3"].Position = nil
	f.disconnect("m3")
	r := f.m.View().Replication("db")
	want := &api.Replication{
		Members: []string{"m1", "m2", "m3"}, Revision: uint64(r.Revision), Seal: r.Seal, Serving: new(true),
		NoWrites: "a write needs 1 replica, and 0 can confirm it: m2 lags by 5s, m3 has lost its data",
		Copies: []api.CopyStand{
			{Node: "m1", Member: true, Role: "primary", Address: "m1:6379", Position: &api.Position{Token: f.token, Offset: 100}},
			{
				Node: "m2", Member: true, Role: "replica", Address: "m2:6379", Position: &api.Position{Token: f.token, Offset: 60},
				Lag: new(uint64(40)), LagTime: new(api.Seconds(5 * time.Second)), Trouble: "lags by 5s",
			},
			{Node: "m3", Member: true, Role: "replica", Address: "m3:6379", Trouble: "has lost its data"},
		},
	}
	if diff := cmp.Diff(want, f.chain().Replication); diff != "" {
		t.Errorf("replication (-want +got):\n%s", diff)
	}
	f.says(ask(t, f, "GET", "/v1/chains", "").Body.String(), string(want.NoWrites))
	listed := into[api.ChainList](t, ask(t, f, "GET", "/v1/chains?since=1", ""), http.StatusOK).Chains[0]
	brief := into[api.ChainList](t, ask(t, f, "GET", "/v1/chains?fields=owners", ""), http.StatusOK).Owners[0]
	got := []string{f.chain().Owner.Address, listed.Owner.Address, string(brief.Address), listed.Holders[1].Address, brief.Members["m2"]}
	if diff := cmp.Diff([]string{"m1:6379", "m1:6379", "m1:6379", "m2:6379", "m2:6379"}, got); diff != "" {
		t.Errorf("addresses (-want +got):\n%s", diff)
	}
	into[api.Chain](t, ask(t, f, "PUT", "/v1/chains/db", ask(t, f, "GET", "/v1/chains/db", "").Body.String()), http.StatusOK)
	e := into[api.Explanation](t, ask(t, f, "GET", "/v1/chains/db/explain", ""), http.StatusOK)
	f.says(string(e.Primary), "m1", "at position 0/0; seals: m1 0/0, m2 0/0, m3 0/0")
}

// A node that does not lead must tell the same about lag as the leader, and never allow a stop by itself.
func TestFollowerAsksAboutLag(t *testing.T) {
	f := newReplicated(t, 3, 1)
	f.delay("m2", 5*time.Second)
	leader := httptest.NewServer(f.Peers())
	defer leader.Close()
	f.addrs["n1"] = strings.TrimPrefix(leader.URL, "http://")
	n, s := f.backend.serve("n2")
	n.transport = leader.Client().Transport
	if got := into[api.Chain](t, ask(t, s, "GET", "/v1/chains/db", ""), http.StatusOK); !cmp.Equal(got, f.chain()) {
		t.Errorf("the follower answers %+v", got.Replication)
	}
	if got := into[api.Chain](t, ask(t, s, "GET", "/v1/chains/db?consistency=stale", ""), http.StatusOK).Replication; got.Serving != nil || len(got.Members) != 3 {
		t.Errorf("a stale read has %+v, want only the members", got)
	}
	if into[api.CanStop](t, ask(t, s, "GET", "/v1/nodes/m3/can-stop?consistency=stale", ""), http.StatusOK).OK {
		t.Error("a stale read lets m3 stop")
	}
	for deadline := time.Now().Add(time.Minute); ; { // on a busy machine, the leader may answer too late
		o := into[api.Overview](t, ask(t, s, "GET", "/v1/overview", ""), http.StatusOK)
		if o.Status.Replication == nil && time.Now().Before(deadline) {
			continue
		}
		f.says(o.Summary.Stop.Detail, "m2 lags by 5s")
		break
	}
	f.says(ask(t, s, "GET", "/v1/status", "").Body.String(), `"replica-lags"`)
}

// Each fault of a copy must give its finding and its metric. A chain that takes no writes is not healthy.
func TestReplicationFindings(t *testing.T) {
	for _, c := range []struct {
		name          string
		change        func(*replicated)
		kinds, metric string
		healthy       int
	}{
		{"well", func(*replicated) {}, "", `holdfast_member_lag_seconds{node="m2"} 0`, 1},
		{"small lag", func(f *replicated) { f.delay("m2", time.Second) }, "", `holdfast_member_lag_seconds{node="m2"} 1`, 1},
		{"lag", func(f *replicated) { f.delay("m2", time.Minute) }, "replica-lags", `holdfast_member_lag_seconds{node="m2"} 60`, 1},
		{"not connected", func(f *replicated) { f.disconnect("m2") }, "replica-disconnected", `holdfast_members_disconnected{node="m2"} 1`, 1},
		{"step hangs", func(f *replicated) { f.said["m2"].Error = "timed out" }, "replica-disconnected", "holdfast_chains_without_writes 0", 1},
		{"lost data", func(f *replicated) { f.said["m3"].Position = nil }, "replica-empty", `holdfast_members_without_position{node="m3"} 1`, 1},
		{"locked", func(f *replicated) { f.said["m1"].Serving = false }, "no-writes", "holdfast_chains_without_writes 1", 0},
		{"silent primary", func(f *replicated) { delete(f.said, "m1") }, "no-writes", "holdfast_chains_without_writes 1", 0},
		{
			"no replica", func(f *replicated) { f.disconnect("m2"); f.delay("m3", time.Minute) },
			"no-writes replica-disconnected replica-lags", "holdfast_chains_without_writes 1", 0,
		},
		{
			"power cut", func(f *replicated) { f.vacate(); f.said["m1"].Position, f.said["m2"].Position = nil, nil },
			"seals-missing", "holdfast_chains_waiting_for_seals 1", 0,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newReplicated(t, 3, 1)
			c.change(f)
			status := into[api.ClusterStatus](t, ask(t, f, "GET", "/v1/status", ""), http.StatusOK)
			var kinds []string
			for _, finding := range status.Findings {
				if finding.Kind != "chains-exposed" { // all machines are in one zone
					kinds = append(kinds, finding.Kind)
				}
			}
			if got := strings.Join(kinds, " "); got != c.kinds || status.Chains.Healthy != c.healthy || status.Chains.Unwritable != 1-c.healthy {
				t.Errorf("findings %q and %+v, want %q and %d healthy", got, status.Chains, c.kinds, c.healthy)
			}
			f.says(ask(t, f, "GET", "/metrics", "").Body.String(), c.metric+"\n")
		})
	}
}

// R5: can-stop and maintenance must refuse a node unless the others can fail over and confirm writes.
func TestCanStopCountsLag(t *testing.T) {
	absent := func(f *replicated) {
		into[api.Chain](f.t, ask(f.t, f, "PUT", "/v1/chains/db", `{"spec":{"desired":5,"min_ready":2}}`), http.StatusOK)
		into[api.Node](f.t, ask(f.t, f, "POST", "/v1/nodes/m5/maintenance", ""), http.StatusOK)
	}
	for _, c := range []struct {
		name         string
		copies, acks int
		change       func(*replicated)
		node, why    string
	}{
		{"primary", 3, 1, func(*replicated) {}, "m1", ""},
		{"the replica that lags", 3, 1, func(f *replicated) { f.delay("m2", time.Minute) }, "m2", ""},
		{"no member", 3, 1, func(f *replicated) { f.delay("m2", time.Minute) }, "n3", ""},
		{"primary, with lag", 3, 1, func(f *replicated) { f.delay("m2", 7*time.Second) }, "m1", "chain db would have 0 replicas caught up, and a write needs 1: m2 lags by 7s"},
		{"replica, with lag", 3, 1, func(f *replicated) { f.delay("m2", 7*time.Second) }, "m3", "m2 lags by 7s"},
		{"paused", 3, 1, func(f *replicated) { f.delay("m2", 7*time.Second); f.said["m2"].Error = "timed out" }, "m3", "m2 lags by 7s and fails"},
		{"not connected", 3, 1, func(f *replicated) { f.disconnect("m2") }, "m3", "m2 is not connected"},
		{"lost data", 3, 1, func(f *replicated) { f.said["m2"].Position = nil }, "m3", "m2 has lost its data"},
		{"no spare copy", 3, 2, func(*replicated) {}, "m3", "would have 1 replica caught up, and a write needs 2"},
		{"a replica that lags can seal", 4, 1, func(f *replicated) { f.delay("m2", time.Minute) }, "m1", ""},
		{"an empty one cannot", 4, 1, func(f *replicated) { f.said["m2"].Position = nil }, "m1", "could not fail over, with 2 of 3 seals"},
		{"nor one in maintenance", 5, 1, absent, "m1", "with 3 of 4 seals: m5 is in maintenance"},
		{"no acks to wait for", 2, 0, func(*replicated) {}, "m1", ""},
		{"no acks, with lag", 2, 0, func(f *replicated) { f.delay("m2", time.Minute) }, "m1", "no member that is caught up"},
		{"vacant", 3, 1, (*replicated).vacate, "m2", "has no primary now"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newReplicated(t, c.copies, c.acks)
			c.change(f)
			check := into[api.CanStop](t, ask(t, f, "GET", "/v1/nodes/"+c.node+"/can-stop", ""), http.StatusOK)
			if check.OK != (c.why == "") {
				t.Fatalf("can-stop answers %+v, want the blocker %q", check, c.why)
			}
			if w := ask(t, f, "POST", "/v1/nodes/"+c.node+"/maintenance", ""); check.OK {
				into[api.Node](t, w, http.StatusOK)
			} else {
				f.says(check.Blockers[0].Text, c.why)
				f.refuses(w, api.CannotStop, c.why, string(api.ReplicaNeeded))
			}
		})
	}
}

// R5: an operator's hand-over must go only to a member at a small lag, and a refusal must name the lag.
func TestHandOverNeedsSmallLag(t *testing.T) {
	f := newReplicated(t, 3, 1)
	const path = "/v1/chains/db/handover"
	f.delay("m2", 7*time.Second)
	f.said["m2"].Error = "timed out" // as of a paused server
	f.disconnect("m3")
	f.refuses(ask(t, f, "POST", path, `{"to":"m2"}`), api.IneligibleTarget, "lags by 7s")
	f.refuses(ask(t, f, "POST", path, `{"to":"m3"}`), api.IneligibleTarget, "not connected")
	f.refuses(ask(t, f, "POST", path, ""), api.IneligibleTarget, "lags by 7s", "not connected")
	f.said["m1"].Lags = append(f.said["m1"].Lags, placement.Lag{Node: "m3"})
	into[api.Chain](t, ask(t, f, "POST", path, ""), http.StatusAccepted)
	if to := f.m.View().Owner("db").To; to != "m3" {
		t.Errorf("the successor is %q, want m3", to)
	}
}

// R7: with too few seals, the chain must say who is missing, and stay vacant until an operator allows the loss.
func TestOperatorGrant(t *testing.T) {
	f := newReplicated(t, 3, 1)
	const path, allow = "/v1/chains/db/grant", `{"allow_data_loss":true,"reason":"fire"}`
	into[api.Chain](t, ask(t, f, "PUT", "/v1/chains/plain", `{"spec":{"owned":true}}`), http.StatusCreated)
	f.refuses(ask(t, f, "POST", "/v1/chains/plain/grant", allow), api.Invalid, "not a database")
	f.refuses(ask(t, f, "POST", "/v1/chains/none/grant", allow), api.UnknownChain)
	f.refuses(ask(t, f, "POST", path, allow), api.StaleDecision, "m1 owns it")
	f.delay("m2", time.Minute)
	f.kill("m1")
	f.vacate()
	f.said["m3"].Position = nil
	f.says(f.chain().Vacant.Why, "m1 (unreachable)", "m3 (has lost its data)")
	for _, list := range []string{"/v1/chains?vacant", "/v1/chains?fields=owners", "/v1/status", "/v1/chains/db/explain"} {
		f.says(ask(t, f, "GET", list, "").Body.String(), f.chain().Vacant.Why)
	}

	before := f.m.View().Revision
	f.refuses(ask(t, f, "POST", path, ""), api.SealsMissing, "m1 is dead, m3 has lost its data", fmt.Sprintf("m2 would lead from position %d/60", f.token))
	f.refuses(ask(t, f, "POST", path, `{"to":"m3"}`), api.SealsMissing, "any write may be lost", "m2 has more")
	f.refuses(ask(t, f, "POST", path, `{"to":"m1","allow_data_loss":true,"reason":"fire"}`), api.IneligibleTarget, "m1 is dead")
	refusedWith(t, ask(t, f, "POST", path, `{"allow_data_loss":true}`), api.Invalid, "reason")
	refusedWith(t, ask(t, f, "POST", path, `{"to":"-"}`), api.Invalid, "to")
	_, guarded := f.backend.serve("n1", f.configure, func(c *Config) {
		c.Authenticate = func(string) (Caller, bool) { return Caller{Name: "ann", Role: api.RoleOperate}, true }
	})
	f.refuses(ask(t, guarded, "POST", path, allow, bearer("x")...), api.Forbidden, "admin")
	if f.m.View().Revision != before {
		t.Fatal("a refusal has changed the state")
	}

	for range 2 { // a retry gets the same answer
		got := into[api.Chain](t, ask(t, f, "POST", path, allow, api.HeaderIdempotencyKey, "k"), http.StatusOK)
		if got.Owner == nil || got.Owner.Address != "m2:6379" {
			t.Fatalf("the owner is %+v, want m2", got.Owner)
		}
	}
	acts := into[api.ActList](t, ask(t, f, "GET", "/v1/audit", ""), http.StatusOK).Acts
	if a := acts[0]; a.Target != "db" || a.Reason != "fire" || acts[1].Reason == "fire" {
		t.Errorf("the last acts are %+v, want one grant", acts[:2])
	}
}

// A grant must wait for the seal of a live node, which may have the most.
func TestOperatorGrantWaitsForSeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReplicated(t, 3, 1)
		f.delay("m2", time.Minute)
		f.kill("m1")
		f.vacate()
		began := time.Now()
		_, s := f.backend.serve("n1", f.configure, func(c *Config) {
			all := c.Standings
			c.Standings = func() placement.Standings {
				if time.Since(began) < time.Second {
					return func(placement.ChainID, placement.NodeID) *placement.Standing { return nil }
				}
				return all()
			}
		})
		got := into[api.Chain](t, ask(t, s, "POST", "/v1/chains/db/grant", `{"allow_data_loss":true,"reason":"fire"}`), http.StatusOK)
		if got.Owner.Node != "m3" {
			t.Errorf("the owner is %s, want m3", got.Owner.Node)
		}
	})
}

// A dead member may be removed while the chain has a primary, but not while a failover needs its seal.
func TestRemovalNeedsNoSeal(t *testing.T) {
	f := newReplicated(t, 3, 1)
	f.kill("m3")
	into[api.Done](t, ask(t, f, "DELETE", "/v1/nodes/m3", ""), http.StatusOK)
	f.kill("m1")
	for range 2 { // while its lease runs, and after that
		f.refuses(ask(t, f, "DELETE", "/v1/nodes/m1", ""), api.SealsMissing, "needs 2 seals", "m3 was removed")
		if !f.m.View().Owner("db").Vacant() {
			f.vacate()
		}
	}
	into[api.Done](t, ask(t, f, "DELETE", "/v1/nodes/m1", `{"allow_data_loss":true,"reason":"fire"}`), http.StatusOK)
}

// A drain must say what it waits for at each stage, and must not end while the node is a member.
func TestDrainWaitsForReplicas(t *testing.T) {
	f := newReplicated(t, 3, 1)
	f.addMachine(4)
	node := func() api.Node { return into[api.Node](t, ask(t, f, "GET", "/v1/nodes/m3", ""), http.StatusOK) }
	waits := func(part string) {
		t.Helper()
		n, e := node(), into[api.Explanation](t, ask(t, f, "GET", "/v1/chains/db/explain", ""), http.StatusOK)
		if n.Eligibility != "draining" || len(n.Drain.Waiting) != 1 || !slices.Contains(e.Waits, n.Drain.Waiting[0].Why) {
			t.Fatalf("the node is %s, with %+v; explain has %q", n.Eligibility, n.Drain, e.Waits)
		}
		f.says(n.Drain.Waiting[0].Why, part)
	}
	into[api.Node](t, ask(t, f, "POST", "/v1/nodes/m3/drain", ""), http.StatusOK)
	f.decide()
	waits("the new replica on m4 must catch up")
	f.delay("m2", 7*time.Second)
	f.settle() // here, the copy goes although it is a member, as a lost one does
	waits("m2 lags by 7s")
	f.refuses(ask(t, f, "DELETE", "/v1/nodes/m3", ""), api.NodeNotEmpty, "still a member of chain db")
	f.must(&fsm.ChangeMembers{Chain: "db", Token: f.token, Revision: f.m.View().Replication("db").Revision, Leave: []placement.NodeID{"m3"}})
	if n := node(); n.Eligibility != "drained" || n.Drain.Waiting != nil {
		t.Errorf("the node is %s, with %+v", n.Eligibility, n.Drain)
	}
}

// A new chain whose replicas are copying its primary has lost nothing, and says that nobody is let in. Its
// machines are open for more.
func TestNewChainIsBeingFilled(t *testing.T) {
	f := newReplicated(t, 3, 2)
	f.disconnect("m3")
	f.age, f.said["m3"].Position, f.said["m1"].Serving = 10*time.Second, nil, false
	f.says(string(f.chain().Replication.NoWrites), "locked out, also from reading, until 2 replicas", "m3 is being filled")
	if e := into[api.NodeExplanation](t, ask(t, f, "GET", "/v1/nodes/m2/explain", ""), http.StatusOK); !e.Open {
		t.Errorf("m2 gets no copies, because %s", e.Text)
	}
}
