package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// newFleet returns a backend whose nodes have data from before the cluster was founded.
func newFleet(t testing.TB, held map[string][]placement.ReportItem) (*backend, *Server) {
	t.Helper()
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: 2})
	for _, node := range []string{"n1", "n2", "n3"} {
		b.has(node, held[node]...)
	}
	_, s := b.serve("n1")
	return b, s
}

// has makes a node report these copies in addition to the assigned ones.
func (b *backend) has(node string, items ...placement.ReportItem) {
	b.t.Helper()
	n := b.m.View().Node(placement.NodeID(node))
	b.must(&fsm.Report{Node: n.ID, Lineage: b.m.View().Lineage, Incarnation: n.Incarnation, Revision: b.m.View().Revision, Inventory: true, Items: append(heldBy(b, n.ID), items...)})
}

// existing returns a copy from before the cluster. hash is a digit, or empty.
func existing(chain, hash string, size int64) placement.ReportItem {
	return placement.ReportItem{Chain: placement.ChainID(chain), Phase: placement.ReportReady, SHA256: strings.Repeat(hash, 64), SizeBytes: size}
}

// If nodes have different bytes for a chain, creating it fails with a list of the copies, until from selects
// one. With PUT and in a batch.
func TestCreateFromExistingCopy(t *testing.T) {
	b, s := newFleet(t, map[string][]placement.ReportItem{"n1": {existing("web", "1", 10), existing("app", "1", 10)}, "n2": {existing("web", "2", 20), existing("app", "2", 20)}})
	w := ask(t, s, http.MethodPut, "/v1/chains/web", `{"spec":{"desired":1}}`)
	refusedWith(t, w, api.CopiesDiffer, "")
	if !strings.Contains(w.Body.String(), "n1 (sha256 1111") || !strings.Contains(w.Body.String(), "n2 (sha256 2222") {
		t.Errorf("the copies are not listed: %s", w.Body)
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/web", `{"spec":{},"from":"n3"}`), api.NotHolder, "")
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/web", `{"spec":{},"from":"-"}`), api.Invalid, "from")
	c := into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/web", `{"spec":{"desired":1},"from":"n2"}`), http.StatusCreated)
	if c.Content == nil || c.Content.Size != 20 || len(c.Holders) != 1 || c.Holders[0].Node != "n2" || strings.Join(c.Unadopted, " ") != "n1" {
		t.Errorf("%+v", c)
	}
	batch := into[api.BatchResults](t, ask(t, s, http.MethodPost, "/v1/chains:batch", `{"chains":[{"id":"app"},{"id":"app","from":"n1"}]}`), http.StatusOK)
	if r := batch.Results; r[0].Code != api.NullString(api.CopiesDiffer) || !strings.Contains(string(r[0].Detail), "n2 (sha256 2222") || r[1].Code != "" {
		t.Errorf("%+v", r)
	}
	if c := b.m.View().Chain("app"); c == nil || c.SizeBytes() != 10 {
		t.Errorf("%+v", c)
	}
}

// Before feature level 2, adoption is refused, and so is creating a chain whose data exists: the data would be
// deleted.
func TestAdoptionNeedsLevel(t *testing.T) {
	b := newBackend(t)
	b.has("n2", existing("web", "1", 10))
	_, s := b.serve("n1")
	into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/other", `{"spec":{}}`), http.StatusCreated)
	for _, c := range [][3]string{
		{http.MethodPut, "/v1/chains/web", `{"spec":{}}`},
		{http.MethodPost, "/v1/chains:batch", `{"chains":[{"id":"new"},{"id":"web"}]}`},
		{http.MethodPut, "/v1/chains/web", `{"spec":{},"from":"n1"}`},
		{http.MethodPost, "/v1/chains:batch", `{"chains":[{"id":"web","from":"n1"}]}`},
		{http.MethodPost, "/v1/chains:adopt", `{"dry_run":true}`},
	} {
		w := ask(t, s, c[0], c[1], c[2])
		refusedWith(t, w, api.Unsupported, "")
		if !strings.Contains(w.Body.String(), "upgrade every server") {
			t.Error(w.Body)
		}
	}
}

// Runners and operators see existing data: the assignment says that the node has the bytes, a dropping copy
// lists its successors, and data that is not adopted is listed.
func TestExistingDataIsShown(t *testing.T) {
	b, s := newFleet(t, map[string][]placement.ReportItem{"n1": {existing("web", "1", 10), existing("alone", "", 1)}})
	ask(t, s, http.MethodPut, "/v1/chains/web", `{"spec":{"desired":1}}`)
	task := func(node string) api.Assignment {
		t.Helper()
		a := into[api.Assignments](t, ask(t, s, http.MethodGet, "/v1/nodes/"+node+"/assignments", ""), http.StatusOK)
		if len(a.Assignments) != 1 || len(a.Discard) != 0 {
			t.Fatalf("%+v", a)
		}
		return a.Assignments[0]
	}
	if a := task("n1"); !a.Adopt || a.First || a.Phase != "pulling" || a.Successors == nil {
		t.Errorf("%+v", a)
	}
	b.settle()
	if a := task("n1"); a.Adopt || a.Phase != "ready" {
		t.Errorf("once taken over: %+v", a)
	}
	b.has("n3", existing("web", "3", 30)) // reported late: the chain has its content already
	ask(t, s, http.MethodPost, "/v1/chains/web/move", `{"from":"n1","to":"n2"}`)
	b.decide()
	b.work()
	if a := task("n1"); a.Phase != "dropping" || len(a.Successors) != 1 || a.Successors[0].Node != "n2" || a.Successors[0].Address == "" {
		t.Errorf("to be dropped: %+v", a)
	}
	var got []string
	for _, node := range []string{"n1", "n2", "n3"} {
		for _, o := range into[api.OrphanList](t, ask(t, s, http.MethodGet, "/v1/nodes/"+node+"/orphans", ""), http.StatusOK).Orphans {
			got = append(got, fmt.Sprintf("%s %s foreign=%t exists=%t", node, o.Chain, o.Foreign, o.ChainExists))
		}
	}
	if diff := cmp.Diff([]string{"n1 alone foreign=true exists=false", "n3 web foreign=true exists=true"}, got); diff != "" {
		t.Error(diff)
	}
	c := into[api.Chain](t, ask(t, s, http.MethodGet, "/v1/chains/web", ""), http.StatusOK)
	if strings.Join(c.Unadopted, " ") != "n3" {
		t.Errorf("unadopted: %v", c.Unadopted)
	}
}

// Adoption creates chains for all copies, page by page, and may be repeated. A dry run changes nothing and
// returns a forecast. Different copies are refused until a node is selected.
func TestAdoptChains(t *testing.T) {
	b, s := newFleet(t, map[string][]placement.ReportItem{
		"n1": {existing("a1", "1", 10), existing("a2", "", 7), existing("b1", "1", 10)},
		"n2": {existing("a1", "1", 10), existing("b1", "2", 20), existing("b2", "", 5)},
	})
	adopt := func(body string) api.Adoption {
		t.Helper()
		return into[api.Adoption](t, ask(t, s, http.MethodPost, "/v1/chains:adopt?timeout=5m", body), http.StatusOK)
	}
	w := ask(t, s, http.MethodPost, "/v1/chains:adopt?timeout=5m", `{"dry_run":true,"desired":2}`)
	var text bytes.Buffer
	if err := json.Indent(&text, w.Body.Bytes(), "", "  "); err != nil {
		t.Fatal(err, w.Body)
	}
	compare(t, "testdata/adoption.json", text.Bytes())
	if b.m.View().Chains.Len() != 0 {
		t.Fatal("a dry run has created chains")
	}
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains:adopt", `{"desired":10}`), api.Invalid, "desired")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains:adopt", `{"node":"n9"}`), api.UnknownNode, "")

	summary := func(a api.Adoption) string {
		var all []string
		for _, c := range a.Chains {
			all = append(all, fmt.Sprintf("%s %s %d%s", c.ID, strings.Join(c.Nodes, "+"), c.Desired, c.Code))
		}
		return strings.Join(all, ", ")
	}
	for _, c := range [][2]string{
		{`{"prefix":"a","after":"a1"}`, "a2 n1 1"},
		{`{}`, "a1 n1+n2 2, b1 n1+n2 0copies-differ, b2 n2 1"},
		{`{}`, "b1 n1+n2 0copies-differ"},
		{`{"node":"n3"}`, ""},
		{`{"node":"n2"}`, "b1 n2 1"},
		{`{}`, ""},
	} {
		if got := summary(adopt(c[0])); got != c[1] {
			t.Errorf("%s: %q, want %q", c[0], got, c[1])
		}
	}
	b.settle()
	v := b.m.View()
	if n := v.Chains.Len(); n != 4 || v.Chain("b1").SizeBytes() != 20 || v.Chain("a2").SizeBytes() != 7 || !v.Live(v.Chain("a1"), v.Chain("a1").Holder("n1")) {
		t.Errorf("%d chains, %+v", n, v.Chain("b1"))
	}
	v.Decisions(0, func(r *placement.Record) bool {
		if r.Decision.Kind != placement.KindComplete { // adopting a copy is a repair that completes at once
			t.Errorf("something was decided: %+v", r.Decision)
		}
		return true
	})
}

