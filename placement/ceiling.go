package placement

import "slices"

// ceilingsMax limits [Replication].Ceilings.
const ceilingsMax = 8

// Ceiling is the position at which a former primary of a database reported that its writes end
// (docs/internals/rules.md#r12). It is immutable.
//
// Replicas get their writes from the primary, so a replica above the ceiling proves that the primary has lost
// data. Suppose that primary A and replica B are at offset 100. While B is down, A's volume is restored from a
// snapshot at offset 60, and A becomes the primary again. Without a ceiling at 60, B would return, copy A, and
// silently lose 40 confirmed writes.
type Ceiling struct {
	Token Token    // the fencing token of the former primary
	At    Position // no copy should be past this position, except under a later token
	Nodes []NodeID // the former primary's members that have yet to seal at or below the ceiling
}

func (c *Ceiling) isExceededBy(node NodeID, p Position) bool {
	return p.Token <= c.Token && p.Compare(c.At) > 0 && slices.Contains(c.Nodes, node)
}

// Exceeded checks the position p of the node's sealed copy against the ceilings, and returns the first
// ceiling that p exceeds. It returns nil if there is none, or if p is nil.
func (r *Replication) Exceeded(node NodeID, p *Position) *Ceiling {
	for i := range r.Ceilings {
		if p != nil && r.Ceilings[i].isExceededBy(node, *p) {
			return &r.Ceilings[i]
		}
	}
	return nil
}

// CeilingsAfter returns the ceilings to keep once a new primary has been chosen. The argument from is the
// new primary's starting position.
//
// If the last primary has sealed, it gets a ceiling. A ceiling is removed once all of its nodes have sealed
// without exceeding it.
func (r *Replication) CeilingsAfter(seals []Seal, from Position) (open []Ceiling) {
	all := slices.Clone(r.Ceilings)
	if i := slices.IndexFunc(seals, func(s Seal) bool { return s.Node == r.Primary }); i >= 0 {
		all = append(all, r.lastPrimaryCeiling(seals[i].Position, from))
	}
	for _, c := range all {
		c.Nodes = slices.DeleteFunc(slices.Clone(c.Nodes), func(node NodeID) bool {
			confirms := func(s Seal) bool { return s.Node == node && !c.isExceededBy(node, s.Position) }
			return slices.ContainsFunc(seals, confirms)
		})
		if len(c.Nodes) > 0 {
			open = append(open, c)
		}
	}
	// Remove a ceiling from the middle. A member that has long been absent is checked against the ceiling from
	// when it left, so the oldest ceilings matter as much as the newest.
	if len(open) > ceilingsMax {
		open = slices.Delete(open, ceilingsMax/2, ceilingsMax/2+1)
	}
	return open
}

// lastPrimaryCeiling returns the ceiling of the last primary. end is the position of its seal, and from is the position
// at which the next primary starts.
func (r *Replication) lastPrimaryCeiling(end, from Position) Ceiling {
	bounds := []Position{end, from}
	// If the last primary was chosen but never promoted, its seal does not limit the writes under earlier tokens:
	// its killed predecessor may have unconfirmed writes past that seal. So raise the ceiling above all earlier
	// tokens.
	if r.From == nil || (end.Token == r.From.Token && end.Offset >= r.From.Offset) {
		bounds = append(bounds, Position{Token: r.Seal})
	}
	c := Ceiling{Token: r.Seal, At: slices.MaxFunc(bounds, Position.Compare)}
	for _, m := range r.Members {
		c.Nodes = append(c.Nodes, m.Node)
	}
	return c
}
