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
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// notebook is a runner without hashes. It keeps one text, which a pull copies from the source's notebook.
type notebook struct {
	inPlace
	node  placement.NodeID
	texts *sync.Map // of all notebooks, by node
}

func (r *notebook) Pull(ctx context.Context, a holder.Assignment) error {
	switch {
	case a.Adopt:
	case a.First:
		r.texts.Store(r.node, "empty")
	case len(a.Sources) > 0:
		text, _ := r.texts.Load(a.Sources[0].Node)
		r.texts.Store(r.node, text)
	default:
		return errors.New("no source")
	}
	return r.inPlace.Pull(ctx, a)
}

func (r *notebook) Drop(_ context.Context, c holder.Copy) error {
	if r.copies.CompareAndDelete(c.Chain, c) {
		r.texts.Delete(r.node)
	}
	return nil
}

// givenUp is a cluster in which an operator has given up the data of chain a. Node n5 is cut off, and has a copy that
// the cluster does not know. The other nodes are cordoned.
type givenUp struct {
	*testcluster.Cluster
	t      *testing.T
	client *client.Client
	texts  sync.Map
}

func startGivenUp(t *testing.T, desired int) *givenUp {
	g := &givenUp{t: t}
	g.Cluster = testcluster.Start(t, testcluster.Options{
		Nodes: 5, NonVoters: 2, CopyTime: 2 * time.Second,
		Config: func(i int, cfg *agent.Config) {
			cfg.Runner = &notebook{node: placement.NodeID(fmt.Sprint("n", i)), texts: &g.texts}
		},
	})
	g.client = g.Client(1, 2, 3)
	for _, node := range []string{"n1", "n2", "n3", "n5"} {
		g.must(g.client.Cordon(t.Context(), node, "test"))
	}
	g.must(g.client.PutChain(t.Context(), "a", api.Spec{Desired: new(1)}))
	g.Settle()
	g.texts.Store(g.ID(4), "data")

	g.must(g.client.Uncordon(t.Context(), "n5", "test"))
	g.must(g.client.PutChain(t.Context(), "a", api.Spec{Desired: new(2)}))
	g.WaitFor("the pull", time.Minute, func() bool { return g.View(5).Chain("a").Holder("n5") != nil })
	g.Advance(time.Second)
	g.Partition([]int{5}, []int{1, 2, 3, 4})
	g.Advance(5 * time.Second)

	g.Kill(4)
	g.must(g.client.PutChain(t.Context(), "a", api.Spec{Desired: new(desired)}))
	g.Advance(time.Minute)
	g.must(g.client.RemoveNode(t.Context(), "n4", api.NodeRemoval{AllowDataLoss: true, Reason: "its disk is lost"}))
	return g
}

func (g *givenUp) must(_ any, err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// wantServed lets the cluster work, and then checks the texts of the chain's holders.
func (g *givenUp) wantServed(want ...string) {
	g.t.Helper()
	g.Advance(5 * time.Minute)
	var got []string
	for _, h := range g.View(1).Chain("a").Holders {
		text, _ := g.texts.Load(h.Node)
		got = append(got, fmt.Sprint(text))
	}
	if !slices.Equal(got, want) {
		g.t.Fatalf("the holders have %q, want %q", got, want)
	}
}

// S38: a chain has begun empty when a node returns with the data that was given up. That copy is neither surplus nor a
// replica of the empty one. It stays until an operator chooses or purges it.
func TestGivenUpDataReturnsLate(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name    string
		desired int
		purges  bool
		want    []string
	}{
		{"chosen, one copy", 1, false, []string{"data"}},
		{"chosen, two copies", 2, false, []string{"data", "data"}},
		{"purged", 2, true, []string{"empty", "empty"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := startGivenUp(t, test.desired)
				g.must(g.client.Uncordon(t.Context(), "n1", "test"))
				g.wantServed("empty")
				g.Heal()
				g.wantServed("empty")
				orphans, err := g.client.Orphans(t.Context(), "n5", client.Page{})
				g.must(nil, err)
				if text, _ := g.texts.Load(g.ID(5)); text != "data" || len(orphans.Orphans) != 1 {
					t.Fatalf("n5 has the text %v, and the orphans %+v", text, orphans.Orphans)
				}

				if test.purges {
					g.must(g.client.PurgeOrphan(t.Context(), "n5", "a", "not needed"))
				} else {
					g.must(g.client.DeleteChain(t.Context(), "a", "it is empty"))
					g.must(g.client.PutChain(t.Context(), "a", api.Spec{Desired: new(test.desired)}, client.From("n5")))
				}
				g.wantServed(test.want...)
			})
		})
	}
}

// If the node returns before the chain has begun empty, the chain takes its data back without an operator.
func TestGivenUpDataReturnsInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGivenUp(t, 2)
		g.Heal()
		g.wantServed("data")
		g.must(g.client.Uncordon(t.Context(), "n1", "test"))
		g.wantServed("data", "data")
	})
}
