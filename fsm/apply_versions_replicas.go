package fsm

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file keeps the copies of a database as a [Version] when the database is deleted or reverted, or when
// an operator chooses a primary that may lack their writes (docs/internals/rules.md#r10). It applies from
// [placement.KeptDataLevel] on.

// versionName returns the name of a database's version, which takes the place of a content hash. Several
// versions can share a data ID, so the name includes the revision of the event that created the version.
func versionName(data string, cause placement.Revision) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s/%d", data, cause)))
}

// newDataVersion returns a version of c without copies.
func (t *tx) newDataVersion(c *placement.Chain, data string, why VersionState, cause placement.Revision) Version {
	return Version{
		State: why, SHA256: versionName(data, cause), Data: data, Spec: c.Spec,
		Expires: t.now.Add(t.config.DeleteGrace), Wall: t.batch.Wall,
	}
}

// addCopy adds the node's copy to a database's version, unless the version lists that node already.
func (v *Version) addCopy(node placement.NodeID) {
	if v.indexOn(node) < 0 {
		_, epoch := placement.ParseDataID(v.Data)
		v.Copies = append(v.Copies, VersionCopy{Node: node, Epoch: epoch})
	}
}

// canKeepData reports whether the chain is a database whose data can be kept as a version.
func (t *tx) canKeepData(c *placement.Chain) bool {
	return t.level >= placement.KeptDataLevel && new(t.liveView()).Replication(c.ID) != nil
}

