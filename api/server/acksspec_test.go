package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// The acks of a chain are given once and outlast updates that leave them out. What does not fit them is refused
// with its field, also in a batch, and a chain without a node of its kind says why.
func TestAcksInTheSpec(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/plain", `{}`), http.StatusCreated)
	c := into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/db", `{"spec":{"acks":1}}`), http.StatusCreated)
	if !strings.Contains(c.Shortfall, "--adapter") {
		t.Errorf("without an adapter, the shortfall is %q", c.Shortfall)
	}
	c = into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/db", `{"spec":{"desired":2}}`), http.StatusOK)
	if c.Spec.Acks == nil || *c.Spec.Acks != 1 || !*c.Spec.Owned {
		t.Errorf("after an update without acks: %+v", c.Spec)
	}
	for _, x := range []struct{ chain, spec, field string }{
		{"new", `{"acks":3}`, "spec.acks"},
		{"new", `{"acks":-1}`, "spec.acks"},
		{"new", `{"acks":0,"owned":false}`, "spec.owned"},
		{"new", `{"acks":0,"pool":"rooms"}`, "spec.acks"},
		{"db", `{"acks":0}`, "spec.acks"},
		{"db", `{"desired":1}`, "spec.acks"},
		{"db", `{"owned":false}`, "spec.owned"},
		{"plain", `{"acks":0}`, "spec.acks"},
	} {
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/"+x.chain, `{"spec":`+x.spec+`}`), api.Invalid, x.field)
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/db/content", "bytes"), api.Invalid, "")
	batch := `{"chains":[{"id":"async","spec":{"acks":0}},{"id":"db","spec":{"acks":2}}]}`
	results := into[api.BatchResults](t, ask(t, s, http.MethodPost, "/v1/chains:batch", batch), http.StatusOK).Results
	if results[0].Code != "" || !strings.Contains(string(results[1].Detail), "was created with acks 1") {
		t.Errorf("the batch is answered %+v", results)
	}
	if acks := fetch[api.Chain](t, s, "/v1/chains/async").Spec.Acks; acks == nil || *acks != 0 {
		t.Errorf("a chain with 0 acks has %v", acks)
	}
}
