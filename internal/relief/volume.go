package relief

// A node that declares no capacity may report the space on its adapter's volume. That space decides only whether
// the disk is full. It is not used as a capacity, because other files and other nodes may share the volume.
const (
	// FreeBytesMin is the free space below which a volume is full, whatever its size.
	FreeBytesMin = 64 << 20

	// The rebalancer leaves headroom below a volume's limit: a fixed number of bytes, plus a fraction of the volume,
	// plus a fraction of the copy. Without headroom, small changes in free space, or the node's own reserve for the
	// copy, would evict the copy again.
	headroomBytes         = 32 << 20
	headroomVolumeDivisor = 32
	headroomCopyDivisor   = 8
)

// VolumeLimit returns how many of a volume's roomBytes the copies may take before it is full. share is the setting
// disk_full.
func VolumeLimit(roomBytes int64, share float64) int64 {
	return min(int64(share*float64(roomBytes)), roomBytes-FreeBytesMin)
}

// BytesForMove returns how many bytes must be left below a volume's limit for the rebalancer to move a copy there.
func BytesForMove(roomBytes, copyBytes int64) int64 {
	return copyBytes + headroomBytes + roomBytes/headroomVolumeDivisor + copyBytes/headroomCopyDivisor
}
