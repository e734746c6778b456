package server

import "github.com/prometheus/client_golang/prometheus"

// resourceCollector exports the named resources of this node. Each node exports only its own, so that
// the number of series does not grow with the square of the nodes.
type resourceCollector struct {
	used, capacity *prometheus.Desc
	cfg            *Config
}

func newResourceCollector(cfg *Config) *resourceCollector {
	return &resourceCollector{
		used:     prometheus.NewDesc("holdfast_node_resource_used", "What the copies on this node take of a named resource, in any phase.", []string{"resource"}, nil),
		capacity: prometheus.NewDesc("holdfast_node_resource_capacity", "This node's capacity of a named resource; 0 if its copies use one that it lacks.", []string{"resource"}, nil),
		cfg:      cfg,
	}
}

// Describe implements prometheus.Collector.
func (c *resourceCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.used
	out <- c.capacity
}

// Collect implements prometheus.Collector.
func (c *resourceCollector) Collect(out chan<- prometheus.Metric) {
	v := c.cfg.State.View()
	n := v.Node(c.cfg.Leadership.Status().Node)
	if n == nil {
		return
	}
	used := v.Used(n.ID)
	for _, r := range n.Resources.Add(used, 1) { // the names in either
		out <- prometheus.MustNewConstMetric(c.used, prometheus.GaugeValue, used.Get(r.Name).Float(), r.Name)
		out <- prometheus.MustNewConstMetric(c.capacity, prometheus.GaugeValue, n.Resources.Get(r.Name).Float(), r.Name)
	}
}
