package fsm

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// expire removes what has expired: remembered answers, a freeze, a repair pause, queued
// forced moves, tombstones, and drain deadlines.
func (s *state) expire() {
	s.expireRequests()
	if s.freeze != nil && s.freeze.Until != placement.Never && s.now >= s.freeze.Until {
		s.freeze = nil
		s.bumpConfigGen()
	}
	if s.repairPause != nil && s.now >= s.repairPause.Until {
		s.repairPause = nil
		s.bumpConfigGen()
	}
	late := func(f placement.Forced) bool { return s.now >= f.Expires }
	if slices.ContainsFunc(s.forcedMoves, late) {
		s.forcedMoves = slices.DeleteFunc(slices.Clone(s.forcedMoves), late)
		s.nextRevision()
	}
	if second := s.now / placement.Time(time.Second); second != s.lastSweep {
		s.noteOverdueAnswers(s.lastSweep, second)
		s.lastSweep = second
		s.sweepExpired()
	}
}

// sweepExpired removes expired versions and tombstones, and ends overdue drains, quarantines and
// maintenance. It runs at most once per second of cluster time.
func (s *state) sweepExpired() {
	s.expireVersions()
	s.sweepUnsaved()
	for {
		at, id, ok := s.tombstoneExpiries.Min()
		if !ok {
			break
		}
		if tomb, _ := s.tombstones.Get(id); s.now < tomb.Expires {
			break
		}
		s.tombstoneExpiries.Delete(at)
		s.tombstones.Delete(id)
	}
	var late []*placement.Node
	s.nodes.Scan(func(_ placement.NodeID, n *placement.Node) bool {
		if n.Eligibility == placement.Draining && n.DrainDeadline != placement.Never && s.now >= n.DrainDeadline {
			late = append(late, n)
		}
		return true
	})
	for _, old := range late {
		n := *old
		n.Eligibility, n.DrainDeadline = placement.DrainFailed, placement.Never
		s.putNode(&n)
	}
	for _, old := range s.recoveredNodes() {
		n := *old
		n.Eligibility, n.Falls = placement.Eligible, nil
		s.putNode(&n)
	}
	var over []placement.NodeID
	s.nodes.Scan(func(id placement.NodeID, n *placement.Node) bool {
		if s.isMaintenanceOver(n) {
			over = append(over, id)
		}
		return true
	})
	for _, id := range over {
		s.finishMaintenance(s.node(id))
	}
}
