package testcluster_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// stores is a cluster whose nodes have adapters for a store in memory. Its methods are about the chain db.
type stores struct {
	*testcluster.Cluster
	t     *testing.T
	fleet *memstore.Fleet
}

const (
	db         = "db"
	storeLease = 2 * time.Second // short, because fake time costs processor time
)

// skipShort leaves a test out of the runs with the race detector.
func skipShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow under the race detector, for which TestR5HandOver is enough")
	}
}

// withStores runs a test on a cluster with three voters.
func withStores(t *testing.T, nodes int, test func(s *stores)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(startStores(t, nodes, 1)) })
}

func startStores(t *testing.T, nodes int, seed int64) *stores {
	return startStoresFrom(t, 1, nodes, seed)
}

// startStoresFrom gives no adapter to the nodes before first.
func startStoresFrom(t *testing.T, first, nodes int, seed int64) *stores {
	s := &stores{t: t, fleet: memstore.New(func(err error) { t.Error(err) })}
	s.Cluster = testcluster.Start(t, testcluster.Options{
		Nodes: nodes, NonVoters: nodes - 3, Seed: seed,
		Config: func(i int, cfg *agent.Config) {
			cfg.Profile = cluster.ProfileLocal
			if i >= first {
				cfg.Adapter = s.fleet.Adapter(placement.NodeID(cfg.Node))
			}
		},
	})
	s.must(s.Client().PatchConfig(t.Context(), map[string]any{"lease_ttl": storeLease.String()}))
	s.fleet.Link(func(a, b placement.NodeID) bool { return s.Connected(s.Number(a), s.Number(b)) })
	return s
}

// must fails the test if a call has failed.
func (s *stores) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// create creates db, and returns its primary.
func (s *stores) create(copies, acks int) int {
	s.t.Helper()
	s.must(s.Client().PutChain(s.t.Context(), db, api.Spec{Desired: &copies, Acks: &acks}))
	return s.whole(copies)
}

// whole waits until db has so many members, which are its holders and have all of a serving primary. It returns that.
func (s *stores) whole(copies int) (primary int) {
	s.t.Helper()
	s.WaitFor("all copies are in step", time.Minute, func() bool {
		leader := s.Leader()
		if primary = s.Owner(db); primary == 0 || leader == 0 {
			return false
		}
		v, stand := s.View(leader), s.Node(leader).Node().Standings().Of(db, s.ID(primary))
		c := v.Chain(db)
		return c != nil && len(c.Holders) == copies && v.LiveCount(c) == copies && len(s.members()) == copies &&
			stand != nil && stand.Serving && len(stand.Lags) == copies-1 &&
			!slices.ContainsFunc(stand.Lags, func(l placement.Lag) bool { return l.Offset > 0 })
	})
	return primary
}

// owner returns the ownership of db in the newest state.
func (s *stores) owner() *placement.Owner {
	newest := s.View(1)
	for _, i := range s.Nodes() {
		if v := s.View(i); v.Index > newest.Index {
			newest = v
		}
	}
	return newest.Owner(db)
}

// members returns the members of db, except some.
func (s *stores) members(except ...int) (nodes []int) {
	for _, m := range s.owner().Replication.Members {
		if i := s.Number(m.Node); !slices.Contains(except, i) {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

func (s *stores) set(i int, faults memstore.Fault) { s.fleet.Set(s.ID(i), faults) }

func (s *stores) powerOff(i int) {
	s.t.Helper()
	s.set(i, memstore.Off)
	s.Kill(i)
}

func (s *stores) powerOn(i int) {
	s.t.Helper()
	s.set(i, 0)
	s.Restart(i)
}

// write makes a write that must be confirmed.
func (s *stores) write() {
	s.t.Helper()
	if !s.fleet.Write(db) {
		s.t.Fatal("a write was not confirmed")
	}
}

// next waits until a node other than old serves, and checks that it is none of wrong, and has every write.
func (s *stores) next(old int, wrong ...int) int {
	s.t.Helper()
	primary := s.WaitOwner(db, old)
	if lost := s.fleet.Counts(db).Lost; lost > 0 || slices.Contains(wrong, primary) {
		s.t.Fatalf("node %d is the primary after node %d, and %d writes are lost; it must be none of %v", primary, old, lost, wrong)
	}
	return primary
}

// staysVacant waits until db is vacant, and checks that it stays so for longer than the leader waits for seals.
func (s *stores) staysVacant() {
	s.t.Helper()
	s.WaitFor("the chain is vacant", time.Minute, func() bool { return s.owner().Vacant() })
	seal := s.owner().Replication.Seal
	s.Advance(3 * time.Second)
	if o := s.owner(); !o.Vacant() || o.Replication.Seal != seal {
		s.t.Fatalf("node %s got the chain, and %d writes are lost", o.Replication.Primary, s.fleet.Counts(db).Lost)
	}
}
