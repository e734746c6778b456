package testcluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// builtinFaults returns the function that starts each built-in kind of fault. A function returns the zero
// fault if its fault is not possible now.
func builtinFaults() map[string]func(n *nemesis) fault {
	return map[string]func(n *nemesis) fault{
		"kill":      (*nemesis).kill,
		"stop":      (*nemesis).stop,
		"wipe":      (*nemesis).wipeDisk,
		"pause":     (*nemesis).pause,
		"disk":      (*nemesis).stallDisk,
		"limp":      (*nemesis).slowDisk,
		"flaw":      (*nemesis).degradeLink,
		"partition": (*nemesis).partition,
		"isolate":   (*nemesis).isolateLeader,
		"one-way":   (*nemesis).cutLinksOneWay,
		"hiccup":    (*nemesis).stallAllLinks,
		"slow":      (*nemesis).delayLinks,
		"loss":      (*nemesis).dropPackets,
		"volume":    (*nemesis).resizeVolume,
		"throttle":  (*nemesis).throttle,
		"skew":      (*nemesis).skewClock,
		"transfer":  (*nemesis).transferLeadership,
		"move":      (*nemesis).changeAddress,
		"exchange":  (*nemesis).rotateAddresses,
		"outage":    (*nemesis).restartAllNodes,
		"non-voter": (*nemesis).restartAsNonVoter,
	}
}

func (n *nemesis) kill() fault {
	i := n.pickNode()
	if i == 0 {
		return fault{}
	}
	d := n.randDuration(100*time.Millisecond, 30*time.Second)
	n.Kill(i)
	return n.timedFault(i, d, func() { n.Restart(i) })
}

func (n *nemesis) stop() fault {
	i := n.pickNode()
	if i == 0 {
		return fault{}
	}
	d := n.randDuration(100*time.Millisecond, 20*time.Second)
	n.Stop(i)
	return n.timedFault(i, d, func() { n.Restart(i) })
}

// wipeDisk erases a random node's disk, once the cluster can survive that without losing data.
func (n *nemesis) wipeDisk() fault {
	n.endAllFaults()
	i := 1 + n.rng.IntN(n.Len())
	d := n.randDuration(100*time.Millisecond, 90*time.Second)
	n.WaitFor("all nodes are well before a wipe", settleTimeout, func() bool { return n.Readmit() && n.allNodesHealthy() })
	for began := time.Now(); !n.canLoseDisk(i); n.Advance(settlePollInterval) {
		if time.Since(began) > repairTimeout {
			return n.noopFault(i, d) // the test has too few voters, or a chain with a single copy
		}
	}
	n.Wipe(i)
	return n.timedFault(i, d, func() { n.Restart(i) })
}

// allNodesHealthy reports whether every node is alive and has sent its inventory, and all know the same voters.
func (n *nemesis) allNodesHealthy() bool {
	leader := n.Leader()
	if leader == 0 {
		return false
	}
	v, voters := n.View(leader), n.Node(leader).Node().Status().Voters
	for _, m := range n.allMembers() {
		s, running := m.status()
		// Compare each node's voters with the leader's, because the leader's latest change may not be committed
		// yet.
		if !running || n.whyNodeUnsettled(v, leader, m) != "" || !slices.Equal(s.Voters, voters) {
			return false
		}
	}
	return !slices.Contains(voters, "") // "" is a removed node that has not lost its vote yet
}

// canLoseDisk reports whether nothing is lost with the disk of node i: all nodes are well, there are at
// least three voters, all of them work, and all content has a live copy on another node.
func (n *nemesis) canLoseDisk(i int) bool {
	if s, _ := n.member(i).status(); len(s.Voters) < 3 || n.workingVoters(i) < len(s.Voters) || !n.allNodesHealthy() {
		return false
	}
	v := n.newestView()
	safe := true
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		elsewhere := slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
			return h.Node != n.ID(i) && v.Live(c, &h)
		})
		if c.Spec.Acks != nil {
			elsewhere = n.canLoseAnyCopy(v, c)
		}
		safe = safe && (elsewhere || !c.EverReady)
		return safe
	})
	return safe
}

