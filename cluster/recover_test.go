package cluster

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// After the loss of a majority of five, one survivor must continue alone with its state,
// under a new cluster id and lineage and with a restore guard. The other survivor must
// rejoin with its copies. The lost three, a majority of the old configuration, return
// together: they must end themselves and have no effect.
//
//race:sample
func TestRecover(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(5, 5)
		before := w.settle(5).node.View()
		w.until("five vote", time.Minute, func() bool { return len(w.voters(w.lead())) == 5 })
		w.write("kept")
		w.until("it has a copy", time.Minute, func() bool { v := w.lead().node.View(); return v.LiveCount(v.Chain("kept")) == 1 })
		if _, err := membership.OpenOffline(w.members["n1"].cfg.DataDir); !errors.Is(err, datadir.ErrInUse) {
			t.Errorf("the directory of a running node: %v", err)
		}
		w.until("all have it", time.Minute, func() bool { return w.members["n1"].node.View().Chain("kept") != nil })
		for _, m := range w.members {
			m.kill()
		}

		w.inDir("n1", func(d *datadir.Dir) error { return d.ReplaceClusterID("broken-off") }) // an interrupted recovery
		id := w.recover("n1", "broken-off")
		w.start(1, 5)
		w.until("n1 leads alone", time.Minute, func() bool { l := w.leader(); return l != nil && l.name == "n1" })
		view := w.lead().node.View()
		if view.ClusterID != id || id == before.ClusterID || view.Lineage == before.Lineage || len(view.RestoreGuard) == 0 || view.Chain("kept") == nil {
			t.Errorf("cluster %s, lineage %s, guard %v, chain %v", view.ClusterID, view.Lineage, view.RestoreGuard, view.Chain("kept"))
		}
		w.rejoin("n2")
		w.start(2, 5)
		w.until("n2 votes with n1", 2*time.Minute, func() bool { return len(w.voters(w.lead())) == 2 })

		for i := 3; i <= 5; i++ {
			w.start(i, 5)
		}
		for _, name := range []string{"n3", "n4", "n5"} {
			m := w.members[name]
			w.until(name+" ends itself", time.Minute, func() bool { return !m.running() })
			if m.err == nil || !strings.Contains(m.err.Error(), "recovered under another id") {
				t.Errorf("%s ended with %v", name, m.err)
			}
			if got := m.node.View().ClusterID; got == id {
				t.Errorf("%s has the state of the recovered cluster", name)
			}
		}
		w.write("next")
		if v := w.lead().node.View(); v.ClusterID != id || v.Lineage != view.Lineage {
			t.Errorf("cluster %s of lineage %s, was %s of %s", v.ClusterID, v.Lineage, id, view.Lineage)
		}
		w.rejoin("n3")
		w.start(3, 5)
		w.until("n3 is let in again", 2*time.Minute, func() bool { return len(w.voters(w.lead())) == 3 })
	})
}

// A node of a healthy cluster can be made to rejoin, for example because its log is
// damaged. It must return under its node id with its copies, and the others must not
// conclude that the cluster was recovered.
func TestRejoinHealthy(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		before := w.settle(3).node.View()
		old := w.members["n3"].node.member.Instance()
		w.members["n3"].kill()
		w.rejoin("n3")
		w.start(3, 3)
		w.until("n3 is a new instance and votes", 2*time.Minute, func() bool {
			l := w.leader()
			return l != nil && len(w.voters(l)) == 3 && w.members["n3"].node.member.Instance() != old && l.nodeRecord("n3").Instance == w.members["n3"].node.member.Instance()
		})
		advance(time.Minute)
		for name, m := range w.members {
			if !m.running() {
				t.Errorf("%s ended: %v", name, m.err)
			}
		}
		if v := w.settle(3).node.View(); v.ClusterID != before.ClusterID || v.Lineage != before.Lineage {
			t.Errorf("cluster %s of lineage %s, was %s of %s", v.ClusterID, v.Lineage, before.ClusterID, before.Lineage)
		}
	})
}

