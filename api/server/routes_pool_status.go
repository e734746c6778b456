package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// What this file tells of a pool takes no time in proportion to its workers or chains.

// poolsListed is how many pools the status lists.
const poolsListed = 100

// countPools adds up all pools. It returns nil if there is none.
func (s *Server) countPools(v *fsm.View) *api.PoolCounts {
	if v.Pools == nil || v.Pools.Len() == 0 {
		return nil
	}
	out := &api.PoolCounts{Total: v.Pools.Len(), Held: v.PoolsHeld}
	ascendPools(v, "", func(p *placement.Pool) bool {
		pool := s.renderPool(v, p)
		out.Workers, out.Chains, out.Vacant = out.Workers+pool.Workers, out.Chains+pool.Chains, out.Vacant+pool.Vacant
		if len(out.List) < poolsListed {
			out.List = append(out.List, pool)
		}
		return true
	})
	return out
}

// poolCollector exports the pools. No series is about a worker: they are many, and come and go.
type poolCollector struct {
	workers, chains, vacant, brake *prometheus.Desc
	server                         *Server
}

func newPoolCollector(s *Server) *poolCollector {
	desc := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, []string{"pool"}, nil) }
	return &poolCollector{
		workers: desc("holdfast_pool_workers", "Workers of a pool, according to this node's state."),
		chains:  desc("holdfast_pool_chains", "Chains of a pool, according to this node's state."),
		vacant:  desc("holdfast_pool_vacant_chains", "Chains of a pool that have no owner. They are not among holdfast_vacant_chains."),
		brake:   desc("holdfast_pool_brake", "1 while the brake of a pool is engaged, because many of its workers have fallen silent."),
		server:  s,
	}
}

// Describe implements prometheus.Collector.
func (c *poolCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.workers
	out <- c.chains
	out <- c.vacant
	out <- c.brake
}

// Collect implements prometheus.Collector.
func (c *poolCollector) Collect(out chan<- prometheus.Metric) {
	v := c.server.cfg.State.View()
	ascendPools(v, "", func(p *placement.Pool) bool {
		pool, engaged := c.server.renderPool(v, p), 0
		if pool.Brake != nil {
			engaged = 1
		}
		for desc, value := range map[*prometheus.Desc]float64{
			c.workers: confirmed(pool.Workers, pool.Stale), c.vacant: confirmed(pool.Vacant, pool.Stale),
			c.chains: float64(pool.Chains), c.brake: float64(engaged),
		} {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, pool.ID)
		}
		return true
	})
}
