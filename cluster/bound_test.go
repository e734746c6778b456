package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// Large entries that are too few for a snapshot must not make the log grow beyond its limit. A leader that was cut off
// with an uncommitted entry catches up, although the others have truncated their logs since.
func TestLogIsBoundedInBytes(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		const limit = 600 << 10
		w.startAll(3, 3, func(c *Config) { c.Snapshots.LogBytes = limit })
		old := w.settle(3)
		w.net.Partition([]string{old.name})
		if err := w.writeBy(old, "uncommitted"); err == nil {
			t.Fatal("a leader without a majority has committed")
		}
		advance(10 * time.Second)
		leader := w.lead()
		ops := make([]fsm.Op, 20)
		for i := range ops {
			ops[i] = put(fmt.Sprint("c", i))
			ops[i].Reason = strings.Repeat("x", 200)
		}
		for range 600 {
			if _, err := leader.node.Propose(t.Context(), ops...); err != nil {
				t.Fatal(err)
			}
		}
		info, err := os.Stat(filepath.Join(w.root, leader.name, "raft", "log.db"))
		if err != nil || info.Size() > 3*limit {
			t.Errorf("the log has %d bytes: %v", info.Size(), err)
		}
		w.net.Heal()
		w.until("the old leader has caught up", time.Minute, func() bool { return old.node.View().Index >= leader.node.View().Index })
	})
}
