//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"testing"
)

func needExampleAdapter(t *testing.T) {
	t.Helper()
	needPython(t)
	if _, err := exec.LookPath("redis-server"); err != nil && os.Getenv("CI") == "" {
		t.Skip("redis-server is missing: run `make debian`")
	}
}

// TestAdapterExampleSteps: the servers of the manual's adapter do what its steps promise.
func TestAdapterExampleSteps(t *testing.T) {
	needExampleAdapter(t)
	out, err := exec.CommandContext(t.Context(), "python3", "../examples/adapter/test_adapter.py").CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
