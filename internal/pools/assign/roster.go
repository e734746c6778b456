package assign

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// While the first workers of a pool arrive, most vacant chains wait for the others.
const (
	arrivalPerChain = 100 * time.Microsecond // how long the next worker is waited for, within the next two
	arrivalMin      = 200 * time.Millisecond
	arrivalMax      = 3 * time.Second
	arrivals        = 25 // all are waited for this many times as long, up to fillMax
	fillMax         = 20 * time.Second
	workersExpected = 10_000 // meanwhile, a worker gets what it would keep among so many
)

// While workers come and go, balance waits: the chains of those that stop fill the new ones anyway.
const (
	settleMin      = time.Second // after the last change
	settleMax      = 10 * time.Second
	replaceWithin  = time.Minute // for so long after a worker has left, others are expected to
	replaceMin     = 3 * time.Second
	replacePaceMax = 30 * time.Second
	replaceMax     = time.Minute
)

// roster has the times at which the workers of a pool came and went.
type roster struct {
	lastJoin, lastLeave, lastChange placement.Time

	unheard   int            // workers that could not get chains yet
	filling   placement.Time // when a worker was added while none could get chains; Never = all have arrived
	unsettled placement.Time // first change since balance last had nothing to do; Never = none
	pace      time.Duration  // in a rolling update, the time from a join to the next stop; 0 = unknown
}

func (r *roster) joined(since, now placement.Time, first bool) {
	r.unheard++
	r.arrived(since, now, first)
}

// arrived notes a worker that has joined, or become ready. first says that no other takes chains.
func (r *roster) arrived(since, now placement.Time, first bool) {
	if first && r.filling == placement.Never {
		r.filling = now
	}
	r.lastJoin = max(r.lastJoin, since)
	r.change(now)
}

func (r *roster) left(heard bool, now placement.Time) {
	if !heard {
		r.unheard--
		return
	}
	switch {
	case !r.replacing(now):
		r.pace = 0
	case r.lastJoin > r.lastLeave:
		r.pace = now.Sub(r.lastJoin)
	}
	r.lastLeave = now
	r.change(now)
}

func (r *roster) change(now placement.Time) {
	if r.lastChange = now; r.unsettled == placement.Never {
		r.unsettled = now
	}
}

func (r *roster) replacing(now placement.Time) bool {
	return r.lastLeave != placement.Never && now.Sub(r.lastLeave) < replaceWithin
}

// arriving reports whether more of the first workers are expected: new ones, or, after a change of
// leader, the renewals of the present ones.
func (r *roster) arriving(chains int, ttl time.Duration, now placement.Time) bool {
	next := min(max(time.Duration(chains)*arrivalPerChain, arrivalMin), arrivalMax)
	expected := now.Sub(r.lastJoin) < next || r.unheard > 0 && now.Sub(max(r.filling, r.lastJoin)) < ttl/4
	return r.filling != placement.Never && expected && now.Sub(r.filling) < min(arrivals*next, fillMax)
}

// settling reports whether balance waits. absent says that a worker stops or is silent.
func (r *roster) settling(absent bool, now placement.Time) bool {
	quiet, longest := settleMin, settleMax
	if r.replacing(now) {
		quiet, longest = min(max(r.pace*3/2, replaceMin), replacePaceMax), replaceMax
	}
	return r.unsettled != placement.Never && now.Sub(r.unsettled) < longest && (absent || now.Sub(r.lastChange) < quiet)
}
