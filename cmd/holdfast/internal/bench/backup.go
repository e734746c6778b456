package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
)

// Sizes of Backup.
const (
	backupSmall   = 4 << 10 // bytes of a small content
	backupWriters = 64      // that fill the cluster
)

// BackupConfig is the size of [Backup].
type BackupConfig struct {
	Setup

	Small, Large int   // numbers of contents
	Size         int64 // bytes of a large one
}

// DefaultBackup returns the sizes of the figures in the documentation.
func DefaultBackup() BackupConfig { return BackupConfig{Small: 10_000, Large: 20, Size: 32 << 20} }

// Validate returns an error for the first field that is out of range. It begins with the name
// of the command-line flag.
func (c BackupConfig) Validate() error {
	switch {
	case c.Small < 1 || c.Small > ChainsMax:
		return fmt.Errorf("small: %d is not within 1..%d", c.Small, ChainsMax)
	case c.Large < 0 || c.Large > ChainsMax:
		return fmt.Errorf("large: %d is not within 0..%d", c.Large, ChainsMax)
	case c.Size < 1 || c.Size > SizeMax:
		return fmt.Errorf("size: %d is not within 1..%d", c.Size, int64(SizeMax))
	}
	return nil
}

// backupRun is a run of Backup.
type backupRun struct {
	BackupConfig
	dir     string // of the backups
	figures []Figure
}

// Backup measures how long it takes to save a backup, to save again with nothing changed, to verify,
// and to restore into a new cluster. The baseline copies the files of the backup and syncs them.
func Backup(ctx context.Context, cfg BackupConfig) (*Report, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	dir, remove, err := cfg.directory()
	if err != nil {
		return nil, err
	}
	defer remove()
	b := &backupRun{BackupConfig: cfg, dir: filepath.Join(dir, "backup")}
	if err := cfg.withAgents(ctx, filepath.Join(dir, "old"), b.save); err != nil {
		return nil, err
	}
	err = b.measure(ctx, "verify", "verify", func() error {
		_, err := backup.Verify(ctx, b.dir, "1", nil)
		return err
	})
	if err == nil {
		err = cfg.withAgents(ctx, filepath.Join(dir, "new"), b.restore)
	}
	if err != nil {
		return nil, err
	}
	cp := func(to string) error {
		return command(ctx, "cp", "-r", filepath.Join(b.dir, "contents"), filepath.Join(dir, to))
	}
	err = errors.Join(
		b.measure(ctx, "cp", "cp -r alone", func() error { return cp("unsynced") }),
		b.measure(ctx, "cp_sync", "cp -r and sync", func() error { return errors.Join(cp("synced"), b.sync(ctx)) }))
	if err != nil {
		return nil, err
	}
	r, baseline := new(Report), b.figures[len(b.figures)-1]
	r.add(Figure{Key: "content_bytes", What: fmt.Sprintf("%d small and %d large contents", b.Small, b.Large), Value: float64(int64(b.Small)*backupSmall + int64(b.Large)*b.Size), Unit: Bytes})
	for _, f := range b.figures[:len(b.figures)-1] {
		f.Limit, f.Against = baseline.Value, baseline.What
		r.add(f)
	}
	r.add(baseline)
	return r, nil
}

func command(ctx context.Context, name string, args ...string) error {
	if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

// sync writes what is cached for the file system of the benchmark.
func (b *backupRun) sync(ctx context.Context) error {
	return command(ctx, "sync", "-f", filepath.Dir(b.dir))
}

// measure times do, after the disk has written what earlier steps have left.
func (b *backupRun) measure(ctx context.Context, key, what string, do func() error) error {
	b.progress("%s", what)
	if err := b.sync(ctx); err != nil {
		return err
	}
	began := time.Now()
	err := do()
	b.figures = append(b.figures, Figure{Key: key + "_seconds", What: what, Value: time.Since(began).Seconds(), Unit: Seconds})
	return err
}

// withAgents runs do on a new cluster of three.
func (s Setup) withAgents(ctx context.Context, dir string, do func(context.Context, *client.Client) error) (err error) {
	a, err := s.newAgents(ctx, dir, copies, copies)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, a.close()) }()
	var addrs []string
	for _, one := range a.all {
		addrs = append(addrs, one.HTTPAddr())
	}
	calls, err := client.New(addrs)
	if err != nil {
		return err
	}
	defer calls.Close()
	return do(ctx, calls)
}

func (b *backupRun) save(ctx context.Context, calls *client.Client) error {
	b.progress("storing the contents")
	if err := b.fill(ctx, calls); err != nil {
		return err
	}
	save := func(quick bool, want int) func() error {
		return func() error {
			saved, err := backup.Save(ctx, calls, b.dir, backup.SaveOptions{Quick: quick, Wait: backup.DefaultWait})
			if err == nil && saved.Copied != int64(want) {
				err = fmt.Errorf("the save has copied %d contents, not %d", saved.Copied, want)
			}
			return err
		}
	}
	return errors.Join(
		b.measure(ctx, "save", "first save", save(false, b.Small+b.Large)),
		b.measure(ctx, "save_again", "second save, nothing changed", save(false, 0)),
		b.measure(ctx, "save_quick", "the same with --quick", save(true, 0)))
}

// fill creates chains whose contents all differ, and waits for their copies.
func (b *backupRun) fill(ctx context.Context, calls *client.Client) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var writers sync.WaitGroup
	for first := range backupWriters {
		writers.Go(func() {
			for i := first; i < b.Small+b.Large && ctx.Err() == nil; i += backupWriters {
				if err := b.store(ctx, calls, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	if writers.Wait(); ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return b.healthy(ctx, calls)
}

func (b *backupRun) store(ctx context.Context, calls *client.Client, i int) error {
	id, size := fmt.Sprintf("small-%07d", i), int64(backupSmall)
	if i >= b.Small {
		id, size = fmt.Sprintf("large-%07d", i), b.Size
	}
	var seed [32]byte
	copy(seed[:], id)
	if _, err := calls.PutChain(ctx, id, api.Spec{}); err != nil {
		return err
	}
	for began := time.Now(); ; { // on a busy machine, the leader may change
		_, err := calls.PutContent(ctx, id, io.LimitReader(rand.NewChaCha8(seed), size), size)
		if err == nil || ctx.Err() != nil || time.Since(began) > patience {
			return err
		}
	}
}

func (b *backupRun) healthy(ctx context.Context, calls *client.Client) error {
	return until(ctx, "all chains have all copies", func() bool {
		status, err := calls.Status(ctx)
		return err == nil && status.Chains.Healthy == b.Small+b.Large
	})
}

func (b *backupRun) restore(ctx context.Context, calls *client.Client) error {
	status, err := calls.Status(ctx)
	if err != nil {
		return err
	}
	err = b.measure(ctx, "restore", "restore, until all is served", func() error {
		_, err := backup.Restore(ctx, calls, b.dir, backup.RestoreOptions{Confirm: status.Cluster.ID, Wait: backup.DefaultWait})
		return err
	})
	if err != nil {
		return err
	}
	began := time.Now()
	err = b.healthy(ctx, calls)
	all := b.figures[len(b.figures)-1].Value + time.Since(began).Seconds()
	b.figures = append(b.figures, Figure{Key: "restore_healthy_seconds", What: "restore, until all have 3 copies", Value: all, Unit: Seconds})
	return err
}
