package testcluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// archive creates chains with content, named a0, a1 and so on, that are not changed again.
// It returns their content.
func archive(t *testing.T, c *testcluster.Cluster, count int) map[string][]byte {
	t.Helper()
	kept := map[string][]byte{}
	for i := range count {
		id := fmt.Sprintf("a%d", i)
		minReady, desired := 2, 3
		if _, err := c.Client().PutChain(t.Context(), id, api.Spec{Desired: &desired, MinReady: &minReady}); err != nil {
			t.Fatal(err)
		}
		data, _ := content(uint64(1000+i), 50_000)
		if _, err := c.Client().PutContent(t.Context(), id, bytes.NewReader(data), int64(len(data))); err != nil {
			t.Fatal(err)
		}
		kept[id] = data
	}
	c.Settle()
	return kept
}

func wantArchive(t *testing.T, c *testcluster.Cluster, kept map[string][]byte) {
	t.Helper()
	for id, data := range kept {
		wantContent(t, c, id, data, hashOf(data))
	}
}

// checkLiveCopies checks, until stop is called, that each archived chain has at least that
// many live copies.
func checkLiveCopies(t *testing.T, c *testcluster.Cluster, kept map[string][]byte, least int) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		for ctx.Err() == nil {
			for _, i := range c.Nodes() {
				v := c.View(i)
				for id := range kept {
					if chain := v.Chain(placement.ChainID(id)); chain != nil && c.Leader() == i && v.LiveCount(chain) < least {
						t.Errorf("chain %s has %d live copies, want at least %d", id, v.LiveCount(chain), least)
						return
					}
				}
			}
			select {
			case <-ctx.Done():
			case <-time.After(20 * time.Millisecond):
			}
		}
	})
	return func() { cancel(); watching.Wait() }
}

// allBack reports whether every running node is known as alive and has sent its inventory,
// and the archived chains have all their live copies.
func allBack(c *testcluster.Cluster, kept map[string][]byte) bool {
	leader := c.Leader()
	if leader == 0 {
		return false
	}
	v := c.View(leader)
	for _, i := range c.Nodes() {
		n := v.Node(c.ID(i))
		if c.Running(i) && (n == nil || n.State != placement.NodeAlive || !n.Inventoried || n.Incarnation != c.Node(i).Node().Status().Incarnation) {
			return false
		}
	}
	for id := range kept {
		if chain := v.Chain(placement.ChainID(id)); chain == nil || v.LiveCount(chain) < chain.Spec.Desired {
			return false
		}
	}
	return true
}

// All nodes are restarted one after the other while clients write. Every write is
// acknowledged and none is lost. No archived chain has fewer live copies than min_ready.
// The only elections are one for each leader that is stopped.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	for seed := int64(1); seed <= sweep.Seeds(1, 2); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{Nodes: 5, Seed: seed})
				kept := archive(t, c, 4)
				stopLoad, checkLoad := c.StartLoad(seed, 3, time.Minute)
				stop := checkLiveCopies(t, c, kept, 2)
				term, led := c.View(c.WaitLeader()).Term, uint64(0)
				for _, i := range c.Nodes() {
					c.WaitFor("all nodes are back", 2*time.Minute, func() bool { return allBack(c, kept) })
					leads := c.Leader() == i
					t.Logf("stopping n%d; the leader is n%d in term %d", i, c.Leader(), c.View(i).Term)
					c.Stop(i)
					if leads {
						led++
						began := time.Now()
						c.WaitFor("another leads", time.Minute, func() bool { return c.Leader() != 0 })
						if took := time.Since(began); took >= tuning.Shortest*2/3 { // no election after a crash begins sooner
							t.Errorf("after leader n%d was stopped there was no leader for %v: it has not transferred its leadership", i, took)
						}
					}
					c.Advance(5 * time.Second) // the time to install a new binary
					c.Restart(i)
				}
				c.WaitFor("all nodes are back", 2*time.Minute, func() bool { return allBack(c, kept) })
				if now := c.View(c.WaitLeader()).Term; now > term+led {
					t.Errorf("the term went from %d to %d, but only %d leaders were stopped", term, now, led)
				}
				stop()
				stopLoad()
				c.Settle()
				checkLoad()
				wantArchive(t, c, kept)
			})
		})
	}
}

