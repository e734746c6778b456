//go:build e2e && linux

package redis

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
)

// After a graceful stop of all copies, each has its position, also without snapshots, and one can lead.
func TestGracefulStopKeepsPosition(t *testing.T) {
	t.Parallel()
	x := newTenant(t, `save ""`, nil)
	x.a.dial().write("k", "v")
	had := x.a.serving(5, "b").Position
	x.a.restart("", nil)
	x.b.restart("", nil)
	state := x.a.do(leading(5, true, "b"))
	if state.Role != holder.RoleSealed || state.Position == nil || state.Position.Offset < had.Offset {
		t.Fatalf("a primary that was at %v has the state %+v", had, state)
	}
	if *state.SizeBytes == 0 {
		t.Error("its size is 0")
	}
	seal := x.b.sealed().Position
	x.b.Kill() // it has not followed since it saved
	wantPosition(t, x.b.sealed().Position, seal)
	x.b.takeOver(6, seal, x.a)
	x.b.dial().want("GET k", "v")
}

// A copy that has followed or led since it saved has no position after a crash, though its file is the same.
func TestMarkGoesBeforeWrites(t *testing.T) {
	t.Parallel()
	x := newTenant(t, `save ""`, nil)
	x.a.stop()
	x.b.stop()
	saved := map[*node]holder.CopyState{x.a: x.a.sealed(), x.b: x.b.sealed()}
	x.a.takeOver(6, saved[x.a].Position, x.b)
	x.a.dial().write("k", "v")
	for n, before := range saved {
		n.Kill()
		state := n.sealed()
		wantPosition(t, state.Position, nil)
		wantPosition(t, state.Unproven, before.Position)
	}
}

// After a power cut, the snapshots rank the copies, and an operator's grant goes on with their data.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	x.a.dial().write("k", "old")
	x.b.sealed()
	x.a.dial().want("SET k new", "+OK")
	for _, n := range []*node{x.a, x.b} {
		until(t, "it has saved", func() bool { return n.operator().ask("SAVE") == "+OK" })
		n.Kill()
	}
	a := x.a.step(holder.Step{Role: holder.RoleSealed}, false)
	b := x.b.sealed()
	if a.Position != nil || b.Position != nil || a.Unproven.Offset <= b.Unproven.Offset {
		t.Fatalf("the states are %+v and %+v", a, b)
	}
	x.a.restart("", nil) // to save proves nothing
	wantPosition(t, x.a.sealed().Position, nil)
	x.a.takeOver(6, nil, x.b)
	x.a.dial().want("GET k", "new")
	x.b.operator().want("GET k", "new")
}

// R6: a copy with an old snapshot gets a position only from a full sync, although a partial one would do.
func TestOldSnapshotNeedsFullSync(t *testing.T) {
	t.Parallel()
	x := newTenant(t, `save ""`, nil)
	x.b.operator().want("SAVE", "+OK")
	x.a.dial().write("k", "v")
	x.b.Kill()
	x.a.serving(5)
	wantPosition(t, x.b.following(x.a, 5).Position, nil)
	x.a.fill(leading(5, true, "b"), x.b)
	replies, err := x.a.link.ask(t.Context(), words("INFO stats"))
	if err != nil {
		t.Fatal(err)
	}
	if partial := parseInfo(replies[0])["sync_partial_ok"]; partial != "0" {
		t.Errorf("there were %s partial syncs", partial)
	}
}

// A replica of an idle tenant puts what a full sync has brought on its disk.
func TestSnapshotAfterFullSync(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	x.a.dial().write("k", "v")
	c := newNode(t, "c", x.a.id, "save 1 1", nil)
	x.a.fill(leading(5, true, "b", "c"), c)
	until(t, "there is a snapshot", func() bool {
		c.following(x.a, 5)
		_, err := os.Stat(c.path(dumpFile))
		return err == nil
	})
	c.Kill()
	c.sealed()
	c.operator().want("GET k", "v")
}

