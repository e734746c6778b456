package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

// tls init must create working certificates without replacing files, and use an existing
// authority for new nodes.
func TestTLSInit(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	r := execute(t, nil, "", "tls", "init", "--dir", dir, "--nodes", "n1,n2", "--host", "10.0.0.1")
	if r.code != kit.ExitDone || r.err != "" {
		t.Fatalf("exit %d, %s", r.code, r.err)
	}
	golden.Compare(t, *update, "tls-init.txt", strings.ReplaceAll(r.out, dir, "DIR"))
	again := execute(t, nil, "", "tls", "init", "--dir", dir, "--nodes", "n3,n2")
	if again.code != kit.ExitFailed || !strings.Contains(again.err, "n2.pem already exists") {
		t.Errorf("a second time: exit %d, %s", again.code, again.err)
	}
	before, err := os.ReadFile(filepath.Join(dir, secure.CAFile))
	if err != nil {
		t.Fatal(err)
	}
	more := execute(t, nil, "", "tls", "init", "--dir", dir, "--nodes", "n3")
	if !strings.Contains(more.out, "made in "+dir+": n3.pem n3-key.pem\n") {
		t.Errorf("another node: exit %d, %s%s", more.code, more.out, more.err)
	}
	after, err := os.ReadFile(filepath.Join(dir, secure.CAFile))
	if err != nil || string(after) != string(before) {
		t.Errorf("the authority has changed: %v", err)
	}
	pair := secure.Paths{CA: filepath.Join(dir, secure.CAFile), Cert: filepath.Join(dir, "n3.pem"), Key: filepath.Join(dir, "n3-key.pem")}
	if _, err := secure.LoadNode(pair, "holdfast"); err != nil {
		t.Error(err)
	}
}
