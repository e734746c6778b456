package fsm

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The copies of a chain with acks that was deleted or reverted, and those that an operator's grant leaves
// behind, are versions like those of a stored content (docs/internals/rules.md#r10). All of this file is of
// [placement.KeptDataLevel].

// versionName returns what stands for the hash in a version of a chain with acks. Several versions can
// have one data ID, so the revision of their cause tells them apart.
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

// addCopy adds the copy on node to a version with Data, unless it has one there.
func (v *Version) addCopy(node placement.NodeID) {
	if v.on(node) < 0 {
		_, epoch := placement.ParseDataID(v.Data)
		v.Copies = append(v.Copies, VersionCopy{Node: node, Epoch: epoch})
	}
}

// keepsData reports whether c has acks, and data that can be kept as a version.
func (t *tx) keepsData(c *placement.Chain) bool {
	return t.level >= placement.KeptDataLevel && new(t.live()).Replication(c.ID) != nil
}

// keepData makes a version of all present copies of c, which is about to be deleted or to take other data.
// If the chain has had no primary, they are empty, and are deleted instead. Then it returns false.
func (t *tx) keepData(p *past, c *placement.Chain, why VersionState) bool {
	r := sealed(t.owners.of(c.ID))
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
		return r.Retains(at.Node) || t.unlisted.released(at.Node, c.ID, r.ID) // it has yet to make its copy
	})
	for _, node := range t.takeUnlisted(c.ID, r.ID) {
		v.addCopy(node)
	}
	switch {
	case len(r.Members) == 0 && !r.Doubted:
		t.release(c.ID, v)
		return false
	case why == VersionDeleted:
		v.Replication = r
	case len(v.Copies) == 0:
		return false
	case why == VersionFound:
		v.Expires = placement.Never
	}
	t.keep(p, v)
	return true
}

// keepDeletedData is keepDeleted for a chain with acks.
func (t *tx) keepDeletedData(c *placement.Chain, final bool) *past {
	p := t.past.edit(c.ID)
	t.settleVersions(p)
	final = final || t.config.DeleteGrace == 0
	kept := t.keepData(p, c, VersionDeleted)
	if kept && final {
		t.release(c.ID, p.take(p.lastDeleted()))
	}
	if !kept && !final {
		t.keepContent(p, c, VersionDeleted) // only the spec
	}
	return p
}

// takeUnlisted forgets the unlisted copies with some data, and returns their nodes. It leaves those that
// were purged, or have expired.
func (t *tx) takeUnlisted(id placement.ChainID, data string) (nodes []placement.NodeID) {
	for _, s := range t.unlisted.of(id) {
		if s.Data == data && !s.released() {
			t.unlisted.delete(s)
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// released reports whether s is a copy of a chain with acks that was purged, or whose version has ended.
func (s UnlistedCopy) released() bool { return s.Data != "" && s.Foreign && s.Verdict == CopyDiscard }

// mayTakeData refuses while the owner of an earlier chain of another kind has not given it back.
func (t *tx) mayTakeData(id placement.ChainID) Result {
	if o := t.owners.of(id); !o.Vacant() && o.Replication == nil {
		return refuse(placement.StaleDecision, "%s is giving back an earlier chain %s; try again", o.Node, id)
	}
	return Result{}
}

// takeData makes the copies of v those of c, which must be writable, and which the caller stores. If v has
// no Replication, nothing proves which copy is complete, so an operator must grant the chain.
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
		r.DirectTTL = new(t.live()).LeaseTTL() // its last primary may still serve (docs/internals/rules.md#r11)
	}
	r.Revision = t.nextRevision()
	r.Seal = placement.Token(t.rev)
	next := placement.Owner{Chain: c.ID, Since: t.now}
	if o := t.owners.of(c.ID); !o.Vacant() { // only the owner itself can end its ownership
		t.yield(o, "", placement.YieldReverted)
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

// switchData gives a chain the data of v, and keeps what it had as a version in the state why.
func (t *tx) switchData(p *past, old *placement.Chain, v Version, why VersionState) {
	if i := p.index(v.SHA256); i >= 0 {
		p.take(i)
	}
	t.keepData(p, old, why)
	c := old.Clone()
	v.Replication = nil // it may have had other acks
	t.takeData(c, v)
	if why == VersionReplaced { // the choice of an operator stands: see continues
		c.Generation = placement.Generation(t.nextRevision())
	}
	t.putChain(c)
	t.putPast(p)
	for _, h := range old.Holders {
		t.endDrain(h.Node)
	}
}

// revertData is revertChain for a chain with acks.
func (t *tx) revertData(b *RevertChain) Result {
	if o, refusal := t.replicated(b.Chain); o == nil {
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
	t.settleVersions(p)
	t.switchData(p, old, all[i], VersionReplaced)
	return Result{Chain: t.chain(b.Chain)}
}

// keepLeftBehind keeps a copy of c that the last lossy grant has left behind on node. The grace of its
// version starts again, because the node may have been away.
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
	t.keep(p, v)
	t.putPast(p)
	t.updateForeign(c.ID)
}

// updateRetained makes [placement.Replication].Retained follow the versions of a chain. It reports whether
// that has changed it.
func (s *state) updateRetained(p *past) bool {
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

// versionWith returns the index of the last version that has some data on node, or with "" on any. It
// returns -1 if there is none.
func (p *past) versionWith(data string, node placement.NodeID) int {
	for i, v := range slices.Backward(p.versions) {
		if v.Data == data && (node == "" || v.on(node) >= 0) {
			return i
		}
	}
	return -1
}

// KeptData returns the version of a chain with acks to which the copy of some data on node belongs, or nil.
// With node "", it returns any version with that data. The caller must not change it.
func (v *View) KeptData(node placement.NodeID, chain placement.ChainID, data string) *Version {
	p := v.past.of(chain)
	if i := p.versionWith(data, node); i >= 0 && data != "" {
		return &p.versions[i]
	}
	return nil
}

// ReleasedData reports whether node must delete its copy of some data of a chain with acks, because it was
// purged, or its version has ended.
func (v *View) ReleasedData(node placement.NodeID, chain placement.ChainID, data string) bool {
	return v.unlisted.released(node, chain, data)
}

func (u unlistedCopies) released(node placement.NodeID, chain placement.ChainID, data string) bool {
	return slices.ContainsFunc(u.on(node, chain), func(s UnlistedCopy) bool { return s.Data == data && s.released() })
}
