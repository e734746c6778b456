package testcluster_test

import "time"

func (n *nemesis) slowDisk() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	takes, d := n.between(20*time.Millisecond, 800*time.Millisecond), n.between(time.Second, 40*time.Second)
	n.logf("writes of %d take %v for %v", i, takes, d)
	n.SlowDisk(i, takes)
	return n.lasting(i, d, func() { n.SlowDisk(i, 0) })
}

func (n *nemesis) flawLink() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	loss, mtu, d := 0.4*n.rng.Float64(), 0, n.between(time.Second, 40*time.Second)
	if n.rng.IntN(2) == 0 {
		loss, mtu = 0, 1300
	}
	n.logf("the link of %d loses %.2f, with an MTU of %d, for %v", i, loss, mtu, d)
	n.FlawLink(i, loss, mtu)
	return n.lasting(i, d, func() { n.FlawLink(i, 0, 0) })
}
