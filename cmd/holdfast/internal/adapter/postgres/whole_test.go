//go:build e2e && linux

package postgres

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/holdfast-cluster/holdfast/holder"
)

// TestSessionsAreShielded: no setting, privilege or login trigger of the database keeps the adapter from its checks,
// from a hand-over, or from connecting and rewinding a replica.
func TestSessionsAreShielded(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	settings := []string{"role = app", "session_preload_libraries = missing", "local_preload_libraries = missing"}
	sql := "REVOKE CONNECT ON DATABASE postgres FROM PUBLIC; GRANT CONNECT ON DATABASE postgres TO app;"
	if needPostgres(t).major >= 17 {
		settings = append(settings, "transaction_timeout = 1")
		sql += `CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no'; END $$;
			CREATE EVENT TRIGGER refuse ON login EXECUTE FUNCTION refuse(); ALTER EVENT TRIGGER refuse ENABLE ALWAYS;`
	}
	for _, one := range settings {
		sql += "ALTER DATABASE postgres SET " + one + ";"
	}
	a.admin(sql)
	cfg, err := a.Server.(*controller).server.probeConfig()
	check(t, err)
	check(t, probe(t.Context(), cfg))
	a.serve(b)
	a.handOver(b)

	a.seal()
	check(t, b.Server.(*controller).server.exec(t.Context(), "CREATE TABLE public.lost (); CHECKPOINT"))
	b.handOver(a)
	if !strings.Contains(b.log(), "pg_rewind: Done") {
		t.Error("the old primary was not rewound")
	}
}

// TestUnknownErrorsCostNoPrimary: a primary whose catalog keeps the adapter out warns, and goes on serving.
func TestUnknownErrorsCostNoPrimary(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	admin := a.session("postgres", "")
	for _, c := range []struct{ sql, warning string }{
		{"ALTER ROLE postgres NOLOGIN", "the check of new sessions fails"},
		{"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'holdfast'", "cannot check"},
	} {
		_, err := execute(t.Context(), admin, c.sql)
		check(t, err)
		eventually(t, func() error {
			a.probeNow()
			state, err := a.doWithin(patience, a.servingStep(b))
			check(t, err)
			return unless(state.Role == holder.RolePrimary && warns(c.warning)(state), "got %+v", state)
		})
	}
	_, err := execute(t.Context(), admin, "ALTER ROLE postgres LOGIN")
	check(t, err)
	a.serve(b)
}

// TestPermissionsLoseNoData: a copy starts after its group was allowed to write. While it may not read its files, its
// steps fail, and none says that it has no position.
func TestPermissionsLoseNoData(t *testing.T) {
	t.Parallel()
	a := newTenant(t, "ab", "")[0]
	want := a.seal()
	a.restart()
	shell(t, a.home, "chmod -R g+rwX .")
	state, err := a.doWithin(patience, sealedStep())
	if err != nil && !strings.Contains(err.Error(), "still starting") {
		t.Fatalf("got %+v and %v", state, err)
	}
	if got := a.seal(); got != want {
		t.Fatalf("the position is %v, want %v", got, want)
	}

	a.restart()
	check(t, os.Chmod(a.file("data/global/pg_filenode.map"), 0))
	eventually(t, func() error {
		state, err := a.doWithin(patience, sealedStep())
		if err == nil {
			t.Fatalf("got %+v", state)
		}
		return unless(hasCode(err, codeNoPermission), "the step ends with %v", err)
	})
}

// TestPaddedFigures: a copy without a session has its position also if pg_controldata pads an LSN.
func TestPaddedFigures(t *testing.T) {
	t.Parallel()
	a := newNodes(t, "a")[0]
	a.env["POSTGRES_BIN"] = wrapPrograms(t, map[string]string{"pg_controldata": `$REAL "$@" | sed 's, 0/0$, 0/00000000,'`})
	a.restart()
	a.until(holder.Step{Role: holder.RoleSealed}, hasPosition)
	found, err := a.Server.(*controller).server.readStored(t.Context())
	if err != nil || found.position == nil {
		t.Fatalf("got %+v and %v", found, err)
	}
}

// TestArchivedWALIsRemoved: a standby that receives nothing removes WAL only if its volume is full, the archive has
// that WAL, and neither a restart nor a slot needs it.
func TestArchivedWALIsRemoved(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "archive_mode = always\narchive_command = false\nwal_keep_size = 0")
	a, b := nodes[0], nodes[1]
	write := func() (segment string) {
		return a.admin("UPDATE kept SET v = v; SELECT pg_walfile_name(pg_switch_wal())")
	}
	unarchived := write()
	old := write()
	write()
	a.admin("CHECKPOINT")
	slotted := write()
	a.serve(b)
	b.admin("CHECKPOINT")
	b.admin("SELECT pg_create_physical_replication_slot('tool', true)")
	write()
	a.admin("CHECKPOINT")
	newest := write()
	a.serve(b)
	b.admin("CHECKPOINT")
	b.seal()
	for _, segment := range []string{old, slotted, newest} {
		status := b.file("data/pg_wal/archive_status/" + segment)
		os.Remove(status + ".ready")
		check(t, os.WriteFile(status+".done", nil, 0o600))
	}
	wantRemoved := func(want ...string) {
		t.Helper()
		b.seal()
		var got []string
		for _, segment := range []string{unarchived, old, slotted, newest} {
			if !exists(filepath.Join(b.file("data/pg_wal"), segment)) {
				got = append(got, segment)
			}
		}
		if strings.Join(got, " ") != strings.Join(want, " ") {
			t.Fatalf("removed %q, want %q", got, want)
		}
	}
	wantRemoved()
	m := b.Server.(*controller).machine
	m.usage = func(string) (*disk.UsageStat, error) { return &disk.UsageStat{}, nil }
	wantRemoved(old)
	b.admin("SELECT pg_drop_replication_slot('tool')")
	wantRemoved(old, slotted)

	b.restart()
	a.handOver(b)
	b.wantKept("1")
}

// TestUnfinishedRecordAtFork: a copy that ends within a long record, as after its volume was full, follows a new
// primary that writes nothing.
func TestUnfinishedRecordAtFork(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	last := a.admin("SELECT pg_walfile_name(pg_logical_emit_message(true, 'x', repeat('x', 3000000)))")
	a.serve(b)
	for _, n := range nodes {
		n.crash()
		check(t, os.Remove(n.file("data/pg_wal/"+last)))
	}
	a.seal()
	b.promote(2)
	b.serve(a)
	if strings.Contains(a.log(), "is ahead of the WAL flush position") {
		t.Error("the replica has asked for the rest of the record")
	}
	b.handOver(a)
	a.wantKept("1")
}
