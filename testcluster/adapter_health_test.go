package testcluster_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// editedAdapter lets a test change what an adapter reports.
type editedAdapter struct {
	holder.Adapter
	node  int
	edits *sync.Map // of node number to func(*holder.CopyState)
}

func (a editedAdapter) Do(ctx context.Context, s holder.Step) (holder.CopyState, error) {
	state, err := a.Adapter.Do(ctx, s)
	stored, _ := a.edits.Load(a.node)
	if edit, ok := stored.(func(*holder.CopyState)); ok {
		edit(&state)
	}
	return state, err
}

// measuredOn is the key of the edit with the free bytes, a uint64, that a node's adapter measures without a copy.
type measuredOn int

func (a editedAdapter) FreeBytes() (bytes uint64, known bool) {
	stored, _ := a.edits.Load(measuredOn(a.node))
	bytes, known = stored.(uint64)
	return bytes, known
}

// withEdits runs a test on four nodes, of which three have the chain.
func withEdits(t *testing.T, test func(s *stores, edits *sync.Map, spare int)) {
	skipShort(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		edits := new(sync.Map)
		s := &stores{t: t, fleet: memstore.New(func(err error) { t.Error(err) })}
		s.Cluster = testcluster.Start(t, testcluster.Options{
			Nodes: 4, NonVoters: 1, Seed: 1,
			Config: func(i int, cfg *agent.Config) {
				cfg.Adapter = editedAdapter{s.fleet.Adapter(placement.NodeID(cfg.Node)), i, edits}
				cfg.Profile = cluster.ProfileLocal
			},
		})
		s.must(s.Client().PatchConfig(t.Context(), map[string]any{
			"lease_ttl": storeLease.String(), "move_deadline": "10s",
		}))
		s.create(3, 1)
		members := s.members()
		spare := slices.DeleteFunc(s.Nodes(), func(i int) bool { return slices.Contains(members, i) })[0]
		test(s, edits, spare)
	})
}

func volume(free, size uint64) func(*holder.CopyState) {
	return func(state *holder.CopyState) {
		state.FreeBytes = &free
		state.SizeBytes = &size
	}
}

// S8: a copy that advances outlasts the deadline of its move, and is given up once it stands still.
func TestAdvancingCopyIsNotCancelled(t *testing.T) {
	withEdits(t, func(s *stores, edits *sync.Map, spare int) {
		edits.Store(spare, func(state *holder.CopyState) {
			state.Position = nil
			state.Progress = uint64(time.Now().UnixNano())
		})
		from := s.members(s.Owner(db))[0]
		s.must(s.Client().Move(s.t.Context(), db, string(s.ID(from)), string(s.ID(spare)), "test"))
		s.Advance(time.Second)
		move := s.View(s.Leader()).Chain(db).Moves[0].ID
		isOpen := func() bool {
			moves := s.View(s.Leader()).Chain(db).Moves
			return len(moves) > 0 && moves[0].ID == move
		}
		s.Advance(25 * time.Second)
		if !isOpen() {
			s.t.Fatal("the move was cancelled")
		}
		edits.Store(spare, func(state *holder.CopyState) { state.Position = nil })
		s.WaitFor("the move is cancelled", 15*time.Second, func() bool { return !isOpen() })
	})
}

