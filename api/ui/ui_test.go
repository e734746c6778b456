package ui

import (
	"bytes"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write what the sources give to dist")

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
		if *update {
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

// The whole page takes at most 80 kB on the wire, and asks no other host for anything.
func TestWeight(t *testing.T) {
	page, sum := New(), 0
	for _, name := range []string{"", "main.js", "ui.css", "hf.woff2"} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/ui/"+name, nil)
		r.Header.Set("Accept-Encoding", "gzip")
		w := httptest.NewRecorder()
		if name == "" {
			page.Index(w, r, "")
		} else if !page.File(w, r, name) {
			t.Fatalf("there is no %s", name)
		}
		t.Logf("%-9s %6d bytes", name, w.Body.Len())
		sum += w.Body.Len()
		for _, address := range []string{"url(http", "url(//", `src="http`, `href="http`, "@import"} {
			if strings.Contains(string(page.files()[name].plain), address) {
				t.Errorf("%s has %s", name, address)
			}
		}
	}
	if sum > 80_000 {
		t.Errorf("the page takes %d bytes, more than 80,000", sum)
	}
}

// Each encoding of a file has its own ETag, which gives 304 also in a list and after a proxy has weakened it.
func TestConditions(t *testing.T) {
	page := New()
	get := func(encodings, tags string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/ui/ui.css", nil)
		r.Header = http.Header{"Accept-Encoding": {encodings}, "If-None-Match": {tags}}
		w := httptest.NewRecorder()
		page.File(w, r, "ui.css")
		return w
	}
	tags := `"other", W/` + get("gzip", "").Header().Get("ETag")
	for encodings, want := range map[string]int{"br, gzip": 304, "gzip;q=0.5, br": 304, "gzip;q=0": 200, "": 200} {
		if w := get(encodings, tags); w.Code != want || w.Header().Get("Content-Encoding") != "" {
			t.Errorf("Accept-Encoding: %s: %d with %v, want %d", encodings, w.Code, w.Header(), want)
		}
	}
}
