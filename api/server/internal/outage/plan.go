package outage

import (
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	whyNoLease    = "without a quorum, no lease is renewed"
	whyIncomplete = "it does not work yet when the forecast stops"
)

// Plan is a forecast, and what it began with.
type Plan struct {
	*whatif.Forecast
	Present  *placement.View
	Known    status.Known
	Loss     Loss
	NoQuorum bool

	pools poolForecasts
}

// Service returns the outcomes of all databases, owned chains and pools. The caller adds the voters.
// [Plan.PlayPools] comes first.
func (p *Plan) Service() *api.PlanService {
	none := api.PlanOutcomes{First: []api.PlanOutcome{}}
	out := &api.PlanService{Databases: none, Owned: none, Pools: none, Assumed: []string{}}
	if p.Present.NodesOwn() {
		p.Present.Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
			if o.Pool == "" {
				p.addChain(out, p.Present.Chain(id))
			}
			return true
		})
	}
	eachPool(p.Present, func(pool *placement.Pool) {
		outcome, why := p.pool(pool)
		add(&out.Pools, string(pool.ID), outcome, why)
	})
	if out.Databases.Total > 0 && p.Known.Standings == nil && !p.NoQuorum {
		out.Assumed = append(out.Assumed, "no replica lags or has lost its data; only the leader knows that")
	}
	if out.Pools.Total > out.Pools.Stops && len(p.Loss.Nodes) > 0 {
		out.Assumed = append(out.Assumed, "workers know a remaining server, and run on other machines "+
			"unless their zone, labels, name or address say otherwise")
	}
	return out
}

// addChain adds a chain that nodes own. c is nil if it was deleted.
func (p *Plan) addChain(to *api.PlanService, c *placement.Chain) {
	if db := p.Known.Of(p.Present, c); db != nil {
		outcome, why := p.database(db)
		add(&to.Databases, string(c.ID), outcome, why)
	} else if c != nil && c.Spec.Owned {
		outcome, why := p.owned(c)
		add(&to.Owned, string(c.ID), outcome, why)
	}
}

func add(to *api.PlanOutcomes, id, outcome, why string) {
	to.Total++
	var count *int
	switch outcome {
	case api.ServiceStops:
		count = &to.Stops
	case api.ServiceWaits:
		count = &to.Waits
	case api.ServiceUnknown:
		count = &to.Unknown
	case api.ServiceRepair:
		count = &to.Repair
	case api.ServiceFailover:
		count = &to.Failover
	default:
		return
	}
	*count++
	if *count <= whatif.ChainsListed {
		to.First = append(to.First, api.PlanOutcome{ID: id, Outcome: outcome, Why: why})
	}
}
