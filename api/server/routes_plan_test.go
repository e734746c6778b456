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
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// newPlanBackend returns n1 to n3 in rack r1 of the zones a to c, n4 in rack r2 of zone a, and chains
// with two copies of 1 MiB. The chain picky has one copy, which must be in zone b.
func newPlanBackend(t *testing.T) *backend {
	t.Helper()
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	for i, rack := range []string{"r1", "r1", "r1", "r2"} {
		id := placement.NodeID(fmt.Sprint("n", i+1))
		inc := b.must(&fsm.Announce{
			Node: id, Instance: "instance-" + string(id), Process: "process-" + string(id), Role: placement.RoleServer,
			Zone: string("abca"[i]), Rack: rack, CapacityBytes: 1 << 30, FeatureLevel: fsm.Level,
		}).Incarnation
		b.must(&fsm.Report{Node: id, Lineage: lineage, Incarnation: inc, Inventory: true})
	}
	for i := range 8 {
		b.must(fsm.NewPutChain(placement.ChainID(fmt.Sprint("c", i)), placement.Spec{Desired: 2, SizeBytes: 1 << 20}))
	}
	b.must(fsm.NewPutChain("picky", placement.Spec{Desired: 1, Require: []string{"zone=b"}}))
	b.settle()
	return b
}

func askPlan(t *testing.T, s *Server, body string) api.Plan {
	t.Helper()
	return into[api.Plan](t, ask(t, s, http.MethodPost, "/v1/plan", body), http.StatusOK)
}

// A plan must show moves, nodes and problems, reach the leader through a follower, and change nothing.
func TestPlan(t *testing.T) {
	b := newPlanBackend(t)
	b.must(&fsm.SetFreeze{})
	b.listen("n1")
	_, s := b.serve("n2")
	v := b.m.View()
	held := v.Usage("n2").Ready

	p := askPlan(t, s, `{"drain":["n2"],"set":{"move_bandwidth":1048576}}`)
	if n := p.Nodes[1]; n.Before.Copies != held || n.After.Copies != 1 || n.After.Eligibility != "draining" || n.After.Load != 1 {
		t.Errorf("n2 had %+v and has %+v", n.Before, n.After)
	}
	if c := p.Causes[0]; c.Cause != "drain" || c.Moves != held-1 || c.Bytes != int64(held-1)<<20 || p.Time < api.Seconds(time.Second) {
		t.Errorf("%+v in %v", c, p.Time)
	}
	if len(p.Drains) != 1 || p.Drains[0].Left != 1 || !strings.Contains(p.Drains[0].Stuck[0].Why, "zone=b") {
		t.Errorf("drains: %+v", p.Drains)
	}
	if !p.Frozen || p.Stopped != "" || p.ID == "" || p.NoQuorum || p.Bandwidth != 1<<20 || p.BandwidthFrom != "move_bandwidth" {
		t.Errorf("%+v", p)
	}

	p = askPlan(t, s, `{"lose_zone":["b"],"lose_rack":["c/r1"],"add":[{"count":2,"like":"n4"}],"bandwidth":1000}`)
	if p.ID != "" || !p.NoQuorum || p.Moves > 0 || p.RepairPause != nil || p.BandwidthFrom != "request" {
		t.Errorf("%+v", p)
	}
	if n := p.Nodes[len(p.Nodes)-1]; len(p.Nodes) != 6 || n.Before != nil || n.Rack != "r2" || p.Nodes[1].After.State != "dead" {
		t.Errorf("nodes: %+v", p.Nodes)
	}
	last := p.Unavailable.First[p.Unavailable.After-1]
	if last.Chain != "picky" || last.Why != "its only copies are on n2" || p.Exposed.After != p.Exposed.Before {
		t.Errorf("unavailable: %+v, exposed: %+v", p.Unavailable, p.Exposed)
	}
	p = askPlan(t, s, `{"lose_zone":["a"]}`)
	if p.NoQuorum || p.RepairPause == nil || p.Moves == 0 || p.Service.VotersLeft != 2 {
		t.Errorf("%+v", p)
	}
	if b.m.View().Revision != v.Revision {
		t.Error("a plan has changed the state")
	}

	b.must(fsm.NewPutChain("picky", placement.Spec{Desired: 2, Require: []string{"zone=b"}}))
	p = askPlan(t, s, "")
	if c := p.Short; p.ID != "" || c.After != 1 || !strings.Contains(c.First[0].Obstacles[0].Why, "zone=b") {
		t.Errorf("short: %+v", c)
	}
}

