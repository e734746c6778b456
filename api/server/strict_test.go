package server

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Keys in another letter case and duplicate keys are refused by name, at any depth.
func TestKeysAreExact(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	before := b.m.View().Revision
	for _, c := range []struct{ method, path, body, field, want string }{
		{"PUT", "/v1/chains/c", `{"SPEC":{"desired":2}}`, "SPEC", "unknown field"},
		{"PUT", "/v1/chains/c", `{"spec":{"Desired":2}}`, "spec.Desired", "unknown field"},
		{"PUT", "/v1/chains/c", `{"spec":{"desired":2,"desired":3}}`, "spec.desired", "duplicate field"},
		{"PUT", "/v1/chains/c", `{"spec":{"desired":2},"spec":{}}`, "spec", "duplicate field"},
		{"PUT", "/v1/chains/c", `{"spec":{},"holders":[{"node":"a","node":"b"}]}`, "holders[0].node", "duplicate field"},
		{"PUT", "/v1/chains/c", `{"spec":{"labels":{"a":"1","a":"2"}}}`, "spec.labels.a", "duplicate field"},
		{"PATCH", "/v1/config", `{"Cooldown":"1m"}`, "Cooldown", "unknown field"},
		{"PATCH", "/v1/config", `{"cooldown":"1m","cooldown":null}`, "cooldown", "duplicate field"},
		{"POST", "/v1/chains:batch", `{"chains":[{"id":"a","spec":{}},{"id":"b","spec":{"Weight":1}}]}`, "chains[1].spec.Weight", "unknown field"},
		{"POST", "/v1/freeze", `{"reason":"x","Reason":"y"}`, "Reason", "unknown field"},
	} {
		w := ask(t, s, c.method, c.path, c.body)
		refusedWith(t, w, api.Invalid, c.field)
		if !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s: %s, want %q", c.body, w.Body, c.want)
		}
	}
	if got := b.m.View().Revision; got != before {
		t.Errorf("the revision went from %d to %d", before, got)
	}
	// Labels are case-sensitive and chosen by the user.
	into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"labels":{"Desired":"x"}}}`), http.StatusCreated)
}

// null is refused as an element of a list or map, because it would become an empty string.
func TestNullElements(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	before := b.m.View().Revision
	for _, c := range []struct{ method, path, body, field string }{
		{"PUT", "/v1/chains/c", `{"spec":{"labels":{"a":null}}}`, "spec.labels.a"},
		{"PUT", "/v1/chains/c", `{"spec":{"labels":{"a":"b","c":null}}}`, "spec.labels.c"},
		{"PUT", "/v1/chains/c", `{"spec":{"require":[null]}}`, "spec.require[0]"},
		{"PUT", "/v1/chains/c", `{"spec":{"prefer":["zone=a",null]}}`, "spec.prefer[1]"},
		{"PUT", "/v1/chains/c", `{"spec":{"near":[null]}}`, "spec.near[0]"},
		{"PUT", "/v1/chains/c", `{"spec":{"anti_affinity":[null]}}`, "spec.anti_affinity[0]"},
		{"PUT", "/v1/chains/c", `{"spec":{"colocate":[null]}}`, "spec.colocate[0]"},
		{"POST", "/v1/chains:batch", `{"chains":[{"id":"a","spec":{"labels":{"a":null}}}]}`, "chains[0].spec.labels.a"},
		{"POST", "/v1/chains:batch", `{"chains":[null]}`, "chains[0]"},
		{"POST", "/v1/nodes/n1/reports", `{"reports":[null]}`, "reports[0]"},
	} {
		refusedWith(t, ask(t, s, c.method, c.path, c.body), api.Invalid, c.field)
	}
	if got := b.m.View().Revision; got != before {
		t.Errorf("the revision went from %d to %d", before, got)
	}
	into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{},"holders":[null]}`), http.StatusCreated)
}

