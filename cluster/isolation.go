package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/internal/seeds"
	"github.com/holdfast-cluster/holdfast/internal/origin"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

const isolationCheckEvery = 2 * time.Second

// isolationCheckInterval returns the time between two checks in a cluster of the given size. Without a leader,
// every node dials every voter, and the handshakes of a large cluster must not delay the election.
func isolationCheckInterval(nodes int) time.Duration {
	const nodesPerCheck = 100
	return isolationCheckEvery * time.Duration(1+nodes/nodesPerCheck)
}

// isolationMonitor diagnoses two signs that a node is cut off from its cluster: it has no leader, or it is
// the only voter although it has seeds.
//
// If a seed belongs to another cluster, the monitor reports that but takes no action. The seed may just be
// an old address that now belongs to another machine.
type isolationMonitor struct {
	core
	seeds       []string
	dataDir     string
	usesTLS     bool
	network     transport.Network
	conditions  *ownConditions
	logThrottle *throttle
}

func (w isolationMonitor) run(ctx context.Context) error {
	wasLeaderless := false
	for beat.Wait(ctx, isolationCheckInterval(w.consensus.View().Nodes.Len())) {
		leaderless := w.member.ClusterID() != "" && w.consensus.Leader() == nil
		stuck := leaderless && wasLeaderless // two checks in a row, so more than a normal election
		wasLeaderless = leaderless
		alone := w.consensus.IsLeader() && len(w.consensus.Status().Voters) == 1
		if stuck {
			alone = !w.checkVoters(ctx)
		}
		why := ""
		if alone {
			why = w.checkSeeds(ctx)
		}
		w.conditions.report(origin.ForeignSeed, why)
		if why != "" && w.logThrottle.allows(origin.ForeignSeedAdvice) {
			w.log.Warn("this node cannot join its seeds", "why", why, "advice", origin.ForeignSeedAdvice)
		}
	}
	return nil
}

// checkVoters dials the other voters, and reports whether any answers. If too few answer for a quorum, it
// logs the missing ones. Gossip cannot replace this check: a node of another cluster that has a voter's
// name and address answers the gossip probes for that voter.
func (w isolationMonitor) checkVoters(ctx context.Context) (otherAnswers bool) {
	ctx, cancel := context.WithTimeout(ctx, isolationCheckEvery)
	defer cancel()
	status := w.consensus.Status()
	answered := make([]placement.NodeID, len(status.Servers))
	var checks sync.WaitGroup
	for i, s := range status.Servers {
		if s.Voter && s.Instance != w.member.Instance() {
			checks.Go(func() {
				if conn, err := w.port.DialTarget(ctx, transport.KindRPC, w.consensus.Target(s.Instance)); err == nil {
					answered[i] = placement.NodeID(conn.Peer.Node)
					conn.Close()
				}
			})
		}
	}
	checks.Wait()
	missing := slices.DeleteFunc(slices.Clone(status.Voters), func(id placement.NodeID) bool {
		return id == "" || id == w.id || slices.Contains(answered, id)
	})
	needed := len(missing) - (len(status.Voters)-1)/2
	const text = "too few voters answer to elect a leader: start the missing ones, or check the network"
	if needed > 0 && !w.member.Forming() && !errors.Is(ctx.Err(), context.Canceled) && w.logThrottle.allows(text) {
		w.log.Warn(text, "missing", missing, "needed", needed)
	}
	return slices.ContainsFunc(answered, func(id placement.NodeID) bool { return id != "" })
}

// checkSeeds returns a sentence about the first seed that belongs to another cluster, or "".
func (w isolationMonitor) checkSeeds(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, isolationCheckEvery)
	defer cancel()
	foreign := make([]bool, len(w.seeds))
	var checks sync.WaitGroup
	for i, seed := range w.seeds {
		checks.Go(func() {
			addresses, _ := w.network.Resolve(ctx, seed) // watchHostNames reports a failure
			foreign[i] = slices.ContainsFunc(addresses, func(address string) bool {
				return w.isOtherCluster(seeds.Probe(ctx, w.port, w.network, address, w.usesTLS))
			})
		})
	}
	checks.Wait()
	i := slices.Index(foreign, true)
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("its data directory %s belongs to another cluster than its seed %s", w.dataDir, w.seeds[i])
}

// isOtherCluster reports whether a seed's answer shows that it is in another cluster.
func (w isolationMonitor) isOtherCluster(answer seeds.Code) bool {
	switch answer {
	case seeds.TLSMissing, seeds.TLSUnexpected, seeds.OtherCA:
		return len(w.consensus.Servers()) == 1 // in a larger cluster, the seed may be a misconfigured member
	default:
		return answer == seeds.OtherCluster
	}
}
