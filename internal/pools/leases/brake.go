package leases

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When the brake engages (docs/internals/rules.md#w12).
const (
	brakeWorkersMin = 10
	brakePercent    = 40
)

// brake is what the leader needs to know to engage the brake of a pool.
type brake struct {
	members   int            // sessions that count
	inherited int            // how many there were when this leader first saw the pool
	lost      []loss         // those of them that have expired lately, oldest first
	until     placement.Time // end of the last brake; Never = this leader has seen none
	wanted    *fsm.SetBrake  // that the state does not show yet
	why       string
}

// loss is a session that has fallen silent.
type loss struct {
	renewed placement.Time
	among   int // see session
}

// lose notes that a session expires.
func (b *brake) lose(x *session) {
	if x.counts {
		b.lost = append(b.lost, loss{x.renewed, x.among})
	}
}

// brake engages or releases the brake of a pool, and reports whether it is engaged. It judges only when a lease
// has run out. Silence that ends earlier, as after a change of leader or the restart of a server, frees no chain.
func (s *steward) brake(r *Round, p *pool, state *placement.Pool, expiring bool) bool {
	b := &p.brake
	// A session expires a lease after it fell silent, and is then compared with those of the minute before.
	for len(b.lost) > 0 && s.now.Sub(b.lost[0].renewed) > placement.BrakeTime+s.view.LeaseMax {
		b.lost = b.lost[1:]
	}
	b.until = max(b.until, state.Brake.Until)
	switch {
	case state.Deleted:
		b.wanted = nil
		return false
	case state.Brake.Engaged(s.now):
		b.wanted = nil
		return true
	case expiring && b.wanted == nil:
		if silent, of := s.silent(p); of >= brakeWorkersMin && 100*silent >= brakePercent*of {
			limit := max(2*s.view.MembersOf(p.id).Chains.Len()/of, 1)
			b.wanted = &fsm.SetBrake{Pool: p.id, For: placement.BrakeTime, ChainsMax: limit}
			b.why = fmt.Sprintf("%d of %d workers have fallen silent", silent, of)
		}
	}
	switch {
	case b.wanted != nil:
		r.add(b.why, b.wanted)
	case state.Brake.Until != placement.Never: // followers know the time only from entries
		r.add("its minute is over", &fsm.SetBrake{Pool: p.id})
	}
	return b.wanted != nil
}

// silent returns how many workers of a pool have fallen silent lately, and how many it had before. Those that
// have not expired yet count too: by the time they have, the others would own the chains of the first.
func (s *steward) silent(p *pool) (silent, of int) {
	b := &p.brake
	losses := slices.Clone(b.lost)
	for _, id := range p.arrivals.UpTo(s.now.Add(-s.view.LeaseTTL()/2), p.arrivals.Len()) {
		if x := s.sessions[id]; x.counts {
			losses = append(losses, loss{x.renewed, x.among})
		}
	}
	for _, l := range losses {
		switch {
		case l.among > 0 && l.renewed > b.until.Add(-placement.BrakeTime):
			silent, of = silent+1, max(of, l.among)
		case l.among == 0 && l.renewed >= b.until:
			silent, of = silent+1, max(of, b.inherited)
		} // the last brake has answered for the others
	}
	return silent, of
}
