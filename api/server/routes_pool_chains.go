package server

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// chainFilter selects the chains that a list, a watch or an event stream is about. The zero value has all.
type chainFilter struct {
	prefix string
	pool   placement.PoolID // it need not exist
	// unpooled selects the chains that belong to no pool.
	unpooled bool
	// low selects the chains with a copy below the floor, unless it is nil.
	low *floorCount
}

// noPool is the value of the parameter pool for what belongs to none. No pool can have this name.
const noPool = "-"

// selectChains reads the parameters prefix and pool.
func selectChains(prefix, pool string) (sel chainFilter, err error) {
	if sel.prefix, sel.unpooled = prefix, pool == noPool; pool != "" && !sel.unpooled {
		sel.pool, err = parsePool(pool)
	}
	return sel, err
}

// has reports whether a chain is selected. c may be nil.
func (sel chainFilter) has(c *placement.Chain) bool {
	return c != nil && strings.HasPrefix(string(c.ID), sel.prefix) && sel.covers(c.Spec.Pool) &&
		(sel.low == nil || sel.low.copies[c.ID] != nil)
}

func (sel chainFilter) covers(pool placement.PoolID) bool {
	return sel.pool == pool || sel.pool == "" && !sel.unpooled
}

// concerns reports whether the watchers of these chains are told of a change. The chains of a pool
// do not depend on nodes.
func (sel chainFilter) concerns(c fsm.Change) bool {
	switch c.Kind {
	case fsm.ChangeNode, fsm.ChangeConfig:
		return sel.pool == ""
	case fsm.ChangePool, fsm.ChangeWorker:
		return sel.pool == c.Pool || sel == chainFilter{}
	default:
		return sel.covers(c.Pool) && strings.HasPrefix(c.ID, sel.prefix)
	}
}

// vacantSets returns the chains without an owner: those of one pool or, with "", all.
func vacantSets(v *fsm.View, pool placement.PoolID) []placement.ChainSet {
	if pool != "" {
		return []placement.ChainSet{v.VacantIn(pool)}
	}
	sets := []placement.ChainSet{v.OwnedOn("")}
	ascendPools(v, "", func(p *placement.Pool) bool {
		sets = append(sets, v.VacantIn(p.ID))
		return true
	})
	return sets
}

// ascendSets calls visit for each chain of disjoint sets from first on, in the order of ids, until visit
// returns false.
func ascendSets(v *fsm.View, sets []placement.ChainSet, first placement.ChainID, visit func(*placement.Chain) bool) {
	type head struct {
		id  placement.ChainID
		set placement.ChainSet
	}
	var heads []head // the next id of each set that has one, sorted
	push := func(set placement.ChainSet, from placement.ChainID) {
		set.Ascend(from, func(id placement.ChainID, _ struct{}) bool {
			i, _ := slices.BinarySearchFunc(heads, id, func(h head, id placement.ChainID) int { return cmp.Compare(h.id, id) })
			heads = slices.Insert(heads, i, head{id, set})
			return false
		})
	}
	for _, set := range sets {
		push(set, first)
	}
	for len(heads) > 0 {
		h := heads[0]
		if c := v.Chain(h.id); c != nil && !visit(c) { // a deleted chain keeps its owner for a moment
			return
		}
		heads = slices.Delete(heads, 0, 1)
		push(h.set, h.id+"\x00")
	}
}

// ownerID parses the id of a node, or POOL:SESSION.
func ownerID(field, text string) (placement.NodeID, error) {
	if pool, session, ok := placement.ParseWorkerNode(placement.NodeID(text)); ok && isPoolName(pool) {
		return placement.WorkerNode(pool, session), nil
	}
	if strings.Contains(text, ":") {
		return "", api.InvalidField(field, "%s: %.80q is neither a node nor a worker, such as rooms:17", field, text)
	}
	return nodeID(field, text)
}

func isPoolName(pool placement.PoolID) bool {
	_, err := placement.ParsePoolID(string(pool))
	return err == nil
}

// findWorker returns the worker of a pool that is POOL:SESSION, or else the only one with that name.
func findWorker(v *fsm.View, pool placement.PoolID, name string) (placement.NodeID, error) {
	if w := v.WorkerAt(placement.NodeID(name)); w != nil && w.Pool == pool {
		return w.Node(), nil
	}
	var named []placement.NodeID
	v.MembersOf(pool).Workers.Ascend(0, func(session placement.Incarnation, _ struct{}) bool {
		if w := v.Worker(session); w.Name == name {
			named = append(named, w.Node())
		}
		return len(named) < 2
	})
	switch len(named) {
	case 0:
		return "", api.NewProblem(api.UnknownNode, "pool %s has no worker %.80q", pool, name)
	case 1:
		return named[0], nil
	}
	return "", api.InvalidField("to", "to: several workers have the name %.80q: give one by its session, such as %s or %s",
		name, named[0], named[1])
}

// mayHaveContent refuses a request about the content of a chain of a pool, or with acks. c may be nil.
func mayHaveContent(c *placement.Chain) error { return refusalOf(c.MayHaveContent()) }

// refusalOf returns the error for a verdict, or nil if it accepts.
func refusalOf(verdict placement.Verdict) error {
	if !verdict.OK() {
		return refusal(verdict.Code, verdict.Detail)
	}
	return nil
}
