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
func survivesRestore(is *placement.Chain, saved, present *placement.View) bool {
	if is == nil || is.Spec.Pool != "" {
		return false
	}
	was := saved.Chain(is.ID)
	if is.Spec.Acks == nil {
		return was != nil && was.Spec.Acks != nil
	}
	return !sameData(saved.Replication(is.ID), present.Replication(is.ID))
}

// sameData reports whether both replication states are non-nil, and have the same data ID.
func sameData(a, b *placement.Replication) bool { return a != nil && b != nil && a.ID == b.ID }

// keepDatabases keeps the present databases. Those that the snapshot knows get their saved spec.
func (s *state) keepDatabases(present *View) {
	saved := s.liveView()
	present.Chains.Ascend("", func(id placement.ChainID, is *placement.Chain) bool {
		switch was := s.chain(id); {
		case survivesRestore(is, &saved, &present.View):
			if was != nil {
				s.removeChain(was)
			}
			s.chains.Set(id, is)
		case is.Spec.Acks != nil:
			c := was.Clone()
			c.Holders, c.EverReady = slices.Clone(is.Holders), is.EverReady
			s.carryOverAcks(c, is.Spec)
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

// CheckRestore returns the error with which [Rewrite] would refuse saved because of the chains of present.
func CheckRestore(saved, present *View) error { return checkReserved(&saved.View, &present.View) }

// checkReserved returns an error if a chain would outlast a restore, although a saved pool needs its id.
func checkReserved(saved, present *placement.View) (err error) {
	present.Chains.Ascend("", func(id placement.ChainID, is *placement.Chain) bool {
		if p := saved.ReservedBy(id); p != nil && !p.Deleted && survivesRestore(is, saved, present) {
			err = fmt.Errorf("chain %s has acks, so a restore keeps it, but pool %s of the snapshot reserves "+
				"that id; move its data to another chain, and delete it first", id, p.ID)
		}
		return err == nil
	})
	return err
}

// doubtMembers marks the member set of a deleted database as possibly outdated, because lost log entries
// may have undeleted the database.
func (v *Version) doubtMembers() {
	if v.Replication != nil {
		v.Replication = new(*v.Replication)
		v.Replication.Doubted = true
	}
}

// doubtMembers sets Replication.Doubted on the databases whose members the present state does not know for
// certain. It must run after keepOwners. saved has the owners of the snapshot.
func (s *state) doubtMembers(saved *ownerTable, present *View, from restoreKind) {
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
		case sameData(o.Replication, was.Replication): // it has just been deleted
			r = *o.Replication
		default: // the owner still holds a different chain with this id, so the database starts anew
			continue
		}
		r.Doubted = true
		if v := deletedData(&r, c.ID, present); v != nil && from == ownSnapshot {
			r = *v.Replication
			s.undeleteData(c, v)
		}
		if r.Doubted {
			s.forgetVersionsWith(c.ID, r.ID)
		}
		r.Seal = placement.Token(s.nextRevision()) // the counter is above every token
		next := *o
		if next.Replication, next.To = &r, ""; !o.Vacant() {
			next.Yielding = placement.YieldRestored
		}
		s.owners.set(c.ID, &next)
		s.updateRetained(s.past.edit(c.ID))
	}
}

// deletedData returns the version that the deletion of a saved database has left on disk, or nil. saved may
// be nil.
func deletedData(saved *placement.Replication, id placement.ChainID, present *View) *Version {
	for _, v := range present.past.of(id).versions {
		if sameData(saved, v.Replication) && len(v.Copies) > 0 {
			return &v
		}
	}
	return nil
}

// undeleteData gives a restored chain the copies that its members had when it was deleted.
func (s *state) undeleteData(old *placement.Chain, v *Version) {
	c := old.Clone()
	s.carryOverAcks(c, v.Spec)
	c.Holders = nil
	for _, at := range v.Copies {
		if v.Replication.Member(at.Node) != nil {
			s.addFoundHolder(c, at.Node)
		}
	}
	slices.SortFunc(c.Holders, byNode)
	c.Revision = s.nextRevision()
	s.chains.Set(c.ID, c)
	p := s.past.edit(c.ID)
	p.take(p.index(v.SHA256))
	s.past.set(p)
}

// forgetVersionsWith forgets a database's kept versions with the given data ID, so that their copies count
// as ordinary copies again. Lost log entries may have made one of them the primary
// (docs/internals/rules.md#r9).
func (s *state) forgetVersionsWith(id placement.ChainID, data string) {
	p := s.past.edit(id)
	p.versions = slices.DeleteFunc(p.versions, func(v Version) bool { return v.Data == data })
	s.past.set(p)
}
