package server

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// stage is a cluster of five nodes in which one chain, web, has two copies, on n1 and n2.
type stage struct {
	*backend
	*testing.T
	s *Server
}

func newStage(t *testing.T) *stage {
	b := newBackend(t)
	b.announce("n4", "a")
	b.announce("n5", "b")
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	_, s := b.serve("n1")
	st := &stage{b, t, s}
	for _, n := range []placement.NodeID{"n3", "n4", "n5"} {
		st.cordon(n)
	}
	st.put("web", `{"desired":2,"size_bytes":1000}`)
	b.settle()
	for _, n := range []placement.NodeID{"n3", "n4", "n5"} {
		b.must(&fsm.SetEligibility{Node: n, Eligibility: placement.Eligible})
	}
	return st
}

func (st *stage) put(id, spec string) {
	st.T.Helper()
	if w := ask(st.T, st.s, http.MethodPut, "/v1/chains/"+id, `{"spec":`+spec+`}`); w.Code >= http.StatusBadRequest {
		st.Fatal(w.Body)
	}
}

func (st *stage) cordon(n placement.NodeID) {
	st.must(&fsm.SetEligibility{Node: n, Eligibility: placement.Cordoned})
}

func (st *stage) weigh(n placement.NodeID, weight float64) {
	score, _ := placement.ScoreOf(weight)
	st.must(&fsm.SetWeight{Node: n, Weight: score})
}

func (st *stage) configure(change func(*placement.Config)) {
	c := st.m.View().Config
	change(&c)
	st.must(fsm.NewPutConfig(c))
}

// later lets cluster time pass.
func (st *stage) later(d time.Duration) {
	st.now = st.now.Add(d)
	st.apply(fsm.Batch{})
}

// kill lets a node die. All others still answer.
func (st *stage) kill(nodes ...placement.NodeID) {
	for _, n := range nodes {
		st.must(&fsm.Observe{Node: n, Incarnation: st.m.View().Node(n).Incarnation, State: placement.NodeDead})
	}
}

// balance moves the copy of web, as balance would.
func (st *stage) balance(from, to placement.NodeID) {
	c := st.m.View().Chain("web")
	source := from
	st.must(fsm.NewDecide(placement.Decision{
		Kind: placement.KindOpenMove, Cause: placement.CauseBalance, Chain: "web", ChainRevision: c.Revision, From: from, To: to, Source: source,
		Mode: placement.PlaceFirst, Reason: placement.Reason{Name: placement.ReasonBelowFloor},
	}))
}

// fail reports that all pulls of chain web have failed.
func (st *stage) fail() {
	v := st.m.View()
	for _, h := range v.Chain("web").Holders {
		if h.Phase == placement.Pulling {
			st.must(&fsm.Report{Node: h.Node, Lineage: v.Lineage, Incarnation: v.Node(h.Node).Incarnation, Items: []placement.ReportItem{
				{Chain: "web", Epoch: h.Epoch, Phase: placement.ReportFailed, Error: "connection reset"},
			}})
		}
	}
}

