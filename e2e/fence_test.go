//go:build e2e && linux

package e2e

import (
	"bufio"
	"fmt"
	"io"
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

// postgres is a server that a test has started. It listens only on a socket in its directory.
type postgres struct {
	t        *testing.T
	bin, dir string
}

func startPostgres(t *testing.T) *postgres {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		const why = "PostgreSQL is not installed; Debian has it in the package postgresql"
		if os.Getenv("CI") != "" {
			t.Fatal(why)
		}
		t.Skip(why)
	}
	p := &postgres{t, filepath.Dir(found[len(found)-1]), openTempDir(t)}
	if os.Geteuid() == 0 { // the server refuses to run as root
		if err := os.Chown(p.dir, nobody, nobody); err != nil {
			t.Fatal(err)
		}
	}
	data := filepath.Join(p.dir, "data")
	if out, err := unprivileged(p.command("initdb", "-D", data, "-U", "postgres", "-A", "trust", "--no-sync", "--no-locale")).CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v: %s", err, out)
	}
	server := unprivileged(p.command("postgres", "-D", data, "-k", p.dir, "-F", "-c", "listen_addresses="))
	procs.Start(t, procs.Spec{Cmd: server, EndSignal: syscall.SIGINT})
	(&machines{t: t}).eventually(time.Minute, "PostgreSQL accepts a role without privileges", func() error {
		return p.command("psql", "-X", "-h", p.dir, "-U", "postgres", "-c", "CREATE ROLE service LOGIN", "-c", "CREATE DATABASE service OWNER service").Run()
	})
	return p
}

// command returns a program of PostgreSQL that no variable can point to another server.
func (p *postgres) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(p.bin, name), args...)
	cmd.Env = []string{"LC_ALL=C"}
	return cmd
}

// sqlOwner is a connection of the owner of a tenant.
type sqlOwner struct {
	t    *testing.T
	psql *procs.Process
	in   io.Writer
	out  *os.File
}

func (p *postgres) owner(t *testing.T, tenant string, token uint64) *sqlOwner {
	t.Helper()
	cmd := p.command("psql", "-XAtq", "-h", p.dir, "-U", "service", "-v", "tenant='"+tenant+"'", "-v", fmt.Sprint("token=", token))
	out, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	cmd.Stdout, cmd.Stderr = w, w
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { out.Close() })
	return &sqlOwner{t, procs.Start(t, procs.Spec{Cmd: cmd}), in, out}
}

// try runs statements. It returns the last line of their output, and whether all have succeeded.
func (o *sqlOwner) try(sql string) (last string, ok bool) {
	o.t.Helper()
	_, _ = io.WriteString(o.in, sql+"\n\\echo done\n") // psql exits when it loses its connection
	_ = o.out.SetReadDeadline(time.Now().Add(time.Minute))
	lines, ok := bufio.NewScanner(o.out), true
	for lines.Scan() {
		if lines.Text() == "done" {
			return last, ok
		}
		last, ok = lines.Text(), ok && !strings.Contains(lines.Text(), "ERROR:")
	}
	if lines.Err() != nil {
		o.t.Fatalf("no end of\n%s\n%v", sql, lines.Err())
	}
	return last, false
}

// want runs statements that must succeed and end with that line.
func (o *sqlOwner) want(sql, line string) {
	o.t.Helper()
	if got, ok := o.try(sql); !ok || got != line {
		o.t.Fatalf("got %q, want %q from\n%s", got, line, sql)
	}
}

// acquire runs the statements as the recipe says: again after an error.
func (o *sqlOwner) acquire(sql string) {
	o.t.Helper()
	for range 10 {
		if _, ok := o.try(sql); ok {
			return
		}
	}
	o.t.Fatal("the tenant cannot be acquired")
}

// recipe returns the block of SQL in docs/concepts/ownership.md#fencing whose comment begins with these
// words.
func recipe(t *testing.T, words string) string {
	t.Helper()
	doc, err := os.ReadFile("../docs/concepts/ownership.md")
	found := regexp.MustCompile("(?s)```sql\n(-- PostgreSQL: " + words + ".*?)```").FindSubmatch(doc)
	if err != nil || found == nil {
		t.Fatalf("no SQL for %q: %v", words, err)
	}
	return string(found[1])
}

// TestSQLRecipe runs the SQL of docs/concepts/ownership.md#fencing on PostgreSQL. Wherever an owner is
// stopped by SIGSTOP, the next one acquires the tenant and writes, and the earlier one commits nothing.
func TestSQLRecipe(t *testing.T) {
	p := startPostgres(t)
	acquire, begin := recipe(t, "to acquire"), recipe(t, "to begin")
	p.owner(t, "", 0).want(recipe(t, "once")+"CREATE TABLE data (tenant text PRIMARY KEY, writer bigint);", "")
	const (
		write = "INSERT INTO data VALUES (:tenant, :token) ON CONFLICT (tenant) DO UPDATE SET writer = :token;"
		read  = "SELECT writer FROM data WHERE tenant = :tenant;"
		next  = 1<<40 + 1 // as text, it is smaller than the first token
	)
	nextText := strconv.FormatUint(next, 10)
	for tenant, pause := range map[string]func(old *sqlOwner){
		"between transactions": func(*sqlOwner) {},
		"after the check":      func(old *sqlOwner) { old.want(begin, "9") },
		"after a write":        func(old *sqlOwner) { old.want(begin+write, "9") },
		"in a long statement": func(old *sqlOwner) { // no timeout for idle transactions would end it
			old.want(begin+write, "9")
			_, _ = io.WriteString(old.in, "SELECT pg_sleep(600);\n")
		},
	} {
		t.Run(tenant, func(t *testing.T) {
			t.Parallel()
			old, neighbour, successor := p.owner(t, tenant, 9), p.owner(t, tenant+" 2", 5), p.owner(t, tenant, next)
			old.acquire(acquire) // the tenant has no row yet
			old.want(begin+write+"COMMIT;", "9")
			neighbour.acquire(acquire)
			neighbour.want(begin+write, "5")
			pause(old)
			old.psql.Signal(syscall.SIGSTOP)
			if _, insert, _ := strings.Cut(acquire, ";\n"); tenant == "after the check" {
				// As if the transaction had begun between the two statements.
				if _, ok := successor.try(insert); ok {
					t.Error("the tenant was acquired during a transaction of the earlier owner")
				}
			}
			successor.acquire(acquire)
			successor.acquire(acquire) // as after a lost answer: it changes no row
			successor.want(begin+write, nextText)

			late := p.owner(t, tenant, 9) // it must not disturb the transaction of its successor
			late.try(acquire)
			successor.want("COMMIT;", "")
			for statement := range strings.SplitAfterSeq(acquire, ";\n") { // nor block it by a pause at any point
				late.acquire(statement)
				successor.want(begin+write+"COMMIT;", nextText)
			}
			late.want(begin+"ROLLBACK;", nextText)

			old.psql.Signal(syscall.SIGCONT)
			if tenant == "between transactions" {
				old.want(begin+"ROLLBACK;", nextText)
			} else if _, ok := old.try(write + "COMMIT;"); ok {
				t.Error("the earlier owner has committed")
			}
			successor.want(read, nextText)
			neighbour.want("COMMIT;"+read, "5")
		})
	}
}
