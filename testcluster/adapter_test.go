package testcluster_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/placement"
)

// R1: a copy leaves the members, and is dropped, only once others have all that it had. The only replica is
// drained while its replacement lags, and then the primary loses power. At last the primary itself is drained.
func TestR1LeavingCopyCounts(t *testing.T) {
	skipShort(t)
	withStores(t, 4, func(s *stores) {
		primary := s.create(2, 1)
		leaving := s.members(primary)[0]
		for _, i := range s.Nodes() {
			if i != primary && i != leaving {
				s.set(i, memstore.Lagging)
			}
		}
		s.must(s.Client().Drain(s.t.Context(), string(s.ID(leaving)), 0, "test"))
		s.WaitFor("the copy is to be dropped", time.Minute, func() bool { return !s.View(primary).Chain(db).Wanted(s.ID(leaving)) })
		s.Advance(3 * time.Second) // it was detached in vain
		s.write()
		s.powerOff(primary)
		if next := s.WaitOwner(db, primary); next != leaving || s.fleet.Counts(db).Lost > 0 {
			s.t.Fatalf("node %d is the primary, but only node %d had every write", next, leaving)
		}

		for _, i := range s.Nodes() {
			s.set(i, 0)
		}
		s.Restart(primary)
		primary = s.whole(2)
		if copies := s.fleet.Copies(s.ID(leaving)); len(copies) > 0 {
			s.t.Errorf("the drained node has %v", copies)
		}
		s.must(s.Client().Drain(s.t.Context(), string(s.ID(primary)), 0, "test"))
		s.next(primary, leaving)
		s.Settle()
		if copies := s.fleet.Copies(s.ID(primary)); len(copies) > 0 || len(s.members(primary)) != 2 {
			s.t.Errorf("the drained primary has %v, and the members are %v", copies, s.members())
		}
	})
}

// R2: a failover seals first, and grants the highest position. A primary loses power while a replica lags; it is
// paused; it is cut off; a replica returns as it dies; and Holdfast's leader dies during a failover.
func TestR2FailoverSealsFirst(t *testing.T) {
	skipShort(t)
	withStores(t, 4, func(s *stores) {
		old := s.create(3, 1)
		for _, fault := range []struct{ begin, end func(int) }{
			{s.powerOff, s.powerOn},
			{func(i int) { s.set(i, memstore.Paused); s.Pause(i) }, func(i int) { s.set(i, 0); s.fleet.Write(db); s.Resume(i) }},
			{func(i int) { s.Partition([]int{i}) }, func(int) { s.Heal() }},
			{func(i int) { s.set(i, memstore.Paused) }, func(i int) { s.set(i, 0) }}, // only its server
			// Its server goes on, and its replicas confirm its writes until they are sealed.
			{
				func(i int) { s.set(i, memstore.Broken); s.Kill(i) },
				func(i int) { s.fleet.Write(db); s.set(i, memstore.Off); s.powerOn(i) },
			},
		} {
			lagging := s.members(old)[0]
			s.set(lagging, memstore.Lagging)
			s.write()
			fault.begin(old)
			s.WaitFor("another primary", time.Minute, func() bool { s.fleet.Write(db); return s.owner().Replication.Primary != s.ID(old) })
			s.next(old, lagging)
			fault.end(old)
			s.set(lagging, 0)
			old = s.whole(3)
		}

		away := s.members(old)[0]
		s.powerOff(away)
		s.write()
		s.powerOff(old)
		s.powerOn(away)
		s.next(old, away)
		s.powerOn(old)

		old = s.whole(3)
		lagging := s.members(old)[0]
		s.set(lagging, memstore.Lagging)
		s.write()
		s.set(old, memstore.Off) // its node stays, so that a majority does
		s.WaitFor("the chain is vacant", time.Minute, func() bool { return s.owner().Vacant() })
		leader := s.Leader()
		s.Kill(leader)
		s.Restart(leader)
		s.next(old, lagging)
	})
}

