//go:build e2e && linux

package postgres

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
)

var (
	manual    []byte // docs/operate/postgres.md
	manualErr error
)

// roll restarts a replica, hands over to it, and restarts the old primary.
func roll(primary, replica *node, change func(*node)) {
	primary.t.Helper()
	change(replica)
	replica.restart()
	primary.serve(replica)
	primary.handOver(replica)
	change(primary)
	primary.restart()
	replica.serve(primary)
}

// TestChangeSettings: max_connections can be raised and lowered, one machine at a time or on all at once.
func TestChangeSettings(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	roll(a, b, func(n *node) { n.settings = "max_connections = 40\nwork_mem = 5MB" })
	b.want("SELECT current_setting('max_connections') || current_setting('work_mem')", "405MB")
	roll(b, a, func(n *node) { n.settings = "max_connections = 20" })
	a.want("SHOW max_connections", "20")

	// The replica has confirmed WAL that it cannot replay with its limits, and is sealed before its next step.
	a.settings = "max_connections = 50"
	a.restart()
	a.promote(a.token + 1)
	a.do(a.servingStep(b))
	b.do(a.replicaStep())
	a.client("INSERT INTO kept VALUES (2)")
	a.crash()
	b.promote(a.token + 1)
	b.serve()
	b.want("SHOW max_connections", "20")
	b.wantKept("1 2")
}

// TestRotateSecrets: the secret and the password change one machine at a time, and an old password stays out.
func TestRotateSecrets(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	b.env["POSTGRES_SECRET"] = "s2"
	b.restart()
	b.until(a.replicaStep(), warns("POSTGRES_SECRET differs"))
	b.env["POSTGRES_SECRET"] = "s1"

	roll(a, b, func(n *node) { n.env["POSTGRES_SECRET_FALLBACK"] = "s2" })
	a.env["POSTGRES_SECRET"] = "s2"
	a.env["POSTGRES_SECRET_FALLBACK"] = "s1"
	a.env["POSTGRES_PASSWORD"] = "second"
	a.restart()
	b.serve(a)
	b.handOver(a)
	a.wantRefused("app", "SELECT 1", "password")
	a.password = "second"
	a.client("INSERT INTO kept VALUES (2)")

	a.handOver(b)
	b.until(b.servingStep(a), warns("POSTGRES_PASSWORD has an earlier value"))
	b.password = "second"
	b.wantKept("1 2")
}

// TestUpgrade: servers use the programs of a minor upgrade after a restart. A newer major version is only for new
// tenants; here it is a script that can do nothing.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	minor := wrapPrograms(t, map[string]string{"postgres": `exec $REAL "$@" --cluster_name=minor`})
	const useless = `[ "$1" = --version ] && echo "postgres (PostgreSQL) 99.1"`
	major := wrapPrograms(t, map[string]string{
		"postgres": useless, "initdb": "echo error: version 99 >&2; exit 1",
		"pg_basebackup": useless, "pg_controldata": useless, "pg_rewind": useless,
	})
	roll(a, b, func(n *node) { n.env["POSTGRES_BIN"] = major + ":" + minor })
	b.want("SHOW cluster_name", "minor")

	c := newNodes(t, "c")[0]
	c.env["POSTGRES_BIN"] = major + ":" + minor
	c.restart()
	_, err := c.doWithin(patience, holder.Step{Role: holder.RoleSealed})
	wantError(t, err, "version 99")
	b.serve(a, c)

	c.crash()
	check(t, os.WriteFile(c.file("data/PG_VERSION"), []byte("98\n"), 0o600))
	_, err = c.doWithin(patience, sealedStep())
	wantError(t, err, "apt install postgresql-98")
}

