package testcluster

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Options configures a cluster. The zero value starts three nodes.
type Options struct {
	// Nodes is the number of nodes, 1 to 2,000; default 3. The first 1, 3 or 5 of them (as many as possible)
	// bootstrap the cluster, and the others join.
	Nodes int
	// NonVoters is how many of the nodes never vote. They have the highest numbers, and are not bootstrap servers.
	NonVoters int
	// Zones are assigned to the nodes in turn. Empty = nodes without a zone.
	Zones []string
	// Racks are assigned in turn to the nodes of each zone. Empty = nodes without a rack.
	Racks []string
	// Resources are the capacities of every node's named resources, such as cpu.
	Resources map[string]float64
	// Seed determines the delays between nodes, which packets are lost if Loss is used, and the
	// faults of [Cluster.RandomFaults].
	Seed int64
	// Config changes the configuration of node i before each start.
	Config func(i int, cfg *agent.Config)
	// Service is the main function of your service. It runs in a goroutine with each start of a node. It adds its
	// parts to h.Config, calls [Host.Start], and serves until ctx ends, which is when the node has ended. An error
	// before that fails the test.
	//
	// It must listen and dial through h, and the test through [Cluster.Dial]. Simulated time stands still while a
	// goroutine waits for a real socket, or for a mutex.
	Service func(ctx context.Context, h *Host) error
	// Replicated changes the default replicated configuration. It takes effect before Start
	// returns.
	Replicated func(cfg *placement.Config)
	// NoChecks disables the invariant checks.
	NoChecks bool
	// CopyTime is a delay that is added to the making of each new copy, so that faults can hit a move in
	// progress. It applies to the built-in store and to your Runner, but not if the node already has the
	// content. Default: 0.
	CopyTime time.Duration
	// StrictOwners fails the test if a call of Own has not returned when the next one for its chain starts.
	// By default, that is only logged.
	StrictOwners bool
	// StrictScorer fails the test if the leader's scorer panics. By default, the first panic is only logged.
	StrictScorer bool
	// FullLogs makes a failed test print the last 4,000 lines of the logs, with those of raft and gossip. So does
	// the environment variable HOLDFAST_TEST_LOG, which also sets their level, such as info or debug.
	FullLogs bool
}

// nodesMax is the maximum number of nodes in a test cluster.
const nodesMax = limits.TestNodes

// bootstrapExpect returns the number of bootstrap servers for a cluster in which n nodes may vote.
func bootstrapExpect(n int) int {
	switch {
	case n >= 5:
		return 5
	case n >= 3:
		return 3
	}
	return 1
}
