package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
)

// diskStopTimeout is how long a stopping node waits for a disk that hangs.
const diskStopTimeout = time.Second

// disks checks the volumes of a node, and records how long that takes.
type disks struct {
	path         string                      // of the data directory
	checkContent func() error                // nil = no check
	dir          atomic.Pointer[datadir.Dir] // nil until Run has opened it
	contents     *datadir.Volume
	leases       *datadir.Volume // for writes that confirm leases
	dataTimes    checkTimes
	contentTimes checkTimes
}

func newDisks(cfg Config) *disks {
	return &disks{
		path: cfg.DataDir, checkContent: cfg.CheckContent,
		contents: datadir.NewVolume("the content volume"), leases: datadir.NewVolume("the data directory"),
	}
}

// CheckDisk writes to and reads from the data directory.
func (n *Node) CheckDisk(ctx context.Context) error { return n.disks.checkData(ctx) }

func (d *disks) checkData(ctx context.Context) error {
	dir := d.dir.Load()
	if dir == nil {
		return ErrStopped
	}
	return dir.Volume().Do(ctx, d.dataTimes.timed(dir.Probe))
}

// checkWrite makes a new write to the data directory, which proves that the disk worked after the call began.
func (d *disks) checkWrite(ctx context.Context) error {
	dir := d.dir.Load()
	if dir == nil {
		return ErrStopped
	}
	return d.leases.Do(ctx, d.dataTimes.timed(dir.ProbeLease))
}

// checkAllVolumes checks every volume that the local copies need. A separate content volume has
// its own check, so that it cannot block the data directory's.
func (d *disks) checkAllVolumes(ctx context.Context) error {
	if err := d.checkData(ctx); err != nil || d.checkContent == nil {
		return err
	}
	return d.contents.Do(ctx, d.contentTimes.timed(d.checkContent))
}

// explainCheck rewords the error of this node's health check for an operator. If a volume hangs, the new
// error names the volume.
func (d *disks) explainCheck(err error) error {
	what := strings.TrimSuffix(err.Error(), ": "+context.DeadlineExceeded.Error())
	switch {
	case d.dataTimes.hangs(checkTimeout / 2):
		what = "a write to the data directory " + d.path + " does not end"
	case d.contentTimes.hangs(checkTimeout / 2):
		what = "a write to the content volume does not end"
	case !errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return fmt.Errorf("%s within %v", what, checkTimeout)
}

const (
	checksKept = 3               // so that one or two stalls do not make a disk slow
	hungAfter  = 2 * time.Second // one check that has run this long is enough to make a disk slow
)

// checkTimes records how long the checks of a volume take. The zero value is ready to use.
type checkTimes struct {
	mu      sync.Mutex
	took    [checksKept]time.Duration // oldest first
	ended   time.Time                 // when the last recorded check ended
	running []time.Time               // start times of the checks in progress, oldest first
}

// timed returns a function that runs check and records its duration. Checks that overlap count as one,
// because they may wait for the same stall.
func (c *checkTimes) timed(check func() error) func() error {
	return func() error {
		c.mu.Lock()
		began := time.Now()
		c.running = append(c.running, began)
		c.mu.Unlock()
		err := check()
		c.mu.Lock()
		defer c.mu.Unlock()
		i := slices.Index(c.running, began)
		c.running = slices.Delete(c.running, i, i+1)
		if !began.Before(c.ended) {
			c.ended = time.Now()
			copy(c.took[:], c.took[1:])
			c.took[checksKept-1] = c.ended.Sub(began)
		}
		return err
	}
}

func (c *checkTimes) get() rpc.DiskTimes {
	c.mu.Lock()
	defer c.mu.Unlock()
	times := rpc.DiskTimes{Least: slices.Min(c.took[:]), Most: slices.Max(c.took[:])}
	if len(c.running) > 0 {
		age := time.Since(c.running[0])
		times.Most = max(times.Most, age)
		if age >= hungAfter {
			times.Least = max(times.Least, age)
		}
	}
	return times
}

func (c *checkTimes) least() time.Duration { return c.get().Least }

// hangs reports whether a check has been running for at least d.
func (c *checkTimes) hangs(d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.running) > 0 && time.Since(c.running[0]) >= d
}
