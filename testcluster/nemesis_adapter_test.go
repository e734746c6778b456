package testcluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// storeFaults are the faults of TestAdapterNemesis. Each begins on a node, and returns its end.
var storeFaults = []struct {
	name  string
	begin func(s *stores, i int) (end func())
}{
	{"power-off", func(s *stores, i int) func() { s.powerOff(i); return func() { s.powerOn(i) } }},
	{"stop", func(s *stores, i int) func() { s.Stop(i); return func() { s.Restart(i) } }},
	{"kill of the node alone", func(s *stores, i int) func() {
		s.set(i, memstore.Broken)
		s.Kill(i)
		return func() { s.set(i, memstore.Off); s.powerOn(i) }
	}},
	{"pause", func(s *stores, i int) func() {
		s.set(i, memstore.Paused)
		s.Pause(i)
		return func() { s.set(i, 0); s.Resume(i) }
	}},
	{"partition", func(s *stores, i int) func() { s.Partition([]int{i}); return s.Heal }},
	{"paused servers", storeFault(memstore.Paused)},
	{"lag", storeFault(memstore.Lagging)},
	{"cut servers", storeFault(memstore.Cut)},
	{"ended servers", storeFault(memstore.Off)},
	{"drain", func(s *stores, i int) func() {
		id := string(s.ID(i))
		_, _ = s.Client().Drain(s.shortly(), id, 0, "test") // there may be no leader
		return func() { _, _ = s.Client().Uncordon(s.shortly(), id, "test") }
	}},
}

func storeFault(f memstore.Fault) func(*stores, int) func() {
	return func(s *stores, i int) func() { s.set(i, f); return func() { s.set(i, 0) } }
}

// No confirmed write is lost, no two primaries confirm writes, and every chain recovers, whatever faults overlap.
// A disk is lost only when all copies are in step. With -nemesis.seeds, each seed has more rounds.
func TestAdapterNemesis(t *testing.T) {
	seeds, rounds := *nemesisSeeds, 5
	if seeds == 0 {
		sweep.Only(t)
		seeds, rounds = 3, 1
	}
	t.Parallel()
	for seed := *nemesisSeed; seed < *nemesisSeed+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s, rng := startStores(t, 5, seed), rand.New(rand.NewPCG(uint64(seed), 28))
				chains := map[placement.ChainID][2]int{"a": {3, 1}, "b": {3, 1}, "c": {4, 2}, "d": {2, 1}}
				for id, spec := range chains {
					s.must(s.Client().PutChain(t.Context(), string(id), api.Spec{Desired: &spec[0], Acks: &spec[1]}))
				}
				s.Settle()
				for range rounds {
					s.fleet.Wipe(s.ID(1 + rng.IntN(s.Len())))
					s.breakAtRandom(rng)
					s.Settle()
					for id := range chains {
						if !s.fleet.Write(id) || s.fleet.Counts(id).Lost > 0 {
							t.Fatalf("chain %s confirms no write, or has lost some: %+v", id, s.fleet.Counts(id))
						}
					}
				}
			})
		})
	}
}

// breakAtRandom causes faults on up to three nodes at a time, and ends them all.
func (s *stores) breakAtRandom(rng *rand.Rand) {
	ends := map[int]func(){}
	for range 8 {
		i := 1 + rng.IntN(s.Len())
		if end := ends[i]; end != nil {
			s.t.Logf("%v: node %d is mended", time.Now().Format("04:05.000"), i)
			end()
			delete(ends, i)
		} else if len(ends) < 3 {
			fault := storeFaults[rng.IntN(len(storeFaults))]
			s.t.Logf("%v: node %d: %s", time.Now().Format("04:05.000"), i, fault.name)
			ends[i] = fault.begin(s, i)
		}
		s.Advance(time.Duration(rng.Int64N(int64(storeLease)<<rng.IntN(2))) >> (4 * rng.IntN(2)))
	}
	for _, i := range s.Nodes() {
		if end := ends[i]; end != nil {
			end()
		}
	}
	for _, i := range s.Nodes() { // a drain may have outlasted its end
		s.WaitFor("the node is eligible", time.Minute, func() bool {
			n, err := s.Client().Uncordon(s.shortly(), string(s.ID(i)), "test")
			return err == nil && n != nil
		})
	}
}

// shortly returns a context for a call that may find no leader.
func (s *stores) shortly() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	s.t.Cleanup(cancel)
	return ctx
}
