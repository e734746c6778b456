package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// inPlace is a runner with one place for each chain, and no hashes.
type inPlace struct{ copies sync.Map }

func (r *inPlace) Pull(_ context.Context, a holder.Assignment) error {
	r.copies.Store(a.Chain, holder.Copy{Chain: a.Chain, Epoch: a.Epoch})
	return nil
}

func (r *inPlace) Drop(_ context.Context, c holder.Copy) error {
	r.copies.CompareAndDelete(c.Chain, c)
	return nil
}

func (r *inPlace) Held(context.Context) (held []holder.Copy, _ error) {
	for _, c := range r.copies.Range {
		held = append(held, c.(holder.Copy))
	}
	return held, nil
}

// S38: a drain ends whatever becomes of its hand-over, but erases the old copy only after a clean one. A kept copy is
// listed, and keeps no later drain from ending.
func TestFailedHandOverErasesNothing(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"none", "error", "slow", "kill", "stop"} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { drainWithFault(t, fault) })
		})
	}
}

func drainWithFault(t *testing.T, fault string) {
	var runners [4]inPlace
	c := testcluster.Start(t, testcluster.Options{CopyTime: 10 * time.Second, Config: func(i int, cfg *agent.Config) {
		cfg.Runner = &runners[i]
		cfg.Own = func(ctx context.Context, o holder.Ownership) error {
			obey(ctx, o)
			if fault == "error" {
				return errors.New("cannot save")
			}
			sleep.For(ctx, map[bool]time.Duration{false: time.Second, true: time.Hour}[fault == "slow"])
			return nil
		}
	}})
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	awaitDrained := func(i int) {
		t.Helper()
		c.WaitFor("the drain", 3*time.Minute, func() bool { return c.View(i).Node(c.ID(i)).Eligibility == "drained" })
	}
	must(c.Client().Cordon(t.Context(), "n3", "test"))
	must(c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(1), Owned: new(true)}))
	old := c.WaitOwner("a")
	must(c.Client().Drain(t.Context(), string(c.ID(old)), 0, "test"))
	switch fault {
	case "kill":
		c.WaitFor("Yield", time.Minute, func() bool { return c.View(old).Owner("a").Yielding != "" })
		c.Kill(old)
		c.Restart(old)
	case "stop":
		c.Advance(3 * time.Second)
		c.Stop(old)
		c.Advance(15 * time.Second)
		c.Restart(old)
	}
	c.Settle()
	awaitDrained(old)
	c.Advance(15 * time.Second)

	held, _ := runners[old].Held(t.Context())
	orphans, err := c.Client().Orphans(t.Context(), string(c.ID(old)), client.Page{})
	must(nil, err)
	status, err := c.Client().Status(t.Context())
	must(nil, err)
	warns := slices.ContainsFunc(status.Findings, func(f api.Finding) bool { return f.Kind == "copies-unsaved" })
	if want := fault != "none"; (len(held) == 1) != want || len(orphans.Orphans) != len(held) || warns != want {
		t.Errorf("the old node has %v; orphans %+v; findings %+v", held, orphans.Orphans, status.Findings)
	}
	if fault == "error" {
		must(c.Client().Uncordon(t.Context(), string(c.ID(old)), "test"))
		must(c.Client().Drain(t.Context(), string(c.ID(3-old)), 0, "test"))
		awaitDrained(3 - old)
	}
}

