package backup_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

func (w *world) restoreChain(id string) *backup.ChainRestored {
	w.t.Helper()
	done, err := backup.RestoreChain(w.t.Context(), w.api, w.dir, id, w.confirmed())
	must(w.t, err)
	return done
}

// The owner of a chain saves for the last time before the chain is put back. That content is kept,
// and the next owner finds the one of the backup. The same holds if the owner's machine hangs, or
// the chain was deleted.
func TestRestoreChain(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{}, func(w *world) {
		t := w.t
		w.create("a", "good", api.Spec{Owned: new(true), Labels: map[string]string{"tier": "gold"}})
		w.create("other", "old", api.Spec{})
		w.save()
		owner := w.started("a", 1)
		w.put("a", "bad", client.AsOwner(owner.token))
		w.spec("a", api.Spec{})
		w.put("other", "new")
		before := w.chain("a")
		plan, err := backup.RestoreChain(t.Context(), w.api, w.dir, "a", backup.RestoreOptions{})
		if err != nil || string(plan.Kept) != sumOf("bad") || plan.Owner == "" || w.chain("a").Generation != before.Generation {
			t.Fatalf("dry run: %+v, %v", plan, err)
		}
		next := func(owners int) {
			t.Helper()
			last := owner
			if owner = w.started("a", owners); owner.content != "good" || owner.token <= last.token || w.chain("a").Spec.Labels["tier"] != "gold" {
				t.Fatalf("after %+v, the next owner has %+v; chain: %+v", last, owner, w.chain("a"))
			}
		}

		w.setOnYield(func(o holder.Ownership) {
			<-time.After(2 * time.Second) // a slow save
			w.put("a", "last save", client.AsOwner(o.Token))
		})
		if done := w.restoreChain("a"); string(done.Kept) != sumOf("last save") {
			t.Fatalf("restored %+v", done)
		}
		w.setOnYield(nil)
		next(2)
		w.want("other", "new")
		w.Advance(time.Minute)
		_, err = w.api.RevertChain(t.Context(), "a", sumOf("last save"), "test")
		must(t, err)
		if owner = w.started("a", 3); owner.content != "last save" {
			t.Fatalf("after the revert, the owner has %+v", owner)
		}

		w.delete("a")
		if done := w.restoreChain("a"); !done.Created {
			t.Fatalf("restored %+v", done)
		}
		next(4)

		w.Settle()
		w.put("a", "bad again", client.AsOwner(owner.token))
		hangs := w.WaitOwner("a")
		w.use(w.Client(hangs%3 + 1))
		if w.WaitLeader() == hangs {
			_, err = w.api.TransferLeadership(t.Context(), "", "test")
			must(t, err)
		}
		w.Pause(hangs)
		w.restoreChain("a")
		next(5)
	})
}

// A restored chain has the named resources and the isolation of the backup, also if that has none.
// The history knows those that it had before.
func TestRestoreChainGoals(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{Zones: []string{"a", "b", "c"}, Resources: map[string]float64{"cpu": 4}}, func(w *world) {
		strict := api.Spec{Uses: map[string]float64{"cpu": 1}, Isolate: "zone"}
		w.create("plain", "x", api.Spec{})
		w.create("strict", "x", strict)
		w.save()
		w.spec("plain", strict)
		w.spec("strict", api.Spec{Uses: map[string]float64{}, Isolate: api.IsolateNone})
		w.Advance(time.Second)
		then := time.Now()
		w.Advance(time.Second)
		w.restoreChain("plain")
		w.restoreChain("strict")
		past, err := w.api.ChainAt(w.t.Context(), "plain", then.Format(time.RFC3339Nano))
		must(w.t, err)
		for name, spec := range map[string]api.Spec{"strict": w.chain("strict").Spec, "plain before": past.Spec} {
			if spec.Uses["cpu"] != 1 || spec.Isolate != "zone" {
				w.t.Errorf("%s has %v and %q", name, spec.Uses, spec.Isolate)
			}
		}
		if spec := w.chain("plain").Spec; spec.Uses != nil || spec.Isolate != "" {
			w.t.Errorf("plain has %v and %q", spec.Uses, spec.Isolate)
		}
	})
}

func (w *world) setOnYield(do func(holder.Ownership)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.onYield = do
}

// A restore of a chain that is refused or interrupted leaves the chain as it was.
func TestRestoreChainFails(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{}, func(w *world) {
		t := w.t
		for _, id := range []string{"a", "damaged", "deleted", "early"} {
			w.create(id, "saved "+id, api.Spec{Owned: new(id == "a")})
		}
		w.spec("unwritten", api.Spec{})
		w.save()
		w.delete("early")
		w.save()
		w.put("a", "present", client.AsOwner(w.started("a", 1).token))
		w.put("unwritten", "present")
		w.delete("deleted")
		flip(t, fileOf(w.dir, "saved damaged"))
		for id, words := range map[string]string{
			"damaged": "has lost the content", "early": "--backup 1", "never": "no other backup", "unwritten": "delete it and repeat",
		} {
			_, err := backup.RestoreChain(t.Context(), w.api, w.dir, id, w.confirmed())
			wantError(t, err, words)
		}
		for _, id := range []string{"a", "deleted"} {
			ctx, cancel := context.WithCancel(t.Context())
			opts := w.confirmed()
			opts.Progress = atStart("restoring", cancel)
			_, err := backup.RestoreChain(ctx, w.api, w.dir, id, opts)
			wantError(t, err, "is as it was")
		}
		if owner := w.started("a", 2); owner.content != "present" {
			t.Errorf("the next owner has %+v", owner)
		}
		_, err := w.api.Chain(t.Context(), "deleted")
		wantError(t, err, "unknown-chain")
		_, err = w.api.UndeleteChain(t.Context(), "deleted", "test")
		must(t, err)
		w.Settle()
		w.want("deleted", "saved deleted")
	})
}

// A backup has no data of a chain with acks, and acks never change. So no chain is put back that had them
// then, or has them now.
func TestRestoreChainWithAcks(t *testing.T) {
	t.Parallel()
	run(t, t.TempDir(), testcluster.Options{}, func(w *world) {
		w.create("now", "saved", api.Spec{})
		w.spec("then", api.Spec{Acks: new(1)})
		w.save()
		w.delete("now")
		w.spec("now", api.Spec{Acks: new(1)})
		for id, words := range map[string]string{"then": "with the tools of its software", "now": "is a database now"} {
			before := w.chain(id).Generation
			_, err := backup.RestoreChain(w.t.Context(), w.api, w.dir, id, w.confirmed())
			wantError(w.t, err, words)
			if w.chain(id).Generation != before {
				w.t.Errorf("chain %s has changed", id)
			}
		}
	})
}
