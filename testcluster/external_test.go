package testcluster_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// program is an external runner: it gets its assignments and sends its reports over HTTP,
// as the contract in docs/reference/protocols.md#runner describes.
type program struct {
	api      *client.Client
	node     string
	held     map[string]uint64 // chain → epoch
	reported uint64            // the incarnation that has received the inventory
	part     int               // copies per part of the inventory; 0 = all in one

	sums    map[string]string // hashes of data from before the cluster
	copied  int               // copies that it had to pull
	deleted int               // copies that it had to delete
}

func (p *program) run(ctx context.Context) {
	for ctx.Err() == nil {
		p.work(ctx)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// work carries out the current assignments. What fails is repeated by the next call.
func (p *program) work(ctx context.Context) {
	a, err := p.api.Assignments(ctx, p.node)
	if err != nil || a.Incarnation == 0 {
		return
	}
	r := api.Reports{Lineage: a.Lineage, Incarnation: a.Incarnation, Reports: []api.Report{}}
	if p.reported != a.Incarnation {
		if p.inventory(ctx, r) == nil {
			p.reported = a.Incarnation
		}
		return
	}
	p.deleted += len(a.Discard)
	for _, one := range a.Assignments {
		switch one.Phase {
		case "pulling":
			if !one.Adopt {
				p.copied++
			}
			p.held[one.Chain] = one.Epoch
			r.Reports = append(r.Reports, api.Report{Chain: one.Chain, Epoch: one.Epoch, Phase: "ready", SHA256: api.NullString(p.sums[one.Chain])})
		case "dropping":
			p.deleted++
			delete(p.held, one.Chain)
			r.Reports = append(r.Reports, api.Report{Chain: one.Chain, Epoch: one.Epoch, Phase: "dropped"})
		}
	}
	_, _ = p.api.Report(ctx, p.node, r) // after an error, the assignments stay the same
}

// inventory reports all copies, in parts if part is set.
func (p *program) inventory(ctx context.Context, r api.Reports) error {
	r.Inventory = true
	for _, chain := range slices.Sorted(maps.Keys(p.held)) {
		if len(r.Reports) > 0 && len(r.Reports) == p.part {
			r.Until = r.Reports[p.part-1].Chain
			if _, err := p.api.Report(ctx, p.node, r); err != nil {
				return err
			}
			r.After, r.Until, r.Reports = r.Until, "", r.Reports[:0]
		}
		r.Reports = append(r.Reports, api.Report{Chain: chain, Epoch: p.held[chain], Phase: "ready", SHA256: api.NullString(p.sums[chain])})
	}
	_, err := p.api.Report(ctx, p.node, r)
	return err
}

// start runs the program. end stops it and waits.
func (p *program) start(t *testing.T) (end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.run(ctx)
	}()
	return func() { cancel(); <-done }
}

func external(_ int, cfg *agent.Config) { cfg.ExternalRunner = true }

// An external runner that has lost its copies reports an empty inventory and gets new
// copies.
func TestExternalRunnerLosesCopies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		programs := map[int]*program{}
		c := testcluster.Start(t, testcluster.Options{Nodes: 3, Config: external})
		ends := map[int]func(){}
		begin := func(i int) {
			programs[i] = &program{api: c.Client(i), node: string(c.ID(i)), held: map[string]uint64{}}
			ends[i] = programs[i].start(t)
		}
		for _, i := range c.Nodes() {
			begin(i)
		}
		defer func() {
			for _, end := range ends {
				end()
			}
		}()
		create(t, c, 3)
		c.Settle()
		ends[2]()
		c.Kill(2)
		c.Restart(2)
		begin(2)
		c.Settle()
		ends[2]()
		if held := len(programs[2].held); held != 3 {
			t.Errorf("the program has %d of 3 copies after it had lost them", held)
		}
	})
}

// After a restart of its node, a program can confirm 12,000 copies with ids of maximum
// length, in one request or in parts.
func TestExternalRunnerConfirmsManyCopies(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	for _, part := range []int{0, 5000}[:sweep.Seeds(1, 2)] {
		t.Run(fmt.Sprintf("part=%d", part), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const count = 12_000
				c := testcluster.Start(t, testcluster.Options{Nodes: 1, Config: external})
				p := &program{api: c.Client(1), node: string(c.ID(1)), held: map[string]uint64{}, part: part}
				defer p.start(t)()
				if _, err := p.api.PatchConfig(t.Context(), map[string]any{"moves_max": count, "repair_moves_in_max": count, "node_moves_in_max": count}); err != nil {
					t.Fatal(err)
				}
				items := make([]api.BatchItem, count)
				for i := range items {
					items[i] = api.BatchItem{ID: fmt.Sprintf("%05d", i) + strings.Repeat("x", placement.ChainIDMax-5), Spec: spec(1)}
				}
				for batch := range slices.Chunk(items, count/2) {
					if _, err := p.api.PutChains(t.Context(), batch); err != nil {
						t.Fatal(err)
					}
				}
				confirmed := func() bool {
					v := c.View(1)
					n := v.Node(c.ID(1))
					return n.Inventoried && v.Usage(n.ID).Ready == count && v.Usage(n.ID).Unconfirmed == 0
				}
				waitFor(t, "the copies are ready", confirmed)
				before := c.View(1).Node(c.ID(1)).Incarnation
				c.Kill(1)
				c.Restart(1)
				waitFor(t, "the copies are confirmed", func() bool {
					n := c.View(1).Node(c.ID(1))
					return n != nil && n.Incarnation != before && confirmed()
				})
			})
		})
	}
}

// waitFor waits for a condition, at most ten minutes of fake time.
func waitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 10*time.Minute {
			t.Fatalf("not within 10 minutes: %s", what)
		}
	}
}
