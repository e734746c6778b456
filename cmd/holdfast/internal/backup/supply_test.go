package backup_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Small contents share their log entries, and have all their copies when the restore ends. A node that fails
// meanwhile loses none of them.
func TestRestoreManySmall(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var ids []string
	run(t, dir, testcluster.Options{}, func(w *world) {
		ids = w.many(3*api.SupplyContentsMax + 1)
		w.save()
	})
	for name, fault := range map[string]func(w *world){
		"none":          nil,
		"killed leader": func(w *world) { w.Kill(w.WaitLeader()) },
		"paused holder": func(w *world) { w.Pause(w.WaitLeader()%3 + 1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, dir, testcluster.Options{}, func(w *world) { w.checkRestoreOfMany(ids, fault) })
		})
	}
}

func (w *world) checkRestoreOfMany(ids []string, fault func(*world)) {
	t, opts, before := w.t, w.confirmed(), w.View(1).Index
	restore := func(progress func(backup.Progress)) error {
		opts.Progress = progress
		_, err := backup.Restore(t.Context(), w.api, w.dir, opts)
		return err
	}
	if fault != nil {
		must(t, meanwhile("restoring", 1, func() { fault(w) }, restore))
	} else {
		must(t, restore(nil))
		entries, healthy := w.View(w.WaitLeader()).Index-before, w.status().Chains.Healthy
		if entries > uint64(len(ids)/4) || healthy != len(ids) {
			t.Errorf("the restore took %d log entries, and %d of %d chains are healthy", entries, healthy, len(ids))
		}
	}
	w.use(w.Client(w.WaitLeader()))
	for _, id := range ids {
		w.want(id, textOf(id))
	}
}

// A restore whose batches fail uploads the contents one by one, and says why.
func TestRestoreExplainsSingleUploads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, testcluster.Options{}, func(w *world) {
		w.create("a", "text", api.Spec{})
		w.save()
	})
	run(t, dir, testcluster.Options{}, func(w *world) {
		if why := w.restore().OneByOne; why != "" {
			w.t.Errorf("a healthy cluster got contents one by one: %s", why)
		}
	})
	run(t, dir, testcluster.Options{}, func(w *world) {
		t, opts := w.t, w.confirmed()
		opts.Progress = atStart("restoring", func() { w.cordonAll(time.Minute) })
		opts.Wait = 2 * time.Minute
		done, err := backup.Restore(t.Context(), w.api, dir, opts)
		must(t, err)
		if !strings.Contains(done.OneByOne, "too few disks") {
			t.Errorf("the reason is %q", done.OneByOne)
		}
		w.want("a", "text")
	})
}

// S3: a supply stores only the bytes that a chain names, and only on enough disks.
//
//race:sample
func TestSupplyChangesNoContent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, testcluster.Options{}, func(w *world) {
		for _, id := range []string{"lost", "wrong", "written"} {
			w.create(id, id, api.Spec{})
		}
		w.create("blank", "", api.Spec{})
		w.spec("never", api.Spec{})
		w.pool("p", api.PoolPut{Slots: new(1)})
		w.save()
	})
	run(t, dir, testcluster.Options{}, func(w *world) {
		t, opts := w.t, w.confirmed()
		ctx, cancel := context.WithCancel(t.Context())
		opts.Progress = atStart("restoring", cancel)
		_, err := backup.Restore(ctx, w.api, dir, opts)
		wantError(t, err, "repeat the command")
		if f := w.status().Findings[0]; !strings.Contains(f.Cause, "has not finished") {
			t.Errorf("the first finding is %+v", f)
		}
		w.put("written", "newer")
		w.spec("never", api.Spec{})
		version, follower := w.chain("lost").Content.Version, w.WaitLeader()%3+1
		supply := func(id, text string, want api.Code, words string) {
			t.Helper()
			all := []client.Supply{{Chain: "blank"}, {Chain: id, Bytes: []byte(text)}}
			got, err := w.Client(follower).SupplyContents(t.Context(), all)
			if err != nil || len(got) != 2 || got[0].Code != "" || got[1].ID != id || api.Code(got[1].Code) != want ||
				!strings.Contains(string(got[1].Detail), words) {
				t.Fatalf("%s: %+v, %v; want %q", id, got, err, want)
			}
		}
		supply("wrong", "other", api.StaleContent, "PUT")
		supply("written", "written", api.StaleContent, "PUT")
		supply("never", "", api.StaleContent, "PUT")
		supply("unknown", "", api.UnknownChain, "unknown")
		supply("p-0", "", api.Invalid, "pool")
		_, err = w.api.Freeze(t.Context(), time.Hour, "test")
		must(t, err)
		supply("lost", "lost", "", "")
		supply("lost", "lost", "", "")
		w.want("lost", "lost")
		w.want("blank", "")
		w.want("written", "newer")
		if lost, wrong := w.chain("lost"), w.chain("wrong"); lost.Content.Version != version || len(wrong.Holders) > 0 {
			t.Errorf("the chains are %+v and %+v", lost, wrong)
		}
	})
}

// cordonAll keeps all nodes from taking copies for some time.
func (w *world) cordonAll(d time.Duration) {
	for _, i := range w.Nodes() {
		_, err := w.api.Cordon(w.t.Context(), string(w.ID(i)), "test")
		must(w.t, err)
	}
	time.AfterFunc(d, func() {
		for _, i := range w.Nodes() {
			if _, err := w.api.Uncordon(w.t.Context(), string(w.ID(i)), "test"); err != nil {
				w.t.Error(err)
			}
		}
	})
}