// R5: a primary on a full volume hands over, and its node gets no copies until it has room. Nor does a node keep a
// new copy that does not fit.
func TestFullVolumes(t *testing.T) {
	withEdits(t, func(s *stores, edits *sync.Map, spare int) {
		const size = 1 << 30
		old := s.Owner(db)
		s.write()
		edits.Store(old, volume(0, size))
		s.next(old)
		closed := func() bool { return s.View(s.Leader()).Node(s.ID(old)).NoSpace }
		s.WaitFor("the state knows of the volume and the size", 10*time.Second, func() bool {
			return closed() && s.View(s.Leader()).Chain(db).StoredBytes() == size
		})

		edits.Store(spare, volume(size/2, 0))
		s.must(s.Client().Move(s.t.Context(), db, string(s.ID(old)), string(s.ID(spare)), "test"))
		s.Advance(5 * time.Second)
		v := s.View(s.Leader())
		if c := v.Chain(db); c.Wanted(s.ID(spare)) || !c.BackedOff(s.ID(spare), v.Now) || c.Failures > 0 {
			s.t.Errorf("the chain is %+v", c)
		}

		edits.Store(old, volume(size, size))
		s.WaitFor("the node has room again", 5*time.Second, func() bool { return !closed() })
		s.whole(3)
		s.write()
	})
}

// A copy stays on a small volume that has room, also under a new leader, and leaves when other files fill it.
func TestCopyLeavesFillingVolume(t *testing.T) {
	withEdits(t, func(s *stores, edits *sync.Map, _ int) {
		const size = 1 << 30
		small := s.members(s.Owner(db), s.Leader())[0]
		for _, i := range s.Nodes() {
			edits.Store(i, volume(100*size, size))
		}
		edits.Store(small, volume(size/2, size))
		s.Advance(10 * time.Second)
		leader := s.Leader()
		s.Stop(leader)
		s.Restart(leader)
		s.Advance(10 * time.Second)
		s.whole(3)
		holds := func() bool { return s.View(small).Chain(db).Holder(s.ID(small)) != nil }
		if !holds() {
			s.t.Fatal("the copy has left a volume that has room")
		}

		edits.Store(small, volume(size/16, size))
		s.WaitFor("the copy has left", 20*time.Second, func() bool { return !holds() })
		s.whole(3)
		s.write()
	})
}

// A node that a full volume has emptied gets copies again soon after a clean-up. While the volume stays full, the
// node is tried only if its adapter cannot measure without a copy, and then only once in the first minutes.
func TestEmptiedVolumeIsRefilled(t *testing.T) {
	sweep.Long(t)
	for name, c := range map[string]struct {
		measures            bool
		fullFor, refilledIn time.Duration
		attempts            int
	}{
		"measured":                   {true, 3 * time.Minute, 30 * time.Second, 0},
		"not measured, briefly full": {false, time.Minute, 2 * time.Minute, 0},
		"not measured, long full":    {false, 6 * time.Minute, 6 * time.Minute, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withEdits(t, func(s *stores, edits *sync.Map, _ int) {
				s.must(s.Client().PatchConfig(s.t.Context(), map[string]any{"cooldown": "5s"}))
				for _, id := range []string{"b", "c", "d"} {
					s.must(s.Client().PutChain(s.t.Context(), id, api.Spec{Desired: new(3), Acks: new(1)}))
				}
				s.Advance(10 * time.Second)
				node := s.members(s.Leader())[0]
				setFree := func(bytes uint64) {
					edits.Store(node, volume(bytes, 1<<20))
					if c.measures {
						edits.Store(measuredOn(node), bytes)
					}
				}
				isEmpty := func() bool {
					usage := s.View(node).Usage(s.ID(node))
					return usage.Ready+usage.Pulling+usage.Dropping == 0
				}
				setFree(55 << 20)
				s.WaitFor("the copies have left", time.Minute, isEmpty)
				attempts := 0
				for end := time.Now().Add(c.fullFor); time.Now().Before(end); {
					wasEmpty := isEmpty()
					s.Advance(100 * time.Millisecond)
					if wasEmpty && !isEmpty() {
						attempts++
					}
				}
				if attempts != c.attempts || !isEmpty() {
					s.t.Errorf("the full node was tried %d times, want %d; empty: %v", attempts, c.attempts, isEmpty())
				}
				setFree(400 << 20)
				s.WaitFor("a copy is back", c.refilledIn, func() bool { return !isEmpty() })
				s.write()
			})
		})
	}
}