// S38: after a drain, a low score sends a chain back to the node with its kept copy, unless the hand-over has failed.
// The status and a plan say so beforehand.
func TestKeptCopyGivesWayToEviction(t *testing.T) {
	t.Parallel()
	for _, ending := range []error{fmt.Errorf("serve: %w", context.Canceled), errors.New("cannot save")} {
		synctest.Test(t, func(t *testing.T) {
			var runners [3]inPlace
			c := testcluster.Start(t, testcluster.Options{Nodes: 2, Config: func(i int, cfg *agent.Config) {
				cfg.Scorer = nil
				cfg.Runner = &runners[i]
				cfg.Own = func(ctx context.Context, o holder.Ownership) error {
					obey(ctx, o)
					return ending
				}
			}})
			must := func(_ any, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			must(c.Client().PatchConfig(t.Context(), map[string]any{"cooldown": "1s"}))
			must(c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(1), Owned: new(true)}))
			old := c.WaitOwner("a")
			must(c.Client().Drain(t.Context(), string(c.ID(old)), 0, "test"))
			c.WaitFor("the kept copy", time.Minute, func() bool { return c.View(old).OrphanCount() == 1 })
			must(c.Client().Uncordon(t.Context(), string(c.ID(old)), "test"))
			rows := []api.ScoreRow{{Chain: "*", Node: string(c.ID(3 - old))}}
			givesWay := errors.Is(ending, context.Canceled)

			status, err := c.Client().Status(t.Context())
			must(nil, err)
			warns := slices.ContainsFunc(status.Findings, func(f api.Finding) bool {
				return f.Kind == "copies-unsaved" && strings.Contains(f.Cause, "any move")
			})
			if warns != givesWay {
				t.Errorf("after %q, the findings are %+v", ending, status.Findings)
			}
			change := api.PlanChange{Scores: map[string][]api.ScoreRow{"heat": rows}}
			if planReplacesKeptCopy(t, c, change, string(c.ID(old))) != givesWay {
				t.Errorf("after %q, the plan warns: %t", ending, !givesWay)
			}

			must(c.Client().PutScores(t.Context(), "heat", rows, time.Hour))
			c.Advance(time.Minute)
			if back := c.Owner("a") == old; back != givesWay {
				t.Errorf("after %q, the chain has returned: %t", ending, back)
			}
		})
	}
}

// planReplacesKeptCopy reports whether the plan of a change warns that it replaces the copy of "a" that node keeps.
func planReplacesKeptCopy(t *testing.T, c *testcluster.Cluster, change api.PlanChange, node string) bool {
	t.Helper()
	plan, err := c.Client().Plan(t.Context(), api.PlanRequest{PlanChange: change})
	if err != nil {
		t.Fatal(err)
	}
	return namesKeptCopy(plan.Warnings, node)
}

func namesKeptCopy(warnings []string, node string) bool {
	return slices.ContainsFunc(warnings, func(text string) bool {
		return strings.Contains(text, "chain a replaces the old one on node "+node)
	})
}

// S38: if a kept copy is all that stands in the way of a drain, the forecast says how to get rid of it, and that the
// drain may replace it. A plan warns, too. A node that takes no copies keeps its own, so it gets no warning.
func TestDrainNamesKeptCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, old := clusterWithKeptCopy(t, 2, errors.New("cannot save"))
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		keeper, other := string(c.ID(old)), string(c.ID(3-old))
		stuck := func() []api.StuckCopy {
			forecast, err := c.Client().DrainForecast(t.Context(), other)
			must(nil, err)
			return forecast.Stuck
		}

		warning, advice := "may replace the old copy on "+keeper, "holdfast node orphans "+keeper+" --purge"
		if got := stuck(); len(got) != 1 || strings.Contains(got[0].Why, warning) || strings.Contains(got[0].Help, advice) {
			t.Errorf("stuck copies beside a drained node: %+v", got)
		}
		drain := api.PlanChange{Drain: []string{other}}
		if planReplacesKeptCopy(t, c, drain, keeper) {
			t.Error("the plan warns beside a drained node")
		}
		must(c.Client().Uncordon(t.Context(), keeper, "test"))
		if got := stuck(); len(got) != 1 || !strings.Contains(got[0].Why, warning) || !strings.Contains(got[0].Help, advice) {
			t.Errorf("stuck copies: %+v", got)
		}
		if !planReplacesKeptCopy(t, c, drain, keeper) {
			t.Error("the plan of the drain does not warn")
		}
		if planReplacesKeptCopy(t, c, api.PlanChange{}, keeper) {
			t.Error("a plan without a change warns")
		}
		must(c.Client().PurgeOrphan(t.Context(), keeper, "a", "test"))
		c.Settle()
		if got := stuck(); len(got) != 0 {
			t.Errorf("stuck copies after the purge: %+v", got)
		}
	})
}

