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

// builtinFaults returns the kinds of fault of nodes. A function returns a fault without end if it is not
// possible now.
func builtinFaults() map[string]func(n *nemesis) fault {
	return map[string]func(n *nemesis) fault{
		"kill":      (*nemesis).kill,
		"stop":      (*nemesis).stop,
		"wipe":      (*nemesis).wipe,
		"pause":     (*nemesis).pause,
		"disk":      (*nemesis).stallDisk,
		"limp":      (*nemesis).slowDisk,
		"flaw":      (*nemesis).flawLink,
		"partition": (*nemesis).partition,
		"isolate":   (*nemesis).isolate,
		"one-way":   (*nemesis).oneWay,
		"hiccup":    (*nemesis).hiccup,
		"slow":      (*nemesis).slow,
		"loss":      (*nemesis).loss,
		"volume":    (*nemesis).resizeVolume,
		"throttle":  (*nemesis).throttle,
		"skew":      (*nemesis).skew,
		"transfer":  (*nemesis).transfer,
		"move":      (*nemesis).move,
		"exchange":  (*nemesis).exchange,
		"outage":    (*nemesis).outage,
		"non-voter": (*nemesis).nonVoter,
	}
}

func (n *nemesis) kill() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 30*time.Second)
	n.Kill(i)
	return n.lasting(i, d, func() { n.Restart(i) })
}

func (n *nemesis) stop() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 20*time.Second)
	n.Stop(i)
	return n.lasting(i, d, func() { n.Restart(i) })
}

// wipe deletes a disk that the cluster can lose.
func (n *nemesis) wipe() fault {
	n.endAll()
	i := 1 + n.rng.IntN(n.Len())
	d := n.between(100*time.Millisecond, 90*time.Second)
	n.WaitFor("all nodes are well before a wipe", settleMax, func() bool { return n.Readmit() && n.allWell() })
	for began := time.Now(); !n.expendable(i); n.Advance(settleStep) {
		if time.Since(began) > repairMax {
			return n.skip(i, d) // the test has too few voters, or a chain with a single copy
		}
	}
	n.Wipe(i)
	return n.lasting(i, d, func() { n.Restart(i) })
}

// allWell reports whether every node is alive and has sent its inventory, and all know the same voters.
func (n *nemesis) allWell() bool {
	leader := n.Leader()
	if leader == 0 {
		return false
	}
	v, voters := n.View(leader), n.Node(leader).Node().Status().Voters
	for _, m := range n.all() {
		s, running := m.status()
		// The leader may have a change of voters that is not committed.
		if !running || n.nodeUnsettled(v, leader, m) != "" || !slices.Equal(s.Voters, voters) {
			return false
		}
	}
	return !slices.Contains(voters, "") // a removed node loses its vote a moment later
}

// expendable reports whether nothing is lost with the disk of node i: all nodes are well, there are at
// least three voters, all of them work, and all content has a live copy on another node.
func (n *nemesis) expendable(i int) bool {
	if s, _ := n.member(i).status(); len(s.Voters) < 3 || n.workingVoters(i) < len(s.Voters) || !n.allWell() {
		return false
	}
	v := n.newest()
	safe := true
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		elsewhere := slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
			return h.Node != n.ID(i) && v.Live(c, &h)
		})
		if c.Spec.Acks != nil {
			elsewhere = n.inStep(v, c)
		}
		safe = safe && (elsewhere || !c.EverReady)
		return safe
	})
	return safe
}

// inStep reports whether a database can lose any copy: it confirms writes, and no copy is being filled.
func (n *nemesis) inStep(v *fsm.View, c *placement.Chain) bool {
	if *c.Spec.Acks == 0 || len(c.Moves) > 0 || n.primaryUnsettled(v, c) != "" {
		return false
	}
	shown, err := n.Client().Chain(n.t.Context(), string(c.ID), client.At(api.FromLeader))
	lost := func(s api.CopyStand) bool { return s.Position == nil }
	return err == nil && !slices.ContainsFunc(shown.Replication.Copies, lost)
}

func (n *nemesis) pause() fault {
	i := n.victim()
	if i == 0 || !n.Running(i) {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 20*time.Second)
	n.Pause(i)
	return n.lasting(i, d, func() {
		n.Resume(i)
		n.revive(i)
	})
}

func (n *nemesis) stallDisk() fault {
	i := n.victim()
	if i == 0 || !n.Running(i) {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 25*time.Second)
	n.StallDisk(i)
	return n.lasting(i, d, func() {
		n.MendDisk(i)
		n.revive(i)
	})
}

// revive restarts a node that has failed because its disk hung. The node knows of the failure as soon as the disk
// works again, but the node and its service may need much longer to end.
func (n *nemesis) revive(i int) {
	n.Advance(time.Second)
	if !n.member(i).process().ending() {
		return
	}
	err := n.Ended(i)
	n.note("n%d has ended by itself: %v", i, err)
	if err == nil || !strings.Contains(err.Error(), "no answer from the disk") {
		n.t.Errorf("node %d stopped after its disk had hung, with an unexpected error: %v", i, err)
	}
	n.Restart(i)
}

