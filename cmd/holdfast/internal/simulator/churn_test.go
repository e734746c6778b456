package simulator

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// futileSince runs a scenario, and returns when its moves first were a finding, or 0. prepare may be nil.
func futileSince(t *testing.T, yaml string, prepare func(*world)) (since time.Duration) {
	t.Helper()
	s, err := Parse([]byte(yaml))
	if err != nil {
		t.Fatal(err)
	}
	w, err := begin(t.Context(), s, nil)
	if err != nil {
		t.Fatal(err)
	}
	if prepare != nil {
		prepare(w)
	}
	var last, worst fsm.Churn
	moved := false
	err = w.runUntil(t.Context(), func() bool {
		churn, _ := w.Machine.View().Churn(w.Clock)
		moved = moved || churn.Moves >= 20
		if churn.Repeated > worst.Repeated {
			worst = churn
		}
		if churn != last && isFutile(churn) {
			since = w.Clock.Sub(w.start)
		}
		last = churn
		return since > 0 || w.quiet()
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("the hour with the most repeated moves: %+v; a finding after %v", worst, since)
	if !moved && since == 0 {
		t.Error("the scenario has too few moves to show anything")
	}
	return since
}

func isFutile(churn fsm.Churn) bool {
	in := &findings.Input{
		Status:      &api.ClusterStatus{Leader: &api.Leader{}},
		Rebalancing: findings.Rebalancing{Opened: churn.Balance, Repeated: churn.Repeated},
	}
	return slices.ContainsFunc(findings.Of(in), func(f api.Finding) bool { return f.Kind == "moves-futile" })
}

// Moves that follow a change of the cluster are never a finding, even if they take the same copies twice.
func TestUsefulMovesAreNoFinding(t *testing.T) {
	for name, events := range map[string]string{
		"scale-out":        `{at: 1m, add: {count: 27}}`,
		"two joins":        `{at: 1m, add: {count: 1}}, {at: 10m, add: {count: 1}}`,
		"two large joins":  `{at: 1m, add: {count: 7}}, {at: 2h, add: {count: 10}}`,
		"overlapping":      `{at: 1m, add: {count: 7}}, {at: 3m, add: {count: 10}}`,
		"drain":            `{at: 1m, add: {count: 3}}, {at: 2h, drain: {nodes: [n4, n5]}}`,
		"drain and return": `{at: 1m, add: {count: 3}}, {at: 2h, drain: {nodes: [n1, n2], then: uncordon}}`,
		"weight":           `{at: 1m, add: {count: 3}}, {at: 2h, weight: {nodes: [n4], weight: 0.3}}`,
		"loss and return":  `{at: 1m, add: {count: 3}}, {at: 90m, lose: {nodes: [n1]}}, {at: 3h, return: {nodes: [n1]}}`,
	} {
		t.Run(name, func(t *testing.T) {
			since := futileSince(t, fmt.Sprintf(`
name: useful
duration: 6h
nodes: [{count: 3}]
chains: [{count: 150, desired: 2, weight: {uniform: [0.2, 3]}}]
events: [%s]`, events), nil)
			if since > 0 {
				t.Errorf("a finding after %v", since)
			}
		})
	}
}

// Declared weights that go up and down make chains circle, which is a finding.
func TestNoisyWeightsAreAFinding(t *testing.T) {
	since := futileSince(t, `
name: noise
duration: 4h
nodes: [{count: 10}]
chains: [{count: 100, desired: 1}]
events: [{at: 1m, drift: {share: 0.5, factor: [0.33, 3], every: 5m}}]`, nil)
	if since == 0 {
		t.Error("no finding")
	}
}

// flapping is a scorer that dislikes one of four nodes.
type flapping struct{ bad int }

func (f *flapping) node(after int) placement.NodeID {
	return placement.NodeID(fmt.Sprintf("n%d", (f.bad+after)%4+1))
}

func (f *flapping) Score(_ scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	if node == f.node(0) {
		return 0.1, true
	}
	return 0.9, true
}

func (f *flapping) BestAlternative(_ scheduler.ChainID, exclude []scheduler.NodeID) (scheduler.NodeID, float64, bool) {
	for after := 1; after < 4; after++ {
		if node := f.node(after); !slices.Contains(exclude, node) {
			return node, 0.9, true
		}
	}
	return "", 0, false
}

// A scorer that dislikes another node every ten minutes is a finding, at the default settings.
func TestFlappingScorerIsAFinding(t *testing.T) {
	since := futileSince(t, `
name: flapping
duration: 2h
nodes: [{count: 4}]
chains: [{count: 20, desired: 1}]
events: [{at: 2h, noise: 0}] # keeps the run going`, func(w *world) {
		f := &flapping{}
		w.leader.Scorer = scheduler.FromSimple(f)
		for i := range 12 {
			w.queue.add(w.start.Add(time.Duration(i)*10*time.Minute), func() error {
				f.bad = i
				w.planBy(w.Clock)
				return nil
			})
		}
	})
	if since == 0 {
		t.Error("no finding")
	}
}
