package server

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// joinedPut returns a write that puts a chain with the default spec.
func joinedPut(chain string) api.ChainWrite {
	return api.ChainWrite{Method: http.MethodPut, Chain: chain, Body: `{"spec":{}}`}
}

// askWrites sends writes in one request.
func askWrites(t *testing.T, h http.Handler, writes []api.ChainWrite, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	body, err := json.Marshal(api.ChainWrites{Writes: writes})
	if err != nil {
		t.Fatal(err)
	}
	return ask(t, h, http.MethodPost, writesPath, string(body), headers...)
}

// answersOf returns the answers to joined writes, in the order of the writes.
func answersOf(t *testing.T, w *httptest.ResponseRecorder) (answers []api.ChainWriteAnswer, statuses []int) {
	t.Helper()
	for line := range strings.Lines(w.Body.String()) {
		var a api.ChainWriteAnswer
		if err := json.Unmarshal([]byte(line), &a); err != nil || w.Code != http.StatusOK {
			t.Fatalf("status %d, line %s: %v", w.Code, line, err)
		}
		answers = append(answers, a)
	}
	slices.SortFunc(answers, func(a, b api.ChainWriteAnswer) int { return a.Index - b.Index })
	for _, a := range answers {
		statuses = append(statuses, a.Status)
	}
	return answers, statuses
}

// Each joined write gets its own answer and act. A bad one fails alone, and none reaches another route.
func TestJoinedWrites(t *testing.T) {
	b := newPools(t) // its feature level has acts
	n, _ := b.serve("n1")
	s := b.guarded(n)
	b.must(fsm.NewPutChain("old", placement.Spec{Desired: 1}))
	b.must(fsm.NewPutChain("gone", placement.Spec{Desired: 1}))
	const put, spec = http.MethodPut, `{"spec":{}}`
	var writes []api.ChainWrite
	var want []int
	for write, status := range map[api.ChainWrite]int{
		{Method: put, Chain: "new", Body: spec, Reason: "a & b"}:       201,
		{Method: http.MethodDelete, Chain: "gone", Reason: "unused"}:   200,
		{Method: put, Chain: "old", Body: spec, IfMatch: `"99999"`}:    412,
		{Method: put, Chain: "old", Body: spec, IfNoneMatch: "*"}:      409,
		{Method: put, Chain: "bad", Body: `{"spec":`}:                  400,
		{Method: put, Chain: "bad", Body: spec, Timeout: "soon"}:       400,
		{Method: put, Chain: "bad", Body: spec, IfMatch: "\"1\r\n\""}:  400,
		{Method: put, Chain: "bad", Reason: strings.Repeat("x", 5000)}: 400,
		{Method: http.MethodGet, Chain: "old"}:                         400,
		{Method: http.MethodPost, Chain: "../chains:writes"}:           400,
		{Method: put, Chain: "old/content", Body: spec}:                400,
		{Method: put, Chain: "../config", Body: spec}:                  400,
		{Method: put, Chain: "..", Body: spec}:                         404,
		{Method: put, Body: spec}:                                      404,
	} {
		writes = append(writes, write)
		want = append(want, status)
	}
	refusedWith(t, askWrites(t, s, writes, bearer("read")...), api.Forbidden, "")
	refusedWith(t, askWrites(t, s, writes, bearer("worker")...), api.Forbidden, "")
	refusedWith(t, askWrites(t, s, []api.ChainWrite{}, bearer("operate")...), api.Invalid, "writes")
	tooMany := slices.Repeat([]api.ChainWrite{joinedPut("bad")}, api.ChainWritesMax+1)
	refusedWith(t, askWrites(t, s, tooMany, bearer("operate")...), api.Invalid, "writes")

	if _, got := answersOf(t, askWrites(t, s, writes, bearer("operate")...)); !slices.Equal(got, want) {
		t.Errorf("statuses %v, want %v for %.100v", got, want, writes)
	}
	acts := map[string]string{}
	b.m.View().Acts(0, func(a *fsm.Act) bool {
		if a.Actor == "the-operate" {
			acts[a.Target] = a.Reason
		}
		return true
	})
	if !maps.Equal(acts, map[string]string{"new": "a & b", "gone": "unused"}) {
		t.Errorf("acts: %v", acts)
	}
	const counted = `holdfast_http_requests_total{code="412",method="PUT",route="/v1/chains/{id}"} 1`
	if !strings.Contains(ask(t, s, http.MethodGet, "/metrics", "").Body.String(), counted) {
		t.Errorf("the metrics lack %s", counted)
	}
}

