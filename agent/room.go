package agent

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Each announcement is a log entry, and the size of some volumes changes all the time. So a change of
// less than resizeShare waits for longer.
const (
	measureEvery    = 2 * time.Second
	resizeGap       = 10 * time.Second
	resizeGapSlight = 10 * time.Minute
	resizeShare     = 0.01
)

// room is what the node announces about the size of its machine.
type room struct {
	capacityBytes int64
	capabilities  placement.Capabilities
}

// measureRoom measures the machine and the content volume. Configured values take precedence.
func (a *Agent) measureRoom() (room, error) {
	c := a.cfg
	r, measured := room{capacityBytes: c.CapacityBytes}, c.Testing.Capabilities().Map()
	if c.filestore() {
		if c.Testing.WrapRunner == nil {
			measured[placement.CapabilityEmptyCopies] = "ready"
		}
		_, total, err := c.Testing.Volume()
		switch {
		case err == nil:
			measured[placement.CapabilityDiskBytes] = float64(total)
			r.capacityBytes = cmp.Or(c.CapacityBytes, max(total-cmp.Or(c.DiskReserve, a.defaultReserve(total)), 1))
		case c.CapacityBytes == 0:
			return r, fmt.Errorf("measure the content volume: %w; set a capacity", err)
		}
	}
	if c.Own != nil || a.desk != nil {
		measured[placement.CapabilityOwner] = "yes"
	}
	memory, _ := measured[placement.CapabilityMemoryBytes].(float64)
	maps.Copy(measured, c.Capabilities)
	if c.hasAdapter() {
		measured[placement.CapabilityAdapter], measured[placement.CapabilityOwner] = "yes", "yes"
	}
	addMemoryLimit(measured, memory, goMemoryLimit())
	var err error
	if r.capabilities, err = placement.CapabilitiesOf(measured); err != nil {
		return r, invalid("capability", "%w", err)
	}
	return r, nil
}

// defaultReserve returns the default of Config.DiskReserve for a content volume of that size.
func (a *Agent) defaultReserve(totalBytes int64) int64 {
	return max(filestore.DefaultReserve(totalBytes), a.dataBytes())
}

// dataBytes returns how much of the content volume the log, the snapshots and the history may take.
func (a *Agent) dataBytes() int64 {
	if !a.sharesVolume {
		return 0
	}
	if node := a.Node(); node != nil {
		return node.DataBytes()
	}
	return a.earlyDataBytes
}

// sharesVolume reports whether the content is on the volume of the data directory.
func (c Config) sharesVolume() bool {
	data, err := os.Stat(nearestExisting(c.DataDir))
	content, contentErr := os.Stat(c.volumeDir())
	return c.filestore() && (err != nil || contentErr != nil || sameVolume(data, content))
}

// change returns by which share two rooms differ at most: 0 if they are equal, 1 if they are unlike.
func (r room) change(to room) float64 {
	share := func(x, y float64) float64 {
		if x == y {
			return 0
		}
		return math.Abs(x-y) / max(math.Abs(x), math.Abs(y))
	}
	most := share(float64(r.capacityBytes), float64(to.capacityBytes))
	if !slices.EqualFunc(r.capabilities, to.capabilities, func(x, y placement.Capability) bool {
		most = max(most, share(x.Number, y.Number))
		return x.Key == y.Key && x.Text == y.Text
	}) {
		return 1
	}
	return most
}

// startMeasuring runs followRoom. The returned function stops it.
func (r *running) startMeasuring() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.followRoom(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// followRoom measures the machine until ctx ends, and lets the node announce what has changed.
func (r *running) followRoom(ctx context.Context) {
	a, announced, warned := r.agent, r.room, false
	var last time.Time
	for ok := true; ok; ok = wait.Sleep(ctx, measureEvery) {
		if need := a.dataBytes(); !warned && a.cfg.DiskReserve != 0 && a.cfg.DiskReserve < need {
			warned = true
			a.log.Warn("the disk reserve does not cover the log, the snapshots and the history, which share the volume with the content; "+
				"the node stops if that is full: raise --disk-reserve, lower --history-size, or put --content-dir on another volume",
				"reserve_bytes", a.cfg.DiskReserve, "needed_bytes", need)
		}
		if a.cfg.filestore() {
			_, _, _ = a.store.Space() // tells the holder loop if space has run out or come back
		}
		now, err := a.measureRoom()
		change, age := announced.change(now), time.Since(last)
		if err != nil || change == 0 || age < resizeGap || change < resizeShare && age < resizeGapSlight {
			continue // the disk check reports a volume that fails
		}
		last = time.Now()
		if err := r.node.Resize(now.capacityBytes, now.capabilities); err != nil {
			a.log.Warn("cannot announce the new size of the machine", "error", err)
			continue
		}
		a.log.Info("the size of the machine has changed", "capacity_bytes", now.capacityBytes, "was", announced.capacityBytes, "capabilities", now.capabilities.Map())
		announced = now
	}
}
