package steps

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// This file has what a node reports about the progress of new copies, and about its space
// (docs/internals/rules.md#s8).

// progressParts is how often progress is reported within the deadline of a move, at most.
const progressParts = 10

// fill is the progress of the copy's present holder.
type fill struct {
	advanced bool          // since bytesDone was set
	next     time.Duration // when it may be set again
	// bytesDone is to be reported. It is the copy's size, but always more than the move has, because only
	// that extends the deadline.
	bytesDone int64
}

// move returns the move that fills the copy, or nil.
func (c *Copy) move() *placement.Move {
	if c.epoch == 0 {
		return nil
	}
	for i := range c.chain.Moves {
		if m := &c.chain.Moves[i]; m.To == c.node && m.ToEpoch == c.epoch {
			return m
		}
	}
	return nil
}

// extendMove makes a report due if the copy has advanced.
func (c *Copy) extendMove(now time.Duration) {
	m := c.move()
	if m == nil || !c.fill.advanced || now < c.fill.next {
		return
	}
	c.fill = fill{
		next:      now + c.moveDeadline/progressParts,
		bytesDone: min(max(m.BytesDone+1, int64(c.vitals.size())), placement.SizeBytesMax),
	}
}

// hasProgress reports whether the state has yet to learn that the copy has advanced.
func (c *Copy) hasProgress() bool {
	m := c.move()
	return m != nil && m.BytesDone < c.fill.bytesDone
}

// whyNoRoom returns why the new copy does not fit on its volume, or "". One that the chain uses already stays.
func (c *Copy) whyNoRoom() string {
	v := &c.vitals
	needed := uint64(c.chain.StoredBytes())
	switch {
	case v.FreeBytes == nil || c.owner.Node == c.node || (c.isMember() && c.isReady()):
		return ""
	case v.Space == placement.SpaceFull:
		return fmt.Sprintf("%s: only %d bytes are free on the volume of the copy", placement.NoSpace, *v.FreeBytes)
	case v.room < needed:
		return fmt.Sprintf("%s: %d bytes are needed and %d are free", placement.NoSpace, needed, v.room)
	}
	return ""
}

// lacksSpace reports whether the node should get no new copies. Those that it refuses do not count: when they
// go, the node would seem to have got more room, and get them again at once.
func (s *Set) lacksSpace() bool {
	return slices.ContainsFunc(s.copies, func(c *Copy) bool {
		return c.epoch != 0 && c.vitals.Space != placement.SpaceEnough &&
			c.chain.Holder(s.node).Phase == placement.Ready
	})
}
