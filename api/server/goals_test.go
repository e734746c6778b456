package server

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// Below level 7 its fields are refused, and no entry has a field that older builds cannot read.
func TestGoalsNeedTheirLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		b.must(&fsm.RaiseLevel{Level: 6})
		_, s := b.serve("n1")
		for _, c := range []struct{ method, path, body string }{
			{"PUT", "/v1/chains/c", `{"spec":{"uses":{"cpu":1}}}`},
			{"PUT", "/v1/chains/c", `{"spec":{"isolate":"zone"}}`},
			{"POST", "/v1/chains:batch", `{"chains":[{"id":"a"},{"id":"b","spec":{"isolate":"rack"}}]}`},
			{"PATCH", "/v1/config", `{"disk_full":0.9}`},
			{"PATCH", "/v1/config", `{"balance_resources":["load"]}`},
		} {
			before := b.m.View().Index
			w := ask(t, s, c.method, c.path, c.body)
			if !strings.Contains(w.Body.String(), "requires feature level 7, but the cluster is at 6") || b.m.View().Index != before {
				t.Errorf("%s: %s", c.body, w.Body)
			}
		}
		written := func(method, path, body string) fsm.Body {
			t.Helper()
			if w := ask(t, s, method, path, body); w.Code >= 300 {
				t.Fatalf("%s: %s", body, w.Body)
			}
			batch, err := fsm.DecodeBatch(b.last)
			if err != nil {
				t.Fatal(err)
			}
			return batch.Ops[0].Body
		}
		one := written("PUT", "/v1/chains/c", `{"spec":{}}`).(*fsm.PutChain)
		many := written("POST", "/v1/chains:batch", `{"chains":[{"id":"a","spec":{"isolate":"none"}}]}`).(*fsm.PutChains).Items[0]
		config := written("PUT", "/v1/config", ask(t, s, "GET", "/v1/config", "").Body.String()).(*fsm.PutConfig).Config
		if one.KeepUses || one.KeepIsolate || many.KeepUses || many.Spec.Isolate != "" || config.DiskFull != 0 || config.BalanceResources != "" {
			t.Errorf("the log has %+v, %+v and %+v", one, many, config)
		}
	})
}

// A request that leaves out uses or isolate keeps them, in a batch too. They end only if it says so.
func TestAbsentGoalsStay(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	cpu := map[string]float64{"cpu": 0.5}
	for _, c := range []struct {
		method, path, body string
		uses               map[string]float64
		isolate            api.NullString
	}{
		{"PUT", "/v1/chains/c", `{"spec":{"uses":{"cpu":0.5},"isolate":"zone"}}`, cpu, "zone"},
		{"PUT", "/v1/chains/c", `{"spec":{"desired":2,"uses":null}}`, cpu, "zone"},
		{"POST", "/v1/chains:batch", `{"chains":[{"id":"c","spec":{"isolate":"rack"}}]}`, cpu, "rack"},
		{"PUT", "/v1/chains/c", `{"spec":{"uses":{}}}`, nil, "rack"},
		{"PUT", "/v1/chains/c", `{"spec":{"isolate":"none"}}`, nil, ""},
	} {
		ask(t, s, c.method, c.path, c.body)
		got := into[api.Chain](t, ask(t, s, "GET", "/v1/chains/c", ""), http.StatusOK).Spec
		if !cmp.Equal(got.Uses, c.uses) || got.Isolate != c.isolate {
			t.Errorf("after %s: uses %v, isolate %q", c.body, got.Uses, got.Isolate)
		}
	}
}

// Bad values of the new fields are refused with the field's name, and change nothing.
func TestInvalidGoals(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	before := b.m.View().Revision
	for field, values := range map[string][]string{
		"uses": {`{"cpu":-1}`, `{"cpu":1e30}`, `{"load":1}`, `{"":1}`, `{"cpu":"2"}`, `["cpu"]`}, "isolate": {`"room"`, `true`},
	} {
		for _, value := range values {
			refusedWith(t, ask(t, s, "PUT", "/v1/chains/c", `{"spec":{"`+field+`":`+value+`}}`), api.Invalid, "spec."+field)
		}
	}
	for field, values := range map[string][]string{
		"disk_full": {`0`, `95`, `"0.9"`}, "balance_resources": {`[]`, `"load"`, `[""]`, `[null]`, `["a,b"]`, `["load","load"]`, `["a b"]`},
	} {
		for _, value := range values {
			refusedWith(t, ask(t, s, "PATCH", "/v1/config", `{"`+field+`":`+value+`}`), api.Invalid, field)
		}
	}
	if got := b.m.View().Revision; got != before {
		t.Errorf("the revision went from %d to %d", before, got)
	}
}
