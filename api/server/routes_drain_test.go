package server

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// A drain must be forecast without changing anything, show its progress while it runs, and
// end as drained. Two of three chains have copies on every node, so they get stuck.
func TestDrainProgress(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: 3})
	for id, desired := range map[placement.ChainID]int{"one": 1, "all-a": 3, "all-b": 3} {
		b.must(fsm.NewPutChain(id, placement.Spec{Desired: desired}))
	}
	b.settle()
	_, s := b.serve("n1")
	on := b.m.View().Chain("one").Holders[0].Node
	path := "/v1/nodes/" + string(on)
	revision := b.m.View().Revision

	f := into[api.DrainForecast](t, ask(t, s, http.MethodGet, path+"/drain", ""), http.StatusOK)
	if f.Copies != 3 || f.StuckAll != 2 || len(f.Stuck) != 2 || f.Stuck[0].Chain != "all-a" || !strings.Contains(f.Stuck[0].Why, "every other node") || f.More {
		t.Errorf("forecast: %+v", f)
	}
	if n := into[api.Node](t, ask(t, s, http.MethodGet, path, ""), http.StatusOK); n.Drain != nil || b.m.View().Revision != revision {
		t.Errorf("the forecast has changed the node: %+v", n)
	}

	n := into[api.Node](t, ask(t, s, http.MethodPost, path+"/drain", `{"deadline":"1h","reason":"old"}`), http.StatusOK)
	if d := n.Drain; d == nil || d.Left != 3 || d.Total != 3 || d.StuckAll != 2 || d.Estimate != nil || d.Deadline == 0 || d.Began == 0 {
		t.Errorf("at the start: %+v", d)
	}
	b.decide()
	if d := into[api.Node](t, ask(t, s, http.MethodGet, path, ""), http.StatusOK).Drain; d == nil || d.Left+d.Moving < 3 {
		t.Errorf("while a copy moves: %+v", d)
	}
	b.settle()
	if d := into[api.Node](t, ask(t, s, http.MethodGet, path, ""), http.StatusOK).Drain; d == nil || d.Left != 2 || d.StuckAll != 2 || d.Estimate != nil {
		t.Errorf("when only stuck copies are left: %+v", d)
	}
	for _, id := range []placement.ChainID{"all-a", "all-b"} {
		b.must(fsm.NewPutChain(id, placement.Spec{Desired: 2}))
	}
	b.settle()
	if n := into[api.Node](t, ask(t, s, http.MethodGet, path, ""), http.StatusOK); n.Eligibility != "drained" || n.Drain == nil || n.Drain.Left != 0 || n.Drain.Total != 3 {
		t.Errorf("at the end the node is %s: %+v", n.Eligibility, n.Drain)
	}
	if n := into[api.Node](t, ask(t, s, http.MethodDelete, path+"/drain", ""), http.StatusOK); n.Eligibility != "cordoned" || n.Drain != nil {
		t.Errorf("after its end the node is %s: %+v", n.Eligibility, n.Drain)
	}
}

// The estimate must follow from the speed so far, and leave out stuck copies: 2 of 8 copies
// have left within 10 s, 2 of the other 6 are stuck.
func TestDrainEstimate(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: 3})
	v := b.m.View()
	began := v.Now.Add(-10 * time.Second)
	n := &placement.Node{ID: "n1", Drain: placement.Drain{Began: began, Copies: 8}}
	p := scheduler.DrainProgress{Left: 6, Stuck: 2}
	if got := estimate(v, n, &p); got == nil || *got != api.Seconds(20*time.Second) {
		t.Errorf("got %v, want 20s", got)
	}
	p.Left, n.Drain.Copies = 8, 8
	if got := estimate(v, n, &p); got != nil {
		t.Errorf("before the first copy has left, the estimate is %v", *got)
	}
}
