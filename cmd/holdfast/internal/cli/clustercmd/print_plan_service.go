package clustercmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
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
	writeOutcomes(w, "pools", "go on", "STOP, wholly or in part,", &s.Pools, wide)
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

// writePlanPools writes what would happen to the chains of pools.
func writePlanPools(w io.Writer, pools []api.PlanPool, wide bool) {
	for i := range pools {
		p := &pools[i]
		fmt.Fprintf(w, "pool %s\t%d of %s would move; %s in the end\n",
			p.ID, p.Moved, plural.Of(p.Chains, "chain"), plural.Of(p.Workers, "worker"))
		if p.Vacant.Before+p.Vacant.After > 0 {
			fmt.Fprintf(w, "\t%d would have no owner (now %d)\n", p.Vacant.After, p.Vacant.Before)
			writeReasons(w, p.Vacant.First, p.Vacant.After, wide)
		}
		if p.Stuck > 0 {
			fmt.Fprintf(w, "\t%d could not leave their worker\n", p.Stuck)
			writeReasons(w, p.FirstStuck, p.Stuck, wide)
		}
	}
}

// endsInOutage reports whether something may still not work when the cluster is at rest.
func endsInOutage(p *api.Plan) bool {
	fails := func(o *api.PlanOutcomes) bool { return o.Stops+o.Waits+o.Unknown > 0 }
	s := p.Service
	stuck := slices.ContainsFunc(p.Pools, func(p api.PlanPool) bool { return p.Stuck > 0 })
	return p.NoQuorum || stuck || (s != nil && (fails(&s.Databases) || fails(&s.Owned) || fails(&s.Pools)))
}