// reasons are reasons for which a chain does not move, each with how to provoke it.
var reasons = []struct {
	name    string
	provoke func(*stage)
}{
	{"all is well", func(*stage) {}},
	{"a freeze", func(st *stage) {
		ask(st.T, st.s, http.MethodPost, "/v1/freeze", `{"for":"2h","reason":"network maintenance"}`)
	}},
	{"a restore that waits for nodes", func(st *stage) {
		saved := ask(st.T, st.s, http.MethodGet, "/v1/snapshot", "").Body.String()
		ask(st.T, st.s, http.MethodPut, "/v1/snapshot", saved, api.HeaderConfirm, clusterID)
	}},
	{"an unreachable node that may come back", func(st *stage) { st.kill("n2") }},
	{"a node that is away for maintenance", func(st *stage) {
		ask(st.T, st.s, http.MethodPost, "/v1/nodes/n2/maintenance", `{"for":"15m"}`)
		st.kill("n2")
	}},
	{"an unreachable node, and no other node", func(st *stage) {
		st.put("web", `{"desired":5}`)
		st.settle()
		st.kill("n2")
	}},
	{"maintenance, and no other node that takes copies", func(st *stage) {
		ask(st.T, st.s, http.MethodPost, "/v1/nodes/n2/maintenance", `{"for":"15m"}`)
		st.kill("n2")
		st.cordon("n3")
		st.cordon("n4")
		st.cordon("n5")
	}},
	{"an unreachable node, and no other node that satisfies a requirement", func(st *stage) {
		st.put("web", `{"desired":2,"require":["node!=n3","node!=n4","node!=n5"]}`)
		st.kill("n2")
	}},
	{"an unreachable node, and no room elsewhere", func(st *stage) {
		st.put("web", `{"desired":2,"size_bytes":2000000000}`)
		st.kill("n2")
	}},
	{"an unreachable node whose isolated zone has another node", func(st *stage) {
		st.put("web", `{"desired":2,"isolate":"zone"}`)
		st.cordon("n3")
		st.kill("n2")
	}},
	{"no copy is reachable", func(st *stage) { st.kill("n1", "n2") }},
	{"two unreachable nodes, of which the earlier one gets the only free node", func(st *stage) {
		st.put("web", `{"desired":4,"repair_delay":"5m"}`)
		st.cordon("n5")
		st.settle()
		st.must(&fsm.SetEligibility{Node: "n5", Eligibility: placement.Eligible})
		st.kill("n2")
		st.later(2 * time.Minute) // too late for a repair pause
		st.kill("n1")
	}},
	{"unreachable nodes during a repair pause", func(st *stage) {
		st.put("web", `{"desired":4}`)
		st.cordon("n5")
		st.settle()
		st.must(&fsm.SetEligibility{Node: "n5", Eligibility: placement.Eligible})
		st.kill("n3", "n4")
	}},
	{"a repair pause", func(st *stage) {
		st.put("web", `{"desired":3,"size_bytes":1000}`)
		st.kill("n3", "n4", "n5")
	}},
	{"a quarantine after failures", func(st *stage) {
		st.configure(func(c *placement.Config) { c.QuarantineAfter = 2 })
		st.put("web", `{"desired":3,"size_bytes":1000}`)
		for range 2 {
			st.decide()
			st.fail()
		}
	}},
	{"an unreachable node, and a quarantine that outlasts the repair delay", func(st *stage) {
		st.configure(func(c *placement.Config) { c.QuarantineAfter = 1 })
		st.put("web", `{"desired":2,"size_bytes":1000,"repair_delay":"10s"}`)
		st.balance("n2", "n3")
		st.fail()
		st.kill("n2")
	}},
	{"a backoff after a failure, and a disk at its reserve", func(st *stage) {
		st.put("web", `{"desired":3,"size_bytes":1000,"require":["zone=a"]}`)
		st.put("web", `{"desired":3,"size_bytes":1000}`)
		st.decide()
		st.fail()
		v := st.m.View()
		for _, n := range []placement.NodeID{"n3", "n4", "n5"} {
			if !v.Chain("web").BackedOff(n, v.Now) {
				st.must(&fsm.Report{Node: n, Lineage: v.Lineage, Incarnation: v.Node(n).Incarnation, NoSpace: true})
			}
		}
	}},
	{"no room, and nodes of weight 0", func(st *stage) {
		st.put("web", `{"desired":3,"size_bytes":2000000000}`)
		st.weigh("n3", 0)
		st.weigh("n5", 0)
	}},
	{"too few nodes", func(st *stage) {
		st.put("web", `{"desired":6}`)
		st.settle()
	}},
	{"a requirement", func(st *stage) { st.put("web", `{"desired":3,"require":["disk=ssd","cores>=16"]}`) }},
	{"a spent budget", func(st *stage) {
		st.configure(func(c *placement.Config) { c.MovesMax, c.BalanceMovesMax, c.DrainMovesMax = 1, 1, 1 })
		st.put("other", `{"desired":1,"size_bytes":1000}`)
		st.decide()
		st.must(&fsm.SetEligibility{Node: "n2", Eligibility: placement.Draining})
	}},
	{"a move of the same chain", func(st *stage) {
		st.must(&fsm.Force{Chain: "web", From: "n1", To: "n3"})
		st.decide()
	}},
	{"the cooldown after a move", func(st *stage) {
		st.balance("n2", "n3")
		st.settle()
	}},
	{"a long cooldown", func(st *stage) {
		st.put("web", `{"desired":2,"cooldown":"1h"}`)
		st.balance("n2", "n3")
		st.settle()
		st.later(49*time.Minute + 55*time.Second)
	}},
	{"a pin", func(st *stage) { ask(st.T, st.s, http.MethodPost, "/v1/chains/web/pin", `{"for":"2h"}`) }},
	{"a pin, and an unreachable node", func(st *stage) {
		ask(st.T, st.s, http.MethodPost, "/v1/chains/web/pin", `{"for":"2h"}`)
		st.kill("n2")
	}},
	{"a ban on returning", func(st *stage) {
		st.balance("n2", "n3")
		st.settle()
		st.cordon("n4")
		st.cordon("n5")
		st.weigh("n3", 0.2)
		st.later(st.m.View().Config.Cooldown)
	}},
	{"the hysteresis gap", func(st *stage) {
		st.cordon("n4")
		st.cordon("n5")
		st.weigh("n2", 0.45)
		st.weigh("n3", 0.6)
	}},
	{"zones", func(st *stage) {
		st.put("web", `{"desired":2,"floor":1,"max_per_zone":1}`)
		st.weigh("n2", 0.9)
		st.cordon("n3")
		st.cordon("n5")
	}},
}

// For each reason why a chain does not move, explain must name it with its numbers, and what
// would have to change. Each is provoked on the real state machine and scheduler; the texts
// are in testdata/explain.txt.
func TestExplainNamesTheReason(t *testing.T) {
	var out strings.Builder
	for _, r := range reasons {
		st := newStage(t)
		r.provoke(st)
		e := into[api.Explanation](t, ask(t, st.s, http.MethodGet, "/v1/chains/web/explain", ""), http.StatusOK)
		fmt.Fprintf(&out, "%s\n  why:    %s\n", r.name, e.Text)
		for _, change := range e.WouldChange {
			fmt.Fprintf(&out, "  until:  %s\n", change)
		}
		out.WriteByte('\n')
		if e.Action != "none" {
			t.Errorf("%s: the chain moves: %s, %s", r.name, e.Action, e.Text)
		}
	}
	compare(t, filepath.Join("testdata", "explain.txt"), []byte(out.String()))
}
