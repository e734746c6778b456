package replicas

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
)

// newName returns a new lineage or cluster id.
func (w *World) newName() string { return fmt.Sprintf("%08x", w.entries) }

// bootstrap begins a cluster without nodes.
func (w *World) bootstrap() {
	w.entries++ // for a new name
	w.Leader = nil
	w.Cluster = simcluster.New()
	w.check = invariant.New().WithTwin()
	w.OnEntry = w.check.Entry
	w.command(&fsm.Genesis{ClusterID: w.newName(), Name: "sim", Lineage: w.newName()})
	w.origin = w.Machine.View().ClusterID
	w.command(&fsm.RaiseLevel{Level: fsm.Level})
	if r := w.command(fsm.NewPutConfig(w.config)); !r.OK() {
		w.fail("the configuration is refused: %s", r.Detail)
	}
	w.restartAll()
	w.elect()
}

// restartAll stops all nodes, and gives them the present state. Some return late.
func (w *World) restartAll() {
	w.late = nil
	for _, n := range w.machines {
		n.stop()
		n.view = w.Machine.View()
		n.clusters = slices.Insert(n.clusters, 0, n.view.ClusterID) // as after raft recover --rejoin
		if w.now > 0 && w.chance(3) {
			n.suffer(off)
		}
	}
}

// loseLogs follows the runbook for when every log is lost. The snapshot, if there is one, is restored before
// any node has joined, or some time later.
func (w *World) loseLogs() {
	w.noteLoss()
	w.bootstrap()
	switch draw := w.rng.IntN(4); {
	case w.saved == nil || draw == 0:
		w.Counts["new cluster without a snapshot"]++
	case draw == 1:
		w.Counts["restored before nodes join"]++
		w.restore()
	default:
		w.Counts["restored after nodes join"]++
		w.restoreAt = w.now + time.Duration(10+w.rng.IntN(50))*step
	}
}

// restore restores the saved snapshot, or saves one.
func (w *World) restore() {
	if w.saved == nil {
		w.save()
		return
	}
	w.rewrite(w.Machine.View())
	w.after(w.Machine.View().LeaseTTL(), &fsm.ResumePools{Lineage: w.Machine.View().Lineage})
}

// recoverLog is raft recover on a server whose log ends with the saved state. Without one, it saves.
func (w *World) recoverLog() {
	if w.saved == nil || w.saved.ClusterID != w.Machine.View().ClusterID {
		w.save()
		return
	}
	w.noteLoss()
	survivor := *w.saved
	survivor.ClusterID = w.newName()
	w.rewrite(&survivor)
	w.restartAll()
	w.after(w.Machine.View().LeaseTTL(), &fsm.ResumePools{Lineage: w.Machine.View().Lineage})
}

func (w *World) save() {
	w.note("snapshot saved")
	w.saved = w.Machine.View()
	w.savedOrigin = w.origin
}

func (w *World) rewrite(present *fsm.View) {
	var out bytes.Buffer
	w.entries++
	err := fsm.RewriteAt(w.snapshot(w.saved), present, w.newName(), w.wall(), &out)
	if err != nil && slices.ContainsFunc(w.chains, w.blocksPool) {
		w.saved = nil
		return
	}
	err = cmp.Or(err, w.check.Restored(out.Bytes()), w.Machine.Restore(&out))
	if err != nil {
		w.fail("restore: %v", err)
	}
	w.note("restored as lineage %s", w.newName())
	w.saved = nil
	w.origin = w.savedOrigin
	for _, id := range w.chains {
		if c := w.Machine.View().Chain(id); c != nil {
			w.chose(c.SHA256())
		}
	}
	w.elect()
}

// blocksPool reports whether a chain with acks has an id that a saved pool needs. Then a restore is refused.
func (w *World) blocksPool(id placement.ChainID) bool {
	c := w.Machine.View().Chain(id)
	return c != nil && c.Spec.Acks != nil && w.saved.ReservedBy(id) != nil
}

func (w *World) snapshot(v *fsm.View) *bytes.Buffer {
	var out bytes.Buffer
	_, err := v.WriteTo(&out)
	w.failed = cmp.Or(w.failed, err)
	return &out
}

// reload makes a server that has started from a snapshot the leader.
func (w *World) reload() {
	w.checkSnapshot()
	w.failed = cmp.Or(w.failed, w.Machine.Restore(w.snapshot(w.Machine.View())))
	w.elect()
}

// checkSnapshot checks same-state.
func (w *World) checkSnapshot() {
	live := w.Machine.View()
	loaded, err := fsm.ReadSnapshot(w.snapshot(live))
	if err != nil {
		w.fail("same-state: %v", err)
		return
	}
	for _, id := range w.chains {
		if a, b := describe(live, id), describe(loaded, id); a != b {
			w.fail("same-state: a snapshot changes\n%s\nto\n%s", a, b)
		}
	}
	for _, n := range w.machines {
		a := live.Tasks(n.id)
		b := loaded.Tasks(n.id)
		if !slices.Equal(a.Keep, b.Keep) || !reflect.DeepEqual(a.Discard, b.Discard) {
			w.fail("same-state: a snapshot changes the tasks of node %s from %+v to %+v", n.id, a, b)
		}
	}
}
