package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// writePooled lists chains of pools, which have owners instead of copies.
func writePooled(w io.Writer, chains []api.Chain, now api.ClusterTime, wide bool) {
	keyed := slices.ContainsFunc(chains, func(c api.Chain) bool { return c.Key != "" })
	owner := lastTitle(chains[0].Stale, "OWNER")
	rows := [][]string{{"CHAIN", "POOL", owner, "FOR", "TOKEN", "LOAD", "NAME", "ADDRESS", "KEY", "STATE"}}
	for i := range chains {
		c := &chains[i]
		var pool, load, name, address, state string
		if c.Quarantine != nil {
			state = "quarantined"
		}
		if c.Load != nil {
			load = rounded(*c.Load)
		}
		if wide || !keyed { // else there is no room, and the id of a chain with a key names its pool
			pool = string(c.Spec.Pool)
			if c.Owner != nil {
				name, address = string(c.Owner.Name), c.Owner.Address
			}
		}
		rows = append(rows, slices.Concat(
			[]string{c.ID, pool}, strings.Split(ownerCells(c, now), "\t"), []string{load, name, address, c.Key, state},
		))
	}
	writeFilledColumns(w, rows)
}

// writePooledChain writes a chain of a pool.
func writePooledChain(ctx context.Context, s *kit.Session, w io.Writer, c *api.Chain) {
	fmt.Fprintf(w, "chain\t%s, in pool %s\n", c.ID, c.Spec.Pool)
	if c.Key != "" {
		fmt.Fprintf(w, "key\t%s\n", quoted(c.Key))
	}
	fmt.Fprintf(w, "wanted\t%s\n", strings.Join(specWords(&c.Spec), ", "))
	if c.Load != nil {
		fmt.Fprintf(w, "load\t%g, as measured\n", *c.Load)
	}
	writeChainOwner(ctx, s, w, c)
	if o := c.Owner; o != nil && o.Address != "" {
		fmt.Fprintf(w, "address\t%s\n", lastKnown(c.Stale, o.Address))
	}
	if q := c.Quarantine; q != nil {
		now := s.Now(ctx)
		state := "its wait ends " + kit.FormatUntil(q.Until, now)
		if now >= q.Until {
			state = "it is on trial"
		}
		fmt.Fprintf(w, "quarantine\t%s; %s\n", q.Error, state)
		fmt.Fprintf(w, "\tto release it: holdfast chain retry %s\n", c.ID)
	}
	if c.PinnedUntil != 0 {
		fmt.Fprintf(w, "pinned\tbalance does not move it; ends %s, or with: holdfast chain unpin %s\n",
			kit.FormatUntil(c.PinnedUntil, s.Now(ctx)), c.ID)
	}
	writeCooldown(w, c)
	if s.Wide {
		fmt.Fprintf(w, "generation\t%d, revision %d\n", c.Generation, c.Revision)
	}
}

// adviseUpdate adds to the error about a taken id how to change that chain, unless a pool only reserves the id.
func adviseUpdate(ctx context.Context, s *kit.Session, id string, taken error) error {
	if _, err := s.Chain(ctx, id); kit.IsCode(err, api.UnknownChain) {
		return taken
	}
	return fmt.Errorf("%w; to change its settings: holdfast chain update %s", taken, id)
}
