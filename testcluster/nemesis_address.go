package testcluster

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// spareAddresses is how many extra addresses random faults may give to nodes. The extra addresses are in no
// --join list, so at least one node must stay at a listed address. Clusters with at most this many nodes
// therefore do not use them.
const spareAddresses = 2

// pickFreeAddress draws an address at which no node runs: an unused one, or that of a node that is down.
func (n *nemesis) pickFreeAddress() int {
	for {
		address := 1 + n.rng.IntN(n.Len()+spareAddresses)
		if !slices.ContainsFunc(n.Nodes(), func(i int) bool { return n.Running(i) && n.Address(i) == address }) {
			return address
		}
	}
}

// killOrStop kills or stops a node.
func (n *nemesis) killOrStop(i int) {
	if n.rng.IntN(3) == 0 {
		n.Stop(i)
	} else {
		n.Kill(i)
	}
}

// changeAddress takes a random node down, and later restarts it at a random free address.
func (n *nemesis) changeAddress() fault {
	i := n.pickNode()
	if i == 0 || n.Len() <= spareAddresses {
		return fault{}
	}
	d := n.randDuration(100*time.Millisecond, 20*time.Second)
	n.killOrStop(i)
	return n.timedFault(i, d, func() { n.RestartAt(i, n.pickFreeAddress()) })
}

// rotateAddresses restarts two or three nodes at once, each at the address of the next.
func (n *nemesis) rotateAddresses() fault {
	var nodes, addresses []int
	for range 3 {
		if i := n.pickNode(nodes...); i != 0 {
			nodes, addresses = append(nodes, i), append(addresses, n.Address(i))
		}
	}
	if len(nodes) < 2 {
		return fault{}
	}
	for _, i := range nodes {
		n.killOrStop(i)
	}
	for k, i := range nodes {
		n.RestartAt(i, addresses[(k+1)%len(nodes)])
	}
	return n.timedFault(0, 0, func() {})
}

// restartAllNodes kills all nodes, and restarts a minority, one of them at the address of a node that is
// still down. It checks that they cannot commit without a quorum. Then it kills them again, and restarts
// all nodes at random addresses, the majority first.
func (n *nemesis) restartAllNodes() fault {
	if n.Len() <= spareAddresses {
		return fault{}
	}
	n.endAllFaults()
	n.readmitWipedNodes()
	nodes := n.Nodes()
	n.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for _, i := range nodes {
		n.Kill(i)
	}
	first, rest := nodes[:(len(nodes)-1)/2], nodes[(len(nodes)-1)/2:]
	n.RestartAt(first[0], n.Address(rest[0]))
	for _, i := range first[1:] {
		n.RestartAt(i, n.Address(i))
	}
	n.Advance(n.randDuration(5*time.Second, 15*time.Second))
	n.checkNoQuorum(first)
	for _, i := range first {
		n.Kill(i)
	}
	for _, i := range rest {
		n.RestartAt(i, n.pickFreeAddress())
	}
	n.Advance(n.randDuration(time.Second, 15*time.Second))
	for _, i := range first {
		n.RestartAt(i, n.pickFreeAddress())
	}
	return n.timedFault(0, 0, func() {})
}

// checkNoQuorum fails the test if the running nodes commit an entry without being a majority of the voters.
func (n *nemesis) checkNoQuorum(running []int) {
	ctx, cancel := context.WithTimeout(n.t.Context(), 3*time.Second)
	defer cancel()
	for _, i := range running {
		s, ok := n.member(i).status()
		if !ok || 2*len(running) > len(s.Voters) {
			continue
		}
		if _, err := n.Node(i).Node().Propose(ctx, fsm.Op{Actor: "testcluster", Body: &fsm.ResumeRepair{}}); err == nil {
			n.failf("nodes %v acknowledged a write alone; the voters are %v", running, s.Voters)
		}
	}
}
