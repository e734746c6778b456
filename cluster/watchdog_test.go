package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// trap runs a test's code inside a pass of the leader, when that logs a message.
type trap struct {
	message string
	do      atomic.Pointer[func()]
}

// on is an option for start.
func (p *trap) on(c *Config) { c.Logger = trapLogger{c.Logger, p} }

// hang makes the next pass that reaches the trap wait until release is called, or the test ends.
func (p *trap) hang(t *testing.T) (release func()) {
	released := make(chan struct{})
	p.do.Store(new(func() {
		p.do.Store(nil)
		select {
		case <-released:
		case <-t.Context().Done():
		}
	}))
	return func() { close(released) }
}

type trapLogger struct {
	hclog.Logger
	trap *trap
}

func (l trapLogger) With(args ...any) hclog.Logger { return trapLogger{l.Logger.With(args...), l.trap} }

func (l trapLogger) Info(message string, args ...any) {
	if do := l.trap.do.Load(); do != nil && message == l.trap.message {
		(*do)()
	}
	l.Logger.Info(message, args...)
}

// passes has, for each pass of the leader, a message that it logs and a way to cause that.
var passes = []struct {
	name, message string
	provoke       func(w *world)
}{
	{"nodes and chains", "decision", func(w *world) { w.write("a") }},
	{"pools", "sessions of workers expired", func(w *world) {
		results, err := w.lead().node.Propose(w.t.Context(),
			fsm.Op{Actor: "test", Body: &fsm.PutPool{Pool: "jobs", Slots: 1, OnSilence: placement.SilenceStop}},
			fsm.Op{Actor: "test", Body: &fsm.JoinPool{Pool: "jobs", Process: placement.ProcessHash{1}}})
		if err != nil || !results[1].OK() {
			w.t.Fatal(results, err)
		}
	}},
}

// springs waits until a pass hangs in the trap.
func (w *world) springs(p *trap) {
	w.t.Helper()
	w.until("the pass hangs", time.Minute, func() bool { return p.do.Load() == nil })
}

// A leader whose pass hangs must hand over after 10 s, and be named until the pass goes on.
func TestStalledLeaderResigns(t *testing.T) {
	for _, pass := range passes {
		t.Run(pass.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				p := &trap{message: pass.message}
				w.startAll(3, 3, p.on)
				stalled := w.settle(3)
				release := p.hang(t)
				pass.provoke(w)
				w.springs(p)
				advance(9 * time.Second)
				if w.lead() != stalled || len(stalled.node.OwnConditions()) > 0 {
					t.Fatalf("it has stalled after 9 s: %v", stalled.node.OwnConditions())
				}
				w.until("another node leads", 2*time.Second, func() bool { return w.lead() != stalled })
				advance(time.Minute)
				if why := w.condition(stalled.name, placement.ConditionStalled); !strings.Contains(why, pass.name) {
					t.Errorf("the cause is %q", why)
				}
				w.onlyImpaired(stalled.name)
				w.settle(3)
				release()
				w.until("the condition ends", 2*time.Second, func() bool {
					return w.condition(stalled.name, placement.ConditionStalled) == ""
				})
			})
		})
	}
}

// A pass that hangs for ever must keep its node neither from leading again, nor from stopping.
func TestStalledPassIsLeftBehind(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		p := &trap{message: "decision"}
		w.startAll(3, 3, p.on)
		stalled := w.settle(3)
		p.hang(t)
		w.write("a")
		w.until("another node leads", 15*time.Second, func() bool { return w.lead() != stalled })
		w.makeLeader(stalled)
		w.write("b")
		advance(time.Minute)
		if w.lead() != stalled || len(stalled.node.View().Chain("b").Holders) == 0 {
			t.Fatal("the node does not work as the leader")
		}
		w.onlyImpaired("")

		p.hang(t)
		w.write("c")
		w.springs(p)
		stalled.stop()
		if stalled.err != nil {
			t.Error(stalled.err)
		}
	})
}

// A single voter cannot hand over, so every node must know that its pass hangs.
func TestStalledSingleVoter(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		p := &trap{message: "decision"}
		w.start(1, 1, p.on)
		standby := w.start(2, 0, func(c *Config) { c.NonVoter = true })
		w.settle(2)
		release := p.hang(t)
		w.write("a")
		named := func() bool { return standby.nodeRecord("n1").Condition(placement.ConditionStalled) != nil }
		w.until("the standby knows", 12*time.Second, named)
		release()
		w.until("the condition ends", 2*time.Second, func() bool { return !named() })
	})
}

// A leader that is idle, or whose passes are slow at every step, must keep the lead.
func TestSlowPassIsNoStall(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		p := &trap{message: "decision"}
		w.startAll(3, 3, p.on)
		leader := w.settle(3)
		term := leader.node.Status().Term
		advance(time.Minute)
		p.do.Store(new(func() { advance(8 * time.Second) }))
		for _, id := range []placement.ChainID{"a", "b", "c", "d"} {
			w.write(id)
			advance(8 * time.Second)
		}
		if now := leader.node.Status().Term; now != term {
			t.Errorf("the term has changed from %d to %d", term, now)
		}
	})
}

// A panic in a pass must end the process, and not leave a leader that does nothing.
func TestPanicOfLeaderEndsProcess(t *testing.T) {
	const child, bug = "HOLDFAST_TEST_CHILD", "a bug in the pass"
	for _, pass := range passes {
		t.Run(pass.name, func(t *testing.T) {
			if os.Getenv(child) == "" {
				cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
				cmd.Env = append(os.Environ(), child+"=1", "TMPDIR="+t.TempDir())
				if out, _ := cmd.CombinedOutput(); !strings.HasPrefix(string(out), "panic: "+bug) {
					t.Errorf("the process has printed:\n%.2000s", out)
				}
				return
			}
			inBubble(t, func(t *testing.T, w *world) {
				p := &trap{message: pass.message}
				w.start(1, 1, p.on)
				w.settle(1)
				p.do.Store(new(func() { panic(bug) }))
				pass.provoke(w)
				advance(time.Minute)
				fmt.Println("the process still runs") // at once, since the end of the test may let the panic through
			})
		})
	}
}
