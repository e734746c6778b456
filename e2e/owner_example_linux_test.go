//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// TestOwnerExampleWithPausedAgent: the agent of the example in Python is stopped by SIGSTOP. The
// example must stop acting before the next owner starts. All write to one file, which gives the order.
func TestOwnerExampleWithPausedAgent(t *testing.T) {
	needPython(t)
	file := filepath.Join(t.TempDir(), "acts")
	m := boot(t, 3, "--service", fmt.Sprintf("exec python3 %s >>%s", ownerExample, file))
	m.eventually(time.Minute, "the chain is created", func() error {
		_, err := m.any().PutChain(t.Context(), "room", api.Spec{Desired: new(3), Owned: new(true)})
		return err
	})
	m.eventually(time.Minute, "all copies are live", m.healthy)
	var words []string // "started" and "stopped"
	owner, token := 0, uint64(0)
	nextOwner := func(ask ...int) {
		t.Helper()
		m.eventually(time.Minute, "another owner acts", func() error {
			c, err := m.clients(ask...).Chain(t.Context(), "room")
			if err != nil || c.Owner == nil || c.Owner.Token <= token {
				return fmt.Errorf("it has none: %w", err)
			}
			acts, err := os.ReadFile(file)
			if !strings.Contains(string(acts), fmt.Sprintln("with token", c.Owner.Token)) {
				return fmt.Errorf("it has not started: %w", err)
			}
			words = slices.DeleteFunc(strings.Fields(string(acts)), func(w string) bool { return !strings.HasPrefix(w, "st") })
			token = c.Owner.Token
			_, err = fmt.Sscanf(c.Owner.Node, "n%d", &owner)
			return err
		})
	}
	nextOwner(1, 2, 3)
	m.process(owner).Signal(syscall.SIGSTOP)
	nextOwner(owner%3+1, (owner+1)%3+1)
	if len(slices.Compact(slices.Clone(words))) != len(words) {
		t.Errorf("two owners have acted at once: %q", words)
	}
}
