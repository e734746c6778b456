package server

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Explained for one node, a chain must not move without naming that node. The test asks for a
// node with a copy, one that could get it, a second-best one, and one that must not.
func TestExplainPair(t *testing.T) {
	st := newStage(t)
	st.weigh("n2", 0.2)
	st.weigh("n5", 0.8)
	st.cordon("n4")
	for node, want := range map[string]string{
		"n1": "none: all copies are on nodes that suit them: the lowest is node n1",
		"n2": "move: below-floor: node n2 scores 0.2 (weight), below the floor 0.5; node n3",
		"n3": "move: below-floor: node n2 scores 0.2 (weight), below the floor 0.5; node n3",
		"n5": "none: node n5 could take part in a move, but another one is better: below-floor: node n2",
		"n4": "none: node n4 is cordoned",
	} {
		e := into[api.Explanation](t, ask(t, st.s, http.MethodGet, "/v1/chains/web/explain?node="+node, ""), http.StatusOK)
		if got := e.Action + ": " + e.Text; !strings.HasPrefix(got, want) || len(e.Holders)+len(e.Candidates) != 1 {
			t.Errorf("%s: %s\nwant %s (%d holders, %d candidates)", node, got, want, len(e.Holders), len(e.Candidates))
		}
	}
	refusedWith(t, ask(t, st.s, http.MethodGet, "/v1/chains/web/explain?node=n9", ""), api.UnknownNode, "")
}

// A node's explanation must say why it gets no copies, and how many it keeps or loses.
func TestExplainNode(t *testing.T) {
	st := newStage(t)
	for _, id := range []string{"a", "b", "c"} {
		st.put(id, `{"desired":5}`)
	}
	st.settle()
	explain := func(node string) api.NodeExplanation {
		return into[api.NodeExplanation](t, ask(t, st.s, http.MethodGet, "/v1/nodes/"+node+"/explain", ""), http.StatusOK)
	}
	if e := explain("n3"); !e.Open || len(e.Held) != 1 || e.Held[0].Chains != 3 || e.Held[0].Action != "none" || len(e.Others) != 1 || e.Others[0].Example != "web" {
		t.Errorf("n3: %+v", e)
	}
	st.weigh("n3", 0.2)
	if e := explain("n3"); !e.Open || !strings.HasPrefix(string(e.Text), "it scores 0.2 for chain web (weight: 0.2 of 1), and copies leave") {
		t.Errorf("n3 with a low weight: %+v", e)
	}
	st.must(&fsm.SetEligibility{Node: "n2", Eligibility: placement.Draining})
	e := explain("n2")
	if e.Open || e.Text != "node n2 is draining" || len(e.Held) != 2 || len(e.Others) != 0 {
		t.Fatalf("n2: %+v", e)
	}
	if g := e.Held[0]; g.Chains != 3 || g.Gate != "target" || !strings.HasPrefix(g.Text, "node n2 is draining, but there are too few nodes") {
		t.Errorf("n2 keeps %+v", g)
	}
	if g := e.Held[1]; g.Chains != 1 || g.Action != "move" || g.Cause != "drain" || g.Example != "web" {
		t.Errorf("n2 loses %+v", g)
	}
}

// The explanation of a dead node must not put a copy that is replaced into one group with a copy that is not.
func TestExplainDeadNode(t *testing.T) {
	st := newStage(t)
	st.put("full", `{"desired":5}`)
	st.settle()
	st.kill("n2")
	e := into[api.NodeExplanation](t, ask(t, st.s, http.MethodGet, "/v1/nodes/n2/explain", ""), http.StatusOK)
	if len(e.Held) != 2 || !strings.Contains(e.Held[0].Text, "cannot be replaced") ||
		!strings.Contains(e.Held[1].Text, "is replaced if") {
		t.Errorf("n2 holds %+v, want a group for full and one for web", e.Held)
	}
}

// The explanation of a chain whose owner is dead must name the lease, and not only the longer time until the repair.
func TestExplainDeadOwner(t *testing.T) {
	b := newOwners(t)
	_, s := b.serve("n1")
	st := &stage{b, t, s}
	st.put("web", `{"desired":3,"owned":true}`)
	st.put("other", `{"desired":3,"owned":true}`)
	st.settle()
	st.grant("n2", "web")
	st.grant("n1", "other")
	explain := func() string {
		return into[api.Explanation](t, ask(t, s, http.MethodGet, "/v1/chains/web/explain", ""), http.StatusOK).Text
	}
	st.kill("n3")
	if text := explain(); strings.Contains(text, "owner") {
		t.Errorf("with a living owner: %s", text)
	}
	st.kill("n2")
	if text := explain(); !strings.Contains(text, "node n2 ceases to be the owner if it does not renew its lease of 5s") {
		t.Errorf("with a dead owner: %s", text)
	}
	e := into[api.NodeExplanation](t, ask(t, s, http.MethodGet, "/v1/nodes/n2/explain", ""), http.StatusOK)
	if len(e.Held) != 2 {
		t.Errorf("n2 holds %+v, want a group for the chain that it owns and one for the other", e.Held)
	}
}

