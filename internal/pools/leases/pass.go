package leases

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/pace"
	"github.com/holdfast-cluster/holdfast/placement"
)

// PassEvery is the longest time between two passes, unless the state is [Idle].
const PassEvery = 100 * time.Millisecond

// What one pass does for one pool. It keeps entries short, so that renewals and other pools wait little.
const (
	passChainsMax   = 2048
	passSessionsMax = fsm.BatchOpsMax - 1
)

// Idle reports whether passes are needless in this state.
func Idle(v *fsm.View) bool { return v.Pools == nil && !v.PoolsHeld && !v.LeasesStretched }

// Pass returns what is due. It derives that from the state, so it repeats what an earlier pass could not
// commit. more says that the next pass should follow at once, even if this one has no operations.
func (s *steward) Pass() (r *Round, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	s.readMore()
	s.noteOverdue()
	r = &Round{actor: s.cfg.Actor}
	if s.view.PoolsHeld && s.began <= s.leaseAgo() { // docs/internals/rules.md#w6
		r.add("the leases from before have ended", &fsm.ResumePools{Lineage: s.view.Lineage})
	}
	s.stretch(r)
	s.takeBack(r)
	s.commitLoads(r)
	s.pools.Scan(func(_ placement.PoolID, p *pool) bool {
		s.commitLosses(r, p)
		// Choices need the state after the expiries and the verdicts.
		if !s.expire(r, p) && s.unread == nil && !s.judge(r, p) && s.now >= p.pause {
			s.choose(r, p)
		}
		return true
	})
	return r, s.unread != nil
}

// expire ends the sessions of a pool whose leases have run out, after the brake if they are many. From then on
// they are not renewed. It reports whether it has added operations.
func (s *steward) expire(r *Round, p *pool) bool {
	before, state := len(r.Ops), s.view.Pool(p.id)
	due := p.arrivals.UpTo(s.silentSince(), passSessionsMax)
	if braked := s.brake(r, p, state, len(due) > 0); braked && state.OnSilence == placement.SilenceContinue {
		due = nil // docs/internals/rules.md#w13
	}
	s.judgeCrashes(p, due)
	s.noteExpiries(p, due)
	for _, id := range due {
		x := s.sessions[id]
		p.brake.lose(x)
		s.withhold(x)
		p.arrivals.Delete(id)
		p.expired.Put(id, x.renewed)
	}
	chains := 0
	for _, id := range p.expired.UpTo(s.now, passSessionsMax) {
		if crash := s.sessions[id].crash; crash != nil {
			r.add("lease expired", crash)
		}
		r.add("lease expired", &fsm.ExpireLease{Incarnation: id})
		if chains += s.view.OwnedOn(placement.WorkerNode(p.id, id)).Len(); chains >= passChainsMax {
			break
		}
	}
	return len(r.Ops) > before
}

// choose grants the vacant chains of a pool, or else balances it, as far as the budget allows.
func (s *steward) choose(r *Round, p *pool) {
	spare := s.spare()
	if spare == 0 {
		return
	}
	spare = max(spare/s.pools.Len(), 1) // each pool gets its part
	r.pauses = append(r.pauses, make([]*placement.Time, len(r.Ops)-len(r.pauses))...)
	chooser, v := s.chooser(p), &s.view.View
	grants := chooser.Grants(v, s.now, min(spare, passChainsMax))
	why := "it owns least of the pool's workers"
	if v.Pool(p.id).Policy().Scored && s.scorer() != nil {
		why = "the scorer has chosen it"
	}
	addItems(r, why, grants,
		func(part []fsm.Grant) fsm.Body { return &fsm.GrantChains{Items: part} })
	for _, g := range grants {
		r.chosen = append(r.chosen, g.Chain)
	}
	s.lateness.budget.Spend(len(grants))
	if len(grants) == 0 {
		cost := pace.HandOverCost(s.late())
		for _, h := range chooser.HandOvers(v, s.now, min(1+spare/cost, fsm.BatchOpsMax)) {
			s.lateness.budget.Spend(cost)
			r.add(string(h.Cause), h)
			r.chosen = append(r.chosen, h.Chain)
		}
	}
	for len(r.pauses) < len(r.Ops) {
		r.pauses = append(r.pauses, &p.pause)
	}
}
