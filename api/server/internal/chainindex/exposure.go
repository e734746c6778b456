package chainindex

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/placement"
)

// exposureKind is a risk in a kind of domain, with the chains that have it.
type exposureKind struct {
	risk   placement.Risk
	domain placement.Isolation
	chains chainset.Set
}

// exposureIndex is the part of an [Index] that knows the exposed and crowded chains.
type exposureIndex struct {
	domains *placement.Domains
	kinds   []exposureKind      // worst first
	result  []api.ExposedChains // nil until it is asked for; immutable
}

// rebuild checks all chains.
func (x *exposureIndex) rebuild(v *fsm.View) {
	x.domains = v.Domains()
	x.kinds = []exposureKind{
		{risk: placement.RiskExposed, domain: placement.IsolateZone},
		{risk: placement.RiskExposed, domain: placement.IsolateRack},
		{risk: placement.RiskCrowded, domain: placement.IsolateZone},
		{risk: placement.RiskCrowded, domain: placement.IsolateRack},
	}
	v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		e := x.domains.ExposureOf(&v.View, c)
		for i := range x.kinds {
			if k := &x.kinds[i]; k.risk == e.Risk && k.domain == e.Domain {
				k.chains.Insert(id)
			}
		}
		return true
	})
}

// update stores the present exposure of a chain; c is nil if it was deleted.
func (x *exposureIndex) update(v *fsm.View, id placement.ChainID, c *placement.Chain) {
	var e placement.Exposure
	if c != nil {
		e = x.domains.ExposureOf(&v.View, c)
	}
	for i := range x.kinds {
		if k := &x.kinds[i]; k.risk == e.Risk && k.domain == e.Domain {
			k.chains.Insert(id)
		} else {
			k.chains.Delete(id)
		}
	}
}

// ExposureCounts returns the number of chains of every kind, without reasons.
func (ix *Index) ExposureCounts(v *fsm.View) []api.ExposedChains {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	out := make([]api.ExposedChains, len(ix.exposure.kinds))
	for i := range out {
		k := &ix.exposure.kinds[i]
		out[i] = api.ExposedChains{Risk: string(k.risk), Domain: string(k.domain), Chains: k.chains.Len()}
	}
	return out
}

// Exposed returns the kinds of exposure that chains have, with the reasons of the first ExplainedMax
// chains of each. The caller must not change the result.
func (ix *Index) Exposed(v *fsm.View) []api.ExposedChains {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	x := &ix.exposure
	if x.result != nil {
		return x.result
	}
	out := []api.ExposedChains{}
	for i := range x.kinds {
		if k := &x.kinds[i]; k.chains.Len() > 0 {
			out = append(out, api.ExposedChains{
				Risk: string(k.risk), Domain: string(k.domain), Chains: k.chains.Len(), Reasons: exposureReasons(v, firstOf(&k.chains)),
			})
		}
	}
	if v.Index == ix.index { // else the reasons are those of an older view
		x.result = out
	}
	return out
}

// firstOf returns the first ExplainedMax chains of a set.
func firstOf(set *chainset.Set) []placement.ChainID {
	var ids []placement.ChainID
	set.Scan(func(id placement.ChainID) bool {
		ids = append(ids, id)
		return len(ids) < ExplainedMax
	})
	return ids
}

// exposureReasons groups chains by their hindrance, the most common first.
func exposureReasons(v *fsm.View, ids []placement.ChainID) []api.ExposureReason {
	reasons, domains := []api.ExposureReason{}, v.Domains()
	for _, id := range ids {
		e := ExposureOf(v, domains, v.Chain(id))
		if e == nil {
			continue // changed in a later view
		}
		if i := slices.IndexFunc(reasons, func(r api.ExposureReason) bool { return r.Code == e.Code }); i >= 0 {
			reasons[i].Chains++
		} else {
			reasons = append(reasons, api.ExposureReason{Chains: 1, Example: string(id), Hindrance: e.Hindrance})
		}
	}
	slices.SortStableFunc(reasons, func(a, b api.ExposureReason) int { return cmp.Compare(b.Chains, a.Chains) })
	return reasons
}

// ExposureOf returns the exposure of c, or nil if it has none or is nil.
func ExposureOf(v *fsm.View, domains *placement.Domains, c *placement.Chain) *api.Exposure {
	if c == nil {
		return nil
	}
	e := domains.ExposureOf(&v.View, c)
	if e.Risk == "" {
		return nil
	}
	h := domains.WhyExposed(&v.View, c, e)
	return &api.Exposure{
		Risk: string(e.Risk), Domain: string(e.Domain), Zone: api.NullString(e.Zone), Rack: api.NullString(e.Rack),
		Copies: e.Copies, Allowed: e.Allowed,
		Hindrance: api.Hindrance{Code: h.Code, Why: h.Why, Advice: api.NullString(h.Advice)},
	}
}
