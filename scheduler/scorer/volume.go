package scorer

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// readVolume computes from telemetry when the node's volume counts as full. It is for nodes that declare no
// capacity.
func (n *node) readVolume(facts placement.Facts, share float64) {
	s, _ := facts.Sample(n.ID)
	if s.RoomBytes <= 0 {
		return
	}
	n.roomBytes = s.RoomBytes
	n.freeBytes = s.FreeBytes
	n.fullAtBytes = relief.VolumeLimit(s.RoomBytes, share)
	// The node's NoSpace flag is more exact than its rounded telemetry. Still, evict copies only once the telemetry
	// also shows little space. NoSpace is cleared when the last copy leaves, and with stale telemetry the rebalancer
	// would then send the copies straight back.
	if n.NoSpace && s.FreeBytes < max(2*relief.FreeBytesMin, s.RoomBytes/4) {
		n.fullAtBytes = -1
	}
}

// whyVolumeTooFull returns why the rebalancer must not move a copy of the given size to the node's volume, even if
// the copy would fit. It returns "" if the move is allowed.
//
// A copy leaves a full volume only if the target would still have over 1.5 times the source's free space. This
// prevents useless moves between nodes that share a volume: they have the same free space, although the node with
// the most data looks the fullest.
func (s *scoredCopy) whyVolumeTooFull(n *node, bytes int64) string {
	if n.roomBytes == 0 || s.needsNewNode || n.ID == s.from {
		return ""
	}
	if n.fullDiskRank(relief.BytesForMove(n.roomBytes, bytes)) > 0 {
		return "too close to the limit for a move"
	}
	from := &s.nodes[s.victim]
	if from.fullDiskRank(0) > 0 && n.freeBytes-bytes <= from.freeBytes+from.freeBytes/2 {
		return "not much more than the copy has now"
	}
	return ""
}

// volumeText describes the volume of n, the candidate's node.
func (s *scoredCopy) volumeText(o *candidate, n *node) string {
	text := units.FormatSize(n.freeBytes) + " last reported free"
	bytes := s.bytesAddedTo(o.node)
	switch {
	case n.NoSpace:
		return "the volume is full, or nearly full"
	case n.fullDiskRank(bytes) > 0:
		return fmt.Sprintf("%s, copies take %s with this one, limit %s", text,
			units.FormatSize(n.gauges[resourceBytes].use+bytes), units.FormatSize(max(n.fullAtBytes, 0)))
	case o.ranks[rankFullDisk] > 0:
		return text + ", " + s.whyVolumeTooFull(n, bytes)
	}
	return text
}
