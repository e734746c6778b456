package runner

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// Times of the wait for an idle processor.
const (
	busyEvery = 20 * time.Millisecond
	busyMax   = 3 * time.Second // on a machine that other programs keep busy, starts must go on
)

// awaitIdleProcessor returns when one is idle, or ctx ends. A server needs most of its processor time before it
// listens. If all started at once, none would listen in time, and no renewal would get through.
func (s *service) awaitIdleProcessor(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.busyMax)
	defer cancel()
	for s.busy() {
		if sleep.For(ctx, busyEvery) != nil {
			return
		}
	}
}

// processorsBusy reports whether each processor has a thread to run, besides the caller's.
func processorsBusy() bool {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return false
	}
	var average float64
	var runnable int
	_, err = fmt.Sscanf(string(text), "%f %f %f %d/", &average, &average, &average, &runnable)
	return err == nil && runnable > runtime.NumCPU()
}
