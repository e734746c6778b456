//go:build e2e && linux

package postgres

import (
	"os"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
)

// TestSettingsAreTried: a file that PostgreSQL reads without a complaint is refused if no client could ever log in.
func TestSettingsAreTried(t *testing.T) {
	t.Parallel()
	n := newNodes(t, "a")[0]
	n.home = n.file("copy") // a new machine: it must not see the copies of other tests
	check(t, os.Mkdir(n.home, 0o700))
	for settings, want := range map[string]string{
		"shared_preload_libraries = missing":  `"missing"`,
		"session_preload_libraries = missing": `"missing"`,
		"local_preload_libraries = missing":   `plugins/missing"`,
		"wal_sender_timeout = 5":              "with a unit",
		"wal_receiver_timeout = 99":           "with a unit",
		"ssl = on":                            "server.crt",
		"max_connections = 3":                 "reserved_connections",
		"max_connections = 4":                 "slots are reserved",
	} {
		n.settings = settings
		_, err := n.open()
		wantError(t, err, n.file("settings")+": PostgreSQL ")
		wantError(t, err, want)
	}
}

// TestOddSettingsServe: settings that only restrict clients are not refused, and a tenant with them hands over.
func TestOddSettingsServe(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, "ab")
	for _, n := range nodes {
		n.settings = "default_transaction_read_only = on\rdefault_transaction_isolation = serializable\r" +
			"search_path = ''\rmax_replication_slots = 1\rmax_worker_processes = 0\r" +
			"shared_preload_libraries = pg_stat_statements"
		n.restart()
	}
	a, b := nodes[0], nodes[1]
	a.until(holder.Step{Role: holder.RoleSealed}, hasPosition)
	a.promote(1)
	a.serve(b)
	a.client("BEGIN READ WRITE; CREATE TABLE public.kept AS SELECT 1 AS v; COMMIT")
	a.handOver(b)
	b.want("SELECT v || current_setting('transaction_read_only') FROM public.kept", "1on")
}

// TestSettingsWithoutReplicas: settings that allow no replica are refused on a new machine. A tenant that has only
// a primary goes on with them.
func TestSettingsWithoutReplicas(t *testing.T) {
	t.Parallel()
	const settings = "wal_sender_timeout = 1"
	n := newNodes(t, "a")[0]
	n.home = n.file("copy") // the other tests must not see it
	check(t, os.Mkdir(n.home, 0o700))
	n.settings = settings
	_, err := n.open()
	wantError(t, err, "with a unit")

	n.settings = ""
	n.restart()
	check(t, os.WriteFile(n.file("chain"), []byte("shop"), 0o600))
	n.until(holder.Step{Role: holder.RoleSealed}, hasPosition)

	n.settings = settings
	n.restart()
	n.until(holder.Step{Role: holder.RoleSealed}, hasPosition)
	n.promote(1)
	n.serve()
	n.want("SHOW wal_sender_timeout", "1ms")
}

// TestWithoutSlots: new machines accept max_replication_slots = 0. The primary warns, and its replica is filled.
func TestWithoutSlots(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "max_replication_slots = 0")
	a, b := nodes[0], nodes[1]
	a.until(a.servingStep(b), warns("raise max_replication_slots"))
	a.handOver(b)
	b.wantKept("1")
}