// Every node is replaced by a new one with another name, address and disk: add one, drain
// one, remove it, stopped or running. No archived chain ever lacks a live copy, since a drain
// copies before it drops, and there are always three voters. At the end, the new nodes restart,
// although half of their seed addresses no longer exist.
func TestEveryNodeReplaced(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3, Replicated: func(cfg *placement.Config) { cfg.MaxVoters = 3 }})
		kept := archive(t, c, 4)
		stopLoad, checkLoad := c.StartLoad(1, 2, 0)
		stop := checkLiveCopies(t, c, kept, 3)
		first := c.Nodes()
		for _, old := range first {
			name := string(c.ID(old))
			c.Add()
			c.WaitFor("the new node has joined", time.Minute, func() bool { return allBack(c, nil) })
			if _, err := c.Client().Drain(t.Context(), name, 0, "replaced"); err != nil {
				t.Fatal(err)
			}
			c.WaitFor(name+" is empty", 5*time.Minute, func() bool {
				leader := c.Leader()
				return leader != 0 && copiesOn(c, leader, old) == 0
			})
			if old == 1 {
				c.Stop(old)
			}
			c.WaitFor(name+" is removed", time.Minute, func() bool {
				_, err := c.Client(alive(c)...).RemoveNode(t.Context(), name, api.NodeRemoval{Reason: "replaced"})
				return err == nil
			})
			if old != 1 {
				wantRemoved(t, c, old)
			}
			c.WaitFor("there are three voters, all running", time.Minute, func() bool { return votersRun(c, 3) })
		}
		stop()
		stopLoad()
		c.Settle()
		for _, i := range alive(c) {
			c.Kill(i) // none of the first nodes is running
		}
		for _, i := range c.Nodes()[len(first):] {
			c.Restart(i)
		}
		c.Settle()
		for _, old := range first {
			if n := c.View(c.WaitLeader()).Node(c.ID(old)); n != nil {
				t.Errorf("node %s is still known as %s", n.ID, n.State)
			}
		}
		checkLoad()
		wantArchive(t, c, kept)
	})
}

// copiesOn counts the copies on node i in any phase, according to node viewer.
func copiesOn(c *testcluster.Cluster, viewer, i int) int {
	u := c.View(viewer).Usage(c.ID(i))
	return u.Pulling + u.Ready + u.Dropping
}

// alive returns the running nodes.
func alive(c *testcluster.Cluster) []int {
	return slices.DeleteFunc(c.Nodes(), func(i int) bool { return !c.Running(i) })
}

// votersRun reports whether there are want voters and all of them are running.
func votersRun(c *testcluster.Cluster, want int) bool {
	leader := c.Leader()
	if leader == 0 {
		return false
	}
	list := c.Node(leader).Node().Status().Voters
	return len(list) == want && !slices.ContainsFunc(list, func(id placement.NodeID) bool {
		return id == "" || !c.Running(c.Number(id)) // a removed node has no name
	})
}

// After two of three nodes have died, the third acknowledges no write, answers stale reads
// but no linearizable ones, and moves nothing. When the two are back, everything works
// again. In one case the leader survives, in the other it does not.
func TestQuorumLostAndBack(t *testing.T) {
	t.Parallel()
	for seed := int64(1); seed <= 2; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{Nodes: 3, Seed: seed})
				kept := archive(t, c, 3)
				left := c.WaitLeader()
				if seed == 2 {
					left = left%3 + 1
				}
				decided := c.View(left).Decided()
				for _, i := range c.Nodes() {
					if i != left {
						c.Kill(i)
					}
				}
				began := time.Now()
				for n := 0; time.Since(began) < 10*time.Minute && !t.Failed(); n++ {
					var asking sync.WaitGroup // read and write at once, while a leader may not yet know that it is alone
					asking.Go(func() {
						if _, err := c.Client(left).Chain(t.Context(), "a0", client.At(api.Linearizable), client.Within(time.Second)); err == nil {
							t.Error("a linearizable read was answered without a quorum")
						}
					})
					_, err := c.Client(left).PutChain(t.Context(), fmt.Sprintf("lost-%d", n), spec(1), client.Within(time.Second))
					if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.NoLeader && p.Code != api.OutcomeUnknown {
						t.Errorf("a write without a quorum returned %v", err)
					}
					asking.Wait()
					got, err := c.Client(left).Chain(t.Context(), "a0", client.At(api.Stale))
					if err != nil || got.Content == nil || got.Content.SHA256 != hashOf(kept["a0"]) {
						t.Errorf("a stale read without a quorum: %+v, %v", got, err)
					}
					c.Advance(20 * time.Second)
				}
				if now := c.View(left).Decided(); now != decided {
					t.Errorf("a decision was made without a quorum, at revision %d", now)
				}
				for _, i := range c.Nodes() {
					if i != left {
						c.Restart(i)
					}
				}
				c.Settle()
				if _, err := c.Client().PutChain(t.Context(), "after", spec(3)); err != nil {
					t.Error(err)
				}
				wantArchive(t, c, kept)
			})
		})
	}
}

