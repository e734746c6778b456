package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// condition gives a node a condition, or ends it.
func (b *backend) condition(id placement.NodeID, kind placement.ConditionKind, why string) {
	b.t.Helper()
	if b.m.View().FeatureLevel < kind.Level() {
		b.must(&fsm.RaiseLevel{Level: kind.Level()})
	}
	b.must(&fsm.SetCondition{Node: id, Incarnation: b.m.View().Node(id).Incarnation, Kind: kind, Why: why})
}

func kindsOf(s *api.ClusterStatus) string {
	return strings.Join(list(s.Findings, func(f api.Finding) string { return f.Kind }), " ")
}

// The status and the overview must have the same findings as the state changes, and the cause of a sick
// node must be wherever the node is shown.
func TestFindingsFollowTheState(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	expect := func(kinds, headline string) api.Overview {
		t.Helper()
		s.overviews.last = nil
		status, o := into[api.ClusterStatus](t, ask(t, s, "GET", "/v1/status", ""), http.StatusOK), into[api.Overview](t, ask(t, s, "GET", "/v1/overview", ""), http.StatusOK)
		if kindsOf(&status) != kinds || kindsOf(&o.Status) != kinds || status.Findings == nil || o.Summary.Headline.Title != headline {
			t.Fatalf("status: %+v\noverview: %+v, %+v\nwant %q and %q", status.Findings, o.Status.Findings, o.Summary, kinds, headline)
		}
		return o
	}
	b.must(fsm.NewPutChain("solo", placement.Spec{Desired: 1, Require: []string{"node=n3"}}))
	b.must(fsm.NewPutChain("web", placement.Spec{Desired: 3}))
	expect("chains-new", "2 new chains wait for their first copy.")
	b.settle()
	expect("", "All is well.")

	const why = "read-only file system"
	b.condition("n3", placement.ConditionFailing, why)
	b.see("n3", placement.NodeSick)
	o := expect("chains-unavailable node-sick quorum-at-risk chains-under", "solo cannot be read.")
	if f := o.Status.Findings[1]; !slices.Equal(f.Nodes, []string{"n3"}) || !strings.Contains(f.Cause, why) || !strings.Contains(string(o.Nodes[2].Trouble), why) {
		t.Errorf("no cause in %+v or %+v", f, o.Nodes[2])
	}
	for path, want := range map[string]string{"/v1/nodes/n3/explain": why, "/metrics": `holdfast_findings{kind="node-sick",severity="warning"} 1`} {
		if got := ask(t, s, "GET", path, "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s has no %q:\n%s", path, want, got)
		}
	}

	b.see("n3", placement.NodeAlive)
	b.condition("n2", placement.ConditionSlowDisk, "a write takes 2s")
	expect("node-slow-disk", "n2 has a slow disk.")
	if want := `holdfast_node_condition{kind="slow-disk",node="n2"} 1`; !strings.Contains(ask(t, s, "GET", "/metrics", "").Body.String(), want) {
		t.Errorf("no metric %s", want)
	}
}

// Without a leader, a node must tell what it has found wrong with itself, must allow no stop, and must
// say how to read without one.
func TestNoAllClearWithoutLeader(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n2", func(c *Config) {
		c.OwnConditions = func() []placement.Condition {
			return []placement.Condition{{Kind: placement.ConditionCertificate, Why: "it has expired"}}
		}
	})
	b.setLeader("")
	o := into[api.Overview](t, ask(t, s, "GET", "/v1/overview", ""), http.StatusOK)
	if kindsOf(&o.Status) != "no-leader node-certificate" || o.Nodes[0].CanStop {
		t.Errorf("overview: %+v", o)
	}
	if c := into[api.CanStop](t, ask(t, s, "GET", "/v1/nodes/n1/can-stop?consistency=stale", ""), http.StatusOK); c.OK {
		t.Errorf("can-stop: %+v", c)
	}
	for path, named := range map[string]bool{
		"/v1/chains": true, "/v1/nodes/n1/explain": false, "/v1/nodes/n1/can-stop": false,
	} {
		if got := ask(t, s, "GET", path+"?timeout=1ms", "").Body.String(); strings.Contains(got, "consistency=stale") != named {
			t.Errorf("%s: %s", path, got)
		}
	}
}

