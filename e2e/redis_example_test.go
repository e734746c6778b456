//go:build e2e

package e2e

import (
	"bytes"
	"os"
	"os/exec"
	"testing"
)

// TestRedisAdapterIsShort: an adapter for Redis fits 200 lines. If it no longer does, the protocol asks too much.
func TestRedisAdapterIsShort(t *testing.T) {
	text, err := os.ReadFile("../examples/redis/adapter.py")
	if err != nil {
		t.Fatal(err)
	}
	if lines := bytes.Count(text, []byte("\n")); lines > 200 {
		t.Errorf("adapter.py has %d lines, want at most 200", lines)
	}
}

// TestRedisAdapterSteps: real Redis servers do what the steps of an adapter promise.
func TestRedisAdapterSteps(t *testing.T) {
	if _, err := exec.LookPath("redis-server"); err != nil && os.Getenv("CI") == "" {
		t.Skip("redis-server is missing: run `make debian`")
	}
	if out, err := exec.CommandContext(t.Context(), "python3", "../examples/redis/test_adapter.py").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
