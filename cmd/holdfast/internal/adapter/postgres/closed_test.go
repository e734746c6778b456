//go:build e2e && linux

package postgres

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// TestManySavepoints: copies that accept no connection, because a transaction with many savepoints was open at
// their checkpoint, tell their exact positions, follow, are rewound and lead. None is copied anew.
func TestManySavepoints(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "abc", "")
	a, b, c := nodes[0], nodes[1], nodes[2]
	for _, n := range nodes {
		check(t, os.WriteFile(n.file("data/PG_VERSION.mine"), []byte(n.id), 0o600))
	}
	a.openSavepoints(b, c)
	restartReplica(t, a, b, c)
	cutPower(t, a, b, c)
	b.wantKept("1 2 3")
	if mark, _ := os.ReadFile(c.file("data/PG_VERSION.mine")); string(mark) != "c" {
		t.Fatalf("the replica has the files of %q", mark)
	}

	b.openSavepoints(c)
	c.crash()
	b.serve(c)
	c.wantClosed()
	b.handOver(c)
	c.wantKept("1 2 3")
}

// openSavepoints leaves such a transaction open, and makes it part of the last checkpoint of each copy.
func (n *node) openSavepoints(replicas ...*node) {
	n.t.Helper()
	n.session("app", "BEGIN"+strings.Repeat("; SAVEPOINT s; INSERT INTO kept VALUES (-1); RELEASE s", 70))
	n.client("UPDATE kept SET v = v") // a checkpoint knows only of transactions before the last that has ended
	n.admin("CHECKPOINT")
	n.serve(replicas...)
	for _, r := range replicas {
		r.admin("CHECKPOINT")
	}
}

func (n *node) wantClosed() {
	n.t.Helper()
	n.wantRefused("postgres", "SELECT 1", codeCannotConnectNow)
}

// sealWhole seals a copy, and fails if a step says that it has lost data.
func (n *node) sealWhole() placement.Position {
	n.t.Helper()
	at := n.do(sealedStep()).Position
	if at == nil {
		n.t.Fatalf("%s has no position: %+v", n.id, n.state)
	}
	return *at
}

// restartReplica: a replica that restarts under a live primary streams again, and confirms commits.
func restartReplica(t *testing.T, a, b, c *node) {
	b.crash()
	b.sealWhole()
	a.serve(b, c)
	b.wantClosed()
	// Records cross pages and segments, and one ends a segment early.
	a.client("CREATE TABLE wide AS SELECT repeat(md5(i::text), 30) FROM generate_series(1, 2000) i")
	a.admin("SELECT pg_logical_emit_message(false, 'long', repeat('x', 1500000)); SELECT pg_switch_wal()")
	a.client("INSERT INTO kept VALUES (2)")
	a.serve(b, c)
	b.wantClosed()

	told := c.seal()
	c.crash()
	if read := c.sealWhole(); read != told {
		t.Fatalf("the server has told position %v, and its files have %v", told, read)
	}
	c.wantClosed()
	a.client("INSERT INTO kept VALUES (3)")
}

// cutPower: the only replica with the last commit leads. The old primary has more, and is rewound.
func cutPower(t *testing.T, a, b, c *node) {
	b.seal()
	a.client("SET synchronous_commit = local; INSERT INTO kept VALUES (-2)")
	for _, n := range []*node{a, b, c} {
		n.crash()
	}
	first, second, third := a.sealWhole(), b.sealWhole(), c.sealWhole()
	if first.Compare(second) <= 0 || second.Compare(third) <= 0 || third.Token != a.token {
		t.Fatalf("the positions are %v, %v and %v", first, second, third)
	}
	a.wantClosed()
	b.wantClosed()
	b.promote(2)
	if h, _ := b.history(); h.switches()[1] != second.Offset {
		t.Fatalf("a copy at %v has begun the history %q", second, h)
	}
	b.serve(a, c)
	if !strings.Contains(a.log(), "pg_rewind: Done") {
		t.Fatal("the old primary was not rewound")
	}
}

