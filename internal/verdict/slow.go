package verdict

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
)

// When a disk or a link is slow (docs/internals/rules.md#s33). It must exceed both its floor and slowFactor
// times what is usual in the cluster, so that nobody is blamed for what all have.
const (
	slowFactor   = 5
	diskFloor    = 60 * time.Millisecond  // a check has two syncs
	linkFloor    = 150 * time.Millisecond // TCP repeats a lost packet after 200 ms
	tripsKept    = 10
	slowTrips    = 3 // of tripsKept
	ownSlowTrips = 2 // on most of the leader's links
	// waitsPerReading is how often a disk check or an echo may have to wait for a processor.
	waitsPerReading = 5
)

// usual returns the lower median, or 0 if there are no times.
func usual(times []time.Duration) time.Duration {
	if len(times) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(times))[(len(times)-1)/2]
}

// whySlowDisk returns why a disk is slow, or "". It compares its best recent check with the worst of a
// usual node, because disks that share a busy device stall at different moments.
func whySlowDisk(own rpc.DiskTimes, others time.Duration) string {
	switch {
	case own.Least <= max(diskFloor, slowFactor*others):
		return ""
	case own.Least > ProbeTimeout:
		return fmt.Sprintf("a synced write takes more than %v; on the other nodes, %v", ProbeTimeout, rounded(others))
	}
	return fmt.Sprintf("a synced write takes %v; on the other nodes, %v", rounded(own.Least), rounded(others))
}

// trips are the times of the last echoes over one link, oldest first. One that got no answer took
// EchoTimeout.
type trips []time.Duration

func (l *trips) add(took time.Duration) {
	*l = append((*l)[max(len(*l)-tripsKept+1, 0):], min(took, EchoTimeout))
}

// forgetUnanswered drops the echoes without an answer. They say nothing of a node that is down.
func (l *trips) forgetUnanswered() {
	*l = slices.DeleteFunc(*l, func(took time.Duration) bool { return took == EchoTimeout })
}

// above returns how many echoes took longer than limit.
func (l trips) above(limit time.Duration) (count int) {
	for _, took := range l {
		if took > limit {
			count++
		}
	}
	return count
}

// limit returns the time above which a round trip is slow. others is the worst of a usual link. Between
// zones, a steady delay of up to linkFloor is distance, and does not count.
func (l trips) limit(others time.Duration, otherZone bool) time.Duration {
	limit := linkFloor
	if otherZone && len(l) > 0 {
		limit += min(slices.Min(l), linkFloor)
	}
	return max(limit, slowFactor*others)
}

// whySlow returns why a link is slow, or "".
func (l trips) whySlow(others time.Duration, otherZone bool) string {
	limit := l.limit(others, otherZone)
	switch slow := l.above(limit); {
	case slow < slowTrips:
		return ""
	case l.above(EchoTimeout-1) == slow && l[len(l)-1] == EchoTimeout && l[len(l)-2] == EchoTimeout:
		return fmt.Sprintf("small messages get through, but those of %d bytes do not; check the MTU", rpc.EchoPadding)
	default:
		return fmt.Sprintf("%d of %d round trips took more than %v; between the other nodes, %v",
			slow, len(l), rounded(limit), rounded(others))
	}
}

func rounded(d time.Duration) time.Duration {
	if d < 10*time.Millisecond {
		return d.Round(100 * time.Microsecond)
	}
	return d.Round(time.Millisecond)
}
