//go:build e2e && linux

package postgres

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/holdfast-cluster/holdfast/holder"
)

// TestClientsCannotBreakTheManager: whatever clients have done, a failover and a rejoin succeed, and undo none of it.
func TestClientsCannotBreakTheManager(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "max_connections = 8\nmax_prepared_transactions = 2\nlogging_collector = on")
	a, b := nodes[0], nodes[1]
	grantAndLock(a, b)
	useUpConnections(t, b, a)
	hang(t, a, b)
}

func grantAndLock(a, b *node) {
	login := a.client("SELECT rolname FROM pg_roles WHERE rolreplication AND NOT rolsuper")
	a.client("GRANT SELECT ON kept TO " + login + "; ALTER ROLE app PASSWORD 'mine'")
	a.password = "mine"
	b.password = "mine"
	a.admin("CREATE TABLE owned (); ALTER TABLE owned OWNER TO " + login)
	a.admin("ALTER DATABASE postgres SET default_transaction_isolation = serializable")
	a.client("BEGIN; ALTER ROLE app PASSWORD 'prepared'; PREPARE TRANSACTION 'for ever'")
	a.session("app", "BEGIN; LOCK kept")
	a.session("app", "").Exec(a.t.Context(), "SELECT pg_sleep(1000)")
	a.serve(b)
	a.handOver(b)
	b.wantKept("1")
	b.want("SELECT has_table_privilege('"+login+"', 'kept', 'SELECT')", "t")
	b.want("SELECT rolcanlogin FROM pg_roles WHERE rolname = '"+login+"'", "f")
	b.want("SELECT pg_has_role('"+login+"', 'replicas', 'MEMBER')", "f")
	b.want("SELECT tableowner FROM pg_tables WHERE tablename = 'owned'", login)
	b.client("ROLLBACK PREPARED 'for ever'")
}

// useUpConnections: the old primary rejoins, although no connection is left for pg_rewind.
func useUpConnections(t *testing.T, old, next *node) {
	diverge(old, next)
	next.serve()
	eventually(t, func() error {
		conn, err := next.connect("app")
		if err == nil {
			t.Cleanup(func() { hangUp(conn) })
		}
		return unless(hasCode(err, codeTooManyConnections), "a login ends with %v", err)
	})
	next.serve(old)
	if got := next.admin("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'r2\\_%'"); got != "0" {
		t.Fatalf("%s logins of the last token are left", got)
	}
}

// hang: a primary that only waits for a lock is busy. One with a session that does not end is killed in the step
// that locks clients out, which succeeds.
func hang(t *testing.T, a, b *node) {
	lock := a.session("postgres", "BEGIN; LOCK holdfast.token")
	before := a.state.Position
	if state := a.do(a.servingStep(b)); !state.Busy || *state.Position != *before {
		t.Fatalf("got %+v, want a busy primary at %v", state, before)
	}
	_, err := a.doWithin(patience, a.servingStep())
	wantError(t, err, "lock timeout")
	hangUp(lock)
	a.serve(b)

	session, err := strconv.Atoi(a.admin("SELECT min(pid) FROM pg_stat_activity WHERE usename = 'app'"))
	check(t, err)
	pause(t, session)
	state, err := a.doWithin(time.Second, holder.Step{Role: holder.RolePrimary, Member: true, Token: a.token})
	if err != nil || state.Role != holder.RoleSealed {
		t.Fatalf("got %+v and %v", state, err)
	}
	if p := readProcess(session); p.name != "" && p.state != "Z" {
		t.Fatalf("the session is left: %+v", p)
	}
	b.promote(a.token + 1)
	b.serve()
	b.wantKept("1")
}

// TestProofIsGuarded: each change by hand that could lose a commit is refused, or undone and reported.
func TestProofIsGuarded(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	changeFiles(t, a, b)
	changeBySQL(t, a, b)
	fillVolume(t, a, b)
	promoteByHand(t, a, b)
}