// canLoseAnyCopy reports whether a database would survive the loss of any one copy: its acks are at least 1, its
// primary and members have settled, and no copy is moving or being filled.
func (n *nemesis) canLoseAnyCopy(v *fsm.View, c *placement.Chain) bool {
	if *c.Spec.Acks == 0 || len(c.Moves) > 0 || n.whyPrimaryUnsettled(v, c) != "" {
		return false
	}
	shown, err := n.Client().Chain(n.t.Context(), string(c.ID), client.At(api.FromLeader))
	lost := func(s api.CopyStand) bool { return s.Position == nil }
	return err == nil && !slices.ContainsFunc(shown.Replication.Copies, lost)
}

func (n *nemesis) pause() fault {
	i := n.pickNode()
	if i == 0 || !n.Running(i) {
		return fault{}
	}
	d := n.randDuration(100*time.Millisecond, 20*time.Second)
	n.Pause(i)
	return n.timedFault(i, d, func() {
		n.Resume(i)
		n.restartIfFailed(i)
	})
}

func (n *nemesis) stallDisk() fault {
	i := n.pickNode()
	if i == 0 || !n.Running(i) {
		return fault{}
	}
	d := n.randDuration(100*time.Millisecond, 25*time.Second)
	n.StallDisk(i)
	return n.timedFault(i, d, func() {
		n.MendDisk(i)
		n.restartIfFailed(i)
	})
}

// restartIfFailed restarts a node that has failed because its disk hung. The node knows of the failure as soon
// as the disk works again, but the node and its service may need much longer to end.
func (n *nemesis) restartIfFailed(i int) {
	n.Advance(time.Second)
	if !n.member(i).process().isEnding() {
		return
	}
	err := n.Ended(i)
	n.journalf("n%d has ended by itself: %v", i, err)
	if err == nil || !strings.Contains(err.Error(), "no answer from the disk") {
		n.t.Errorf("node %d stopped after its disk had hung, with an unexpected error: %v", i, err)
	}
	n.Restart(i)
}

func (n *nemesis) partition() fault {
	if n.isNetworkCut() || n.Len() == 1 {
		return fault{}
	}
	nodes := n.Nodes()
	n.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	a := 1 + n.rng.IntN(len(nodes)-1)
	b := a + n.rng.IntN(len(nodes)-a)
	d := n.randDuration(time.Second, 60*time.Second)
	n.Partition(nodes[:a], nodes[a:b])
	return n.timedFault(0, d, n.Heal)
}

func (n *nemesis) isolateLeader() fault {
	leader := cmp.Or(n.Leader(), 1+n.rng.IntN(n.Len()))
	if n.isNetworkCut() {
		return fault{}
	}
	d := n.randDuration(time.Second, 30*time.Second)
	n.Partition([]int{leader})
	return n.timedFault(0, d, n.Heal)
}

func (n *nemesis) cutLinksOneWay() fault {
	if n.isNetworkCut() {
		return fault{}
	}
	from, d := 1+n.rng.IntN(n.Len()), n.randDuration(time.Second, 30*time.Second)
	for _, j := range n.Nodes() {
		if j != from && n.rng.IntN(3) > 0 {
			if n.rng.IntN(2) == 0 {
				n.CutOneWay(from, j)
			} else {
				n.CutOneWay(j, from)
			}
		}
	}
	return n.timedFault(0, d, n.Heal)
}

// stallAllLinks stalls all connections for a moment, as packet loss does.
func (n *nemesis) stallAllLinks() fault {
	if n.isNetworkCut() {
		return fault{}
	}
	d := n.randDuration(50*time.Millisecond, 1500*time.Millisecond)
	groups := make([][]int, n.Len())
	for k := range groups {
		groups[k] = []int{k + 1}
	}
	n.Partition(groups...)
	n.Advance(d)
	n.Heal()
	return n.timedFault(0, 0, func() {})
}

// forEachLink calls the function for each pair of nodes, with their host names in the simulated network.
func (n *nemesis) forEachLink(do func(a, b string)) {
	for _, i := range n.Nodes() {
		for j := 1; j < i; j++ {
			do(n.member(i).name, n.member(j).name)
		}
	}
}

