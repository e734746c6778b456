package server

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// metrics counts requests by route. The latency excludes event streams and contents, whose duration
// depends on the client.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	open     *prometheus.GaugeVec
	refused  *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_http_requests_total", Help: "Requests answered, by route, method and status.",
		}, []string{"route", "method", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "holdfast_http_request_seconds", Help: "Time to answer, by route and method.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 16),
		}, []string{"route", "method"}),
		open: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "holdfast_http_open", Help: "Requests, and bytes of bodies, that count towards a limit, by kind and port.",
		}, []string{"kind", "port"}),
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_http_refused_total", Help: "Requests refused because a limit was reached, by kind and port.",
		}, []string{"kind", "port"}),
	}
	if err := errors.Join(reg.Register(m.requests), reg.Register(m.seconds), reg.Register(m.open), reg.Register(m.refused)); err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	return m, nil
}

// begin records the start of a request and returns a function that records its end. Unknown paths
// share one label, so clients cannot create new series.
func (m *metrics) begin(rt *route, method string) func(status int) {
	start := time.Now()
	path := "other"
	if rt != nil {
		path = rt.path
	} else {
		method = "other"
	}
	return func(status int) {
		m.requests.WithLabelValues(path, method, strconv.Itoa(status)).Inc()
		if rt != nil && !rt.long {
			m.seconds.WithLabelValues(path, method).Observe(time.Since(start).Seconds())
		}
	}
}

// stateCollector exports what this node's state has: chains by health and exposure, nodes by state,
// and open moves by cause.
type stateCollector struct {
	chains, nodes, moves *prometheus.Desc
	exposed, crowded     *prometheus.Desc
	server               *Server
	counter              *chainindex.Index
}

func newStateCollector(s *Server) *stateCollector {
	return &stateCollector{
		chains:  prometheus.NewDesc("holdfast_chains_by_health", "Chains by health, according to this node's state.", []string{"health"}, nil),
		nodes:   prometheus.NewDesc("holdfast_nodes_by_state", "Nodes by state, according to this node's state. A node that is away for maintenance counts as maintenance.", []string{"state"}, nil),
		moves:   prometheus.NewDesc("holdfast_open_moves", "Open moves by cause, according to this node's state.", []string{"cause"}, nil),
		exposed: prometheus.NewDesc("holdfast_exposed_chains", "Chains that want several copies and would not survive the loss of one zone, or else of one rack.", []string{"domain"}, nil),
		crowded: prometheus.NewDesc("holdfast_crowded_chains", "Chains that are not exposed, but have more copies in one zone, or else in one rack, than they should.", []string{"domain"}, nil),
		server:  s, counter: &s.health,
	}
}

// Describe implements prometheus.Collector.
func (c *stateCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.chains
	out <- c.nodes
	out <- c.moves
	out <- c.exposed
	out <- c.crowded
}

// Collect implements prometheus.Collector.
func (c *stateCollector) Collect(out chan<- prometheus.Metric) {
	v := c.server.cfg.State.View()
	stale := c.server.staleState(v, "")
	n := c.counter.Counts(v)
	gauges(out, c.chains, map[placement.Health]int{
		placement.HealthUnder: n.Under, placement.HealthOver: n.Over,
		placement.HealthUnavailable: n.Unavailable, placement.HealthUnplaceable: n.Unplaceable, placement.HealthQuarantined: n.Quarantined,
	})
	vouched := func(desc *prometheus.Desc, n int, label string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, confirmed(n, stale), label)
	}
	vouched(c.chains, n.Healthy, string(placement.HealthHealthy))
	nodes := nodesByState(v)
	vouched(c.nodes, nodes[api.NodeAlive], api.NodeAlive)
	delete(nodes, api.NodeAlive)
	gauges(out, c.nodes, nodes)
	gauges(out, c.moves, c.counter.MovesByCause(v))
	for _, k := range c.counter.ExposureCounts(v) {
		desc := c.crowded
		if k.Risk == string(placement.RiskExposed) {
			desc = c.exposed
		}
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(k.Chains), k.Domain)
	}
}

// gauges exports a count for each value of a label.
func gauges[K ~string](out chan<- prometheus.Metric, desc *prometheus.Desc, counts map[K]int) {
	for value, n := range counts {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), string(value))
	}
}

// nodesByState counts the nodes, without those that have left. A node in maintenance that is not
// alive counts as that, so that nobody is alerted.
func nodesByState(v *fsm.View) map[string]int {
	counts := map[string]int{string(placement.Maintenance): 0}
	for _, state := range []placement.NodeState{placement.NodeAlive, placement.NodeSuspect, placement.NodeSick, placement.NodeDead} {
		counts[string(state)] = 0
	}
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		switch {
		case n.State == placement.NodeLeft:
		case n.State != placement.NodeAlive && n.Absent():
			counts[string(placement.Maintenance)]++
		default:
			counts[string(n.State)]++
		}
		return true
	})
	return counts
}
