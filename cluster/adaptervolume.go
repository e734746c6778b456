package cluster

import (
	"math"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	// An adapter reports its volume only with a copy. A node that has given up its last copy goes on
	// publishing the last reading for this long, because the rebalancer would otherwise refill a full volume
	// at once.
	volumeReadingTTL = time.Hour
	// A copy counts as being filled for this long after its last progress.
	fillingFor = 15 * time.Second
)

// adapterVolume adds what an adapter reports about its volume to the telemetry of the node.
type adapterVolume struct {
	node    placement.NodeID
	view    func() *fsm.View
	elapsed func() time.Duration
	machine func() placement.Sample

	mu       sync.Mutex
	copies   map[placement.ChainID]copySpace
	room     int64         // the last RoomBytes
	forgetAt time.Duration // when room expires
}

// copySpace is the last report about one copy.
type copySpace struct {
	free, size   int64
	progress     uint64
	fillingUntil time.Duration
}

func newAdapterVolume(cfg Config, view func() *fsm.View) *adapterVolume {
	return &adapterVolume{
		node: cfg.Node, view: view, elapsed: cfg.Elapsed, machine: cfg.Telemetry,
		copies: map[placement.ChainID]copySpace{},
	}
}

// recordStatus records the disk space from a replica's status report. s is nil if the copy is gone.
func (v *adapterVolume) recordStatus(chain placement.ChainID, s *placement.Standing) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s == nil || s.Vitals.FreeBytes == nil {
		delete(v.copies, chain)
		return
	}
	c := v.copies[chain]
	c.free = int64(*s.Vitals.FreeBytes)
	if s.Vitals.SizeBytes != nil {
		c.size = int64(*s.Vitals.SizeBytes)
	}
	if s.Vitals.Progress != c.progress {
		c.progress = s.Vitals.Progress
		c.fillingUntil = v.elapsed() + fillingFor
	}
	if len(v.copies) == 0 { // a copy that does not fit may be gone before the next sample
		v.remember(c.free + c.size)
	}
	v.copies[chain] = c
}

func (v *adapterVolume) remember(room int64) {
	v.room = max(room, 1) // 0 would be unknown
	v.forgetAt = v.elapsed() + volumeReadingTTL
}

// sample returns the readings of the machine, with those of the volume if they are known.
func (v *adapterVolume) sample() placement.Sample {
	s := v.machine()
	now := v.elapsed()
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.copies) == 0 {
		if now < v.forgetAt {
			s.FreeBytes = v.room
			s.RoomBytes = v.room
		}
		return s
	}
	s.FreeBytes = math.MaxInt64
	filling := int64(0)
	for _, c := range v.copies {
		s.FreeBytes = min(s.FreeBytes, c.free)
		if now < c.fillingUntil {
			filling += c.size
		}
	}
	// The room is the space that this node's copies may use: the free bytes, plus those that they use already.
	// UsedBytes omits a new copy until it is ready, and a full copy that is about to replace an old one. Such
	// copies reduce the free bytes, but must not make the room seem to shrink.
	usage := v.view().Usage(v.node)
	room := s.FreeBytes + usage.UsedBytes
	borrowed := max(filling, usage.ReservedBytes)
	v.remember(max(room, min(v.room, room+borrowed)))
	s.RoomBytes = v.room
	return s
}
