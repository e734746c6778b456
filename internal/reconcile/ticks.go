package reconcile

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A tick is an empty log entry that commits the cluster time.
const (
	tickEvery         = time.Second
	cooldownTickEvery = 3 * time.Second
	slowTickEvery     = time.Minute     // while only tombstones wait
	tickDoubles       = 8 * time.Second // from this long after the last change, ticks become rarer
)

// ticking tracks when cluster time was committed.
type ticking struct {
	committed placement.Time     // when the leader's last entry was
	revision  placement.Revision // last seen revision of the state
	changed   placement.Time     // when the revision last changed
	cooldowns cooldownWatch
}

// tick proposes an empty entry if one is due, or to learn the outcome of earlier proposals.
func (l *Leader) tick(view *fsm.View, now placement.Time) *Proposal {
	if l.Leases.HasUndecided() || l.ticking.tickDue(view, now) {
		return new(Proposal)
	}
	return nil
}

// tickDue reports whether cluster time must be committed now. A deadline, such as the end of
// a freeze, takes effect through a log entry, so while there is one, a tick is committed
// every second. Other timers only need to survive a restart of all nodes, which forget the
// leader's clock (docs/internals/rules.md#s13). A cooldown then loses cooldownTickEvery. For
// the rest, a tick each time their age has doubled loses at most half of it. If nothing waits
// for time, nothing is committed.
func (t *ticking) tickDue(view *fsm.View, now placement.Time) bool {
	if view.Revision != t.revision {
		t.revision = view.Revision
		t.changed = now
	}
	versionsKept, versionsDue := view.VersionsExpire(now)
	age := now.Sub(t.committed)
	doubled := t.committed.Sub(t.changed)
	switch {
	case hasDeadline(view) || versionsDue || scoresExpired(view, now):
		return age >= tickEvery
	case timerRunning(view, now) && doubled < tickDoubles: // the leader may not live for longer
		return age >= tickEvery
	case age >= cooldownTickEvery && t.cooldowns.running(view):
		return true
	case timerRunning(view, now):
		return age >= doubled
	default:
		return (versionsKept || view.TombstoneCount() > 0) && age >= max(slowTickEvery, doubled)
	}
}

// hasDeadline reports whether something ends at a certain cluster time.
func hasDeadline(view *fsm.View) bool {
	if view.Freeze != nil && view.Freeze.Until != placement.Never || view.RepairPause != nil || len(view.Forced) > 0 {
		return true
	}
	ends := false
	if view.Pools != nil {
		view.Pools.Ascend("", func(_ placement.PoolID, p *placement.Pool) bool {
			ends = p.Brake.Engaged(view.Now)
			return !ends
		})
	}
	if ends {
		return true
	}
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		ends = n.DrainDeadline != placement.Never || n.Eligibility == placement.NodeQuarantined || n.Absent()
		return !ends
	})
	return ends
}

// scoresExpired reports whether a table of scores has expired since the committed time. Without a tick, it
// would count again after a restart of all nodes.
func scoresExpired(view *fsm.View, now placement.Time) bool {
	for _, t := range view.Scores {
		if view.Now < t.Expires && t.Expires <= now {
			return true
		}
	}
	return false
}

// timerRunning reports whether a chain or a node waits for time to pass.
func timerRunning(view *fsm.View, now placement.Time) bool {
	if now < view.TimersUntil() {
		return true
	}
	waits := false
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		u := view.Usage(id)
		waits = n.State != placement.NodeAlive && n.State != placement.NodeLeft || u.Unconfirmed+u.Pulling > 0 || n.Slow()
		return !waits
	})
	return waits
}

// cooldownWatch finds out whether a chain is in cooldown. View.TimersUntil is only an upper bound: it
// outlasts a deleted chain and a shortened cooldown.
type cooldownWatch struct {
	longest  placement.ChainID  // whose cooldown ended last in the last search
	searched placement.Revision // of the state then
}

// running reports whether a cooldown has not ended by the committed time.
func (w *cooldownWatch) running(view *fsm.View) bool {
	if view.Now >= view.TimersUntil() {
		return false
	}
	ends := func(c *placement.Chain) placement.Time {
		return max(view.CoolingUntil(c), view.ConstraintCoolingUntil(c))
	}
	if c := view.Chain(w.longest); c != nil && view.Now < ends(c) {
		return true
	}
	if w.searched == view.Revision {
		return false
	}
	w.searched = view.Revision
	last := view.Now
	view.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if end := ends(c); end > last {
			last = end
			w.longest = id
		}
		return true
	})
	return last > view.Now
}
