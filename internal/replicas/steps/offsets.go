package steps

import (
	"slices"
	"time"
)

// samplesMax limits the samples of a primary's offset.
const samplesMax = 64

// offsets has samples of a primary's offset, oldest first. They turn a replica's offset into a time.
type offsets []sample

type sample struct {
	offset uint64
	at     time.Duration // when the primary was first seen to have it
}

// add records the offset if it has grown. Old samples are thinned out, and new ones are at least pollMax
// apart, so that the last seconds stay exact.
func (o *offsets) add(now time.Duration, offset uint64) {
	all := *o
	if n := len(all); n > 0 && (offset <= all[n-1].offset || now < all[n-1].at+pollMax) {
		all[n-1].offset = max(all[n-1].offset, offset)
		return
	}
	if len(all) == samplesMax {
		all = mergeClosest(all, now)
	}
	all = append(all, sample{offset, now})
	*o = all
}

// mergeClosest joins the two neighbours that are closest for their age. The result errs towards a longer lag.
func mergeClosest(all offsets, now time.Duration) offsets {
	gap := func(i int) float64 { return float64(all[i].at-all[i-1].at) / float64(now-all[i].at) }
	best := 1
	for i := 2; i < len(all); i++ {
		if gap(i) < gap(best) {
			best = i
		}
	}
	all[best-1].offset = all[best].offset
	return slices.Delete(all, best, best+1)
}

// age returns for how long the primary has had the first thing that comes after confirmed, or 0.
func (o *offsets) age(now time.Duration, confirmed uint64) time.Duration {
	for _, s := range *o {
		if s.offset > confirmed {
			return (now - s.at).Round(time.Millisecond)
		}
	}
	return 0
}