// An operator must be able to cancel a move, retry after a failure, and pin a chain for a
// time, but only when every server knows how.
func TestManualControl(t *testing.T) {
	old := newBackend(t)
	_, s := old.serve("n1")
	refusedWith(t, ask(t, s, http.MethodPost, "/v1/chains/web/retry", ""), api.Unsupported, "")

	st := newStage(t)
	act := func(method, tail, body string) {
		t.Helper()
		into[api.Done](t, ask(t, st.s, method, "/v1/chains/web/"+tail, body), http.StatusOK)
	}
	st.must(&fsm.Force{Chain: "web", From: "n1", To: "n3"})
	st.decide()
	act(http.MethodDelete, "move", `{"reason":"wrong node"}`)
	if c := st.m.View().Chain("web"); len(c.Moves) != 0 || c.Holder("n3") != nil {
		t.Errorf("after the cancellation: %+v", c)
	}
	refusedWith(t, ask(t, st.s, http.MethodDelete, "/v1/chains/web/move", ""), api.NoMove, "")
	act(http.MethodPost, "retry", "")
	if c := st.m.View().Chain("web"); len(c.Backoffs) != 0 {
		t.Errorf("after the retry: %+v", c.Backoffs)
	}
	act(http.MethodPost, "pin", `{"for":"2h","reason":"release"}`)
	pinned := func() api.ClusterTime {
		return into[api.Chain](t, ask(t, st.s, http.MethodGet, "/v1/chains/web", ""), http.StatusOK).PinnedUntil
	}
	if got := pinned(); got != api.ClusterTime(st.now.Add(2*time.Hour)) {
		t.Errorf("pinned until %v", got)
	}
	act(http.MethodDelete, "pin", "")
	if got := pinned(); got != 0 {
		t.Errorf("still pinned until %v", got)
	}
	refusedWith(t, ask(t, st.s, http.MethodPost, "/v1/chains/web/pin", `{}`), api.Invalid, "for")
	refusedWith(t, ask(t, st.s, http.MethodPost, "/v1/chains/web/pin", `{"for":"-1h"}`), api.Invalid, "for")
}

// The status must say why nothing happens: a move without progress, a spent budget, chains
// that fit nowhere. Without a leader it must say which nodes answer now. If all is well, it
// must say nothing of this.
func TestStatusNamesTroubles(t *testing.T) {
	st := newStage(t)
	status := func() api.ClusterStatus {
		return into[api.ClusterStatus](t, ask(t, st.s, http.MethodGet, "/v1/status", ""), http.StatusOK)
	}
	st.s.cfg.Heard = func() []placement.NodeID { return []placement.NodeID{"n1", "n4"} }
	if got := status(); !got.Quorum || got.Gossip != nil || len(got.SpentBudgets)+len(got.StuckMoves)+len(got.Unplaceable) != 0 {
		t.Errorf("all is well: %+v", got)
	}
	st.configure(func(c *placement.Config) { c.MovesMax, c.BalanceMovesMax, c.DrainMovesMax = 1, 1, 1 })
	st.must(&fsm.Force{Chain: "web", From: "n1", To: "n3"})
	st.decide()
	begin := st.now
	for _, id := range []string{"x", "y"} {
		st.put(id, `{"desired":4,"require":["zone=a"]}`)
	}
	st.put("z", `{"desired":4,"require":["zone=b"]}`)
	for range 3 {
		st.later(59 * time.Second / 3)
	}
	if got := status(); len(got.StuckMoves) != 1 || got.StuckMoves[0].Chain != "web" || got.StuckMoves[0].Since != api.ClusterTime(begin) {
		t.Errorf("stuck moves %+v, want one since %v", got.StuckMoves, begin)
	}
	v := st.m.View()
	st.must(&fsm.Report{Node: "n4", Lineage: v.Lineage, Incarnation: v.Node("n4").Incarnation, NoSpace: true})
	if got := status(); got.Nodes.Full != 1 {
		t.Errorf("%d nodes are full, want n4", got.Nodes.Full)
	}
	if got := status(); !slices.Equal(got.SpentBudgets, []string{"1 moves are open, moves_max is 1"}) {
		t.Errorf("budgets %q", got.SpentBudgets)
	}
	st.setLeader("")
	got := status()
	if diff := cmp.Diff(&api.Gossip{Alive: []string{"n1", "n4"}, Silent: []string{"n2", "n3", "n5"}}, got.Gossip); diff != "" || got.Quorum {
		t.Errorf("quorum %v, gossip (-want +got):\n%s", got.Quorum, diff)
	}
	nodes := into[api.NodeList](t, ask(t, st.s, http.MethodGet, "/v1/nodes?consistency=stale", ""), http.StatusOK).Nodes
	if nodes[0].Heard == nil || !*nodes[0].Heard || nodes[1].Heard == nil || *nodes[1].Heard {
		t.Errorf("heard n1: %v, n2: %v", nodes[0].Heard, nodes[1].Heard)
	}
}
