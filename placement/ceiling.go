package placement

import "slices"

// ceilingsMax limits [Replication].Ceilings.
const ceilingsMax = 8

// Ceiling is where an earlier primary said that its writes end. Replicas get their writes from the primary, so
// one that has more proves that the primary's data went back in time (docs/internals/rules.md#r12). It is
// immutable.
type Ceiling struct {
	Token Token    // of that primary
	At    Position // no copy is above it, except under a later token
	Nodes []NodeID // the members of that time whose seals have not confirmed this yet
}

func (c *Ceiling) exceededBy(node NodeID, p Position) bool {
	return p.Token <= c.Token && p.Compare(c.At) > 0 && slices.Contains(c.Nodes, node)
}

// Exceeded returns the ceiling that the sealed copy on node is above, or nil. Its position p may be nil.
func (r *Replication) Exceeded(node NodeID, p *Position) *Ceiling {
	for i := range r.Ceilings {
		if p != nil && r.Ceilings[i].exceededBy(node, *p) {
			return &r.Ceilings[i]
		}
	}
	return nil
}

// CeilingsAfter returns the ceilings after a grant with these seals, whose primary begins at from.
func (r *Replication) CeilingsAfter(seals []Seal, from Position) (open []Ceiling) {
	all := slices.Clone(r.Ceilings)
	if i := slices.IndexFunc(seals, func(s Seal) bool { return s.Node == r.Primary }); i >= 0 {
		all = append(all, r.ceilingOf(seals[i].Position, from))
	}
	for _, c := range all {
		c.Nodes = slices.DeleteFunc(slices.Clone(c.Nodes), func(node NodeID) bool {
			confirms := func(s Seal) bool { return s.Node == node && !c.exceededBy(node, s.Position) }
			return slices.ContainsFunc(seals, confirms)
		})
		if len(c.Nodes) > 0 {
			open = append(open, c)
		}
	}
	// An absent member stands still under the first token that it has missed, so the oldest ceilings matter as
	// much as the newest.
	if len(open) > ceilingsMax {
		open = slices.Delete(open, ceilingsMax/2, ceilingsMax/2+1)
	}
	return open
}

// ceilingOf returns the ceiling of the last primary, which has sealed at end.
func (r *Replication) ceilingOf(end, from Position) Ceiling {
	bounds := []Position{end, from}
	// A primary that was never promoted says nothing about earlier tokens. Its killed predecessor may have
	// unconfirmed writes beyond it.
	if r.From == nil || (end.Token == r.From.Token && end.Offset >= r.From.Offset) {
		bounds = append(bounds, Position{Token: r.Seal})
	}
	c := Ceiling{Token: r.Seal, At: slices.MaxFunc(bounds, Position.Compare)}
	for _, m := range r.Members {
		c.Nodes = append(c.Nodes, m.Node)
	}
	return c
}
