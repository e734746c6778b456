package server

import (
	"net/http"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Reports are accepted only by the node that has the copies. Other nodes refuse them, also on the node port, with the
// address of the right one.
func TestRunnerRoutesOfAnotherNode(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: 2}) // before level 2, nodes forward reports
	_, s := b.serve("n2")
	b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
	b.decide()
	h := b.m.View().Chain("c").Holders[0]
	if h.Node == "n2" || h.Phase != placement.Pulling {
		t.Fatalf("the chain is %s on %s: the test needs a copy that another node pulls", h.Phase, h.Node)
	}
	body := `{"lineage":"lineage-1","incarnation":4,"reports":[{"chain":"c","epoch":1,"phase":"ready"}]}`
	for method, path := range map[string]string{http.MethodGet: "/assignments", http.MethodPost: "/reports"} {
		for _, handler := range []http.Handler{s, s.Peers()} {
			w := ask(t, handler, method, "/v1/nodes/"+string(h.Node)+path, body, api.HeaderForwarded, string(h.Node))
			refusedWith(t, w, api.WrongNode, "")
			p := into[api.Problem](t, w, http.StatusMisdirectedRequest)
			if want := (api.NodeAPI{ID: string(h.Node), HTTP: string(h.Node) + ":7401"}); p.Node == nil || *p.Node != want {
				t.Errorf("%s %s: the answer names %+v, want %+v", method, path, p.Node, want)
			}
		}
	}
	if now := b.m.View().Chain("c").Holders[0]; now.Phase != placement.Pulling {
		t.Errorf("the copy is %s", now.Phase)
	}
}

// A node that manages its copies itself accepts no reports over HTTP.
func TestRunnerRoutesOfFilestore(t *testing.T) {
	_, s := newBackend(t).serve("n1", func(c *Config) { c.Runner = nil })
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/nodes/n1/assignments", ""), api.Forbidden, "")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n1/reports", `{"reports":[]}`), api.Forbidden, "")
}

// A partial inventory affects only the chains in its range. Items outside of it are refused.
func TestInventoryInParts(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	for _, id := range []placement.ChainID{"a", "b", "c"} {
		b.must(fsm.NewPutChain(id, placement.Spec{Desired: 3}))
	}
	b.settle()
	post := func(body string) { // n1 has incarnation 2
		into[api.ReportAnswer](t, ask(t, s, http.MethodPost, "/v1/nodes/n1/reports", `{"lineage":"lineage-1","incarnation":2,`+body), http.StatusOK)
	}
	holds := func() (held string) {
		for _, id := range []placement.ChainID{"a", "b", "c"} {
			if b.m.View().Holds("n1", id) {
				held += string(id)
			}
		}
		return held
	}
	post(`"inventory":true,"after":"a","until":"b","reports":[]}`)
	if got := holds(); got != "ac" {
		t.Errorf("after a part without b the node holds %q, want a and c", got)
	}
	post(`"inventory":true,"after":"b","reports":[]}`)
	if got := holds(); got != "a" {
		t.Errorf("after the last part the node holds %q, want a", got)
	}
	for _, c := range []struct{ body, field string }{
		{`{"until":"b","reports":[]}`, "until"},
		{`{"inventory":true,"after":"-b","reports":[]}`, "after"},
		{`{"inventory":true,"after":"b","until":"b","reports":[]}`, "until"},
		{`{"inventory":true,"after":"b","reports":[{"chain":"b","epoch":1,"phase":"ready"}]}`, "reports"},
		{`{"inventory":true,"until":"b","reports":[{"chain":"c","epoch":1,"phase":"ready"}]}`, "reports"},
	} {
		refusedWith(t, ask(t, s, http.MethodPost, "/v1/nodes/n1/reports", c.body), api.Invalid, c.field)
	}
}
