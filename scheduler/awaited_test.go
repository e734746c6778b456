package scheduler_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// A plan for which an upload waits must be short, but bulk work must go on in it.
func TestAwaitedPlanIsShort(t *testing.T) {
	f := newFleet(t, 3)
	var bulk fsm.PutChains
	for i := range 2 * scheduler.DecisionsMax {
		bulk.Items = append(bulk.Items, *fsm.NewPutChain(placement.ChainID(fmt.Sprint("bulk-", i)), placement.Spec{Desired: 2}))
	}
	f.do(&bulk, fsm.NewPutChain("upload", placement.Spec{Desired: 2}), &fsm.AwaitContent{Chain: "upload"})
	v := f.Machine.View()
	p := scheduler.Decide(scheduler.Input{View: &v.View, Now: f.Clock, Config: v.Config})
	if n := len(p.Decisions); n < 10 || n > scheduler.DecisionsMax/4 || p.Decisions[0].Chain != "upload" || !p.More {
		t.Errorf("%d decisions, more to do: %t", n, p.More)
	}
}
