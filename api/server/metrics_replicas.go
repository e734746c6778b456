package server

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

// replicationCollector exports what the leader knows about databases. No series is about one chain.
type replicationCollector struct {
	lag, empty, disconnected *prometheus.Desc // by node
	sealing, noWrites        *prometheus.Desc
	server                   *Server
}

func newReplicationCollector(s *Server) *replicationCollector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+" Only the leader has it.", labels, nil)
	}
	return &replicationCollector{
		lag:          desc("holdfast_member_lag_seconds", "The largest lag of a node's connected database members.", "node"),
		empty:        desc("holdfast_members_without_position", "A node's members that have lost data, and are not full again.", "node"),
		disconnected: desc("holdfast_members_disconnected", "A node's members that are not connected to their primary.", "node"),
		sealing:      desc("holdfast_chains_waiting_for_seals", "Databases that lost their primary, and have no new one."),
		noWrites:     desc("holdfast_chains_without_writes", "Databases whose primary confirms no writes."),
		server:       s,
	}
}

// Describe implements prometheus.Collector.
func (c *replicationCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.lag, c.empty, c.disconnected, c.sealing, c.noWrites} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *replicationCollector) Collect(out chan<- prometheus.Metric) {
	s := c.server
	v := s.cfg.State.View()
	self := s.cfg.Leadership.Status()
	if !self.IsLeader {
		return
	}
	survey := s.known(v).Survey(&v.View, s.health.WithAcks(v))
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	gauge(c.sealing, float64(survey.Status.Sealing.Chains))
	gauge(c.noWrites, float64(survey.Status.NoWrites.Chains))
	nodes := map[placement.NodeID]status.NodeSurvey{self.Node: {}} // so that the metrics always exist
	maps.Copy(nodes, survey.Nodes)
	for id, n := range nodes {
		gauge(c.lag, n.Lag.Seconds(), string(id))
		gauge(c.empty, float64(n.Empty), string(id))
		gauge(c.disconnected, float64(n.Disconnected), string(id))
	}
}
