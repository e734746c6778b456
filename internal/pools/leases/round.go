package leases

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of what is proposed at once.
const (
	opItemsMax    = 512 // so that an operation fits an entry, also with the longest keys
	entryBytesMax = fsm.BatchBytesMax * 7 / 8
)

// Round is the work for one batch or one pass.
type Round struct {
	Ops []fsm.Op // to be committed in this order

	actor   string
	chosen  []placement.ChainID // for which the index counts a choice
	pauses  []*placement.Time   // for each operation of a pass, that of the pool for which it chooses; nil = none
	results []fsm.Result
	batch   recorded
}

// add appends an operation, and returns its position.
func (r *Round) add(reason string, body fsm.Body) int {
	r.Ops = append(r.Ops, fsm.Op{Actor: r.actor, Reason: reason, Body: body})
	return len(r.Ops) - 1
}

// addItems appends as many operations as the items need.
func addItems[T any](r *Round, reason string, items []T, body func([]T) fsm.Body) {
	for part := range slices.Chunk(items, opItemsMax) {
		r.add(reason, body(part))
	}
}

// Entries returns the operations in parts that each fit a log entry.
func (r *Round) Entries() [][]fsm.Op {
	var entries [][]fsm.Op
	first, bytes := 0, 0
	for i := range r.Ops {
		encoded, _ := r.Ops[i].Encode() // the proposal reports an error
		if i > first && (i-first == fsm.BatchOpsMax || bytes+encoded.Size() > entryBytesMax) {
			entries, first, bytes = append(entries, r.Ops[first:i]), i, 0
		}
		bytes += encoded.Size()
	}
	if first < len(r.Ops) {
		entries = append(entries, r.Ops[first:])
	}
	return entries
}

// Settle must be called for each round when its proposals have ended. results are those of the operations
// that are known to be applied: all, or the first ones. It reports whether any had an effect.
func (s *steward) Settle(r *Round, results []fsm.Result) (progress bool) {
	if len(r.Ops) == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	r.results = results
	for _, id := range r.chosen {
		s.index.Settle(&s.view.View, id, s.now)
	}
	for i, result := range results {
		switch {
		case result.OK() && (len(result.Items) == 0 || slices.Contains(result.Items, placement.Accepted)):
			progress = true
		case i < len(r.pauses) && r.pauses[i] != nil:
			*r.pauses[i] = s.now.Add(PassEvery)
		}
	}
	return progress
}
