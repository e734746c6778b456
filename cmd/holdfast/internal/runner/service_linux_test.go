package runner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/worker"
)

var _ = []promiser{(*keeper.Keeper)(nil), (*worker.Worker)(nil)}

func TestMain(m *testing.M) {
	Child()
	serveIfAsked()
	goleak.VerifyTestMain(m)
}

// daemon starts a descendant that has a session of its own, no parent and no environment, and ignores
// SIGTERM. The file CHAIN.daemon has its id.
const daemon = `(setsid env -i sh -c 'trap "" TERM; echo $$ >$0.daemon; exec sleep 60' $HOLDFAST_CHAIN &)
while [ ! -s $HOLDFAST_CHAIN.daemon ]; do sleep 0.01; done; `

// idling tells the test that the process is ready, and waits.
const idling = `echo $$ >$HOLDFAST_CHAIN.first; while :; do sleep 0.1 & wait; done`

// rig is a service with a real guard, whose lease the test controls.
type rig struct {
	lines lineWriter
	*service
	t   *testing.T
	dir string
	end atomic.Int64 // of the lease; 0 = never

	failures atomic.Int64 // that were reported
	starts   atomic.Int64 // that were reported
	stopTime time.Duration
}

func (r *rig) StopTimeout() time.Duration { return r.stopTime }

func (r *rig) ReportStart(placement.ChainID) func(error) {
	r.starts.Add(1)
	return func(err error) {
		if err != nil && !errors.Is(err, worker.ErrIdle) {
			r.failures.Add(1)
		}
	}
}

func (r *rig) Promise(_ placement.ChainID, _ placement.Token, limit time.Duration) time.Duration {
	if end := r.end.Load(); end != 0 {
		return time.Duration(end)
	}
	return limit
}

func newRig(t *testing.T, script string) *rig {
	t.Helper()
	r := &rig{t: t, dir: t.TempDir(), stopTime: 500 * time.Millisecond}
	r.lines = make(lineWriter, 4096)
	r.service = newService([]string{"/bin/sh", "sh", "-c", "cd " + r.dir + "; " + script}, &journal{r.lines})
	r.lease = r
	r.worker = r
	var err error
	if r.trees, err = openTrees(Config{Environ: os.Environ(), Stdout: os.Stderr, Stderr: os.Stderr}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.trees.killAll()
		<-r.trees.gone
	})
	return r
}

// call is one call of own.
type call struct {
	yield chan struct{}
	end   context.CancelFunc
	done  chan error
}

func (r *rig) call(chain placement.ChainID, key string) call {
	ctx, cancel := context.WithCancel(r.t.Context())
	c := call{make(chan struct{}), cancel, make(chan error, 1)}
	go func() { c.done <- r.own(ctx, holder.Ownership{Chain: chain, Token: 7, Key: key, Yield: c.yield}) }()
	return c
}

// read waits until a process has written a line to a file.
func (r *rig) read(name string) string {
	r.t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; <-time.After(2 * time.Millisecond) {
		if text, _ := os.ReadFile(filepath.Join(r.dir, name)); bytes.HasSuffix(text, []byte("\n")) {
			return strings.TrimSpace(string(text))
		}
	}
	r.t.Fatalf("no file %s", name)
	return ""
}

func (r *rig) pid(name string) int {
	pid, _ := strconv.Atoi(r.read(name))
	return pid
}

func (r *rig) exists(name string) bool { return syscall.Kill(r.pid(name), 0) == nil }

// lineWriter keeps the lines that fit.
type lineWriter chan string

func (w lineWriter) Write(b []byte) (int, error) {
	select {
	case w <- string(b):
	default:
	}
	return len(b), nil
}

// logged returns the lines so far.
func (r *rig) logged() (text string) {
	for len(r.lines) > 0 {
		text += <-r.lines
	}
	return text
}

// However an ownership ends, own must not return before the daemon of its chain is gone. That of
// another chain must live on.
func TestTreeIsGoneBeforeRelease(t *testing.T) {
	r := newRig(t, daemon+idling)
	r.call("other", "")
	r.read("other.first")
	for chain, end := range map[string]func(call){
		"yield":    func(c call) { close(c.yield) },
		"unlisted": func(c call) { c.end() },
	} {
		c := r.call(placement.ChainID(chain), "")
		r.read(chain + ".first")
		end(c)
		if err := <-c.done; err != nil || r.exists(chain+".first") || r.exists(chain+".daemon") {
			t.Errorf("%s: own returned %v, and a process may be left:\n%s", chain, err, r.logged())
		}
	}
	if !r.exists("other.first") || !r.exists("other.daemon") {
		t.Error("a process of another chain was killed")
	}
}

// After SIGTERM, a program must get time to save, although the shell that has started it dies at once.
// One that ignores the signal keeps its chain until its time is up.
func TestYieldWaits(t *testing.T) {
	r := newRig(t, `sh -c 'trap "sleep 0.1; echo 1 >saved; [ $HOLDFAST_CHAIN = deaf ] || exit" TERM; `+idling+`'; true`)
	c := r.call("good", "")
	r.read("good.first")
	close(c.yield)
	<-c.done
	if err := os.Remove(filepath.Join(r.dir, "saved")); err != nil {
		t.Errorf("the program had no time to save: %v", err)
	}
	c = r.call("deaf", "")
	r.read("deaf.first")
	close(c.yield)
	if r.read("saved"); len(c.done) > 0 {
		t.Error("the chain was given back while its program ran")
	}
	c.end()
	if <-c.done; r.exists("deaf.first") {
		t.Error("the program is left")
	}
}

