package server

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file reports on primaries that serve without a leader (docs/internals/rules.md#r11).

// continues reports whether c has a primary that goes on without a leader.
func continues(v *fsm.View, c *placement.Chain) bool {
	return c != nil && c.Spec.Continues() && !v.Owner(c.ID).Vacant()
}

func (s *Server) countContinuing(v *fsm.View) (chains int) {
	for _, id := range s.health.WithAcks(v) {
		if continues(v, v.Chain(id)) {
			chains++
		}
	}
	return chains
}

// warnOfChain names the machines that may go on serving a chain whatever the cluster decides, or returns "".
func (s *Server) warnOfChain(id placement.ChainID) string {
	v := s.cfg.State.View()
	return s.known(v).StillServing(&v.View, []placement.ChainID{id})
}

// warnOfNode is like warnOfChain, for the chains that a node may help to serve.
func (s *Server) warnOfNode(node placement.NodeID) string {
	v := s.cfg.State.View()
	known := s.known(v)
	var chains []placement.ChainID
	for _, id := range s.health.WithAcks(v) {
		if slices.Contains(known.MayServe(&v.View, id), node) {
			chains = append(chains, id)
		}
	}
	return known.StillServing(&v.View, chains)
}
