package ordinary

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// work is what a cluster is used for.
type work interface {
	// prepare draws the details, before the cluster starts.
	prepare(d *day, options *testcluster.Options)
	// create creates the chains.
	create()
	// holders returns the running hosts that have a chain.
	holders(chain string) []int
	// use returns an error if a chain that has its copies is of no use to a client.
	use(chain string) error
	// survives reports whether all chains can outlast the loss of these hosts.
	survives(lost []int) bool
}

// contents is work whose copies are in the built-in store. The other kinds of work on nodes extend it.
type contents struct {
	*day
	spec api.Spec
}

func (c *contents) prepare(d *day, _ *testcluster.Options) {
	c.day = d
	d.copies = oneOf(d, 1, 2, 3, 3)
	d.tell("chains with %d copies", d.copies)
}

func (c *contents) create() {
	c.spec.Desired = &c.copies
	var items []api.BatchItem
	for i := range chainCount {
		id := fmt.Sprintf("c%02d", i)
		c.chains = append(c.chains, id)
		items = append(items, api.BatchItem{ID: id, Spec: c.spec})
	}
	c.must(c.cluster.Client().PutChains(c.t.Context(), items))
}

func (c *contents) holders(chain string) []int {
	leader := c.cluster.Leader()
	if leader == 0 {
		return nil
	}
	var ready []int
	if state := c.cluster.View(leader).Chain(placement.ChainID(chain)); state != nil {
		for _, h := range state.Holders {
			if h.Phase == placement.Ready && !h.Lost {
				ready = append(ready, c.cluster.Number(h.Node))
			}
		}
	}
	return filter(ready, c.cluster.Running)
}

func (c *contents) use(string) error { return nil }

func (c *contents) survives(lost []int) bool { return c.allKeep(1, lost) }

// allKeep reports whether every chain has so many copies outside the lost hosts.
func (c *contents) allKeep(copies int, lost []int) bool {
	stays := func(host int) bool { return !slices.Contains(lost, host) }
	return !slices.ContainsFunc(c.chains, func(chain string) bool { return len(filter(c.holders(chain), stays)) < copies })
}

// service is work whose chains have owners, and copies in the user's own runner.
type service struct {
	contents
	disks [hostsMax + 1]disk
}

func (s *service) prepare(d *day, options *testcluster.Options) {
	s.contents.prepare(d, options)
	s.spec.Owned = new(true)
	result := oneOf(d, nil, nil, context.Canceled) // many services cancel their work, and pass on its error
	d.tell("a service with a runner, whose Own returns %v", result)
	options.Service = func(ctx context.Context, h *testcluster.Host) error {
		h.Config.Runner = &s.disks[number(h)]
		h.Config.Own = func(ctx context.Context, o holder.Ownership) error {
			awaitEnd(ctx, o)
			return result
		}
		h.Start()
		<-ctx.Done()
		return nil
	}
}

func (s *service) holders(chain string) []int {
	return filter(s.contents.holders(chain), func(host int) bool {
		_, stored := s.disks[host].copies.Load(placement.ChainID(chain))
		return stored
	})
}

func (s *service) use(chain string) error {
	if s.cluster.Owner(chain) == 0 {
		return errors.New("it has no owner")
	}
	return nil
}

// number returns the number of a host's node.
func number(h *testcluster.Host) (i int) {
	fmt.Sscanf(h.Config.Node, "n%d", &i)
	return i
}

// awaitEnd waits until an owner must stop.
func awaitEnd(ctx context.Context, o holder.Ownership) {
	select {
	case <-o.Yield:
	case <-ctx.Done():
	}
}

// disk is a runner whose data never changes, and has no hashes.
type disk struct{ copies sync.Map }

func (d *disk) Pull(_ context.Context, a holder.Assignment) error {
	d.copies.Store(a.Chain, holder.Copy{Chain: a.Chain, Epoch: a.Epoch})
	return nil
}

func (d *disk) Drop(_ context.Context, c holder.Copy) error {
	d.copies.CompareAndDelete(c.Chain, c)
	return nil
}

func (d *disk) Held(context.Context) ([]holder.Copy, error) {
	var held []holder.Copy
	for _, c := range d.copies.Range {
		held = append(held, c.(holder.Copy))
	}
	return held, nil
}
