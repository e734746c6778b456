package backup_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A plain copy of a directory restores specs, configuration and contents, into as many nodes or
// fewer. The first owner of a chain finds its content, and has a larger token than all before.
//
//race:sample
func TestRestore(t *testing.T) {
	t.Parallel()
	dir, specs, token := t.TempDir(), map[string]api.Spec{}, uint64(0)
	contents := map[string]string{"large": strings.Repeat("large", 400_000), "nothing": "", "owned": "state", "five": "five"}
	var config *api.Config
	run(t, dir, testcluster.Options{Nodes: 5}, func(w *world) {
		w.create("large", contents["large"], api.Spec{Labels: map[string]string{"a": "b"}, Policy: "pinned"})
		w.create("nothing", "", api.Spec{Desired: new(1)})
		w.create("owned", "state", api.Spec{Owned: new(true)})
		w.create("five", "five", api.Spec{Desired: new(5)})
		w.spec("unwritten", api.Spec{Owned: new(true)})
		w.Settle()
		var err error
		config, err = w.api.PatchConfig(w.t.Context(), map[string]any{"content_size_max": 1000, "cooldown": "1h"})
		must(w.t, err)
		_, err = w.api.Freeze(w.t.Context(), 0, "test")
		must(w.t, err)
		w.save()
		for c, err := range w.api.AllChains(w.t.Context(), "") {
			must(w.t, err)
			specs[c.ID] = c.Spec
		}
		_, err = w.api.HandOver(w.t.Context(), "owned", "", "test")
		must(w.t, err)
		token = w.started("owned", 2).token
	})
	carried := t.TempDir()
	for _, name := range []string{"backups", "contents"} {
		must(t, os.CopyFS(filepath.Join(carried, name), os.DirFS(filepath.Join(dir, name))))
	}
	for _, nodes := range []int{5, 2, 1} {
		run(t, carried, testcluster.Options{Nodes: nodes}, func(w *world) {
			t := w.t
			plan, err := backup.Restore(t.Context(), w.api, w.dir, backup.RestoreOptions{})
			if err != nil || plan.Uploaded != 4 || w.status().Chains.Total != 0 {
				t.Fatalf("dry run: %+v, %v", plan, err)
			}
			if done := w.restore(); done.Uploaded != 4 || w.status().Chains.Total != len(specs) {
				t.Fatalf("restored %+v", done)
			}
			for id, text := range contents {
				w.want(id, text)
			}
			for id, spec := range specs {
				if diff := cmp.Diff(spec, w.chain(id).Spec); diff != "" {
					t.Errorf("spec of %s: %s", id, diff)
				}
			}
			now, err := w.api.Config(t.Context())
			must(t, err)
			if diff := cmp.Diff(config, now); diff != "" {
				t.Errorf("configuration: %s", diff)
			}
			if first := w.started("owned", 1); first.content != "state" || first.token <= token {
				t.Errorf("the first owner has %+v; the last token was %d", first, token)
			}
			w.WaitOwner("unwritten")
			if nodes == 5 {
				w.Settle()
			}
		})
	}
	if names, _ := os.ReadDir(carried); len(names) != 2 {
		t.Errorf("a restore has written to the directory: %v", names)
	}
}

// One backup is restored into one new cluster after the other, and each has owners. Their tokens
// grow, although no cluster knows of the one before (docs/internals/rules.md#o10).
func TestTokensGrowOverRestores(t *testing.T) {
	t.Parallel()
	dir, last := t.TempDir(), uint64(0)
	for i := range 4 {
		run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) {
			w.Advance(time.Duration(i) * 10 * time.Second) // each bubble starts at the same time of day
			if i == 0 {
				w.create("a", "state", api.Spec{Desired: new(1), Owned: new(true)})
			} else {
				w.restore()
			}
			first := w.started("a", 1)
			if first.token <= last {
				w.t.Errorf("cluster %d begins with token %d, after %d", i, first.token, last)
			}
			if i < 2 { // the last two restores are of the same backup
				_, err := w.trySave(backup.SaveOptions{NewCluster: true})
				must(w.t, err)
			}
			w.spec("a", api.Spec{Desired: new(1), Owned: new(false)})
			w.Advance(time.Second)
			w.spec("a", api.Spec{Desired: new(1), Owned: new(true)})
			last = w.started("a", 2).token
		})
	}
}

