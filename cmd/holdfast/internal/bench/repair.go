package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder/filestore"
)

// localCopiers is how many files are copied at once to keep a disk busy.
const localCopiers = 8

// Repair measures the time from the loss of a node until other nodes have all its copies.
func Repair(ctx context.Context, cfg PlaceConfig) (*Report, error) {
	p, err := cfg.start(ctx)
	if err != nil {
		return nil, err
	}
	defer p.close()
	r := new(Report)
	if err := p.fill(ctx, cfg, r); err != nil {
		return nil, err
	}
	if _, err := p.all[0].patient.PatchConfig(ctx, map[string]any{"repair_delay": repairDelay.String()}); err != nil {
		return nil, err
	}
	leader, err := p.whole(ctx)
	if err != nil {
		return nil, err
	}
	victim := p.other(leader)
	node, err := leader.patient.Node(ctx, victim.name)
	if err != nil {
		return nil, err
	}
	cfg.progress("killing node %s with %d copies", victim.name, node.Holders.Ready)
	cpu, began := p.cpuSeconds(ctx, victim), time.Now()
	victim.running.Kill()
	if err := p.until(ctx, "the node is seen as dead", func() bool {
		n, err := leader.calls.Node(ctx, victim.name)
		return err == nil && n.State == "dead"
	}); err != nil {
		return nil, err
	}
	if err := p.untilHealthy(ctx, cfg.Chains); err != nil {
		return nil, err
	}
	took := time.Since(began) - repairDelay
	busy := processorsBusy("repair_processors", "this repair", p.cpuSeconds(ctx, victim)-cpu, took)
	if err := p.reportRepair(ctx, cfg, r, victim, node.Holders.Ready, took); err != nil {
		return nil, err
	}
	r.add(busy)
	return r, nil
}

// reportRepair adds the figures of a repair. Small contents have a fixed limit, and are compared with
// synced writes. The goal for large ones depends on a plain copy of the victim's files, and on the
// network.
func (p *processes) reportRepair(ctx context.Context, cfg PlaceConfig, r *Report, victim *process, lost int, took time.Duration) (err error) {
	plain, against := p.synced, "synced writes"
	if cfg.Size > filestore.SmallBytes {
		cfg.progress("copying the same files without Holdfast")
		if plain, err = copyLocally(ctx, filepath.Join(p.dir, victim.name)); err != nil {
			return err
		}
		against = "files copied locally"
	}
	copies := float64(lost)
	back := Figure{Key: "repair_seconds", What: fmt.Sprintf("all back, less the repair_delay of %v", repairDelay), Value: took.Seconds(), Unit: Seconds}
	rate := Figure{Key: "repair_bytes_per_second", What: "bytes copied", Value: copies * float64(cfg.Size) / took.Seconds(), Unit: BytesRate}
	r.add(
		Figure{Key: "lost_copies", What: "copies on the lost node", Value: copies},
		Figure{Key: "repair_copies_per_second", What: "copies made again", Value: copies / took.Seconds(), Unit: PerSecond, Limit: plain, Against: against},
	)
	if cfg.Size < bulkBuffer || plain == 0 {
		if lost >= 2000 { // with fewer, most of the time is for noticing the loss
			back.Goal, back.Limit = AtMost, repairLimit.Seconds()*copies/10_000
		}
		r.add(back, rate)
		return nil
	}
	raw, err := newBulk(ctx, p.dir, min(cfg.Size*int64(lost), bulkMax))
	if err != nil {
		return err
	}
	for range bulkRounds {
		if err := raw.measureStream(ctx); err != nil {
			return err
		}
	}
	disk := Figure{Key: "local_bytes_per_second", What: "the same files copied locally and synced", Value: plain * float64(cfg.Size), Unit: BytesRate}
	rate = raw.limit(rate, disk)
	if cfg.Size*int64(lost) < bulkMax {
		rate.Goal = NoGoal
		r.note("With less than 1 GiB to copy, most of the time is for noticing the loss, so the rate has no goal.")
	}
	r.add(back, rate, raw.streamRate(), disk)
	r.note("All nodes share one disk, which reads and writes every byte. So does the local copy, without a network or a hash.")
	return nil
}

// copyLocally copies each content file in a data directory, and returns the files per second. It
// copies all of them, because disks are much faster for the first gigabyte than for ten.
func copyLocally(ctx context.Context, dir string) (rate float64, err error) {
	var files []string
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".blob" {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	var copiers sync.WaitGroup
	errs := make([]error, localCopiers)
	began := time.Now()
	for c := range errs {
		copiers.Go(func() {
			buffer := make([]byte, bulkBuffer)
			for i := c; i < len(files) && errs[c] == nil; i += localCopiers {
				errs[c] = errors.Join(copyFile(files[i], files[i]+"-local", buffer), context.Cause(ctx))
			}
		})
	}
	copiers.Wait()
	return float64(len(files)) / time.Since(began).Seconds(), errors.Join(errs...)
}

// copyFile copies a file and syncs the copy. Neither stays in the page cache, as after a pull.
func copyFile(from, to string, buffer []byte) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	defer filestore.DropCached(in)
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	defer out.Close()
	defer filestore.DropCached(out)
	// The wrappers keep file systems from sharing blocks instead of copying them.
	if _, err := io.CopyBuffer(struct{ io.Writer }{out}, struct{ io.Reader }{in}, buffer); err != nil {
		return err
	}
	return out.Sync()
}
