package chainindex

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ExplainedMax is how many chains with one kind of problem the status examines.
const ExplainedMax = 100

// Index counts the chains by health and lists those with open moves. Its cost depends on what has
// changed since the last call: it stores only the chains that are not healthy, and checks again those that
// changed, that have a copy on a node that failed or returned, or whose quarantine has ended. Chains that
// lack copies are checked in groups, because any change of a node may affect them. All chains are checked
// for exposure again only if the number of zones or racks changes in a way that can matter.
//
// The zero value is ready to use; its first call checks every chain. It may be used by several goroutines.
// An older view than the last one gets the same answer as that one. It keeps no view, which would keep old
// state in memory.
type Index struct {
	mu       sync.Mutex
	lineage  string
	index    uint64
	revision placement.Revision

	groups        map[string]*chainGroup
	chains        map[placement.ChainID]*chainGroup // those that are not healthy
	most          int                               // maximum length of chains
	withMoves     map[placement.ChainID]struct{}
	nodes         map[placement.NodeID]nodeFacts
	empty         chainset.Set // chains that have never had a holder
	revoked       chainset.Set // chains that a worker has not given back in time
	failing       chainset.Set // chains that workers gave up again and again, perhaps long ago
	acked         chainset.Set // databases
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

// Counts returns the number of chains by health.
func (ix *Index) Counts(v *fsm.View) api.ChainCounts {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	return ix.result
}

// Moving returns the chains with open moves, sorted by id.
func (ix *Index) Moving(v *fsm.View) []placement.ChainID {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	return slices.Sorted(maps.Keys(ix.withMoves))
}

// Lacking returns up to ExplainedMax chains of each group that lacks copies, sorted by id. Some of
// them may be unplaceable.
func (ix *Index) Lacking(v *fsm.View) []placement.ChainID {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	var ids []placement.ChainID
	for _, g := range ix.groups {
		if g.health == "" {
			ids = append(ids, slices.Sorted(maps.Keys(g.chains))[:min(len(g.chains), ExplainedMax)]...)
		}
	}
	slices.Sort(ids)
	return ids
}

// Unplaced returns the first ExplainedMax chains that wait for their first holder.
func (ix *Index) Unplaced(v *fsm.View) []placement.ChainID {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	return firstOf(&ix.empty)
}

// Unavailable returns up to limit chains without a live copy, sorted by id.
func (ix *Index) Unavailable(v *fsm.View, limit int) []placement.ChainID {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	var ids []placement.ChainID
	if ix.result.Unavailable > 0 {
		for id, g := range ix.chains {
			if g.health == placement.HealthUnavailable {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return ids[:min(len(ids), limit)]
}

// WithAcks returns the databases, sorted by id. They are few: each copy is a server of its own.
func (ix *Index) WithAcks(v *fsm.View) []placement.ChainID {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	return ix.acked.Keys()
}

// MovesByCause counts the open moves. Its cost depends on their number.
func (ix *Index) MovesByCause(v *fsm.View) map[placement.Cause]int {
	counts := map[placement.Cause]int{
		placement.CauseForced: 0, placement.CauseRepair: 0, placement.CauseDrain: 0,
		placement.CauseConstraint: 0, placement.CauseExcess: 0, placement.CauseBalance: 0,
	}
	for _, id := range ix.Moving(v) {
		if c := v.Chain(id); c != nil { // else deleted in a later view
			for i := range c.Moves {
				counts[c.Moves[i].Cause]++
			}
		}
	}
	return counts
}

// advance processes the changes since the last view.
func (ix *Index) advance(v *fsm.View) {
	if v.Lineage == ix.lineage && v.Index <= ix.index && ix.chains != nil {
		return
	}
	touched, nodesChanged := map[placement.ChainID]struct{}{}, false
	known := ix.chains != nil && v.Lineage == ix.lineage && v.Touched(ix.revision,
		func(id placement.ChainID) { touched[id] = struct{}{} },
		func(id placement.NodeID) {
			nodesChanged = true
			ix.node(v, id, touched)
		})
	if !known {
		ix.restart(v)
	}
	if q := ix.groups[string(placement.HealthQuarantined)]; q != nil && v.Now >= ix.quarantineEnd {
		ix.quarantineEnd = math.MaxInt64
		maps.Copy(touched, q.chains)
	}
	if !known || nodesChanged && ix.exposure.domains.Update(&v.View) {
		ix.exposure.rebuild(v)
	}
	ix.exposure.result = nil
	for id := range touched {
		c := v.Chain(id)
		ix.update(v, id, c)
		ix.exposure.update(v, id, c)
	}
	if len(ix.chains) < ix.most/8 {
		ix.chains = maps.Collect(maps.All(ix.chains)) // because maps do not shrink
		ix.most = len(ix.chains)
	}
	ix.lineage = v.Lineage
	ix.index = v.Index
	ix.revision = v.Revision
	ix.count(v)
}

// restart checks all chains, because the changes are not known.
func (ix *Index) restart(v *fsm.View) {
	ix.groups = map[string]*chainGroup{}
	ix.chains = map[placement.ChainID]*chainGroup{}
	ix.most = 0
	ix.withMoves = map[placement.ChainID]struct{}{}
	ix.nodes = map[placement.NodeID]nodeFacts{}
	ix.empty.Clear()
	ix.revoked.Clear()
	ix.failing.Clear()
	ix.acked.Clear()
	ix.examples = exampleIndex{}
	ix.conditions.reset()
	ix.quarantineEnd = math.MaxInt64
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		ix.nodes[id] = factsOf(n)
		return true
	})
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		ix.update(v, id, c)
		return true
	})
}

