package cluster

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Without a Runner, the node must serve an external one: it has no holder loop, and is
// alive as long as the runner asks for its assignments. If the runner is silent, the node
// must become sick, with the reason in the leader's log, and recover by itself when the
// runner is back. A long blocking request must not count as silence.
//
//race:sample
func TestExternalRunner(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		m := w.start(4, 0, func(c *Config) { c.Runner = nil })
		state := func(want placement.NodeState) func() bool {
			return func() bool { n := w.lead().nodeRecord("n4"); return n != nil && n.State == want }
		}
		w.until("it is alive", time.Minute, state(placement.NodeAlive))
		advance(runnerSilenceMax - 5*time.Second)
		if !state(placement.NodeAlive)() {
			t.Error("it is not alive before the program was silent for long")
		}
		w.until("it is sick without its program", time.Minute, state(placement.NodeSick))
		err := m.node.externalRunner.checkActive()
		if err == nil || !strings.Contains(err.Error(), "the external runner has not asked for assignments for") {
			t.Errorf("the probe says %v", err)
		}
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { // the runner; its blocking reads take longer than it may be silent
			defer close(ended)
			for ctx.Err() == nil {
				answered := m.node.RunnerRequest()
				wait.Sleep(ctx, 2*runnerSilenceMax)
				answered()
				wait.Sleep(ctx, time.Second)
			}
		}()
		defer func() { end(); <-ended }()
		w.until("it is alive with its program", 10*time.Second, state(placement.NodeAlive))
		for range 90 {
			advance(time.Second)
			if !state(placement.NodeAlive)() {
				t.Fatal("it is not alive while the program asks")
			}
		}
	})
}
