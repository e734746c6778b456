package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// registerProcess issues a new incarnation to a process (docs/internals/rules.md#s2) and binds the node id
// to the data directory's instance (docs/internals/rules.md#s14).
func (t *tx) registerProcess(b *Announce) Result {
	if _, err := placement.ParseNodeID(string(b.Node)); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	switch {
	case b.Role != placement.RoleServer:
		return refuse(placement.Unsupported, "role %q does not exist yet; use server", b.Role)
	case b.Instance == "" || b.Process == "":
		return refuse(placement.Invalid, "node %s announced itself without an instance or a process id", b.Node)
	case b.FeatureLevel < t.level:
		return refuse(placement.Unsupported, "the cluster is at feature level %d, node %s supports up to %d; upgrade it", t.level, b.Node, b.FeatureLevel)
	}
	if err := b.check(); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	if t.level < placement.QuotaLevel && b.NeedsQuotaLevel() { // older builds refuse them too
		return refuse(placement.Invalid, "node %s has a key with a prefix or a number with a spelling, but the cluster is at feature level %d",
			b.Node, t.level)
	}
	if other, ok := t.census().byInstance[b.Instance]; ok && other != b.Node {
		return refuse(placement.NodeIDTaken, "the data directory of node %s cannot serve as node %s; start it under its own name", other, b.Node)
	}
	old, v := t.node(b.Node), t.liveView()
	if verdict := mayTakeName(&v, t.unlisted, b.Node, b.Instance); !verdict.OK() {
		return refused(verdict)
	}
	n := placement.Node{ID: b.Node, Eligibility: placement.Eligible, Weight: placement.ScoreOne}
	if old != nil {
		n = *old
	}
	known := b.AtLevel(t.level)
	known.copyTo(&n)
	if old == nil || old.Process != b.Process || old.Instance != b.Instance {
		if known.FailedStop {
			t.noteFailedStop(n.ID)
		}
		t.beginIncarnation(&n, b.Process)
	}
	if old == nil || !sameNode(old, &n) {
		t.putNode(&n)
	}
	if t.level >= feature.RoleChange && changesRole(old, &n) {
		t.forgetVersionsOn(n.ID)
	}
	if t.level >= feature.Unheard && changesRole(old, &n) {
		for _, s := range t.unlisted.onNode(n.ID, "") {
			t.updateForeignNodes(s.Chain) // Chain.Foreign depends on the role, and must match a reloaded snapshot
		}
	}
	t.retryIfMoreSpace(old, &n)
	t.supersedeLeases(&n, b.Ended)
	t.maybeEndRepairPause()
	return Result{Incarnation: n.Incarnation}
}

// changesRole reports whether the node has switched between the built-in store, a runner and an adapter
// (docs/internals/rules.md#s31). old may be nil.
func changesRole(old, n *placement.Node) bool {
	return old != nil && (old.EmptyReady() != n.EmptyReady() || old.HasAdapter() != n.HasAdapter())
}

// beginIncarnation starts a new run of the node. The node counts as alive, and all its
// copies are unconfirmed.
func (t *tx) beginIncarnation(n *placement.Node, process string) {
	markStoppedInMaintenance(n)
	if n.State == placement.NodeAlive { // otherwise the flap has already been recorded
		t.recordFlap(n)
	}
	n.Process, n.Incarnation, n.Inventoried = process, placement.Incarnation(t.nextRevision()), false
	n.State, n.Since, n.Unreachable = placement.NodeAlive, t.now, placement.Never
	endCondition(n, placement.ConditionFailing)
	t.editChainsOn(n.ID, t.putChain, func(c *placement.Chain, h *placement.Holder) bool {
		h.Unconfirmed, h.Since = true, t.now
		return true
	})
}

// editChainsOn calls change with a writable clone of each chain that node holds, and stores the
// clone with put if change returns true.
func (s *state) editChainsOn(
	node placement.NodeID, put func(*placement.Chain), change func(*placement.Chain, *placement.Holder) bool,
) {
	v := s.liveView()
	var chains []*placement.Chain
	v.ChainsOn(node, func(c *placement.Chain, _ *placement.Holder) bool {
		chains = append(chains, c)
		return true
	})
	for _, old := range chains {
		c := old.Clone()
		if change(c, c.Holder(node)) {
			put(c)
		}
	}
}

// MayTakeName checks whether a process with the given data directory (instance) may use a node id. If the
// id belongs to another directory, the process is refused while the old node may still be running. From
// feature level 2 on, it is also refused while the old node has copies, which an empty directory would
// replace.
func (v *View) MayTakeName(id placement.NodeID, instance string) placement.Verdict {
	return mayTakeName(&v.View, v.unlisted, id, instance)
}

func mayTakeName(v *placement.View, unlisted unlistedCopies, id placement.NodeID, instance string) placement.Verdict {
	old := v.Node(id)
	switch {
	case old == nil || old.Instance == instance:
		return placement.Verdict{}
	case mayBeRunning(old.State):
		return placement.Refuse(placement.NodeIDTaken, "node id %s belongs to another data directory whose node is %s; choose another --node-id", id, old.State)
	case v.FeatureLevel < feature.Adoption || placement.WasInstance(instance, old.Instance):
		// From feature level 2 on, this is the same directory after a reset, so it may keep its id.
		return placement.Verdict{}
	}
	held := slices.ContainsFunc(unlisted.onNode(id, ""), func(s UnlistedCopy) bool { return s.Verdict != CopyDiscard })
	v.ChainsOn(id, func(_ *placement.Chain, h *placement.Holder) bool {
		held = held || h.Phase != placement.Pulling // a node that is adopting also has an unlisted copy
		return !held
	})
	if held {
		return placement.Refuse(placement.NodeIDTaken, "node id %s belongs to another data directory, whose node is %s and has copies; start that one again, or give it up: holdfast node remove %s --reason WHY", id, old.State, id)
	}
	return placement.Verdict{}
}

