//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// TestProgramsStartWithoutReader: the reader of the output has ended. Both run and a node still start a program
// that prints.
func TestProgramsStartWithoutReader(t *testing.T) {
	t.Parallel()
	m := prepare(t, t.TempDir(), 1)
	m.startAll()
	if _, err := m.client(1).PutPool(t.Context(), "p", api.PoolPut{Slots: new(1)}); err != nil {
		t.Fatal(err)
	}
	script := func(name string) string {
		return "echo out && echo err >&2 && touch " + filepath.Join(m.dir, name) + " && sleep 1"
	}
	m.own = map[int][]string{2: {"--service", script("service")}}
	for name, cmd := range map[string]*exec.Cmd{
		"run":     exec.Command(m.bin, "run", "--pool", "p", "--addr", m.http(1), "--", "sh", "-c", script("run")),
		"service": m.command(2),
	} {
		reader, writer, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		reader.Close()
		cmd.Env = append(cmd.Environ(), procs.IdleMachine(t))
		cmd.Stdout = writer
		cmd.Stderr = writer
		err = cmd.Start()
		writer.Close()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			cmd.Process.Signal(syscall.SIGTERM)
			if err := cmd.Wait(); err != nil {
				t.Errorf("%s has ended with %v", name, err)
			}
		})
		m.eventually(30*time.Second, name+" outlives its first lines", func() error {
			_, err := os.Stat(filepath.Join(m.dir, name))
			return err
		})
	}
}