func (n *nemesis) delayLinks() fault {
	most, d := n.randDuration(2*time.Millisecond, 400*time.Millisecond), n.randDuration(time.Second, 60*time.Second)
	n.journalf("links take up to %v for %v", most, d)
	n.forEachLink(func(a, b string) { n.net.Delay(a, b, n.randDuration(time.Millisecond, most)) })
	return n.timedFault(0, d, func() { n.forEachLink(func(a, b string) { n.net.Delay(a, b, 2*time.Millisecond) }) })
}

func (n *nemesis) dropPackets() fault {
	chance, d := n.rng.Float64()*0.6, n.randDuration(time.Second, 60*time.Second)
	n.journalf("%.0f %% of the packets are lost for %v", 100*chance, d)
	n.forEachLink(func(a, b string) { n.net.Loss(a, b, chance) })
	return n.timedFault(0, d, func() { n.forEachLink(func(a, b string) { n.net.Loss(a, b, 0) }) })
}

// throttle limits the bandwidth of a node.
func (n *nemesis) throttle() fault {
	i := n.pickNode()
	if i == 0 {
		return fault{}
	}
	kbits, d := 200+n.rng.IntN(5000), n.randDuration(time.Second, 60*time.Second)
	n.Throttle(i, kbits*1000)
	return n.timedFault(i, d, func() { n.Throttle(i, 0) })
}

// skewClock shifts a random node's clock by up to five hours, and never corrects it.
func (n *nemesis) skewClock() fault {
	i, by := 1+n.rng.IntN(n.Len()), n.randDuration(-5*time.Hour, 5*time.Hour)
	n.Skew(i, by)
	return n.timedFault(0, 0, func() {})
}

func (n *nemesis) transferLeadership() fault {
	leader := n.Leader()
	if leader == 0 {
		return fault{}
	}
	ctx, cancel := context.WithTimeout(n.t.Context(), 5*time.Second)
	defer cancel()
	err := n.Node(leader).Node().Transfer(ctx, "", "nemesis")
	n.journalf("leader %d transfers its leadership: %v", leader, err)
	return n.timedFault(0, 0, func() {})
}

func (n *nemesis) slowDisk() fault {
	i := n.pickNode()
	if i == 0 {
		return fault{}
	}
	takes, d := n.randDuration(20*time.Millisecond, 800*time.Millisecond), n.randDuration(time.Second, 40*time.Second)
	n.SlowDisk(i, takes)
	return n.timedFault(i, d, func() { n.SlowDisk(i, 0) })
}

func (n *nemesis) degradeLink() fault {
	i := n.pickNode()
	if i == 0 {
		return fault{}
	}
	loss, mtu, d := 0.4*n.rng.Float64(), 0, n.randDuration(time.Second, 40*time.Second)
	if n.rng.IntN(2) == 0 {
		loss, mtu = 0, 1300
	}
	n.FlawLink(i, loss, mtu)
	return n.timedFault(i, d, func() { n.FlawLink(i, 0, 0) })
}

// resizeVolume makes a content volume full, smaller or larger for a while.
func (n *nemesis) resizeVolume() fault {
	i := n.pickNode()
	if i == 0 {
		return fault{}
	}
	size := []int64{1 << 20, 1 << 36, 1 << 42}[n.rng.IntN(3)]
	d := n.randDuration(time.Second, 30*time.Second)
	n.ResizeVolume(i, size)
	return n.timedFault(i, d, func() { n.ResizeVolume(i, 0) })
}

// restartAsNonVoter restarts a node with --voter=false for a while.
func (n *nemesis) restartAsNonVoter() fault {
	i := n.pickNode()
	if i == 0 || n.Len() < 3 {
		return fault{}
	}
	d := n.randDuration(time.Second, 40*time.Second)
	if s, running := n.member(i).status(); !running || s.ClusterID == "" {
		return n.noopFault(i, d)
	}
	restart := func(nonVoter bool) {
		n.Kill(i)
		n.journalf("n%d gets --voter=%t", i, !nonVoter)
		n.member(i).nonVoter = nonVoter
		n.Restart(i)
	}
	restart(true)
	return n.timedFault(i, d, func() { restart(false) })
}
