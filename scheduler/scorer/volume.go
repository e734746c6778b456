package scorer

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A node without a capacity may publish the space on the volume of its adapter. That space decides only whether
// the disk is full. It is no capacity: other files change it, and several nodes may share it.
const (
	freeMin = 64 << 20 // with less, a volume is full whatever its size

	// The rebalancer stays below the limit of a volume by this many bytes, this part of the volume and this part of the
	// copy. So jitter does not drive the copy off again, and nor does the reserve that the node wants for it.
	headroomBytes       = 32 << 20
	headroomVolumeParts = 32
	headroomCopyParts   = 8
)

// readVolume sets the limit of a node without a capacity, if it publishes the space on its volume.
func (n *node) readVolume(facts placement.Facts, share float64) {
	s, _ := facts.Sample(n.ID)
	if s.RoomBytes <= 0 {
		return
	}
	n.roomBytes = s.RoomBytes
	n.freeBytes = s.FreeBytes
	n.fullAt = min(int64(share*float64(s.RoomBytes)), s.RoomBytes-freeMin)
	// The node knows its limit more exactly than a rounded sample. But NoSpace ends with its last copy, so copies
	// wait until the sample agrees. With the old sample, balance would send them straight back.
	if n.NoSpace && s.FreeBytes < max(2*freeMin, s.RoomBytes/4) {
		n.fullAt = -1
	}
}

// whyTight returns why the rebalancer treats the volume of n as full for a copy of that size, even if the copy
// would stay within its limit, or "".
//
// A copy leaves a full volume only for one that keeps half as much again free. Nodes that share a volume have
// the same free space, although the one with the most data looks the fullest, and no move between them helps.
func (s *scoredCopy) whyTight(n *node, bytes int64) string {
	if n.roomBytes == 0 || s.needsNode || n.ID == s.from {
		return ""
	}
	headroom := headroomBytes + n.roomBytes/headroomVolumeParts + bytes/headroomCopyParts
	if n.fullDiskRank(bytes+headroom) > 0 {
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
	bytes := s.bytesOn(o.node)
	switch {
	case n.NoSpace:
		return "the volume is full, or nearly full"
	case n.fullDiskRank(bytes) > 0:
		return fmt.Sprintf("%s, copies take %s with this one, limit %s", text,
			units.FormatSize(n.gauges[resourceBytes].use+bytes), units.FormatSize(max(n.fullAt, 0)))
	case o.ranks[rankRoom] > 0:
		return text + ", " + s.whyTight(n, bytes)
	}
	return text
}
