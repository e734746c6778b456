package server

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// healthCounter counts the chains by health and lists those with open moves. Its cost depends on what has
// changed since the last call: it stores only the chains that are not healthy, and checks again those that
// changed, that have a copy on a node that failed or returned, or whose quarantine has ended. Chains that
// lack copies are checked in groups, because any change of a node may affect them.
//
// The zero value is ready to use; its first call checks every chain. It may be used by several goroutines.
// An older view than the last one gets the same answer as that one. It keeps no view, which would keep old
// state in memory.
type healthCounter struct {
	mu       sync.Mutex
	lineage  string
	index    uint64
	revision placement.Revision

	groups        map[string]*chainGroup
	chains        map[placement.ChainID]*chainGroup // those that are not healthy
	most          int                               // maximum length of chains
	withMoves     map[placement.ChainID]struct{}
	alive         map[placement.NodeID]bool
	quarantineEnd placement.Time // no quarantine ends before
	result        api.ChainCounts
}

// chainGroup is a group of chains with the same health, or that lack copies and have the same needs.
type chainGroup struct {
	key    string
	health placement.Health // "": they lack copies, so under or unplaceable
	n      int
	chains map[placement.ChainID]struct{} // only for groups that are checked again, else nil

	// Ranges over the chains that lack copies; they only grow.
	sizeMin, sizeMax int64
	holdersMax       int
}

// counts returns the number of chains by health.
func (h *healthCounter) counts(v *fsm.View) api.ChainCounts {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance(v)
	return h.result
}

// moving returns the chains with open moves, sorted by id.
func (h *healthCounter) moving(v *fsm.View) []placement.ChainID {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance(v)
	return slices.Sorted(maps.Keys(h.withMoves))
}

// lacking returns up to explainedMax chains of each group that lacks copies, sorted by id. Some of
// them may be unplaceable.
func (h *healthCounter) lacking(v *fsm.View) []placement.ChainID {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance(v)
	var ids []placement.ChainID
	for _, g := range h.groups {
		if g.health == "" {
			ids = append(ids, slices.Sorted(maps.Keys(g.chains))[:min(len(g.chains), explainedMax)]...)
		}
	}
	slices.Sort(ids)
	return ids
}

// advance processes the changes since the last view.
func (h *healthCounter) advance(v *fsm.View) {
	if v.Lineage == h.lineage && v.Index <= h.index && h.chains != nil {
		return
	}
	touched := map[placement.ChainID]struct{}{}
	known := h.chains != nil && v.Lineage == h.lineage && v.Touched(h.revision,
		func(id placement.ChainID) { touched[id] = struct{}{} },
		func(id placement.NodeID) { h.node(v, id, touched) })
	if !known {
		h.restart(v)
	}
	if q := h.groups[string(placement.HealthQuarantined)]; q != nil && v.Now >= h.quarantineEnd {
		h.quarantineEnd = math.MaxInt64
		maps.Copy(touched, q.chains)
	}
	for id := range touched {
		h.update(v, id, v.Chain(id))
	}
	if len(h.chains) < h.most/8 {
		h.chains = maps.Collect(maps.All(h.chains)) // because maps do not shrink
		h.most = len(h.chains)
	}
	h.lineage, h.index, h.revision = v.Lineage, v.Index, v.Revision
	h.count(v)
}

// restart checks all chains, because the changes are not known.
func (h *healthCounter) restart(v *fsm.View) {
	h.groups, h.chains, h.most = map[string]*chainGroup{}, map[placement.ChainID]*chainGroup{}, 0
	h.withMoves, h.alive = map[placement.ChainID]struct{}{}, map[placement.NodeID]bool{}
	h.quarantineEnd = math.MaxInt64
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		h.alive[id] = n.State == placement.NodeAlive
		return true
	})
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		h.update(v, id, c)
		return true
	})
}

// node adds the chains with a copy on a node to touched, if the node is newly alive or no longer alive.
func (h *healthCounter) node(v *fsm.View, id placement.NodeID, touched map[placement.ChainID]struct{}) {
	n := v.Node(id)
	alive := n != nil && n.State == placement.NodeAlive
	if alive == h.alive[id] {
		return
	}
	h.alive[id] = alive
	v.ChainsOn(id, func(c *placement.Chain, _ *placement.Holder) bool {
		touched[c.ID] = struct{}{}
		return true
	})
}

