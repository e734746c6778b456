package backup_test

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A save copies only what the directory lacks, and that includes files that are damaged there.
func TestSaveCopiesWhatIsLacking(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{}, func(w *world) {
		t, ids := w.t, w.many(4)
		w.create("twin", textOf(ids[0]), api.Spec{})
		want := func(opts backup.SaveOptions, copied, repaired int64) {
			t.Helper()
			if s, err := w.trySave(opts); err != nil || s.Copied != copied || s.Repaired != repaired {
				t.Fatalf("saved %+v, %v; want %d copied and %d repaired", s, err, copied, repaired)
			}
		}
		want(backup.SaveOptions{}, 4, 0)
		want(backup.SaveOptions{}, 0, 0)
		w.put(ids[3], "new")
		want(backup.SaveOptions{}, 1, 0)

		flip(t, fileOf(w.dir, textOf(ids[0])))
		must(t, os.Truncate(fileOf(w.dir, textOf(ids[1])), 10))
		must(t, os.Remove(fileOf(w.dir, textOf(ids[2]))))
		_, err := backup.Verify(t.Context(), w.dir, "", nil)
		wantError(t, err, "c000, c001, c002, twin")
		want(backup.SaveOptions{Quick: true}, 2, 1)
		want(backup.SaveOptions{}, 1, 1)
		verify(t, w.dir, 5)
	})
}

// Chains that change between the snapshot and their download are restored as they were fetched.
//
//race:sample
func TestSaveUnderWrites(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, testcluster.Options{}, func(w *world) {
		for _, id := range []string{"replaced", "deleted", "recreated", "same"} {
			w.create(id, "old "+id, api.Spec{})
		}
		_, err := w.trySave(backup.SaveOptions{Progress: atStart("saving", func() {
			w.put("replaced", "a longer content than before")
			w.delete("deleted")
			w.delete("recreated")
			w.spec("recreated", api.Spec{})
			w.Advance(time.Second)
		})})
		must(w.t, err)
	})
	verify(t, dir, 1)
	run(t, dir, testcluster.Options{}, func(w *world) {
		w.restore()
		w.want("replaced", "a longer content than before")
		w.want("same", "old same")
		if chains := w.status().Chains; chains.Total != 2 {
			w.t.Errorf("chains: %+v", chains)
		}
	})
}

// A save survives the death of the leader. If it is interrupted, or loses the cluster, there is no
// new backup, and the last one is whole.
func TestSaveWithFaults(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{}, func(w *world) {
		t, ids := w.t, w.many(40)
		w.Settle()
		save := func(ctx context.Context, fault func()) error {
			return meanwhile("saving", 1, fault, func(progress func(backup.Progress)) error {
				_, err := backup.Save(ctx, w.api, w.dir, backup.SaveOptions{Wait: backup.DefaultWait, Progress: progress})
				return err
			})
		}
		leader := w.WaitLeader()
		w.use(w.Client(leader, leader%3+1))
		must(t, save(t.Context(), func() { w.Kill(leader) }))
		verify(t, w.dir, 1)

		for _, id := range ids {
			w.put(id, "second "+id)
		}
		ctx, cancel := context.WithCancel(t.Context())
		wantError(t, save(ctx, cancel), "canceled")
		verify(t, w.dir, 1)
		if err := save(t.Context(), func() { w.Kill(leader%3 + 1) }); err == nil {
			t.Fatal("the save succeeded without a cluster")
		}
		verify(t, w.dir, 1)
		if files, _ := filepath.Glob(filepath.Join(w.dir, "[bp]*", "*")); len(files) != 2 {
			t.Errorf("want one manifest and one snapshot: %q", files)
		}
	})
}

// A chain that cannot be read fails the save, but costs neither the other chains nor its own last
// saved content, however often the backups are pruned.
func TestUnreadChains(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, testcluster.Options{Config: labelNodes}, func(w *world) {
		t, lonely := w.t, api.Spec{Desired: new(1), Require: []string{"name=n3"}}
		w.create("changed", "saved", lonely)
		w.create("unchanged", "unchanged", lonely)
		w.create("other", "old", api.Spec{})
		first := w.save()
		w.put("changed", "never saved")
		w.create("new", "never saved either", lonely)
		w.put("other", "new")
		w.Kill(3)
		for range 3 {
			saved, err := w.trySave(backup.SaveOptions{})
			wantError(t, err, "incomplete", "changed, new.")
			if unread := saved.Backup.Unread; string(unread[0].From) != first.Backup.ID || unread[1].From != "" {
				t.Fatalf("unread: %+v", unread)
			}
			_, err = backup.Prune(t.Context(), dir, 1, false)
			must(t, err)
			verify(t, dir, 2) // the last complete one stays
		}
		_, err := backup.Verify(t.Context(), dir, "4", nil)
		wantError(t, err, "incomplete")
	})
	run(t, dir, testcluster.Options{Config: labelNodes}, func(w *world) {
		_, err := w.tryRestore()
		wantError(w.t, err, "no content for new:")
		w.want("changed", "saved")
		w.want("unchanged", "unchanged")
		w.want("other", "new")
		if c := w.chain("new"); c.Health != "unavailable" {
			w.t.Errorf("a chain without its content is %s", c.Health)
		}
	})
}

