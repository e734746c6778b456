package testcluster

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// SlowDisk delays each write to the data directory of node i by the given duration. The delay survives
// restarts. A duration of 0 removes it.
func (c *Cluster) SlowDisk(i int, takes time.Duration) {
	c.t.Helper()
	c.journalf("SlowDisk n%d: %v per write", i, takes)
	c.member(i).disk.writeLatency.Store(int64(takes))
}

// FlawLink simulates a faulty link for the streams of node i. The argument loss is the probability that a
// write is delayed by a retransmission. A write longer than mtu bytes does not arrive. FlawLink(i, 0, 0)
// ends the fault.
func (c *Cluster) FlawLink(i int, loss float64, mtu int) {
	c.t.Helper()
	c.journalf("FlawLink n%d: loss %.2g, MTU %d", i, loss, mtu)
	c.member(i).smallMTU.Store(mtu > 0)
	c.net.SetFlaw(c.member(i).name, simnet.Flaw{Loss: loss, MTU: mtu})
}
