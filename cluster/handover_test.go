package cluster

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

// However leadership is transferred, the next leader must continue from the old one's
// cluster time. An idle cluster commits no ticks, so the time since the last entry could
// be lost (docs/internals/rules.md#s13).
func TestHandOverKeepsClusterTime(t *testing.T) {
	for name, handOver := range map[string]func(ctx context.Context, old, to *member) error{
		"term": func(ctx context.Context, old, to *member) error { // used by the voter plan and for heartbeat changes
			server := raft.Server{ID: raft.ServerID(to.node.member.Instance()), Address: raft.ServerAddress(to.node.Address())}
			return old.node.consensus.Term().TransferLeadership(ctx, &server)
		},
		"leave":    func(ctx context.Context, old, _ *member) error { return old.node.Leave(ctx) },
		"transfer": func(ctx context.Context, old, to *member) error { return old.node.Transfer(ctx, to.cfg.Node, "test") },
		"stop":     func(_ context.Context, old, _ *member) error { old.node.handOverLeadership(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll(3, 3)
				old := w.settle(3)
				advance(20 * time.Second)
				if w.leader() != old {
					t.Fatal("another leader in a quiet cluster")
				}
				var to *member
				for _, m := range w.members {
					if m != old {
						to = m
					}
				}
				before := old.node.DecideInput(old.node.View()).Now
				if err := handOver(t.Context(), old, to); err != nil {
					t.Fatal(err)
				}
				w.until("another leader", time.Minute, func() bool { l := w.leader(); return l != nil && l != old })
				if now := w.lead().node.View().Now; now < before {
					t.Errorf("cluster time went from %v back to %v", time.Duration(before), time.Duration(now))
				}
			})
		})
	}
}

// Transfers of leadership to a voter that is dead must be refused, and must not hold up writes or
// a later transfer.
func TestTransferToDeadVoter(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		leader := w.members["n1"]
		w.makeLeader(leader)
		w.members["n3"].kill()
		refused := make(chan error)
		for _, want := range []placement.Code{placement.NotReady, placement.NotReady, placement.Invalid} {
			if want == placement.Invalid {
				w.until("n3 is dead", time.Minute, func() bool { return leader.nodeRecord("n3").State == placement.NodeDead })
			}
			go func() { refused <- leader.node.Transfer(t.Context(), "n3", "test") }()
			advance(10 * time.Millisecond)
			if _, err := leader.node.Propose(t.Context(), put("meanwhile")); err != nil {
				t.Errorf("write during a transfer: %v", err)
			}
			if err, ok := errors.AsType[*rpc.RefusedError](<-refused); !ok || err.Code != want {
				t.Errorf("transfer: %v, want %v", err, want)
			}
		}
		if err := leader.node.Transfer(t.Context(), "", "test"); err != nil {
			t.Fatal(err)
		}
		w.until("n2 leads", time.Minute, func() bool { return w.leader() == w.members["n2"] })
	})
}

// Writes must go on soon if the target of a transfer is cut off, at whichever step that happens.
func TestTransferToVanishingVoter(t *testing.T) {
	const delay = 2 * time.Millisecond
	for step := range 10 {
		t.Run(strconv.Itoa(step), func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll(3, 3)
				w.settle(3)
				w.setLease(time.Second) // so that several rounds of elections are short beside the transport's timeout
				w.until("all run with the shortest heartbeat", time.Minute, w.allRun(tuning.Shortest))
				leader := w.members["n1"]
				w.makeLeader(w.members["n2"])
				w.until("n1 does, too", time.Minute, w.allRun(tuning.Shortest))
				w.makeLeader(leader)
				w.until("n2 does, too", time.Minute, w.allRun(tuning.Shortest))
				w.net.Delay("n1", "n2", delay)
				w.net.Delay("n1", "n3", delay)
				advance(time.Second)
				ended := make(chan error)
				go func() { ended <- leader.node.Transfer(t.Context(), "n3", "test") }()
				advance(time.Duration(step)*delay + delay/2)
				w.net.Partition([]string{"n3"})
				cut := time.Now()
				<-ended
				w.until("a write", time.Minute, func() bool {
					return w.writeBy(leader, "after") == nil || w.writeBy(w.members["n2"], "after") == nil
				})
				if took := time.Since(cut); took > 3*time.Second { // simulated; the transport waits for 10 s
					t.Errorf("no write for %v", took)
				}
			})
		})
	}
}

// Writes must go on if transfers to a distant voter fail under load, and that voter then dies.
func TestTransferToDistantVoter(t *testing.T) {
	for range 20 { // the outcome depends on random choices within raft
		inBubble(t, func(t *testing.T, w *world) {
			w.startAll(3, 3)
			w.settle(3)
			leader := w.members["n1"]
			w.makeLeader(leader)
			w.net.Delay("n1", "n2", 2*time.Millisecond)
			advance(time.Second)
			w.net.Delay("n1", "n3", 100*time.Millisecond)
			writing, stop := context.WithCancel(t.Context())
			go func() {
				for wait.Sleep(writing, 20*time.Millisecond) {
					_ = w.writeBy(leader, "load")
				}
			}()
			advance(100 * time.Millisecond)
			for range 2 {
				advance(time.Millisecond)
				_ = leader.node.Transfer(t.Context(), "n3", "test") // may also succeed
			}
			w.members["n3"].kill()
			stop()
			w.write("after")
		})
	}
}
