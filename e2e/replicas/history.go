package main

import (
	"slices"
	"sync"
	"time"
)

// A write is one that a client has seen confirmed.
type write struct {
	value            int64
	term             string // see [session]
	began, confirmed time.Time
}

// A history has the confirmed writes of a tenant.
type history struct {
	mu     sync.Mutex
	writes []write // by time of confirmation
}

// add records a write that has just been confirmed.
func (h *history) add(value int64, term string, began time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writes = append(h.writes, write{value, term, began, time.Now()})
}

// all returns the writes so far. The caller must not change them.
func (h *history) all() []write {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clip(h.writes)
}

// since returns the writes that began after a time.
func (h *history) since(t time.Time) []write {
	writes := confirmedAfter(h.all(), t)
	return slices.DeleteFunc(slices.Clone(writes), func(w write) bool { return !w.began.After(t) })
}

func confirmedAfter(writes []write, t time.Time) []write {
	i, _ := slices.BinarySearchFunc(writes, t, func(w write, t time.Time) int { return w.confirmed.Compare(t) })
	return writes[i:]
}

// missing returns the writes whose values are not among the stored ones.
func missing(writes []write, stored []int64) []write {
	stored = slices.Sorted(slices.Values(stored))
	var lost []write
	for _, w := range writes {
		if _, found := slices.BinarySearch(stored, w.value); !found {
			lost = append(lost, w)
		}
	}
	return lost
}

// doubles returns the writes that a primary confirmed although they began after a later primary had
// confirmed one.
//
// An answer can be delayed, so the first confirmations alone do not prove which of two primaries is the
// later. They count as concurrent only if each has confirmed a write that began after the other's first
// confirmation, which is wrong in either order.
func doubles(writes []write) []write {
	type span struct{ firstConfirmed, lastBegan time.Time }
	spans := map[string]*span{}
	var order []*span
	for _, w := range writes {
		if s := spans[w.term]; s == nil {
			spans[w.term] = &span{w.confirmed, w.began}
			order = append(order, spans[w.term])
		} else if w.began.After(s.lastBegan) {
			s.lastBegan = w.began
		}
	}
	var stale []write
	for _, w := range writes {
		own := spans[w.term]
		if slices.ContainsFunc(order[slices.Index(order, own)+1:], func(later *span) bool {
			return w.began.After(later.firstConfirmed) && later.lastBegan.After(own.firstConfirmed)
		}) {
			stale = append(stale, w)
		}
	}
	return stale
}

// longestGap returns the longest time between from and to in which no write was confirmed.
func longestGap(writes []write, from, to time.Time) time.Duration {
	var longest time.Duration
	for _, w := range confirmedAfter(writes, from) {
		if w.confirmed.After(to) {
			break
		}
		longest, from = max(longest, w.confirmed.Sub(from)), w.confirmed
	}
	return max(longest, to.Sub(from))
}
