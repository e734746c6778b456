package testcluster_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// restartTogether tells nodes to stop, one gap apart, and starts them again when all have ended.
func restartTogether(c *testcluster.Cluster, gap time.Duration, nodes ...int) {
	var stops sync.WaitGroup
	for _, i := range nodes {
		stops.Go(func() { c.Stop(i) })
		c.Advance(gap)
	}
	stops.Wait()
	for _, i := range nodes {
		c.Restart(i)
	}
}

// S16: the only voter and its standby stop within a few round trips, and then have a leader and one voter again.
// If the voter is drained, the second stop hits each step of the hand-over. Otherwise the vote does not move.
func TestVoterAndStandbyStopTogether(t *testing.T) {
	t.Parallel()
	for _, drained := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := testcluster.Start(t, testcluster.Options{Nodes: 2})
			c.Delay(1, 2, time.Millisecond)
			for gap := time.Millisecond / 2; gap < 24*time.Millisecond; gap += time.Millisecond {
				c.Advance(3 * time.Second)
				voter := c.WaitLeader()
				if drained {
					drainEmpty(t, c, voter)
				}
				restartTogether(c, gap, voter, 3-voter)
				c.WaitFor("one voter", time.Minute, func() bool { return len(voting(c)) == 1 })
				if !drained {
					wantVoting(t, c, 1)
				} else if _, err := c.Client().Uncordon(t.Context(), string(c.ID(voter)), "test"); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// S16: the only voter is drained, and stopped at once. Its standby goes on alone, also if that has an older level.
func TestDrainedOnlyVoterStops(t *testing.T) {
	t.Parallel()
	for _, level := range []int{0, feature.OnlyVote - 1} {
		synctest.Test(t, func(t *testing.T) {
			limit := func(_ int, cfg *agent.Config) { cfg.FeatureLevelMax = level }
			c := testcluster.Start(t, testcluster.Options{Nodes: 2, Config: limit})
			drainEmpty(t, c, 1)
			c.Stop(1)
			wantVoting(t, c, 2)
		})
	}
}

// S16: two voters that are left of three look like a hand-over of the only vote if one is drained, but both stay.
func TestTwoOfThreeVotersKeepVotes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		drainEmpty(t, c, 3)
		if code := removeVia(t, c, 1, 3); code != "" {
			t.Fatalf("removal: %s", code)
		}
		wantRemoved(t, c, 3)
		old := c.WaitLeader()
		drainEmpty(t, c, old)
		c.Advance(15 * time.Second)
		if c.WaitLeader() == old {
			t.Error("the drained node still leads")
		}
		wantVoting(t, c, 1, 2)
	})
}

// S16: a voter that stops hands its vote to the standby, the last node, unless that gives a zone the majority.
func TestRestartKeepsZonesOfVoters(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		zones string
		stops int
		moves bool
	}{
		{"a b a b", 1, false},
		{"a b a b", 2, true},
		{"a b c a", 1, true},
		{"a b c a", 2, false},
		{"a b c d", 2, true},
		{"a b c a b c", 1, true},
		{"a b c a b a", 2, false},
	} {
		t.Run(fmt.Sprint(tc.zones, "/", tc.stops), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				zones := strings.Fields(tc.zones)
				c := testcluster.Start(t, testcluster.Options{Nodes: len(zones), Zones: zones})
				c.Advance(15 * time.Second)
				want := voting(c)
				if tc.moves {
					want = append(slices.Delete(want, tc.stops-1, tc.stops), len(zones))
				}
				c.Stop(tc.stops)
				wantVoting(t, c, want...)
				c.Restart(tc.stops)
				c.Advance(15 * time.Second)
				wantVoting(t, c, want...)
			})
		})
	}
}

// S16: all voters are told to stop at once, and the standbys take their votes.
func TestAllVotersStopTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		if _, err := c.Client().PatchConfig(t.Context(), map[string]any{"max_voters": 3}); err != nil {
			t.Fatal(err)
		}
		standbys := []int{c.Add(), c.Add(), c.Add()}
		c.Advance(15 * time.Second)
		restartTogether(c, time.Millisecond, 1, 2, 3)
		wantVoting(t, c, standbys...)
	})
}

