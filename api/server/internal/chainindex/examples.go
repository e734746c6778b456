package chainindex

import (
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// comingKey is the key of the group of chains that are under, and for which [allComing] holds.
const comingKey = "coming"

// allComing reports whether every copy that c lacks is being pulled by a node that is alive, as after a write.
func allComing(v *fsm.View, c *placement.Chain) bool {
	copies := v.LiveCount(c)
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == placement.Pulling && !h.Lost && factsOf(v.Node(h.Node)).alive {
			copies++
		}
	}
	return copies >= c.Spec.Desired
}

// exampleIndex is the part of an [Index] that keeps the chains that findings name in order.
type exampleIndex struct {
	unreadable  chainset.Set // unavailable, and not new
	lacking     chainset.Set // under or unplaceable
	quarantined chainset.Set
}

// of returns the set for the chains of a group, or nil.
func (x *exampleIndex) of(g *chainGroup) *chainset.Set {
	switch g.health {
	case placement.HealthUnavailable:
		return &x.unreadable
	case placement.HealthUnder, "":
		return &x.lacking
	case placement.HealthQuarantined:
		return &x.quarantined
	default:
		return nil
	}
}

func (x *exampleIndex) add(c *placement.Chain, g *chainGroup) {
	if set := x.of(g); set != nil && (c.EverReady || set != &x.unreadable) {
		set.Insert(c.ID)
	}
}

func (x *exampleIndex) remove(id placement.ChainID, g *chainGroup) {
	if set := x.of(g); set != nil {
		set.Delete(id)
	}
}

// Render returns a chain of known health as the API shows it.
type Render func(*fsm.View, *placement.Chain, placement.Health) api.Chain

// AddExamples adds the first chains of each health to the input of the findings.
func (ix *Index) AddExamples(v *fsm.View, in *findings.Input, render Render) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	first := func(set *chainset.Set, health placement.Health, limit int) (chains []api.Chain) {
		if limit == 0 {
			return nil
		}
		for _, id := range firstOf(set) {
			if c := v.Chain(id); c != nil && len(chains) < limit && v.HealthOf(c) == health {
				chains = append(chains, render(v, c, health))
			}
		}
		return chains
	}
	x := &ix.examples
	in.New = max(0, in.Status.Chains.Unavailable-x.unreadable.Len()) // the index may have seen a later view
	g := ix.groups[comingKey]
	in.AllComing = ix.result.Under == 0 || g != nil && g.n == ix.result.Under
	in.Unreadable = first(&x.unreadable, placement.HealthUnavailable, findings.NamesMax)
	in.Under = first(&x.lacking, placement.HealthUnder, min(ix.result.Under, 1))
	in.Quarantined = first(&x.quarantined, placement.HealthQuarantined, findings.NamesMax)
}