// TestOpenRefuses: the adapter does not start with what would fail or lose commits later.
func TestOpenRefuses(t *testing.T) {
	t.Parallel()
	n := newNodes(t, "a")[0]
	for _, c := range []struct{ settings, line, want string }{
		{"\nfsync = off", "2", "fsync"},
		{"\ufefffsync = off", "1", "must be on"},
		{"\xff\xfef\x00s\x00y\x00n\x00c\x00=\x000\x00", "1", "must be on"},
		{"# tuning\r\n\rfsync = off\r", "3", "must be on"},
		{"\nshared_bufers = 1GB", "2", `unrecognized configuration parameter "shared_bufers"`},
		{"work_mem = 1MB\n\nWork_Mem = 8mb", "3", `invalid value for parameter "Work_Mem": "8mb"; Valid units`},
		{"work_mem = 8MB;", "1", `syntax error, near token ";"`},
	} {
		n.settings = c.settings
		_, err := n.open()
		wantError(t, err, n.file("settings")+": line "+c.line+": ")
		wantError(t, err, c.want)
		if strings.Contains(err.Error(), "postgresql.conf") {
			t.Errorf("the error names a temporary file: %v", err)
		}
	}
	n.settings = ""
	n.env["POSTGRES_BIN"] = n.home
	_, err := n.open()
	wantError(t, err, "POSTGRES_BIN")
	n.host = "192.0.2.1" // Open uses no address
	n.env["POSTGRES_SECRET"] = ""
	_, err = n.open()
	wantError(t, err, "set POSTGRES_PASSWORD and POSTGRES_SECRET")
}

// block returns the code of the manual whose first line is a comment with this title.
func block(t *testing.T, title string) string {
	t.Helper()
	check(t, manualErr)
	found := regexp.MustCompile("(?s)```\\w*\n# " + title + "\n(.*?)```").FindSubmatch(manual)
	if found == nil {
		t.Fatalf("the manual has no code with the title %q", title)
	}
	return string(found[1])
}

// TestBackups runs the manual's commands: a dump, a base backup, and an archive that spans a hand-over are each
// loaded into a new tenant, whose replica gets the data.
func TestBackups(t *testing.T) {
	t.Parallel()
	needPostgres(t)
	dir, err := os.MkdirTemp(top, "backups-") //nolint:usetesting // the user postgres can write there
	check(t, err)
	archive := filepath.Join(dir, "archive")
	local := strings.NewReplacer("/mnt/archive", archive, "/etc/holdfast", dir)
	check(t, os.WriteFile(dir+"/archive-wal", []byte(local.Replace(block(t, "Store one file"))), 0o600))
	nodes := newTenant(t, "ab", local.Replace(block(t, "Archive the WAL")))
	a, b := nodes[0], nodes[1]
	fresh := newTenant(t, "cd", "")
	c, d := fresh[0], fresh[1]
	run := func(n *node, titles ...string) {
		t.Helper()
		for _, title := range titles {
			script := local.Replace(block(t, title))
			shell(t, dir, script, "host="+n.host, "port="+n.port(), "PGPASSWORD="+n.password, "id=all")
		}
	}
	t.Cleanup(func() {
		exec.Command(needPostgres(t).path("pg_ctl"), "stop", "-m", "immediate", "-D", dir+"/scratch").Run()
	})
	load := func(values string) {
		t.Helper()
		c.client("DROP TABLE kept")
		run(c, "Load the dump")
		c.wantKept(values)
	}

	run(a, "Dump a tenant")
	load("1")

	a.client("INSERT INTO kept VALUES (2)")
	run(a, "Take a base backup", "Prepare the base backup", "Dump the base backup")
	load("1 2")

	a.handOver(b)
	b.client("INSERT INTO kept VALUES (3)")
	last := b.admin("SELECT pg_walfile_name(pg_switch_wal())")
	b.awaitAdmin(fmt.Sprintf("SELECT (pg_stat_file('pg_wal/archive_status/%s.done', true)).size", last), "0")
	a.awaitAdmin("SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'", "0")
	// On real machines, all copies have the same id.
	shell(t, archive, "mkdir all; cp -f "+filepath.Base(a.home)+"/* all; cp -f "+filepath.Base(b.home)+"/* all")
	run(b, "Prepare the base backup", "Replay the archive", "Dump the base backup")
	load("1 2 3")

	c.handOver(d)
	d.wantKept("1 2 3")

	check(t, os.Chmod(filepath.Join(archive, filepath.Base(b.home)), 0o500))
	b.client("INSERT INTO kept VALUES (4)")
	b.admin("SELECT pg_switch_wal()")
	b.until(b.servingStep(a), warns("archive_command has failed"))
	check(t, os.Chmod(filepath.Join(archive, filepath.Base(b.home)), 0o700))
}
