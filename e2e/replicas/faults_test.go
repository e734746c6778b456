package main

import (
	"slices"
	"testing"
)

// Ten faults are one of each kind, in an order that only the seed decides, and all apply to Holdfast.
func TestSchedule(t *testing.T) {
	kinds, err := options{}.chosenFaults([]manager{newHoldfast(nil)})
	if err != nil {
		t.Fatal(err)
	}
	names := func(seed uint64) (list []string) {
		for _, f := range schedule(kinds, 10, seed) {
			list = append(list, f.name)
		}
		return list
	}
	if got := slices.Compact(slices.Sorted(slices.Values(names(1)))); len(got) != 10 {
		t.Errorf("ten faults are only of the kinds %v", got)
	}
	if first, again, other := names(1), names(1), names(2); !slices.Equal(first, again) || slices.Equal(first, other) {
		t.Errorf("seed 1 gave %v and %v, and seed 2 %v", first, again, other)
	}
}
