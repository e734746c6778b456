package server

import (
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// reportLoads reports what chains cost on this node. It reports none if any is invalid.
func (s *Server) reportLoads(loads []api.ChainLoad) error {
	if err := checkLoads(loads); err != nil || s.cfg.ReportLoad == nil {
		return err
	}
	for _, l := range loads {
		_ = s.cfg.ReportLoad(placement.ChainID(l.Chain), l.Value) // it is valid
	}
	return nil
}

// checkLoads returns an error for the first invalid load.
func checkLoads(loads []api.ChainLoad) error {
	for i, l := range loads {
		if _, err := placement.ParseChainID(l.Chain); err != nil {
			return api.InvalidField("load", "load[%d]: %v", i, err)
		}
		if _, ok := placement.LoadOf(l.Value); !ok {
			return api.InvalidField("load", "load[%d]: value %v is not from 0 to 10^12", i, l.Value)
		}
	}
	return nil
}

// noNews reports whether a report of a node's present process would change nothing. It need not
// be committed.
func noNews(v *fsm.View, r *placement.Report) bool {
	n := v.Node(r.Node)
	return len(r.Items) == 0 && !r.Inventory && n != nil && n.NoSpace == r.NoSpace && n.Incarnation == r.Incarnation && v.Lineage == r.Lineage
}
