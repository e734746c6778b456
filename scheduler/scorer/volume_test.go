package scorer_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

func volumeNode(i int) placement.NodeID { return placement.NodeID(fmt.Sprint("n", i)) }

// volumes returns a settled cluster without capacities. Node i has ten copies of sizes[i] bytes.
func volumes(sizes ...int64) *sim {
	s := &sim{Scene: scene.New()}
	for i, size := range sizes {
		s.AddNode(volumeNode(i)).CapacityBytes = 0
		for k := range 10 {
			c := s.AddChain(placement.ChainID(fmt.Sprintf("c%d-%d", i, k)), 1)
			c.Spec.SizeBytes = size
			s.AddHolder(c, volumeNode(i), placement.Ready)
		}
	}
	return s
}

// publish lets node i publish free[i] free bytes, or nothing about its volume for -1.
func (s *sim) publish(free ...int64) {
	samples := map[placement.NodeID]placement.Sample{}
	for i, bytes := range free {
		sample := placement.Sample{Load: math.NaN(), FreeBytes: bytes, MemoryFreeBytes: -1}
		if bytes >= 0 {
			sample.RoomBytes = bytes + s.bytesOn(volumeNode(i))
		}
		samples[volumeNode(i)] = sample
	}
	s.facts = placement.Facts{Samples: placement.TableOf(samples)}
}

func (s *sim) bytesOn(node placement.NodeID) (bytes int64) {
	for _, c := range s.Chains {
		if h := c.Holder(node); h != nil {
			bytes += h.SizeBytes
		}
	}
	return bytes
}

// A settled cluster begins to publish its volumes, as after an upgrade. Copies must move only off a full volume,
// only if that helps, and no more of them than it takes. A new chain must be placed in any case.
func TestPublishedVolumes(t *testing.T) {
	equal := []int64{gib, gib, gib}
	for _, c := range []struct {
		name        string
		sizes, free []int64
		capacity    int64
		moves       int
	}{
		{"one is full", equal, []int64{300 * mib, 50 * gib, 50 * gib}, 0, 1},
		{"the others run an older build", equal, []int64{300 * mib, -1, -1}, 0, 1},
		{"disks of different sizes have room", equal, []int64{gib, 50 * gib, 4000 * gib}, 0, 0},
		{"only one is upgraded", equal, []int64{gib, -1, -1}, 0, 0},
		{"a capacity was set", equal, []int64{300 * mib, 50 * gib, 50 * gib}, 20 * gib, 0},
		{"all are equally full", equal, []int64{300 * mib, 310 * mib, 290 * mib}, 0, 0},
		{"the others would be close to full", equal, []int64{300 * mib, 1800 * mib, 1800 * mib}, 0, 0},
		{"a laptop is full of other files", []int64{mib, mib, mib}, []int64{gib, gib, gib}, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := volumes(c.sizes...)
			for _, n := range s.Nodes {
				n.CapacityBytes = c.capacity
			}
			s.publish(c.free...)
			s.settle(t)
			if len(s.moves) != c.moves {
				t.Errorf("the moves are %v, want %d", s.moves, c.moves)
			}
			added := s.AddChain("new", 3)
			added.Spec.SizeBytes = mib
			added.EverReady = false
			s.settle(t)
			if got := len(s.Chains["new"].Holders); got != 3 {
				t.Errorf("the new chain has %d copies", got)
			}
		})
	}
}

// One large copy makes its node look full. The small copies beside it must stay if the other nodes have the same
// free space, as on a shared volume, and leave if those have more.
func TestSharedVolumeMovesNothing(t *testing.T) {
	for free, moves := range map[int64]bool{2 * gib: false, 4 * gib: true} {
		s := volumes(mib, mib, mib)
		large := s.AddChain("large", 1)
		large.Spec.SizeBytes = 100 * gib
		s.AddHolder(large, "n0", placement.Ready)
		s.publish(2*gib, free, free)
		s.settle(t)
		if (len(s.moves) > 0) != moves {
			t.Errorf("%d moves with %d bytes free on the other nodes", len(s.moves), free)
		}
	}
}

// Other files come and go around the limit of a volume. Copies must leave once, and return only when there is room.
func TestJitteringVolume(t *testing.T) {
	s := volumes(gib, gib, gib)
	resize := func(room int64) {
		s.publish(max(room-s.bytesOn("n0"), 0), 50*gib, 50*gib)
		s.settle(t)
	}
	const limit = 6 * gib * 100 / 95 // of six copies
	for range 5 {                    // the volume cannot shrink below what is on it
		resize(limit - 50*mib)
	}
	left := len(s.moves)
	for range 10 {
		resize(limit + 50*mib)
		resize(limit - 50*mib)
	}
	s.atMost(t, left)
	few := s.loads()["n0"]
	resize(50 * gib)
	if now := s.loads()["n0"]; few != 5 || now < 9 {
		t.Errorf("the node had %v copies on the small volume, and has %v on the large one", few, now)
	}
}

// An emptied node has the least load, but its full volume must get no copy from another full one.
func TestEmptiedVolumeStaysEmpty(t *testing.T) {
	s := volumes(mib)
	s.AddNode("n1").CapacityBytes = 0
	s.publish(55*mib, 40*mib)
	s.settle(t)
	s.atMost(t, 0)
}
