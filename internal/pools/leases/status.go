package leases

import (
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/pools/pace"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// rateSeconds is over how many whole seconds renewals are averaged.
const rateSeconds = 10

// rate counts renewals by the second.
type rate struct {
	first   int64 // second of the first one
	seconds [rateSeconds + 1]struct{ second, count int64 }
}

func secondOf(t placement.Time) int64 { return int64(t) / int64(time.Second) }

func (r *rate) add(now placement.Time) {
	second := secondOf(now)
	if r.first == 0 {
		r.first = second
	}
	slot := &r.seconds[second%int64(len(r.seconds))]
	if slot.second != second {
		slot.second, slot.count = second, 0
	}
	slot.count++
}

func (r *rate) perSecond(now placement.Time) float64 {
	sum, second := int64(0), secondOf(now)
	for _, slot := range r.seconds {
		if slot.second < second && slot.second >= second-rateSeconds {
			sum += slot.count
		}
	}
	return float64(sum) / float64(min(max(second-r.first, 1), rateSeconds))
}

// Status returns what only the leader knows about all workers.
func (s *steward) Status() sessions.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	status := sessions.Status{RenewalsPerSecond: s.rate.perSecond(s.now), Sessions: len(s.sessions)}
	if s.strained() {
		status.Late = max(s.late(), s.lateness.lately.Get(time.Duration(s.now)), pace.OnTime)
	}
	s.pools.Scan(func(_ placement.PoolID, p *pool) bool {
		s.chooser(p)
		status.Ready += p.fresh.Len()
		return true
	})
	return status
}

// Renewed returns how long ago a session's last renewal arrived. ok is false if this leader has confirmed none.
func (s *steward) Renewed(id placement.Incarnation) (ago time.Duration, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	if x := s.sessions[id]; x != nil && x.confirmed != placement.Never {
		return s.now.Sub(x.confirmed), true
	}
	return 0, false
}

// Why returns why a chain of a pool is vacant, or why it stays with its owner. For other chains, it returns "".
func (s *steward) Why(id placement.ChainID) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	o := s.view.Owner(id)
	switch {
	case o == nil || o.Pool == "":
		return ""
	case s.unread != nil:
		return "a new leader is reading the chains of the pools"
	}
	left := func(since placement.Time, limit time.Duration) time.Duration {
		return max(since.Add(limit).Sub(s.now).Round(time.Second), time.Second)
	}
	if since, ok := s.yields.asked.Get(id); ok {
		return fmt.Sprintf("its owner must yield it (%s), and has %v left", o.Yielding,
			left(since, s.view.HandoverTimeout(o.Pool)))
	}
	if since, ok := s.yields.revoked.Get(id); ok {
		return fmt.Sprintf("its owner has not yielded in time; it is free at its release, or in %v", left(since, s.view.LeaseMax))
	}
	if o.Vacant() && (s.restoring() || s.atLimit()) {
		return "the servers are behind with renewals, so chains get their owners slowly"
	}
	return s.chooser(s.pool(o.Pool)).Why(&s.view.View, o, s.now)
}
