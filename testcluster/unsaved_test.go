package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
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
			must(c.Client().PutScores(t.Context(), "heat", rows, time.Hour))
			c.Advance(time.Minute)
			if back := c.Owner("a") == old; back != errors.Is(ending, context.Canceled) {
				t.Errorf("after %q, the chain has returned: %t", ending, back)
			}
		})
	}
}

// A node stops, and is asked to yield. The others stop before its service has saved, so no release is committed. That
// is no failed hand-over, and the copy must not bar its node later.
func TestStopOfAllNodesIsNoFailedHandOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var runners [4]inPlace
		c := testcluster.Start(t, testcluster.Options{Nodes: 3, Config: func(i int, cfg *agent.Config) {
			cfg.Runner = &runners[i]
			cfg.Own = func(ctx context.Context, o holder.Ownership) error {
				obey(ctx, o)
				sleep.For(ctx, 2*time.Second)
				return nil
			}
		}})
		if _, err := c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(3), Owned: new(true)}); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		owner := c.WaitOwner("a")
		others := []int{owner%3 + 1, (owner+1)%3 + 1}

		var stopping sync.WaitGroup
		stopping.Go(func() { c.Stop(owner) })
		c.WaitFor("the request to yield", time.Second, func() bool { return c.View(others[0]).Owner("a").Yielding != "" })
		c.Kill(others[0])
		c.Kill(others[1])
		stopping.Wait()
		c.Restart(others[0])
		c.Restart(others[1])

		next := c.WaitOwner("a", owner)
		if h := c.View(next).Chain("a").Holder(c.ID(owner)); !h.Unsaved || !h.Interrupted {
			t.Errorf("the copy is unsaved: %t, interrupted: %t; want both", h.Unsaved, h.Interrupted)
		}
	})
}
