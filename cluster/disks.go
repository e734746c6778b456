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

// diskChecker checks the volumes of a node, and records how long that takes.
type diskChecker struct {
	dataPath          string                      // the path of the data directory
	checkContent      func() error                // nil = no check
	dir               atomic.Pointer[datadir.Dir] // nil until Run has opened it
	contentVolume     *datadir.Volume
	leaseVolume       *datadir.Volume // for writes that confirm leases
	dataCheckTimes    diskCheckTimes
	contentCheckTimes diskCheckTimes
}

func newDiskChecker(cfg Config) *diskChecker {
	return &diskChecker{
		dataPath: cfg.DataDir, checkContent: cfg.CheckContent,
		contentVolume: datadir.NewVolume("the content volume"), leaseVolume: datadir.NewVolume("the data directory"),
	}
}

// CheckDisk writes to and reads from the data directory.
func (n *Node) CheckDisk(ctx context.Context) error { return n.disks.checkDataDir(ctx) }

func (d *diskChecker) checkDataDir(ctx context.Context) error {
	dir := d.dir.Load()
	if dir == nil {
		return ErrStopped
	}
	return dir.Volume().Do(ctx, d.dataCheckTimes.withTiming(dir.Probe))
}

// checkWrite makes a new write to the data directory, which proves that the disk worked after the call began.
func (d *diskChecker) checkWrite(ctx context.Context) error {
	dir := d.dir.Load()
	if dir == nil {
		return ErrStopped
	}
	return d.leaseVolume.Do(ctx, d.dataCheckTimes.withTiming(dir.ProbeLease))
}

// checkAllVolumes checks every volume that the local copies need. A separate content volume has
// its own check, so that it cannot block the data directory's.
func (d *diskChecker) checkAllVolumes(ctx context.Context) error {
	if err := d.checkDataDir(ctx); err != nil || d.checkContent == nil {
		return err
	}
	return d.contentVolume.Do(ctx, d.contentCheckTimes.withTiming(d.checkContent))
}

// explainCheckError rewords the error of this node's health check for an operator. If a volume hangs, the new
// error names the volume.
func (d *diskChecker) explainCheckError(err error) error {
	what := strings.TrimSuffix(err.Error(), ": "+context.DeadlineExceeded.Error())
	switch {
	case d.dataCheckTimes.hasHungFor(healthCheckTimeout / 2):
		what = "a write to the data directory " + d.dataPath + " does not end"
	case d.contentCheckTimes.hasHungFor(healthCheckTimeout / 2):
		what = "a write to the content volume does not end"
	case !errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return fmt.Errorf("%s within %v", what, healthCheckTimeout)
}

const (
	diskChecksKept = 3               // enough that one or two stalls do not mark a disk as slow
	diskHungAfter  = 2 * time.Second // a single check that runs this long marks the disk as slow
)

// diskCheckTimes records how long the checks of a volume take. The zero value is ready to use.
type diskCheckTimes struct {
	mu           sync.Mutex
	durations    [diskChecksKept]time.Duration // oldest first
	lastEndedAt  time.Time                     // when the last recorded check ended
	runningSince []time.Time                   // start times of the checks in progress, oldest first
}

// withTiming returns a function that runs check and records its duration. Checks that overlap count as one,
// because they may wait for the same stall.
func (c *diskCheckTimes) withTiming(check func() error) func() error {
	return func() error {
		c.mu.Lock()
		began := time.Now()
		c.runningSince = append(c.runningSince, began)
		c.mu.Unlock()
		err := check()
		c.mu.Lock()
		defer c.mu.Unlock()
		i := slices.Index(c.runningSince, began)
		c.runningSince = slices.Delete(c.runningSince, i, i+1)
		if !began.Before(c.lastEndedAt) {
			c.lastEndedAt = time.Now()
			copy(c.durations[:], c.durations[1:])
			c.durations[diskChecksKept-1] = c.lastEndedAt.Sub(began)
		}
		return err
	}
}

func (c *diskCheckTimes) durationRange() rpc.DiskTimes {
	c.mu.Lock()
	defer c.mu.Unlock()
	times := rpc.DiskTimes{Least: slices.Min(c.durations[:]), Most: slices.Max(c.durations[:])}
	if len(c.runningSince) > 0 {
		age := time.Since(c.runningSince[0])
		times.Most = max(times.Most, age)
		if age >= diskHungAfter {
			times.Least = max(times.Least, age)
		}
	}
	return times
}

func (c *diskCheckTimes) minDuration() time.Duration { return c.durationRange().Least }

// hasHungFor reports whether a check has been running for at least d.
func (c *diskCheckTimes) hasHungFor(d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.runningSince) > 0 && time.Since(c.runningSince[0]) >= d
}
