package server

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// While one node is in maintenance, another one may not stop, and the refusal says why. The
// node shows its maintenance until that ends.
func TestMaintenance(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n2/maintenance", ""), api.Unsupported, "")
	b.must(&fsm.RaiseLevel{Level: 3})
	b.must(fsm.NewPutChain("c", placement.Spec{Desired: 3}))
	b.settle()

	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n2/maintenance", `{"for":"0s"}`), api.Invalid, "for")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n2/maintenance", `{"end":true,"for":"5m"}`), api.Invalid, "for")
	before := b.m.View().Now
	n := into[api.Node](t, ask(t, s, http.MethodPost, "/v1/nodes/n2/maintenance", `{"for":"20m","reason":"new disk"}`), http.StatusOK)
	if n.Maintenance == nil || n.Maintenance.Reason != "new disk" || n.Maintenance.Until < api.ClusterTime(before.Add(1200e9)) {
		t.Errorf("maintenance: %+v", n.Maintenance)
	}

	can := into[api.CanStop](t, ask(t, s, http.MethodGet, "/v1/nodes/n3/can-stop", ""), http.StatusOK)
	if can.OK || can.VotersLeft != 1 || can.BlockersTotal != 3 {
		t.Errorf("n3 may stop during the maintenance of n2: %+v", can)
	}
	answer := ask(t, s, http.MethodPost, "/v1/nodes/n3/maintenance", "")
	refusedWith(t, answer, api.CannotStop, "")
	p := into[api.Problem](t, answer, http.StatusConflict)
	if len(p.Blockers) != 3 || p.Blockers[0].Code != api.NoQuorum || p.Blockers[1].Code != api.OtherZone || p.Blockers[2].Chain != "c" {
		t.Errorf("blockers: %+v", p.Blockers)
	}

	n = into[api.Node](t, ask(t, s, http.MethodDelete, "/v1/nodes/n2/maintenance", ""), http.StatusOK)
	if n.Maintenance != nil || n.Eligibility != "eligible" {
		t.Errorf("after the end: %+v, %s", n.Maintenance, n.Eligibility)
	}
	if can = into[api.CanStop](t, ask(t, s, http.MethodGet, "/v1/nodes/n3/can-stop", ""), http.StatusOK); !can.OK {
		t.Errorf("n3 may not stop: %+v", can)
	}
}

// A POST with "end" ends a maintenance as DELETE does: also at feature level 1, and repeatedly.
func TestMaintenanceEndsByPost(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	post := func(body, want string) {
		t.Helper()
		n := into[api.Node](t, ask(t, s, http.MethodPost, "/v1/nodes/n2/maintenance", body), http.StatusOK)
		if n.Eligibility != want || (n.Maintenance != nil) != (want == "maintenance") {
			t.Errorf("after %s: %s, %+v, want %s", body, n.Eligibility, n.Maintenance, want)
		}
	}
	b.must(&fsm.SetEligibility{Node: "n2", Eligibility: placement.Maintenance})
	post(`{"end":true}`, "eligible")
	b.must(&fsm.RaiseLevel{Level: 3})
	post(`{"end":false}`, "maintenance")
	post(`{"end":true,"reason":"done"}`, "eligible")
	post(`{"end":true}`, "eligible")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n9/maintenance", `{"end":true}`), api.UnknownNode, "")

	// Released nodes refuse the field, so a client that begins a maintenance must not send it.
	if text, err := json.Marshal(api.MaintenanceRequest{}); err != nil || strings.Contains(string(text), "end") {
		t.Errorf("a request to begin is %s, %v", text, err)
	}
}
