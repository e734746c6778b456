//go:build e2e && linux

package postgres

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// TestLifeOfATenant: positions prove what the rules need, through crashes and repeated timelines. Making the copies
// takes most of the time, so all cases share them.
func TestLifeOfATenant(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, "abc")
	for _, n := range nodes {
		n.restart()
	}
	a, b, c := nodes[0], nodes[1], nodes[2]
	beginEmpty(t, a, b, c)
	lockOut(t, a, b, c)
	repeatTimeline(t, a, b, c)
	c.crash()
	if a.seal().Offset > b.seal().Offset {
		a, b = b, a
	}
	forgetUnreached(t, a, b)
	loseData(t, a, c)
}

// beginEmpty: an empty copy is at zero only outside of the members, and lets nobody in.
func beginEmpty(t *testing.T, a, b, c *node) {
	if at := a.do(sealedStep()).Position; at != nil {
		t.Fatalf("a member without data is at %v", at)
	}
	for _, n := range []*node{a, b, c} {
		if at := n.until(holder.Step{Role: holder.RoleSealed}, hasPosition).Position; *at != (placement.Position{}) {
			t.Fatalf("an empty copy is at %v", at)
		}
	}
	a.wantRefused("app", "SELECT 1", "rejects")
	a.promote(5)
	a.wantRefused("app", "SELECT 1", "rejects")
	a.serve(b, c)
	a.client("CREATE TABLE kept AS SELECT 1 AS v")
	a.wantRefused("app", "DELETE FROM holdfast.token", "denied")
	a.want("SELECT lower('Ä') || upper('ö') || ('Ä' ILIKE 'ä')", "äÖtrue")
	a.serve(b, c)
	// A replica that streams leaves the primary alone.
	state := b.until(a.replicaStep(), func(s holder.CopyState) bool {
		return b.Server.(*controller).job == nil && s.SizeBytes != nil && hasAppliedAll(s)
	})
	if *state.SizeBytes < 1<<20 || *state.Applied != state.Position.Offset ||
		state.Progress == 0 || state.Warning != "" {
		t.Fatalf("a new replica at %v has %d bytes, has applied %d, and reports %+v",
			state.Position, *state.SizeBytes, *state.Applied, state.Health)
	}
}

// lockOut: sealed replicas confirm nothing. A commit that waits gets no answer, and a slow login ends.
func lockOut(t *testing.T, a, b, c *node) {
	b.seal()
	c.seal()
	slow, err := net.Dial("tcp", a.state.Address)
	check(t, err)
	defer slow.Close()
	commit := make(chan error, 1)
	go func() {
		_, err := a.try("app", "INSERT INTO kept VALUES (-1)")
		commit <- err
	}()
	a.awaitAdmin("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'", "1")
	if state := a.do(holder.Step{Role: holder.RolePrimary, Member: true, Token: 5}); state.Role != holder.RolePrimary {
		t.Fatalf("the primary has not survived: %+v", state)
	}
	if <-commit == nil {
		t.Fatal("a commit has succeeded without a replica")
	}
	slow.SetReadDeadline(time.Now().Add(patience))
	if _, err := slow.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("the slow login has not ended: %v", err)
	}
	a.crash()
}

// repeatTimeline: two promotions choose one timeline number, and neither stale copy keeps its branch.
func repeatTimeline(t *testing.T, a, b, c *node) {
	b.promote(6)
	b.crash()
	c.promote(7)
	_, first := b.history()
	if _, second := c.history(); filepath.Base(first) != filepath.Base(second) {
		t.Fatalf("the timelines are %s and %s", first, second)
	}
	c.serve(a, b)
	c.client("INSERT INTO kept VALUES (2)")
	c.serve(a, b)
}

// forgetUnreached: a copy that knows of a promotion, and has nothing of it, leads from its own timeline.
func forgetUnreached(t *testing.T, a, b *node) {
	b.promote(8)
	before := a.seal()
	a.crash()
	h, file := b.history()
	check(t, os.WriteFile(a.file("data/pg_wal/"+filepath.Base(file)), []byte(h), 0o600))
	if after := a.seal(); after != before {
		t.Fatalf("the position has moved from %v to %v", before, after)
	}
	a.promote(9)
	if h, _ := a.history(); h.has(8) {
		t.Fatalf("the history is %q", h)
	}
	a.serve()
	a.wantKept("1 2")
}

