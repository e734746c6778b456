package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// O12: an impaired node must hand over what it owns, even if it is pinned or new, but only to a node that is
// not impaired. It must get its share back when it has recovered.
func TestImpairedNodeOwnsNothing(t *testing.T) {
	for _, kind := range []placement.ConditionKind{placement.ConditionSlowDisk, placement.ConditionSlowLink, placement.ConditionService} {
		f := newFleet(t, 3)
		condition := func(why string, nodes ...placement.NodeID) (handOvers int) {
			for _, id := range nodes {
				f.do(&fsm.SetCondition{Node: id, Incarnation: f.Machine.View().Node(id).Incarnation, Kind: kind, Why: why})
			}
			return f.settle()
		}
		f.create(placement.Spec{}, "a", 12, "n1", "n2", "n3")
		f.settle()
		for id := range 12 {
			f.do(&fsm.PinChain{Chain: placement.ChainID(fmt.Sprintf("a%05d", id)), For: time.Minute})
		}
		condition("ill", "n1")
		f.owns(0, 0, 6, 6)
		f.Clock = f.Clock.Add(time.Hour)
		if moved := f.settle() + condition("ill", "n2", "n3"); moved != 0 {
			t.Errorf("%s: %d hand-overs to nodes that are impaired", kind, moved)
		}
		condition("", "n1", "n2", "n3")
		f.owns(0, 4, 4, 4)
	}
}