// A restore changes nothing if the backup is damaged, or the cluster is not empty or not the
// confirmed one. An older backup can be chosen.
func TestRestoreRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var last string
	run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) {
		for _, text := range []string{"first", "second"} {
			w.create("a", text, api.Spec{Desired: new(1)})
			last = w.save().Backup.ID
		}
		_, err := w.tryRestore()
		wantError(w.t, err, "not empty")
	})
	run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) {
		t, before := w.t, w.status().Cluster
		_, err := backup.Restore(t.Context(), w.api, dir, backup.RestoreOptions{Confirm: "other"})
		wantError(t, err, "not the id of this cluster")
		for _, path := range []string{fileOf(dir, "second"), filepath.Join(dir, "backups", last+".snap"), filepath.Join(dir, "backups", last+".json")} {
			flip(t, path)
			_, err = w.tryRestore()
			wantError(t, err, "nothing was changed", path)
			if _, err = backup.Verify(t.Context(), dir, "", nil); err == nil {
				t.Errorf("verify overlooks the damage of %s", path)
			}
		}
		opts := w.confirmed()
		opts.Backup = "1"
		opts.Progress = atStart("verifying", func() { w.spec("early", api.Spec{}) })
		_, err = backup.Restore(t.Context(), w.api, dir, opts)
		wantError(t, err, "not empty", "early")
		if now := w.status().Cluster; now != before {
			t.Fatalf("the cluster was %+v and is %+v", before, now)
		}
		w.delete("early")
		_, err = backup.Restore(t.Context(), w.api, dir, opts)
		must(t, err)
		w.want("a", "first")
	})
}

// An interrupted restore is continued, at once or much later and through the death of the leader.
// It keeps what clients have done meanwhile, and no chain is served or owned without its content.
func TestRestoreContinues(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	dir := t.TempDir()
	var ids []string
	const moveDeadline = 20 * time.Second
	run(t, dir, testcluster.Options{Replicated: func(cfg *placement.Config) { cfg.MoveDeadline = moveDeadline }}, func(w *world) {
		w.save()
		ids = w.many(2*api.SupplyContentsMax + 8) // more than are sent at once
		w.create("z-owned", "state", api.Spec{Owned: new(true)})
		w.save()
	})
	for _, pause := range []time.Duration{0, moveDeadline + 5*time.Second} {
		run(t, dir, testcluster.Options{}, func(w *world) {
			t, opts := w.t, w.confirmed()
			ctx, cancel := context.WithCancel(t.Context())
			opts.Progress = after("restoring", 1, cancel)
			_, err := backup.Restore(ctx, w.api, dir, opts)
			wantError(t, err, "repeat the command")
			w.Advance(pause)
			if c := w.chain("z-owned"); c.Owner != nil || c.Health != "unavailable" {
				t.Fatalf("a chain without its content: %+v", c)
			}
			_, err = w.trySave(backup.SaveOptions{NewCluster: true})
			wantError(t, err, "is not finished")
			opts.Progress, opts.Backup = nil, "1"
			_, err = backup.Restore(t.Context(), w.api, dir, opts)
			wantError(t, err, "another backup")

			last := len(ids) - 1
			w.put(ids[last], "written before")
			w.delete(ids[last-1])
			opts.Backup = ""
			opts.Progress = atStart("restoring", func() {
				w.put(ids[last-2], "written during")
				if pause > 0 {
					w.Kill(w.WaitLeader())
				}
			})
			if done, err := backup.Restore(t.Context(), w.api, dir, opts); err != nil || !done.Continued || done.Changed != 3 {
				t.Fatalf("continued %+v, %v", done, err)
			}
			w.want(ids[last], "written before")
			w.want(ids[last-2], "written during")
			for _, id := range ids[:last-2] {
				w.want(id, textOf(id))
			}
			if first := w.started("z-owned", 1); first.content != "state" || w.status().Chains.Total != len(ids) {
				t.Errorf("the first owner has %+v; chains: %+v", first, w.status().Chains)
			}
		})
	}
}

// A chain that no new node may hold does not keep the others away, and follows when it can.
func TestRestoreWithUnmetRequirement(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, testcluster.Options{Config: labelNodes}, func(w *world) {
		w.create("picky", "picky", api.Spec{Desired: new(1), Require: []string{"name=n2"}})
		w.create("plain", "plain", api.Spec{})
		w.save()
	})
	run(t, dir, testcluster.Options{}, func(w *world) {
		t := w.t
		if plan, err := backup.Restore(t.Context(), w.api, dir, backup.RestoreOptions{}); err != nil || len(plan.Failed) != 1 || !strings.Contains(plan.Failed[0].Why, "name=n2") {
			t.Fatalf("dry run: %+v, %v", plan, err)
		}
		_, err := w.tryRestore()
		wantError(t, err, "not finished", "picky")
		w.want("plain", "plain")
		w.spec("picky", api.Spec{})
		_, err = w.api.Freeze(t.Context(), time.Minute, "test")
		must(t, err)
		w.restore()
		w.want("picky", "picky")
	})
}