// TestUnknownIsNotLost: a copy whose replay has not ended says so. One whose WAL ends before its data is consistent
// has no position.
func TestUnknownIsNotLost(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	a.openSavepoints(b)
	a.client("CREATE TABLE wide AS SELECT repeat(md5(i::text), 30) FROM generate_series(1, 3000) i")
	a.serve(b)
	before := b.seal()
	check(t, b.Stop(t.Context())) // its files now need all its WAL

	s := b.Server.(*controller).server
	check(t, s.start(t.Context(), ""))
	var startup int
	eventually(t, func() error {
		startup = s.titled(startupTitle)
		return unless(startup != 0, "no process replays")
	})
	pause(t, startup)
	state, err := b.doWithin(patience, sealedStep())
	if !errors.Is(err, errStarting) || !strings.HasPrefix(err.Error(), primaries.NoPositionYet) || state.Progress == 0 {
		t.Fatalf("got %+v and %v", state, err)
	}
	check(t, syscall.Kill(startup, syscall.SIGCONT))
	if after := b.sealWhole(); after != before {
		t.Fatalf("the position has moved from %v to %v", before, after)
	}

	b.crash()
	segments, err := filepath.Glob(b.file("data/pg_wal/" + strings.Repeat("?", segmentNameLen)))
	check(t, err)
	check(t, os.Remove(segments[len(segments)-2]))
	if at := b.do(sealedStep()).Position; at != nil {
		t.Fatalf("a copy with a gap in its WAL is at %v", at)
	}
	a.serve(b)
}

// probeNow makes the next step begin a probe.
func (n *node) probeNow() {
	c := n.Server.(*controller)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server.prober.began = c.server.prober.began.Add(-probeStandbyEvery)
}

func (n *node) deleteDatabases() {
	n.t.Helper()
	eventually(n.t, func() error { return os.RemoveAll(n.file("data/base")) })
	check(n.t, os.Mkdir(n.file("data/base"), 0o700))
}

// TestNewSessionsAreChecked: a server whose old sessions answer, but in which no new one can begin, stops leading
// and gives no seal. Clients that use up all connections, or may not log in, cost no primary.
func TestNewSessionsAreChecked(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "max_connections = 6\nsuperuser_reserved_connections = 1")
	a, b := nodes[0], nodes[1]
	admin := a.session("postgres", "")
	eventually(t, func() error {
		conn, err := a.connect("postgres")
		if err == nil {
			t.Cleanup(func() { hangUp(conn) })
		}
		return unless(hasCode(err, codeTooManyConnections), "a login ends with %v", err)
	})
	_, err := execute(t.Context(), admin, "ALTER ROLE app NOLOGIN")
	check(t, err)
	eventually(t, func() error {
		a.probeNow()
		state, err := a.doWithin(patience, a.servingStep(b))
		check(t, err)
		return unless(warns("clients cannot log in: the role app")(state), "the warning is %q", state.Warning)
	})
	_, err = execute(t.Context(), admin, "ALTER ROLE app LOGIN")
	check(t, err)

	// A smart shutdown waits for the adapter's session, for ever.
	check(t, syscall.Kill(a.postmaster(), syscall.SIGTERM))
	a.awaitRefusal(b)
	a.handOver(b)

	a.deleteDatabases()
	if state := a.do(sealedStep()); state.Position != nil || !warns("damaged")(state) {
		t.Fatalf("a replica without its files is sealed with %+v", state)
	}
	b.serve(a)

	b.deleteDatabases()
	b.awaitRefusal(a)
	b.crash()
	a.promote(b.token + 1)
	a.serve()
	a.wantKept("1")
}

// awaitRefusal waits until the steps of a primary fail, because no session can begin.
func (n *node) awaitRefusal(replica *node) {
	n.t.Helper()
	eventually(n.t, func() error {
		n.probeNow()
		_, err := n.doWithin(patience, n.servingStep(replica))
		return unless(err != nil && strings.Contains(err.Error(), "no new session"), "the step ends with %v", err)
	})
}

// TestDamagedReplicaIsRefilled: a replica that streams although its files are gone is copied anew.
func TestDamagedReplicaIsRefilled(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	a.admin("CHECKPOINT") // so that the next start replays no write
	a.serve(b)
	b.admin("CHECKPOINT")
	b.deleteDatabases()
	b.until(a.replicaStep(), func(s holder.CopyState) bool {
		b.probeNow()
		return warns("no new session could begin")(s)
	})
	a.serve(b)
	a.handOver(b)
	b.wantKept("1")
}
