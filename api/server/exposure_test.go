package server

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// restartAs restarts a node with changed settings. It keeps its copies.
func (b *backend) restartAs(id placement.NodeID, change func(*placement.Node)) {
	b.t.Helper()
	v := b.m.View()
	n := *v.Node(id)
	n.Process, n.FeatureLevel = fmt.Sprintf("process-%d", v.Index), fsm.Level
	change(&n)
	r := &fsm.Report{Node: id, Lineage: v.Lineage, Incarnation: b.must(fsm.NewAnnounce(&n).AtLevel(v.FeatureLevel)).Incarnation, Inventory: true}
	v.ChainsOn(id, func(c *placement.Chain, h *placement.Holder) bool {
		if h.Phase == placement.Ready {
			r.Items = append(r.Items, placement.ReportItem{Chain: c.ID, Epoch: h.Epoch, Phase: placement.ReportReady, SHA256: h.SHA256, SizeBytes: h.SizeBytes})
		}
		return true
	})
	b.must(r)
}

// lopsided returns a cluster with n1 and n2 in one zone or rack, and n3 in another. Each has 8 cpu.
func lopsided(t *testing.T, domain string) (*backend, *Server) {
	t.Helper()
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: placement.GoalsLevel})
	for i, id := range []placement.NodeID{"n1", "n2", "n3"} {
		b.restartAs(id, func(n *placement.Node) {
			n.Zone, n.Resources = string("aab"[i]), placement.Resources{{Name: "cpu", Amount: 8 * placement.AmountOne}}
			if domain == "rack" {
				n.Zone, n.Rack = "z", n.Zone
			}
		})
	}
	_, s := b.serve("n1")
	return b, s
}

func (b *backend) put(id placement.ChainID, spec placement.Spec) {
	b.t.Helper()
	spec, err := spec.Normalize()
	if err != nil {
		b.t.Fatal(err)
	}
	b.must(fsm.NewPutChain(id, spec))
	b.settle()
}

// gathered returns the values of the metrics of exposure that are not 0.
func gathered(t *testing.T, s *Server) map[string]float64 {
	t.Helper()
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(newStateCollector(s))
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if l, n := m.GetLabel()[0], m.GetGauge().GetValue(); l.GetName() == "domain" && n != 0 {
				out[f.GetName()+" "+l.GetValue()] = n
			}
		}
	}
	return out
}

// Chains that get all their copies in one zone or rack, because the other is full, are healthy. The
// status, the metrics, the list and the chain say that they are exposed, until a copy has moved.
func TestAllCopiesInOneDomain(t *testing.T) {
	for _, domain := range []string{"zone", "rack"} {
		t.Run(domain, func(t *testing.T) {
			b, s := lopsided(t, domain)
			b.restartAs("n3", func(n *placement.Node) { n.CapacityBytes = 100 })
			b.put("single", placement.Spec{Desired: 1})
			b.put("unspread", placement.Spec{Desired: 2, SizeBytes: 200, Spread: placement.SpreadNone})
			for _, id := range []placement.ChainID{"c1", "c2", "c3"} {
				b.put(id, placement.Spec{Desired: 2, SizeBytes: 200})
			}
			why := api.Hindrance{
				Code: "no-room", Advice: api.NullString("add space or a node in " + domain + " b"),
				Why: "no " + domain + " with fewer copies can take one: node n3 has no room for one more copy of the chain",
			}
			want := []api.ExposedChains{{Risk: "exposed", Domain: domain, Chains: 3, Reasons: []api.ExposureReason{{Chains: 3, Example: "c1", Hindrance: why}}}}
			status := into[api.ClusterStatus](t, ask(t, s, http.MethodGet, "/v1/status", ""), http.StatusOK)
			if diff := cmp.Diff(want, status.Exposure); diff != "" || status.Chains.Healthy != 5 {
				t.Errorf("status with %+v:\n%s", status.Chains, diff)
			}
			if diff := cmp.Diff(map[string]float64{"holdfast_exposed_chains " + domain: 3}, gathered(t, s)); diff != "" {
				t.Errorf("metrics:\n%s", diff)
			}
			shown := ask(t, s, http.MethodGet, "/v1/chains/c2", "")
			body := shown.Body.String()
			e := into[api.Chain](t, shown, http.StatusOK).Exposure
			if e == nil || e.Hindrance != why || e.Copies != 2 || e.Allowed != 1 {
				t.Fatalf("c2 has the exposure %+v", e)
			}
			into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/c2", body), http.StatusOK) // an answer is a valid request
			l := into[api.ChainList](t, ask(t, s, http.MethodGet, "/v1/chains?risk=exposed&after=c1&limit=1", ""), http.StatusOK)
			if len(l.Chains) != 1 || l.Next != "c2" || !cmp.Equal(l.Chains[0].Exposure, e) {
				t.Errorf("the second page is %+v", l)
			}
			if l := into[api.ChainList](t, ask(t, s, http.MethodGet, "/v1/chains?risk=crowded", ""), http.StatusOK); len(l.Chains) != 0 {
				t.Errorf("crowded: %+v", l.Chains)
			}

			b.restartAs("n3", func(n *placement.Node) { n.CapacityBytes = 1000 })
			b.must(&fsm.Force{Chain: "c1", From: "n1", To: "n3"})
			b.decide()
			if e := into[api.Chain](t, ask(t, s, http.MethodGet, "/v1/chains/c1", ""), http.StatusOK).Exposure; e == nil || e.Code != "moving" {
				t.Errorf("during its move, c1 has the exposure %+v", e)
			}
			b.settle()
			if got := gathered(t, s)["holdfast_exposed_chains "+domain]; got != 2 {
				t.Errorf("after the move, %v chains are exposed", got)
			}
		})
	}
}

