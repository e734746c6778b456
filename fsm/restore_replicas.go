package fsm

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Restoring a snapshot undoes neither a database's writes, nor changes in which replicas have them. This
// file keeps databases safe through a restore (docs/internals/rules.md#r7).

// survivesRestore reports whether a restore leaves a present chain unchanged, because the snapshot does not
// know its data. This applies to a database, and to a chain that has replaced a saved database. The chain
// may be nil.
func survivesRestore(current *placement.Chain, saved, present *placement.View) bool {
	if current == nil || current.Spec.Pool != "" {
		return false
	}
	savedChain := saved.Chain(current.ID)
	if current.Spec.Acks == nil {
		return savedChain != nil && savedChain.Spec.Acks != nil
	}
	return !sameData(saved.Replication(current.ID), present.Replication(current.ID))
}

// sameData reports whether both replication states are non-nil, and have the same data ID.
func sameData(a, b *placement.Replication) bool { return a != nil && b != nil && a.ID == b.ID }

// carryOverDatabases keeps the present databases. Those that the snapshot knows get their saved spec.
func (s *state) carryOverDatabases(present *View) {
	saved := s.liveView()
	present.Chains.Ascend("", func(id placement.ChainID, current *placement.Chain) bool {
		switch savedChain := s.chain(id); {
		case survivesRestore(current, &saved, &present.View):
			if savedChain != nil {
				s.removeChain(savedChain)
			}
			s.chains.Set(id, current)
		case current.Spec.Acks != nil:
			c := savedChain.Clone()
			c.Holders, c.EverReady = slices.Clone(current.Holders), current.EverReady
			s.carryOverAcks(c, current.Spec)
			s.chains.Set(id, c)
		}
		return true
	})
}

// carryOverAcks gives the restored chain c, which is writable, the acks under which its data was last written. They
// differ from the saved ones if another chain has adopted that data.
func (s *state) carryOverAcks(c *placement.Chain, last *placement.Spec) {
	spec := *c.Spec
	spec.Acks = last.Acks
	spec.OnSilence = last.OnSilence // the running primary keeps its setting
	spec.Desired = max(spec.Desired, *last.Acks+1)
	c.Spec = s.specs.intern(&spec)
}

// CheckRestore returns the error with which [Rewrite] would refuse a snapshot that conflicts with the
// present chains.
func CheckRestore(saved, present *View) error { return checkReservedIDs(&saved.View, &present.View) }

// checkReservedIDs returns an error if a chain would outlast a restore, although a saved pool needs its id.
func checkReservedIDs(saved, present *placement.View) (err error) {
	present.Chains.Ascend("", func(id placement.ChainID, is *placement.Chain) bool {
		if p := saved.ReservedBy(id); p != nil && !p.Deleted && survivesRestore(is, saved, present) {
			err = fmt.Errorf("chain %s has acks, so a restore keeps it, but pool %s of the snapshot reserves "+
				"that id; move its data to another chain, and delete it first", id, p.ID)
		}
		return err == nil
	})
	return err
}

// markMembersDoubted marks the member set of a deleted database as possibly outdated, because lost log entries
// may have undeleted the database.
func (v *Version) markMembersDoubted() {
	if v.Replication != nil {
		v.Replication = new(*v.Replication)
		v.Replication.Doubted = true
	}
}

// markMembersDoubted sets Replication.Doubted on the databases whose members the present state does not
// know for certain. It must run after carryOverOwners. saved has the owners of the snapshot.
func (s *state) markMembersDoubted(saved *ownerTable, present *View, from restoreKind) {
	for _, was := range saved.list() {
		c, o := s.chain(was.Chain), s.owners.of(was.Chain)
		if was.Replication == nil || c == nil || c.Spec.Acks == nil {
			continue
		}
		var r placement.Replication
		switch is := present.Chain(c.ID); {
		case from == ownLog && o.Yielding != placement.YieldDeleted:
			r = *o.Replication
		case is != nil && is.Spec.Acks != nil, was.Yielding == placement.YieldDeleted:
			continue
		case o.Vacant(), s.level >= placement.KeptDataLevel && o.Replication != nil:
			r = *was.Replication
		case sameData(o.Replication, was.Replication): // the database has just been deleted
			r = *o.Replication
		default: // the owner still holds a different chain with this id, so the database starts anew
			continue
		}
		r.Doubted = true
		if v := deletedDatabaseVersion(&r, c.ID, present); v != nil && from == ownSnapshot {
			r = *v.Replication
			s.undeleteDatabase(c, v)
		}
		if r.Doubted {
			s.forgetVersionsWith(c.ID, r.ID)
		}
		r.Seal = placement.Token(s.nextRevision()) // a new revision is above every fencing token
		next := *o
		if next.Replication, next.To = &r, ""; !o.Vacant() {
			next.Yielding = placement.YieldRestored
		}
		s.owners.set(c.ID, &next)
		s.updateRetainedNodes(s.versions.cloneOf(c.ID))
	}
}

// deletedDatabaseVersion returns the version that the deletion of a saved database has left on disk, or nil. saved may
// be nil.
func deletedDatabaseVersion(saved *placement.Replication, id placement.ChainID, present *View) *Version {
	for _, v := range present.versions.of(id).versions {
		if sameData(saved, v.Replication) && len(v.Copies) > 0 {
			return &v
		}
	}
	return nil
}

// undeleteDatabase gives a restored chain the copies that its members had when it was deleted.
func (s *state) undeleteDatabase(old *placement.Chain, v *Version) {
	c := old.Clone()
	s.carryOverAcks(c, v.Spec)
	c.Holders = nil
	for _, at := range v.Copies {
		if v.Replication.Member(at.Node) != nil {
			s.addUnconfirmedHolder(c, at.Node)
		}
	}
	slices.SortFunc(c.Holders, byNode)
	c.Revision = s.nextRevision()
	s.chains.Set(c.ID, c)
	p := s.versions.cloneOf(c.ID)
	p.removeAt(p.indexOfHash(v.SHA256))
	s.versions.set(p)
}

// forgetVersionsWith forgets a database's kept versions with the given data ID, so that their copies count
// as ordinary copies again. Lost log entries may have made one of them the primary
// (docs/internals/rules.md#r9).
func (s *state) forgetVersionsWith(id placement.ChainID, data string) {
	p := s.versions.cloneOf(id)
	p.versions = slices.DeleteFunc(p.versions, func(v Version) bool { return v.Data == data })
	s.versions.set(p)
}
