package whatif

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// DrainOutlook says how far a drain would get.
type DrainOutlook struct {
	scheduler.DrainProgress // its stuck copies are those that could not leave

	More  bool            // the drain needs more moves than were planned
	State *placement.View // with the planned moves open
}

// Drain plans the drain of a node. It plans at least most moves if there are so many.
func Drain(v *fsm.View, in scheduler.Input, node placement.NodeID, most int) (DrainOutlook, error) {
	t, err := New(v, in)
	if err != nil {
		return DrainOutlook{}, err
	}
	c := t.fork.View().Config
	c.BalanceMovesMax = 0 // balance would use space that it frees elsewhere only later
	if err := t.Apply(fsm.NewPutConfig(c), &fsm.SetEligibility{Node: node, Eligibility: placement.Draining}); err != nil {
		return DrainOutlook{}, err
	}
	more := t.Next(most).More
	end := t.input()
	return DrainOutlook{DrainProgress: scheduler.ExamineDrain(end, node), More: more, State: end.View}, nil
}
