package fsm

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file keeps the copies of a database as a [Version] in three cases: the database is deleted, it is
// reverted, or an operator chooses a primary that may lack some writes (docs/internals/rules.md#r10). It
// needs [placement.KeptDataLevel].
//
// Database copies have no hash. They are identified by their data ID, [placement.Replication].ID.

// versionName returns the name of a database's version, which takes the place of a content hash. Several
// versions can share a data ID, so the name includes the revision of the event that created the version.
func versionName(data string, cause placement.Revision) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s/%d", data, cause)))
}

// newDatabaseVersion returns a new kept version for a database's data. The caller adds the copies.
func (t *tx) newDatabaseVersion(c *placement.Chain, data string, why VersionState, cause placement.Revision) Version {
	return Version{
		State: why, SHA256: versionName(data, cause), Data: data, Spec: c.Spec,
		Expires: t.now.Add(t.config.DeleteGrace), Wall: t.batch.Wall,
	}
}

// addCopy adds the node's copy to a database's version, unless the version lists that node already.
func (v *Version) addCopy(node placement.NodeID) {
	if v.copyIndexOn(node) < 0 {
		_, epoch := placement.ParseDataID(v.Data)
		v.Copies = append(v.Copies, VersionCopy{Node: node, Epoch: epoch})
	}
}

// canKeepDatabase reports whether the chain is a database whose data can be kept as a version.
func (t *tx) canKeepDatabase(c *placement.Chain) bool {
	return t.level >= placement.KeptDataLevel && new(t.liveView()).Replication(c.ID) != nil
}

// keepDatabaseAsVersion keeps all current copies of a database as one version, before the database is deleted or
// switched to other data. It reports whether it kept a version. If the database never had a primary, its
// copies are empty, and are discarded instead.
func (t *tx) keepDatabaseAsVersion(p *versionHistory, c *placement.Chain, why VersionState) bool {
	r := sealedReplication(t.owners.of(c.ID))
	v := t.newDatabaseVersion(c, r.ID, why, t.nextRevision())
	v.Kept = t.rev
	v.Actor = t.op.Actor
	v.Reason = t.op.Reason
	for _, h := range c.Holders {
		v.addCopy(h.Node)
	}
	for _, m := range r.Members {
		if t.node(m.Node) != nil {
			v.addCopy(m.Node)
		}
	}
	v.Copies = slices.DeleteFunc(v.Copies, func(at VersionCopy) bool {
		return r.Retains(at.Node) || t.unlisted.hasDiscardedReplica(at.Node, c.ID, r.ID) // the node has only an older copy
	})
	for _, node := range t.removeUnlistedByDataID(c.ID, r.ID) {
		v.addCopy(node)
	}
	switch {
	case len(r.Members) == 0 && !r.Doubted:
		t.discardVersion(c.ID, v)
		return false
	case why == VersionDeleted:
		v.Replication = r
	case len(v.Copies) == 0:
		return false
	case why == VersionFound:
		v.Expires = placement.Never
	}
	t.keepVersion(p, v)
	return true
}

// keepDeletedDatabase is keepDeletedContent for a database.
func (t *tx) keepDeletedDatabase(c *placement.Chain, purge bool) *versionHistory {
	p := t.versions.cloneOf(c.ID)
	t.startExpiries(p)
	purge = purge || t.config.DeleteGrace == 0
	kept := t.keepDatabaseAsVersion(p, c, VersionDeleted)
	if kept && purge {
		t.discardVersion(c.ID, p.removeAt(p.lastDeletedIndex()))
	}
	if !kept && !purge {
		t.keepContent(p, c, VersionDeleted) // only the spec
	}
	return p
}