// Each adoption that creates chains must leave an act with its reason. A request that repeats an
// idempotency key must adopt what is left, and not get the answer about other chains.
func TestAdoptionIsAudited(t *testing.T) {
	b, s := newFleet(t, nil)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	adopt := func() {
		t.Helper()
		w := ask(t, s, http.MethodPost, "/v1/chains:adopt", `{"reason":"takeover"}`, api.HeaderIdempotencyKey, "k")
		into[api.Adoption](t, w, http.StatusOK)
	}
	for _, chain := range []string{"a", "b"} {
		b.has("n1", existing(chain, "1", 10))
		adopt()
	}
	adopt() // nothing is left
	var got []string
	b.m.View().Acts(0, func(a *fsm.Act) bool {
		got = append(got, a.Act+" "+a.Target+": "+a.Reason)
		return true
	})
	if diff := cmp.Diff([]string{"put-chains b: takeover", "put-chains a: takeover"}, got); diff != "" {
		t.Errorf("acts (-want +got):\n%s", diff)
	}
}

// Adoption continues after the last chain of a page.
func TestAdoptPages(t *testing.T) {
	sweep.Long(t)
	if testing.Short() {
		t.Skip("one request at a time, and slow with the race detector: run by make sweep")
	}
	b, s := newFleet(t, nil)
	const more = 500
	n1 := b.m.View().Node("n1")
	r := &fsm.Report{Node: "n1", Lineage: lineage, Incarnation: n1.Incarnation, Inventory: true, Revision: b.m.View().Revision}
	for i := range api.BatchChainsMax + more {
		r.Items = append(r.Items, existing(fmt.Sprintf("c%06d", i), "", 1))
		if len(r.Items) == 2000 {
			r.Until = r.Items[1999].Chain
			b.must(r)
			r.Items, r.After, r.Until = nil, r.Until, ""
		}
	}
	b.must(r)
	for _, want := range []int{api.BatchChainsMax, more} {
		dry := into[api.Adoption](t, ask(t, s, http.MethodPost, "/v1/chains:adopt?timeout=5m", `{"dry_run":true}`), http.StatusOK)
		got := into[api.Adoption](t, ask(t, s, http.MethodPost, "/v1/chains:adopt?timeout=5m", `{}`), http.StatusOK)
		if len(got.Chains) != want || len(dry.Chains) != want || dry.Next != got.Next || (got.Next != "") != (want != more) || dry.Afterwards == nil || got.Afterwards != nil {
			t.Errorf("%d chains, next %q; dry run %d, %q, %v", len(got.Chains), got.Next, len(dry.Chains), dry.Next, dry.Afterwards)
		}
	}
	if n := b.m.View().Chains.Len(); n != api.BatchChainsMax+more {
		t.Errorf("%d chains", n)
	}
}

