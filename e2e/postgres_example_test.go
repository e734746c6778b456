//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"testing"
)

// TestPostgresAdapterSteps: real PostgreSQL servers do what the steps of an adapter promise.
func TestPostgresAdapterSteps(t *testing.T) {
	const python = "/usr/bin/python3" // Debian's, which has psycopg2
	_, err := os.Stat("/usr/lib/postgresql")
	if err == nil {
		err = exec.CommandContext(t.Context(), python, "-c", "import psycopg2").Run()
	}
	if err != nil && os.Getenv("CI") == "" {
		t.Skip("postgresql or python3-psycopg2 is missing: run `make debian`")
	}
	out, err := exec.CommandContext(t.Context(), python, "-B", "../examples/postgres/test_adapter.py").CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
