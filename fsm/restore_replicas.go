package fsm

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A snapshot cannot take back what the software of a chain with acks has written, nor which copies have
// it. This file keeps such chains safe through a restore (docs/internals/rules.md#r7).

// outlastsRestore reports whether a restore leaves the present chain is, which may be nil, as it is: it has
// acks, or has replaced a chain with acks, and the saved state does not know its data.
func outlastsRestore(is *placement.Chain, saved, present *placement.View) bool {
	if is == nil || is.Spec.Pool != "" {
		return false
	}
	was := saved.Chain(is.ID)
	if is.Spec.Acks == nil {
		return was != nil && was.Spec.Acks != nil
	}
	return !sameData(saved.Replication(is.ID), present.Replication(is.ID))
}

// sameData reports whether a and b, which may be nil, belong to the same chain.
func sameData(a, b *placement.Replication) bool { return a != nil && b != nil && a.ID == b.ID }

// keepReplicated keeps the present chains with acks. Those that the snapshot knows get their saved spec.
func (s *state) keepReplicated(present *View) {
	saved := s.live()
	present.Chains.Ascend("", func(id placement.ChainID, is *placement.Chain) bool {
		switch was := s.chain(id); {
		case outlastsRestore(is, &saved, &present.View):
			if was != nil {
				s.removeChain(was)
			}
			s.chains.Set(id, is)
		case is.Spec.Acks != nil:
			c := was.Clone()
			c.Holders, c.EverReady = slices.Clone(is.Holders), is.EverReady
			s.fitAcks(c, is.Spec)
			s.chains.Set(id, c)
		}
		return true
	})
}

// fitAcks gives the restored chain c, which is writable, the acks under which its data was last written. They
// differ from the saved ones if another chain has adopted that data.
func (s *state) fitAcks(c *placement.Chain, last *placement.Spec) {
	spec := *c.Spec
	spec.Acks = last.Acks
	spec.OnSilence = last.OnSilence // its primary goes on as it does
	spec.Desired = max(spec.Desired, *last.Acks+1)
	c.Spec = s.specs.share(&spec)
}

// CheckRestore returns the error with which [Rewrite] would refuse saved because of the chains of present.
func CheckRestore(saved, present *View) error { return checkReserved(&saved.View, &present.View) }

// checkReserved returns an error if a chain would outlast a restore, although a saved pool needs its id.
func checkReserved(saved, present *placement.View) (err error) {
	present.Chains.Ascend("", func(id placement.ChainID, is *placement.Chain) bool {
		if p := saved.ReservedBy(id); p != nil && !p.Deleted && outlastsRestore(is, saved, present) {
			err = fmt.Errorf("chain %s has acks, so a restore keeps it, but pool %s of the snapshot reserves "+
				"that id; move its data to another chain, and delete it first", id, p.ID)
		}
		return err == nil
	})
	return err
}

// doubt marks the members of a deleted chain as outdated. Lost log entries may have undeleted it.
func (v *Version) doubt() {
	if v.Replication != nil {
		v.Replication = new(*v.Replication)
		v.Replication.Doubted = true
	}
}

// doubtMembers marks the chains with acks whose members the present state does not know for certain. It follows
// keepOwners. saved has the owners of the snapshot.
func (s *state) doubtMembers(saved *ownerTable, present *View, from origin) {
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
		default: // yet another chain is being given back, so this one begins anew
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

// deletedData returns the version that the deletion of a saved chain with acks has left on disk, or nil. saved
// may be nil.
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
	s.fitAcks(c, v.Spec)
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

// forgetVersionsWith lets the kept copies with some data count as those of their chain again. Lost log
// entries may have made one of them the primary (docs/internals/rules.md#r9).
func (s *state) forgetVersionsWith(id placement.ChainID, data string) {
	p := s.past.edit(id)
	p.versions = slices.DeleteFunc(p.versions, func(v Version) bool { return v.Data == data })
	s.past.set(p)
}
