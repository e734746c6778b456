package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// A node can stop after raft was restarted while entries waited for a slow state machine. raft
// never answers the callers of entries that are committed but not applied when it shuts down.
func TestStopAfterRestartWithUnappliedEntries(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var slow atomic.Bool
		var last atomic.Pointer[[]byte]
		m := w.start(1, 1, func(c *Config) {
			c.OnApply = func(_, _ uint64, data []byte) {
				last.Store(&data)
				if slow.CompareAndSwap(true, false) {
					<-time.After(time.Second)
				}
			}
		})
		w.settle(1)
		runtime := m.node.consensus
		slow.Store(true)
		runtime.Raft().Apply(*last.Load(), 0) // like an entry of the last leader: no proposer waits for it
		for range 30 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			runtime.Term().Barrier(ctx)
			cancel()
		}
		if err := runtime.SetHeartbeat(t.Context(), 2*tuning.Shortest, "the test wants it"); err != nil {
			t.Fatal(err)
		}
		if m.stop(); m.err != nil {
			t.Errorf("stop: %v", m.err)
		}
	})
}
