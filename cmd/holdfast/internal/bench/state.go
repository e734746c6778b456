package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits for one million chains, in seconds.
const (
	restoreLimit = 5.0
	stallLimit   = 0.005
)

// Stalls are measured with 5,000 operations per second, which leaves the machine mostly idle.
const (
	stallBatch = 100
	stallPace  = 20 * time.Millisecond
	spinLength = time.Millisecond
)

// State measures the replicated state: its memory, the time to write and to restore a snapshot,
// and the longest Apply while a snapshot is written.
func State(ctx context.Context, cfg Config) (*Report, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	dir, remove, err := cfg.directory()
	if err != nil {
		return nil, err
	}
	defer remove()
	before, started := liveHeap(), time.Now()
	w, err := newWorld(ctx, cfg)
	if err != nil {
		return nil, err
	}
	built, heap := time.Since(started), heapSince(before)
	r := new(Report)
	r.add(
		Figure{Key: "chains", What: "chains", Value: float64(cfg.Chains)},
		Figure{Key: "nodes", What: "nodes", Value: float64(cfg.Nodes)},
		Figure{Key: "build_seconds", What: "building the state", Value: built.Seconds(), Unit: Seconds},
		Figure{Key: "heap_bytes", What: "heap of the state", Value: heap, Unit: Bytes, Goal: AtMost, Limit: residentLimit},
		Figure{Key: "heap_bytes_per_chain", What: "the same per chain", Value: heap / float64(cfg.Chains), Unit: Bytes},
		Figure{Key: "rss_bytes", What: "resident memory of the process", Value: float64(resident()), Unit: Bytes, Goal: AtMost, Limit: residentLimit},
	)
	path := filepath.Join(dir, "snapshot")
	if err := w.measureSnapshots(ctx, cfg, path, r); err != nil {
		return nil, fmt.Errorf("write snapshots: %w", err)
	}
	if err := measureRestore(cfg, path, r); err != nil { // w is garbage by now
		return nil, fmt.Errorf("restore the snapshot: %w", err)
	}
	r.note("Each chain has %d copies. Each entry changes the specs of %d chains. The calculation takes %v and allocates nothing: "+
		"any longer time is caused by the machine, and also affects Apply.", copies, stallBatch, spinLength)
	return r, ctx.Err()
}

func heapSince(before uint64) float64 { return max(0, float64(liveHeap())-float64(before)) }

// measureSnapshots applies entries while it writes the state to path again and again, and then as many
// entries without that.
func (w *world) measureSnapshots(ctx context.Context, cfg Config, path string, r *Report) error {
	cfg.progress("writing snapshots while entries are applied")
	writing, stop := context.WithTimeout(ctx, cfg.Length)
	defer stop()
	view, began := w.Machine.View(), time.Now()
	var size int64
	var writes []float64
	var written atomic.Bool
	ended := make(chan error)
	go func() {
		var err error
		for err == nil && (len(writes) == 0 || writing.Err() == nil) {
			started := time.Now()
			size, err = writeSnapshot(view, path)
			writes = append(writes, time.Since(started).Seconds())
		}
		written.Store(true)
		ended <- err
	}()
	during, spins, err := w.timeEntries(ctx, func(int) bool { return !written.Load() })
	stop()
	if err := errors.Join(err, <-ended); err != nil {
		return err
	}
	pause := longestPause(began)
	cfg.progress("applying entries without a snapshot")
	alone, _, err := w.timeEntries(ctx, func(done int) bool { return done < len(during) })
	if err != nil {
		return err
	}
	stall := slices.Max(during)
	beside := func(key, what string, value float64) Figure {
		return Figure{Key: key, What: what, Value: value, Unit: Seconds, Limit: stall, Against: "longest Apply"}
	}
	r.add(
		Figure{Key: "snapshot_seconds", What: "writing a snapshot, median", Value: median(writes), Unit: Seconds},
		Figure{Key: "snapshot_bytes", What: "its size", Value: float64(size), Unit: Bytes},
		Figure{Key: "stall_entries", What: "entries applied meanwhile", Value: float64(len(during))},
		Figure{Key: "stall_seconds", What: "longest Apply meanwhile", Value: stall, Unit: Seconds, Goal: AtMost, Limit: stallLimit},
		Figure{Key: "stall_p999_seconds", What: "Apply meanwhile, 99.9th percentile", Value: p999(during), Unit: Seconds},
		Figure{Key: "stall_median_seconds", What: "Apply meanwhile, median", Value: median(during), Unit: Seconds},
		beside("spin_seconds", "longest calculation meanwhile", slices.Max(spins)),
		beside("gc_pause_seconds", "longest pause for garbage collection", pause.Seconds()),
		beside("alone_seconds", "longest Apply without a snapshot", slices.Max(alone)),
		Figure{Key: "alone_p999_seconds", What: "Apply without one, 99.9th percentile", Value: p999(alone), Unit: Seconds},
	)
	return nil
}

