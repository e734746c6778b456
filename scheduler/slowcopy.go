package scheduler

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/pulls"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The source may be what is slow, so trying other targets must cost little: at most slowTriesMax in a row, which
// together take at most 1/slowTriesShare of the time that the copy still needs.
const (
	slowTriesMax   = 10
	slowTriesShare = 4
)

// tooSlow returns why the copy of an open move should be made on another node, or "" if it should go on
// (docs/internals/rules.md#s35).
func (p *pass) tooSlow(c *placement.Chain, m *placement.Move) string {
	if m.Phase != placement.MovePulling || m.Marked == placement.Never || c.Failures >= slowTriesMax ||
		p.view.LiveCount(c) == 0 || p.view.Freeze != nil || p.view.RepairPause != nil {
		return "" // the copy's speed is unknown, or it could not be restarted elsewhere
	}
	size, deadline := max(m.BytesTotal, p.view.SizeOf(c)), p.view.Config.MoveDeadline
	waited := p.Now.Sub(c.Holder(m.To).Since)
	seconds := p.secondsLeft(m, size, waited.Seconds())
	if waited < deadline || slowTriesShare*float64(c.Failures+1)*deadline.Seconds() > seconds {
		return ""
	}
	// The rates of nodes change without a revision, so those of the index may be old.
	faster := pulls.FasterNodes(p.View, m.To, size, seconds)
	if faster == nil || !p.mayRetarget(c, m) {
		return ""
	}
	without := c.Clone()
	without.Holders = slices.DeleteFunc(without.Holders, func(h placement.Holder) bool { return h.Node == m.To })
	without.Moves = slices.DeleteFunc(without.Moves, func(other placement.Move) bool { return other.ID == m.ID })
	query := targetQuery{cause: m.Cause, from: m.From, budgeted: true}
	i := slices.IndexFunc(faster, func(id placement.NodeID) bool { return p.admit(without, query, id).OK() })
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

// mayRetarget reports whether finishing a move soon matters more than keeping its target. An operator's move goes
// where it was sent. The rebalancer's move may take its time, unless a copy of the chain has to leave its node:
// that can only begin when this move has ended (docs/internals/rules.md#s7).
func (p *pass) mayRetarget(c *placement.Chain, m *placement.Move) bool {
	if m.Cause != placement.CauseBalance {
		return m.Cause != placement.CauseForced
	}
	drain, constraint := p.index.mustMove(c)
	return drain || constraint || p.goals != nil && slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		return h.Phase == placement.Ready && p.goals.Outranked(c.ID, h.Node, h.Node)
	})
}