// S38: the forecast of a drain warns if a new copy would replace one that was kept after a crash, but not if the chain
// has another target.
func TestDrainWarnsOfReplacedCopy(t *testing.T) {
	t.Parallel()
	for nodes, want := range map[int]bool{2: true, 3: false} {
		synctest.Test(t, func(t *testing.T) {
			c, keeper := clusterWithKeptCopy(t, nodes, context.Canceled)
			if _, err := c.Client().Uncordon(t.Context(), string(c.ID(keeper)), "test"); err != nil {
				t.Fatal(err)
			}
			owner := string(c.ID(c.WaitOwner("a")))

			forecast, err := c.Client().DrainForecast(t.Context(), owner)
			if err != nil {
				t.Fatal(err)
			}
			if namesKeptCopy(forecast.Warnings, string(c.ID(keeper))) != want || forecast.StuckAll != 0 {
				t.Errorf("%d nodes: the forecast is %+v; want a warning: %t", nodes, forecast, want)
			}

			if _, err := c.Client().Drain(t.Context(), owner, 0, "test"); err != nil {
				t.Fatal(err)
			}
			c.Advance(time.Minute)
			if isReplaced := c.Owner("a") == keeper; isReplaced != want {
				t.Errorf("%d nodes: the drain has replaced the kept copy: %t", nodes, isReplaced)
			}
		})
	}
}

// S38: a kept copy stays while its chain has no live one, so no forecast of a drain says that it may be replaced.
func TestDrainOfDeadNodeSparesKeptCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, old := clusterWithKeptCopy(t, 3, errors.New("cannot save"))
		keeper := string(c.ID(old))
		if _, err := c.Client().Uncordon(t.Context(), keeper, "test"); err != nil {
			t.Fatal(err)
		}
		dead := c.WaitOwner("a")
		c.Kill(dead)
		c.WaitFor("the death", time.Minute, func() bool { return c.View(old).Node(c.ID(dead)).State == placement.NodeDead })

		forecast, err := c.Client().DrainForecast(t.Context(), string(c.ID(dead)))
		if err != nil {
			t.Fatal(err)
		}
		if got := forecast.Stuck; len(got) != 1 || strings.Contains(got[0].Why, "may replace") {
			t.Errorf("stuck copies: %+v", got)
		}
		if planReplacesKeptCopy(t, c, api.PlanChange{Drain: []string{string(c.ID(dead))}}, keeper) {
			t.Error("the plan warns")
		}
	})
}

// clusterWithKeptCopy drains the owner of the chain "a", whose service then ends with the given error. It returns that
// node once it keeps the old copy.
func clusterWithKeptCopy(t *testing.T, nodes int, ending error) (c *testcluster.Cluster, keeper int) {
	t.Helper()
	runners := make([]inPlace, nodes+1)
	c = testcluster.Start(t, testcluster.Options{Nodes: nodes, Config: func(i int, cfg *agent.Config) {
		cfg.Runner = &runners[i]
		cfg.Own = func(ctx context.Context, o holder.Ownership) error {
			obey(ctx, o)
			return ending
		}
	}})
	if _, err := c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(1), Owned: new(true)}); err != nil {
		t.Fatal(err)
	}
	keeper = c.WaitOwner("a")
	if _, err := c.Client().Drain(t.Context(), string(c.ID(keeper)), 0, "test"); err != nil {
		t.Fatal(err)
	}
	c.WaitFor("the kept copy", time.Minute, func() bool { return c.View(keeper).OrphanCount() == 1 })
	return c, keeper
}