// After a restore nothing is adopted until every node has reported its copies, which may differ.
func TestNoAdoptionUnderTheGuard(t *testing.T) {
	b, s := newFleet(t, map[string][]placement.ReportItem{"n1": {existing("web", "1", 10)}})
	b.restore("lineage-2")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains:adopt", `{}`), api.RestoreGuard, "")
	b.has("n1", existing("web", "1", 10))
	b.has("n2")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains:adopt", `{}`), api.RestoreGuard, "")
	b.has("n3")
	if a := into[api.Adoption](t, ask(t, s, http.MethodPost, "/v1/chains:adopt", `{}`), http.StatusOK); len(a.Chains) != 1 || a.Chains[0].Code != "" {
		t.Errorf("%+v", a)
	}
}

// A chain without live copies can adopt data that a node has for it; with a live copy it cannot.
func TestUpdateFromExistingCopy(t *testing.T) {
	b, s := newFleet(t, map[string][]placement.ReportItem{"n1": {existing("web", "1", 10)}})
	ask(t, s, http.MethodPut, "/v1/chains/web", `{"spec":{"desired":1}}`)
	b.settle()
	b.has("n2", existing("web", "2", 20))
	const from = `{"spec":{"desired":1},"from":"n2"}`
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/chains/web", from), api.Exists, "")
	n1 := b.m.View().Node("n1")
	b.must(&fsm.Report{Node: "n1", Lineage: lineage, Incarnation: n1.Incarnation, Inventory: true, Revision: b.m.View().Revision})
	c := into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/web", from), http.StatusOK)
	if c.Content == nil || c.Content.Size != 20 || len(c.Holders) != 1 || c.Holders[0].Node != "n2" || len(c.Unadopted) != 0 {
		t.Errorf("%+v", c)
	}
}