// One damaged file need not cost the other chains, and its chain can come from an older backup.
func TestRestoreSkipsDamaged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) {
		for _, age := range []string{"old", "new"} {
			w.create("a", age+" a", api.Spec{Desired: new(1)})
			w.create("b", age+" b", api.Spec{Desired: new(1)})
			w.save()
		}
	})
	flip(t, fileOf(dir, "new a"))
	run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) {
		t, opts, older := w.t, w.confirmed(), w.confirmed()
		opts.SkipDamaged, older.Backup = true, "1"
		_, err := backup.Restore(t.Context(), w.api, dir, opts)
		wantError(t, err, "served but a ", "--chain")
		_, err = backup.RestoreChain(t.Context(), w.api, dir, "a", older)
		must(t, err)
		_, err = backup.Restore(t.Context(), w.api, dir, opts)
		must(t, err)
		w.want("a", "old a")
		w.want("b", "new b")
		if deleted, err := w.api.DeletedChains(t.Context(), client.Page{}); err != nil || len(deleted.Chains) > 0 {
			t.Errorf("the restore has left %+v, %v", deleted, err)
		}
	})
}

// A cluster whose chains have all been deleted is empty, too, although its nodes still have files.
func TestRestoreIntoEmptiedCluster(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{}, func(w *world) {
		ids := w.many(3)
		w.save()
		w.put(ids[0], "after the backup")
		w.Settle()
		for _, id := range ids {
			w.delete(id)
		}
		w.restore()
		w.Settle()
		for _, id := range ids {
			w.want(id, textOf(id))
		}
	})
}

// More large contents than the budget of repairs has room for do not block each other, also after an
// interruption.
func TestRestoreLargeContents(t *testing.T) {
	t.Parallel()
	dir, text := t.TempDir(), strings.Repeat("x", 1<<20+1)
	ids := strings.Fields("a b c d e f g h i j")
	run(t, dir, testcluster.Options{Replicated: func(cfg *placement.Config) { cfg.RepairMovesInMax = 2 }}, func(w *world) {
		for _, id := range ids {
			w.create(id, text, api.Spec{})
		}
		w.save()
	})
	run(t, dir, testcluster.Options{}, func(w *world) {
		opts := w.confirmed()
		ctx, cancel := context.WithCancel(w.t.Context())
		opts.Progress = func(p backup.Progress) {
			if p.Step == "restoring" && p.Bytes > 0 {
				cancel()
			}
		}
		_, err := backup.Restore(ctx, w.api, dir, opts)
		wantError(w.t, err, "repeat the command")
		opts.Progress = atStart("restoring", func() { // the scheduler then sees all uploads at once
			w.cordonAll(2 * time.Second)
		})
		_, err = backup.Restore(w.t.Context(), w.api, dir, opts)
		must(w.t, err)
		for _, id := range ids {
			w.want(id, text)
		}
	})
}

// S12: a backup can be restored into a frozen cluster, which stays frozen.
func TestRestoreIntoFrozenCluster(t *testing.T) {
	t.Parallel()
	dir, large := t.TempDir(), strings.Repeat("large", 400_000)
	run(t, dir, testcluster.Options{}, func(w *world) {
		w.create("small", "small", api.Spec{})
		w.create("large", large, api.Spec{})
		w.save()
	})
	run(t, dir, testcluster.Options{}, func(w *world) {
		_, err := w.api.Freeze(w.t.Context(), 0, "test")
		must(w.t, err)
		if why := w.restore().OneByOne; why != "" {
			w.t.Errorf("the contents went one by one: %s", why)
		}
		w.want("small", "small")
		w.want("large", large)
		w.spec("new", api.Spec{})
		w.Advance(time.Minute)
		if v := w.View(w.WaitLeader()); v.Freeze == nil || len(v.Chain("new").Holders) > 0 {
			w.t.Errorf("the freeze is %+v, and a new chain has the holders %+v", v.Freeze, v.Chain("new").Holders)
		}
	})
}
