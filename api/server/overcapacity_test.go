package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The status names a node that has less than its copies take, until enough of them are dropping.
func TestStatusNamesNodesOverCapacity(t *testing.T) {
	b, s := lopsided(t, "zone")
	cpu := func(n placement.Amount) placement.Resources {
		return placement.Resources{{Name: "cpu", Amount: n * placement.AmountOne}}
	}
	check := func(when string, want ...api.Excess) {
		t.Helper()
		got := into[api.ClusterStatus](t, ask(t, s, http.MethodGet, "/v1/status", ""), http.StatusOK).OverCapacity
		if diff := cmp.Diff(append([]api.Excess{}, want...), got); diff != "" {
			t.Errorf("%s:\n%s", when, diff)
		}
	}
	b.put("a", placement.Spec{Desired: 3, SizeBytes: 200, Uses: cpu(4)})
	b.put("b", placement.Spec{Desired: 3, SizeBytes: 200, Uses: cpu(4)})
	check("exactly full")
	b.restartAs("n3", func(n *placement.Node) { n.CapacityBytes, n.Resources = 300, cpu(6) })
	v := b.m.View()
	grown := &fsm.Report{Node: "n3", Lineage: v.Lineage, Incarnation: v.Node("n3").Incarnation}
	v.ChainsOn("n3", func(c *placement.Chain, h *placement.Holder) bool {
		grown.Items = append(grown.Items, placement.ReportItem{Chain: c.ID, Epoch: h.Epoch, Phase: placement.ReportReady, SizeBytes: 200})
		return true
	})
	b.must(grown)
	check("n3 has shrunk, and its copies have grown",
		api.Excess{Node: "n3", Resource: "bytes", Used: 400, Capacity: 300, Advice: overCapacityAdvice},
		api.Excess{Node: "n3", Resource: "cpu", Used: 8, Capacity: 6, Advice: overCapacityAdvice})
	spec := *b.m.View().Chain("b").Spec
	spec.Desired, spec.MinReady, spec.Require = 2, 1, []string{"zone=a"}
	b.must(fsm.NewPutChain("b", spec))
	b.decide()
	if u := b.m.View().Usage("n3"); u.Dropping != 1 {
		t.Fatalf("n3 has %+v", u)
	}
	check("a copy is dropping")
}

// A new chain is said to lack copies only if no move can help.
func TestNewChainWithoutFreeRoom(t *testing.T) {
	b, s := lopsided(t, "zone")
	b.put("a", placement.Spec{Desired: 3, Uses: placement.Resources{{Name: "cpu", Amount: 5 * placement.AmountOne}}})
	put := func(id, cpu string) api.Chain {
		return into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/"+id, `{"spec":{"desired":1,"uses":{"cpu":`+cpu+`}}}`), http.StatusCreated)
	}
	if c := put("mid", "3.5"); c.Shortfall != "" || !strings.Contains(c.NeedsRoom, "other copies have to make room") {
		t.Errorf("mid: %q, %q", c.Shortfall, c.NeedsRoom)
	}
	if c := put("huge", "9"); c.NeedsRoom != "" || !strings.Contains(c.Shortfall, "enough cpu for 0 of 1") {
		t.Errorf("huge: %q, %q", c.Shortfall, c.NeedsRoom)
	}
}

// The refusal of an isolation lists every value that is allowed.
func TestUnknownIsolation(t *testing.T) {
	_, s := lopsided(t, "zone")
	if w := ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"isolate":"host"}}`); !strings.Contains(w.Body.String(), "is not zone, rack or none") {
		t.Error(w.Body)
	}
}

// The audit log is JSON, so it has amounts as numbers even where texts have a size.
func TestAuditHasAmountsAsNumbers(t *testing.T) {
	_, s := lopsided(t, "zone")
	ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"uses":{"memory":1073741824}}}`)
	if w := ask(t, s, http.MethodGet, "/v1/audit", ""); !strings.Contains(w.Body.String(), `"memory":1073741824`) {
		t.Error(w.Body)
	}
}
