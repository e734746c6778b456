package server

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// healthCounter counts the chains by health and lists those with open moves. Its cost depends on what has
// changed since the last call: it stores only the chains that are not healthy, and checks again those that
// changed, that have a copy on a node that failed or returned, or whose quarantine has ended. Chains that
// lack copies are checked in groups, because any change of a node may affect them. All chains are checked
// for exposure again only if the number of zones or racks changes in a way that can matter.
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
	nodes         map[placement.NodeID]nodeFacts
	empty         btree.Set[placement.ChainID] // chains that have never had a holder
	revoked       btree.Set[placement.ChainID] // chains that a worker has not given back in time
	failing       btree.Set[placement.ChainID] // chains that workers gave up again and again, perhaps long ago
	acked         btree.Set[placement.ChainID] // chains with acks
	examples      exampleIndex
	exposure      exposureIndex
	conditions    suspectIndex
	lastSuspects  []findings.Suspect // immutable
	quarantineEnd placement.Time     // no quarantine ends before
	result        api.ChainCounts
}

// nodeFacts is what the health and exposure of a chain depend on, of a node with a copy.
type nodeFacts struct {
	alive      bool
	zone, rack string
}

func factsOf(n *placement.Node) nodeFacts {
	if n == nil {
		return nodeFacts{}
	}
	return nodeFacts{n.State == placement.NodeAlive, n.Zone, n.Rack}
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

// unplaced returns the first explainedMax chains that wait for their first holder.
func (h *healthCounter) unplaced(v *fsm.View) []placement.ChainID {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance(v)
	return firstOf(&h.empty)
}

// advance processes the changes since the last view.
func (h *healthCounter) advance(v *fsm.View) {
	if v.Lineage == h.lineage && v.Index <= h.index && h.chains != nil {
		return
	}
	touched, nodesChanged := map[placement.ChainID]struct{}{}, false
	known := h.chains != nil && v.Lineage == h.lineage && v.Touched(h.revision,
		func(id placement.ChainID) { touched[id] = struct{}{} },
		func(id placement.NodeID) {
			nodesChanged = true
			h.node(v, id, touched)
		})
	if !known {
		h.restart(v)
	}
	if q := h.groups[string(placement.HealthQuarantined)]; q != nil && v.Now >= h.quarantineEnd {
		h.quarantineEnd = math.MaxInt64
		maps.Copy(touched, q.chains)
	}
	if !known || nodesChanged && h.exposure.domains.Update(&v.View) {
		h.exposure.rebuild(v)
	}
	h.exposure.result = nil
	for id := range touched {
		c := v.Chain(id)
		h.update(v, id, c)
		h.exposure.update(v, id, c)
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
	h.withMoves, h.nodes = map[placement.ChainID]struct{}{}, map[placement.NodeID]nodeFacts{}
	h.empty.Clear()
	h.revoked.Clear()
	h.failing.Clear()
	h.acked.Clear()
	h.examples = exampleIndex{}
	h.conditions.reset()
	h.quarantineEnd = math.MaxInt64
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		h.nodes[id] = factsOf(n)
		return true
	})
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		h.update(v, id, c)
		return true
	})
}

// node adds the chains with a copy on a node to touched, if the facts about the node have changed.
func (h *healthCounter) node(v *fsm.View, id placement.NodeID, touched map[placement.ChainID]struct{}) {
	facts := factsOf(v.Node(id))
	if facts == h.nodes[id] {
		return
	}
	h.nodes[id] = facts
	maps.Copy(touched, h.withMoves) // a copy counts at the source of its move even if it has gone
	v.ChainsOn(id, func(c *placement.Chain, _ *placement.Holder) bool {
		touched[c.ID] = struct{}{}
		return true
	})
}