// Only the leader knows that a service is down. The overview of a follower must say so all the same.
func TestFollowerKnowsOfServices(t *testing.T) {
	b := newOwners(t)
	_, leader := b.serve("n1", func(c *Config) { c.ServiceHealth = func(n *placement.Node) (bool, int) { return n.ID == "n3", 0 } })
	port := httptest.NewServer(leader.Peers())
	defer port.Close()
	b.addrs["n1"] = port.Listener.Addr().String()
	into[api.Chain](t, ask(t, leader, "PUT", "/v1/chains/a", `{"spec":{"desired":3,"owned":true}}`), http.StatusCreated)
	b.settle()
	b.grant("n1", "a")
	n, follower := b.serve("n2")
	n.transport = port.Client().Transport
	for range 10 { // on a busy machine, the leader may be too late
		follower.overviews = overviewCache{}
		if o := into[api.Overview](t, ask(t, follower, "GET", "/v1/overview", ""), http.StatusOK); kindsOf(&o.Status) == "service-down" {
			return
		}
	}
	t.Error("the follower does not say that the service on n3 is down")
}

// Copies that are on their way, as after each write, are no fault. One that a lost node should pull is.
func TestCopiesOnTheirWay(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	b.must(fsm.NewPutChain("web", placement.Spec{Desired: 3}))
	b.settle()
	c := b.m.View().Chain("web")
	commit := &fsm.CommitContent{Chain: "web", SHA256: strings.Repeat("ab", 32), Size: 1}
	for _, id := range []placement.NodeID{"n1", "n2"} {
		commit.Holders = append(commit.Holders, fsm.StoredCopy{Node: id, Incarnation: b.m.View().Node(id).Incarnation, Epoch: c.Holder(id).Epoch})
	}
	b.must(commit)
	o := into[api.Overview](t, ask(t, s, "GET", "/v1/overview", ""), http.StatusOK)
	if f := o.Status.Findings; len(f) != 1 || f[0].Severity != api.SeverityNotice || !strings.Contains(f[0].Cause, "being made") || !strings.HasPrefix(o.Summary.Doing.Title, "Making") {
		t.Errorf("after a write: %+v, %+v", f, o.Summary)
	}
	b.see("n3", placement.NodeSick)
	f := into[api.ClusterStatus](t, ask(t, s, "GET", "/v1/status", ""), http.StatusOK).Findings
	if last := f[len(f)-1]; last.Kind != "chains-under" || last.Severity != api.SeverityWarning {
		t.Errorf("with a sick node: %+v", f)
	}
}

// A node whose service fails must not count as a successor, unless the owner's fails too.
func TestFailingServicesDoNotTakeOver(t *testing.T) {
	b := newOwners(t)
	_, s := b.serve("n1")
	into[api.Chain](t, ask(t, s, "PUT", "/v1/chains/a", `{"spec":{"desired":3,"owned":true}}`), http.StatusCreated)
	b.settle()
	b.grant("n1", "a")
	expect := func(canStop bool, severity string) {
		t.Helper()
		s.overviews.last = nil
		c, o := into[api.CanStop](t, ask(t, s, "GET", "/v1/nodes/n1/can-stop", ""), http.StatusOK), into[api.Overview](t, ask(t, s, "GET", "/v1/overview", ""), http.StatusOK)
		if f := o.Status.Findings[0]; c.OK != canStop || o.Nodes[0].CanStop != canStop || f.Kind != "node-service" || f.Severity != severity {
			t.Errorf("%+v, %+v, %+v; want %v and %s", c, o.Nodes[0], f, canStop, severity)
		}
	}
	b.condition("n2", placement.ConditionService, "its service hangs")
	expect(true, api.SeverityWarning)
	b.condition("n3", placement.ConditionService, "its service hangs")
	expect(false, api.SeverityWarning)
	for _, body := range []string{"", `{"to":"n2"}`} {
		w := ask(t, s, "POST", "/v1/chains/a/handover", body)
		if !strings.Contains(w.Body.String(), "its service hangs") {
			t.Errorf("the refusal has no cause: %s", w.Body)
		}
		refusedWith(t, w, api.IneligibleTarget, "")
	}
	b.condition("n1", placement.ConditionService, "its service hangs")
	expect(true, api.SeverityCritical)
	into[api.Chain](t, ask(t, s, "POST", "/v1/chains/a/handover", `{"to":"n2"}`), http.StatusAccepted)
}