// S16: the cluster moves to another zone. The old machines are stopped faster than the leader replaces dead voters.
func TestVotersMoveToAnotherZone(t *testing.T) {
	t.Parallel()
	for _, maxVoters := range []int{3, 5} {
		for _, gap := range []time.Duration{time.Millisecond, 3 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				t.Logf("at most %d voters, stopped %v apart", maxVoters, gap)
				c := testcluster.Start(t, testcluster.Options{Nodes: 3, Zones: strings.Fields("a a a b b b")})
				if _, err := c.Client().PatchConfig(t.Context(), map[string]any{"max_voters": maxVoters}); err != nil {
					t.Fatal(err)
				}
				added := []int{c.Add(), c.Add(), c.Add()}
				c.Advance(15 * time.Second)
				var stops sync.WaitGroup
				for i := 1; i <= 3; i++ {
					stops.Go(func() { c.Stop(i) })
					c.Advance(gap)
				}
				stops.Wait()
				c.Advance(5 * time.Second)
				if leader := c.WaitLeader(); !slices.Contains(added, leader) {
					t.Errorf("n%d leads", leader)
				}
			})
		}
	}
}

// S16: the zone with most of the votes is stopped node by node. The rest survives a crash right afterwards.
func TestCrashAfterZoneHasStopped(t *testing.T) {
	t.Parallel()
	for _, order := range [][]int{{1, 3, 5, 7}, {5, 3, 7, 1}} {
		synctest.Test(t, func(t *testing.T) {
			c := testcluster.Start(t, testcluster.Options{Nodes: 8, Zones: strings.Fields("a b a b a b a b")})
			c.Advance(20 * time.Second)
			for i := 1; i < 8; i++ {
				c.Delay(i, 8, 10*time.Millisecond) // a new leader hears of this standby last
			}
			for _, i := range order {
				c.Stop(i)
				c.Advance(2 * time.Second)
			}
			c.Kill(c.WaitLeader())
			if _, err := c.Client().PatchConfig(t.Context(), map[string]any{"cooldown": "1m"}); err != nil {
				t.Fatalf("after the stops of %v: %v", order, err)
			}
		})
	}
}

// S16: two voters of one zone restart together. The quorum needs no hand-over, so their zone keeps its majority.
func TestTwoVotersOfZoneRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 6, Zones: strings.Fields("a b a b a b")})
		c.Advance(20 * time.Second)
		want := voting(c)
		restartTogether(c, 2*time.Second, 1, 3)
		c.Advance(15 * time.Second)
		wantVoting(t, c, want...)
	})
}

// votesInFirstZone counts the voters with odd numbers, which are in the first of two zones.
func votesInFirstZone(c *testcluster.Cluster) int {
	return len(slices.DeleteFunc(voting(c), func(i int) bool { return i%2 == 0 }))
}

// S16: a restart looks like a move to the other zone until the nodes return. Then their zone gets its majority back.
func TestMajorityReturnsAfterRestart(t *testing.T) {
	t.Parallel()
	for name, order := range map[string][]int{"zone": {1, 3, 5}, "cluster": {1, 3, 5, 2, 4, 6}} {
		for _, gap := range []time.Duration{100 * time.Millisecond, 3 * time.Second} {
			t.Run(fmt.Sprint(name, "/", gap), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := testcluster.Start(t, testcluster.Options{Nodes: 6, Zones: []string{"a", "b"}})
					c.Advance(20 * time.Second)
					restartTogether(c, gap, order...)
					c.Advance(30 * time.Second)
					if votesInFirstZone(c) != 3 || len(voting(c)) != 5 {
						t.Fatalf("the voters are %v, want five with n1, n3 and n5", voting(c))
					}

					// An operator can still move the majority for good.
					drainEmpty(t, c, 1)
					c.Advance(5 * time.Second)
					if _, err := c.Client().Uncordon(t.Context(), "n1", "test"); err != nil {
						t.Fatal(err)
					}
					c.Advance(30 * time.Second)
					wantVoting(t, c, 2, 3, 4, 5, 6)
				})
			})
		}
	}
}

