package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// setEligibility cordons, uncordons, drains, or quarantines a node (docs/internals/rules.md#s18), or
// puts it into maintenance.
func (t *tx) setEligibility(b *SetEligibility) Result {
	old := t.node(b.Node)
	if old == nil {
		return unknownNode(b.Node)
	}
	switch b.Eligibility {
	case placement.Eligible, placement.Cordoned, placement.Draining, placement.Maintenance, placement.NodeQuarantined:
	default:
		return refuse(placement.Invalid, "eligibility: %q cannot be set", b.Eligibility)
	}
	if b.Deadline < 0 || b.Deadline > placement.DurationMax {
		return refuse(placement.Invalid, "deadline: %v is not within 0s..%v", b.Deadline, placement.DurationMax)
	}
	n := *old
	n.Eligibility, n.DrainDeadline, n.OperatorChangedAt, n.Falls = b.Eligibility, placement.Never, t.now, nil
	if b.Eligibility == placement.NodeQuarantined {
		n.Falls = []placement.Time{t.now} // the quarantine is timed from now
	}
	if b.Eligibility == placement.Draining && b.Deadline > 0 {
		n.DrainDeadline = t.now.Add(b.Deadline)
	}
	n.Drain = t.drainOf(old, b.Eligibility)
	if n.Eligibility != old.Eligibility || n.DrainDeadline != old.DrainDeadline || n.Drain != old.Drain {
		t.putNode(&n)
	}
	t.endDrain(b.Node)
	return Result{}
}

func (t *tx) setWeight(b *SetWeight) Result {
	old := t.node(b.Node)
	if old == nil {
		return unknownNode(b.Node)
	}
	if b.Weight < 0 || b.Weight > placement.ScoreOne {
		return refuse(placement.Invalid, "weight: %v is not within 0..1", b.Weight.Float())
	}
	if old.Weight != b.Weight {
		n := *old
		n.Weight, n.OperatorChangedAt = b.Weight, t.now
		t.putNode(&n)
	}
	return Result{}
}

// putSpec creates a chain or replaces its spec.
func (t *tx) putSpec(b *PutChain) Result { return t.putSpecWithinQuota(t.enforcedQuota(), b) }

func (t *tx) putSpecWithinQuota(quota Size, b *PutChain) Result {
	if _, err := placement.ParseChainID(string(b.Chain)); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	old := t.chain(b.Chain)
	spec, err := b.specWithInheritedPool(old)
	if err == nil {
		err = b.inheritAcks(&spec, old)
	}
	if err == nil {
		err = t.checkPoolSpecSupported(&spec)
	}
	if err == nil {
		t.pool(spec.Pool).Policy().Fill(&spec)
		spec, err = spec.Normalize()
	}
	if err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	if old != nil {
		b.inheritKeptFields(&spec, old.Spec)
	}
	switch {
	case spec.Acks != nil && t.level < placement.ReplicationLevel:
		return t.needsUpgrade("acks")
	case spec.OnSilence != "" && t.level < placement.ContinuingLevel:
		return t.needsUpgrade("on_silence")
	case spec.Acks != nil && b.From != "" && old != nil && t.level >= placement.KeptDataLevel:
		return refuse(placement.Invalid, "from: chain %s has acks, and exists; to choose its primary: "+
			"holdfast chain grant %[1]s; for other data, see: holdfast chain versions %[1]s", b.Chain)
	case spec.Acks != nil && b.From != "" && t.level < placement.KeptDataLevel:
		return refuse(placement.Invalid, "from: a chain with acks adopts no data; to choose its primary: holdfast chain grant")
	case (len(spec.Uses) > 0 || spec.Isolate != "") && t.level < placement.GoalsLevel:
		return refuse(placement.Unsupported, "uses, isolate: every server must first be upgraded; the cluster is at feature level %d", t.level)
	case t.level < placement.QuotaLevel && spec.PrefixedKey() != "":
		return refuse(placement.Unsupported, "key %s has a prefix: every server must first be upgraded; the cluster is at feature level %d",
			spec.PrefixedKey(), t.level)
	case spec.Owned && t.level < feature.Owners:
		return refuse(placement.Unsupported, "owned: every server must first be upgraded; the cluster is at feature level %d", t.level)
	case spec.Pool != "" && b.From != "":
		return refuse(placement.Invalid, "from: a chain of pool %s has no copies to adopt", spec.Pool)
	case old != nil && b.CreateOnly:
		return refuse(placement.Exists, "chain %s exists already", b.Chain)
	case old == nil && b.IfGeneration != 0:
		return refuse(placement.StaleGeneration, "chain %s does not exist, and so is not at generation %d", b.Chain, b.IfGeneration)
	case old != nil && b.IfGeneration != 0 && old.Generation != b.IfGeneration:
		return refuse(placement.StaleGeneration, "chain %s is at generation %d, not %d; read it again", b.Chain, old.Generation, b.IfGeneration)
	case old != nil && old.Spec.Equal(&spec) && b.From == "" && !t.restoresChain():
		return Result{Chain: old}
	case old == nil:
		if r := t.mayCreateChain(b.Chain, &spec); !r.OK() {
			return r
		}
	}
	return t.storeSpec(quota, old, b, spec)
}

