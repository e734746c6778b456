package main

import (
	"fmt"
	"io"

	"github.com/holdfast-cluster/holdfast/api"
)

// writePlanService writes what would still work. s is nil if the server is too old to say.
func writePlanService(w io.Writer, s *api.PlanService, wide bool) {
	if s == nil {
		fmt.Fprint(w, "service\tnot known: the server is of an older version, which forecasts only copies\n")
		return
	}
	if s.WhyNoQuorum == "" && s.VotersLeft < s.Voters {
		fmt.Fprintf(w, "quorum\tkept, with %d of %d voters\n", s.VotersLeft, s.Voters)
	}
	writeOutcomes(w, "databases", "take writes", "take NO WRITES", &s.Databases, wide)
	writeOutcomes(w, "owned chains", "have an owner", "have NO OWNER", &s.Owned, wide)
	writeOutcomes(w, "pools", "go on", "STOP", &s.Pools, wide)
	for _, text := range s.Assumed {
		fmt.Fprintf(w, "assumed\t%s\n", text)
	}
}

// writeOutcomes writes the outcomes of one kind, worst first. work and fail complete "they would".
func writeOutcomes(w io.Writer, title, work, fail string, o *api.PlanOutcomes, wide bool) {
	for _, group := range []struct {
		outcome string
		count   int
		text    string
	}{
		{api.ServiceStops, o.Stops, "would " + fail + " until what is lost returns, or an operator acts"},
		{api.ServiceWaits, o.Waits, "would " + fail + " until a present fault ends"},
		{api.ServiceUnknown, o.Unknown, "may or may not " + work},
		{api.ServiceRepair, o.Repair, "would " + work + " only after a repair"},
		{api.ServiceFailover, o.Failover, "would " + work + " after a failover"},
		{"", o.Total - o.Stops - o.Waits - o.Unknown - o.Repair - o.Failover, "would " + work + " as now"},
	} {
		if group.count == 0 {
			continue
		}
		fmt.Fprintf(w, "%s\t%d of %d %s\n", title, group.count, o.Total, group.text)
		title = ""
		var named []api.PlanChain
		for _, x := range o.First {
			if x.Outcome == group.outcome {
				named = append(named, api.PlanChain{Chain: x.ID, Why: x.Why})
			}
		}
		writeReasons(w, named, group.count, wide)
	}
}

// endsInOutage reports whether something may still not work when the cluster is at rest.
func endsInOutage(p *api.Plan) bool {
	fails := func(o *api.PlanOutcomes) bool { return o.Stops+o.Waits+o.Unknown > 0 }
	s := p.Service
	return p.NoQuorum || (s != nil && (fails(&s.Databases) || fails(&s.Owned) || fails(&s.Pools)))
}
