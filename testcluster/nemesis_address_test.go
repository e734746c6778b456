package testcluster_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// spareAddresses is how many more addresses there are than nodes. There are at least three nodes,
// so one always has an address from the --join lists.
const spareAddresses = 2

// freeAddress draws an address at which no node runs: an unused one, or that of a node that is down.
func (n *nemesis) freeAddress() int {
	for {
		address := 1 + n.rng.IntN(n.Len()+spareAddresses)
		if !slices.ContainsFunc(n.Nodes(), func(i int) bool { return n.Running(i) && n.Address(i) == address }) {
			return address
		}
	}
}

func (n *nemesis) restartAt(i, address int) {
	n.logf("restart %d at address %d", i, address)
	n.RestartAt(i, address)
}

// halt kills or stops a node.
func (n *nemesis) halt(i int) {
	if n.rng.IntN(3) == 0 {
		n.Stop(i)
	} else {
		n.Kill(i)
	}
}

// move restarts a node at any address.
func (n *nemesis) move() fault {
	i := n.victim()
	if i == 0 {
		return fault{}
	}
	d := n.between(100*time.Millisecond, 20*time.Second)
	n.logf("end %d for %v", i, d)
	n.halt(i)
	return n.lasting(i, d, func() { n.restartAt(i, n.freeAddress()) })
}

// exchange restarts two or three nodes at once, each at the address of the next.
func (n *nemesis) exchange() fault {
	var nodes, addresses []int
	for range 3 {
		if i := n.victim(); i != 0 && !slices.Contains(nodes, i) {
			nodes, addresses = append(nodes, i), append(addresses, n.Address(i))
		}
	}
	if len(nodes) < 2 {
		return fault{}
	}
	for _, i := range nodes {
		n.halt(i)
	}
	for k, i := range nodes {
		n.restartAt(i, addresses[(k+1)%len(nodes)])
	}
	return n.lasting(0, 0, func() {})
}

// outage kills all nodes. Fewer than half of them come back first, one at the address of a node
// that is still down. They fail again while the others come back, at any addresses.
func (n *nemesis) outage() fault {
	n.logf("end all faults before an outage")
	n.endAll()
	n.WaitFor("the operator readmits the wiped nodes", 20*time.Minute, n.Readmit)
	nodes := n.Nodes()
	n.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for _, i := range nodes {
		n.Kill(i)
	}
	first, rest := nodes[:(len(nodes)-1)/2], nodes[(len(nodes)-1)/2:]
	n.restartAt(first[0], n.Address(rest[0]))
	for _, i := range first[1:] {
		n.restartAt(i, n.Address(i))
	}
	n.Advance(n.between(5*time.Second, 15*time.Second))
	n.checkNoQuorum(first)
	for _, i := range first {
		n.Kill(i)
	}
	for _, i := range rest {
		n.restartAt(i, n.freeAddress())
	}
	n.Advance(n.between(time.Second, 15*time.Second))
	for _, i := range first {
		n.restartAt(i, n.freeAddress())
	}
	return n.lasting(0, 0, func() {})
}

// checkNoQuorum fails the test if the running nodes acknowledge a write without being a majority
// of the voters.
func (n *nemesis) checkNoQuorum(running []int) {
	ctx, cancel := context.WithTimeout(n.t.Context(), 3*time.Second)
	defer cancel()
	if _, err := n.Client(running...).PutChain(ctx, "outage", api.Spec{}); err != nil {
		return
	}
	if voters := n.Node(running[0]).Node().Status().Voters; 2*len(running) <= len(voters) {
		n.t.Errorf("nodes %v acknowledged a write alone; the voters are %v", running, voters)
	}
}

// Restarts at reused, exchanged and unused addresses break no invariant and lose no write. It takes
// the flags of TestNemesis, which mixes these faults with all others.
func TestNemesisOfAddresses(t *testing.T) {
	sweep.ChangesAddresses(t)
	for seed := *nemesisSeed; seed < *nemesisSeed+cmp.Or(*nemesisSeeds, sweep.Seeds(1, 6)); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runNemesis(t, seed, 10, "move", "exchange", "outage") })
		})
	}
}