// null must restore the default of every key of the configuration, and the cluster's value for
// every key of a spec.
func TestNullIsTheDefault(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	def := into[map[string]any](t, ask(t, s, http.MethodGet, "/v1/config", ""), http.StatusOK)
	def["state_quota"] = "auto" // this cluster counts as upgraded
	durations := 0
	for _, key := range slices.Sorted(maps.Keys(def)) {
		if text, ok := def[key].(string); ok {
			if d, err := time.ParseDuration(text); err == nil {
				durations++
				other := fmt.Sprintf(`{%q:%q}`, key, d+time.Second)
				if w := ask(t, s, http.MethodPatch, "/v1/config", other); w.Code != http.StatusOK {
					t.Errorf("PATCH %s: %d %s", other, w.Code, w.Body)
				}
			}
		}
		got := into[map[string]any](t, ask(t, s, http.MethodPatch, "/v1/config", fmt.Sprintf(`{%q:null}`, key)), http.StatusOK)
		if !reflect.DeepEqual(got[key], def[key]) {
			t.Errorf("%s: %v, want the default %v", key, got[key], def[key])
		}
		into[map[string]any](t, ask(t, s, http.MethodPut, "/v1/config", fmt.Sprintf(`{%q:null}`, key)), http.StatusOK)
	}
	if durations < 13 {
		t.Errorf("%d durations were tried, want at least 13", durations)
	}
	var keys []string
	for _, key := range []string{"desired", "min_ready", "size_bytes", "weight", "labels", "policy", "floor", "gap", "cooldown", "repair_delay", "require", "prefer"} {
		keys = append(keys, fmt.Sprintf("%q:null", key))
	}
	into[api.Chain](t, ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{`+strings.Join(keys, ",")+`},"reason":null}`), http.StatusCreated)
	into[api.Done](t, ask(t, s, http.MethodPost, "/v1/freeze", `{"for":null,"reason":null}`), http.StatusOK)
	into[api.Node](t, ask(t, s, http.MethodPost, "/v1/nodes/n2/drain", `{"deadline":null}`), http.StatusOK)
}

// A request whose body stalls ends after 15 seconds. If the body is complete, the answer may take longer, and the
// connection is kept.
func TestStalledBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n1")
		near := pipes(t, s)()
		answers := bufio.NewReader(near)
		put := func(id string, size int, body string) (int, time.Duration) {
			start := time.Now()
			go fmt.Fprintf(near, "PUT /v1/chains/%s?timeout=30s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", id, size, body)
			resp, err := http.ReadResponse(answers, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if _, err := io.Copy(io.Discard, resp.Body); err != nil {
				t.Error(err)
			}
			return resp.StatusCode, time.Since(start)
		}
		if code, d := put("a", 11, `{"spec":{}}`); code != http.StatusCreated || d != 0 {
			t.Errorf("a whole body: %d after %v", code, d)
		}
		b.setLeader("")
		time.AfterFunc(20*time.Second, func() { b.setLeader("n1") })
		if code, d := put("b", 11, `{"spec":{}}`); code != http.StatusCreated || d < 20*time.Second {
			t.Errorf("on the same connection, with a leader after 20s: %d after %v", code, d)
		}
		if code, d := put("c", 20, `{"sp`); code != http.StatusBadRequest || d != 15*time.Second {
			t.Errorf("a stalled body: %d after %v, want 400 after 15s", code, d)
		}
		if _, err := near.Read(make([]byte, 1)); err == nil {
			t.Error("the connection of the stalled body must be closed")
		}
	})
}

// A path with empty or dotted elements, or with a trailing slash, must be answered with a problem,
// not with a redirect.
func TestOddPaths(t *testing.T) {
	_, s := newBackend(t).serve("n1")
	for _, path := range []string{"/v1//chains", "//", "//v1/chains", "/v1/../v1/chains", "/v1/./chains", "/v1/chains/..", "/v1/chains//"} {
		for _, method := range []string{http.MethodGet, http.MethodPut} {
			refusedWith(t, ask(t, s, method, "http://n1"+path, "{}"), api.NotFound, "")
		}
	}
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/chains/", ""), api.NotFound, "")
}

// runner is an external runner that sends its reports without a revision.
type runner struct {
	t    *testing.T
	s    *Server // of its node
	node string
}

// runnerOf returns the runner of a node, and makes that node the leader.
func (b *backend) runnerOf(t *testing.T, node placement.NodeID) runner {
	b.setLeader(node)
	_, s := b.serve(node)
	return runner{t, s, string(node)}
}

