package primaries

import (
	"maps"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A primary that serves may stall for one lease, and a new one for more, because its replicas must
// first connect. The time doubles with each primary in a row that has stalled, so that in the end it
// outlasts a full sync whose adapter reports no progress.
const (
	newPrimaryLeases = 3
	doublingsMax     = 12
)

// stall is a chain whose primary confirms no write, although its replicas are sound. The primary may reach
// the leader and not them, so it keeps its lease.
type stall struct {
	token    placement.Token // of that primary; 0 = the present one has not stalled
	offsets  uint64          // the sum of the replicas' offsets and progress
	since    placement.Time  // when that last changed
	replaced int             // primaries that were asked to yield since one confirmed writes
}

// watchStall asks a primary to yield whose replicas get nothing (docs/internals/rules.md#r5). Replicas
// that are only slow, as under a bulk load, would do no better under another primary.
func (x *pass) watchStall(c *placement.Chain, o *placement.Owner) {
	primary := x.Standings.Of(c.ID, o.Node)
	if o.Yielding != "" || !primary.Fresh(x.Now) || primary.Leads != o.Token {
		return // the next grant needs to know of a stall
	}
	starved := primary.PromptReplicas() < o.Replication.Acks
	if !starved && primary.Serving {
		delete(x.planner.stalls, c.ID)
		return
	}
	s := x.planner.stalls[c.ID]
	defer func() { x.planner.stalls[c.ID] = s }()
	next, offsets := x.rescuer(c, o)
	if !starved || next == "" || primary.Vitals.Busy > 0 {
		s.token = 0
		return
	}
	if s.token != o.Token || s.offsets != offsets {
		s.token, s.offsets, s.since = o.Token, offsets, x.Now
	}
	wait := x.View.LeaseTTL() << min(s.replaced, doublingsMax)
	if !primary.Serving {
		wait *= newPrimaryLeases
	}
	if !x.before(max(s.since, x.Listening).Add(wait)) {
		s.replaced++
		x.add("its writes do not reach its replicas", &fsm.HandOver{Chain: c.ID, To: next, Cause: placement.YieldImpaired})
	}
}

// rescuer returns the best successor of a primary, if enough replicas are sound to go on without it, and
// the sum of their offsets and of the progress of all replicas.
func (x *pass) rescuer(c *placement.Chain, o *placement.Owner) (best placement.NodeID, offsets uint64) {
	r := o.Replication
	sound, most := 0, placement.Position{}
	for _, m := range r.Members {
		s := x.Standings.Of(c.ID, m.Node)
		if m.Node != o.Node && s != nil {
			offsets += s.Vitals.Progress
		}
		if m.Node == o.Node || !x.canOwn(c, m.Node) || s.Position == nil || s.Vitals.Busy > 0 {
			continue
		}
		sound, offsets = sound+1, offsets+s.Position.Offset
		if x.View.MayOwn(c, m.Node).OK() && !s.Vitals.Unwell() && (best == "" || s.Position.Compare(most) > 0) {
			best, most = m.Node, *s.Position
		}
	}
	if sound < r.SealsNeeded() || sound <= r.Acks {
		return "", 0
	}
	return best, offsets
}

// hasStalled reports whether the last primary of a vacant chain had stalled when its token ended.
func (p *Planner) hasStalled(o *placement.Owner) bool {
	return p.stalls[o.Chain].token == o.Replication.Seal
}

// forgetStalls drops the stalls of chains that v does not have.
func (p *Planner) forgetStalls(v *placement.View) {
	if p.stalls == nil {
		p.stalls = map[placement.ChainID]stall{}
	}
	maps.DeleteFunc(p.stalls, func(chain placement.ChainID, _ stall) bool { return v.Replication(chain) == nil })
}
