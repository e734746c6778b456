//go:build e2e

package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestGeneratedClient: a stock validator accepts the OpenAPI documents of a running node, and a client
// that a stock tool generates from one creates a chain, uploads to it and reads it back, with a token.
func TestGeneratedClient(t *testing.T) {
	modules := os.Getenv("HOLDFAST_NODE_MODULES")
	if modules == "" {
		t.Skip("needs the packages of testdata/generator: run make client")
	}
	const token = "a-token-for-the-generated-client"
	dir := t.TempDir()
	tokens := filepath.Join(dir, "tokens.yaml")
	entry := fmt.Appendf(nil, "- {name: generated, role: operate, sha256: %x}\n", sha256.Sum256([]byte(token)))
	if err := os.WriteFile(tokens, entry, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(dir, os.DirFS("testdata/generator")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(modules, filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	m := prepare(t, dir, 1, "--auth-file", tokens)
	m.start(1)
	m.eventually(time.Minute, "n1 is ready", func() error { return m.client(1).Ready(t.Context(), true) })
	url := "http://" + m.http(1)
	run := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOLDFAST_ADDR="+url, "HOLDFAST_TOKEN="+token)
		out, err := cmd.CombinedOutput()
		t.Logf("$ %s\n%s", strings.Join(args, " "), out)
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	run("node", "validate.test.cjs")
	run("node_modules/.bin/openapi-ts", "--input", url+"/openapi.json", "--output", "holdfast", "--silent", "--no-log-file")
	run("node_modules/.bin/tsc", "--strict", "--skipLibCheck", "--target", "es2022", "--module", "commonjs", "client.test.ts")
	want := `putChain without a token: 401 unauthorized
putChain: 201 orders content null
putContent: 200 100000 bytes on n1
getContent: 200 100000 bytes, the same: true
getContent of a range: 206 10,11,12
getChain: 200 healthy 1m30s hash matches: true
putChain with If-Match: 200 2
putChain with If-Match: 412 stale-generation
listChains: 200 orders next null
`
	if diff := cmp.Diff(want, run("node", "client.test.js")); diff != "" {
		t.Errorf("the client printed (-want +got):\n%s", diff)
	}
}
