//go:build e2e && linux

package postgres

import (
	"bytes"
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

// TestDamagedControlFile: a copy whose control file fails its checksum names that file, and keeps its data. No value
// of the file is believed, so a fresh copy starts once the operator has renamed the data.
func TestDamagedControlFile(t *testing.T) {
	t.Parallel()
	nodes := newTenant(t, "ab", "")
	a, b := nodes[0], nodes[1]
	file := b.file("data/global/pg_control")
	garbage := bytes.Repeat([]byte{0x53}, 8192)
	b.crash()
	for _, content := range [][]byte{nil, make([]byte, len(garbage)), garbage} {
		check(t, os.WriteFile(file, content, 0o600))
		for _, step := range []holder.Step{a.replicaStep(), sealedStep()} {
			_, err := b.doWithin(patience, step)
			wantError(t, err, file)
		}
	}

	check(t, os.Rename(b.file("data"), b.file("damaged")))
	a.serve(b)
	a.handOver(b)
	b.wantKept("1")
}

// TestControlFileIsReadAgain: one bad checksum is no damage, since a server may have been writing the file. Two are,
// also in the words of newer versions. Other warnings change nothing.
func TestControlFileIsReadAgain(t *testing.T) {
	t.Parallel()
	a := newNodes(t, "a")[0]
	a.env["POSTGRES_BIN"] = wrapPrograms(t, map[string]string{"pg_controldata": `
		if rm "$1/../torn-1" || rm "$1/../torn-2"; then
			echo "pg_controldata: warning: calculated CRC checksum does not match value stored in control file" >&2
		fi
		echo "WARNING: something else"
		exec $REAL "$@"`})
	a.restart()
	a.do(holder.Step{Role: holder.RoleSealed})
	s := a.Server.(*controller).server

	check(t, os.WriteFile(a.file("torn-1"), nil, 0o600))
	_, err := s.raiseLimits(t.Context())
	check(t, err)

	check(t, os.WriteFile(a.file("torn-1"), nil, 0o600))
	check(t, os.WriteFile(a.file("torn-2"), nil, 0o600))
	_, err = s.raiseLimits(t.Context())
	wantError(t, err, "pg_control is damaged")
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
