package cluster

import (
	"math"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	// volumeReadingTTL is how long a node keeps publishing the space of its adapter's volume after its last
	// copy has left. The adapter reports space only as part of a copy's status. Without the old reading, the
	// rebalancer would refill a full volume at once.
	volumeReadingTTL = time.Hour
	// fillProgressTTL is how long a copy still counts as receiving data after its progress counter last
	// changed.
	fillProgressTTL = 15 * time.Second
)

// adapterVolume adds what an adapter reports about its volume to the telemetry of the node.
type adapterVolume struct {
	node          placement.NodeID
	view          func() *fsm.View
	elapsed       func() time.Duration
	sampleMachine func() placement.Sample

	mu            sync.Mutex
	copies        map[placement.ChainID]copySpace
	roomBytes     int64         // the bytes that this node's copies may use, as last computed
	roomExpiresAt time.Duration // on the elapsed clock
}

// copySpace is the disk space that the adapter last reported for one copy.
type copySpace struct {
	freeBytes, sizeBytes int64
	progress             uint64
	fillingUntil         time.Duration
}

func newAdapterVolume(cfg Config, view func() *fsm.View) *adapterVolume {
	return &adapterVolume{
		node: cfg.Node, view: view, elapsed: cfg.Elapsed, sampleMachine: cfg.Telemetry,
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
	c.freeBytes = int64(*s.Vitals.FreeBytes)
	if s.Vitals.SizeBytes != nil {
		c.sizeBytes = int64(*s.Vitals.SizeBytes)
	}
	if s.Vitals.Progress != c.progress {
		c.progress = s.Vitals.Progress
		c.fillingUntil = v.elapsed() + fillProgressTTL
	}
	if len(v.copies) == 0 { // record the space now: a copy that does not fit may be gone before the next sample
		v.rememberRoom(c.freeBytes + c.sizeBytes)
	}
	v.copies[chain] = c
}

func (v *adapterVolume) rememberRoom(room int64) {
	v.roomBytes = max(room, 1) // at least 1, because 0 means unknown
	v.roomExpiresAt = v.elapsed() + volumeReadingTTL
}

// sample returns the machine's telemetry. If the space of the adapter's volume is known, it replaces the
// machine's own figures for disk space.
func (v *adapterVolume) sample() placement.Sample {
	s := v.sampleMachine()
	now := v.elapsed()
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.copies) == 0 {
		if now < v.roomExpiresAt {
			s.FreeBytes = v.roomBytes
			s.RoomBytes = v.roomBytes
		}
		return s
	}
	s.FreeBytes = math.MaxInt64
	filling := int64(0)
	for _, c := range v.copies {
		s.FreeBytes = min(s.FreeBytes, c.freeBytes)
		if now < c.fillingUntil {
			filling += c.sizeBytes
		}
	}
	// The room is the space that this node's copies may use: the free bytes, plus those that they use already.
	// UsedBytes omits a new copy until it is ready, and a full copy that is about to replace an old one. Such
	// copies reduce the free bytes, but must not make the room seem to shrink.
	usage := v.view().Usage(v.node)
	room := s.FreeBytes + usage.UsedBytes
	borrowed := max(filling, usage.ReservedBytes)
	v.rememberRoom(max(room, min(v.roomBytes, room+borrowed)))
	s.RoomBytes = v.roomBytes
	return s
}
