package agent

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

// heapPercent is how much of a container's memory Go may use before it collects garbage more often. The rest
// is for the program's code and the pages of the log.
const heapPercent = 80

// goMemoryLimit returns the limit that GOMEMLIMIT has set, or 0.
func goMemoryLimit() int64 {
	if limit := debug.SetMemoryLimit(-1); os.Getenv("GOMEMLIMIT") != "" && limit < math.MaxInt64 {
		return limit
	}
	return 0
}

// addMemoryLimit adds to the capabilities of a node what its process may use, unless memory_bytes says that
// already. measured is the memory of the machine or container, and limit that of GOMEMLIMIT or 0.
func addMemoryLimit(capabilities map[string]any, measured float64, limit int64) {
	if limit > 0 && (measured == 0 || float64(limit) < measured) {
		measured = float64(limit)
	}
	_, given := capabilities[placement.CapabilityMemoryLimitBytes]
	if !given && measured > 0 && capabilities[placement.CapabilityMemoryBytes] != measured && len(capabilities) < placement.CapabilitiesMax {
		capabilities[placement.CapabilityMemoryLimitBytes] = measured
	}
}

// requestLimits returns the limits of the API for a node with these capabilities.
func requestLimits(capabilities placement.Capabilities) server.Limits {
	l := server.LimitsFor(connsAllowed())
	l.Workers += workersAllowed()
	if memory := capabilities.MemoryBytes(); memory > 0 {
		l.BodyBytes = min(max(memory/limits.BodiesShare, 2*api.BatchBodyBytesMax), limits.BodiesBytes)
	}
	return l
}
