package supervise

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/placement"
)

// daemon is a program with a descendant that has a session of its own, no parent and nothing of its
// environment. That one writes its id to the file "left".
const daemon = `(setsid env -i X=1 /bin/sh -c 'echo $$ >left; exec /bin/sleep 60' &); `

// runTwice runs a program that owns a chain for the given time, until it has been started again. It
// calls fault once the program has got its only answer, and returns the agent's log. The desk does
// not run, as in an agent that is paused.
func (s *shop) runTwice(command string, promised time.Duration, fault func()) string {
	s.t.Helper()
	clock := awake.Clock()
	desk := NewDesk(DeskConfig{Awake: clock, Promise: func(placement.ChainID, placement.Token, time.Duration) time.Duration {
		return clock() + promised
	}})
	var log bytes.Buffer
	r := Runner{
		Command:    "cd " + s.dir + "; if [ -e left ]; then echo 1 >again; else " + command + "echo $$ >shell; fi; exec sleep 60",
		Supervisor: []string{superviseName}, DataDir: s.dir, Environ: os.Environ(), Output: os.Stderr, Desk: desk,
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
	}
	ctx, end := context.WithCancel(s.t.Context())
	defer end()
	ended := make(chan struct{})
	go func() { defer close(ended); r.Run(ctx, ctx) }()
	s.wait("left")
	s.wait("shell")
	owned := desk.changed.Next()
	go desk.Own(ctx, holder.Ownership{Chain: "c", Token: 7})
	<-owned
	if answer, err := desk.Ask(ctx, &api.OwnershipRequest{Process: first}, 0, 0); err != nil || len(answer.Owned) != 1 {
		s.t.Fatalf("the program was told %+v, %v", answer, err)
	}
	fault()
	for limit := time.After(20 * time.Second); ; {
		if _, err := os.Stat(filepath.Join(s.dir, "again")); err == nil {
			break
		}
		select {
		case <-limit:
			s.t.Fatal("the program was not started again")
		case <-time.After(pollEvery):
		}
	}
	if s.left() {
		s.t.Error("a process of the first program is left")
	}
	end()
	<-ended
	return log.String()
}

// A stopped program that owns a chain must be killed with all its processes, without any help of the
// agent. That is logged with its cause, and the program is started again.
func TestSilentProgramIsKilled(t *testing.T) {
	s := &shop{t, t.TempDir()}
	log := s.runTwice(daemon, 100*time.Millisecond, func() { _ = syscall.Kill(s.wait("shell"), syscall.SIGSTOP) })
	if want := `before its lease ended" cause="it owns chains and has stopped asking for them" chains=1`; !strings.Contains(log, want) {
		t.Errorf("the log lacks %s:\n%s", want, log)
	}
}

// R8: an adapter that was told to serve and then hangs must be killed with its servers, without any help of
// the agent. Then the step that stops the copy succeeds, so that its chain can be given back.
func TestHungAdapterIsKilled(t *testing.T) {
	s, clock := &shop{t, t.TempDir()}, awake.Clock()
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	adapter := NewAdapter(DeskConfig{
		Awake: clock, Lease: func() time.Duration { return 100 * time.Millisecond },
		Promise: func(_ placement.ChainID, _ placement.Token, limit time.Duration) time.Duration { return limit },
	}, logger)
	r := Runner{
		Command: "cd " + s.dir + "; [ -e left ] || " + daemon + "exec sleep 60", Supervisor: []string{superviseName},
		DataDir: s.dir, Environ: os.Environ(), Output: os.Stderr, Adapter: adapter, Logger: logger,
	}
	ctx, end := context.WithTimeout(t.Context(), 30*time.Second)
	defer end()
	ended := make(chan struct{})
	go func() { defer close(ended); r.Run(ctx, ctx) }()
	s.wait("left")
	ask := func() {
		if _, err := adapter.Ask(ctx, &api.AdapterRequest{Process: first}); err != nil {
			t.Fatal(err)
		}
	}
	ask()
	adapter.begin(&step{Step: serving("c")})
	ask()
	if _, err := adapter.Do(ctx, stepOf("c", holder.RolePrimary)); err != nil || s.left() {
		t.Errorf("the stop ended with %v; the server lives: %t", err, s.left())
	}
	end()
	<-ended
	if want := "killed the program and all its processes before its lease ended"; !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %s:\n%s", want, &log)
	}
}

// If the supervisor is killed, the agent must kill what is left of the program, also a process that
// only its session shows.
func TestAgentKillsForSupervisor(t *testing.T) {
	s := &shop{t, t.TempDir()}
	s.runTwice(`env -i X=1 /bin/sh -c 'echo $$ >left; exec /bin/sleep 60' & echo $PPID >boss; `, 100*time.Millisecond, func() {
		_ = syscall.Kill(s.wait("boss"), syscall.SIGKILL)
	})
}

// killLeft must find a process in a session of its own, without waiting for the next supervisor.
func TestKillLeft(t *testing.T) {
	s := &shop{t, t.TempDir()}
	s.run(t.Context(), t.Context(), stubborn+"kill -9 $PPID; sleep 60")
	if killLeft(s.dir); s.left() {
		t.Error("a process is left")
	}
}
