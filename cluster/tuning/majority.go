package tuning

import (
	"cmp"
	"slices"
	"time"
)

// Harmless is the longest heartbeat that does not make the default lease of owners longer. What only a
// minority needs counts up to it.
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
// which stall now and then do not make it swing. Every voter keeps one, because a change of the heartbeat
// also changes the leader. The zero value is ready to use.
type Patience struct {
	high     bool          // the last heartbeat seen was above Harmless
	fell     time.Duration // when it last stopped being so; 0 = never
	relapses int
}

// Observe takes the committed heartbeat at a positive time of any monotonic clock, and returns how long one
// above Harmless stays.
func (p *Patience) Observe(now, committed time.Duration) time.Duration {
	switch high := committed > Harmless; {
	case high == p.high:
	case !high:
		p.fell = now
	case p.fell > 0 && now-p.fell < LowerAfter:
		p.relapses = min(p.relapses+1, 10)
	default:
		p.relapses = 0
	}
	p.high = committed > Harmless
	return min(LowerSoonAfter<<p.relapses, LowerAfter)
}