// timeEntries applies one entry, and more at a steady pace while more returns true. It returns the
// seconds of each Apply, and of a fixed calculation after it.
func (w *world) timeEntries(ctx context.Context, more func(done int) bool) (applies, spins []float64, err error) {
	rounds := spinRounds()
	pace := time.NewTicker(stallPace)
	defer pace.Stop()
	for len(applies) == 0 || more(len(applies)) {
		w.Index = w.Machine.View().Index + 1
		ops := make([]fsm.Op, stallBatch)
		for k := range ops {
			i := (int(w.Index)*stallBatch + k) * 7919 % w.chains // a prime spreads them over the state
			spec := specOf(i)
			spec.Labels = placement.Labels{{Key: "entry", Value: strconv.FormatUint(w.Index, 10)}}
			ops[k] = op(fsm.NewPutChain(chainName(i), spec))
		}
		data, err := fsm.EncodeBatch(fsm.Batch{Now: w.Clock, Ops: ops})
		if err != nil {
			return nil, nil, err
		}
		select {
		case <-pace.C:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
		started := time.Now()
		results, err := w.Machine.Apply(w.Index, w.Term, data)
		applies = append(applies, time.Since(started).Seconds())
		if err != nil {
			return nil, nil, err
		}
		if i := slices.IndexFunc(results, func(r fsm.Result) bool { return !r.OK() }); i >= 0 {
			return nil, nil, fmt.Errorf("an operation was refused: %s", results[i].Detail)
		}
		spins = append(spins, spin(rounds).Seconds())
	}
	return applies, spins, nil
}

// spinRounds returns the number of rounds for which spin takes about spinLength.
func spinRounds() int {
	const probe = 10_000
	quickest := time.Hour
	for range 10 {
		quickest = min(quickest, spin(probe))
	}
	return int(probe * spinLength / max(quickest, 1))
}

// spin returns the time that some rounds of a calculation take.
func spin(rounds int) time.Duration {
	started, x := time.Now(), uint64(1)
	for range rounds {
		x = x*6364136223846793005 + 1
	}
	runtime.KeepAlive(x) // or the compiler would remove the loop
	return time.Since(started)
}

// longestPause returns the longest pause of the garbage collector since a time.
func longestPause(since time.Time) (longest time.Duration) {
	var stats debug.GCStats
	debug.ReadGCStats(&stats)
	for i, end := range stats.PauseEnd {
		if end.After(since) {
			longest = max(longest, stats.Pause[i])
		}
	}
	return longest
}

func p999(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)*999/1000]
}

func writeSnapshot(view *fsm.View, path string) (size int64, err error) {
	f, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	size, err = view.WriteTo(f)
	return size, errors.Join(err, f.Sync(), f.Close())
}

// measureRestore reads the snapshot at path into a new state machine.
func measureRestore(cfg Config, path string, r *Report) error {
	cfg.progress("restoring the snapshot")
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	before, m := liveHeap(), fsm.New()
	took, err := timed(func() error { return m.Restore(bufio.NewReaderSize(f, 1<<20)) })
	if err != nil {
		return err
	}
	heap := heapSince(before)
	if got := m.View().Chains.Len(); got != cfg.Chains {
		return fmt.Errorf("it has %d of %d chains", got, cfg.Chains)
	}
	r.add(
		Figure{Key: "restore_seconds", What: "restoring the snapshot", Value: took.Seconds(), Unit: Seconds, Goal: AtMost, Limit: restoreLimit},
		Figure{Key: "restored_bytes_per_chain", What: "heap per chain after that", Value: heap / float64(cfg.Chains), Unit: Bytes},
	)
	return nil
}
