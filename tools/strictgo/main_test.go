package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const sample = `package sample

import (
	"os"
	"testing"
)

func TestPasses(t *testing.T)     { t.Log("noise") }
func TestFails(t *testing.T)      { t.Error("wrong answer") }
func TestExpected(t *testing.T)   { t.Skip("noise: run by make sweep") }
func TestUnexpected(t *testing.T) { t.Run("part", func(t *testing.T) { t.Skip("no python3") }) }
func TestCrashes(t *testing.T)    { t.Log("last words"); os.Exit(3) }
`

// A run of the real go command must fail, and say why, unless each test passes or is skipped as expected.
func TestRun(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":         "module sample\n",
		"sample_test.go": sample,
		"broken_test.go": "//go:build broken\n\npackage sample\n\nvar _ = missing\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		flag  string
		fails bool
		want  string
	}{
		{"-run=Passes|Expected", false, "ok  \tsample"},
		{"-run=Passes|Fails", true, "wrong answer"},
		{"-run=Unexpected", true, "no python3\n--- SKIP: TestUnexpected/part"},
		{"-run=Crashes", true, "last words"},
		{"-tags=broken", true, "undefined: missing"},
	} {
		var out strings.Builder
		err := run(t.Context(), []string{"test", "-C", dir, "-vet=off", c.flag, "."}, &out)
		got := fmt.Sprint(&out, err)
		if (err != nil) != c.fails || !strings.Contains(got, c.want) || strings.Contains(got, "noise") {
			t.Errorf("%s: want failure %t and %q, got:\n%s", c.flag, c.fails, c.want, got)
		}
	}
}
