//go:build e2e && linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// TestDevDatabase: the commands that `holdfast dev --database` prints write to a database, kill its
// primary, and read from the next one. With --data-dir, the data is there again after Ctrl-C.
func TestDevDatabase(t *testing.T) {
	t.Parallel()
	for _, database := range []string{"postgres", "redis"} {
		t.Run(database, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			if err := os.Chmod(filepath.Dir(dir), 0o755); err != nil { // for the user postgres
				t.Fatal(err)
			}
			m := prepare(t, dir, 5)
			start := func() (*procs.Process, []string) {
				dev := procs.Start(t, procs.Spec{EndSignal: syscall.SIGINT, Cmd: exec.Command(m.bin, "dev",
					"--database", database, "--nodes", "1", "--base-port", strconv.Itoa(m.base), "--data-dir", dir)})
				m.eventually(3*time.Minute, "dev has printed everything", func() error {
					_, err := printed(dev, `Ctrl-C stops everything`)
					return err
				})
				hints, _, _ := strings.Cut(dev.Output(), "Create another database")
				return dev, regexp.MustCompile(`(?m)^  \S.*$`).FindAllString(hints, -1)
			}
			read := func(commands []string) {
				setUp := regexp.MustCompile(`(?m)^  (export|primary).*\n`).FindAllString(strings.Join(commands, "\n"), -1)
				script := strings.Join(setUp, "") + commands[len(commands)-1]
				m.eventually(time.Minute, "the printed command reads the value", func() error {
					out, err := exec.Command("sh", "-c", script).CombinedOutput()
					if err != nil || !strings.Contains(string(out), "hello") {
						return fmt.Errorf("%s: %w\n%s", script, err, out)
					}
					return nil
				})
			}

			dev, commands := start()
			m.eventually(time.Minute, "both replicas have a position", func() error { return m.whole("demo") })
			script := strings.Join(commands[:len(commands)-1], "\n")
			if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", script, err, out)
			}
			read(commands)
			dev.Stop(syscall.SIGINT)

			_, commands = start()
			read(commands)
		})
	}
}

// whole fails unless three members of a chain with acks have its primary's token.
func (m *machines) whole(chain string) error {
	c, err := m.clients(1).Chain(m.t.Context(), chain)
	if err != nil {
		return err
	}
	current := 0
	for _, held := range c.Replication.Copies {
		if c.Owner != nil && held.Member && held.Position != nil && held.Position.Token == c.Owner.Token {
			current++
		}
	}
	if current < 3 {
		return fmt.Errorf("only %d members of chain %s have the token of its primary", current, chain)
	}
	return nil
}

// TestDevWithoutDatabase: dev ends with the adapter's reason if the database is not installed.
func TestDevWithoutDatabase(t *testing.T) {
	t.Setenv("POSTGRES_BIN", t.TempDir())
	refused(t, 1, "POSTGRES_BIN", "dev", "--database", "postgres", "--nodes", "1", "--base-port", strconv.Itoa(ports(5)))
	refused(t, 2, "is not postgres or redis", "dev", "--database", "mysql")
}
