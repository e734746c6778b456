package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// New conditions are translated, refused or get a warning, in a batch too. Stored ones stay when they are written back.
func TestOnlyNewConditionsAreTranslated(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	put := func(id, body string, status int, require ...string) api.Chain {
		t.Helper()
		c := into[api.Chain](t, ask(t, s, "PUT", "/v1/chains/"+id, body), status)
		if !slices.Equal(c.Spec.Require, require) {
			t.Errorf("%s requires %q, want %q", body, c.Spec.Require, require)
		}
		return c
	}
	c := put("new", `{"spec":{"desired":1,"require":["zone!=a,b"]}}`, http.StatusCreated, "zone!=a", "zone!=b")
	b.settle()
	if holders := b.m.View().Chain("new").Holders; len(holders) != 1 || holders[0].Node != "n3" || c.Warnings != nil {
		t.Errorf("holders %+v, warnings %q", holders, c.Warnings)
	}
	refusedWith(t, ask(t, s, "PUT", "/v1/chains/x", `{"spec":{"require":["zone!=A"]}}`), api.Invalid, "spec.require")

	b.must(fsm.NewPutChain("old", placement.Spec{Require: []string{"zone!=a,b", "zone!=A"}}))
	answer := ask(t, s, "PUT", "/v1/chains/old", ask(t, s, "GET", "/v1/chains/old", "").Body.String()).Body.String()
	if c := put("old", answer, http.StatusOK, "zone!=a,b", "zone!=A"); len(c.Warnings) != 2 {
		t.Errorf("warnings: %q", c.Warnings)
	}
	put("old", `{"spec":{"require":["zone!=a,b","disk == ssd"]}}`, http.StatusOK, "zone!=a,b", "disk=ssd")
	put("copy", `{"spec":{"require":["zone==a"]},"verbatim":true}`, http.StatusCreated, "zone==a")

	b.must(fsm.NewPutChain("tagged", placement.Spec{Labels: placement.Labels{{Key: "db", Value: "x,y"}}}))
	got := into[api.BatchResults](t, ask(t, s, "POST", "/v1/chains:batch", `{"chains":[{"id":"a","spec":{"prefer":["disk = SSD"]}},
		{"id":"b","spec":{"near":["zone=a|b"]}},{"id":"c","spec":{"colocate":["db=x,y","db=p,q"]}}]}`), http.StatusOK).Results
	if !strings.Contains(got[0].Warning, "did you mean disk=ssd?") || got[0].Code != "" || api.Code(got[1].Code) != api.Invalid ||
		!slices.Equal(b.m.View().Chain("c").Spec.Colocate, []string{"db=x,y", "db=p", "db=q"}) {
		t.Errorf("results %+v, colocate %q", got, b.m.View().Chain("c").Spec.Colocate)
	}
}

// The status names a stored condition from when a node's zone is corrected until the last chain gives it up.
func TestSuspectConditions(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	expect := func(want string) {
		t.Helper()
		got := ""
		for _, f := range into[api.ClusterStatus](t, ask(t, s, "GET", "/v1/status", ""), http.StatusOK).Findings {
			if f.Kind == "condition-suspect" {
				got += string(f.Chain) + ": " + f.Cause
			}
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	b.announce("n1", "false")
	for _, id := range []placement.ChainID{"y", "x"} {
		b.must(fsm.NewPutChain(id, placement.Spec{Require: []string{"zone!=false", "zone!=planned"}}))
	}
	expect("")
	b.announce("n1", "no")
	const why = ": require zone!=false excludes no node: text is compared as it is spelled; did you mean zone!=no?"
	expect("x" + why)
	b.must(fsm.NewPutChain("x", placement.Spec{Require: []string{"zone!=no"}}))
	expect("y" + why)
	b.must(&fsm.DeleteChain{Chain: "y"})
	expect("")
}

// Below their level, keys with a prefix are refused before they reach the log.
func TestPrefixedKeysNeedTheirLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		b.must(&fsm.RaiseLevel{Level: placement.QuotaLevel - 1})
		_, s := b.serve("n1")
		specs := []string{`{"labels":{"app.kubernetes.io/name":"web"}}`, `{"require":["zone=a && a.io/b"]}`, `{"colocate":["a.io/b=c"]}`}
		for _, spec := range specs {
			before := b.m.View().Index
			one := ask(t, s, "PUT", "/v1/chains/c", `{"spec":`+spec+`}`).Body.String()
			many := ask(t, s, "POST", "/v1/chains:batch", `{"chains":[{"id":"c","spec":`+spec+`}]}`).Body.String()
			if strings.Count(one+many, "requires feature level 9, but the cluster is at 8") != 2 || b.m.View().Index != before {
				t.Errorf("%s: %s%s", spec, one, many)
			}
		}
		b.must(&fsm.RaiseLevel{Level: placement.QuotaLevel})
		for i, spec := range specs {
			into[api.Chain](t, ask(t, s, "PUT", fmt.Sprint("/v1/chains/c", i), `{"spec":`+spec+`}`), http.StatusCreated)
		}
	})
}

// BenchmarkSuspects measures what the status spends on stored conditions, with a million chains that have an odd one.
func BenchmarkSuspects(b *testing.B) {
	back, spec := newBackend(b), placement.Spec{Require: []string{"zone!=a,b", "disk=ssd"}}
	for i := range 1000 {
		items := make([]fsm.PutChain, 1000)
		for j := range items {
			items[j] = *fsm.NewPutChain(placement.ChainID(fmt.Sprintf("c%03d%03d", i, j)), spec)
		}
		back.must(&fsm.PutChains{Items: items})
	}
	h := new(chainindex.Index)
	v := back.m.View()
	h.Counts(v)
	for b.Loop() {
		if got := h.Suspects(v); len(got) != 1 {
			b.Fatal(got)
		}
	}
}