// The status names what keeps a copy from the other zone. The chain is placed while n3 is cordoned.
func TestWhyExposed(t *testing.T) {
	node := func(change func(*placement.Node)) func(*backend) {
		return func(b *backend) { b.restartAs("n3", change) }
	}
	do := func(body fsm.Body) func(*backend) { return func(b *backend) { b.must(body) } }
	spec := placement.Spec{Desired: 2, Require: []string{"disk=ssd"}, Uses: placement.Resources{{Name: "cpu", Amount: 2000}}}
	pinned, off := spec, placement.DefaultConfig()
	pinned.Policy, off.BalanceMovesMax = placement.PolicyPinned, 0
	for _, c := range []struct {
		code, why string
		cause     func(*backend)
	}{
		{"waiting", "waits for its turn", func(*backend) {}},
		{"requirement", `node n3 does not satisfy "disk=ssd"`, node(func(n *placement.Node) { n.Labels = nil })},
		{"resource", "node n3 has no resource cpu", node(func(n *placement.Node) { n.Resources = nil })},
		{"resource", "node n3 has too little cpu", node(func(n *placement.Node) { n.Resources = placement.Resources{{Name: "cpu", Amount: 1000}} })},
		{"closed", "node n3 is cordoned", do(&fsm.SetEligibility{Node: "n3", Eligibility: placement.Cordoned})},
		{"closed", "node n3 has weight 0", do(&fsm.SetWeight{Node: "n3"})},
		{"down", "node n3 is dead", func(b *backend) {
			b.must(&fsm.Observe{Node: "n3", Incarnation: b.m.View().Node("n3").Incarnation, State: placement.NodeDead})
		}},
		{"frozen", "frozen", do(&fsm.SetFreeze{})},
		{"pinned", "pinned", func(b *backend) { b.put("c", pinned) }},
		{"balance-off", "balance_moves_max is 0", do(fsm.NewPutConfig(off))},
	} {
		b, s := lopsided(t, "zone")
		b.must(&fsm.SetEligibility{Node: "n3", Eligibility: placement.Cordoned})
		b.put("c", spec)
		s.status(b.m.View()) // its reasons must not be kept
		b.must(&fsm.SetEligibility{Node: "n3", Eligibility: placement.Eligible})
		c.cause(b)
		got := s.status(b.m.View()).Exposure
		if len(got) != 1 || len(got[0].Reasons) != 1 || got[0].Reasons[0].Code != c.code || !strings.Contains(got[0].Reasons[0].Why, c.why) {
			t.Errorf("got %+v, want %s: %s", got, c.code, c.why)
		}
	}
}

// A zone that joins makes chains crowded, although none of them changes.
func TestNewZoneCrowdsChains(t *testing.T) {
	b, s := lopsided(t, "zone")
	b.put("c", placement.Spec{})
	if got := gathered(t, s); len(got) != 0 {
		t.Errorf("three copies in two zones: %v", got)
	}
	b.announce("n4", "c")
	if diff := cmp.Diff(map[string]float64{"holdfast_crowded_chains zone": 1}, gathered(t, s)); diff != "" {
		t.Error(diff)
	}
}

// The status explains a copy that is missing because of isolation or a named resource, also the first.
func TestStatusExplainsMissingCopies(t *testing.T) {
	cpu := func(n placement.Amount) placement.Resources {
		return placement.Resources{{Name: "cpu", Amount: n * placement.AmountOne}}
	}
	for _, domain := range []string{"zone", "rack"} {
		b, s := lopsided(t, domain)
		b.restartAs("n3", func(n *placement.Node) { n.Resources = cpu(1) })
		b.put("apart", placement.Spec{Isolate: placement.Isolation(domain)})
		b.put("busy", placement.Spec{Uses: cpu(2)})
		b.put("huge", placement.Spec{Uses: cpu(9)})
		got := s.status(b.m.View())
		const little = "the node has too little cpu left for one more copy of the chain"
		if diff := cmp.Diff([]api.WhyNowhere{{Chains: 1, Example: "huge", Why: little}}, got.Unplaced); diff != "" {
			t.Errorf("%s: %s", domain, diff)
		}
		if u := got.Unplaceable; got.Chains.Unplaceable != 2 || len(u) != 2 || !strings.HasSuffix(u[0].Why, "isolates "+domain+"s") || u[1].Why != little {
			t.Errorf("%s: %+v because %+v", domain, got.Chains, u)
		}
	}
}

func TestInvalidRisk(t *testing.T) {
	_, s := newBackend(t).serve("n1")
	for _, query := range []string{"risk=zone", "risk=exposed&since=1", "risk=exposed&at=1h"} {
		refusedWith(t, ask(t, s, http.MethodGet, "/v1/chains?"+query, ""), api.Invalid, "risk")
	}
}
