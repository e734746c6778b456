package testcluster_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// content returns size bytes made from a seed, and their hash.
func content(seed uint64, size int) (data []byte, sum string) {
	data = make([]byte, size)
	rng := rand.New(rand.NewPCG(seed, 0))
	for i := range data {
		data[i] = byte(rng.Uint32())
	}
	return data, hashOf(data)
}

func hashOf(data []byte) string {
	hash := sha256.Sum256(data)
	return hex.EncodeToString(hash[:])
}

// wantContent fails the test unless every running node returns these bytes.
func wantContent(t *testing.T, c *testcluster.Cluster, id string, data []byte, sum string) {
	t.Helper()
	for _, i := range c.Nodes() {
		if !c.Running(i) {
			continue
		}
		got, err := c.Client(i).Content(t.Context(), id)
		if err != nil {
			t.Errorf("content of chain %s through node %d: %v", id, i, err)
			continue
		}
		read, err := io.ReadAll(got)
		got.Close()
		if err != nil || got.SHA256 != sum || !bytes.Equal(read, data) {
			t.Errorf("content of chain %s through node %d: %d bytes, ETag %s, %v; want %d bytes of %s", id, i, len(read), got.SHA256, err, len(data), sum)
		}
	}
}

// Content whose PUT was acknowledged can be read from every node after a minority has
// crashed and one of its disks is lost.
//
//race:sample
func TestContentSurvivesMinority(t *testing.T) {
	t.Parallel()
	for seed := int64(1); seed <= sweep.Seeds(1, 3); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{
					Nodes: 5, Seed: seed,
					// Losing two of five nodes pauses repair (docs/internals/rules.md#s12), by
					// default for longer than Settle waits.
					Replicated: func(cfg *placement.Config) { cfg.RepairPauseMax = 2 * time.Minute },
				})
				data, sum := content(uint64(seed), 300_000)
				create(t, c, 1)
				put, err := c.Client(1+int(seed)%5).PutContent(t.Context(), "c0", bytes.NewReader(data), int64(len(data)))
				if err != nil {
					t.Fatal(err)
				}
				if put.SHA256 != sum || len(put.Holders) < 2 {
					t.Fatalf("the PUT returned %+v, want hash %s on two disks", put, sum)
				}
				leader := c.WaitLeader()
				lost := c.Number(placement.NodeID(put.Holders[0]))
				c.Wipe(lost)
				for i := leader; ; i = i%5 + 1 {
					if i != lost && !slices.Contains(put.Holders, string(c.ID(i))) {
						c.Kill(i)
						break
					}
				}
				wantContent(t, c, "c0", data, sum)
				c.Settle()
				wantContent(t, c, "c0", data, sum)
				for _, i := range c.Nodes() {
					if !c.Running(i) {
						c.Restart(i)
					}
				}
				c.WaitFor("the operator readmits the node with its new disk", time.Minute, c.Readmit)
				c.Settle()
				wantContent(t, c, "c0", data, sum)
			})
		})
	}
}

// A node whose disk was replaced returns under its name as a new instance, and gets new
// copies. It never votes before an operator has readmitted it.
func TestWipedNodeRejoins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		data, sum := content(1, 100_000)
		create(t, c, 4)
		for i := range 4 {
			if _, err := c.Client().PutContent(t.Context(), fmt.Sprintf("c%d", i), bytes.NewReader(data), int64(len(data))); err != nil {
				t.Fatal(err)
			}
		}
		c.Settle()
		wiped := c.WaitLeader() // the leader has the newest log
		for _, i := range c.Nodes() {
			c.Skew(i, -time.Hour) // wrong clocks must not matter
		}
		instance := c.View(wiped).Node(c.ID(wiped)).Instance
		c.Wipe(wiped)
		c.Restart(wiped)
		c.Advance(10 * time.Second)
		if now := c.View(c.WaitLeader()).Node(c.ID(wiped)).Instance; now != instance {
			t.Errorf("a new instance took over node %d, which has copies, before an operator readmitted it", wiped)
		}
		c.WaitFor("the operator readmits the node with its new disk", time.Minute, c.Readmit)
		c.Settle()
		v := c.View(wiped)
		if now := v.Node(c.ID(wiped)).Instance; now == instance {
			t.Errorf("node %d is back as instance %s, which was on the lost disk", wiped, now)
		}
		for i := range 4 {
			chain := v.Chain(placement.ChainID(fmt.Sprintf("c%d", i)))
			if h := chain.Holder(c.ID(wiped)); h == nil || !v.Live(chain, h) {
				t.Errorf("chain %s has no live copy on the new disk", chain.ID)
			}
			wantContent(t, c, string(chain.ID), data, sum)
		}
		if voters := c.Node(wiped).Node().Status().Voters; len(voters) != 3 {
			t.Errorf("the voters are %v, want all three", voters)
		}
	})
}

// A write whose response is lost with the leader is applied once. The client retries it at
// another node with the same key and gets the first response, and so does a later retry.
//
//race:sample
func TestRetryAcrossFailover(t *testing.T) {
	t.Parallel()
	for seed := int64(1); seed <= sweep.Seeds(1, 3); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{Nodes: 3, Seed: seed})
				old := c.WaitLeader()
				nodes := []int{old, old%3 + 1, (old+1)%3 + 1}
				type answer struct {
					chain *api.Chain
					meta  client.Meta
					err   error
				}
				put := func(out *answer) {
					out.chain, out.err = c.Client(nodes...).PutChain(t.Context(), "x", spec(2), client.Key("once"), client.CreateOnly(), client.WithMeta(&out.meta))
				}
				var first, second answer
				done := make(chan struct{})
				go func() {
					defer close(done)
					put(&first)
				}()
				view := c.View(old)
				for view.Chain("x") == nil { // at once, so that the response has not been sent
					<-view.Next()
					view = c.View(old)
				}
				c.Kill(old)
				<-done
				if first.err != nil || !first.meta.Created {
					t.Fatalf("the retried PUT: created %t, %v", first.meta.Created, first.err)
				}
				put(&second)
				if second.err != nil || !second.meta.Created || second.chain.Generation != first.chain.Generation {
					t.Errorf("the same PUT again: created %t, %v, want the first response", second.meta.Created, second.err)
				}
				if got := c.View(c.WaitLeader()).Chain("x").Generation; uint64(got) != first.chain.Generation {
					t.Errorf("generation %d, the response had %d: the PUT was applied twice", got, first.chain.Generation)
				}
				c.Restart(old)
				c.Settle()
				c.Advance(2 * time.Minute) // the stored response expires
				put(&second)
				if p, ok := errors.AsType[*api.Problem](second.err); !ok || p.Code != api.Exists {
					t.Errorf("the same PUT after the response has expired: got %v, want %s", second.err, api.Exists)
				}
			})
		})
	}
}
