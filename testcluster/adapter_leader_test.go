package testcluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/placement"
)

// vacancy returns how long db was vacant before its last grant, in cluster time, and that grant.
func (s *stores) vacancy() (time.Duration, placement.Decision) {
	var ended, granted placement.Record
	for _, r := range s.Decisions() {
		switch r.Decision.Kind {
		case placement.KindExpire, placement.KindRelease:
			ended = r
		case placement.KindGrant:
			granted = r
		}
	}
	return granted.At.Sub(ended.At), granted.Decision
}

// follower returns a primary of db that is not Holdfast's leader.
func (s *stores) follower(primary int) int {
	if primary != s.Leader() {
		return primary
	}
	s.Stop(primary)
	s.next(primary)
	s.Restart(primary)
	return s.follower(s.whole(3))
}

// Seals wake the leader, so a failover does not wait for a tick. A primary whose node stops is told its
// successor in time, and that is not the replica that lags.
func TestFailoverCostsRoundTrips(t *testing.T) {
	skipShort(t)
	withStores(t, 3, func(s *stores) {
		old := s.follower(s.create(3, 1))
		s.powerOff(old)
		s.next(old)
		if took, _ := s.vacancy(); took > 100*time.Millisecond {
			s.t.Errorf("after a power-off, the chain was vacant for %v", took)
		}
		s.powerOn(old)

		old = s.whole(3)
		lagging := s.members(old)[0]
		s.set(lagging, memstore.Lagging)
		s.write()
		s.Advance(3 * time.Second)
		s.Stop(old)
		s.next(old, lagging)
		if took, grant := s.vacancy(); took > 100*time.Millisecond || grant.Reason.Name != placement.ReasonSuccessor {
			s.t.Errorf("after a stop, the chain was vacant for %v, and granted because %v", took, grant.Reason)
		}
	})
}

// R7: with 0 acks the leader waits 2 s, and grants the best seal. Holdfast's leader changes during that wait:
// the next one gets all seals again, and waits as long itself.
func TestR7ZeroAcksWithNewLeader(t *testing.T) {
	skipShort(t)
	withStores(t, 3, func(s *stores) {
		old := s.follower(s.create(3, 0))
		leader := s.Leader()
		other := slices.DeleteFunc(s.members(old), func(i int) bool { return i == leader })[0]
		s.set(other, memstore.Lagging)
		s.write()
		s.powerOff(old)
		s.WaitFor("the chain is vacant", time.Minute, func() bool { return s.owner().Vacant() })
		s.Advance(1200 * time.Millisecond)
		s.must(nil, s.Node(leader).Node().Transfer(s.t.Context(), s.ID(other), "test"))
		s.WaitFor("the new leader's first entry", time.Minute, func() bool { return s.Leader() == other })
		elected := time.Now()
		s.WaitFor("a grant", time.Minute, func() bool { return !s.owner().Vacant() })
		if took := time.Since(elected); (took - 2*time.Second).Abs() > 150*time.Millisecond {
			s.t.Errorf("the new leader granted the chain after %v", took)
		}
		s.next(old, other)
		if _, grant := s.vacancy(); grant.Reason.Name != placement.ReasonAllowDataLoss {
			s.t.Errorf("granted because %v", grant.Reason)
		}
	})
}

// R5: the servers of a primary are cut off from its replicas, while its node still reaches the leader.
func TestPrimaryWithoutReplicasYields(t *testing.T) {
	skipShort(t)
	withStores(t, 3, func(s *stores) {
		old := s.create(3, 1)
		s.write()
		s.set(old, memstore.Cut)
		if s.fleet.Write(db) { // it puts the primary ahead of its replicas
			s.t.Fatal("a write was confirmed without a replica")
		}
		s.next(old)
		s.write()
		s.set(old, 0)
		s.whole(3)
	})
}