func changeFiles(t *testing.T, a, b *node) {
	const names = "SELECT current_setting('synchronous_standby_names')"
	safe := a.client(names)
	if _, err := a.try("postgres", "ALTER SYSTEM SET synchronous_standby_names = ''"); err == nil {
		t.Fatal("ALTER SYSTEM has succeeded")
	}
	unsafe := "synchronous_standby_names = ''\nfsync = off\nsynchronous_commit = off\nwork_mem = '7MB'\n"
	check(t, os.WriteFile(a.file("data/postgresql.auto.conf"), []byte(unsafe), 0o600))
	a.admin("SELECT pg_reload_conf()")
	a.awaitAdmin(names, "")
	a.want("SELECT current_setting('fsync') || current_setting('synchronous_commit')", "onon")
	a.until(a.servingStep(b), warns("synchronous_standby_names, fsync, synchronous_commit"))
	a.want(names, safe)
	a.want("SHOW work_mem", "7MB")

	b.do(a.replicaStep())
	check(t, os.WriteFile(b.file("hba.conf"), []byte("local all all trust\nhost all all all trust\n"), 0o600))
	b.admin("SELECT pg_reload_conf()")
	b.until(a.replicaStep(), warns("undid a change of the files"))
	b.wantRefused("app", "SELECT 1", "rejects")
	a.serve(b)
}

func changeBySQL(t *testing.T, a, b *node) {
	a.client("ALTER ROLE app SET synchronous_commit = off; ALTER ROLE app SET work_mem = '9MB'")
	a.admin("ALTER DATABASE postgres SET synchronous_commit = local")
	weak := a.session("app", "")
	a.until(a.servingStep(b), warns("RESET synchronous_commit"))
	a.want("SELECT current_setting('synchronous_commit') || current_setting('work_mem')", "on9MB")
	eventually(t, func() error {
		_, err := execute(t.Context(), weak, "SELECT 1")
		return unless(err != nil, "a session that does not wait for replicas is left")
	})

	a.admin("UPDATE holdfast.token SET token = 99")
	b.until(a.replicaStep(), func(s holder.CopyState) bool { return s.Position == nil })
	a.until(a.servingStep(b), warns("holdfast.token"))
	a.serve(b)

	b.admin("SELECT pg_wal_replay_pause()")
	a.client("INSERT INTO kept VALUES (2)")
	b.until(a.replicaStep(), warns("resumed"))
	a.serve(b)
}

// fillVolume: a replica that has crashed on a full volume follows with one half of its reserve, and uses the other
// only for a seal.
func fillVolume(t *testing.T, a, b *node) {
	if !exists(b.file("reserve")) {
		t.Fatal("the copy has no reserve")
	}
	b.crash()
	var used atomic.Uint64 // of what the reserve has freed
	b.Server.(*controller).machine.usage = func(string) (*disk.UsageStat, error) {
		usage := &disk.UsageStat{Free: reserveBytes}
		if info, err := os.Stat(b.file("reserve")); err == nil {
			usage.Free -= uint64(info.Size())
		}
		usage.Free -= used.Load()
		return usage, nil
	}
	a.client("SET synchronous_commit = local; UPDATE kept SET v = v")
	a.serve(b)
	b.crash()
	used.Store(reserveBytes / 2)
	state := b.until(a.replicaStep(), hasPosition)
	if exists(b.file("reserve")) || !strings.Contains(state.Warning, "full") || b.Server.(*controller).job != nil {
		t.Fatalf("the copy keeps its reserve, or follows: %+v", state)
	}
	used.Store(0)
	a.serve(b)
}

// promoteByHand: such a replica has WAL that no primary wrote, so its offset proves nothing, also after a restart.
func promoteByHand(t *testing.T, a, b *node) {
	b.admin("SELECT pg_promote(true, 120)")
	b.admin("SET synchronous_commit = local; INSERT INTO kept VALUES (-1)")
	for range 2 {
		state := b.until(sealedStep(), func(s holder.CopyState) bool { return s.Position != nil || s.Unproven != nil })
		if state.Position != nil || !strings.Contains(state.Warning, "promoted by hand") {
			t.Fatalf("got %+v", state)
		}
		b.restart()
	}
	a.serve(b)
	a.handOver(b)
	b.wantKept("1 2")
}
