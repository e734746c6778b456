package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

const heldLevel = fsm.Level - 1

func holdLevel(c *Config) { c.FeatureLevelMax = heldLevel }

// staysAt checks the feature level after the leader has had time to raise it.
func (w *world) staysAt(level int, when string) {
	w.t.Helper()
	advance(30 * time.Second)
	if got := w.lead().node.View().FeatureLevel; got != level {
		w.t.Fatalf("%s: feature level %d, want %d", when, got, level)
	}
}

// One node with a limit holds the level: as a bootstrap server, as a standby, and when it has been dead
// for so long that raft has dropped it. The level rises when it returns without the limit, or is removed.
func TestOneNodeHoldsTheLevel(t *testing.T) {
	sweep.Only(t)
	for _, end := range []string{"restarted", "removed"} {
		inBubble(t, func(t *testing.T, w *world) {
			do := func(body fsm.Body) {
				results, err := w.lead().node.Propose(t.Context(), fsm.Op{Actor: "test", Reason: "test", Body: body})
				if err != nil || !results[0].OK() {
					t.Fatal(results, err)
				}
			}
			w.start(1, 3)
			w.start(2, 3)
			founder := w.start(3, 3, holdLevel)
			w.settle(3)
			w.staysAt(heldLevel, "a founder has the limit")

			standby := w.start(4, 0, holdLevel, func(c *Config) { c.NonVoter = true })
			w.settle(4)
			standby.node.member.Resize(1<<30, nil) // announces the capabilities again
			founder.stop()
			w.start(3, 3)
			w.staysAt(heldLevel, "a standby has the limit")

			config := w.lead().node.View().Config
			config.DeadServerTimeout = time.Minute
			do(fsm.NewPutConfig(config))
			standby.kill()
			w.until("raft drops n4", 5*time.Minute, func() bool { return len(w.lead().node.consensus.Servers()) == 3 })
			w.staysAt(heldLevel, "a dead node has the limit")

			if end == "removed" {
				do(&fsm.RemoveNode{Node: "n4"})
			} else {
				w.start(4, 0)
			}
			w.staysAt(fsm.Level, "that node is "+end)
		})
	}
}

// A limit below the cluster's level ends a new node, and a member even without a leader. Nothing is written
// to the log, and both start without the limit afterwards.
func TestLimitBelowTheLevel(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		refused := func(m *member) {
			w.until(m.name+" ends", 5*time.Second, func() bool { return !m.running() })
			want := fmt.Sprintf("is %d, but the cluster is at feature level %d", heldLevel, fsm.Level)
			if !errors.Is(m.err, levelcap.ErrTooLow) || !strings.Contains(m.err.Error(), want) {
				t.Errorf("%s ended with %v", m.name, m.err)
			}
		}
		w.startAll(3, 3)
		w.settle(3)
		w.write("kept")
		w.staysAt(fsm.Level, "no node has a limit")
		log := w.lead().node.consensus.Raft()
		before := log.LastIndex()
		refused(w.start(4, 0, holdLevel))
		if after := log.LastIndex(); after != before {
			t.Errorf("the refused node caused %d log entries", after-before)
		}
		for _, name := range []string{"n1", "n2", "n3"} {
			w.members[name].kill()
		}
		refused(w.start(1, 3, holdLevel))
		w.startAll(3, 3)
		w.start(4, 0)
		w.settle(4)
	})
}

// Neither a restore nor a recovery raises a level that is held, even if the node with the limit is lost.
func TestHeldLevelSurvivesRestoreAndRecovery(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(4, 5)
		w.start(5, 5, holdLevel)
		w.settle(5)
		w.staysAt(heldLevel, "at the start")
		restore := func(level int) error {
			view := *w.lead().node.View()
			view.FeatureLevel = level
			var saved bytes.Buffer
			if _, err := view.WriteTo(&saved); err != nil {
				t.Fatal(err)
			}
			return w.lead().node.Restore(t.Context(), &saved, RestoreOptions{})
		}
		err := restore(fsm.Level)
		if err == nil || !strings.Contains(err.Error(), "restart n5 without --feature-level-max") {
			t.Errorf("a snapshot of a higher level: %v", err)
		}
		if err := restore(heldLevel); err != nil {
			t.Fatal(err)
		}
		w.staysAt(heldLevel, "after a restore")
		id := w.lead().node.View().ClusterID
		for _, m := range w.members {
			m.kill()
		}
		w.recover("n1", id)
		w.start(1, 5)
		w.staysAt(heldLevel, "after a recovery")
	})
}
