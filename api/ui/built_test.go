//go:build esbuild

package ui

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

var write = flag.Bool("write", false, "write what the sources give to dist")

// build runs esbuild on src and returns its output by file name.
func build(t *testing.T) map[string][]byte {
	t.Helper()
	out := t.TempDir()
	// Unlike "go tool", "go run" heeds GOFLAGS, and so reuses the standard library of this test.
	// Without inlining, esbuild compiles faster.
	cmd := exec.CommandContext(t.Context(), "go", "run", "-modfile=../../tools/go.mod",
		"-gcflags=github.com/evanw/esbuild/...=-l -dwarf=false -c=1", "github.com/evanw/esbuild/cmd/esbuild",
		"src/main.tsx", "src/ui.css", "--outdir="+out, "--outbase=src", "--entry-names=[name]",
		"--bundle", "--minify", "--target=es2022", "--charset=utf8", "--log-level=warning", "--legal-comments=none",
		"--jsx-factory=h", "--jsx-fragment=Fragment", "--external:hf.woff2",
		"--alias:preact=./lib/preact.mjs", "--alias:preact/hooks=./lib/hooks.mjs")
	if text, err := cmd.CombinedOutput(); err != nil {
		if os.Getenv("CI") == "" && bytes.Contains(text, []byte("dial tcp")) {
			t.Skipf("esbuild is not in the module cache, and cannot be downloaded: %s", text)
		}
		t.Fatalf("esbuild: %v\n%s", err, text)
	}
	all := map[string][]byte{}
	for _, name := range []string{"main.js", "ui.css"} {
		data, err := os.ReadFile(filepath.Join(out, name))
		if err != nil {
			t.Fatal(err)
		}
		all[name] = data
	}
	return all
}

// The committed files are what the sources give. Run `make ui` to rebuild them.
func TestBuilt(t *testing.T) {
	for name, want := range build(t) {
		at := filepath.Join("dist", name)
		if *write {
			if err := os.WriteFile(at, want, 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if got, err := os.ReadFile(at); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is not what the sources give: run make ui (%v)", at, err)
		}
	}
}
