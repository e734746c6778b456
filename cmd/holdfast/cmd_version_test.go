package main

import (
	"strings"
	"testing"
)

// The flag --version must print the same line as the command version, whatever follows it.
func TestVersionFlag(t *testing.T) {
	want := ran{code: exitDone, out: release() + "\n"}
	for _, line := range []string{"version", "--version", "-v", "--version status"} {
		if got := execute(t, nil, "", strings.Fields(line)...); got != want {
			t.Errorf("holdfast %s: got %+v, want %+v", line, got, want)
		}
	}
}
