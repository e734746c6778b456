package shard

// SetVolume replaces the probe of the volume, and the measure of its space. Neither can fail on demand in simulated
// time.
func (s *Set) SetVolume(write func() error, freeBytes func() int64) {
	s.disk.write = write
	s.freeBytes = freeBytes
}

// SizeOf returns the bytes of all files below a directory.
func SizeOf(dir string) int64 { return int64(sizeOf(dir)) }
