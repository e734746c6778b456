package agent

import (
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/agent/internal/cgroup"
	"github.com/holdfast-cluster/holdfast/internal/sys/cputime"
	"github.com/holdfast-cluster/holdfast/placement"
)

// loadMemory is the time constant of a container's load, as of the system's shortest load average.
const loadMemory = time.Minute

// container corrects what the machine reports by the limits of the process's control groups.
type container struct {
	groups    *cgroup.Reader
	limitHeap func(bytes int64) int64 // follows the limit of the memory; may be nil

	// What capabilities has last found to be unlimited, telemetry does not read. That takes many files.
	anyMemory, anyProcessors atomic.Bool

	mu   sync.Mutex
	last cgroup.Processors // at the last reading
	at   time.Time
	load float64       // the average since the limit has changed
	over time.Duration // how long that is, up to loadMemory
}

// capabilities returns the cores and the memory that the process may use.
func (c *container) capabilities() placement.Capabilities {
	list := machineCapabilities()
	processors, fewer := c.groups.Processors()
	memory, less := c.groups.Memory()
	c.anyProcessors.Store(!fewer)
	c.anyMemory.Store(!less)
	if less && c.limitHeap != nil {
		c.limitHeap(memory.LimitBytes / 100 * heapPercent)
	}
	for i := range list {
		switch x := &list[i]; {
		case x.Key == placement.CapabilityCores && processors.Cores > 0: // the runtime counts only once
			x.Number = processors.Cores
		case x.Key == placement.CapabilityMemoryBytes && less:
			x.Number = min(x.Number, float64(memory.LimitBytes))
		}
	}
	return list
}

// processorTime returns how much the process has computed, and how many processors it may use. The runtime rounds
// a limit up, to at least two.
func (c *container) processorTime() (used time.Duration, processors float64) {
	processors = float64(runtime.GOMAXPROCS(0))
	if group, _ := c.groups.Processors(); group.Cores > 0 {
		processors = min(processors, group.Cores)
	}
	return cputime.Used(), processors
}

// telemetry returns the load of those cores, and how much of that memory is free.
func (c *container) telemetry() placement.Sample {
	s := machineTelemetry()
	if !c.anyMemory.Load() {
		memory, limited := c.groups.Memory()
		if limited && (s.MemoryFreeBytes < 0 || memory.FreeBytes < s.MemoryFreeBytes) {
			s.MemoryFreeBytes = memory.FreeBytes
		}
	}
	if !c.anyProcessors.Load() {
		if processors, limited := c.groups.Processors(); limited {
			s.Load = c.loadPerCore(processors, time.Now())
		}
	}
	return s
}

// loadPerCore returns how many threads per core run or wait for the quota, on average, or NaN if that
// is not known yet. The machine's load average also counts the threads of other containers.
func (c *container) loadPerCore(p cgroup.Processors, now time.Time) float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	last, passed := c.last, now.Sub(c.at)
	c.last, c.at = p, now
	if p.Group != last.Group || p.Cores != last.Cores || last.Demand < 0 || p.Demand < last.Demand {
		c.load, c.over = 0, 0
	} else if passed > 0 {
		c.over = min(c.over+passed, max(loadMemory, passed))
		load := float64(p.Demand-last.Demand) / float64(passed) / p.Cores
		c.load += (load - c.load) * float64(passed) / float64(c.over)
	}
	if c.over == 0 {
		return math.NaN()
	}
	return c.load
}
