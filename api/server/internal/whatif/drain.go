package whatif

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Drain returns how far a drain of node would get: in the result, stuck copies are those
// that could not leave. It plans at least most moves if there are so many; more says that
// there are others.
func Drain(v *fsm.View, in scheduler.Input, node placement.NodeID, most int) (progress scheduler.DrainProgress, more bool, err error) {
	t, err := New(v, in)
	if err != nil {
		return progress, false, err
	}
	c := t.fork.View().Config
	c.BalanceMovesMax = 0 // balance would use space that it frees elsewhere only later
	if err := t.Apply(fsm.NewPutConfig(c), &fsm.SetEligibility{Node: node, Eligibility: placement.Draining}); err != nil {
		return progress, false, err
	}
	more = t.Next(most).More
	return scheduler.ExamineDrain(t.input(), node), more, nil
}
