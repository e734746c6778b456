// Package make_test checks the Makefile's help and marks, and the lanes of .ci/run.
package make_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// command runs a program at the top of the checkout, and returns its lines of output.
func command(t *testing.T, env []string, name string, args ...string) ([]string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = "../.."
	// The make that runs this test must not pass on its options.
	cmd.Env = slices.Concat(os.Environ(), []string{"MAKEFLAGS=", "MAKELEVEL="}, env)
	out, err := cmd.CombinedOutput()
	return strings.Split(strings.TrimSpace(string(out)), "\n"), err
}

// The help must fit a screen together with the next prompt, and describe each target that it lists.
func TestHelpFitsScreen(t *testing.T) {
	lines, err := command(t, nil, "make", "help")
	if err != nil || len(lines) > 23 {
		t.Fatalf("make help has %d lines, want at most 23, and the error %v", len(lines), err)
	}
	for _, line := range lines {
		if len(line) > 80 || len(strings.Fields(line)) == 1 {
			t.Errorf("this line is wider than 80 columns, or has no description: %q", line)
		}
	}
}

// Each mark of the race detector's sample must be spelled right and stand directly above a test.
// Otherwise the test would silently leave the sample.
func TestRaceMarks(t *testing.T) {
	lines, err := command(t, nil, "git", "grep", "-hiE", "-A1", `^\s*// ?race:`, "--", "*.go")
	if err != nil {
		t.Fatal(lines, err)
	}
	for found := range slices.Chunk(lines, 3) { // the mark, the next line, and a separator
		if found[0] != "//race:sample" || !strings.HasPrefix(found[1], "func Test") {
			t.Errorf("want //race:sample directly above a test, got %q", found[:2])
		}
	}
}