// update stores the present health of a chain; c is nil if it was deleted.
func (h *healthCounter) update(v *fsm.View, id placement.ChainID, c *placement.Chain) {
	if g := h.chains[id]; g != nil {
		g.n--
		delete(g.chains, id)
		delete(h.chains, id)
		if g.n == 0 {
			delete(h.groups, g.key)
		}
	}
	delete(h.withMoves, id)
	if c == nil {
		return
	}
	if len(c.Moves) > 0 {
		h.withMoves[id] = struct{}{}
	}
	if g := h.groupOf(v, c); g != nil {
		g.n++
		h.chains[id] = g
		h.most = max(h.most, len(h.chains))
		if g.chains != nil {
			g.chains[id] = struct{}{}
		}
	}
}

// groupOf returns the group of a chain, or nil if it is healthy.
func (h *healthCounter) groupOf(v *fsm.View, c *placement.Chain) *chainGroup {
	if !needsNodes(v, c) {
		health := v.HealthOf(c)
		if health == placement.HealthHealthy {
			return nil
		}
		g := h.group(string(health), health)
		if health == placement.HealthQuarantined {
			if g.chains == nil {
				g.chains = map[placement.ChainID]struct{}{}
			}
			h.quarantineEnd = min(h.quarantineEnd, c.Quarantine.Until)
		}
		return g
	}
	key := strconv.Itoa(c.Spec.Desired) + "\x00" + strings.Join(c.Spec.Require, "\x00")
	if len(c.Spec.Uses) > 0 || c.Spec.Isolate != "" {
		key += fmt.Sprint("\x01", c.Spec.Uses, c.Spec.Isolate)
	}
	g, size := h.group(key, ""), v.SizeOf(c)
	if g.chains == nil {
		g.chains, g.sizeMin = map[placement.ChainID]struct{}{}, size
	}
	g.sizeMin, g.sizeMax = min(g.sizeMin, size), max(g.sizeMax, size)
	g.holdersMax = max(g.holdersMax, len(c.Holders))
	return g
}

func (h *healthCounter) group(key string, health placement.Health) *chainGroup {
	g := h.groups[key]
	if g == nil {
		g = &chainGroup{key: key, health: health}
		h.groups[key] = g
	}
	return g
}

// needsNodes reports whether the health of c depends on which nodes can take a copy.
func needsNodes(v *fsm.View, c *placement.Chain) bool {
	if v.Missing(c) <= 0 || c.Quarantined(v.Now) {
		return false
	}
	live := v.LiveCount(c)
	return 0 < live && live < c.Spec.Desired
}

// count adds up the groups.
func (h *healthCounter) count(v *fsm.View) {
	out := api.ChainCounts{Total: v.Chains.Len()}
	out.Healthy = out.Total - len(h.chains)
	for _, g := range h.groups {
		switch g.health {
		case placement.HealthUnder:
			out.Under += g.n
		case placement.HealthOver:
			out.Over += g.n
		case placement.HealthUnavailable:
			out.Unavailable += g.n
		case placement.HealthQuarantined:
			out.Quarantined += g.n
		default:
			stuck := g.unplaceable(v)
			out.Unplaceable += stuck
			out.Under += g.n - stuck
		}
	}
	h.result = out
}

// unplaceable returns how many chains of a group that lacks copies are unplaceable. Its chains have the same
// number of copies and requirements, and differ only in size and holders. If the largest chain fits on more
// nodes than any of them has holders, each one has a target. If the smallest one fits nowhere, the same is true
// of all. Otherwise, and with isolation, each chain is checked.
func (g *chainGroup) unplaceable(v *fsm.View) int {
	var one *placement.Chain
	for id := range g.chains {
		one = v.Chain(id)
		break
	}
	if one.Spec.Isolate == "" && len(targets(v, one.Spec, g.sizeMax, g.holdersMax+1)) > g.holdersMax {
		return 0
	}
	n, stuck := 0, placement.Health("") // of a chain that fits on no node
	open := targets(v, one.Spec, g.sizeMin, math.MaxInt)
	for id := range g.chains {
		c := v.Chain(id)
		health := placement.HealthUnder
		switch {
		case len(c.Backoffs) > 0: // nodes in backoff count as targets, too
			health = v.HealthOf(c)
		case !slices.ContainsFunc(open, func(node placement.NodeID) bool {
			return v.TargetCode(c, node) == placement.Accepted && v.Isolated(c, "", v.Node(node))
		}):
			if stuck == "" {
				stuck = v.HealthOf(c)
			}
			health = stuck
		}
		if health == placement.HealthUnplaceable {
			n++
		}
	}
	return n
}

// targets returns up to limit nodes that can take a copy of the given size, ignoring present holders.
func targets(v *fsm.View, spec *placement.Spec, size int64, limit int) []placement.NodeID {
	bare := placement.Chain{Spec: spec, Content: &placement.Content{Size: size}}
	var list []placement.NodeID
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		if v.TargetCode(&bare, id) == placement.Accepted {
			list = append(list, id)
		}
		return len(list) < limit
	})
	return list
}