// loseData: a paused primary is killed when it must stop, a wrong position promotes nothing, and a lost directory
// is no position.
func loseData(t *testing.T, a, c *node) {
	session := a.session("app", "SELECT 1")
	pause(t, a.postmaster())
	state, err := a.doWithin(patience, holder.Step{Role: holder.RolePrimary, Member: true, Token: 9})
	if err != nil || state.Role != holder.RoleSealed || !strings.Contains(state.Warning, "killed") {
		t.Fatalf("got %+v and %v", state, err)
	}
	if _, err := execute(t.Context(), session, "SELECT 1"); err == nil {
		t.Fatal("a session has outlived the postmaster")
	}
	a.seal()
	wrong := holder.Step{Role: holder.RolePrimary, Member: true, Token: 10, Promote: true}
	wrong.From = &placement.Position{Token: 9, Offset: 1}
	if state := a.do(wrong); state.Role != holder.RoleSealed {
		t.Fatalf("got %+v", state)
	}
	c.seal()
	check(t, os.Rename(c.file("data"), c.file("damaged")))
	if at := c.do(sealedStep()).Position; at != nil {
		t.Fatalf("a copy without data is at %v", at)
	}
}

func pause(t *testing.T, id int) {
	t.Helper()
	check(t, syscall.Kill(id, syscall.SIGSTOP))
	eventually(t, func() error { return unless(readProcess(id).state == "T", "process %d is not paused", id) })
}

// diverge gives a primary a write that its sealed replica lacks, and promotes the replica.
func diverge(a, b *node) {
	b.seal()
	a.client("SET synchronous_commit = local; INSERT INTO kept VALUES (-1)")
	a.admin("CHECKPOINT")
	a.seal()
	b.promote(a.token + 1)
}

// TestRewind: an old primary loses its unconfirmed write by a rewind. Meanwhile it has no position, and afterwards
// a stop keeps the one that it has.
func TestRewind(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, "ab")
	a, b := nodes[0], nodes[1]
	a.env["POSTGRES_BIN"] = wrapPrograms(t, map[string]string{
		"pg_basebackup": "exit 1",
		"pg_rewind":     `cd ` + a.home + `; touch rewinds; until [ -e go ]; do sleep 0.05; done; exec $REAL "$@"`,
	})
	a.restart()
	b.restart()
	a.begin(b)
	diverge(a, b)
	b.serve()
	b.do(b.servingStep(a))
	a.until(b.replicaStep(), func(holder.CopyState) bool { return exists(a.file("rewinds")) })
	before := a.do(b.replicaStep())
	if before.Position != nil {
		t.Fatalf("a copy under pg_rewind is at %v", before.Position)
	}
	check(t, os.WriteFile(a.file("go"), nil, 0o600))
	b.serve(a)
	if a.state.Progress == before.Progress {
		t.Fatal("the rewind has shown no progress")
	}
	sealed := a.seal()
	check(t, a.Stop(t.Context()))
	a.wantRefused("postgres", "SELECT 1", "refused")
	if at := a.seal(); at != sealed {
		t.Fatalf("a stop has moved the position from %v to %v", sealed, at)
	}
	a.promote(3)
	a.serve()
	a.wantKept("1")
}

// TestFailingBackup: once several base backups in a row have failed, every step fails, also during the next
// attempt, although the node seals the copy after each failure. When one succeeds, the replica follows.
func TestFailingBackup(t *testing.T) {
	t.Parallel()
	a := newNodes(t, "a")[0]
	a.restart()
	a.until(holder.Step{Role: holder.RoleSealed}, hasPosition)
	a.promote(1)
	b := newNodes(t, "b")[0]
	b.env["POSTGRES_BIN"] = wrapPrograms(t, map[string]string{"pg_basebackup": `cd ` + b.home + `
		echo >>attempts; [ $(wc -l <attempts) -gt 3 ] || { echo "error: no luck" >&2; exit 1; }
		touch waits; until [ -e go ]; do sleep 0.05; done; exec $REAL "$@"`})
	b.restart()
	a.do(a.servingStep(b))
	seal := sealedStep()
	seal.Members = []placement.NodeID{a.id, b.id}
	next := a.replicaStep()
	var state holder.CopyState
	var err error
	stepLikeANode := func() {
		state, err = b.doWithin(patience, next)
		next = a.replicaStep()
		if err != nil {
			next = seal
		}
	}
	eventually(t, func() error {
		stepLikeANode()
		return unless(exists(b.file("waits")), "there is no fourth attempt; the step ends with %v", err)
	})
	for range 3 {
		stepLikeANode()
		wantError(t, err, "no luck")
	}
	check(t, os.WriteFile(b.file("go"), nil, 0o600))
	eventually(t, func() error {
		stepLikeANode()
		return unless(state.Role == holder.RoleReplica && hasPosition(state), "got %+v and %v", state, err)
	})
	a.serve(b)
}
