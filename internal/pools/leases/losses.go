package leases

import (
	"reflect"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The losses of a pool are committed at most every lossesEvery, so that many workers cannot fill the log. What
// ends with time is found every lossesSweep.
const (
	lossesEvery = time.Second
	lossesSweep = 10 * time.Second
)

// losses is what the leader knows about the lost leases of a pool (docs/internals/rules.md#w22). The state has a
// summary, for the findings of all servers and for the next leader.
type losses struct {
	lapses   lapses
	absence  absence
	compared placement.Time // with the state
}

// inheritLosses continues with what the state says about a pool that is new to this leader.
func (s *steward) inheritLosses(p *pool) {
	var known placement.Losses
	if state := s.view.Pool(p.id); state != nil && state.Losses != nil {
		known = *state.Losses
	}
	p.losses.lapses.inherit(s.view, known.Lapses)
	p.losses.absence = absence{count: known.Missing, names: slices.Clone(known.MissingNames), since: known.MissingSince}
}

// noteJoin notes a session that is new to this leader.
func (s *steward) noteJoin(p *pool, w *placement.Worker) {
	a := &p.losses.absence
	restart := w.Name != "" && s.index.Pool(p.id).Named(w.Name) > 1
	switch {
	case placement.Revision(w.ID) > s.inherited:
		p.losses.lapses.join(w)
		a.join(w, restart)
	case restart && s.now.Sub(w.Since) <= s.view.LeaseMax: // the earlier leader could not end the older session yet
		a.spare = append(a.spare, newcomer{w.ID, w.Name, w.Since, restart})
	}
}

// noteExpiries notes the sessions that are about to expire. An outage has ended those that no server could renew,
// and those that fell silent with many others: the leader cannot see the network between them and the servers.
func (s *steward) noteExpiries(p *pool, due []placement.Incarnation) {
	if len(due) == 0 {
		return
	}
	silent, among := s.silentWith(p, s.sessions[due[0]])
	many := silent > 1 && 100*silent >= brakePercent*among
	for _, id := range due {
		x := s.sessions[id]
		if x.stopping {
			continue
		}
		unserved := x.renewed <= max(s.began, s.steady)
		p.losses.lapses.expire(s.view.Worker(id), unserved || s.wasBehind(x.renewed), s.now)
		braked := x.renewed.Add(placement.BrakeTime) <= p.brake.until // the brake has kept it since many fell silent
		x.missing = x.counts && (unserved || many || braked)
		if x.missing {
			p.losses.absence.lose(x, x.name, s.now)
		}
	}
}

// end notes that the state no longer has a session.
func (l *losses) end(x *session) {
	if !x.missing {
		l.absence.leave(x.id, x.name)
	}
	if !x.expired() || x.stopping {
		l.lapses.stop(x.id)
	}
}

// commitLosses brings the summary in the state up to date.
func (s *steward) commitLosses(r *Round, p *pool) {
	l, pause := &p.losses, lossesSweep
	if l.lapses.changed || l.absence.changed {
		pause = lossesEvery
	}
	if s.now.Sub(l.compared) < pause {
		return
	}
	l.lapses.forget(s.now)
	l.absence.forget(s.now.Add(-placement.BrakeTime-(1+graceLeases)*s.view.LeaseMax), s.now) // the latest expiry
	l.compared = s.now
	l.lapses.changed = false
	l.absence.changed = false

	state, summary := s.view.Pool(p.id), l.summary(s.now)
	if s.view.FeatureLevel >= feature.Steady && !state.Deleted && !reflect.DeepEqual(summary, state.Losses) {
		r.add("", fsm.NewSetLosses(p.id, summary))
	}
}

// summary returns what the state should have, or nil.
func (l *losses) summary(now placement.Time) *placement.Losses {
	repeated := l.lapses.repeated(now)
	if len(repeated) == 0 && l.absence.count == 0 {
		return nil
	}
	return &placement.Losses{
		Lapsing: len(repeated), Lapses: repeated[:min(len(repeated), limits.LostWorkers)],
		Missing: l.absence.count, MissingSince: l.absence.since,
		MissingNames: append([]string(nil), l.absence.names...), // nil if it is empty, as in the state
	}
}
