package simulator

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/internal/testing/memrunner"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// The cluster that is both real and simulated.
const (
	realNodes  = 4
	realChains = 60
	realStep   = 3 * time.Minute
	realSteps  = 60
	realCopy   = 20 * time.Second // that a copy takes
)

// slowRunner is a runner whose copies take time.
type slowRunner struct{ memrunner.Runner }

func (r *slowRunner) Pull(ctx context.Context, a holder.Assignment) error {
	if !a.First {
		if err := sleep.For(ctx, realCopy); err != nil {
			return err
		}
	}
	return r.Runner.Pull(ctx, a)
}

// noisyLoads returns the loads of each step and chain. They wander and jump, and those that hot selects grow
// fivefold after an hour.
func noisyLoads(seed int64, hot func(chain int) bool) [][]float64 {
	rng := rand.New(rand.NewPCG(uint64(seed), 1))
	loads, levels := make([][]float64, realSteps), make([]float64, realChains)
	for step := range loads {
		for chain := range levels {
			levels[chain] += 0.05 * rng.NormFloat64()
			load := 100 * math.Exp(levels[chain]) * (0.5 + rng.Float64())
			if step == 0 {
				load = 100
			}
			if hot(chain) && time.Duration(step)*realStep >= time.Hour {
				load *= 5
			}
			loads[step] = append(loads[step], math.Round(load))
		}
	}
	return loads
}

// playReal reports the loads to real nodes, and kills the leader every half hour. It returns when the rebalancer
// opened its moves, and when the leaders were killed.
func playReal(c *testcluster.Cluster, loads [][]float64) (opened, killed []placement.Time) {
	for at := time.Duration(0); at < realSteps*realStep; at += 5 * time.Second {
		leader := c.WaitLeader()
		v := c.View(leader)
		for chain, load := range loads[at/realStep] {
			id := chainID("c", chain)
			for _, h := range v.Chain(id).Holders {
				if h.Phase == placement.Ready {
					c.Node(c.Number(h.Node)).ReportLoad(id, load)
				}
			}
		}
		if at%(30*time.Minute) == 25*time.Minute {
			killed = append(killed, v.Now)
			c.Kill(leader)
			c.WaitLeader()
			c.Restart(leader)
		}
		c.Advance(5 * time.Second)
	}
	for _, r := range c.Decisions() {
		if d := r.Decision; d.Kind == placement.KindOpenMove && r.Verdict == placement.Accepted {
			opened = append(opened, r.At)
		}
	}
	return opened, killed
}

// Real nodes make about as many moves as the simulator, in three hours of noisy load with a lasting shift, although
// their leader is killed every half hour. A new leader makes no burst of moves.
func TestRealNodesAgree(t *testing.T) {
	sweep.Only(t)
	for seed := int64(1); seed <= sweep.Seeds(1, 5); seed++ {
		synctest.Test(t, func(t *testing.T) {
			runners := make([]slowRunner, realNodes+1)
			c := testcluster.Start(t, testcluster.Options{
				Nodes: realNodes, Seed: seed, Config: func(i int, cfg *agent.Config) { cfg.Runner = &runners[i] },
			})
			var holders []string
			for chain := range realChains {
				id := chainID("c", chain)
				if _, err := c.Client().PutChain(t.Context(), string(id), api.Spec{Desired: new(1)}); err != nil {
					t.Fatal(err)
				}
				c.WaitFor("the chain has a holder", time.Minute, func() bool { return c.View(c.Leader()).Chain(id).EverReady })
				holders = append(holders, "["+string(c.View(c.Leader()).Chain(id).Holders[0].Node)+"]")
			}
			loads := noisyLoads(seed, func(chain int) bool { return holders[chain] == "[n1]" })
			opened, killed := playReal(c, loads)

			csv := strings.Builder{}
			for chain := range realChains {
				for step := range loads {
					fmt.Fprint(&csv, ",", loads[step][chain])
				}
				csv.WriteString("\n")
			}
			simulated := replay(t, fmt.Sprintf(`
name: x
loads: {file: f, every: %v}
nodes: [{count: %d}]
chains: [{count: %d, desired: 1, size: {fixed: 1GB}, start: {holders: [%s]}}]`,
				realStep, realNodes, realChains, strings.Join(holders, ", "),
			), strings.ReplaceAll("\n"+csv.String(), "\n,", "\n")[1:]).Moves.Total

			t.Logf("seed %d: %d real moves, %d simulated", seed, len(opened), simulated)
			if 3*len(opened) < 2*simulated || 3*len(opened) > 4*simulated || simulated < 8 {
				t.Errorf("seed %d: %d real moves, %d simulated", seed, len(opened), simulated)
			}
			for _, kill := range killed {
				burst := 0
				for _, at := range opened {
					if at > kill && at.Sub(kill) < 3*time.Minute {
						burst++
					}
				}
				if burst > 2 {
					t.Errorf("seed %d: %d moves within three minutes of the failover at %v", seed, burst, kill.Seconds())
				}
			}
		})
	}
}
