//go:build e2e && linux

package e2e

import (
	"errors"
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

// TestPostgresBackupsAsServiceUser: the manual names the user of the packaged unit, and its backup commands work
// for a user who, like that one, is not postgres and has no home.
func TestPostgresBackupsAsServiceUser(t *testing.T) {
	t.Parallel()
	const page = "docs/operate/postgres.md"
	unit := source{file: "deploy/deb/holdfast.service"}.read(t)
	user := regexp.MustCompile(`(?m)^User=(.*)`).FindStringSubmatch(unit)[1]
	if shell := (source{page, "env -C"}).read(t); !strings.Contains(shell, "sudo -u "+user+" ") {
		t.Errorf("the unit runs as %s, but the manual has:\n%s", user, shell)
	}

	m := prepare(t, openTempDir(t), 5)
	program, err := os.ReadFile(m.bin)
	bin := filepath.Join(m.dir, "holdfast")
	if err := errors.Join(err, os.WriteFile(bin, program, 0o755), os.Chmod(m.dir, 0o777)); err != nil {
		t.Fatal(err)
	}
	dev := procs.Start(t, procs.Spec{EndSignal: syscall.SIGINT, Cmd: unprivileged(exec.Command("env", "TMPDIR="+m.dir, bin,
		"dev", "--database", "postgres", "--nodes", "1", "--base-port", strconv.Itoa(m.base), "--data-dir", m.dir+"/dev"))})
	m.eventually(3*time.Minute, "dev has printed everything", func() error {
		_, err := printed(dev, `Ctrl-C stops everything`)
		return err
	})
	m.eventually(time.Minute, "both replicas have a position", func() error { return m.whole("demo") })
	chain, err := m.clients(1).Chain(t.Context(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := strings.Cut(chain.Owner.Address, ":")

	const check = "pg_restore -f - shop.dump | grep -x precious\n" +
		"grep 'CREATE ROLE app' shop.roles\n" +
		"rm shop.dump shop.roles\n"
	script := `PATH=$(ls -d /usr/lib/postgresql/*/bin | sort -V | tail -n 1):$PATH
		trap 'pg_ctl stop -m immediate -D scratch 2>/dev/null || true' EXIT
		psql -h $host -p $port -U app postgres -c "CREATE TABLE kept AS SELECT 'precious'"` + "\n" +
		source{page, "# Dump everything"}.read(t) + check +
		source{page, "# Take a base backup"}.read(t) +
		source{page, "# Prepare the base backup"}.read(t) +
		source{page, "# Dump the base backup"}.read(t) + check
	cmd := unprivileged(exec.CommandContext(t.Context(), "sh", "-ec", script))
	cmd.Dir = m.dir
	cmd.Env = []string{"PATH=/usr/bin:/bin", "host=" + host, "port=" + port}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	dev.Stop(syscall.SIGINT)
}
