package leases

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/assign"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// process identifies a session by its secret.
type process struct {
	pool placement.PoolID
	hash placement.ProcessHash
}

// session is the lease of a worker (docs/internals/rules.md#w4).
type session struct {
	id      placement.Incarnation
	process process
	name    string
	pool    *pool

	renewed   placement.Time // arrival of the last renewal, or when this leader first saw the session
	confirmed placement.Time // arrival of the last one that was answered; Never = none was
	first     placement.Time // arrival of its first renewal with this leader
	timed     bool           // it has renewed again a whole wait after that
	pause     time.Duration  // that it usually makes between two requests
	waits     bool           // for changes, at least at times; else it is not known when its next request is due
	stopping  bool
	resumed   placement.Time // arrival of the last renewal before which it may have lost its lease
	restored  placement.Time // when it last began to get the chains back that it had to stop
	lapsed    placement.Time // when it last reported a new loss of its lease

	outdated      placement.Revision // that it names instead of the present one
	outdatedSince placement.Time     // Never = it names the present one
	unrenewed     bool               // it has done so for a whole lease

	missing bool // an outage has ended it

	crash *fsm.RecordCrash // precedes its expiry; nil = none does

	counts bool // for the brake: it has renewed, and does not stop
	among  int  // how many sessions counted at its last renewal; 0 = it has not renewed with this leader
}

// readSession follows a session, which may have ended.
func (s *steward) readSession(id placement.Incarnation) {
	w, x := s.view.Worker(id), s.sessions[id]
	if w == nil {
		if x != nil {
			s.index.Pool(x.pool.id).Remove(id, s.now)
			x.pool.losses.end(x)
			x.stop()
			x.pool.arrivals.Delete(id)
			x.pool.fresh.Delete(id)
			x.pool.expired.Delete(id)
			x.pool.reported.Delete(id)
			delete(s.sessions, id)
			if x.timed {
				s.lateness.timed--
			}
			if s.processes[x.process] == x {
				delete(s.processes, x.process)
			}
		}
		return
	}
	if x == nil {
		x = &session{id: id, process: process{w.Pool, w.Process}, name: w.Name, pool: s.pool(w.Pool), renewed: s.now}
		s.sessions[id], s.processes[x.process] = x, x
		x.pool.arrivals.Put(id, s.now)
		s.index.Pool(w.Pool).Add(w, s.now)
		s.noteJoin(x.pool, w)
	}
	s.index.Pool(w.Pool).Read(w, s.now)
	if c := w.Condition(placement.WorkerUnreachable); c != nil {
		x.pool.reported.Put(id, c.Since)
	} else {
		x.pool.reported.Delete(id)
	}
	if w.Stopping {
		x.stop()
		s.withhold(x)
	}
}

// count makes a session count for the brake, unless it stops.
func (x *session) count() {
	if !x.counts && !x.stopping {
		x.counts = true
		x.pool.brake.members++
	}
}

func (x *session) stop() {
	if x.stopping = true; x.counts {
		x.counts = false
		x.pool.brake.members--
	}
}

func (x *session) expired() bool { return x.pool.expired.Has(x.id) }

// withhold gives a session no chains until its next confirmed renewal.
func (s *steward) withhold(x *session) {
	x.pool.fresh.Delete(x.id)
	s.index.Pool(x.pool.id).Allow(x.id, false, s.now)
}

// renew records the arrival of a renewal that names a revision, unless the worker has named the same outdated
// one for a whole lease: then it does not hear the answers.
func (s *steward) renew(x *session, named placement.Revision) {
	switch {
	case named == s.view.Worker(x.id).Revision:
		x.outdatedSince = placement.Never
	case x.outdatedSince == placement.Never || named != x.outdated:
		x.outdated, x.outdatedSince = named, s.now
	}
	deafFor := s.now.Sub(max(x.outdatedSince, s.steady, s.lateness.behind)) // it abandons answers that are late
	x.unrenewed = x.outdatedSince != placement.Never && deafFor >= s.view.LeaseTTL()
	if x.unrenewed {
		s.withhold(x)
		return
	}
	if x.confirmed == placement.Never || s.now.Sub(x.confirmed) >= sessions.ValidFor(s.view.LeaseTTL()) {
		x.resumed = s.now
	}
	s.noteGap(x)
	x.count()
	x.renewed, x.among = s.now, x.pool.brake.members
	x.pool.arrivals.Put(x.id, s.now)
}

// confirm records that a renewal is being answered. It reports whether the worker can now get chains,
// and could not before.
func (s *steward) confirm(x *session, arrived placement.Time) bool {
	s.rate.add(s.now)
	if x.confirmed = max(x.confirmed, arrived); x.stopping || x.unrenewed || x.expired() {
		return false
	}
	x.pool.fresh.Put(x.id, x.confirmed)
	return s.index.Pool(x.pool.id).Allow(x.id, true, s.now)
}

// chooser returns what chooses among those workers of a pool that have renewed within half a lease.
func (s *steward) chooser(p *pool) *assign.Pool {
	for _, id := range p.fresh.UpTo(s.now.Add(-s.view.LeaseTTL()/2), p.fresh.Len()) {
		s.withhold(s.sessions[id])
	}
	chooser := s.index.Pool(p.id)
	if chooser.Place == nil {
		chooser.Place = s.placeIn(p)
	}
	return chooser
}

// leaseAgo returns the latest time from which on this leader has waited for longer than any lease. If it has
// not run steadily for so long, that is before all times.
func (s *steward) leaseAgo() placement.Time { return s.ago(s.view.LeaseMax) }

// ago is like leaseAgo for any duration.
func (s *steward) ago(d time.Duration) placement.Time {
	if s.now.Sub(s.steady) <= d {
		return placement.Never
	}
	return s.now.Add(-d - 1)
}
