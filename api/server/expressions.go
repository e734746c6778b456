package server

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
	"github.com/holdfast-cluster/holdfast/internal/text/specs"
	"github.com/holdfast-cluster/holdfast/placement"
)

// warnedItemsMax is how many items of a batch get a warning.
const warnedItemsMax = 1000

// expressionReader reads the conditions in the specs of one request.
type expressionReader struct {
	view     *fsm.View
	verbatim bool               // they are in the stored grammar already
	cluster  *condition.Cluster // nil until a spec has conditions
	pools    map[placement.PoolID]*condition.Cluster
	warned   int
}

func (s *Server) expressionReader(verbatim bool) *expressionReader {
	return &expressionReader{view: s.cfg.State.View(), verbatim: verbatim}
}

// read translates the conditions of the new spec of a chain into the stored grammar.
func (r *expressionReader) read(id placement.ChainID, spec *placement.Spec) error {
	if !condition.In(spec) {
		return nil
	}
	cluster := r.clusterOf(spec.Pool)
	if r.verbatim {
		return nil
	}
	var old *placement.Spec
	if c := r.view.Chain(id); c != nil {
		old = c.Spec
	}
	return cluster.ReadSpec(spec, old)
}

// clusterOf returns what the conditions of a pool are read against, or, for "", those of other chains.
func (r *expressionReader) clusterOf(pool placement.PoolID) *condition.Cluster {
	if pool == "" {
		if r.cluster == nil {
			r.cluster = condition.Of(&r.view.View)
		}
		return r.cluster
	}
	if r.pools == nil {
		r.pools = map[placement.PoolID]*condition.Cluster{}
	}
	if r.pools[pool] == nil {
		r.pools[pool] = condition.OfPool(&r.view.View, pool)
	}
	return r.pools[pool]
}

// warnings returns the warnings about a spec that has been read.
func (r *expressionReader) warnings(id placement.ChainID, spec *placement.Spec) []string {
	if r.warned == warnedItemsMax {
		return nil
	}
	all := specs.Ignored(&r.view.View, id, spec)
	if r.cluster != nil && spec.Pool == "" { // workers come and go
		all = append(all, r.cluster.Warnings(spec)...)
	}
	for _, other := range steps.GivingWay(r.view, id, spec) {
		all = append(all, fmt.Sprintf("a new copy of chain %s erases the kept data of chain %s on its node, "+
			"unless the adapter can stop servers: they have the same id or port label", id, other))
	}
	if len(all) > 0 {
		r.warned++
	}
	return all
}

// hasPrefixedKey reports whether a spec, as it was typed, has a key such as example.com/disk.
func hasPrefixedKey(in *api.Spec) bool {
	for key := range in.Labels {
		if strings.Contains(key, "/") {
			return true
		}
	}
	return slices.ContainsFunc(slices.Concat(in.Require, in.Prefer, in.Near, in.AntiAffinity, in.Colocate), condition.HasPrefixedKey)
}

// spellings returns the spellings of the numbers that have one, or nil.
func spellings(list placement.Capabilities) (m map[string]string) {
	for _, c := range list {
		if c.IsNumber && c.Text != "" {
			if m == nil {
				m = map[string]string{}
			}
			m[c.Key] = c.Text
		}
	}
	return m
}
