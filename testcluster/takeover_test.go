package testcluster_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Existing data of a fleet is adopted in place: nothing is copied or deleted, even if the
// copies of a chain differ. Without adoption, new chains would get new, empty copies, and
// the existing ones would be discarded.
//
//race:sample
func TestTakeover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const nodes, chains = 5, 100
		c := testcluster.Start(t, testcluster.Options{Nodes: nodes, Config: func(_ int, cfg *agent.Config) {
			cfg.ExternalRunner = true
		}})
		programs := make([]*program, nodes)
		for i := range programs {
			programs[i] = &program{api: c.Client(i + 1), node: string(c.ID(i + 1)), held: map[string]uint64{}, sums: map[string]string{}}
		}
		has := func(node int, chain, hash string) {
			p := programs[node%nodes]
			p.held[chain], p.sums[chain] = 0, strings.Repeat(hash, 64)
		}
		for i := range chains {
			chain := fmt.Sprintf("tenant-%d", i)
			if has(i, chain, "1"); i%2 == 0 {
				has(i+1, chain, "1")
			}
		}
		has(0, "differing", "2")
		has(1, "differing", "3")
		ctx, cancel := context.WithCancel(t.Context())
		var working sync.WaitGroup
		for _, p := range programs {
			working.Go(func() { p.run(ctx) })
		}
		c.WaitFor("all copies are reported", time.Minute, func() bool {
			v := c.View(c.WaitLeader())
			return v.FeatureLevel >= 2 && v.OrphanCount() == chains*3/2+2
		})
		plan, err := c.Client().AdoptChains(t.Context(), api.AdoptRequest{DryRun: true})
		if err != nil || len(plan.Chains) != chains+1 || plan.Afterwards == nil || plan.Afterwards.Moves != 0 {
			t.Fatalf("dry run: %v, %+v", err, plan)
		}
		refused := adoptAll(t, c, api.AdoptRequest{})
		if len(refused) != 1 || refused[0].ID != "differing" || refused[0].Code != api.NullString(api.CopiesDiffer) {
			t.Errorf("refused: %+v", refused)
		}
		if refused = adoptAll(t, c, api.AdoptRequest{Node: "n2"}); len(refused) != 0 {
			t.Errorf("refused although a node is named: %+v", refused)
		}
		cancel()
		working.Wait()
		held := 0
		for _, p := range programs {
			held += len(p.held)
			if p.copied != 0 || p.deleted != 0 {
				t.Errorf("node %s had to pull %d copies and delete %d, want none", p.node, p.copied, p.deleted)
			}
		}
		v := c.View(c.WaitLeader())
		if held != chains*3/2+2 || v.Chains.Len() != chains+1 || v.Chain("differing").SHA256() != strings.Repeat("3", 64) {
			t.Errorf("%d copies of %d chains are left; chain differing has %s", held, v.Chains.Len(), v.Chain("differing").SHA256())
		}
	})
}

// adoptAll adopts chains, waits until the cluster has settled, and returns the chains that
// were refused.
func adoptAll(t *testing.T, c *testcluster.Cluster, r api.AdoptRequest) (refused []api.AdoptedChain) {
	t.Helper()
	done, err := c.Client().AdoptChains(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	for _, chain := range done.Chains {
		if chain.Code != "" {
			refused = append(refused, chain)
		}
	}
	c.Settle()
	return refused
}
