package outage

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// PlayPools forecasts the pools after a change.
type PlayPools func(whatif.PoolChange) (*whatif.PoolForecast, error)

// poolForecasts are the ways in which a plan may end. All are nil without a quorum, or without pools.
type poolForecasts struct {
	likely *whatif.PoolForecast
	worst  *whatif.PoolForecast // the workers that may be lost are, too
	best   *whatif.PoolForecast // those that are not ready become so
}

// PlayPools makes the forecasts for the pools. It needs no [Plan.Forecast] yet.
func (p *Plan) PlayPools(play PlayPools) (err error) {
	if p.NoQuorum || p.Present.Pools == nil {
		return nil
	}
	lost, doubtful := p.Loss.sessions(p.Present)
	likely, err := play(whatif.PoolChange{Lose: lost})
	if err != nil {
		return err
	}
	p.pools = poolForecasts{likely, likely, likely}
	if len(doubtful) > 0 {
		p.pools.worst, err = play(whatif.PoolChange{Lose: slices.Concat(lost, doubtful)})
	}
	if ready := recoveries(likely.After); len(ready) > 0 && err == nil {
		p.pools.best, err = play(whatif.PoolChange{Lose: lost, Ops: ready})
	}
	return err
}

// recoveries returns the operations that make the workers ready, in the pools that lack some.
func recoveries(v *placement.View) (ops []fsm.Body) {
	eachPool(v, func(p *placement.Pool) {
		if v.VacantIn(p.ID).Len() == 0 && whyNoNewChain(v, p.ID) == "" {
			return
		}
		v.MembersOf(p.ID).Workers.Ascend(0, func(id placement.Incarnation, _ struct{}) bool {
			if v.Worker(id).Condition(placement.WorkerNotReady) != nil {
				ops = append(ops, &fsm.SetWorkerCondition{Session: id, Kind: placement.WorkerNotReady})
			}
			return true
		})
	})
	return ops
}

// pool returns whether all chains of a pool would have an owner.
func (p *Plan) pool(pool *placement.Pool) (outcome, why string) {
	w := p.Loss.workers(p.Present, pool)
	switch {
	case w.all == 0:
		return api.ServiceStops, "it has no worker even now"
	case len(w.lost) == w.all:
		return api.ServiceStops, "it would have no worker left"
	case p.NoQuorum && pool.OnSilence == placement.SilenceStop:
		return api.ServiceStops, whyNoLease
	case p.NoQuorum && len(w.lost) > 0:
		return api.ServiceStops, "the remaining workers go on, but without a quorum none takes over from the lost"
	case p.NoQuorum && len(w.doubtful) > 0:
		return api.ServiceUnknown, "without a quorum no lost worker is replaced, and " + w.doubt
	case p.NoQuorum:
		return "", ""
	}
	f := p.pools
	lack := lackOf(f.likely, pool.ID)
	switch {
	case f.likely.Stopped || f.worst.Stopped || f.best.Stopped:
		return api.ServiceUnknown, "the forecast stopped before the pools were at rest; give it more time"
	case lack != "" && lackOf(f.best, pool.ID) != "":
		return api.ServiceStops, lack
	case lack != "":
		return api.ServiceWaits, lack
	case w.atRisk() == w.all:
		return api.ServiceUnknown, "none of its workers is known to be elsewhere: " + w.doubt
	case lackOf(f.worst, pool.ID) != "":
		return api.ServiceUnknown, fmt.Sprintf("%s; if it is lost, too, %s", w.doubt, lackOf(f.worst, pool.ID))
	}
	for _, c := range p.Present.Blamed(pool) { // in a forecast, it crashes no more workers
		if p.Present.Owner(c.ID).Vacant() {
			return api.ServiceWaits, fmt.Sprintf("chain %s is quarantined: %s", c.ID, c.Quarantine.Error)
		}
	}
	brake := brakeOf(f.worst, pool.ID)
	switch {
	case len(w.doubtful) > 0:
		return api.ServiceFailover, fmt.Sprintf("it may lose %d of its %d workers: %s%s", w.atRisk(), w.all, w.doubt, brake)
	case len(w.lost) > 0:
		return api.ServiceFailover, fmt.Sprintf("it loses %d of its %d workers%s", len(w.lost), w.all, brake)
	}
	return "", ""
}

