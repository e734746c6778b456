package chainindex

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
	"github.com/holdfast-cluster/holdfast/placement"
)

// examinedMax is how many different conditions the status examines.
const examinedMax = 10_000

// suspectIndex is the part of an [Index] that finds stored conditions that look wrong. It has an
// entry for each different condition, and nothing for each chain. So it does not notice when the last chain
// gives a condition up; it looks for another chain only if it would report that condition.
type suspectIndex struct {
	entries map[conditionKey]*conditionEntry
	dropped int                // conditions of changed chains for which there was no room
	cluster *condition.Cluster // against which the entries were examined
}

type conditionKey struct {
	list int // index in condition.Lists
	expr string
}

type conditionEntry struct {
	first    placement.ChainID // no chain with a smaller id has the condition
	examined bool
	why      string // "": it looks right
}

// add records the conditions of a chain.
func (x *suspectIndex) add(c *placement.Chain) {
	for i, l := range condition.Lists(c.Spec) {
		for _, expr := range *l.Exprs {
			switch key := (conditionKey{i, expr}); {
			case x.entries[key] != nil:
				x.entries[key].first = min(x.entries[key].first, c.ID)
			case len(x.entries) == examinedMax:
				x.dropped++
			default:
				x.entries[key] = &conditionEntry{first: c.ID}
			}
		}
	}
}

func (x *suspectIndex) reset() { *x = suspectIndex{entries: map[conditionKey]*conditionEntry{}} }

// examine returns the entries that look wrong.
func (x *suspectIndex) examine(v *fsm.View) map[conditionKey]*conditionEntry {
	if x.dropped > v.Chains.Len() { // make room; this costs no more than the changes did
		x.reset()
		v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
			x.add(c)
			return true
		})
		x.dropped = 0
	}
	now := condition.OfNodes(condition.Of(&v.View).Nodes()) // it must not keep the chains of the view
	changed := x.cluster == nil || !x.cluster.Alike(now)
	if changed {
		x.cluster = now
	}
	lists, wrong := condition.Lists(new(placement.Spec)), map[conditionKey]*conditionEntry{}
	for key, e := range x.entries {
		if changed || !e.examined {
			e.why, e.examined = x.cluster.Suspect(key.expr, lists[key.list].Peers), true
		}
		if e.why != "" {
			wrong[key] = e
		}
	}
	return wrong
}

// confirm finds the first chain of each of the entries, and removes those that have none.
func (x *suspectIndex) confirm(v *fsm.View, entries map[conditionKey]*conditionEntry) {
	stale, from := map[conditionKey]*conditionEntry{}, placement.ChainID("")
	for key, e := range entries {
		if c := v.Chain(e.first); c == nil || !slices.Contains(*condition.Lists(c.Spec)[key.list].Exprs, key.expr) {
			stale[key], from = e, min(cmp.Or(from, e.first), e.first)
		}
	}
	v.Chains.Ascend(from, func(id placement.ChainID, c *placement.Chain) bool {
		for i, l := range condition.Lists(c.Spec) {
			for _, expr := range *l.Exprs {
				if key := (conditionKey{i, expr}); stale[key] != nil {
					stale[key].first = id
					delete(stale, key)
				}
			}
		}
		return len(stale) > 0
	})
	for key := range stale {
		delete(entries, key)
		delete(x.entries, key)
	}
}

// Suspects returns the stored conditions that look wrong, in the order of their first chains.
func (ix *Index) Suspects(v *fsm.View) []findings.Suspect {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	if v.Index < ix.index { // this view may lack chains that the index has
		return ix.lastSuspects
	}
	var all []findings.Suspect
	if len(ix.conditions.entries) > 0 {
		wrong := ix.conditions.examine(v)
		lists := condition.Lists(new(placement.Spec))
		ix.conditions.confirm(v, wrong)
		for key, e := range wrong {
			all = append(all, findings.Suspect{Chain: string(e.first), Field: lists[key.list].Field, Why: e.why})
		}
	}
	slices.SortFunc(all, func(a, b findings.Suspect) int {
		return cmp.Or(cmp.Compare(a.Chain, b.Chain), cmp.Compare(a.Field, b.Field), cmp.Compare(a.Why, b.Why))
	})
	ix.lastSuspects = all
	return all
}
