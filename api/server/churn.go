package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
)

// lastHour returns the moves of the last hour, or nil if the cluster does not count them yet.
func (s *Server) lastHour(v *fsm.View) *api.Churn {
	churn, ok := v.Churn(s.now(v))
	if !ok {
		return nil
	}
	return &api.Churn{Moves: churn.Moves, Bytes: churn.Bytes}
}

// rebalancing returns what the rebalancer has done in the last hour.
func (s *Server) rebalancing(v *fsm.View) findings.Rebalancing {
	churn, _ := v.Churn(s.now(v))
	return findings.Rebalancing{
		Opened:   churn.Balance,
		Repeated: churn.Repeated,
		Example:  string(churn.Example),
		Measured: v.Loads.Chains != nil && v.Loads.Chains.Len() > 0,
	}
}

// churnCollector exports the moves of the last hour. It has no series while they are not counted.
type churnCollector struct {
	moves, bytes *prometheus.Desc
	server       *Server
}

func newChurnCollector(s *Server) *churnCollector {
	return &churnCollector{
		moves: prometheus.NewDesc("holdfast_last_hour_moves",
			"Moves completed in the last hour, without repairs and hand-overs.", nil, nil),
		bytes: prometheus.NewDesc("holdfast_last_hour_moved_bytes",
			"Size of the copies that the moves of the last hour have made.", nil, nil),
		server: s,
	}
}

// Describe implements prometheus.Collector.
func (c *churnCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.moves
	out <- c.bytes
}

// Collect implements prometheus.Collector.
func (c *churnCollector) Collect(out chan<- prometheus.Metric) {
	churn := c.server.lastHour(c.server.cfg.State.View())
	if churn == nil {
		return
	}
	out <- prometheus.MustNewConstMetric(c.moves, prometheus.GaugeValue, float64(churn.Moves))
	out <- prometheus.MustNewConstMetric(c.bytes, prometheus.GaugeValue, float64(churn.Bytes))
}
