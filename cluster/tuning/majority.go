package tuning

import (
	"cmp"
	"slices"
	"time"
)

// Harmless is the longest heartbeat that does not make the default lease of owners longer.
const Harmless = 600 * time.Millisecond

// Majority returns the votes of the fastest majority of that many voters, or all if too few have
// answered. Such a majority can elect a leader and commit without the others.
func Majority(votes []Vote, voters int) []Vote {
	sorted := slices.SortedStableFunc(slices.Values(votes), func(a, b Vote) int { return cmp.Compare(a.Heartbeat, b.Heartbeat) })
	return sorted[:min(len(sorted), voters/2+1)]
}

// LowerSoonAfter is how long a heartbeat above [Harmless] stays when it is no longer needed, unless
// [Patience] says more.
const LowerSoonAfter = 10 * time.Second

// Patience doubles that time whenever the heartbeat has to rise again within [LowerAfter], so that disks
// which stall now and then do not make it swing. Every voter keeps one, because the leader may change
// meanwhile. The zero value is ready to use.
type Patience struct {
	last     time.Duration // the heartbeat
	fell     time.Duration // when it last fell from above Harmless; 0 = never, or it has risen since
	relapses int
}

// Observe takes the committed heartbeat at a positive time of any monotonic clock, and returns how long one
// above Harmless stays.
func (p *Patience) Observe(now, committed time.Duration) time.Duration {
	switch {
	case committed < p.last && p.last > Harmless:
		p.fell = now
	case committed <= max(p.last, Harmless), p.fell == 0:
	case now-p.fell < LowerAfter:
		p.fell, p.relapses = 0, min(p.relapses+1, 10)
	default:
		p.fell, p.relapses = 0, 0
	}
	p.last = committed
	return min(LowerSoonAfter<<p.relapses, LowerAfter)
}
