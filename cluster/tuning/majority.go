package tuning

import (
	"cmp"
	"slices"
	"time"
)

// Harmless is the longest heartbeat timeout that does not prolong the default lease of owners. A lease lasts at
// least [placement.LeaseHeartbeats] timeouts.
const Harmless = 600 * time.Millisecond

// Majority returns the timeout requests of the fastest majority, given the total number of voters. Those voters
// can elect a leader and commit without the others. With too few requests for a majority, it returns all.
func Majority(votes []Vote, voters int) []Vote {
	sorted := slices.SortedStableFunc(slices.Values(votes), func(a, b Vote) int { return cmp.Compare(a.Heartbeat, b.Heartbeat) })
	return sorted[:min(len(sorted), voters/2+1)]
}

// LowerSoonAfter is how long a heartbeat timeout above [Harmless] is kept after it is no longer needed. [Patience]
// can extend this time.
const LowerSoonAfter = 10 * time.Second

// Patience is a backoff for lowering the heartbeat timeout. The wait starts at [LowerSoonAfter], and doubles
// whenever a lowered timeout has to rise again within [LowerAfter]. So disks that stall now and then do not make
// the timeout oscillate. Every voter keeps a Patience, because the leader may change. The zero value is ready to
// use.
type Patience struct {
	lastTimeout time.Duration // the committed timeout at the last call of Observe
	loweredAt   time.Duration // when the timeout last fell from above Harmless; 0 = never, or it has risen since
	doublings   int
}

// Observe records the committed heartbeat timeout, and returns how long to wait before lowering a timeout that is
// above Harmless. now is a positive reading of any monotonic clock.
func (p *Patience) Observe(now, committed time.Duration) time.Duration {
	switch {
	case committed < p.lastTimeout && p.lastTimeout > Harmless:
		p.loweredAt = now
	case committed <= max(p.lastTimeout, Harmless), p.loweredAt == 0:
	case now-p.loweredAt < LowerAfter:
		p.loweredAt, p.doublings = 0, min(p.doublings+1, 10)
	default:
		p.loweredAt, p.doublings = 0, 0
	}
	p.lastTimeout = committed
	return min(LowerSoonAfter<<p.doublings, LowerAfter)
}
