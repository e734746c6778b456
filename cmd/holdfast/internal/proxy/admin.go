package proxy

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
)

// metrics counts requests.
type metrics struct {
	open    prometheus.Gauge
	all     *prometheus.CounterVec
	own     *prometheus.CounterVec
	seconds prometheus.Histogram
}

func newMetrics() metrics {
	return metrics{
		open: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "holdfast_proxy_requests_open", Help: "Requests, streams and websockets that are under way.",
		}),
		all: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_proxy_requests_total", Help: "Requests that have ended, by status.",
		}, []string{"code"}),
		own: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holdfast_proxy_failures_total", Help: "Requests that the proxy has answered itself, by status.",
		}, []string{"code"}),
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "holdfast_proxy_request_seconds", Help: "Duration of requests, with the wait for an owner.",
		}),
	}
}

// count counts a request until ended is called.
func (m *metrics) count(w http.ResponseWriter) (ended func()) {
	began := time.Now()
	m.open.Inc()
	return func() {
		m.open.Dec()
		m.all.WithLabelValues(strconv.Itoa(relay.Status(w))).Inc()
		m.seconds.Observe(time.Since(began).Seconds())
	}
}

func (m *metrics) noteOwn(status int) { m.own.WithLabelValues(strconv.Itoa(status)).Inc() }

// Admin serves /readyz, /livez and /metrics. An outage of the servers fails neither probe, because the proxy
// goes on with the owners that it knows. Their refusal fails /readyz.
func (p *Proxy) Admin() http.Handler {
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		p.metrics.open, p.metrics.all, p.metrics.own, p.metrics.seconds,
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		gauge("holdfast_proxy_memory_bytes", "What requests and their kept bodies use of --memory.",
			func() float64 { return float64(p.waiting.used.Load() + p.bodies.used.Load() + p.reserve.used.Load()) }),
		gauge("holdfast_proxy_owners_age_seconds", "For how long owners may have changed unnoticed.",
			func() float64 { return p.owners.Age().Seconds() }),
	)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "live") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if p.stopping.Err() != nil {
			http.Error(w, "not ready: it is stopping", http.StatusServiceUnavailable)
			return
		}
		if err := p.servers.Refused(); err != nil {
			http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, "ready: it knows the owners as of %v ago\n", p.owners.Age().Round(time.Second))
	})
	return mux
}