// A mark holds only for the data for which it was written, and only if no other adapter has run since.
func TestMarkWithOtherFiles(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(n *node, older []byte){
		"lost save":     func(n *node, older []byte) { os.WriteFile(n.path(dumpFile), older, 0o600) },
		"no data":       func(n *node, _ []byte) { os.Remove(n.path(dumpFile)) },
		"damaged mark":  func(n *node, _ []byte) { os.WriteFile(n.path(markFile), []byte("{}"), 0o600) },
		"other adapter": func(n *node, _ []byte) { os.WriteFile(n.path(configFile), []byte("port 1\n"), 0o600) },
		"damaged data":  func(n *node, older []byte) { os.WriteFile(n.path(dumpFile), older[:len(older)/2], 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newTenant(t, `save ""`, nil)
			x.b.operator().want("SAVE", "+OK")
			older, _ := os.ReadFile(x.b.path(dumpFile))
			x.a.dial().write("k", "v")
			x.b.stop()
			change(x.b, older)
			state := x.b.sealed()
			wantPosition(t, state.Position, nil)
			if name == "damaged data" {
				wantWarning(t, state, unreadableFile)
			}
			x.a.fill(leading(5, true, "b"), x.b)
			x.b.operator().want("GET k", "v")
		})
	}
}

// A server that takes long to read its file reports progress, and gets its position at the end.
func TestSlowLoad(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "rdbcompression no", nil)
	x.a.dial().want(`EVAL "for i=1,9999 do redis.call('SET', i, string.rep('x', 999)) end" 0`, "$-1")
	seal := x.a.sealed().Position
	x.a.restart("key-load-delay 20000\nloading-process-events-interval-bytes 1024", nil)
	var failure error
	until(t, "there is progress", func() bool {
		state, err := x.a.attempt(patience, holder.Step{Role: holder.RoleSealed})
		failure = err
		return state.Progress > 0
	})
	if !errors.Is(failure, errStarting) {
		t.Fatalf("the step ends with %v, so the copy counts as lost", failure)
	}
	x.a.operator().want("CONFIG SET key-load-delay 0", "+OK")
	wantPosition(t, x.a.sealed().Position, seal)
}

// A server that cannot save warns, takes writes, can be promoted, and is not ended by a stop.
func TestSavingFails(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "save 3600 1", nil)
	until(t, "a directory is in the way", func() bool {
		os.Remove(x.a.path(dumpFile))
		return os.Mkdir(x.a.path(dumpFile), 0o700) == nil
	})
	x.a.operator().want("BGSAVE SCHEDULE", "+")
	until(t, "there is a warning", func() bool { return x.a.serving(5, "b").Warning != "" })
	wantWarning(t, x.a.serving(5, "b"), "stopping the agent now loses the copy's data")
	x.a.dial().write("k", "v")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := x.a.Stop(ctx); err == nil {
		t.Fatal("the stop has succeeded")
	}
	x.a.dial().want("GET k", "-NOAUTH")
	x.a.takeOver(6, x.a.sealed().Position, x.b)
	x.a.dial().want("GET k", "v")
}

// A server starts with its data and position, again and again, although its volume has no room for a new file.
func TestStartOnFullVolume(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	x := newTenant(t, "", nil)
	x.a.dial().write("k", "v")
	seal := x.a.sealed().Position
	x.a.stop()
	for _, settings := range []string{"maxmemory-policy allkeys-random", ""} {
		x.a.Kill()
		x.a.reopen(settings, nil)
		until(t, "the server has started", func() bool {
			os.Symlink("/dev/full", x.a.path(".tmp-"+configFile))
			state, err := x.a.attempt(patience, holder.Step{Role: holder.RoleSealed})
			if errors.Is(err, syscall.ENOSPC) {
				t.Fatal(err)
			}
			return state.Position != nil
		})
		wantPosition(t, x.a.sealed().Position, seal)
		x.a.operator().want("GET k", "v")
	}
}

// The supervisor's SIGTERM to the adapter's process group does not reach a server, which must be sealed first.
func TestServerHasItsOwnGroup(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "", nil)
	if group, err := syscall.Getpgid(x.a.process.cmd.Process.Pid); err != nil || group == syscall.Getpgrp() {
		t.Errorf("the server is in group %d, with the error %v", group, err)
	}
}

// A signal to every process of the agent leaves the end of a server to the adapter, so the copy keeps its position.
func TestSignalsDoNotEndServer(t *testing.T) {
	t.Parallel()
	x := newTenant(t, `save ""`, nil)
	x.a.dial().write("k", "v")
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		if err := x.b.process.cmd.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 { // Redis would end at its next timer, within 100 ms
		if x.b.process.endsSoon() {
			t.Fatal(x.b.process.failure())
		}
	}
	x.b.restart("", nil)
	x.a.sealed()
	x.b.takeOver(6, x.b.sealed().Position, x.a)
	x.b.dial().want("GET k", "v")
}