// keepData keeps all current copies of a database as one version, before the database is deleted or
// switched to other data. It reports whether it kept a version. If the database never had a primary, its
// copies are empty, and are discarded instead.
func (t *tx) keepData(p *chainPast, c *placement.Chain, why VersionState) bool {
	r := sealedReplication(t.owners.of(c.ID))
	v := t.newDataVersion(c, r.ID, why, t.nextRevision())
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
		return r.Retains(at.Node) || t.unlisted.isReleased(at.Node, c.ID, r.ID) // the node has only an older copy
	})
	for _, node := range t.takeUnlisted(c.ID, r.ID) {
		v.addCopy(node)
	}
	switch {
	case len(r.Members) == 0 && !r.Doubted:
		t.releaseVersion(c.ID, v)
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

// keepDeletedData is keepDeleted for a database.
func (t *tx) keepDeletedData(c *placement.Chain, final bool) *chainPast {
	p := t.past.edit(c.ID)
	t.startExpiries(p)
	final = final || t.config.DeleteGrace == 0
	kept := t.keepData(p, c, VersionDeleted)
	if kept && final {
		t.releaseVersion(c.ID, p.take(p.lastDeleted()))
	}
	if !kept && !final {
		t.keepContent(p, c, VersionDeleted) // only the spec
	}
	return p
}

// takeUnlisted forgets the unlisted copies with the given data ID, and returns their nodes. It skips copies
// that were purged or have expired.
func (t *tx) takeUnlisted(id placement.ChainID, data string) (nodes []placement.NodeID) {
	for _, s := range t.unlisted.of(id) {
		if s.Data == data && !s.isReleased() {
			t.unlisted.delete(s)
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// isReleased reports whether s is a copy of a database that was purged, or whose version has ended.
func (s UnlistedCopy) isReleased() bool { return s.Data != "" && s.Foreign && s.Verdict == CopyDiscard }

// mayTakeData refuses to give a database existing data while an earlier chain with the same id, which was
// no database, still has an owner.
func (t *tx) mayTakeData(id placement.ChainID) Result {
	if o := t.owners.of(id); !o.Vacant() && o.Replication == nil {
		return refuse(placement.StaleDecision, "%s is giving back an earlier chain %s; try again", o.Node, id)
	}
	return Result{}
}

// takeData makes a version's copies the copies of a database. If the version has no Replication, nothing
// proves which copy is complete, so an operator must choose the primary. c must be writable, and the caller
// stores it.
func (t *tx) takeData(c *placement.Chain, v Version) {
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

	t.takeUnlisted(c.ID, v.Data)
	c.Holders = nil
	c.Moves = nil
	t.setForeign(c)
	for _, at := range v.Copies {
		if r.Doubted || r.Member(at.Node) != nil {
			t.addFoundHolder(c, at.Node)
		}
	}
}

// addFoundHolder lists a copy that node is believed to have. It counts once the node has confirmed it.
func (s *state) addFoundHolder(c *placement.Chain, node placement.NodeID) {
	c.Holders = append(c.Holders, placement.Holder{
		Node: node, Epoch: placement.Epoch(s.nextRevision()), Phase: placement.Ready, Since: s.now,
		Unconfirmed: true,
	})
	c.EverReady = true
	s.drainAgain(node)
}

// switchData switches a database to the given version. The previous data is kept as a version, whose State
// is the argument why.
func (t *tx) switchData(p *chainPast, old *placement.Chain, v Version, why VersionState) {
	if i := p.index(v.SHA256); i >= 0 {
		p.take(i)
	}
	t.keepData(p, old, why)
	c := old.Clone()
	v.Replication = nil // the version may have been written with different acks
	t.takeData(c, v)
	if why == VersionReplaced { // no recovery may undo an operator's choice: see shouldSwitchData
		c.Generation = placement.Generation(t.nextRevision())
	}
	t.putChain(c)
	t.putPast(p)
	for _, h := range old.Holders {
		t.endDrain(h.Node)
	}
}

// revertData is revertChain for a database.
func (t *tx) revertData(b *RevertChain) Result {
	if o, refusal := t.databaseOwner(b.Chain); o == nil {
		return refusal
	}
	old := t.chain(b.Chain)
	p := t.past.edit(b.Chain)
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
	t.switchData(p, old, all[i], VersionReplaced)
	return Result{Chain: t.chain(b.Chain)}
}

// keepLeftBehind keeps a database's copy that may have writes which the last lossy grant gave up. The
// version's grace period starts again, because the node may have been away.
func (t *tx) keepLeftBehind(c *placement.Chain, node placement.NodeID, data string) {
	r := t.owners.of(c.ID).Replication
	if data == r.ID && c.Holder(node) != nil {
		next := c.Clone()
		t.forgetHolder(next, node, placement.ReasonAllowDataLoss)
		t.putChain(next)
	}
	v := t.newDataVersion(c, data, VersionLeftBehind, placement.Revision(r.Lossy.Token))
	v.Kept = t.nextRevision()
	v.addCopy(node)
	p := t.past.edit(c.ID)
	t.keepVersion(p, v)
	t.putPast(p)
	t.updateForeign(c.ID)
}

// updateRetained recomputes [placement.Replication].Retained from a database's kept versions, and reports
// whether the list has changed.
func (s *state) updateRetained(p *chainPast) bool {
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

// versionWith returns the index of the last version with the given data ID and a copy on the node, or -1.
// An empty node matches any version with that ID.
func (p *chainPast) versionWith(data string, node placement.NodeID) int {
	for i, v := range slices.Backward(p.versions) {
		if v.Data == data && (node == "" || v.indexOn(node) >= 0) {
			return i
		}
	}
	return -1
}

// KeptData returns a database's kept version with the given data ID and a copy on the node, or nil. An
// empty node matches any version with that ID. The caller must not change the result.
func (v *View) KeptData(node placement.NodeID, chain placement.ChainID, data string) *Version {
	p := v.past.of(chain)
	if i := p.versionWith(data, node); i >= 0 && data != "" {
		return &p.versions[i]
	}
	return nil
}

// ReleasedData reports whether the node must delete its database copy with the given data ID, because the
// copy was purged or its version has ended.
func (v *View) ReleasedData(node placement.NodeID, chain placement.ChainID, data string) bool {
	return v.unlisted.isReleased(node, chain, data)
}

func (u unlistedCopies) isReleased(node placement.NodeID, chain placement.ChainID, data string) bool {
	return slices.ContainsFunc(u.on(node, chain), func(s UnlistedCopy) bool { return s.Data == data && s.isReleased() })
}