func labelNodes(_ int, cfg *agent.Config) { cfg.Labels = map[string]string{"name": cfg.Node} }

// Backups of two clusters are not mixed unasked, nor are two lineages within one backup.
func TestSaveOfAnotherCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) { w.save() })
	run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) {
		t := w.t
		_, err := w.trySave(backup.SaveOptions{})
		wantError(t, err, "--new-cluster", w.status().Cluster.ID)
		verify(t, dir, 1)
		_, err = w.trySave(backup.SaveOptions{NewCluster: true})
		must(t, err)
		w.save()

		w.create("a", "a", api.Spec{Desired: new(1)})
		_, err = w.trySave(backup.SaveOptions{Progress: atStart("saving", func() {
			s, err := w.api.Snapshot(t.Context())
			must(t, err)
			defer s.Close()
			data, err := io.ReadAll(s)
			must(t, err)
			_, err = w.api.Restore(t.Context(), s.Cluster, bytes.NewReader(data), int64(len(data)))
			must(t, err)
			w.Advance(time.Second)
		})})
		wantError(t, err, "a snapshot was restored during the save")
		verify(t, dir, 3)
	})
}

// rooms is a runner that has its data in memory.
type rooms struct {
	mu   sync.Mutex
	held []holder.Copy
}

func (r *rooms) Pull(_ context.Context, a holder.Assignment) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = append(r.held, holder.Copy{Chain: a.Chain, Epoch: a.Epoch})
	return nil
}

func (r *rooms) Drop(_ context.Context, c holder.Copy) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = slices.DeleteFunc(r.held, func(held holder.Copy) bool { return held == c })
	return nil
}

func (r *rooms) Held(context.Context) ([]holder.Copy, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.held), nil
}

// The data of external runners is not in a backup. The save says so, and a restore does not let new
// runners begin these chains empty.
func TestExternalRunners(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	external := testcluster.Options{Nodes: 1, Config: func(_ int, cfg *agent.Config) { cfg.Runner = new(rooms) }}
	run(t, dir, external, func(w *world) {
		w.spec("a", api.Spec{Desired: new(1)})
		w.Settle()
		if b := w.save().Backup; b.External != 1 || b.Contents != 0 {
			w.t.Errorf("saved %+v", b)
		}
		_, err := backup.RestoreChain(w.t.Context(), w.api, dir, "a", w.confirmed())
		wantError(w.t, err, "external runners")
	})
	run(t, dir, external, func(w *world) {
		w.restore()
		w.Advance(time.Minute)
		if c := w.chain("a"); c.Health != "unavailable" {
			w.t.Errorf("a chain without its data is %s", c.Health)
		}
	})
}

// Only one save or prune runs at a time, and no prune while a backup is read. Prune drops what only
// old backups need, and nothing else.
func TestPruneAndLocks(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{Nodes: 1}, func(w *world) {
		t := w.t
		prune := func(keep int, dryRun bool) (*backup.Pruned, error) {
			return backup.Prune(t.Context(), w.dir, keep, dryRun)
		}
		w.create("same", "same", api.Spec{Desired: new(1)})
		for _, text := range []string{"1", "2", "3"} {
			w.create("a", text, api.Spec{Desired: new(1)})
			w.save()
		}
		_, err := w.trySave(backup.SaveOptions{Progress: atStart("saving", func() {
			_, err := w.trySave(backup.SaveOptions{})
			wantError(t, err, "in use by another save or prune")
			_, err = prune(1, false)
			wantError(t, err, "in use by another save or prune")
			verify(t, w.dir, 3)
		})})
		must(t, err)
		_, err = backup.Verify(t.Context(), w.dir, "", atStart("verifying", func() {
			_, err := prune(1, false)
			wantError(t, err, "in use by a verify or restore")
		}))
		must(t, err)

		foreign := fileOf(w.dir, "1") + ".txt"
		must(t, os.WriteFile(foreign, nil, 0o600))
		for _, dryRun := range []bool{true, false} {
			verify(t, w.dir, 4)
			if p, err := prune(3, dryRun); err != nil || len(p.Dropped) != 1 || p.Contents != 1 {
				t.Fatalf("pruned %+v, %v", p, err)
			}
		}
		verify(t, w.dir, 3)
		if left, _ := filepath.Glob(fileOf(w.dir, "1") + "*"); len(left) != 1 || left[0] != foreign {
			t.Errorf("left %q, want only %s", left, foreign)
		}

		must(t, os.Remove(fileOf(w.dir, "3")))
		p, err := prune(1, false)
		if err != nil || len(p.Kept) != 2 {
			t.Fatalf("the last usable backup must stay: %+v, %v", p, err)
		}
		flip(t, filepath.Join(w.dir, "backups", p.Kept[1]+".json"))
		_, err = prune(1, false)
		wantError(t, err, "nothing was dropped")
		_, err = backup.Verify(t.Context(), w.dir, "2", nil)
		must(t, err)
	})
}
