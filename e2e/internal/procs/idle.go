package procs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// IdleLoad is the text of /proc/loadavg that the nodes of a test see. They share one machine, whose real load
// jumps when tests start. A node that began just before such a jump would seem far healthier than the others, and
// chains would move to it. In a control group with a CPU limit, nodes measure that group instead.
const IdleLoad = "0.10 0.10 0.10 1/100 1000\n"

// IdleMachine returns a variable of the environment with which nodes see [IdleLoad]. [Group.Start] sets it for
// every process.
func IdleMachine(t testing.TB) string {
	t.Helper()
	proc, err := os.MkdirTemp("", "proc-") //nolint:usetesting // another user could not enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(proc) })
	if err := errors.Join(
		os.Chmod(proc, 0o755),
		os.WriteFile(filepath.Join(proc, "loadavg"), []byte(IdleLoad), 0o644),
		os.Symlink("/proc/meminfo", filepath.Join(proc, "meminfo")),
	); err != nil {
		t.Fatal(err)
	}
	return "HOST_PROC=" + proc
}
