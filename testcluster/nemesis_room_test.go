package testcluster_test

import "time"

// resizeVolume makes a content volume full, smaller or larger for a while.
func (n *nemesis) resizeVolume() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	size := []int64{1 << 20, 1 << 36, 1 << 42}[n.rng.IntN(3)]
	d := n.between(time.Second, 30*time.Second)
	n.logf("volume of %d has %d bytes for %v", i, size, d)
	n.ResizeVolume(i, size)
	return n.lasting(i, d, func() { n.ResizeVolume(i, 0) })
}
