//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func at(second int64) time.Time { return time.Unix(second, 0) }

// parse reads writes such as "A 1 2": the term, and the seconds at which the write began and was confirmed.
// Their values count from 1.
func parse(t *testing.T, text string) []write {
	t.Helper()
	var writes []write
	for part := range strings.SplitSeq(text, ",") {
		var term string
		var began, confirmed int64
		if _, err := fmt.Sscan(part, &term, &began, &confirmed); err != nil {
			t.Fatal(err)
		}
		writes = append(writes, write{int64(len(writes) + 1), term, at(began), at(confirmed)})
	}
	return writes
}

func values(writes []write) []int64 {
	var list []int64
	for _, w := range writes {
		list = append(list, w.value)
	}
	return list
}

// A confirmed write that is not stored is lost, whatever else is stored.
func TestMissing(t *testing.T) {
	writes := parse(t, "A 1 2, A 3 4, B 5 6")
	for _, c := range []struct{ stored, want []int64 }{
		{[]int64{3, 1, 2}, nil},
		{[]int64{1, 2, 3, 4}, nil}, // an unconfirmed write may survive
		{[]int64{1, 3, 3}, []int64{2}},
		{nil, []int64{1, 2, 3}},
	} {
		if got := values(missing(writes, c.stored)); !slices.Equal(got, c.want) {
			t.Errorf("with %v stored, %v are missing; want %v", c.stored, got, c.want)
		}
	}
}

// Two primaries that confirm at once are found, and late answers are not mistaken for that.
func TestDoubles(t *testing.T) {
	for _, c := range []struct {
		name, history string
		want          []int64
	}{
		{"one after the other", "A 1 2, B 3 4, C 5 6", nil},
		{"a late answer", "A 1 2, B 4 5, A 3 6, B 7 8", nil},
		{"the only answer is late", "B 2 3, A 1 4, B 5 6", nil},
		{"a stale primary", "A 1 2, B 3 4, A 5 6", []int64{3}},
		{"both go on", "A 1 2, B 3 4, A 5 6, B 7 8, A 9 10", []int64{3, 5}},
		{"the last but one", "A 1 2, B 3 4, C 5 6, A 7 8", []int64{4}},
	} {
		if got := values(doubles(parse(t, c.history))); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

// A gap counts only between the given times, and also if it has not ended.
func TestLongestGap(t *testing.T) {
	writes := parse(t, "A 0 1, A 9 10, A 10 11, B 14 15, B 15 16, B 39 40")
	for _, c := range []struct{ from, to, want int64 }{{10, 16, 4}, {8, 11, 2}, {10, 30, 14}, {41, 44, 3}} {
		if got := longestGap(writes, at(c.from), at(c.to)); got != time.Duration(c.want)*time.Second {
			t.Errorf("from %d to %d: got %v, want %ds", c.from, c.to, got, c.want)
		}
	}
}