// R3: a primary serves only once k replicas have its token. With k = 2 and four copies, one machine loses power and
// another one's servers are cut off, so that only one replica can follow.
func TestR3ServesOnceTokenIsConfirmed(t *testing.T) {
	skipShort(t)
	withStores(t, 4, func(s *stores) {
		old := s.create(4, 2)
		cut := s.members(old)[0]
		s.set(cut, memstore.Cut)
		s.write()
		s.powerOff(old)
		s.WaitFor("another primary", time.Minute, func() bool { return s.owner().Replication.Primary != s.ID(old) })
		s.Advance(time.Second)
		if primary := s.Owner(db); primary != 0 {
			s.t.Fatalf("node %d serves with one replica", primary)
		}
		s.set(cut, 0)
		s.next(old, cut)
		s.write()
	})
}

// R4: a copy starts sealed, and leads only under a new token. A primary's server restarts empty. Then the majority of
// the voters is lost, and the node that was the primary restarts without them.
func TestR4StartsSealed(t *testing.T) {
	skipShort(t)
	withStores(t, 3, func(s *stores) {
		old := s.create(3, 1)
		s.write()
		s.fleet.Wipe(s.ID(old))
		s.next(old)

		old = s.whole(3)
		token, others := s.owner().Token, s.members(old)
		s.Kill(others[0]) // their servers go on
		s.Kill(others[1])
		s.Advance(storeLease)
		if s.fleet.Write(db) {
			s.t.Error("a write was confirmed after the lease")
		}
		s.powerOff(old)
		s.powerOn(old)
		s.Advance(time.Second)
		if roles := slices.Collect(maps.Values(s.fleet.Copies(s.ID(old)))); roles[0] != holder.RoleSealed {
			s.t.Errorf("without a leader, the copy is a %s", roles[0])
		}
		s.Restart(others[0])
		s.Restart(others[1])
		if s.whole(3); s.owner().Token <= token || s.fleet.Counts(db).Lost > 0 {
			s.t.Errorf("token %d after %d, and writes are %+v", s.owner().Token, token, s.fleet.Counts(db))
		}
		if s.Kill(s.Owner(db)); s.fleet.Write(db) {
			s.t.Error("a node has ended without sealing its primary")
		}
	})
}

// R5: a hand-over is a planned failover. A primary waits for a successor that has just begun to lag; one that never
// catches up does not get the chain; and neither does a lagging replica when the primary's node stops.
//
//race:sample
func TestR5HandOver(t *testing.T) {
	withStores(t, 3, func(s *stores) {
		handOver := func(to int) {
			s.set(to, memstore.Lagging)
			s.write()
			s.must(s.Client().HandOver(s.t.Context(), db, string(s.ID(to)), "test"))
		}
		old := s.create(3, 1)
		to := s.members(old)[0]
		handOver(to)
		s.Advance(time.Second)
		if s.fleet.Write(db) {
			s.t.Error("the primary confirms a write after it was asked to yield")
		}
		s.set(to, 0)
		s.next(old, s.members(old, to)...)

		old = s.whole(3)
		to = s.members(old)[0]
		handOver(to)
		s.WaitFor("the hand-over ends", time.Minute, func() bool { return s.owner().Yielding != "" })
		s.next(0, to)
		s.set(to, 0)

		old = s.whole(3)
		lagging := s.members(old)[0]
		s.set(lagging, memstore.Lagging)
		s.write()
		s.Stop(old)
		s.next(old, lagging)
	})
}

// R6: a member that has lost its data stays a member, without a position. It returns empty as the primary dies, and
// was the only replica with a write, so the chain must wait for the primary.
func TestR6EmptyCopyHasNoPosition(t *testing.T) {
	skipShort(t)
	withStores(t, 3, func(s *stores) {
		old := s.create(3, 1)
		lagging, emptied := s.members(old)[0], s.members(old)[1]
		s.set(lagging, memstore.Lagging)
		s.write()
		s.powerOff(emptied)
		s.fleet.Wipe(s.ID(emptied))
		s.powerOff(old)
		s.powerOn(emptied) // it replays the log, in which it was no member at first
		s.staysVacant()
		s.powerOn(old)
		s.next(0, lagging, emptied)
		s.set(lagging, 0)
		s.whole(3)
	})
}