// The guard must kill a tree at its deadline without any help of the worker, also after it was stopped
// itself, and must start none that is overdue.
func TestDeadline(t *testing.T) {
	r := newRig(t, daemon+"echo $PPID >guard; "+idling)
	c := r.call("c", "")
	r.read("c.first")
	_ = syscall.Kill(r.pid("guard"), syscall.SIGSTOP)
	r.trees.send(order{Tree: 1, Deadline: r.now() + 50*time.Millisecond})
	if <-c.done; r.exists("c.daemon") || !strings.Contains(r.logged(), "c: killed, because the lease was not renewed") {
		t.Error("the tree was not killed for its deadline")
	}
	r.end.Store(int64(r.now()))
	err := <-r.call("late", "").done
	if strings.Contains(r.logged(), "started") {
		t.Error("a process was started without a lease")
	}
	if !errors.Is(err, worker.ErrLeaseEnded) || r.failures.Load() > 0 {
		t.Errorf("the end of the lease counts as a failure: %v", err)
	}
}

// If the worker or the guard dies, the other one must kill all trees.
func TestOneOfTwoDies(t *testing.T) {
	for who, kill := range map[string]func(*rig){
		"worker": func(r *rig) { r.trees.killAll() },
		"guard":  func(r *rig) { _ = syscall.Kill(r.pid("guard"), syscall.SIGKILL) },
	} {
		t.Run(who, func(t *testing.T) {
			r := newRig(t, daemon+"echo $PPID >guard; "+idling)
			c := r.call("c", "")
			r.read("c.first")
			kill(r)
			if <-c.done; r.exists("c.first") || r.exists("c.daemon") {
				t.Error("a process is left")
			}
		})
	}
}

// Exit status 0 must mean idle only for a chain on demand, and only unasked. Otherwise the process is
// started again, after its daemon has been killed.
func TestExitStatusZero(t *testing.T) {
	r := newRig(t, `echo "$HOLDFAST_OWNER_TOKEN $HOLDFAST_KEY" >env; trap 'exit 0' TERM
		if [ -e $HOLDFAST_CHAIN.daemon ]; then `+idling+`; fi; `+daemon)
	if err := <-r.call("room", "a b=ü").done; !errors.Is(err, worker.ErrIdle) || r.read("env") != "7 a b=ü" {
		t.Errorf("on demand: %v, with the variables %q", err, r.read("env"))
	}
	c := r.call("room", "k")
	r.read("room.first")
	if close(c.yield); <-c.done != nil {
		t.Error("a chain that was handed over counts as idle")
	}
	c = r.call("slot", "")
	if r.read("slot.first"); r.exists("slot.daemon") || len(c.done) > 0 {
		t.Errorf("a slot was not restarted alone:\n%s", r.logged())
	}
	if err := <-r.call("nul", "a\x00b").done; !errors.Is(err, worker.ErrIdle) {
		t.Errorf("a key that no variable can hold: %v", err)
	}
}

// A chain whose command keeps failing must be given back, with the cause in the log. If it returns,
// the pauses go on growing.
func TestFailingCommand(t *testing.T) {
	r := newRig(t, "")
	r.command = []string{filepath.Join(r.dir, "script"), "script"}
	if err := os.WriteFile(r.command[0], []byte("true\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	r.remember("c", backoff{failures: failuresMax - 2, next: r.now()})
	for i, want := range []string{"check its #! line; restarting in 100ms", "giving it back after 6 failures"} {
		err := <-r.call("c", "").done
		if err == nil || !strings.Contains(err.Error(), "#! line") || r.failures.Load() != int64(i+2) {
			t.Errorf("after %d reported failures, own returns %v", r.failures.Load(), err)
		}
		if text := r.logged(); !strings.Contains(text, want) || r.failed["c"].ends != i+2 {
			t.Errorf("with %+v, the log lacks %q:\n%s", r.failed["c"], want, text)
		}
	}
}

// Pauses must double up to a limit, and begin anew after a long run. Exit status 0 is no failure. Slow
// failures count like fast ones.
func TestBackoff(t *testing.T) {
	var b backoff
	var pauses []time.Duration
	for range 70 {
		pauses = append(pauses, b.record(0, time.Second, true))
	}
	if got := fmt.Sprint(pauses[:3], pauses[69], b.failures); got != "[100ms 200ms 400ms] 30s 0" {
		t.Errorf("got %s", got)
	}
	if pause := b.record(0, forgetAfter, false); pause != pauseFirst || b.failures != 1 {
		t.Errorf("after a long run: %v, %+v", pause, b)
	}
	b.record(0, 12*time.Second, false)
	if pause := b.record(0, 2*time.Minute, false); pause != 4*pauseFirst || b.failures != 3 {
		t.Errorf("after slow failures: %v, %+v", pause, b)
	}
	if pause := b.record(0, steadyAfter, true); pause != pauseFirst || b.failures != 0 {
		t.Errorf("after a steady run that has ended well: %v, %+v", pause, b)
	}
}

// When the worker stops, a process that ignores SIGTERM must be killed after the worker's time, although its
// promise is longer. Only that one counts as killed.
func TestStopKills(t *testing.T) {
	r := newRig(t, `[ $HOLDFAST_CHAIN = deaf ] && trap "" TERM; `+idling)
	stopping := make(chan struct{})
	r.stopping = stopping
	good, deaf := r.call("good", ""), r.call("deaf", "")
	r.read("good.first")
	r.read("deaf.first")
	close(stopping)
	began := time.Now()
	close(good.yield)
	close(deaf.yield)
	<-good.done
	<-deaf.done
	if took := time.Since(began); took < r.StopTimeout() || r.killed.Load() != 1 || r.failures.Load() > 0 {
		t.Errorf("%d were killed after %v, and %d have failed", r.killed.Load(), took, r.failures.Load())
	}
}