// Invalid changes must be refused with the name of their field.
func TestPlanRefusals(t *testing.T) {
	b := newPlanBackend(t)
	_, s := b.serve("n1")
	id := askPlan(t, s, `{"drain":["n4"]}`).ID
	revision := b.m.View().Revision
	for _, c := range []struct {
		path, body string
		code       api.Code
		field      string
	}{
		{"", `{"drain":["n9"]}`, api.UnknownNode, ""},
		{"", `{"lose":["no node"]}`, api.Invalid, "lose"},
		{"", `{"lose_zone":["z"]}`, api.Invalid, "lose_zone"},
		{"", `{"lose_zone":[""]}`, api.Invalid, "lose_zone"},
		{"", `{"lose_rack":["r1"]}`, api.Invalid, "lose_rack"},
		{"", `{"add":[{"count":0,"like":"n1"}]}`, api.Invalid, "add"},
		{"", `{"add":[{"count":600,"like":"n1"},{"count":600,"like":"n1"}]}`, api.Invalid, "add"},
		{"", `{"add":[{"count":1}]}`, api.Invalid, "like"},
		{"", `{"weight":{"n1":2}}`, api.Invalid, "weight"},
		{"", `{"set":{"cooldwn":"1m"}}`, api.Invalid, "set"},
		{"", `{"set":{"moves_max":0}}`, api.Invalid, "set"},
		{"", `{"bandwidth":-1}`, api.Invalid, "bandwidth"},
		{"", `{"drian":["n1"]}`, api.Invalid, "drian"},
		{"/apply", `{"id":"ID"}`, api.Invalid, "body"},
		{"/apply", `{"drain":["n4"]}`, api.Invalid, "id"},
		{"/apply", `{"id":"ID","drain":["n3"]}`, api.Invalid, "id"},
		{"/apply", `{"id":"ID","drain":["n4"],"lose":["n1"]}`, api.Invalid, "lose"},
		{"/apply", `{"id":"ID","drain":["n4"],"add":[{"count":1,"like":"n1"}]}`, api.Invalid, "add"},
	} {
		t.Run(c.path+c.body, func(t *testing.T) {
			refusedWith(t, ask(t, s, http.MethodPost, "/v1/plan"+c.path, strings.Replace(c.body, "ID", string(id), 1)), c.code, c.field)
		})
	}
	if b.m.View().Revision != revision {
		t.Error("a refused request has changed the state")
	}
}

// A plan must be applied once, to the nodes that it was made for, and a retry must get the first answer.
func TestApplyPlan(t *testing.T) {
	const change = `"drain":["n4"],"weight":{"n3":0.9},"set":{"cooldown":"1h","content_size_max":1099511627776}`
	b := newPlanBackend(t)
	_, s := b.serve("n1")
	apply := func(id api.NullString, key string) *httptest.ResponseRecorder {
		return ask(t, s, http.MethodPost, "/v1/plan/apply", fmt.Sprintf(`{"id":%q,%s,"reason":"old"}`, id, change), api.HeaderIdempotencyKey, key)
	}
	id := askPlan(t, s, "{"+change+"}").ID
	b.must(&fsm.SetEligibility{Node: "n1", Eligibility: placement.Cordoned})
	refusedWith(t, apply(id, "first"), api.StalePlan, "")

	id = askPlan(t, s, "{"+change+"}").ID
	b.must(fsm.NewPutChain("more", placement.Spec{}))
	b.settle()
	done := into[api.Done](t, apply(id, "second"), http.StatusOK)
	v := b.m.View()
	if !v.Node("n4").Draining() || v.Node("n3").Weight != 900_000 || v.Config.Cooldown != time.Hour || v.Config.ContentSizeMax != 1<<40 || v.OpenMoves.Total != 0 {
		t.Errorf("n4: %+v, n3: %+v, %+v, %+v", v.Node("n4"), v.Node("n3"), v.Config, v.OpenMoves)
	}
	if again := into[api.Done](t, apply(id, "second"), http.StatusOK); again != done {
		t.Errorf("the retry got %+v, the request %+v", again, done)
	}
	refusedWith(t, apply(id, "third"), api.StalePlan, "")
}

// Until all servers are upgraded, a change can be forecast, but not applied.
func TestPlanBeforeUpgrade(t *testing.T) {
	_, s := newBackend(t).serve("n1")
	id := askPlan(t, s, `{"drain":["n1"]}`).ID
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/plan/apply", fmt.Sprintf(`{"id":%q,"drain":["n1"]}`, id)), api.Unsupported, "")
}

// slowDecider has a scorer that takes a second for each score. Use it in a synctest bubble.
type slowDecider struct{}

func (slowDecider) DecideInput(v *fsm.View) scheduler.Input {
	return scheduler.Input{View: &v.View, Now: v.Now, Config: v.Config, Scorer: &scheduler.Custom{
		Score: func(*placement.Chain, *placement.Node) (float64, bool) {
			time.Sleep(time.Second)
			return 1, true
		},
	}}
}

// Slow plans must stop at ?wait= or when their client is gone, keep further plans out, and let writes
// and the forecast of a drain pass.
func TestPlanBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPlanBackend(t)
		_, s := b.serve("n1", func(c *Config) { c.Decider = slowDecider{} })
		p := into[api.Plan](t, ask(t, s, http.MethodPost, "/v1/plan?wait=1s", `{"drain":["n4"]}`), http.StatusOK)
		if p.Stopped != "time" || len(p.Drains) != 1 {
			t.Errorf("stopped by %q, drains %+v", p.Stopped, p.Drains)
		}

		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range plansMax() {
			wg.Go(func() {
				w := httptest.NewRecorder()
				s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/plan?wait=10m", strings.NewReader(`{"drain":["n4"]}`)))
				refusedWith(t, w, api.NotReady, "")
			})
		}
		synctest.Wait()
		refusedWith(t, ask(t, s, http.MethodPost, "/v1/plan", ""), api.Overloaded, "")
		into[api.Node](t, ask(t, s, http.MethodPost, "/v1/nodes/n1/cordon", ""), http.StatusOK)
		if len(s.forecasts) > 0 {
			t.Error("a drain would wait for the plans")
		}
		cancel()
		wg.Wait()
		if len(s.plans) > 0 {
			t.Error("a cancelled plan still counts")
		}
	})
}