// lackOf returns which chains of a pool would get no owner, and why, or "".
func lackOf(f *whatif.PoolForecast, pool placement.PoolID) string {
	if f.After.VacantIn(pool).Len() > 0 {
		return vacancies(f, pool)
	}
	if why := whyNoNewChain(f.After, pool); why != "" {
		return "a new key would get no owner: " + why
	}
	return ""
}

// vacancies counts the chains of a pool that end without an owner, and gives the reason for the first.
func vacancies(f *whatif.PoolForecast, pool placement.PoolID) string {
	vacant := f.After.VacantIn(pool)
	first := firstVacant(f, pool, 1)[0]
	return fmt.Sprintf("%d of its %s would have no owner, such as %s: %s",
		vacant.Len(), plural.Of(f.After.MembersOf(pool).Chains.Len(), "chain"), first.Chain, first.Why)
}

func firstVacant(f *whatif.PoolForecast, pool placement.PoolID, most int) []api.PlanChain {
	first := []api.PlanChain{}
	f.After.VacantIn(pool).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		first = append(first, api.PlanChain{Chain: string(id), Why: f.Why(id)})
		return len(first) < most
	})
	return first
}

// whyNoNewChain returns why no worker could own the chain of a new key, or "".
func whyNoNewChain(v *placement.View, pool placement.PoolID) string {
	p := v.Pool(pool)
	if !p.OnDemand {
		return ""
	}
	if why := p.WhyStarting(v.MembersOf(pool).Workers.Len()); why != "" {
		return why
	}
	spec := placement.Spec{Pool: pool}
	p.Policy().Fill(&spec)
	return v.WhyNoWorker(&placement.Chain{Spec: &spec})
}

// brakeOf returns a clause about the chains of a pool that would wait for its brake, or "".
func brakeOf(f *whatif.PoolForecast, pool placement.PoolID) string {
	if f.Braked[pool] == 0 {
		return ""
	}
	return fmt.Sprintf("; the brake then leaves %s unserved for a minute", plural.Of(f.Braked[pool], "chain"))
}

// Pools returns what happens to the chains of the pools. It leaves out those in which nothing does, and
// all if the forecast did not reach its end.
func (p *Plan) Pools() (pools []api.PlanPool) {
	f := p.pools.likely
	if f == nil || f.Stopped {
		return nil
	}
	eachPool(p.Present, func(pool *placement.Pool) {
		members := f.After.MembersOf(pool.ID)
		stuck, why := f.Stuck(pool.ID)
		out := api.PlanPool{
			ID: string(pool.ID), Workers: members.Workers.Len(), Chains: members.Chains.Len(),
			Braked: f.Braked[pool.ID], Stuck: stuck.Count, FirstStuck: []api.PlanChain{},
			Vacant: api.PlanChains{
				Before: p.Present.VacantIn(pool.ID).Len(), After: f.After.VacantIn(pool.ID).Len(),
				First: firstVacant(f, pool.ID, whatif.ChainsListed),
			},
		}
		for i, c := range stuck.First {
			out.FirstStuck = append(out.FirstStuck, api.PlanChain{Chain: string(c.ID), Why: why[i]})
		}
		members.Chains.Ascend("", func(id placement.ChainID, _ struct{}) bool {
			was, is := p.Present.Owner(id), f.After.Owner(id)
			if !was.Vacant() && !is.Vacant() && was.Node != is.Node {
				out.Moved++
			}
			return true
		})
		if out.Moved+out.Braked+out.Stuck+out.Vacant.Before+out.Vacant.After > 0 {
			pools = append(pools, out)
		}
	})
	return pools
}
