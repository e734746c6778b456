package testcluster_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

var (
	nemesisSeed  = flag.Int64("nemesis.seed", 1, "the first seed of TestNemesis")
	nemesisSeeds = flag.Int64("nemesis.seeds", 0, "how many seeds TestNemesis runs; 0 = 2, or 6 in a sweep")
)

// No combination of faults breaks an invariant: nodes killed, stopped, paused or cut off,
// disks that hang or are lost, slow and lossy links, wrong clocks, and changing addresses; meanwhile
// workers are replaced, killed, paused and cut off.
// When the faults end, the cluster recovers automatically, has all acknowledged writes with the
// same content on every node, and becomes idle. Use -nemesis.seeds=N to run more seeds, starting
// with -nemesis.seed. A seed repeats the schedule of faults, but not the exact run.
//
//race:sample
func TestNemesis(t *testing.T) {
	for seed := *nemesisSeed; seed < *nemesisSeed+cmp.Or(*nemesisSeeds, sweep.Seeds(1, 6)); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runNemesis(t, seed, 30) })
		})
	}
}

// runNemesis causes a number of faults of the given kinds, or of kinds that the seed draws.
func runNemesis(t *testing.T, seed int64, steps int, kinds ...string) {
	rng := rand.New(rand.NewPCG(uint64(seed), 7))
	opts := testcluster.Options{Nodes: []int{3, 3, 4, 5, 5}[rng.IntN(5)], Seed: seed, Replicated: func(cfg *placement.Config) {
		cfg.Cooldown, cfg.RepairDelay = time.Minute, 10*time.Second
	}}
	if rng.IntN(2) == 0 {
		opts.Zones = []string{"a", "b", "c"}
	}
	faults := testcluster.Faults{Steps: steps, Kinds: kinds, Custom: map[string]func(int) func(){}}
	named := slices.Contains(kinds, "dns") || (kinds == nil && rng.IntN(2) == 0)
	secured := slices.Contains(kinds, "certificate") // TLS is slow: see TestNemesisOfNames
	files := certificates{t, t.TempDir()}
	opts.Config = func(_ int, cfg *agent.Config) {
		if named {
			cfg.Advertise = cfg.Node + ":0"
		}
		if secured {
			files.configure(cfg)
		}
	}
	c := testcluster.Start(t, opts)
	if named {
		faults.Custom["dns"] = func(int) func() {
			c.FailDNS([]simnet.Outage{simnet.ServerFailure, simnet.NoSuchHost, simnet.Silence}[rng.IntN(3)])
			return func() { c.FailDNS(simnet.NoOutage) }
		}
	}
	if secured {
		faults.Custom["certificate"] = files.replace
	}
	silence := api.NullString(api.OnSilenceStop)
	if seed%4 == 0 {
		silence = api.OnSilenceContinue
	}
	c.CreatePool("jobs", api.PoolPut{Slots: new(4), OnSilence: silence})
	for range 2 {
		c.StartWorker(worker.Config{Pool: "jobs", Own: obey})
	}
	c.RandomFaults(faults)
}

// Restarts at reused, exchanged and unused addresses break no invariant and lose no write. It takes
// the flags of TestNemesis, which mixes these faults with all others.
func TestNemesisOfAddresses(t *testing.T) {
	sweep.Long(t)
	sweep.ChangesAddresses(t)
	for seed := *nemesisSeed; seed < *nemesisSeed+cmp.Or(*nemesisSeeds, sweep.Seeds(1, 6)); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runNemesis(t, seed, 10, "move", "exchange", "outage", "worker") })
		})
	}
}
