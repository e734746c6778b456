package server

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

// undoneMax limits the changed chains that one request keeps in memory.
const undoneMax = limits.PastChains

// undone has chains and nodes as they were at an earlier time; nil = it did not exist.
type undone struct {
	chains map[placement.ChainID]*placement.Chain
	nodes  map[placement.NodeID]*placement.Node
}

// chainsAt lists the chains of an earlier time, also those that were deleted since, and the states of
// all nodes then. Each chain is as in [Server.chainAt].
func (s *Server) chainsAt(ctx context.Context, in *chainsRead, sel chainFilter, limit int) (*api.ChainList, error) {
	at, err := moment("at", in.At)
	if err != nil {
		return nil, err
	}
	if in.Health+in.Owner+in.Vacant+in.Since+in.Fields != "" {
		return nil, api.InvalidField("at", "at: cannot be combined with health, owner, vacant, since or fields")
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	first := placement.ChainID(firstAfter(in.Prefix, in.After))
	then, err := s.undoAll(ctx, v, at, sel, first)
	if err != nil {
		return nil, err
	}
	unchanged := 0
	v.Chains.Ascend(first, func(id placement.ChainID, c *placement.Chain) bool {
		if _, changed := then.chains[id]; !changed && sel.has(c) {
			then.chains[id] = c
			unchanged++
		}
		return strings.HasPrefix(string(id), sel.prefix) && unchanged <= limit
	})
	maps.DeleteFunc(then.chains, func(_ placement.ChainID, c *placement.Chain) bool { return !sel.has(c) })
	maps.DeleteFunc(then.nodes, func(_ placement.NodeID, n *placement.Node) bool { return n == nil || sel.pool != "" })

	out, past, ids := emptyList(v), s.viewAt(v, then.nodes, at), slices.Sorted(maps.Keys(then.chains))
	room := newPageRoom(limit)
	for i, id := range ids {
		if room.full() {
			out.Next = api.NullString(ids[i-1])
			break
		}
		room.take(then.chains[id], "")
		out.Chains = append(out.Chains, renderPast(past, then.chains[id]))
	}
	for _, id := range slices.Sorted(maps.Keys(then.nodes)) {
		out.Nodes = append(out.Nodes, renderNodeState(past, id, ""))
	}
	return out, nil
}

// undoAll returns all nodes of an earlier time, and the chains from first on that have changed since,
// and were selected then or are now.
func (s *Server) undoAll(ctx context.Context, v *fsm.View, at time.Time, sel chainFilter, first placement.ChainID) (then undone, err error) {
	if s.cfg.History == nil {
		return then, noHistory(nil)
	}
	then = undone{map[placement.ChainID]*placement.Chain{}, map[placement.NodeID]*placement.Node{}}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		then.nodes[id] = n
		return true
	})
	s.cfg.History.Walk(fsm.Walk{
		Since: at,
		Entry: func(e *fsm.Entry) bool {
			for _, change := range slices.Backward(e.Chains) {
				if change.ID >= first && (sel.has(change.Was) || sel.has(v.Chain(change.ID))) {
					then.chains[change.ID] = change.Was
				} else {
					delete(then.chains, change.ID)
				}
			}
			for _, change := range slices.Backward(e.Nodes) {
				then.nodes[change.ID] = change.Was
			}
			if err = ctx.Err(); len(then.chains) > undoneMax {
				err = api.InvalidField("at", "at: more than %d chains have changed since then: select fewer with a prefix", undoneMax)
			}
			return err == nil
		},
		Gap: func(g fsm.Gap) bool {
			err = noHistory(&g)
			return false
		},
	})
	return then, err
}