// R7: with too few seals a chain stays vacant, and says who is missing, until an operator grants it. With 0 acks the
// leader grants the best seal, and says that writes may be lost.
func TestR7TooFewSeals(t *testing.T) {
	skipShort(t)
	withStores(t, 3, func(s *stores) {
		old := s.create(3, 1)
		lagging, broken := s.members(old)[0], s.members(old)[1]
		s.set(lagging, memstore.Lagging)
		s.write()
		s.set(broken, memstore.Off)
		s.fleet.Wipe(s.ID(old))
		s.staysVacant()
		if chain, err := s.Client().Chain(s.t.Context(), db); err != nil || !strings.Contains(chain.Vacant.Why, string(s.ID(broken))) {
			s.t.Errorf("the chain does not name node %d: %+v, %v", broken, chain, err)
		}
		s.must(s.Client().Grant(s.t.Context(), db, api.GrantRequest{AllowDataLoss: true, Reason: "test"}))
		if primary, lost := s.WaitOwner(db), s.fleet.Counts(db).Lost; primary != lagging || lost == 0 {
			s.t.Errorf("node %d is the primary, with %d lost writes; want node %d, and some", primary, lost, lagging)
		}
		s.set(lagging, 0)
		s.set(broken, 0)
		s.whole(3)

		s.must(s.Client().DeleteChain(s.t.Context(), db, "test"))
		s.WaitFor("the chain is gone", time.Minute, func() bool { return s.owner() == nil })
		old = s.create(3, 0)
		lagging = s.members(old)[0]
		s.set(lagging, memstore.Lagging)
		s.write()
		s.powerOff(old)
		if primary := s.WaitOwner(db, old); primary == lagging {
			s.t.Errorf("node %d is the primary, although it lags", primary)
		}
		if !slices.ContainsFunc(s.Decisions(), func(r placement.Record) bool { return strings.Contains(r.Decision.Reason.Detail, "may be lost") }) {
			s.t.Error("no decision says that writes may be lost")
		}
	})
}

// The data of a purged chain is dropped, also beside a new chain with its id and on a node that was down. Data that the
// cluster does not know stays until it is purged. A node that cannot create a copy is replaced by another.
func TestAdapterHolders(t *testing.T) {
	skipShort(t)
	withStores(t, 4, func(s *stores) {
		old := s.create(3, 1)
		away, deleted := s.members(old)[0], holder.Replica{Chain: db, ID: s.owner().Replication.ID}
		orphan := holder.Replica{Chain: db, ID: "0ther-2"}
		s.powerOff(away)
		s.fleet.Plant(s.ID(away), orphan)
		s.must(s.Client().PurgeChain(s.t.Context(), db, "test"))
		s.must(s.Client().PutChain(s.t.Context(), db, api.Spec{Desired: new(3), Acks: new(1)}))
		s.powerOn(away)
		s.WaitFor("the new chain has a primary", time.Minute, func() bool { return s.Owner(db) != 0 && s.owner().Replication.ID != deleted.ID })
		s.Settle()
		for _, i := range s.Nodes() {
			if copies := s.fleet.Copies(s.ID(i)); copies[deleted] != "" || (copies[orphan] != "") != (i == away) {
				s.t.Errorf("node %d has %v", i, copies)
			}
		}

		s.must(s.Client().PurgeChain(s.t.Context(), db, "test"))
		s.Settle()
		if copies := s.fleet.Copies(s.ID(away)); len(copies) != 1 || copies[orphan] == "" {
			s.t.Fatalf("the node has %v, want only the orphan", copies)
		}
		s.must(s.Client().PurgeOrphan(s.t.Context(), string(s.ID(away)), db, "test"))
		s.WaitFor("the orphan is dropped", time.Minute, func() bool { return len(s.fleet.Copies(s.ID(away))) == 0 })

		for _, i := range s.Nodes() {
			s.set(i, memstore.Full)
		}
		s.must(s.Client().PutChain(s.t.Context(), db, api.Spec{Desired: new(3), Acks: new(1)}))
		s.WaitFor("a holder", time.Minute, func() bool { c := s.View(1).Chain(db); return c != nil && len(c.Holders) > 0 })
		full := s.Number(s.View(1).Chain(db).Holders[0].Node)
		for _, i := range s.Nodes() {
			if i != full {
				s.set(i, 0)
			}
		}
		if s.whole(3); slices.Contains(s.members(), full) {
			s.t.Errorf("node %d is a member, although it is full", full)
		}
	})
}