// A stalled node must not be ready. While it leads, the finding must be critical at every node.
func TestStalledNode(t *testing.T) {
	const why = "its pass for pools has made no progress"
	b := newBackend(t)
	_, s := b.serve("n2", func(c *Config) {
		c.OwnConditions = func() []placement.Condition {
			return []placement.Condition{{Kind: placement.ConditionStalled, Why: why}}
		}
	})
	ready := ask(t, s, "GET", "/readyz", "")
	if ready.Code != http.StatusServiceUnavailable || !strings.Contains(ready.Body.String(), why) {
		t.Errorf("/readyz: %d %s", ready.Code, ready.Body)
	}
	b.condition("n1", placement.ConditionStalled, why)
	status := into[api.ClusterStatus](t, ask(t, s, "GET", "/v1/status", ""), http.StatusOK)
	var got []string
	for _, f := range status.Findings {
		got = append(got, f.Severity+" "+f.Title)
	}
	want := []string{"critical n1 has stalled as the leader.", "warning n2 has stalled as the leader."}
	if !slices.Equal(got, want) {
		t.Errorf("the findings are %q, want %q", got, want)
	}
}

// volumeRoom is the telemetry of a cluster in which the adapter of m9 has that many bytes of room.
type volumeRoom struct {
	Telemetry
	bytes int64
}

func (r volumeRoom) Facts() placement.Facts {
	samples := map[placement.NodeID]placement.Sample{"m9": {FreeBytes: r.bytes, RoomBytes: r.bytes}}
	return placement.Facts{Samples: placement.TableOf(samples)}
}

// A volume that is too full for every database stays in the status after its last copy has left. An empty node with
// room is no finding, nor is one whose capacity overrides its volume.
func TestEmptiedFullVolume(t *testing.T) {
	for _, c := range []struct {
		room, capacity int64
		want           bool
	}{
		{50 << 20, 0, true},
		{600 << 20, 0, true},
		{1 << 30, 0, false},
		{0, 0, false},
		{50 << 20, 1 << 30, false},
	} {
		f := newReplicated(t, 3, 1)
		spec := `{"spec":{"desired":3,"acks":1,"size_bytes":524288000}}`
		into[api.Chain](t, ask(t, f, "PUT", "/v1/chains/db", spec), http.StatusOK)
		empty := &fsm.Announce{
			Node: "m9", Instance: "instance-m9", Process: "process-m9", Role: placement.RoleServer,
			Zone: "data", CapacityBytes: c.capacity, FeatureLevel: placement.ReplicationLevel,
		}
		empty.SetAddresses(placement.Addresses{Node: "m9:7400", HTTP: "m9:7401"})
		f.must(empty)
		f.cfg.Telemetry = volumeRoom{f.cfg.Telemetry, c.room}
		status := into[api.ClusterStatus](t, ask(t, f, "GET", "/v1/status", ""), http.StatusOK)
		if got := kindsOf(&status); strings.Contains(got, "node-full") != c.want {
			t.Errorf("%+v: the findings are %q", c, got)
		}
	}
}
