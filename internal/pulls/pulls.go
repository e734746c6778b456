// Package pulls has the rules of a node's queue of copies: which pull goes first, and how many run at once
// (docs/internals/rules.md#s35). Real nodes and the simulator share them. The package keeps no queue.
package pulls

import "github.com/holdfast-cluster/holdfast/placement"

// Work on a copy of at least largeCopy bytes uses a whole slot. Work on a smaller one uses a fraction in
// proportion, but at least 1/smallShare.
const (
	largeCopy  = 16 << 20
	smallShare = 16
)

// Rank returns the place of a pull in the queue: by urgency, and then the oldest first.
func Rank(cause placement.Cause, epoch placement.Epoch) int64 {
	return int64(Urgency(cause))<<60 + int64(epoch) //nolint:gosec // epochs have 53 bits
}

// Slots counts the work that is running on a node.
type Slots struct {
	Max int // how many large copies may be worked on at once

	used, balance int64 // in bytes; balance is a part of used
}

// Add counts work on a copy of that size.
func (s *Slots) Add(cause placement.Cause, size int64) {
	cost := min(max(size, largeCopy/smallShare), largeCopy)
	s.used += cost
	if cause == placement.CauseBalance {
		s.balance += cost
	}
}

// Admit reports whether more work with that cause may start. The rebalancer leaves one slot to other
// causes, unless there is only one.
func (s *Slots) Admit(cause placement.Cause) bool {
	if cause == placement.CauseBalance && s.balance >= int64(max(s.Max-1, 1))*largeCopy {
		return false
	}
	return s.used < int64(s.Max)*largeCopy
}

// Interrupts reports whether the rebalancer's pulls must stop for one with that cause, because they hold
// every slot. They go back into the queue.
func (s *Slots) Interrupts(cause placement.Cause) bool {
	return cause != placement.CauseBalance && s.balance >= int64(s.Max)*largeCopy
}
