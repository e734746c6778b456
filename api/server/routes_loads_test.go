package server

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A runner reports loads without an entry in the log. If one is invalid, none counts. A chain
// shows the load that was committed.
func TestLoadsInReports(t *testing.T) {
	b, got := newBackend(t), map[placement.ChainID]float64{}
	_, s := b.serve("n1", func(c *Config) {
		c.ReportLoad = func(chain placement.ChainID, load float64) error {
			got[chain] = load
			return nil
		}
	})
	b.must(fsm.NewPutChain("a", placement.Spec{Desired: 3}))
	before := b.m.View().Index
	post := func(loads string) *httptest.ResponseRecorder {
		return ask(t, s, http.MethodPost, "/v1/nodes/n1/reports", `{"lineage":"lineage-1","incarnation":2,"reports":[],"load":[`+loads+`]}`)
	}
	refusedWith(t, post(`{"chain":"a","value":1},{"chain":"a","value":-1}`), api.Invalid, "load")
	refusedWith(t, post(`{"chain":"a","value":1},{"chain":"?","value":1}`), api.Invalid, "load")
	if len(got) > 0 {
		t.Errorf("an invalid request reported %v", got)
	}
	into[api.ReportAnswer](t, post(`{"chain":"a","value":2.5}`), http.StatusOK)
	if want := map[placement.ChainID]float64{"a": 2.5}; !maps.Equal(got, want) {
		t.Errorf("reported %v, want %v", got, want)
	}
	if now := b.m.View().Index; now != before {
		t.Errorf("a load took %d entries in the log", now-before)
	}
	if c := into[api.Chain](t, ask(t, s, http.MethodGet, "/v1/chains/a", ""), http.StatusOK); c.Load != nil {
		t.Errorf("a chain that is not measured has the load %v", *c.Load)
	}
	b.must(&fsm.SetLoads{Chains: []placement.ChainID{"a"}, Loads: []int64{2500}})
	if c := into[api.Chain](t, ask(t, s, http.MethodGet, "/v1/chains/a", ""), http.StatusOK); c.Load == nil || *c.Load != 2.5 {
		t.Errorf("the chain shows the load %v, want 2.5", c.Load)
	}
}
