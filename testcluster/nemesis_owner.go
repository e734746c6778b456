package testcluster

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// successorTimeout is how long forceOwnerFailover waits for a new owner after the old lease has expired.
// There may never be one, as for a chain with a single copy.
const successorTimeout = 30 * time.Second

// forceOwnerFailover forces a change of owner: it takes an owner down until another has taken over. The
// random faults may all be too short for that, or hit other nodes, and then a service that loses its data
// in every failover would pass. forceOwnerFailover runs after those faults and uses no random numbers, so
// it does not change which faults a seed causes.
func (n *nemesis) forceOwnerFailover(kinds []string) {
	if owners := n.newestView().Owners; owners == nil || owners.Len() == 0 {
		return
	}
	poll(ownerTimeout, settlePollInterval, func() bool { // a new owner needs a quorum and a live copy
		_, why := n.whyUnsettled()
		return why == ""
	})
	var onNode, inPool string
	copies := 0
	n.newestView().Chains.Ascend("", func(id placement.ChainID, ch *placement.Chain) bool {
		if n.WorkerOf(string(id)) != nil {
			inPool = string(id)
		} else if len(ch.Holders) > copies && n.Owner(string(id)) != 0 {
			onNode = string(id)
			copies = len(ch.Holders)
		}
		return true
	})
	lease := n.newestView().LeaseTTL()
	if w := n.WorkerOf(inPool); w != nil && n.breaksWorkers {
		n.journalf("last step: chain %s loses its owner", inPool)
		w.Kill()
		n.StartWorker(w.cfg)
		poll(lease+successorTimeout, settlePollInterval, func() bool { return n.WorkerOf(inPool) != nil })
	}
	owner := n.Owner(onNode)
	if begin, end := n.takeDownFault(kinds); owner != 0 && begin != nil {
		n.journalf("last step: chain %s loses its owner", onNode)
		begin(owner)
		n.Advance(lease + time.Second)
		poll(successorTimeout, settlePollInterval, func() bool { return !slices.Contains([]int{0, owner}, n.Owner(onNode)) })
		n.Advance(time.Second) // give the test's clients time to reach the new owner
		end(owner)
		n.restartIfFailed(owner)
	}
}

// takeDownFault returns functions that take a node down and bring it back, by a fault that is no harsher than the
// kinds which the test allows. It returns nil if none of those kinds takes a node down.
func (n *nemesis) takeDownFault(kinds []string) (begin, end func(node int)) {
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
