package fsm

import "github.com/holdfast-cluster/holdfast/placement"

// Holds, such as a freeze or a pin, concern the present machines, so a restore leaves them in force
// (docs/internals/rules.md#s5).

// UnpinnedPolicyLabel is the label that records that a pinned chain had the policy lazy, so that unpinning
// can restore that policy.
const UnpinnedPolicyLabel = "unpinned-policy"

// KeepPin returns the spec that a restore gives a chain: the saved one, but pinned if the present one is.
func KeepPin(saved, present *placement.Spec) *placement.Spec {
	if present.Policy != placement.PolicyPinned || saved.Policy == placement.PolicyPinned {
		return saved
	}
	spec := *saved
	spec.Policy = placement.PolicyPinned
	if saved.Policy == placement.PolicyLazy {
		texts := map[string]string{UnpinnedPolicyLabel: string(saved.Policy)}
		for _, l := range saved.Labels {
			texts[l.Key] = l.Value
		}
		labels, err := placement.LabelsOf(texts)
		if err == nil { // otherwise there is no room for another label
			spec.Labels = labels
		}
	}
	return &spec
}

// carryOverHolds carries over the freeze, the repair pause, the pins, the holds of workers' names, and the ends of
// maintenance and drains, each with the time that it has left.
func (s *state) carryOverHolds(present *View) {
	shift := func(t placement.Time) placement.Time { // adjust for the jump in cluster time
		if t == placement.Never {
			return t
		}
		return t + s.now - present.Now
	}
	s.freeze = nil
	if f := present.Freeze; f != nil {
		s.freeze = &placement.Freeze{
			Reason: f.Reason, Actor: f.Actor, Since: shift(f.Since), Until: shift(f.Until),
		}
	}
	s.repairPause = nil
	if p := present.RepairPause; p != nil {
		s.repairPause = &placement.RepairPause{Since: shift(p.Since), Until: shift(p.Until), Nodes: p.Nodes}
	}
	for _, old := range s.nodes.Values() {
		n := *old
		n.DrainDeadline = shift(n.DrainDeadline)
		n.Drain.Began = shift(n.Drain.Began)
		if n.Absent() {
			n.Absence = new(*n.Absence)
			n.Absence.Until = shift(n.Absence.Until)
		}
		s.nodes.Set(n.ID, &n)
	}
	for _, old := range mapOf(s.pools.all).Values() {
		if current := present.Pool(old.ID); current != nil && !current.Deleted {
			p := *old
			p.Holds = current.Holds
			s.setPool(&p)
		}
	}
	for _, old := range s.chains.Values() {
		current := present.Chain(old.ID)
		if current == nil {
			continue
		}
		spec := KeepPin(old.Spec, current.Spec)
		if spec == old.Spec && shift(current.PinnedUntil) == old.PinnedUntil {
			continue
		}
		c := old.Clone()
		c.PinnedUntil = shift(current.PinnedUntil)
		if spec != old.Spec {
			c.Spec = s.specs.intern(spec)
			c.Generation = placement.Generation(s.nextRevision())
		}
		s.chains.Set(c.ID, c)
	}
}