// storeSpec stores a validated spec, and adopts existing copies if it should. old is nil for a new chain.
func (t *tx) storeSpec(quota Size, old *placement.Chain, b *PutChain, spec placement.Spec) Result {
	if size, ok := t.hasRoomForSpec(quota, old, b.Chain, &spec); !ok {
		return Result{Code: placement.QuotaExceeded, Detail: size.Refusal()}
	}
	existing, verdict := t.copiesToAdopt(old, b, &spec)
	if !verdict.OK() {
		return refused(verdict)
	}
	adoptsData := len(existing) > 0 && spec.Acks != nil
	if adoptsData {
		if refusal := t.checkNoEarlierOwner(b.Chain); !refusal.OK() {
			return refusal
		}
	}
	c := &placement.Chain{ID: b.Chain}
	if old != nil {
		c = old.Clone()
	}
	c.Spec, c.Generation = t.specs.intern(&spec), placement.Generation(t.nextRevision())
	c.Quarantine, c.Failures, c.Backoffs = nil, 0, nil // a new spec clears earlier failures
	if adoptsData {
		t.adoptDatabaseCopies(c, existing)
	} else if len(existing) > 0 {
		t.keepLostContent(c, existing[0].SHA256)
		t.adoptCopies(c, existing)
		t.noteAdoptedContent(c, existing[0], b.From != "")
	}
	if t.level >= feature.Adoption && spec.Pool == "" {
		t.setForeignNodes(c)
	}
	t.putChain(c)
	return Result{Created: old == nil, Chain: c}
}

// keepLostContent keeps a chain's content as a version before an operator replaces it with the chosen hash. The
// old content's copies count as lost, but their nodes may return (docs/internals/rules.md#s29).
func (t *tx) keepLostContent(c *placement.Chain, chosen string) {
	if t.level < feature.Steady || c.SHA256() == chosen || t.contentAsVersion(c, VersionReplaced).SHA256 == "" {
		return
	}
	p := t.versions.cloneOf(c.ID)
	t.keepContent(p, c, VersionReplaced)
	t.versions.set(p) // no notification: the chain's own change wakes the nodes
}

// inheritKeptFields copies the fields that the operation's Keep flags protect from the old spec to the new one.
func (b *PutChain) inheritKeptFields(spec, old *placement.Spec) {
	if b.KeepOwned {
		spec.Owned = old.Owned
	}
	if b.KeepUses {
		spec.Uses = old.Uses
	}
	if b.KeepIsolate {
		spec.Isolate = old.Isolate
	}
	if b.KeepOnSilence {
		spec.OnSilence = old.OnSilence
	}
}

// copiesToAdopt returns the copies that a chain adopts with its new spec (docs/internals/rules.md#s1). A
// new chain adopts existing copies. A chain that has lost all copies adopts the one on the
// node that the operator names.
func (t *tx) copiesToAdopt(
	old *placement.Chain, b *PutChain, spec *placement.Spec,
) ([]UnlistedCopy, placement.Verdict) {
	if spec.Acks != nil && old == nil && t.level >= placement.KeptDataLevel {
		return t.unlisted.dataToAdopt(b.Chain, b.From, t.level)
	}
	if t.level < feature.Adoption || spec.Pool != "" || spec.Acks != nil ||
		b.From == "" && (old != nil || t.restoreGuard != nil) {
		return nil, placement.Verdict{} // under a restore guard not all copies are known: see adoptAfterGuard
	}
	v := t.liveView()
	if verdict := v.Guarded(); b.From != "" && !verdict.OK() {
		return nil, verdict // the known copies may date from before the restore
	}
	if old != nil {
		// A copy that is unreachable or not yet confirmed may come back.
		present := func(h placement.Holder) bool {
			return h.Phase == placement.Ready && !h.Lost && h.SHA256 == old.SHA256()
		}
		if i := slices.IndexFunc(old.Holders, present); i >= 0 {
			advice := "" // deleting the chain would also delete the other copies that this cluster made
			if contains(old.Foreign, b.From) && t.keepsVersions(b.From) {
				advice = "; to use other data, see: holdfast chain versions " + string(b.Chain)
			} else if contains(old.Foreign, b.From) {
				advice = "; delete the chain to adopt other data"
			}
			return nil, placement.Refuse(placement.Exists, "from: chain %s has a copy on node %s already%s", b.Chain, old.Holders[i].Node, advice)
		}
	}
	if node := t.findAdapterNode(t.unlisted.usableCopies(b.Chain, t.tombstones)); node != "" {
		if t.level >= placement.KeptDataLevel {
			return nil, placement.Refuse(placement.Exists, "node %s has a copy of an unknown chain %s with acks: "+
				"add --acks to adopt it, or purge the copy; see holdfast node orphans %[1]s", node, b.Chain)
		}
		return nil, placement.Refuse(placement.Exists, "node %s has a copy of an unknown chain %s with acks, which cannot be adopted: "+
			"restore a snapshot that has the chain, or purge the copy; see holdfast node orphans %[1]s", node, b.Chain)
	}
	return t.unlisted.adoptableCopies(b.Chain, b.From, t.tombstones)
}

