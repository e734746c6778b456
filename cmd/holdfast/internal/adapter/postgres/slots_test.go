//go:build e2e && linux

package postgres

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/holdfast-cluster/holdfast/holder"
)

// littleWAL makes a few segments count as a bulk load.
const littleWAL = "wal_keep_size = 2MB\nmin_wal_size = 2MB\nmax_wal_size = 4MB\nwal_sender_timeout = 0\n"

// bulkLoad writes so many segments without waiting for a replica, with steps and checkpoints in between.
func (n *node) bulkLoad(segments int, replicas ...*node) {
	n.t.Helper()
	for range segments / 4 {
		n.admin("SET synchronous_commit = local; " +
			"SELECT pg_logical_emit_message(false, 'load', 'x'), pg_switch_wal() FROM generate_series(1, 4)")
		n.do(n.servingStep(replicas...))
		n.admin("CHECKPOINT")
	}
}

// awaitLittleWAL takes steps until the primary has at most so many segments.
func (n *node) awaitLittleWAL(segments int, replicas ...*node) {
	n.t.Helper()
	eventually(n.t, func() error {
		n.do(n.servingStep(replicas...))
		has, err := strconv.Atoi(n.admin("SELECT count(*) FROM pg_ls_waldir() WHERE length(name) = 24"))
		return unless(err == nil && has <= segments, "%s has %d segments of WAL", n.id, has)
	})
}

// watchData returns a function that fails the test if a base backup has replaced the data since.
func (n *node) watchData() func() {
	n.t.Helper()
	mark := n.file("data/pgsql_tmp_mark") // base backups leave such names out
	check(n.t, os.WriteFile(mark, nil, 0o600))
	return func() {
		n.t.Helper()
		if !exists(mark) {
			n.t.Fatalf("%s was copied anew", n.id)
		}
	}
}

// stopReceiver stops the process that receives WAL, and returns the function that continues it.
func (n *node) stopReceiver() func() {
	n.t.Helper()
	id, err := strconv.Atoi(n.admin("SELECT pid FROM pg_stat_wal_receiver"))
	check(n.t, err)
	check(n.t, syscall.Kill(id, syscall.SIGSTOP))
	return func() { check(n.t, syscall.Kill(id, syscall.SIGCONT)) }
}

// TestSlowReplicaKeepsItsData: a replica that falls far behind wal_keep_size, connected or briefly away, is not
// copied anew. The WAL goes once it has caught up, and the slot does not stay on a former primary.
func TestSlowReplicaKeepsItsData(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", littleWAL)
	a, b := nodes[0], nodes[1]
	wantSameData := b.watchData()

	resume := b.stopReceiver()
	a.bulkLoad(24, b)
	resume()
	a.serve(b)
	wantSameData()
	a.awaitLittleWAL(12, b)

	b.crash()
	a.bulkLoad(12, b)
	a.serve(b)
	wantSameData()

	a.seal()
	a.awaitAdmin("SELECT count(*) FROM pg_replication_slots", "0")
}

// TestFilledReplicaCatchesUp: a load that goes on after a base backup does not make a second one necessary.
func TestFilledReplicaCatchesUp(t *testing.T) {
	t.Parallel()
	a := newTenant(t, "ab", littleWAL)[0]
	c := newNodes(t, "c")[0]
	c.env["POSTGRES_BIN"] = wrapPrograms(t, map[string]string{"pg_basebackup": `$REAL "$@" || exit
		echo >>` + c.file("backups") + `
		until [ -e ` + c.file("loaded") + ` ]; do sleep 0.05; done`})
	c.restart()
	eventually(t, func() error {
		a.do(a.servingStep(c))
		c.do(a.replicaStep())
		return unless(exists(c.file("backups")), "the base backup has not ended")
	})
	a.bulkLoad(12, c)
	check(t, os.WriteFile(c.file("loaded"), nil, 0o600))
	a.serve(c)
	backups, err := os.ReadFile(c.file("backups"))
	check(t, err)
	if len(backups) != 1 {
		t.Errorf("it took %d base backups", len(backups))
	}
}

