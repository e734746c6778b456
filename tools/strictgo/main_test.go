package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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
		command string
		flag    string
		fails   bool
		want    string
	}{
		{"test", "-run=Passes|Expected", false, "ok  \tsample"},
		{"test", "-run=Passes|Fails", true, "wrong answer"},
		{"test", "-run=Passes|Fails", true, "s\nfailed: sample TestFails\n"},
		{"test", "-run=Unexpected", true, "no python3\n--- SKIP: TestUnexpected/part"},
		{"test", "-run=Crashes", true, "last words"},
		{"test", "-tags=broken", true, "undefined: missing"},
		{"-allow-skips test", "-run=Unexpected", false, "ok  \tsample"},
		{"-allow-skips test", "-run=Unexpected", false, "(cached)"},
		{"-allow-skips test", "-run=Unexpected|Fails", true, "wrong answer"},
	} {
		var out strings.Builder
		args := append(strings.Fields(c.command), "-C", dir, "-vet=off", c.flag, ".")
		err := run(t.Context(), args, &out)
		got := fmt.Sprint(&out, err)
		if (err != nil) != c.fails || !strings.Contains(got, c.want) || strings.Contains(got, "noise") {
			t.Errorf("%s %s: want failure %t and %q, got:\n%s", c.command, c.flag, c.fails, c.want, got)
		}
	}
}

// While the go command is silent, the report must say what it waits for. A package that ends must be
// printed at once, although one that started earlier still runs.
func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events, goCommand := io.Pipe()
		go func() {
			defer goCommand.Close()
			time.Sleep(progressInterval + time.Second)
			fmt.Fprint(goCommand, `{"Action":"start","Package":"m/slow"}
{"Action":"start","Package":"m/quick"}
{"Action":"run","Package":"m/slow","Test":"TestPaused"}
{"Action":"pause","Package":"m/slow","Test":"TestPaused"}
{"Action":"run","Package":"m/slow","Test":"TestEnds"}
{"Action":"pass","Package":"m/slow","Test":"TestEnds"}
{"Action":"run","Package":"m/slow","Test":"TestHangs"}
{"Action":"run","Package":"m/slow","Test":"TestHangs/part"}
{"Action":"pass","Package":"m/slow","Test":"TestHangs/part"}
{"Action":"output","Package":"m/quick","Output":"ok m/quick\n"}
{"Action":"pass","Package":"m/quick"}
`)
			time.Sleep(progressInterval)
		}()
		var out strings.Builder
		if err := newReport(&out, "").read(events); err != nil {
			t.Fatal(err)
		}
		want := `... 20s: compiling
ok m/quick
... 40s: slow (1 done, in TestHangs)
`
		if out.String() != want {
			t.Errorf("got:\n%swant:\n%s", &out, want)
		}
	})
}