// putSpecs applies several PutChain and returns a code for each.
func (t *tx) putSpecs(b *PutChains) Result {
	if len(b.Items) > ItemsMax {
		return refuse(placement.Invalid, "chains: %d given, at most %d fit one entry", len(b.Items), ItemsMax)
	}
	r, quota := Result{Items: make([]placement.Code, len(b.Items))}, t.enforcedQuota()
	for i := range b.Items {
		r.Items[i] = t.putSpecWithinQuota(quota, &b.Items[i]).Code
	}
	return r
}

// deleteChain deletes a chain and the copies that are not kept for an undelete
// (docs/internals/rules.md#s29). It leaves a tombstone for copies that come back later
// (docs/internals/rules.md#s1).
func (t *tx) deleteChain(b *DeleteChain) Result { return t.deleteOrPurge(b, false) }

// deleteOrPurge implements [DeleteChain] and [PurgeChain]. If purge is true, no version of the chain is
// kept.
func (t *tx) deleteOrPurge(b *DeleteChain, purge bool) Result {
	c := t.chain(b.Chain)
	if c == nil {
		return unknownChain(b.Chain)
	}
	if b.IfGeneration != 0 && c.Generation != b.IfGeneration {
		return refuse(placement.StaleGeneration, "chain %s is at generation %d, not %d; read it again", b.Chain, c.Generation, b.IfGeneration)
	}
	if t.op.Reason == "" {
		return refuse(placement.Invalid, "reason: deleting a chain needs one")
	}
	if c.Spec.Pool != "" {
		return t.deletePoolChain(c)
	}
	if b.IfEmpty && t.level >= feature.IfEmpty &&
		(c.Content != nil || slices.ContainsFunc(c.Holders, func(h placement.Holder) bool { return h.SizeBytes > 0 })) {
		return refuse(placement.StaleContent, "chain %s is not empty", b.Chain)
	}
	if r := new(t.liveView()).Replication(c.ID); b.IfEmpty && r != nil && (len(r.Members) > 0 || r.Doubted) {
		return refuse(placement.StaleContent, "chain %s has had a primary, and so may not be empty", b.Chain)
	}
	asVersion := t.canKeepDatabase(c) // a database's copies are discarded when their version ends
	p, kept := t.keepDeletedContent(c, purge || b.IfEmpty)
	t.removeChain(c)
	t.dequeueForced(func(f placement.Forced) bool { return f.Chain == c.ID })
	if !t.mayShareIDWithOrphans(c) {
		ttl := max(t.config.TombstoneTTL, 2*t.config.DeleteGrace)
		t.addTombstone(Tombstone{c.ID, placement.Epoch(t.rev), t.now.Add(ttl)})
	}
	t.forgetAdoption(c)
	for _, h := range c.Holders {
		t.dropUnlisted(h.Node, c.ID, h.Epoch, false)
		// A built-in store may have the kept content without the state knowing, so it gets no discard order. It
		// reports its remaining copies when its task ends.
		reportsLater := t.level >= feature.Steady && kept.SHA256 != "" && t.keepsVersions(h.Node)
		if i := kept.copyIndexOn(h.Node); !asVersion && !reportsLater && (i < 0 || kept.Copies[i].Epoch != h.Epoch) {
			t.unlisted.set(UnlistedCopy{Node: h.Node, Chain: c.ID, Epoch: h.Epoch, SHA256: h.SHA256, SizeBytes: h.SizeBytes, Verdict: CopyDiscard})
		}
		t.endDrain(h.Node)
	}
	if purge {
		t.discardAllVersions(p)
	}
	t.versions.set(p) // no notification: the chain's own change wakes the nodes
	return Result{Chain: c}
}

// purgeOrphan lets a node delete a copy of a chain that the state does not know.
func (t *tx) purgeOrphan(b *PurgeOrphan) Result {
	if t.op.Reason == "" {
		return refuse(placement.Invalid, "reason: purging an orphan needs one")
	}
	purged := 0
	for _, s := range t.unlisted.onNode(b.Node, b.Chain) {
		if s.Unadopted() {
			s.Verdict = CopyDiscard
			s.Purged = s.Origin != ""
			t.unlisted.set(s)
			purged++
		}
	}
	if purged == 0 {
		return refuse(placement.UnknownChain, "node %s holds no orphan of chain %s", b.Node, b.Chain)
	}
	if t.level >= placement.KeptDataLevel {
		t.adoptReportedCopies(b.Chain) // the remaining copies may now be identical, and so adoptable
		t.updateForeignNodes(b.Chain)
	}
	if c := t.chain(b.Chain); t.level >= feature.Steady && c != nil && c.Holder(b.Node) != nil {
		t.putChain(c.Clone()) // update the node's task, which told it to keep the copy
	}
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(b.Node)})
	return Result{}
}