// mayBeRunning reports whether a node in that state may still be running.
func mayBeRunning(s placement.NodeState) bool {
	return s != placement.NodeDead && s != placement.NodeLeft
}

// sameNode reports whether the announcement changes nothing.
func sameNode(x, y *placement.Node) bool {
	return x.Incarnation == y.Incarnation && x.Instance == y.Instance && x.Role == y.Role && x.State == y.State &&
		x.Zone == y.Zone && x.Addresses == y.Addresses && x.CapacityBytes == y.CapacityBytes &&
		x.Version == y.Version && x.FeatureLevel == y.FeatureLevel && x.NonVoter == y.NonVoter &&
		x.Rack == y.Rack && x.LoadCapacity == y.LoadCapacity && slices.Equal(x.Resources, y.Resources) &&
		slices.Equal(x.Labels, y.Labels) && slices.Equal(x.Capabilities, y.Capabilities)
}

// recordLiveness records the liveness of a node as the leader observed it.
func (t *tx) recordLiveness(b *Observe) Result {
	old := t.node(b.Node)
	switch {
	case old == nil:
		return unknownNode(b.Node)
	case old.Incarnation != b.Incarnation:
		return refuse(placement.StaleEpoch, "node %s is at incarnation %d, not %d", b.Node, old.Incarnation, b.Incarnation)
	case old.State == placement.NodeLeft:
		return refuse(placement.StaleDecision, "node %s has left", b.Node)
	case old.State == b.State:
		return Result{}
	}
	n := *old
	switch b.State {
	case placement.NodeAlive:
		// A node that was dead or sick must report its copies before lost ones count again.
		n.Inventoried = old.Inventoried && old.State == placement.NodeSuspect
		n.Unreachable = placement.Never
		endCondition(&n, placement.ConditionFailing)
	case placement.NodeSuspect, placement.NodeSick, placement.NodeDead:
		if n.Unreachable == placement.Never {
			n.Unreachable = t.now
			t.recordFlap(&n)
		}
	default:
		return refuse(placement.Invalid, "state: %q cannot be observed", b.State)
	}
	if b.State == placement.NodeSick || b.State == placement.NodeDead {
		markStoppedInMaintenance(&n)
	}
	n.State, n.Since = b.State, t.now
	t.putNode(&n)
	if n.State == placement.NodeAlive {
		t.maybeEndRepairPause()
	} else if old.Unreachable == placement.Never && !n.Absent() {
		t.maybeBeginRepairPause(n.ID)
	}
	return Result{}
}

// markCopiesLost marks copies lost that have been unreachable or unconfirmed for the
// chain's repair delay (docs/internals/rules.md#s1, #s2).
func (t *tx) markCopiesLost(b *MarkCopiesLost) Result {
	n := t.node(b.Node)
	if n == nil {
		return unknownNode(b.Node)
	}
	if n.Incarnation != b.Incarnation {
		return refuse(placement.StaleEpoch, "node %s is at incarnation %d, not %d", b.Node, n.Incarnation, b.Incarnation)
	}
	t.markDueCopiesLost(n)
	t.endDrainWithoutReport(b.Node)
	return Result{}
}

func (t *tx) markDueCopiesLost(n *placement.Node) {
	v := t.liveView()
	var due []placement.ChainID
	v.ChainsOn(n.ID, func(c *placement.Chain, h *placement.Holder) bool {
		if Due(&v, n, c, h) {
			due = append(due, c.ID)
		}
		return true
	})
	for _, id := range due {
		c := t.chain(id).Clone()
		t.loseCopy(c, n.ID)
		t.putChain(c)
	}
}

// Due reports whether copy h of c on n must be marked lost: it has been unreachable or
// unconfirmed for the chain's repair delay, and its node is not in maintenance.
func Due(v *placement.View, n *placement.Node, c *placement.Chain, h *placement.Holder) bool {
	if h.Lost || n.Absent() {
		return false
	}
	delay := v.Config.RepairDelayFor(c.Spec)
	switch {
	case n.State == placement.NodeLeft:
		return true
	case n.State != placement.NodeAlive:
		return v.Now.Sub(n.Unreachable) >= delay
	default:
		return h.Unconfirmed && v.Now.Sub(h.Since) >= delay
	}
}

// markNodeLeft records that a node has left for good.
func (t *tx) markNodeLeft(b *Leave) Result {
	old := t.node(b.Node)
	if old == nil {
		return unknownNode(b.Node)
	}
	if old.Instance != b.Instance {
		return refuse(placement.StaleEpoch, "node %s is another instance now", b.Node)
	}
	if b.Incarnation != 0 && b.Incarnation != old.Incarnation {
		return refuse(placement.StaleEpoch, "node %s is at incarnation %d, not %d: it has started again since it said that it leaves", b.Node, old.Incarnation, b.Incarnation)
	}
	if old.State == placement.NodeLeft {
		return Result{}
	}
	n := *old
	n.State, n.Since, n.Unreachable, n.Absence = placement.NodeLeft, t.now, t.now, nil
	t.putNode(&n)
	t.markDueCopiesLost(&n)
	return Result{}
}
