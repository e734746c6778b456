package agent

import (
	"fmt"
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
)

// meter creates the metrics for /metrics and registers them.
type meter struct{ registry *prometheus.Registry }

// newMeter returns a meter with its own registry, so that a process can run several
// agents.
func newMeter(version string) (*meter, error) {
	m := &meter{prometheus.NewRegistry()}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: "holdfast", Name: "build_info", Help: "Always 1; the labels say which build this node runs.",
		ConstLabels: prometheus.Labels{"version": version, "goversion": runtime.Version()},
	})
	build.Set(1)
	for _, c := range []prometheus.Collector{
		build, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	} {
		if err := m.registry.Register(c); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	return m, nil
}

// cluster returns the metrics for a node. All names are different, so registering them
// cannot fail.
func (m *meter) cluster() *cluster.Metrics {
	decisions := prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "holdfast", Name: "decisions_total", Help: "Decisions proposed by this node, by cause and verdict.",
	}, []string{"cause", "verdict"})
	probes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "holdfast", Name: "probes_total", Help: "Probes of other nodes, by result.",
	}, []string{"result"})
	m.registry.MustRegister(decisions, probes)
	good, bad := probes.WithLabelValues("ok"), probes.WithLabelValues("failed")
	return &cluster.Metrics{
		Leader:       m.gauge("leader", "1 while this node is the leader, past its barrier."),
		Term:         m.gauge("raft_term", "The raft term."),
		AppliedIndex: m.gauge("applied_index", "The raft index of the local state."),
		Revision:     m.gauge("revision", "The revision of the local state."),
		Chains:       m.gauge("chains", "Chains in the state."),
		Nodes:        m.gauge("nodes", "Nodes in the state."),

		Owned:           m.gauge("owned_chains", "Chains that need an owner."),
		Vacant:          m.gauge("vacant_chains", "Chains that need an owner and have none."),
		VacantSeconds:   m.durations("owner_vacant_seconds", "Time that a chain was without an owner, also before its first one; observed by the leader."),
		HandoverSeconds: m.durations("owner_handover_seconds", "Time from the request for a hand-over to the next owner; observed by the leader."),
		LeasesRenewed:   m.counter("leases_renewed_total", "Leases of owners that this node renewed as the leader."),
		LeasesExpired:   m.counter("leases_expired_total", "Leases of owners that this node let expire as the leader."),

		SessionsRenewed: m.counter("worker_renewals_total", "Leases of workers that this node renewed as the leader."),
		SessionsExpired: m.counter("worker_sessions_expired_total", "Sessions of workers that this node let expire as the leader."),
		ChainsRevoked:   m.counter("worker_chains_revoked_total", "Chains that this node revoked as the leader, because a worker did not yield in time."),
		Brakes:          m.counter("pool_brakes_total", "Times this node engaged the brake of a pool as the leader."),
		WorkerHandOver:  m.workerHandOvers(),
		ScorerFaults:    m.scorerFaults(),

		Calls: m.counter("node_calls_total", "Calls of other nodes that this node answered: probes, reports, renewals of leases and others, but not raft or gossip."),

		StateComparisons:  m.counter("state_comparisons_total", "Comparisons of the servers' states for which this node gave the digest of its own."),
		StateDiffers:      m.gauge("state_differs", "1 while this node's state differs from that of the majority."),
		ReplicasDiffering: m.gauge("replicas_differing", "Servers whose state differs from that of the majority or, if there is none, from each other's."),

		HistoryBytes: m.gauge("history_bytes", "Bytes of this node's history on disk."),
		HistoryBegan: m.gauge("history_began_timestamp_seconds", "The oldest moment that this node's history has, in seconds since 1970; NaN if it is empty."),
		HistoryGaps:  m.gauge("history_gaps", "Gaps in this node's history that other nodes could fill."),

		Load:            m.gauge("node_load", "The run queue per core of this node's machine, smoothed; NaN if unknown."),
		FreeBytes:       m.gauge("node_free_bytes", "Bytes free on this node's content volume above the reserve, smoothed; NaN if unknown."),
		MemoryFreeBytes: m.gauge("node_memory_free_bytes", "Memory available to programs on this node's machine, smoothed; NaN if unknown."),

		Entries:      m.counter("entries_proposed_total", "Log entries proposed by this node."),
		Operations:   m.counter("operations_proposed_total", "Operations in the log entries proposed by this node."),
		ApplySeconds: m.histogram("apply_seconds", "Time to apply a log entry."),

		Heartbeat:         m.gauge("heartbeat_seconds", "The heartbeat timeout of raft on this node: a voter that does not hear from the leader for this time starts an election."),
		WorstWriteSeconds: m.gauge("worst_write_seconds", "The longest synced write of the raft log within the last one to two minutes."),
		WorstLagSeconds:   m.gauge("worst_lag_seconds", "The longest delay of a timer within the last 15 to 30 seconds."),

		HandOvers:            m.counter("hand_overs_total", "Times this node transferred leadership itself."),
		Elections:            m.counter("elections_won_total", "Times this node became leader."),
		PassSeconds:          m.histogram("pass_seconds", "Duration of a scheduler pass."),
		FirstDecisionSeconds: m.gauge("first_decision_seconds", "Time from this node's last election to the end of its first scheduler pass; NaN until then."),
		Decision:             func(cause, verdict string) { decisions.WithLabelValues(cause, verdict).Inc() },
		Probe: func(ok bool) {
			if ok {
				good.Inc()
			} else {
				bad.Inc()
			}
		},
	}
}

// workerHandOvers returns the function that counts a hand-over in a pool.
func (m *meter) workerHandOvers() func(cause string) {
	count := prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "holdfast", Name: "worker_hand_overs_total",
		Help: "Chains that workers were asked to yield while this node was the leader, by cause.",
	}, []string{"cause"})
	m.registry.MustRegister(count)
	for _, cause := range []string{"balance", "leaving", "operator", "chain-gone"} {
		count.WithLabelValues(cause) // a rate needs the zero
	}
	return func(cause string) { count.WithLabelValues(cause).Inc() }
}

// scorerFaults returns the function that counts useless answers of the scorer.
func (m *meter) scorerFaults() func(kind string, n int) {
	count := prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "holdfast", Name: "scorer_faults_total",
		Help: "Useless answers of a Go scorer while this node was the leader, by kind.",
	}, []string{"kind"})
	m.registry.MustRegister(count)
	for _, kind := range scoring.FaultKinds() {
		count.WithLabelValues(kind) // a rate needs the zero
	}
	return func(kind string, n int) { count.WithLabelValues(kind).Add(float64(n)) }
}

func (m *meter) gauge(name, help string) prometheus.Gauge {
	g := prometheus.NewGauge(prometheus.GaugeOpts{Namespace: "holdfast", Name: name, Help: help})
	m.registry.MustRegister(g)
	return g
}

func (m *meter) counter(name, help string) prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{Namespace: "holdfast", Name: name, Help: help})
	m.registry.MustRegister(c)
	return c
}

// histogram returns a histogram for 10 µs to 10 s.
func (m *meter) histogram(name, help string) prometheus.Histogram {
	return m.histogramOf(name, help, prometheus.ExponentialBuckets(10e-6, 4, 11))
}

// durations returns a histogram for 1 ms to a minute.
func (m *meter) durations(name, help string) prometheus.Histogram {
	return m.histogramOf(name, help, prometheus.ExponentialBuckets(1e-3, 2, 17))
}

func (m *meter) histogramOf(name, help string, buckets []float64) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Namespace: "holdfast", Name: name, Help: help, Buckets: buckets})
	m.registry.MustRegister(h)
	return h
}
