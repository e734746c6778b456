package testcluster

import "time"

// Partition splits the network into groups of nodes that cannot reach each other. Nodes
// without a group form one of their own, so Partition([]int{1}) isolates node 1. It
// replaces the previous partition. Clients and workers can reach every node.
func (c *Cluster) Partition(groups ...[]int) {
	c.t.Helper()
	c.journalf("Partition %v", groups)
	group := map[int]int{}
	for g, nodes := range groups {
		for _, i := range nodes {
			group[c.member(i).number] = g + 1
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.partitionSide = group
	c.applyCuts()
}

// CutOneWay stops all traffic from one node to another, in addition to a partition. The
// other direction is not affected.
func (c *Cluster) CutOneWay(from, to int) {
	c.t.Helper()
	c.journalf("CutOneWay from n%d to n%d", from, to)
	way := [2]int{c.member(from).number, c.member(to).number}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.oneWayCuts = append(c.oneWayCuts, way)
	c.applyCuts()
}

// Heal ends the partition and all one-way cuts, including those of workers. Data that they held up is
// delivered. The settings of [Cluster.Delay] and [Cluster.Loss] stay in effect.
func (c *Cluster) Heal() {
	c.journalf("Heal")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.partitionSide, c.oneWayCuts = nil, nil
	for _, w := range c.workers {
		clear(w.cutLinks)
	}
	c.applyCuts()
}

// Pause makes node i appear stopped: its disk hangs, and it cannot communicate with other
// nodes or clients. Unlike in a stopped process, its timers continue.
func (c *Cluster) Pause(i int) {
	c.t.Helper()
	c.journalf("Pause n%d", i)
	c.setPaused(i, true)
}

// Resume ends the pause of node i: its writes complete, and stalled data arrives.
func (c *Cluster) Resume(i int) {
	c.t.Helper()
	c.journalf("Resume n%d", i)
	c.setPaused(i, false)
}

func (c *Cluster) setPaused(i int, paused bool) {
	c.t.Helper()
	m := c.member(i)
	if paused {
		m.disk.stall()
	} else {
		m.disk.resume(nil)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m.paused = paused
	c.applyCuts()
}

// applyCuts applies all current faults to the network. The caller must hold c.mu.
func (c *Cluster) applyCuts() {
	c.net.Heal()
	for _, a := range c.members {
		if a.paused {
			c.net.Cut(a.name, a.clientHost)
		}
		for _, b := range c.members[a.number:] {
			if c.partitionSide[a.number] != c.partitionSide[b.number] || a.paused || b.paused {
				c.net.Cut(a.name, b.name)
			}
		}
	}
	for _, w := range c.workers {
		w.applyCuts()
	}
	for _, way := range c.oneWayCuts {
		c.net.CutOneWay(c.members[way[0]-1].name, c.members[way[1]-1].name)
	}
}

// StallDisk makes writes below the data directory of node i hang until MendDisk, or until the node is
// killed. A node exits if a write to its Raft log hangs for too long; see [Cluster.Ended].
func (c *Cluster) StallDisk(i int) {
	c.t.Helper()
	c.journalf("StallDisk n%d", i)
	c.member(i).disk.stall()
}

// MendDisk lets the writes of node i continue.
func (c *Cluster) MendDisk(i int) {
	c.t.Helper()
	c.journalf("MendDisk n%d", i)
	c.member(i).disk.resume(nil)
}

// Skew moves the clocks of node i forward or back, in addition to earlier skews: the wall
// clock, and the clock from which a leader derives cluster time. Timers are not affected.
func (c *Cluster) Skew(i int, by time.Duration) {
	c.t.Helper()
	c.journalf("Skew the clocks of n%d by %v", i, by)
	c.member(i).clock.addSkew(by)
}

// Delay sets the one-way delay between nodes i and j.
func (c *Cluster) Delay(i, j int, d time.Duration) {
	c.t.Helper()
	c.journalf("Delay between n%d and n%d: %v", i, j, d)
	c.net.Delay(c.member(i).name, c.member(j).name, d)
}

// Throttle limits the bandwidth between node i and each other node, in each direction. It affects only
// streams. 0 removes the limit.
func (c *Cluster) Throttle(i, bitsPerSecond int) {
	c.t.Helper()
	c.journalf("Throttle n%d: %d bit/s", i, bitsPerSecond)
	for _, other := range c.allMembers() {
		if other != c.member(i) {
			c.net.Throttle(c.member(i).name, other.name, bitsPerSecond)
		}
	}
}

// Loss sets the probability that a packet between nodes i and j is lost. Only gossip uses
// packets; streams are not affected.
func (c *Cluster) Loss(i, j int, chance float64) {
	c.t.Helper()
	c.journalf("Loss between n%d and n%d: %.2g", i, j, chance)
	c.net.Loss(c.member(i).name, c.member(j).name, chance)
}

// Advance waits for d in fake time.
func (c *Cluster) Advance(d time.Duration) { time.Sleep(d) }
