package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A type error or a finding of vet in a file for one system must be reported for that system only.
func TestCheck(t *testing.T) {
	for want, source := range map[string]string{
		"undefined: missing": "var _ = missing",
		"self-assignment":    "func f(x int) { x = x }",
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"go.mod":           "module sample\n",
			"sample.go":        "package sample\n",
			"sample_darwin.go": "package sample\n" + source,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := check(dir, "darwin", "", []string{"."}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("darwin: got %v, want %q", err, want)
		}
		if err := check(dir, "linux", "", []string{"."}); err != nil {
			t.Errorf("linux: %v", err)
		}
	}
}
