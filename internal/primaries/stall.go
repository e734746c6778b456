package primaries

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// stall is a primary that confirms no write, although its replicas are sound. It may reach the leader and
// not them, so it keeps its lease.
type stall struct {
	token   placement.Token
	offsets uint64         // the sum of the replicas' offsets
	since   placement.Time // when that last changed
}

// watchStall asks a primary to yield whose replicas have got nothing for a lease (docs/REPLICA-RULES.md#r5).
// Replicas that are only slow, as under a bulk load, would do no better under another primary.
func (x *pass) watchStall(c *placement.Chain, o *placement.Owner) {
	if o.Yielding != "" {
		return // the grant needs to know of a stall
	}
	next, offsets := x.rescuer(c, o)
	if next == "" {
		delete(x.planner.stalls, c.ID)
		return
	}
	s := x.planner.stalls[c.ID]
	if s.token != o.Token || s.offsets != offsets {
		s = stall{token: o.Token, offsets: offsets, since: x.Now}
		x.planner.stalls[c.ID] = s
	}
	if !x.before(max(s.since, x.Listening).Add(x.View.LeaseTTL())) {
		x.add("its writes do not reach its replicas", &fsm.HandOver{Chain: c.ID, To: next, Cause: placement.YieldImpaired})
	}
}

// rescuer returns the best successor of a primary that confirms no write, if enough replicas are sound to
// go on without it, and the sum of their offsets. They have its token, so they are in no first sync.
func (x *pass) rescuer(c *placement.Chain, o *placement.Owner) (best placement.NodeID, offsets uint64) {
	r := o.Replication
	if !x.isStarved(c, o) {
		return "", 0
	}
	sound, most := 0, uint64(0)
	for _, m := range r.Members {
		s := x.Standings.Of(c.ID, m.Node)
		if m.Node == o.Node || !x.canOwn(c, m.Node) || s.Position == nil || s.Position.Token != o.Token {
			continue
		}
		sound, offsets = sound+1, offsets+s.Position.Offset
		if x.View.MayOwn(c, m.Node).OK() && (best == "" || s.Position.Offset > most) {
			best, most = m.Node, s.Position.Offset
		}
	}
	if sound < r.SealsNeeded() || sound <= r.Acks {
		return "", 0
	}
	return best, offsets
}

// isStarved reports whether a primary serves, but has too few replicas at a small lag to confirm a write.
func (x *pass) isStarved(c *placement.Chain, o *placement.Owner) bool {
	s := x.Standings.Of(c.ID, o.Node)
	if !s.Fresh(x.Now) || s.Leads != o.Token || !s.Serving {
		return false
	}
	prompt := 0
	for _, l := range s.Lags {
		if l.Time <= placement.LagSmall {
			prompt++
		}
	}
	return prompt < o.Replication.Acks
}

// hasStalled reports whether the last primary of a vacant chain had stalled when its token ended.
func (p *Planner) hasStalled(o *placement.Owner) bool {
	return p.stalls[o.Chain].token == o.Replication.Seal
}

// forgetStalls drops the stalls that no longer matter in v.
func (p *Planner) forgetStalls(v *placement.View) {
	if p.stalls == nil {
		p.stalls = map[placement.ChainID]stall{}
	}
	for chain, s := range p.stalls {
		if r := v.Replication(chain); r == nil || s.token < r.Seal {
			delete(p.stalls, chain)
		}
	}
}
