package server

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// withoutStore returns the error of a node that lacks the built-in store.
func (s *Server) withoutStore(verb string) error {
	why := "its runner is external"
	if s.cfg.State.View().Node(s.cfg.Leadership.Status().Node).HasAdapter() {
		why = "it has an adapter: ask a node with the built-in store"
	}
	return api.NewProblem(api.Unsupported, "this node %s no content, because %s", verb, why)
}

// explainExternal adds the cause to a failed request for content, if this node has the built-in store, and
// no holder of the chain has.
func (s *Server) explainExternal(id placement.ChainID, p *api.Problem) error {
	v := s.cfg.State.View()
	c := v.Chain(id)
	stores := func(h placement.Holder) bool { return v.Node(h.Node).EmptyReady() }
	external := c != nil && len(c.Holders) > 0 && !slices.ContainsFunc(c.Holders, stores)
	if !external || !v.Node(s.cfg.Leadership.Status().Node).EmptyReady() {
		return p
	}
	explained := *p
	explained.Detail += "; external runners have the data of this chain, and neither store nor serve content"
	return &explained
}
