package reconcile

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Intervals between ticks. A tick is an empty log entry that commits the cluster time.
const (
	tickEvery         = time.Second
	cooldownTickEvery = 3 * time.Second
	slowTickEvery     = time.Minute     // while only tombstones or kept versions wait to expire
	tickBackoffAfter  = 8 * time.Second // ticks become rarer once the state has been unchanged for this long
)

// tickState is what the leader remembers to decide when the next tick is due.
type tickState struct {
	committedAt placement.Time     // when a round last committed an entry
	revision    placement.Revision // last seen revision of the state
	changedAt   placement.Time     // when the revision last changed
	cooldowns   cooldownWatch
}

// tick proposes an empty entry if one is due, or to learn the outcome of earlier proposals.
func (l *Leader) tick(view *fsm.View, now placement.Time) *Proposal {
	if l.Leases.HasUndecided() || l.tickState.tickDue(view, now) {
		return new(Proposal)
	}
	return nil
}

// tickDue reports whether the leader must commit the cluster time now. If nothing waits for time to pass, an idle
// cluster writes nothing. There are two reasons for a tick.
//
// A deadline, such as the end of a freeze, takes effect only when an entry with a later time is applied. So while
// there is a deadline, a tick is due every second.
//
// Other timers need ticks only to survive a restart of all nodes, after which cluster time continues from the last
// entry (docs/internals/rules.md#s13). Without ticks, a restart 50 minutes into a cooldown of an hour would start
// the whole hour again. With ticks, a cooldown loses about cooldownTickEvery of its progress. For backoffs and
// the like, a tick is due whenever the time since the last change of the state has doubled, so they lose at most
// half of their progress.
func (t *tickState) tickDue(view *fsm.View, now placement.Time) bool {
	if view.Revision != t.revision {
		t.revision = view.Revision
		t.changedAt = now
	}
	versionsKept, versionsDue := view.VersionsExpire(now)
	age := now.Sub(t.committedAt)
	unchangedFor := t.committedAt.Sub(t.changedAt)
	switch {
	case hasDeadline(view) || versionsDue || scoresExpired(view, now):
		return age >= tickEvery
	case timerRunning(view, now) && unchangedFor < tickBackoffAfter: // tick often at first: the term may be short
		return age >= tickEvery
	case age >= cooldownTickEvery && t.cooldowns.isRunning(view):
		return true
	case timerRunning(view, now):
		return age >= unchangedFor
	default:
		return (versionsKept || view.TombstoneCount() > 0) && age >= max(slowTickEvery, unchangedFor)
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

// scoresExpired reports whether a table of pushed scores has expired since the last committed time. Without a
// tick, the table would be valid again after a restart of all nodes.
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
	lastToEnd        placement.ChainID  // the chain whose cooldown ends last, as of the last search
	searchedRevision placement.Revision // revision of the state at the last search
}

// isRunning reports whether any chain is in cooldown at the last committed time.
func (w *cooldownWatch) isRunning(view *fsm.View) bool {
	if view.Now >= view.TimersUntil() {
		return false
	}
	ends := func(c *placement.Chain) placement.Time {
		return max(view.CoolingUntil(c), view.ConstraintCoolingUntil(c))
	}
	if c := view.Chain(w.lastToEnd); c != nil && view.Now < ends(c) {
		return true
	}
	if w.searchedRevision == view.Revision {
		return false
	}
	w.searchedRevision = view.Revision
	last := view.Now
	view.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if end := ends(c); end > last {
			last = end
			w.lastToEnd = id
		}
		return true
	})
	return last > view.Now
}
