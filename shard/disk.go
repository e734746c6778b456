package shard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Between a sound volume and one that hangs lies a wide gap. When all disks become slow together, the replicas have
// therefore ceased to be sound long before their primary looks for one that could take over.
const (
	probeEvery = 2 * time.Second
	slowAfter  = 2 * time.Second
	hangsAfter = 10 * time.Second
	soundAfter = 10 * time.Second // without a slow or failed probe
)

// disk judges the volume of a [Set] by writing to it. The errors and delays of a store would not do, because a
// request can cause them, and would then take one primary after another out of service.
type disk struct {
	write  func() error
	probes sync.WaitGroup

	mu       sync.Mutex
	began    time.Time // of the last probe
	running  bool
	err      error     // of the last probe that has ended
	troubled time.Time // when a slow or failed probe last ended
}

// check returns an error if the volume takes no writes. It starts a probe if one is due, but does not wait for it.
func (d *disk) check() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.running && time.Since(d.began) >= probeEvery {
		d.began = time.Now()
		d.running = true
		d.probes.Go(d.probe)
	}
	if d.running && time.Since(d.began) >= hangsAfter {
		return fmt.Errorf("its volume hangs: a small write has taken over %v", hangsAfter)
	}
	if d.err != nil {
		return fmt.Errorf("its volume takes no writes: %w", d.err)
	}
	return nil
}

// sound reports whether the volume has lately taken all writes promptly.
func (d *disk) sound() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	slow := d.running && time.Since(d.began) >= slowAfter
	return !slow && time.Since(d.troubled) >= soundAfter
}

func (d *disk) probe() {
	err := d.write()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running = false
	if err != nil || time.Since(d.began) >= slowAfter {
		d.troubled = time.Now()
	}
	d.err = err
	if isShortage(err) {
		d.err = nil
	}
}

// isShortage reports whether err is no fault of the disk. A full volume is handled by the free bytes that each copy
// reports, and too many clients would exhaust the next primary as well.
func isShortage(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	shortages := []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}
	return slices.Contains(shortages, errno)
}

// writeProbe writes one byte through to the disk of a directory.
func writeProbe(dir string) error {
	f, err := os.Create(filepath.Join(dir, probeFile))
	if err != nil {
		return err
	}
	defer f.Close()
	os.Remove(f.Name()) // at once, so that a backup of dir hardly ever meets a file that vanishes
	if _, err := f.Write([]byte{0}); err != nil {
		return err
	}
	return f.Sync()
}