// If a zone with two of five voters fails, standbys of the other zones replace them, so
// that two more voters may fail. When the zone is back, it gets voters again.
func TestZoneOfVotersDies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 9, Zones: []string{"a", "b", "c"}})
		kept := archive(t, c, 2)
		dead := []int{1, 4, 7} // zone a: n1 and n4 are the first voters
		voting := c.Node(c.WaitLeader()).Node().Status().Voters
		if !slices.Contains(voting, c.ID(1)) || !slices.Contains(voting, c.ID(4)) {
			t.Fatalf("the voters are %v: the test needs n1 and n4 among them", voting)
		}
		for _, i := range dead {
			c.Kill(i)
		}
		c.WaitFor("there are five voters, all running", 2*time.Minute, func() bool { return votersRun(c, 5) })
		wantArchive(t, c, kept)
		more := 0
		for _, id := range c.Node(c.WaitLeader()).Node().Status().Voters {
			if more < 2 {
				more++
				c.Kill(c.Number(id))
				dead = append(dead, c.Number(id))
			}
		}
		if _, err := c.Client(alive(c)...).PutChain(t.Context(), "meanwhile", spec(1), client.Within(30*time.Second)); err != nil {
			t.Errorf("a write with three of five voters left: %v", err)
		}
		for _, i := range dead {
			c.Restart(i)
		}
		c.WaitFor("the voters are spread over the zones again", 5*time.Minute, func() bool {
			zones, leader := map[string]int{}, c.Leader()
			if leader == 0 || !votersRun(c, 5) {
				return false
			}
			for _, id := range c.Node(leader).Node().Status().Voters {
				zones[c.View(leader).Node(id).Zone]++
			}
			return len(zones) == 3 && max(zones["a"], zones["b"], zones["c"]) == 2
		})
		c.Settle()
		wantArchive(t, c, kept)
	})
}

// A node that dies every few seconds is quarantined: it keeps its copies and gets no new
// ones. After it has run for ten minutes, it gets its share again.
func TestFlappingNode(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 5})
		kept := archive(t, c, 5)
		flaps := 5
		if c.WaitLeader() == flaps {
			flaps = 4
		}
		eligibility := func() placement.Eligibility { return c.View(c.WaitLeader()).Node(c.ID(flaps)).Eligibility }
		held := copiesOn(c, c.WaitLeader(), flaps)
		for range 8 {
			c.Kill(flaps)
			c.Advance(4 * time.Second)
			c.Restart(flaps)
			c.WaitFor("the node is back", time.Minute, func() bool { return allBack(c, nil) })
			c.Advance(3 * time.Second)
		}
		if got := eligibility(); got != placement.NodeQuarantined {
			t.Fatalf("after eight crashes the node is %s, want quarantined", got)
		}
		decided := len(c.Decisions())
		create(t, c, 6)
		c.Settle()
		if now := copiesOn(c, c.WaitLeader(), flaps); now != held {
			t.Errorf("the quarantined node has %d copies, want %d as before", now, held)
		}
		for _, r := range c.Decisions()[decided:] {
			if d := r.Decision; r.Verdict == placement.Accepted && (d.From == c.ID(flaps) || d.To == c.ID(flaps)) {
				t.Errorf("decision about the quarantined node: %+v", d)
			}
		}
		wantArchive(t, c, kept)
		c.Advance(10 * time.Minute)
		if got := eligibility(); got != placement.Eligible {
			t.Errorf("after ten minutes without a crash the node is %s, want eligible", got)
		}
		c.Settle()
		if now := copiesOn(c, c.WaitLeader(), flaps); now <= held {
			t.Errorf("after its quarantine the node has %d copies, want more than %d", now, held)
		}
	})
}