// savingCluster starts three runners that share the chain "a", and returns its owner and the other nodes. When the
// service is asked to yield, it returns the result of save.
func savingCluster(t *testing.T, save func(context.Context) error) (c *testcluster.Cluster, owner int, others []int) {
	t.Helper()
	var runners [4]inPlace
	c = testcluster.Start(t, testcluster.Options{Nodes: 3, Config: func(i int, cfg *agent.Config) {
		cfg.Runner = &runners[i]
		cfg.Own = func(ctx context.Context, o holder.Ownership) error {
			obey(ctx, o)
			return save(ctx)
		}
	}})
	if _, err := c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(3), Owned: new(true)}); err != nil {
		t.Fatal(err)
	}
	c.Settle()
	owner = c.WaitOwner("a")
	return c, owner, []int{owner%3 + 1, (owner+1)%3 + 1}
}

// saveFor returns a save that takes d, and then ends with err.
func saveFor(d time.Duration, err error) func(context.Context) error {
	return func(ctx context.Context) error {
		sleep.For(ctx, d)
		return err
	}
}

// checkUnsaved checks that the node's copy of "a" is unsaved, and whether it counts as that of a failed hand-over.
func checkUnsaved(t *testing.T, c *testcluster.Cluster, node int, wantFailed bool) {
	t.Helper()
	h := c.View(c.WaitLeader()).Chain("a").Holder(c.ID(node))
	if failed := !h.Interrupted; !h.Unsaved || failed != wantFailed {
		t.Errorf("the copy is unsaved: %t, after a failed hand-over: %t; want true, %t", h.Unsaved, failed, wantFailed)
	}
}

// S38: an owner stops while the cluster has no leader, so no release is committed. When its node is back, the copy must
// count as that of a failed hand-over exactly if the service could not save.
func TestStopWithoutLeader(t *testing.T) {
	t.Parallel()
	for _, stop := range []struct {
		name      string
		save      func(context.Context) error
		killAfter time.Duration
		failed    bool
	}{
		{name: "saved", save: saveFor(2*time.Second, nil)},
		{name: "saved, then killed", save: saveFor(200*time.Millisecond, nil), killAfter: 1500 * time.Millisecond},
		{name: "canceled", save: saveFor(time.Second, context.Canceled)},
		{name: "error", save: saveFor(time.Second, errors.New("cannot save")), failed: true},
		{name: "too slow", save: saveFor(time.Hour, nil), failed: true},
		{name: "killed", save: saveFor(2*time.Second, nil), killAfter: 1500 * time.Millisecond, failed: true},
		{name: "killed at once", save: saveFor(2*time.Second, nil), killAfter: time.Millisecond, failed: true},
	} {
		for _, asked := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, the leader has asked: %t", stop.name, asked), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, owner, others := savingCluster(t, stop.save)
					var stopping sync.WaitGroup
					if asked {
						stopping.Go(func() { c.Stop(owner) })
						c.WaitFor("the request", time.Second, func() bool { return c.View(others[0]).Owner("a").Yielding != "" })
					}
					c.Kill(others[0])
					c.Kill(others[1])
					if !asked {
						stopping.Go(func() { c.Stop(owner) })
					}
					if stop.killAfter > 0 {
						c.Advance(stop.killAfter)
						c.Node(owner).Kill()
					}
					stopping.Wait()

					c.Restart(others[0])
					c.Restart(others[1])
					c.WaitOwner("a", owner)
					c.Restart(owner)
					c.Settle()
					checkUnsaved(t, c, owner, stop.failed)
				})
			})
		}
	}
}

