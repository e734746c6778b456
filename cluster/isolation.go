package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/internal/seeds"
	"github.com/holdfast-cluster/holdfast/internal/origin"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

const isolationCheckEvery = 2 * time.Second

// isolationWatch explains why a member has no leader, or is alone although it has seeds. It only reports, because a
// seed in another cluster may just be an old address that has been given to another machine.
type isolationWatch struct {
	core
	seeds      []string
	dataDir    string
	network    transport.Network
	gossip     *gossip.Gossip
	conditions *ownConditions
	repeated   *throttle
}

func (w isolationWatch) run(ctx context.Context) error {
	wasLeaderless := false
	for beat.Wait(ctx, isolationCheckEvery) {
		leaderless := w.member.ClusterID() != "" && w.consensus.Leader() == nil
		stuck := leaderless && wasLeaderless // not just an election
		wasLeaderless = leaderless
		if stuck && !w.member.Forming() {
			w.logMissingVoters()
		}
		why := ""
		if stuck || w.consensus.View().Nodes.Len() == 1 {
			why = w.checkSeeds(ctx)
		}
		w.conditions.report(origin.ForeignSeed, why)
		if why != "" && w.repeated.allows(origin.ForeignSeedAdvice) {
			w.log.Warn("this node cannot join its seeds", "why", why, "advice", origin.ForeignSeedAdvice)
		}
	}
	return nil
}

// logMissingVoters names the voters that gossip does not hear, if the others are no majority.
func (w isolationWatch) logMissingVoters() {
	voters := w.consensus.Status().Voters
	missing := slices.DeleteFunc(slices.Clone(voters), func(id placement.NodeID) bool {
		return id == w.id || w.gossip.Hears(string(id))
	})
	needed := len(voters)/2 + 1 - (len(voters) - len(missing))
	const text = "too few voters answer to elect a leader: start the missing ones, or check the network"
	if len(missing) > 0 && needed > 0 && w.repeated.allows(text) {
		w.log.Warn(text, "missing", missing, "needed", needed)
	}
}

// checkSeeds returns a sentence about the first seed that belongs to another cluster, or "".
func (w isolationWatch) checkSeeds(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, isolationCheckEvery)
	defer cancel()
	foreign := make([]bool, len(w.seeds))
	var checks sync.WaitGroup
	for i, seed := range w.seeds {
		checks.Go(func() {
			addresses, _ := w.network.Resolve(ctx, seed) // the watch of names reports a failure
			foreign[i] = slices.ContainsFunc(addresses, func(address string) bool {
				return seeds.IsForeign(ctx, w.port, address)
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
