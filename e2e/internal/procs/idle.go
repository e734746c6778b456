package procs

import (
	"os"
	"path/filepath"
	"testing"
)

// IdleMachine returns a variable of the environment with which nodes always see an idle machine. All nodes share
// one machine with the tests, and a high load would lower the score of every node. The files that stand in for
// /proc are kept in dir.
func IdleMachine(t *testing.T, dir string) string {
	t.Helper()
	proc := filepath.Join(dir, "proc")
	if err := os.MkdirAll(proc, 0o700); err != nil {
		t.Fatal(err)
	}
	load := filepath.Join(proc, "loadavg")
	if _, err := os.Stat(load); err != nil { // written once, so that other nodes never read an empty file
		if err := os.WriteFile(load, []byte("0.10 0.10 0.10 1/100 1000\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("/proc/meminfo", filepath.Join(proc, "meminfo")); err != nil && !os.IsExist(err) {
		t.Fatal(err)
	}
	return "HOST_PROC=" + proc
}