// A follower forwards joined writes as ordinary requests. Two that create one chain race as separate ones
// do, and a retry without the others gets the first answer.
func TestJoinedWritesAreForwarded(t *testing.T) {
	b := newBackend(t)
	b.listen("n1")
	_, s := b.serve("n2")
	writes := []api.ChainWrite{joinedPut("c"), joinedPut("c")}
	for i := range writes {
		writes[i].Key = fmt.Sprint("key-", i)
		writes[i].IfNoneMatch = "*"
	}
	answers, statuses := answersOf(t, askWrites(t, s, writes))
	if !slices.Equal(slices.Sorted(slices.Values(statuses)), []int{201, 409}) {
		t.Fatalf("statuses: %v", statuses)
	}
	for i, a := range answers {
		w := ask(t, s, http.MethodPut, "/v1/chains/c", writes[i].Body,
			api.HeaderIdempotencyKey, writes[i].Key, "If-None-Match", "*")
		if w.Code != a.Status || a.Headers[api.HeaderForwarded] != "n2" {
			t.Errorf("write %d: %d with %v, but alone %d", i, a.Status, a.Headers, w.Code)
		}
	}
}

// Joined writes take as many places in the limit of requests as separate ones.
func TestJoinedWritesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		_, s := b.serve("n1", func(cfg *Config) { cfg.Limits.Requests = 2 })
		b.setLeader("")
		_, statuses := answersOf(t, askWrites(t, s, slices.Repeat([]api.ChainWrite{joinedPut("c")}, 4)))
		slices.Sort(statuses)
		if !slices.Equal(statuses, []int{429, 429, 503, 503}) || s.clients.requests.used.Load() != 0 {
			t.Errorf("statuses %v, %d places in use", statuses, s.clients.requests.used.Load())
		}
	})
}

// slowChains is a node on which the commit of a chain whose id begins with "slow" waits three seconds, unless
// its request ends.
type slowChains struct{ *node }

// Propose implements Writer.
func (s *slowChains) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	wait := time.Millisecond
	if put, ok := ops[0].Body.(*fsm.PutChain); ok && strings.HasPrefix(string(put.Chain), "slow") {
		wait = 3 * time.Second
	}
	select {
	case <-time.After(wait):
		return s.node.Propose(ctx, ops...)
	case <-ctx.Done():
		return nil, ErrNotLeader
	}
}

// A write that waits delays no other answer. It is never applied if its request ends meanwhile.
func TestJoinedWritesAreIndependent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := new(slowChains)
		n, s := newBackend(t).serve("n1", func(cfg *Config) { cfg.Writer = slow })
		slow.node = n
		dial := pipes(t, s)
		web := http.Client{Transport: &http.Transport{
			DialContext: func(context.Context, string, string) (net.Conn, error) { return dial(), nil },
		}}
		body, _ := json.Marshal(api.ChainWrites{Writes: []api.ChainWrite{joinedPut("slow"), joinedPut("quick")}})
		began := time.Now()
		resp, err := web.Post("http://n1"+writesPath, "application/json", strings.NewReader(string(body)))
		if err != nil {
			t.Fatal(err)
		}
		var first api.ChainWriteAnswer
		err = json.NewDecoder(resp.Body).Decode(&first)
		if took := time.Since(began); err != nil || first.Index != 1 || took > 20*time.Millisecond {
			t.Errorf("the first answer is for write %d, after %v: %v", first.Index, took, err)
		}
		resp.Body.Close()
		time.Sleep(time.Minute)
		if v := n.m.View(); v.Chain("quick") == nil || v.Chain("slow") != nil {
			t.Error("want the answered write applied, and not the cancelled one")
		}
	})
}