// update stores the present health of a chain; c is nil if it was deleted.
func (h *healthCounter) update(v *fsm.View, id placement.ChainID, c *placement.Chain) {
	if g := h.chains[id]; g != nil {
		h.examples.remove(id, g)
		g.n--
		delete(g.chains, id)
		delete(h.chains, id)
		if g.n == 0 {
			delete(h.groups, g.key)
		}
	}
	delete(h.withMoves, id)
	if c != nil && len(c.Holders) == 0 && !c.EverReady && c.Spec.Pool == "" {
		h.empty.Insert(id)
	} else {
		h.empty.Delete(id)
	}
	h.revoked.Delete(id)
	h.failing.Delete(id)
	h.acked.Delete(id)
	if c == nil {
		return
	}
	if c.Spec.Acks != nil {
		h.acked.Insert(id)
	}
	if c.Spec.Pool != "" && isRevoked(v.Owner(id)) {
		h.revoked.Insert(id)
	}
	if c.Spec.Pool != "" && givenUp(v.Owner(id), v.Now) >= failingFrom {
		h.failing.Insert(id)
	}
	h.conditions.add(c)
	if len(c.Moves) > 0 {
		h.withMoves[id] = struct{}{}
	}
	if g := h.groupOf(v, c); g != nil {
		h.examples.add(c, g)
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
		if health == placement.HealthUnder && allComing(v, c) {
			return h.group(comingKey, health)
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
	g, size := h.group(needsOf(v, c), ""), v.SizeOf(c)
	if g.chains == nil {
		g.chains, g.sizeMin = map[placement.ChainID]struct{}{}, size
	}
	g.sizeMin, g.sizeMax = min(g.sizeMin, size), max(g.sizeMax, size)
	g.holdersMax = max(g.holdersMax, len(c.Holders)+len(c.Foreign))
	return g
}

// needsOf returns a text that is the same for chains that can use the same nodes, apart from their
// sizes, holders, racks and the nodes on which they are backed off.
func needsOf(v *fsm.View, c *placement.Chain) string {
	s := c.Spec
	key := strconv.Itoa(s.Desired) + strconv.FormatBool(len(c.Backoffs) > 0) + string(s.Isolate) + "\x00" + strings.Join(s.Require, "\x00")
	if s.Acks != nil {
		key += "\x03"
	}
	for _, r := range s.Uses {
		key += "\x01" + r.Name + "=" + r.Amount.Decimal()
	}
	if s.Isolate != placement.IsolateZone {
		return key
	}
	var zones []string
	for i := range c.Holders {
		if h := &c.Holders[i]; c.Stays(h) && v.Node(h.Node) != nil {
			zones = append(zones, v.Node(h.Node).Zone)
		}
	}
	slices.Sort(zones)
	return key + "\x02" + strconv.Itoa(s.MaxPerZone) + "\x02" + strings.Join(zones, "\x02")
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
// needs. If the largest chain fits in more places than any of them has holders, each one has a target. If the
// smallest one fits nowhere, the same is true of all. Otherwise each chain is checked.
func (g *chainGroup) unplaceable(v *fsm.View) int {
	var one *placement.Chain
	for id := range g.chains {
		one = v.Chain(id)
		break
	}
	if len(places(v, one, g.sizeMax, g.holdersMax+1)) > g.holdersMax {
		return 0
	}
	n, stuck := 0, placement.Health("") // of a chain that fits on no node
	open := places(v, one, g.sizeMin, math.MaxInt)
	if len(open) == 0 && len(one.Backoffs) == 0 {
		if v.HealthOf(one) == placement.HealthUnplaceable {
			return g.n
		}
		return 0
	}
	for id := range g.chains {
		c := v.Chain(id)
		health := placement.HealthUnder
		switch {
		case len(c.Backoffs) > 0: // nodes in backoff count as targets, too
			health = v.HealthOf(c)
		case !slices.ContainsFunc(open, func(place []*placement.Node) bool { return fits(v, c, place) }):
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

// fits reports whether one of the nodes of a place can take a copy that c lacks.
func fits(v *fsm.View, c *placement.Chain, place []*placement.Node) bool {
	return isolatedAt(v, c, place[0]) &&
		slices.ContainsFunc(place, func(n *placement.Node) bool { return v.TargetCode(c, n.ID) == placement.Accepted })
}

// isolatedAt reports whether the isolation of c allows one more copy in the zone and rack of n.
func isolatedAt(v *fsm.View, c *placement.Chain, n *placement.Node) bool {
	return c.Spec.Isolate == "" || v.Isolated(c, "", &placement.Node{Zone: n.Zone, Rack: n.Rack})
}

// places returns up to limit places that can take a copy of the given size, of a chain with the needs of like.
// A place is what one holder rules out: the nodes of a rack if the chain isolates racks, else a single node.
func places(v *fsm.View, like *placement.Chain, size int64, limit int) [][]*placement.Node {
	bare := placement.Chain{Spec: like.Spec, Content: &placement.Content{Size: size}}
	var list [][]*placement.Node
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if v.TargetCode(&bare, id) != placement.Accepted || like.Spec.Isolate == placement.IsolateZone && !isolatedAt(v, like, n) {
			return true
		}
		i := -1
		if like.Spec.Isolate == placement.IsolateRack {
			i = slices.IndexFunc(list, func(place []*placement.Node) bool { return place[0].SharesRack(n) })
		}
		if i < 0 {
			i, list = len(list), append(list, nil)
		}
		list[i] = append(list[i], n)
		return len(list) < limit
	})
	return list
}