// S16: the power fails halfway through a hand-over within the smaller zone, when both zones have two votes.
func TestInterruptedHandOverKeepsMajority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 4, Zones: []string{"a", "b"}})
		for i := 1; i <= 4; i++ {
			for k := 1; k < i; k++ {
				c.Delay(i, k, 5*time.Millisecond)
			}
		}
		c.Advance(20 * time.Second)
		var stop sync.WaitGroup
		stop.Go(func() { c.Stop(2) })
		isTied := func(i int) bool { return len(c.Node(i).Node().Status().Voters) == 4 }
		for began := time.Now(); !isTied(1) && !isTied(3); c.Advance(time.Millisecond) {
			if time.Since(began) > 5*time.Second {
				t.Fatalf("the voters are %v, and were never four", voting(c))
			}
		}
		c.Advance(7 * time.Millisecond) // the promotion has arrived, but is not yet committed
		for _, i := range []int{1, 3, 4} {
			c.Kill(i)
		}
		stop.Wait()

		// The next leader ends the tie by demoting n3, which is late.
		for _, i := range []int{1, 2, 4} {
			c.Restart(i)
		}
		c.WaitFor("three voters", time.Minute, func() bool { return len(voting(c)) == 3 })
		c.Restart(3)
		c.Advance(20 * time.Second)
		if votesInFirstZone(c) != 2 || len(voting(c)) != 3 {
			t.Errorf("the voters are %v, want three with n1 and n3", voting(c))
		}
	})
}

// S16: the zone with most of the votes stops at once, far from the other zone. The lead then changes several times, and
// each new leader has yet to learn which voters are gone.
func TestDistantZoneStopsTogether(t *testing.T) {
	t.Parallel()
	for gap := range 6 {
		synctest.Test(t, func(t *testing.T) {
			c := testcluster.Start(t, testcluster.Options{Nodes: 6, Zones: []string{"a", "b"}})
			c.Advance(14 * time.Second)
			for i := 1; i <= 6; i++ {
				c.SlowDisk(i, 10*time.Millisecond)
				for k := i + 1; k <= 6; k += 2 {
					c.Delay(i, k, 40*time.Millisecond)
				}
			}
			c.Advance(2 * time.Second)
			var stops sync.WaitGroup
			for _, i := range []int{1, 3, 5} {
				stops.Go(func() { c.Stop(i) })
				c.Advance(time.Duration(gap) * time.Millisecond)
			}
			stops.Wait()
			if _, err := c.Client().PatchConfig(t.Context(), map[string]any{"cooldown": "1m"}); err != nil {
				t.Fatalf("after stops %d ms apart: %v", gap, err)
			}
		})
	}
}

// S16: two of four nodes go on when the zone with the majority is shut down. That zone gets the majority back within
// seconds of its return.
func TestZoneOfTwoIsShutDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 4, Zones: []string{"a", "b"}})
		c.Advance(15 * time.Second)
		c.Stop(1)
		c.Stop(3)
		c.Advance(time.Minute)
		if _, err := c.Client().PatchConfig(t.Context(), map[string]any{"cooldown": "1m"}); err != nil {
			t.Fatal(err)
		}
		c.Restart(1)
		c.Restart(3)
		c.Advance(9 * time.Second)
		if votesInFirstZone(c) != 2 || len(voting(c)) != 3 {
			t.Errorf("the voters are %v, want three with n1 and n3", voting(c))
		}
	})
}

// S16: machines that were shut down long ago are started for a moment, and then switched off. That stops nothing.
func TestRetiredZoneTakesNoMajority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 4, Zones: []string{"a", "b"}})
		c.Advance(15 * time.Second)
		c.Stop(1)
		c.Stop(3)
		c.Advance(16 * time.Minute)
		c.Restart(1)
		c.Restart(3)
		c.Advance(30 * time.Second)
		c.Kill(1)
		c.Kill(3)
		if _, err := c.Client().PatchConfig(t.Context(), map[string]any{"cooldown": "1m"}); err != nil {
			t.Fatal(err)
		}
	})
}