// node adds the chains with a copy on a node to touched, if the facts about the node have changed.
func (ix *Index) node(v *fsm.View, id placement.NodeID, touched map[placement.ChainID]struct{}) {
	facts := factsOf(v.Node(id))
	if facts == ix.nodes[id] {
		return
	}
	ix.nodes[id] = facts
	maps.Copy(touched, ix.withMoves) // a copy counts at the source of its move even if it has gone
	v.ChainsOn(id, func(c *placement.Chain, _ *placement.Holder) bool {
		touched[c.ID] = struct{}{}
		return true
	})
}

// update stores the present health of a chain; c is nil if it was deleted.
func (ix *Index) update(v *fsm.View, id placement.ChainID, c *placement.Chain) {
	if g := ix.chains[id]; g != nil {
		ix.examples.remove(id, g)
		g.n--
		delete(g.chains, id)
		delete(ix.chains, id)
		if g.n == 0 {
			delete(ix.groups, g.key)
		}
	}
	delete(ix.withMoves, id)
	if c != nil && len(c.Holders) == 0 && !c.EverReady && c.Spec.Pool == "" {
		ix.empty.Insert(id)
	} else {
		ix.empty.Delete(id)
	}
	ix.revoked.Delete(id)
	ix.failing.Delete(id)
	ix.acked.Delete(id)
	if c == nil {
		return
	}
	if c.Spec.Acks != nil {
		ix.acked.Insert(id)
	}
	if c.Spec.Pool != "" && isRevoked(v.Owner(id)) {
		ix.revoked.Insert(id)
	}
	if c.Spec.Pool != "" && GivenUp(v.Owner(id), v.Now) >= FailingFrom {
		ix.failing.Insert(id)
	}
	ix.conditions.add(c)
	if len(c.Moves) > 0 {
		ix.withMoves[id] = struct{}{}
	}
	if g := ix.groupOf(v, c); g != nil {
		ix.examples.add(c, g)
		g.n++
		ix.chains[id] = g
		ix.most = max(ix.most, len(ix.chains))
		if g.chains != nil {
			g.chains[id] = struct{}{}
		}
	}
}

// groupOf returns the group of a chain, or nil if it is healthy.
func (ix *Index) groupOf(v *fsm.View, c *placement.Chain) *chainGroup {
	if !needsNodes(v, c) {
		health := v.HealthOf(c)
		if health == placement.HealthHealthy {
			return nil
		}
		if health == placement.HealthUnder && allComing(v, c) {
			return ix.group(comingKey, health)
		}
		g := ix.group(string(health), health)
		if health == placement.HealthQuarantined {
			if g.chains == nil {
				g.chains = map[placement.ChainID]struct{}{}
			}
			ix.quarantineEnd = min(ix.quarantineEnd, c.Quarantine.Until)
		}
		return g
	}
	g := ix.group(needsOf(v, c), "")
	size := v.SizeOf(c)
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

func (ix *Index) group(key string, health placement.Health) *chainGroup {
	g := ix.groups[key]
	if g == nil {
		g = &chainGroup{key: key, health: health}
		ix.groups[key] = g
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
func (ix *Index) count(v *fsm.View) {
	out := api.ChainCounts{Total: v.Chains.Len()}
	out.Healthy = out.Total - len(ix.chains)
	for _, g := range ix.groups {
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
	ix.result = out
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
