//go:build e2e

package postgres

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
)

func isSealedWithoutPosition(s holder.CopyState) bool {
	return s.Role == holder.RoleSealed && s.Position == nil
}

// TestGarbledReplicaGivesNoSeal: a replica that has confirmed WAL which it cannot replay lacks confirmed commits. So
// it must have no position until it is copied anew.
func TestGarbledReplicaGivesNoSeal(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	replay, err := strconv.Atoi(b.admin("SELECT pid" + fromStartup))
	check(t, err)
	check(t, syscall.Kill(replay, syscall.SIGSTOP))
	a.admin("SELECT pg_switch_wal()")
	a.client("INSERT INTO kept VALUES (2)")
	segment := b.file("data/pg_wal/" + a.admin("SELECT pg_walfile_name(pg_current_wal_flush_lsn())"))
	a.seal()
	info, err := os.Stat(segment)
	check(t, err)
	check(t, os.WriteFile(segment, make([]byte, info.Size()), 0o600))
	check(t, syscall.Kill(replay, syscall.SIGCONT))

	b.until(sealedStep(), warns("cannot replay"))
	b.restart()
	if state := b.until(sealedStep(), warns("cannot replay")); !isSealedWithoutPosition(state) {
		t.Fatalf("the replica reports %+v", state)
	}
	a.promote(2)
	a.serve(b)
	a.handOver(b)
	b.wantKept("1 2")
}

// TestPrimaryLacksAFile: a primary that could not start again stops leading at once, and is copied anew.
func TestPrimaryLacksAFile(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	for _, name := range []string{"global/pg_control", "pg_xact"} {
		check(t, os.RemoveAll(a.file("data/"+name)))
		if state := a.until(a.servingStep(b), warns(name)); !isSealedWithoutPosition(state) {
			t.Fatalf("without %s, the primary reports %+v", name, state)
		}
		b.promote(a.token + 1)
		b.serve(a)
		b.wantKept("1")
		a, b = b, a
	}
}

// TestHistoryIsWrittenAgain: replicas can follow a primary whose timeline history was deleted.
func TestHistoryIsWrittenAgain(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	want, file := a.history()
	check(t, os.Remove(file))
	a.until(a.servingStep(b), warns("pg_wal"))
	if got, _ := a.history(); got != want {
		t.Fatalf("%s has %q, want %q", filepath.Base(file), got, want)
	}
	a.handOver(b)
	b.wantKept("1")
}
