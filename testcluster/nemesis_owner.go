package testcluster

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// successorMax is how long an owner stays away after its lease if nobody takes over, as with a single copy.
const successorMax = 30 * time.Second

// failOver takes an owner away until another has taken over. The drawn faults may all be too short for that, or
// hit other nodes, and then a service that loses its data in every failover would pass. It comes after those faults
// and draws nothing, so it does not change what a seed means.
func (n *nemesis) failOver(kinds []string) {
	if owners := n.newest().Owners; owners == nil || owners.Len() == 0 {
		return
	}
	poll(ownerMax, settleStep, func() bool { // a successor needs a quorum and a copy
		_, why := n.unsettled()
		return why == ""
	})
	var onNode, inPool string
	copies := 0
	n.newest().Chains.Ascend("", func(id placement.ChainID, ch *placement.Chain) bool {
		if n.WorkerOf(string(id)) != nil {
			inPool = string(id)
		} else if len(ch.Holders) > copies && n.Owner(string(id)) != 0 {
			onNode = string(id)
			copies = len(ch.Holders)
		}
		return true
	})
	lease := n.newest().LeaseTTL()
	if w := n.WorkerOf(inPool); w != nil && n.withWorkers {
		n.note("last step: chain %s loses its owner", inPool)
		w.Kill()
		n.StartWorker(w.cfg)
		poll(lease+successorMax, settleStep, func() bool { return n.WorkerOf(inPool) != nil })
	}
	owner := n.Owner(onNode)
	if begin, end := n.absence(kinds); owner != 0 && begin != nil {
		n.note("last step: chain %s loses its owner", onNode)
		begin(owner)
		n.Advance(lease + time.Second)
		poll(successorMax, settleStep, func() bool { return !slices.Contains([]int{0, owner}, n.Owner(onNode)) })
		n.Advance(time.Second) // the test's clients reach the successor
		end(owner)
		n.revive(owner)
	}
}

// absence returns a fault that takes a node away, and does no more than the test's kinds do. It returns nil if
// there is none.
func (n *nemesis) absence(kinds []string) (begin, end func(node int)) {
	has := func(wanted ...string) bool {
		return slices.ContainsFunc(kinds, func(kind string) bool { return slices.Contains(wanted, kind) })
	}
	switch {
	case len(kinds) == 0 || has("kill", "wipe", "move", "outage"):
		return n.Kill, n.Restart
	case has("partition", "isolate", "one-way"):
		return func(i int) { n.Partition([]int{i}) }, func(int) { n.Heal() }
	case has("pause"):
		return n.Pause, n.Resume
	case has("stop"):
		return n.Stop, n.Restart
	case has("disk"):
		return n.StallDisk, n.MendDisk
	}
	return nil, nil
}