// Recovery must keep everything in a log that has a gap left by a restore, followed by
// more entries.
func TestRecoverAfterRestore(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		w.write("saved")
		var saved bytes.Buffer
		if _, err := leader.node.View().WriteTo(&saved); err != nil {
			t.Fatal(err)
		}
		w.write("forgotten")
		if err := leader.node.Restore(t.Context(), &saved, RestoreOptions{}); err != nil {
			t.Fatal(err)
		}
		w.write("later")
		survivor := w.follower(w.settle(3))
		w.until("the survivor has it", time.Minute, func() bool { return survivor.node.View().Chain("later") != nil })
		lineage := survivor.node.View().Lineage
		for _, m := range w.members {
			m.kill()
		}
		o, err := membership.OpenOffline(survivor.cfg.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		if v := o.Summary().View; v.Lineage != lineage || v.Chain("saved") == nil || v.Chain("later") == nil || v.Chain("forgotten") != nil {
			t.Errorf("found lineage %s, was %s: %v %v %v", v.Lineage, lineage, v.Chain("saved"), v.Chain("later"), v.Chain("forgotten"))
		}
		_, err = o.Recover()
		if err := errors.Join(err, o.Close()); err != nil {
			t.Fatal(err)
		}
		again := w.start(int(survivor.name[1]-'0'), 3)
		w.until("it leads", time.Minute, func() bool { return w.leader() == again })
		w.write("next")
		if v := again.node.View(); v.Chain("saved") == nil || v.Chain("later") == nil || v.Lineage == lineage {
			t.Errorf("lineage %s: %v %v", v.Lineage, v.Chain("saved"), v.Chain("later"))
		}
	})
}

// A standby runs with a longer heartbeat than the voters. If the cluster is recovered from
// one, it must use that of the voters again; otherwise it would elect slowly for an hour.
func TestRecoverStandby(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(4, 3)
		w.settle(4)
		var standby *member
		w.until("a standby runs with the longest heartbeat", time.Minute, func() bool {
			for _, m := range w.members {
				if m.node.consensus.Heartbeat() == tuning.Longest {
					standby = m
				}
			}
			return standby != nil
		})
		for _, m := range w.members {
			m.kill()
		}
		o, err := membership.OpenOffline(standby.cfg.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		_, err = o.Recover()
		if err := errors.Join(err, o.Close()); err != nil {
			t.Fatal(err)
		}
		w.start(int(standby.name[1]-'0'), 3)
		w.until("it leads", time.Minute, func() bool { return w.leader() == standby })
		advance(5 * time.Second)
		if got := standby.node.consensus.Heartbeat(); got != tuning.Harmless {
			t.Errorf("the recovered node runs with a heartbeat of %v", got)
		}
	})
}

// recover makes a stopped node the only server and returns the new cluster id.
func (w *world) recover(name, was string) string {
	w.t.Helper()
	o, err := membership.OpenOffline(w.members[name].cfg.DataDir)
	if err != nil {
		w.t.Fatal(err)
	}
	defer o.Close()
	if f := o.Summary(); f.Node != name || f.ClusterID != was || len(f.Servers) != 5 || f.Index == 0 {
		w.t.Errorf("found %+v", f)
	}
	id, err := o.Recover()
	if err != nil {
		w.t.Fatal(err)
	}
	return id
}

// rejoin resets a stopped node, so that it joins again.
func (w *world) rejoin(name string) {
	w.t.Helper()
	w.inDir(name, func(d *datadir.Dir) error { _, err := d.Reset(); return err })
}

// inDir changes the data directory of a stopped node.
func (w *world) inDir(name string, change func(*datadir.Dir) error) {
	w.t.Helper()
	dir, err := datadir.Open(w.members[name].cfg.DataDir, datadir.Options{MustExist: true})
	if err != nil {
		w.t.Fatal(err)
	}
	defer dir.Close()
	if err := change(dir); err != nil {
		w.t.Fatal(err)
	}
}
