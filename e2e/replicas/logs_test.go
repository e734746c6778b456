//go:build linux

package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A job must fail if an agent of a run or of an example has logged a panic, or that replicas differ.
func TestCheckLogs(t *testing.T) {
	for _, c := range []struct {
		name, text string
		fails      bool
	}{
		{"d1/agent.log", "no panic: all is well", false},
		{"d1/agent.log", "started\npanic: nil map", true},
		{"machines/s1/log", "ERROR replicas differ", true},
	} {
		dir := t.TempDir()
		name := filepath.Join(dir, c.name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkLogs(dir); (err != nil) != c.fails {
			t.Errorf("%s with %q: got %v", c.name, c.text, err)
		}
	}
}

func TestSavedCause(t *testing.T) {
	dir := t.TempDir()
	saveCause(dir, nil)
	if err := savedCause(dir); err != nil {
		t.Errorf("a job that succeeded has the cause %v", err)
	}
	saveCause(dir, errors.New("t1 has no primary:\nmany details"))
	if err := savedCause(dir); err == nil || err.Error() != "t1 has no primary" {
		t.Errorf("the cause is %v, want the first line", err)
	}
}
