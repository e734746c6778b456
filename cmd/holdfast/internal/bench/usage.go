package bench

import (
	"context"
	"errors"
	"math"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// usage is what the servers of a cluster use together.
type usage struct {
	cpu      float64 // seconds per second
	resident float64 // bytes
	ownCPU   float64 // of this process, which runs the clients
}

// measureUsage reads the metrics of servers, of Holdfast or etcd, before and after a pause.
func measureUsage(ctx context.Context, addresses []string, length time.Duration) (usage, error) {
	web := &http.Client{Transport: new(http.Transport)}
	defer web.CloseIdleConnections()
	read := func() (sum usage) {
		for _, address := range addresses {
			m := scrape(ctx, web, address)
			sum.cpu += m.value("process_cpu_seconds_total")
			sum.resident += m.value("process_resident_memory_bytes")
		}
		sum.ownCPU = ownCPU()
		return sum
	}
	read() // the first time, a server counts all its chains
	began, before := time.Now(), read()
	if err := sleep.For(ctx, length); err != nil {
		return usage{}, err
	}
	seconds, after := time.Since(began).Seconds(), read()
	used := usage{(after.cpu - before.cpu) / seconds, after.resident, (after.ownCPU - before.ownCPU) / seconds}
	if math.IsNaN(used.cpu + used.resident) {
		return usage{}, errors.New("a server has not answered a request for its metrics")
	}
	return used, nil
}

// ownCPU returns the processor time of this process in seconds, or 0 if the system does not report it.
func ownCPU() float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	families, _ := registry.Gather() // what has failed is missing
	for _, f := range families {
		if f.GetName() == "process_cpu_seconds_total" {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return 0
}

// workersCost is the usage of a cluster before it had workers, and with them.
type workersCost struct{ before, with usage }

// figures returns the figures of a cost, in the same order for Holdfast and etcd.
func (c workersCost) figures(workers int) []Figure {
	n := float64(workers)
	return []Figure{
		{Key: "cpu", What: "idle: processor time per second, all servers", Value: c.with.cpu, Unit: Seconds},
		{Key: "cpu_per_worker", What: "  what each worker adds", Value: max(c.with.cpu-c.before.cpu, 0) / n, Unit: Seconds},
		{Key: "resident_bytes", What: "idle: memory, all servers", Value: c.with.resident, Unit: Bytes},
		{Key: "bytes_per_worker", What: "  what each worker adds", Value: max(c.with.resident-c.before.resident, 0) / n, Unit: Bytes},
		{Key: "workers_cpu", What: "idle: processor time per second, all workers", Value: c.with.ownCPU, Unit: Seconds},
	}
}
