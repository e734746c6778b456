package leases

import (
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/pools/pace"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// How the leader judges lateness (docs/internals/rules.md#w20).
const (
	// gapNoise is by how much the batches of a server shorten the time between two renewals. A shorter one
	// follows a change, and says nothing.
	gapNoise = 150 * time.Millisecond
	// pauseLearning is over about how many renewals the leader learns the pause of a worker.
	pauseLearning = 10
	// manyRenewals is from how many a second, of as many workers, more workers are refused.
	manyRenewals = 200
	// untriedRenewals is how many renewals a second may be added before their effect is known.
	untriedRenewals = 400
	// graceLeases is for how many more leases a silent worker keeps its session while the servers are behind.
	graceLeases = 2
	// The servers are at their limit if the mean over latelyMemory is not on time. A short peak counts as
	// latelyMax. They count as strained for strainedFor after that.
	strainedFor  = 30 * time.Second
	latelyMemory = 5 * time.Second
	latelyMax    = 250 * time.Millisecond
	// peak is a lateness that stretches leases at once. The servers may be behind a second later.
	peak = 300 * time.Millisecond
)

// lateness is what the leader knows about how late renewals are.
type lateness struct {
	// gaps has the times between a worker's renewals, and so all that happens before a server has read one.
	// delays has what the servers say of the way from there to the answer.
	gaps, delays pace.Meter
	overdue      time.Duration // half of a large pool has not renewed for so long beyond its wait
	lately       pace.Meter    // the mean of both over a longer time
	budget       pace.Budget
	timed        int // sessions that have renewed for so long that lateness would show

	strained placement.Time // when they were last at their limit; Never = not in this term
	pressed  placement.Time // the same for when they last had no reserve
	behind   placement.Time // when the servers were last behind; Never = not in this term
	deferred placement.Time // when a worker last had to wait for the chains that it had to stop
}

// noteGap records how late the renewal of a session is. A worker is not late by the pause that it usually makes.
func (s *steward) noteGap(x *session) {
	gap, due := s.now.Sub(x.renewed), sessions.RenewEvery(s.view)
	if x.among == 0 {
		x.first = s.now
		return
	}
	if !x.timed && s.now.Sub(x.first) >= due-gapNoise {
		x.timed = true
		s.lateness.timed++
	}
	if !x.waits || gap < due-gapNoise {
		return
	}
	late := gap - due - x.pause
	l, now := &s.lateness, time.Duration(s.now)
	l.gaps.Add(now, min(late, 2*pace.Behind(s.view.LeaseTTL())), 1)
	if late < 0 || l.delays.Get(now) < pace.OnTime/2 { // else the servers may be the cause
		x.pause = max(x.pause+late/pauseLearning, 0)
	}
}

// noteDelay records what a server says with a batch. Its renewals must have been noted.
func (s *steward) noteDelay(b *sessions.Batch) {
	l, now, count := &s.lateness, time.Duration(s.now), len(b.Syncs)+len(b.Uses)
	l.delays.Add(now, b.Delay, count)
	late := s.measured()
	l.lately.Memory = latelyMemory
	l.lately.Add(now, min(late, latelyMax), count)
	if s.atLimit() {
		l.strained = s.now
	}
	if s.atLimit() || s.many() && (b.Busy || late >= peak) {
		l.pressed = s.now
	}
	if late >= pace.Behind(s.view.LeaseTTL()) {
		l.behind = s.now
	}
}

// noteOverdue looks for renewals that have not even arrived. If all are held up, nothing else shows that.
func (s *steward) noteOverdue() {
	s.lateness.overdue = 0
	s.pools.Scan(func(_ placement.PoolID, p *pool) bool {
		if !s.areMany(p.arrivals.Len()) {
			return true
		}
		if x := s.sessions[p.arrivals.Median()]; x.waits {
			due := sessions.RenewEvery(s.view) + x.pause + gapNoise
			s.lateness.overdue = max(s.lateness.overdue, s.now.Sub(x.renewed)-due)
		}
		return true
	})
}

// measured returns how late the recent renewals were. The gaps of a few workers say more about these than about
// the servers.
func (s *steward) measured() time.Duration {
	now := time.Duration(s.now)
	if !s.many() {
		return s.lateness.delays.Get(now)
	}
	return max(s.lateness.gaps.Get(now), s.lateness.delays.Get(now))
}

// late returns how late renewals are at present.
func (s *steward) late() time.Duration { return max(s.measured(), s.lateness.overdue) }

// untried reports whether so many workers are new to this leader that it cannot tell yet whether the servers carry
// them: more than 1/share of the others.
func (s *steward) untried(share int) bool {
	fresh := len(s.sessions) - s.lateness.timed
	return s.many() && s.renewals(fresh) >= untriedRenewals && fresh > s.lateness.timed/share
}

// budget returns how many chains may change their owners now.
func (s *steward) budget() int {
	late := s.late()
	if late <= pace.OnTime && !s.many() {
		return math.MaxInt
	}
	if s.untried(1) {
		late = pace.Behind(s.view.LeaseTTL())
	}
	return s.lateness.budget.Left(time.Duration(s.now), late)
}

// restoring reports whether earlier owners wait for their chains. They go before all others.
func (s *steward) restoring() bool {
	l := &s.lateness
	return l.deferred != placement.Never && s.now.Sub(l.deferred) < s.view.Config.LeaseTTL/2
}

// spare returns how many chains may get new owners now. Servers that are behind grant nothing, because the new
// owners would lose it again.
func (s *steward) spare() int {
	if s.restoring() || (s.many() && s.wasBehind(s.now.Add(-s.view.Config.LeaseTTL/2))) {
		return 0
	}
	return s.budget()
}

// renewals returns how often a second so many workers renew.
func (s *steward) renewals(workers int) float64 {
	return float64(workers) / sessions.RenewEvery(s.view).Seconds()
}

// areMany reports whether the renewals of so many workers can make the servers late.
func (s *steward) areMany(workers int) bool {
	return workers >= manyRenewals && s.renewals(workers) >= manyRenewals
}

func (s *steward) many() bool { return s.areMany(len(s.sessions)) }

// atLimit reports whether many workers have been late for some seconds.
func (s *steward) atLimit() bool {
	return s.many() && s.lateness.lately.Get(time.Duration(s.now)) > pace.OnTime
}

// strained reports whether the servers have lately been at their limit.
func (s *steward) strained() bool {
	l := &s.lateness
	return l.strained != placement.Never && s.now.Sub(l.strained) < strainedFor && s.many()
}

// stretch makes leases longer while the servers have no reserve, because any further trouble would make renewals
// too late. A new leader cannot tell at once that this is over.
func (s *steward) stretch(r *Round) {
	pressed := s.lateness.pressed != placement.Never && s.now.Sub(s.lateness.pressed) < strainedFor
	switch {
	case s.view.FeatureLevel < feature.Stretch || pressed == s.view.LeasesStretched:
	case pressed:
		r.add("the servers have no time to spare", &fsm.StretchLeases{On: true})
	case s.now.Sub(s.began) >= strainedFor:
		r.add("the servers have time to spare again", &fsm.StretchLeases{})
	}
}

// backlog returns what the servers need to know to admit workers and clients.
func (s *steward) backlog() sessions.Backlog {
	late := s.late()
	full := s.many() && (late >= pace.JoinsStop || s.atLimit() || s.restoring())
	return sessions.Backlog{Late: late, Full: full || s.untried(2)}
}

// wasBehind reports whether the servers have been behind since a time.
func (s *steward) wasBehind(since placement.Time) bool {
	return s.lateness.behind != placement.Never && s.lateness.behind >= since
}

// silentSince returns the latest renewal with which a session expires now.
func (s *steward) silentSince() placement.Time {
	if s.wasBehind(s.now.Add(-s.view.LeaseMax)) {
		return s.ago((1 + graceLeases) * s.view.LeaseMax)
	}
	return s.leaseAgo()
}

// mustWait reports whether a worker that asks for the chains it had to stop must repeat that later. One that
// has got some of them back never has to, because it would lose those again. So the first counts for all.
func (s *steward) mustWait(x *session, asked *sessions.Sync) bool {
	if len(asked.Lapsed)+len(asked.Released) == 0 {
		return false
	}
	owned := s.view.ChainsOf(s.view.Worker(x.id))
	var first *placement.Owner
	switch {
	case x.stopping:
	case len(asked.Lapsed) > 0:
		first = holds(s.view, x.id, asked.Lapsed[0].Chain, asked.Lapsed[0].Token)
	case x.resumed == s.now && len(asked.Released) >= owned: // it gives no reasons
		first = holds(s.view, x.id, asked.Released[0].Chain, asked.Released[0].Token)
	}
	if first == nil || first.Yielding != "" || first.Since < x.restored {
		return false
	}
	if s.budget() == 0 {
		return true
	}
	x.restored = s.now
	s.lateness.budget.Spend(owned)
	return false
}
