package scheduler

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/pulls"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits on restarting a slow copy on another target. If the source is the slow node, restarts are wasted. So there
// are at most retargetsMax in a row, and together they take at most 1/retargetTimeDivisor of the copy's remaining
// time.
const (
	retargetsMax        = 10
	retargetTimeDivisor = 4
)

// whyTooSlow returns why the copy of an open move should be made on another node, or "" if it should go on
// (docs/internals/rules.md#s35).
func (p *pass) whyTooSlow(c *placement.Chain, m *placement.Move) string {
	if m.Phase != placement.MovePulling || m.Marked == placement.Never || c.Failures >= retargetsMax ||
		p.view.LiveCount(c) == 0 || p.view.Freeze != nil || p.view.RepairPause != nil {
		return "" // the copy's speed is unknown, or it could not be restarted elsewhere
	}
	size, deadline := max(m.BytesTotal, p.view.SizeOf(c)), p.view.Config.MoveDeadline
	waited := p.Now.Sub(c.Holder(m.To).Since)
	seconds := p.secondsLeft(m, size, waited.Seconds())
	if waited < deadline || retargetTimeDivisor*float64(c.Failures+1)*deadline.Seconds() > seconds {
		return ""
	}
	// Read the nodes' copy rates from the input's view. Rates change without a new revision, so the index may be
	// stale.
	faster := pulls.FasterNodes(p.View, m.To, size, seconds)
	if faster == nil || !p.mayRetarget(c, m) {
		return ""
	}
	without := c.Clone()
	without.Holders = slices.DeleteFunc(without.Holders, func(h placement.Holder) bool { return h.Node == m.To })
	without.Moves = slices.DeleteFunc(without.Moves, func(other placement.Move) bool { return other.ID == m.ID })
	query := targetQuery{cause: m.Cause, from: m.From, alreadyBudgeted: true}
	i := slices.IndexFunc(faster, func(id placement.NodeID) bool { return p.checkTarget(without, query, id).OK() })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("node %s has copied %s of %s in %s; node %s should be much faster",
		m.To, units.FormatSize(m.BytesDone), units.FormatSize(size), units.FormatDurationRough(waited), faster[i])
}

// secondsLeft estimates how long the copy of a move still needs. A copy that is still queued is assumed to run at
// the node's recent rate, and to need at least as long as it has already waited.
func (p *pass) secondsLeft(m *placement.Move, size int64, waited float64) float64 {
	rate := p.View.Node(m.To).PullRate
	switch {
	case m.BytesDone > 0 && m.Rate > 0:
		return float64(size-m.BytesDone) / float64(m.Rate)
	case m.BytesDone > 0:
		return 0
	case rate > 0:
		return max(float64(size)/float64(rate), waited)
	}
	return waited
}

// mayRetarget reports whether a slow move may be restarted on another target. A forced move always keeps its
// target. A balance move is restarted only if some copy of the chain has to leave its node, because that copy must
// wait until the slow move ends (docs/internals/rules.md#s7).
func (p *pass) mayRetarget(c *placement.Chain, m *placement.Move) bool {
	if m.Cause != placement.CauseBalance {
		return m.Cause != placement.CauseForced
	}
	drain, constraint := p.index.mustMove(c)
	return drain || constraint || p.goals != nil && slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		return h.Phase == placement.Ready && p.goals.Outranked(c.ID, h.Node, h.Node)
	})
}
