//go:build e2e && linux

package postgres

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/shirou/gopsutil/v4/disk"
	"golang.org/x/sys/unix"

	"github.com/holdfast-cluster/holdfast/holder"
)

// limit sets a soft limit of the postmaster, and returns a function that lifts it.
func (n *node) limit(resource int, value uint64) (lift func()) {
	n.t.Helper()
	id := n.postmaster()
	var old unix.Rlimit
	check(n.t, unix.Prlimit(id, resource, nil, &old))
	check(n.t, unix.Prlimit(id, resource, &unix.Rlimit{Cur: value, Max: old.Max}, nil))
	return func() { check(n.t, unix.Prlimit(id, resource, &old, nil)) }
}

// keepServing fails the test if a step of the primary fails within a time.
func (n *node) keepServing(d time.Duration, replicas ...*node) {
	n.t.Helper()
	steps := time.NewTicker(200 * time.Millisecond)
	defer steps.Stop()
	for began := time.Now(); time.Since(began) < d; <-steps.C {
		n.probeNow()
		_, err := n.doWithin(patience, n.servingStep(replicas...))
		check(n.t, err)
	}
}

// TestShortageFailsOver: a primary stops leading if its machine keeps lacking what a new session needs.
func TestShortageFailsOver(t *testing.T) {
	t.Parallel()
	resources := map[string]int{"processes": unix.RLIMIT_NPROC, "files": unix.RLIMIT_NOFILE, "memory": unix.RLIMIT_DATA}
	for name, resource := range resources {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := newTenant(t, "ab", "")
			a, b := nodes[0], nodes[1]
			a.limit(resource, 3)
			a.awaitRefusal(b)
			a.handOver(b)
			b.wantKept("1")
		})
	}
}

// TestSpikesCostNoPrimary: short shortages do not add up to a failover.
func TestSpikesCostNoPrimary(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	for range 2 {
		lift := a.limit(unix.RLIMIT_NPROC, 1)
		a.keepServing(8*time.Second, b)
		lift()
		a.keepServing(2*time.Second, b)
	}
}

// TestGrownLoadCostsNoPrimary: a limit that the clients reach by opening more sessions causes no failover. A shortage
// under a load that the machine has carried before does.
func TestGrownLoadCostsNoPrimary(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "max_connections = 40")
	a, b := nodes[0], nodes[1]
	for range fewProcesses {
		a.session("postgres", "SELECT")
	}
	lift := a.limit(unix.RLIMIT_NPROC, 1)
	a.keepServing(18*time.Second, b)
	lift()
	extra := []*pgconn.PgConn{a.session("postgres", "SELECT"), a.session("postgres", "SELECT")}
	a.keepServing(3*time.Second, b)
	for _, conn := range extra {
		hangUp(conn)
	}
	a.limit(unix.RLIMIT_NPROC, 1)
	a.awaitRefusal(b)
}

// TestShortageWithoutReplica: a primary that nothing can replace keeps its sessions, and warns.
func TestShortageWithoutReplica(t *testing.T) {
	t.Parallel()
	a := newTenant(t, "ab", "")[0]
	a.serve()
	a.limit(unix.RLIMIT_NPROC, 1)
	a.keepServing(18 * time.Second)
	a.until(a.servingStep(), warns("new sessions"))
}

// TestNewCopySparesFullVolume: a new copy writes no data until there is room for it.
func TestNewCopySparesFullVolume(t *testing.T) {
	t.Parallel()
	a := newNodes(t, "a")[0]
	a.restart()
	c := a.Server.(*controller)
	c.machine.usage = func(string) (*disk.UsageStat, error) { return &disk.UsageStat{Free: 50 << 20}, nil }
	sealed := holder.Step{Role: holder.RoleSealed}
	if _, err := a.doWithin(patience, sealed); err == nil || !c.server.lacksData() {
		t.Fatalf("the step has made data, or has not failed: %v", err)
	}
	c.machine.usage = func(string) (*disk.UsageStat, error) { return &disk.UsageStat{Free: 80 << 20}, nil }
	a.until(sealed, hasPosition)
}

// TestLockedCatalogIsNoShortage: a session that waits for a client's lock does not count against the machine.
func TestLockedCatalogIsNoShortage(t *testing.T) {
	t.Parallel()
	a := newTenant(t, "ab", "")[0]
	a.session("postgres", "BEGIN; LOCK pg_authid")
	cfg, err := a.Server.(*controller).server.probeConfig()
	check(t, err)
	if err := probe(t.Context(), cfg); !isTimeout(err) || isShortage(err) {
		t.Fatalf("the probe ends with %v", err)
	}
}

// TestLostLibrary: a primary whose machine loses a library of the clients' sessions stops leading. Its successor has
// never loaded that library, and only warns, so the database does not fail over for ever.
func TestLostLibrary(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"file", "database"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			nodes := newTenant(t, "ab", "")
			a, b := nodes[0], nodes[1]
			library := a.file("Extra.so")
			dir := a.admin("SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'")
			check(t, os.Symlink(filepath.Join(dir, "auto_explain.so"), library))
			if source == "file" {
				nodes = newTenant(t, "ab", "session_preload_libraries = 'plpgsql, "+library+"'")
				a, b = nodes[0], nodes[1]
			} else {
				a.admin("ALTER DATABASE postgres SET session_preload_libraries = plpgsql, " + literal(library))
			}
			a.keepServing(3*time.Second, b)
			check(t, os.Remove(library))
			a.awaitRefusal(b)
			a.handOver(b)
			b.keepServing(18*time.Second, a)
			b.until(b.servingStep(a), warns("Extra.so"))
		})
	}
}