// TestKeptWALIsBounded: an idle primary removes the WAL of a replica when the volume fills, or the replica is
// detached. Its slot also gives way to a base backup.
func TestKeptWALIsBounded(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", littleWAL+"max_replication_slots = 2")
	a, b := nodes[0], nodes[1]
	var free atomic.Uint64
	free.Store(1 << 30)
	a.Server.(*controller).machine.usage = func(string) (*disk.UsageStat, error) {
		return &disk.UsageStat{Free: free.Load()}, nil
	}
	resume := b.stopReceiver()
	a.bulkLoad(24, b)
	free.Store(8 << 20)
	a.awaitLittleWAL(12, b)
	a.until(a.servingStep(b), warns("gave up WAL"))
	free.Store(1 << 30)
	resume()
	a.serve(b)
	b.awaitAdmin("SELECT v FROM kept", "1")

	b.crash()
	a.bulkLoad(24, b)
	a.awaitLittleWAL(12)

	a.admin("SELECT pg_create_physical_replication_slot('tool')")
	a.bulkLoad(4, b)
	a.until(a.servingStep(b), warns("raise max_replication_slots"))
	a.serve(b)
}

// TestUnreplicatedIsReported: a primary warns of slots, tablespaces and unlogged tables for as long as it has them.
func TestUnreplicatedIsReported(t *testing.T) {
	t.Parallel()
	a := newTenant(t, "ab", "wal_level = logical\nallow_in_place_tablespaces = on")[0]
	wantWarning := func(want string) {
		t.Helper()
		a.until(a.servingStep(), func(s holder.CopyState) bool { return s.Warning == want })
	}
	a.session("app", "SET synchronous_commit = local; CREATE TEMPORARY TABLE scratch (v int)")
	wantWarning("")

	local := a.session("postgres", "SET synchronous_commit = local")
	run := func(statements ...string) {
		t.Helper()
		for _, sql := range statements {
			_, err := execute(t.Context(), local, sql)
			check(t, err)
		}
	}
	run("SELECT pg_create_logical_replication_slot('orders', 'pgoutput')", "CREATE TABLESPACE fast LOCATION ''",
		`CREATE UNLOGGED TABLE "a;b" (v text PRIMARY KEY)`, "CREATE UNLOGGED TABLE c ()", "CREATE UNLOGGED TABLE d ()",
		"CREATE DATABASE other")
	shell(t, a.home, `psql -h @holdfast-$host -p $port -U postgres -c 'CREATE UNLOGGED TABLE e ()' other`,
		"host="+a.host, "port="+a.port(), "PGOPTIONS=-c synchronous_commit=local")
	wantWarning("not replicated: logical slot orders, tablespace fast, unlogged table a?b and c and 1 more, " +
		"unlogged tables in database other")

	run("SELECT pg_drop_replication_slot('orders')", "DROP TABLESPACE fast", `DROP TABLE "a;b", c`,
		"ALTER TABLE d SET LOGGED", "DROP DATABASE other")
	wantWarning("")
}

// TestFormerPrimaryDropsSlots: slots survive a restart of the primary, but keep no WAL once it follows another.
func TestFormerPrimaryDropsSlots(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", littleWAL+"wal_level = logical")
	a, b := nodes[0], nodes[1]
	const slots = "SELECT slot_name FROM pg_replication_slots WHERE slot_name <> 'holdfast_wal' ORDER BY 1"
	a.admin("SELECT pg_create_logical_replication_slot('orders', 'pgoutput')")
	a.restart()
	a.promote(a.token + 1)
	a.serve(b)
	a.admin("SELECT pg_create_physical_replication_slot('tool', true)")
	a.awaitAdmin(slots, "orders tool")

	a.handOver(b)
	warning := a.do(b.replicaStep()).Warning
	if !strings.Contains(warning, "logical slot orders") || strings.Contains(warning, "not replicated") {
		t.Errorf("the former primary warns: %q", warning)
	}
	b.bulkLoad(8, a)
	b.serve(a)
	a.until(b.replicaStep(), warns("physical slot tool"))
	a.awaitAdmin(slots, "")
}