func (r runner) assignments() api.Assignments {
	return into[api.Assignments](r.t, ask(r.t, r.s, http.MethodGet, "/v1/nodes/"+r.node+"/assignments", ""), http.StatusOK)
}

func (r runner) report(inventory bool, items ...map[string]any) []api.CopyAnswer {
	r.t.Helper()
	a := r.assignments()
	body, err := json.Marshal(map[string]any{
		"lineage": a.Lineage, "incarnation": a.Incarnation, "inventory": inventory, "reports": append([]map[string]any{}, items...),
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return into[api.ReportAnswer](r.t, ask(r.t, r.s, http.MethodPost, "/v1/nodes/"+r.node+"/reports", string(body)), http.StatusOK).Copies
}

func item(chain string, epoch uint64, phase string) map[string]any {
	return map[string]any{"chain": chain, "epoch": epoch, "phase": phase, "sha256": nil, "size_bytes": 0, "bytes_done": 0, "bytes_total": 0, "error": nil}
}

// Reports without a revision take effect, for a lost copy and for one missing from an inventory.
func TestReportsWithoutRevision(t *testing.T) {
	for _, inventory := range []bool{false, true} {
		t.Run(fmt.Sprintf("inventory %t", inventory), func(t *testing.T) {
			b := newBackend(t)
			for _, id := range []placement.ChainID{"gone", "kept"} {
				b.must(fsm.NewPutChain(id, placement.Spec{Desired: 2}))
			}
			b.settle()
			r := b.runnerOf(t, b.m.View().Chain("gone").Holders[0].Node)
			node := placement.NodeID(r.node)
			epoch := uint64(b.m.View().Chain("gone").Holder(node).Epoch)
			kept := b.m.View().Chain("kept").Holder(node)
			var copies []api.CopyAnswer
			switch {
			case !inventory:
				copies = r.report(false, item("gone", epoch, "lost"))
			case kept != nil:
				copies = r.report(true, item("kept", uint64(kept.Epoch), "ready"))
			default:
				copies = r.report(true)
			}
			if h := b.m.View().Chain("gone").Holder(node); h != nil && !h.Lost || len(copies) != 0 {
				t.Errorf("the holder is %+v, the answer %+v; want it gone", h, copies)
			}
			if now := b.m.View().Chain("kept").Holder(node); (now == nil) != (kept == nil) {
				t.Errorf("kept was %+v and is %+v", kept, now)
			}
		})
	}
}

// An item for a copy that is not assigned to the node under that epoch gets stale-epoch and changes nothing. Other items
// of the report count, also the drop of a copy to discard.
func TestStaleItems(t *testing.T) {
	b := newBackend(t)
	b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
	b.settle()
	r := b.runnerOf(t, b.m.View().Chain("c").Holders[0].Node)
	epoch := uint64(b.m.View().Chain("c").Holders[0].Epoch)
	before := b.m.View().Revision
	got := r.report(false, item("c", epoch+1, "lost"), item("c", epoch, "ready"), item("none", 3, "ready"), item("c", epoch-1, "dropped"))
	want := []api.CopyAnswer{{Chain: "c", Epoch: epoch + 1, Verdict: "stale-epoch"}, {Chain: "none", Epoch: 3, Verdict: "stale-epoch"}, {Chain: "c", Epoch: epoch - 1, Verdict: "stale-epoch"}}
	if !slices.Equal(got, want) {
		t.Errorf("answered %+v, want %+v", got, want)
	}
	if now := b.m.View().Revision; now != before || b.m.View().Chain("c").Holders[0].Lost {
		t.Errorf("the revision went from %d to %d", before, now)
	}
	other := b.runnerOf(t, map[bool]placement.NodeID{true: "n2", false: "n1"}[r.node == "n1"])
	if got := other.report(true, item("c", 1, "ready")); len(got) != 1 || got[0].Verdict != "discard" {
		t.Fatalf("a superfluous copy was answered %+v", got)
	}
	if got := other.report(false, item("c", 1, "dropped")); len(got) != 0 {
		t.Errorf("the drop of a discarded copy was answered %+v", got)
	}
}
