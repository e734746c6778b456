package backup_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// world is a cluster in a bubble, and a directory of backups that outlives it.
type world struct {
	*testcluster.Cluster
	t   *testing.T
	api *client.Client
	dir string

	mu      sync.Mutex
	starts  []start
	onYield func(holder.Ownership) // what an owner does before it gives its chain back
}

// start is what an owner found when it got its chain.
type start struct {
	chain, content string
	token          uint64
}

// run runs a test on a new cluster, whose nodes run a service that reads the chains that it owns.
func run(t *testing.T, dir string, opts testcluster.Options, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, dir: dir}
		more := opts.Config
		opts.Config = func(i int, cfg *agent.Config) {
			if cfg.Own = w.own; more != nil {
				more(i, cfg)
			}
		}
		w.Cluster = testcluster.Start(t, opts)
		w.use(w.Client())
		test(w)
	})
}

func (w *world) use(cluster *client.Client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.api = cluster
}

func (w *world) own(ctx context.Context, o holder.Ownership) error {
	w.mu.Lock()
	cluster := w.api
	w.mu.Unlock()
	text, err := read(ctx, cluster, string(o.Chain), client.After(o.Token, 0))
	if err != nil {
		text = "error: " + err.Error()
	}
	w.mu.Lock()
	w.starts = append(w.starts, start{string(o.Chain), text, o.Token})
	w.mu.Unlock()
	select {
	case <-ctx.Done():
	case <-o.Yield:
		w.mu.Lock()
		last := w.onYield
		w.mu.Unlock()
		if last != nil {
			last(o)
		}
	}
	return nil
}

// started waits until a chain has had so many owners, and returns the last.
func (w *world) started(chain string, owners int) (last start) {
	w.t.Helper()
	w.WaitFor("an owner has read "+chain, time.Minute, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		n := 0
		for _, s := range w.starts {
			if s.chain == chain {
				last = s
				if n++; n == owners {
					return true
				}
			}
		}
		return false
	})
	return last
}

func read(ctx context.Context, cluster *client.Client, id string, opts ...client.CallOption) (string, error) {
	content, err := cluster.Content(ctx, id, opts...)
	if err != nil {
		return "", err
	}
	defer content.Close()
	data, err := io.ReadAll(content)
	return string(data), err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError fails unless err has all the words.
func wantError(t *testing.T, err error, words ...string) {
	t.Helper()
	for _, word := range words {
		if err == nil || !strings.Contains(err.Error(), word) {
			t.Fatalf("got the error %v, want one with %q", err, word)
		}
	}
}

func (w *world) spec(id string, spec api.Spec) {
	w.t.Helper()
	_, err := w.api.PutChain(w.t.Context(), id, spec)
	must(w.t, err)
}

func (w *world) put(id, text string, opts ...client.CallOption) {
	w.t.Helper()
	_, err := w.api.PutContent(w.t.Context(), id, strings.NewReader(text), int64(len(text)), opts...)
	must(w.t, err)
}

// create creates a chain with a content. It is owned only once it has that.
func (w *world) create(id, text string, spec api.Spec) {
	w.t.Helper()
	unowned := spec
	unowned.Owned = nil
	w.spec(id, unowned)
	w.put(id, text)
	w.spec(id, spec)
}

// many creates chains whose content is their id, many times.
func (w *world) many(count int) (ids []string) {
	w.t.Helper()
	var items []api.BatchItem
	for i := range count {
		ids = append(ids, fmt.Sprintf("c%03d", i))
		items = append(items, api.BatchItem{ID: ids[i]})
	}
	_, err := w.api.PutChains(w.t.Context(), items)
	must(w.t, err)
	for part := range slices.Chunk(ids, 64) {
		var puts sync.WaitGroup
		for _, id := range part {
			puts.Go(func() {
				text := textOf(id)
				if _, err := w.api.PutContent(w.t.Context(), id, strings.NewReader(text), int64(len(text))); err != nil {
					w.t.Error(err)
				}
			})
		}
		puts.Wait()
	}
	w.Settle()
	return ids
}

func textOf(id string) string { return strings.Repeat(id, 300) }

func (w *world) delete(id string) {
	w.t.Helper()
	_, err := w.api.DeleteChain(w.t.Context(), id, "test")
	must(w.t, err)
}

func (w *world) chain(id string) *api.Chain {
	w.t.Helper()
	c, err := w.api.Chain(w.t.Context(), id, client.At(api.Linearizable))
	must(w.t, err)
	return c
}

func (w *world) status() *api.ClusterStatus {
	w.t.Helper()
	status, err := w.api.Status(w.t.Context(), client.At(api.Linearizable))
	must(w.t, err)
	return status
}

func (w *world) want(id, text string) {
	w.t.Helper()
	if got, err := read(w.t.Context(), w.api, id, client.At(api.Linearizable)); err != nil || got != text {
		w.t.Fatalf("chain %s has %.40q, %v; want %.40q", id, got, err, text)
	}
}

func (w *world) trySave(opts backup.SaveOptions) (*backup.Saved, error) {
	opts.Wait = backup.DefaultWait
	return backup.Save(w.t.Context(), w.api, w.dir, opts)
}

func (w *world) save() *backup.Saved {
	w.t.Helper()
	saved, err := w.trySave(backup.SaveOptions{})
	must(w.t, err)
	return saved
}

func (w *world) confirmed() backup.RestoreOptions {
	w.t.Helper()
	return backup.RestoreOptions{Confirm: w.status().Cluster.ID, Wait: backup.DefaultWait}
}

func (w *world) tryRestore() (*backup.Restored, error) {
	return backup.Restore(w.t.Context(), w.api, w.dir, w.confirmed())
}

func (w *world) restore() *backup.Restored {
	w.t.Helper()
	done, err := w.tryRestore()
	must(w.t, err)
	return done
}

// atStart returns a progress function that calls do before the first transfer of a step.
func atStart(step string, do func()) func(backup.Progress) { return after(step, 0, do) }

// after returns a progress function that calls do once, when so many contents are done.
func after(step string, done int, do func()) func(backup.Progress) {
	called := false
	return func(p backup.Progress) {
		if p.Step == step && p.Done >= done && !called {
			called = true
			do()
		}
	}
}

// meanwhile calls fault while work runs, as soon as that has done so many contents of a step.
func meanwhile(step string, done int, fault func(), work func(progress func(backup.Progress)) error) error {
	reached, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- work(after(step, done, func() { close(reached) })) }()
	select {
	case <-reached:
		fault()
		return <-ended
	case err := <-ended:
		return fmt.Errorf("it ended before the fault: %w", err)
	}
}

func sumOf(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// fileOf returns the path of a content in a directory of backups.
func fileOf(dir, text string) string {
	return filepath.Join(dir, "contents", sumOf(text)[:2], sumOf(text))
}

// flip changes a bit of a file, and neither its size nor its time.
func flip(t *testing.T, path string) {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	data, err := os.ReadFile(path)
	must(t, err)
	data[len(data)/2] ^= 1
	must(t, os.WriteFile(path, data, 0o600))
	must(t, os.Chtimes(path, info.ModTime(), info.ModTime()))
}

// verify fails unless the directory has so many backups, and all are undamaged.
func verify(t *testing.T, dir string, backups int) {
	t.Helper()
	if all, err := backup.Verify(t.Context(), dir, "", nil); err != nil || len(all) != backups {
		t.Fatalf("verify: %+v, %v; want %d backups", all, err, backups)
	}
}