// S38: an owner loses its lease with the quorum, so its service is never asked to save. If the node stops before a
// leader is back, that is a failed stop. If it goes on, the outage counts as a crash, also after a later stop.
func TestStopAfterLostLease(t *testing.T) {
	t.Parallel()
	for _, leaderless := range []bool{true, false} {
		t.Run(fmt.Sprint("leaderless: ", leaderless), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, owner, others := savingCluster(t, saveFor(0, nil))
				c.Partition([]int{owner}, others)
				c.WaitOwner("a", owner)
				if !leaderless {
					c.Heal()
					c.Settle()
				}
				c.Stop(owner)
				c.Heal()
				c.Restart(owner)
				c.Settle()
				checkUnsaved(t, c, owner, leaderless)
			})
		})
	}
}

// S38: an operator stops all nodes in turn, and the owner last. Its lease may end before, or while it stops.
func TestSlowStopOfAllNodes(t *testing.T) {
	t.Parallel()
	for gap := time.Duration(0); gap <= 8*time.Second; gap += 500 * time.Millisecond {
		t.Run(gap.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var saved atomic.Bool
				c, owner, others := savingCluster(t, func(ctx context.Context) error {
					saved.Store(ctx.Err() == nil)
					return nil
				})
				c.Stop(others[0])
				c.Stop(others[1])
				c.Advance(gap)
				c.Stop(owner)
				failed := !saved.Load()

				c.Restart(others[0])
				c.Restart(others[1])
				c.WaitOwner("a", owner)
				c.Restart(owner)
				c.Settle()
				checkUnsaved(t, c, owner, failed)
			})
		})
	}
}

// S38: a node reports a failed stop once. After it has saved, a plain crash must count as a crash again.
func TestFailedStopIsReportedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var canSave atomic.Bool
		c, owner, others := savingCluster(t, func(context.Context) error {
			if !canSave.Load() {
				return errors.New("cannot save")
			}
			return nil
		})
		c.Kill(others[0])
		c.Kill(others[1])
		c.Advance(2 * time.Second) // if the owner leads, it steps down
		c.Stop(owner)
		canSave.Store(true)
		for _, i := range c.Nodes() {
			c.Restart(i)
		}
		c.Settle()
		checkUnsaved(t, c, owner, true)

		for _, next := range []int{owner, others[0], owner} {
			if c.WaitOwner("a") != next {
				handOver(t, c, next, placement.YieldOperator)
				c.WaitFor("the hand-over", time.Minute, func() bool { return c.Owner("a") == next })
			}
		}
		c.Kill(owner)
		c.Restart(owner)
		c.Settle()
		checkUnsaved(t, c, owner, false)
	})
}

// S38: an impaired owner is asked to yield, is cut off, and cannot save. Its release never arrives.
func TestLostReleaseOfImpairedOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, owner, others := savingCluster(t, saveFor(time.Second, errors.New("cannot save")))
		handOver(t, c, others[0], placement.YieldImpaired)
		c.WaitFor("the request", time.Second, func() bool { return c.View(owner).Owner("a").Yielding != "" })
		c.Partition([]int{owner}, others)
		c.WaitOwner("a", owner)
		checkUnsaved(t, c, owner, true)
	})
}

// S38: the leader must not take an owner that has just gone for an impaired one, whose hand-over then fails.
func TestCrashIsNoFailedHandOver(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"kill", "pause", "partition"} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, owner, others := savingCluster(t, saveFor(0, nil))
				switch fault {
				case "kill":
					c.Kill(owner)
				case "pause":
					c.Pause(owner)
				case "partition":
					c.Partition([]int{owner}, others)
				}
				c.WaitOwner("a", owner)
				checkUnsaved(t, c, owner, false)
			})
		})
	}
}

// handOver asks the owner of "a" to yield to the given node.
func handOver(t *testing.T, c *testcluster.Cluster, to int, cause placement.YieldCause) {
	t.Helper()
	op := fsm.Op{Actor: "test", Reason: "test", Body: &fsm.HandOver{Chain: "a", To: c.ID(to), Cause: cause}}
	results, err := c.Node(c.WaitLeader()).Node().Propose(t.Context(), op)
	if err != nil || !results[0].OK() {
		t.Fatalf("hand over: %+v, %v", results, err)
	}
}
