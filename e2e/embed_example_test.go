//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// TestEmbedExample: the example program runs a node with TLS, creates the copy of a new
// chain, and ends without an error when it is interrupted.
func TestEmbedExample(t *testing.T) {
	m := prepare(t, t.TempDir(), 1)
	initTLS(t, filepath.Join(m.dir, "holdfast-tls"))
	program := filepath.Join(m.dir, "embed")
	if out, err := exec.Command("go", "build", "-C", "../examples/embed", "-tags", "hashicorpmetrics", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	cmd := exec.Command(program, "-listen", m.node(1), "-http", m.http(1))
	cmd.Dir = m.dir
	m.startAs(1, procs.Spec{Cmd: cmd})
	client := []string{"HOLDFAST_ADDR=https://" + m.http(1), "HOLDFAST_CACERT=" + filepath.Join(m.dir, "holdfast-tls", "ca.pem")}
	m.eventually(time.Minute, "the chain is created", func() error {
		_, errs, err := run(t, client, "chain", "create", "lobby", "--desired", "1")
		if err != nil {
			err = fmt.Errorf("%w: %s", err, errs)
		}
		return err
	})
	m.eventually(time.Minute, "the program has the copy", func() error {
		if files, _ := filepath.Glob(filepath.Join(m.dir, "rooms", "*-lobby")); len(files) != 1 {
			return fmt.Errorf("it has %v", files)
		}
		return nil
	})
	m.process(1).Stop(os.Interrupt)
}
