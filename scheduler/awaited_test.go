package scheduler_test

import (
	"fmt"
	"strings"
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

// Many large uploads to chains that have lost all copies must each get enough holders. With one each,
// they would use up the budget of repairs, and wait for each other. Further copies keep to the budget.
func TestAwaitedUploadsGetEnoughHolders(t *testing.T) {
	const chains = 30
	f := newFleet(t, 3)
	nodes := []placement.NodeID{"n1", "n2", "n3"}
	f.create(placement.Spec{}, "c", chains, nodes...)
	var commits, awaits []fsm.Body
	f.Machine.View().Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		commit := &fsm.CommitContent{Chain: id, SHA256: strings.Repeat("a", 64), Size: 2 << 20}
		for _, h := range c.Holders {
			incarnation := f.Machine.View().Node(h.Node).Incarnation
			commit.Holders = append(commit.Holders, fsm.StoredCopy{Node: h.Node, Incarnation: incarnation, Epoch: h.Epoch})
		}
		commits, awaits = append(commits, commit), append(awaits, &fsm.AwaitContent{Chain: id})
		return true
	})
	f.do(commits...)
	for _, n := range nodes {
		if _, err := f.Do(f.Report(n, true, nil)...); err != nil { // its disk is empty
			t.Fatal(err)
		}
	}
	f.do(awaits...)
	for range nodes {
		v := f.Machine.View()
		for _, d := range scheduler.Decide(scheduler.Input{View: &v.View, Now: f.Clock, Config: v.Config}).Decisions {
			f.do(fsm.NewDecide(d))
		}
	}
	v, able := f.Machine.View(), 0
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		if v.PullingCount(c) >= v.Config.WriteCopiesFor(c.Spec) {
			able++
		}
		return true
	})
	if able != chains || v.OpenMoves.Repair > len(nodes)*v.Config.RepairMovesInMax {
		t.Errorf("%d of %d uploads can begin; %d repairs are in the budget", able, chains, v.OpenMoves.Repair)
	}
}