// removeUnlistedByDataID forgets the unlisted copies with the given data ID, and returns their nodes. It skips copies
// that were purged or have expired.
func (t *tx) removeUnlistedByDataID(id placement.ChainID, data string) (nodes []placement.NodeID) {
	for _, s := range t.unlisted.ofChain(id) {
		if s.Data == data && !s.isDiscardedReplica() {
			t.unlisted.delete(s)
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// isDiscardedReplica reports whether this is a database's copy that must be deleted, because it was purged
// or its kept version has ended.
func (s UnlistedCopy) isDiscardedReplica() bool {
	return s.Data != "" && s.Foreign && s.Verdict == CopyDiscard
}

// checkNoEarlierOwner returns a refusal if an earlier, ordinary chain with this id still has an owner. A
// database must wait for that owner to finish before it adopts data.
func (t *tx) checkNoEarlierOwner(id placement.ChainID) Result {
	if o := t.owners.of(id); !o.Vacant() && o.Replication == nil {
		return refuse(placement.StaleDecision, "%s is giving back an earlier chain %s; try again", o.Node, id)
	}
	return Result{}
}

// adoptDatabaseVersion makes a version's copies the copies of a database. If the version has no Replication, nothing
// proves which copy is complete, so an operator must choose the primary. c must be writable, and the caller
// stores it.
func (t *tx) adoptDatabaseVersion(c *placement.Chain, v Version) {
	r := placement.Replication{ID: v.Data, Acks: *c.Spec.Acks, Doubted: true}
	if v.Replication != nil {
		r = *v.Replication
	} else {
		t.skipForeignTokens()
		for _, at := range v.Copies {
			r.Members = withMember(r.Members, placement.Member{Node: at.Node})
		}
	}
	if t.level >= feature.Steady && v.Replication == nil && v.Spec != nil && v.Spec.Continues() {
		r.DirectTTL = new(t.liveView()).LeaseTTL() // its last primary may still serve (docs/internals/rules.md#r11)
	}
	r.Revision = t.nextRevision()
	r.Seal = placement.Token(t.rev)
	next := placement.Owner{Chain: c.ID, Since: t.now}
	if o := t.owners.of(c.ID); !o.Vacant() { // only the owner itself can end its ownership
		t.askToYield(o, "", placement.YieldReverted)
		next = *t.owners.of(c.ID)
		next.Yielding = placement.YieldReverted
	}
	next.Replication = &r
	t.owners.set(c.ID, &next)

	t.removeUnlistedByDataID(c.ID, v.Data)
	t.undoDeletionOf(c.ID, v.Data)
	c.Holders = nil
	c.Moves = nil
	t.setForeignNodes(c)
	for _, at := range v.Copies {
		if r.Doubted || r.Member(at.Node) != nil {
			t.addUnconfirmedHolder(c, at.Node)
		}
	}
}

// addUnconfirmedHolder adds a ready holder for a copy that the node is believed to have. The copy is not
// live until the node's inventory confirms it.
func (s *state) addUnconfirmedHolder(c *placement.Chain, node placement.NodeID) {
	c.Holders = append(c.Holders, placement.Holder{
		Node: node, Epoch: placement.Epoch(s.nextRevision()), Phase: placement.Ready, Since: s.now,
		Unconfirmed: true,
	})
	c.EverReady = true
	s.resumeDrain(node)
}

// switchDatabaseVersion switches a database to the given version. The previous data becomes a kept version
// in the given state.
func (t *tx) switchDatabaseVersion(p *versionHistory, old *placement.Chain, v Version, why VersionState) {
	if i := p.indexOfHash(v.SHA256); i >= 0 {
		p.removeAt(i)
	}
	t.keepDatabaseAsVersion(p, old, why)
	c := old.Clone()
	v.Replication = nil // the version may have been written with different acks
	t.adoptDatabaseVersion(c, v)
	if why == VersionReplaced { // no recovery may undo an operator's choice: see shouldSwitchData
		c.Generation = placement.Generation(t.nextRevision())
	}
	t.putChain(c)
	t.putVersionHistory(p)
	for _, h := range old.Holders {
		t.endDrain(h.Node)
	}
}

// revertDatabase is revertChain for a database.
func (t *tx) revertDatabase(b *RevertChain) Result {
	if o, refusal := t.databaseOwner(b.Chain); o == nil {
		return refusal
	}
	old := t.chain(b.Chain)
	p := t.versions.cloneOf(b.Chain)
	all := versionsOf(p, old, t.unlisted, t.level)
	i := slices.IndexFunc(all, func(v Version) bool { return v.SHA256 == b.SHA256 && len(v.Copies) > 0 })
	if i < 0 || all[i].Data == "" {
		return refuse(placement.NotHolder, "chain %s has acks, and no node with an adapter has version %.12s "+
			"of it; to list the versions: holdfast chain versions %[1]s", b.Chain, b.SHA256)
	}
	if refusal := t.mayRevertTo(b, &all[i]); !refusal.OK() {
		return refusal
	}
	t.startExpiries(p)
	t.switchDatabaseVersion(p, old, all[i], VersionReplaced)
	return Result{Chain: t.chain(b.Chain)}
}

// undoDeletionOf forgets the tombstone that covers data which is in use again. Otherwise a removed node
// that returns with this data would erase it as deleted, once the chain has gone on to other data.
func (t *tx) undoDeletionOf(id placement.ChainID, data string) {
	_, created := placement.ParseDataID(data)
	if tomb, deleted := t.tombstones.Get(id); t.level >= feature.Revived && deleted && created <= tomb.Epoch {
		t.confirmDiscards(id)
		t.forgetTombstone(id)
	}
}

// keepDivergedCopy keeps a database's copy as a version, because it may have writes that were lost in the
// last failover that allowed data loss. The version's grace period starts again, because the node may have
// been away.
func (t *tx) keepDivergedCopy(c *placement.Chain, node placement.NodeID, data string) {
	r := t.owners.of(c.ID).Replication
	if data == r.ID && c.Holder(node) != nil {
		next := c.Clone()
		t.forgetHolder(next, node, placement.ReasonAllowDataLoss)
		t.putChain(next)
	}
	v := t.newDatabaseVersion(c, data, VersionLeftBehind, placement.Revision(r.Lossy.Token))
	v.Kept = t.nextRevision()
	v.addCopy(node)
	p := t.versions.cloneOf(c.ID)
	t.keepVersion(p, v)
	t.putVersionHistory(p)
	t.updateForeignNodes(c.ID)
}

// updateRetainedNodes recomputes [placement.Replication].Retained from a database's kept versions, and reports
// whether the list has changed.
func (s *state) updateRetainedNodes(p *versionHistory) bool {
	o := s.owners.of(p.chain)
	if o == nil || o.Replication == nil || o.Yielding == placement.YieldDeleted {
		return false
	}
	r := *o.Replication
	r.Retained = nil
	for _, v := range p.versions {
		for _, at := range v.Copies {
			if v.Data == r.ID {
				r.Retained = append(r.Retained, at.Node)
			}
		}
	}
	if slices.Equal(r.Retained, o.Replication.Retained) {
		return false
	}
	next := *o
	next.Replication = &r
	s.owners.set(p.chain, &next)
	return true
}

// indexOfDataID returns the index of the last version with the given data ID and a copy on the node, or -1.
// An empty node matches any version with that ID.
func (p *versionHistory) indexOfDataID(data string, node placement.NodeID) int {
	for i, v := range slices.Backward(p.versions) {
		if v.Data == data && (node == "" || v.copyIndexOn(node) >= 0) {
			return i
		}
	}
	return -1
}

// KeptData returns a database's kept version with the given data ID and a copy on the node, or nil. An
// empty node matches any version with that ID. The caller must not change the result.
func (v *View) KeptData(node placement.NodeID, chain placement.ChainID, data string) *Version {
	p := v.versions.of(chain)
	if i := p.indexOfDataID(data, node); i >= 0 && data != "" {
		return &p.versions[i]
	}
	return nil
}

// ReleasedData reports whether the node must delete its database copy with the given data ID, because the
// copy was purged or its version has ended.
func (v *View) ReleasedData(node placement.NodeID, chain placement.ChainID, data string) bool {
	return v.unlisted.hasDiscardedReplica(node, chain, data)
}

func (u unlistedCopies) hasDiscardedReplica(node placement.NodeID, chain placement.ChainID, data string) bool {
	return slices.ContainsFunc(u.onNode(node, chain), func(s UnlistedCopy) bool {
		return s.Data == data && s.isDiscardedReplica()
	})
}
