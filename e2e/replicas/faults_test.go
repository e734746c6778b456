//go:build linux

package main

import (
	"slices"
	"testing"
)

// Each kind of fault has its turn before any has another, in an order that only the seed decides.
func TestSchedule(t *testing.T) {
	kinds := allFaults()
	names := func(seed uint64) (list []string) {
		for _, f := range schedule(kinds, len(kinds), seed) {
			list = append(list, f.name)
		}
		return list
	}
	if got := slices.Compact(slices.Sorted(slices.Values(names(1)))); len(got) != len(kinds) {
		t.Errorf("%d faults are only of the kinds %v", len(kinds), got)
	}
	if first, again, other := names(1), names(1), names(2); !slices.Equal(first, again) || slices.Equal(first, other) {
		t.Errorf("seed 1 gave %v and %v, and seed 2 %v", first, again, other)
	}
}

// Holdfast gets every kind of fault, except those that belong to the other database.
func TestFaultsOfAStore(t *testing.T) {
	for store, want := range map[store][]string{
		redisStore{}:    {"power-cut", "savepoints", "grant", "alter-system"},
		postgresStore{}: {"full-memory"},
	} {
		kinds, err := options{}.chosenFaults([]manager{newHoldfast(&site{store: store})})
		if err != nil {
			t.Fatal(err)
		}
		var skipped []string
		for _, f := range allFaults() {
			if !slices.ContainsFunc(kinds, func(chosen fault) bool { return chosen.name == f.name }) {
				skipped = append(skipped, f.name)
			}
		}
		if !slices.Equal(skipped, want) {
			t.Errorf("%s is spared %v, want %v", store.name(), skipped, want)
		}
	}
}
