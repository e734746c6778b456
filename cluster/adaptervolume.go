package cluster

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// An adapter that is no [volumeMeter] reports space only as part of a copy's status. After the last copy has left,
// its node keeps publishing the last reading, or the rebalancer would refill a full volume at once. When the reading
// expires, the rebalancer tries the node again. The first wait is short, because a volume is often full only briefly.
// Each attempt makes the next wait longer, so that a volume that stays full causes few moves.
const (
	readingTTLMin        = 2 * time.Minute
	readingTTLMax        = 6 * time.Hour
	readingTTLFactor     = 4
	readingTTLResetAfter = time.Hour // for which the node has had copies without a break
)

const (
	measureVolumeEvery = time.Second
	// fillProgressTTL is how long a copy still counts as receiving data after its progress counter last
	// changed.
	fillProgressTTL = 15 * time.Second
)

// volumeMeter is an adapter that can measure its volume without a copy; see holder.Adapter.
type volumeMeter interface {
	FreeBytes() (bytes uint64, known bool)
}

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
	readingTTL    time.Duration // how long roomBytes stays valid without a new reading
	firstCopyAt   time.Duration // when copies last ceased to be empty
	measuredBytes int64         // the free bytes according to the volumeMeter; -1 = unknown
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
		copies: map[placement.ChainID]copySpace{}, readingTTL: readingTTLMin, measuredBytes: -1,
	}
}

// watch measures the volume until ctx ends. The telemetry cannot do that itself, because measuring may block.
func (v *adapterVolume) watch(ctx context.Context, meter volumeMeter) error {
	for {
		v.recordMeasurement(meter.FreeBytes())
		if !wait.Sleep(ctx, measureVolumeEvery) {
			return nil
		}
	}
}

func (v *adapterVolume) recordMeasurement(freeBytes uint64, known bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.measuredBytes = -1
	if known {
		v.measuredBytes = int64(min(freeBytes, placement.SizeBytesMax))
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
	if len(v.copies) == 0 {
		v.firstCopyAt = v.elapsed()
		if v.roomBytes > 0 && v.firstCopyAt >= v.roomExpiresAt {
			v.readingTTL = min(v.readingTTL*readingTTLFactor, readingTTLMax)
		}
		// Record the space now: a copy that does not fit may be gone before the next sample.
		v.rememberRoom(c.freeBytes + c.sizeBytes)
	}
	v.copies[chain] = c
}

func (v *adapterVolume) rememberRoom(room int64) {
	v.roomBytes = max(room, 1) // at least 1, because 0 means unknown
	v.roomExpiresAt = v.elapsed() + v.readingTTL
}

// sample returns the machine's telemetry. If the space of the adapter's volume is known, it replaces the
// machine's own figures for disk space.
func (v *adapterVolume) sample() placement.Sample {
	s := v.sampleMachine()
	now := v.elapsed()
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case len(v.copies) > 0:
		s.FreeBytes = math.MaxInt64
		if now-v.firstCopyAt >= readingTTLResetAfter {
			v.readingTTL = readingTTLMin
		}
	case v.measuredBytes >= 0:
		s.FreeBytes = v.measuredBytes
	default:
		if now < v.roomExpiresAt {
			s.FreeBytes = v.roomBytes
			s.RoomBytes = v.roomBytes
		}
		return s
	}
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
