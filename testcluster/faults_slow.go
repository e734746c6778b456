package testcluster

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// SlowDisk makes each write below the data directory of node i take that long, also after a restart.
// 0 ends it.
func (c *Cluster) SlowDisk(i int, takes time.Duration) {
	c.t.Helper()
	c.note("SlowDisk n%d: %v per write", i, takes)
	c.member(i).disk.takes.Store(int64(takes))
}

// FlawLink simulates a faulty link for the streams of node i. With probability loss, a write arrives only
// after a retransmission. A write longer than mtu bytes does not arrive. FlawLink(i, 0, 0) ends the fault.
func (c *Cluster) FlawLink(i int, loss float64, mtu int) {
	c.t.Helper()
	c.note("FlawLink n%d: loss %.2g, MTU %d", i, loss, mtu)
	c.member(i).smallMTU.Store(mtu > 0)
	c.net.SetFlaw(c.member(i).name, simnet.Flaw{Loss: loss, MTU: mtu})
}