func (n *nemesis) partition() fault {
	if n.cuts() || n.Len() == 1 {
		return fault{}
	}
	nodes := n.Nodes()
	n.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	a := 1 + n.rng.IntN(len(nodes)-1)
	b := a + n.rng.IntN(len(nodes)-a)
	d := n.between(time.Second, 60*time.Second)
	n.Partition(nodes[:a], nodes[a:b])
	return n.lasting(0, d, n.Heal)
}

func (n *nemesis) isolate() fault {
	leader := cmp.Or(n.Leader(), 1+n.rng.IntN(n.Len()))
	if n.cuts() {
		return fault{}
	}
	d := n.between(time.Second, 30*time.Second)
	n.Partition([]int{leader})
	return n.lasting(0, d, n.Heal)
}

func (n *nemesis) oneWay() fault {
	if n.cuts() {
		return fault{}
	}
	from, d := 1+n.rng.IntN(n.Len()), n.between(time.Second, 30*time.Second)
	for _, j := range n.Nodes() {
		if j != from && n.rng.IntN(3) > 0 {
			if n.rng.IntN(2) == 0 {
				n.CutOneWay(from, j)
			} else {
				n.CutOneWay(j, from)
			}
		}
	}
	return n.lasting(0, d, n.Heal)
}

// hiccup stalls all connections for a moment, as packet loss does.
func (n *nemesis) hiccup() fault {
	if n.cuts() {
		return fault{}
	}
	d := n.between(50*time.Millisecond, 1500*time.Millisecond)
	groups := make([][]int, n.Len())
	for k := range groups {
		groups[k] = []int{k + 1}
	}
	n.Partition(groups...)
	n.Advance(d)
	n.Heal()
	return n.lasting(0, 0, func() {})
}

// links calls do with each pair of nodes, by their names in the network.
func (n *nemesis) links(do func(a, b string)) {
	for _, i := range n.Nodes() {
		for j := 1; j < i; j++ {
			do(n.member(i).name, n.member(j).name)
		}
	}
}

func (n *nemesis) slow() fault {
	most, d := n.between(2*time.Millisecond, 400*time.Millisecond), n.between(time.Second, 60*time.Second)
	n.note("links take up to %v for %v", most, d)
	n.links(func(a, b string) { n.net.Delay(a, b, n.between(time.Millisecond, most)) })
	return n.lasting(0, d, func() { n.links(func(a, b string) { n.net.Delay(a, b, 2*time.Millisecond) }) })
}

func (n *nemesis) loss() fault {
	chance, d := n.rng.Float64()*0.6, n.between(time.Second, 60*time.Second)
	n.note("%.0f %% of the packets are lost for %v", 100*chance, d)
	n.links(func(a, b string) { n.net.Loss(a, b, chance) })
	return n.lasting(0, d, func() { n.links(func(a, b string) { n.net.Loss(a, b, 0) }) })
}

// throttle limits the bandwidth of a node.
func (n *nemesis) throttle() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	kbits, d := 200+n.rng.IntN(5000), n.between(time.Second, 60*time.Second)
	n.Throttle(i, kbits*1000)
	return n.lasting(i, d, func() { n.Throttle(i, 0) })
}

// skew sets a clock wrong permanently.
func (n *nemesis) skew() fault {
	i, by := 1+n.rng.IntN(n.Len()), n.between(-5*time.Hour, 5*time.Hour)
	n.Skew(i, by)
	return n.lasting(0, 0, func() {})
}

func (n *nemesis) transfer() fault {
	leader := n.Leader()
	if leader == 0 {
		return fault{}
	}
	ctx, cancel := context.WithTimeout(n.t.Context(), 5*time.Second)
	defer cancel()
	err := n.Node(leader).Node().Transfer(ctx, "", "nemesis")
	n.note("leader %d transfers its leadership: %v", leader, err)
	return n.lasting(0, 0, func() {})
}

func (n *nemesis) slowDisk() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	takes, d := n.between(20*time.Millisecond, 800*time.Millisecond), n.between(time.Second, 40*time.Second)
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
	n.FlawLink(i, loss, mtu)
	return n.lasting(i, d, func() { n.FlawLink(i, 0, 0) })
}

// resizeVolume makes a content volume full, smaller or larger for a while.
func (n *nemesis) resizeVolume() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	size := []int64{1 << 20, 1 << 36, 1 << 42}[n.rng.IntN(3)]
	d := n.between(time.Second, 30*time.Second)
	n.ResizeVolume(i, size)
	return n.lasting(i, d, func() { n.ResizeVolume(i, 0) })
}

// nonVoter restarts a node with --voter=false for a while.
func (n *nemesis) nonVoter() fault {
	i := n.victim()
	if i == 0 || n.Len() < 3 {
		return fault{}
	}
	d := n.between(time.Second, 40*time.Second)
	if s, running := n.member(i).status(); !running || s.ClusterID == "" {
		return n.skip(i, d)
	}
	restart := func(nonVoter bool) {
		n.Kill(i)
		n.note("n%d gets --voter=%t", i, !nonVoter)
		n.member(i).nonVoter = nonVoter
		n.Restart(i)
	}
	restart(true)
	return n.lasting(i, d, func() { restart(false) })
}
