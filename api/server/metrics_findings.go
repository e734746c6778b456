package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/placement"
)

// findingsCollector exports the findings of this node's status, and the conditions of all nodes.
type findingsCollector struct {
	findings, conditions *prometheus.Desc
	server               *Server
}

func newFindingsCollector(s *Server) *findingsCollector {
	return &findingsCollector{
		findings:   prometheus.NewDesc("holdfast_findings", "Findings of this node's status. A kind without any has no series.", []string{"kind", "severity"}, nil),
		conditions: prometheus.NewDesc("holdfast_node_condition", "1 for each condition of a node, according to this node's state.", []string{"node", "kind"}, nil),
		server:     s,
	}
}

// Describe implements prometheus.Collector.
func (c *findingsCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.findings
	out <- c.conditions
}

// Collect implements prometheus.Collector.
func (c *findingsCollector) Collect(out chan<- prometheus.Metric) {
	v := c.server.cfg.State.View()
	status := c.server.status(v)
	counts := map[[2]string]float64{}
	for _, f := range status.Findings {
		counts[[2]string{f.Kind, f.Severity}]++
	}
	for labels, n := range counts {
		out <- prometheus.MustNewConstMetric(c.findings, prometheus.GaugeValue, n, labels[:]...)
	}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		has := map[string]float64{}
		if string(id) == status.Node { // so that the metric always exists
			has[string(placement.ConditionFailing)] = 0
		}
		if n.State != placement.NodeLeft {
			for _, condition := range c.server.conditionsOf(n, placement.NodeID(status.Node)) {
				has[condition.Kind] = 1
			}
		}
		for kind, value := range has {
			out <- prometheus.MustNewConstMetric(c.conditions, prometheus.GaugeValue, value, string(id), kind)
		}
		return true
	})
}
