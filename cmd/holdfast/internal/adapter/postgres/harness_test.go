//go:build e2e && linux

package postgres

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

const patience = 2 * time.Minute

var (
	top   string       // the directory of all copies, so that initdb runs once
	hosts atomic.Int32 // each node has a loopback address of its own
)

// TestMain reads the repository first, because Open gives up root.
func TestMain(m *testing.M) {
	released, releasedErr = readReleased()
	manual, manualErr = os.ReadFile("../../../../../docs/operate/postgres.md")
	var err error
	top, err = os.MkdirTemp("/dev/shm", "holdfast-postgres-")
	if err != nil {
		top, err = os.MkdirTemp("", "holdfast-postgres-")
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Setenv("TMPDIR", top)
	code := m.Run()
	os.RemoveAll(top)
	os.Exit(code)
}

// stock returns the version that the tests use, once its empty database exists.
var stock = sync.OnceValues(func() (version, error) {
	database, err := Open(adapter.Config{
		Dir: top, Host: "127.0.0.1", Env: os.LookupEnv, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return version{}, err
	}
	c := database(top).(*controller)
	_, err = c.template(context.Background(), c.machine.programs[0])
	return c.machine.programs[0], err
})

func needPostgres(t *testing.T) version {
	t.Helper()
	v, err := stock()
	if err != nil && !exists(debianDir) && os.Getenv("CI") == "" {
		t.Skip("postgresql is missing: run `make debian`")
	}
	check(t, err)
	return v
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually repeats try until it returns nil.
func eventually(t *testing.T, try func() error) {
	t.Helper()
	poll := time.NewTicker(20 * time.Millisecond) // a server announces no change
	defer poll.Stop()
	for deadline := time.Now().Add(patience); ; <-poll.C {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("gave up waiting:", err)
		}
	}
}

// unless returns an error unless ok.
func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("got error %v, want one with %q", err, part)
	}
}

// node is a machine with one copy. The test takes the part of its agent.
type node struct {
	adapter.Server
	t          *testing.T
	id         placement.NodeID
	home, host string
	env        map[string]string
	settings   string
	password   string // with which its clients log in

	token placement.Token  // with which it was last promoted
	state holder.CopyState // of the last step that has succeeded
}

// newNodes returns nodes whose adapters have not started. Each letter names one.
func newNodes(t *testing.T, letters string) (nodes []*node) {
	v := needPostgres(t)
	for _, letter := range letters {
		number := hosts.Add(1)
		n := &node{
			t: t, id: placement.NodeID(letter), password: "it's first",
			home: filepath.Join(top, fmt.Sprintf("copy-%d", number)),
			host: fmt.Sprintf("127.77.%d.%d", number/200, 1+number%200),
			env:  map[string]string{"POSTGRES_BIN": v.dir, "POSTGRES_PASSWORD": "it's first", "POSTGRES_SECRET": "s1"},
		}
		check(t, os.Mkdir(n.home, 0o700))
		t.Cleanup(func() {
			if n.Server != nil {
				n.Kill()
			}
			if t.Failed() {
				log := n.log()
				t.Logf("the log of %s ends with:\n%s", n.id, log[max(0, len(log)-3000):])
			}
			os.RemoveAll(n.home)
		})
		nodes = append(nodes, n)
	}
	return nodes
}

// newTenant returns nodes of which the first serves under token 1, with a table kept that has the value 1.
func newTenant(t *testing.T, letters, settings string) []*node {
	nodes := newNodes(t, letters)
	for _, n := range nodes {
		n.settings = settings
		n.restart()
	}
	nodes[0].begin(nodes[1:]...)
	return nodes
}

func (n *node) begin(replicas ...*node) {
	n.t.Helper()
	n.until(holder.Step{Role: holder.RoleSealed}, hasPosition)
	n.promote(1)
	n.serve(replicas...)
	n.client("CREATE TABLE kept AS SELECT 1 AS v")
	n.serve(replicas...)
}

func (n *node) open() (adapter.Database, error) {
	file := n.file("settings")
	check(n.t, os.WriteFile(file, []byte(n.settings), 0o600))
	return Open(adapter.Config{
		Node: n.id, Dir: filepath.Dir(n.home), Host: n.host, Settings: file,
		Env:    func(name string) (string, bool) { return n.env[name], n.env[name] != "" },
		Logger: slog.New(slog.NewTextHandler(n.t.Output(), nil)),
	})
}

// restart stops the adapter gracefully, and starts one with the present variables and settings.
func (n *node) restart() {
	n.t.Helper()
	if n.Server != nil {
		check(n.t, n.Stop(n.t.Context()))
	}
	database, err := n.open()
	check(n.t, err)
	n.Server = database(n.home)
}

func (n *node) file(name string) string { return filepath.Join(n.home, name) }

func (n *node) log() string {
	text, _ := os.ReadFile(n.file("log"))
	return string(text)
}

func (n *node) history() (history, string) {
	n.t.Helper()
	h, file, err := readHistory(n.file("data"))
	check(n.t, err)
	return h, file
}

// postmaster returns the id of that process.
func (n *node) postmaster() int {
	n.t.Helper()
	text, err := os.ReadFile(n.file("data/postmaster.pid"))
	check(n.t, err)
	id, err := strconv.Atoi(strings.Fields(string(text))[0])
	check(n.t, err)
	return id
}

// crash kills the server and the job, as a power cut would.
func (n *node) crash() { n.Kill() }

func (n *node) doWithin(limit time.Duration, s holder.Step) (holder.CopyState, error) {
	ctx, cancel := context.WithTimeout(n.t.Context(), limit)
	defer cancel()
	s.Replica = holder.Replica{Chain: "shop", ID: "a-1"}
	s.Acks = 1
	state, err := n.Do(ctx, s)
	if err == nil {
		n.state = state
	}
	return state, err
}

// until repeats a step until its state is good.
func (n *node) until(s holder.Step, good func(holder.CopyState) bool) holder.CopyState {
	n.t.Helper()
	eventually(n.t, func() error {
		state, err := n.doWithin(patience, s)
		return unless(err == nil && good(state), "%s has state %+v and error %v after %+v", n.id, state, err, s)
	})
	return n.state
}

func (n *node) do(s holder.Step) holder.CopyState {
	n.t.Helper()
	return n.until(s, func(holder.CopyState) bool { return true })
}

func hasPosition(s holder.CopyState) bool { return s.Position != nil }

func hasAppliedAll(s holder.CopyState) bool {
	return s.Position != nil && (s.Applied == nil || *s.Applied == s.Position.Offset)
}

func warns(part string) func(holder.CopyState) bool {
	return func(s holder.CopyState) bool { return strings.Contains(s.Warning, part) }
}

func sealedStep() holder.Step { return holder.Step{Role: holder.RoleSealed, Member: true} }

func (n *node) seal() placement.Position {
	n.t.Helper()
	return *n.until(sealedStep(), hasPosition).Position
}

func (n *node) promote(token placement.Token) {
	n.t.Helper()
	n.token = token
	eventually(n.t, func() error {
		from := n.seal()
		step := holder.Step{Role: holder.RolePrimary, Member: true, Token: token, Promote: true, From: &from}
		state, err := n.doWithin(patience, step)
		return unless(state.Role == holder.RolePrimary, "%s is not promoted: %+v, %v", n.id, state, err)
	})
}

func (n *node) servingStep(replicas ...*node) holder.Step {
	s := holder.Step{Role: holder.RolePrimary, Member: true, Token: n.token, Serve: true}
	for _, r := range replicas {
		s.Attach = append(s.Attach, r.id)
	}
	return s
}

func (n *node) replicaStep() holder.Step {
	return holder.Step{Role: holder.RoleReplica, Member: true, Token: n.token, Primary: n.state.Address}
}

// serve lets clients in, and waits until the replicas have confirmed and replayed all.
func (n *node) serve(replicas ...*node) {
	n.t.Helper()
	step := n.servingStep(replicas...)
	goal := *n.until(step, func(s holder.CopyState) bool { return s.Role == holder.RolePrimary && !s.Busy }).Position
	for _, r := range replicas {
		r.do(n.replicaStep())
	}
	for _, r := range replicas {
		r.until(n.replicaStep(), func(s holder.CopyState) bool {
			return hasAppliedAll(s) && s.Position.Token == n.token && s.Position.Offset >= goal.Offset
		})
		n.until(step, func(s holder.CopyState) bool { return s.Confirmed[r.id] >= goal.Offset })
	}
}

// handOver makes another node the primary, which n and the others follow.
func (n *node) handOver(to *node, others ...*node) {
	n.t.Helper()
	n.seal()
	for _, other := range others {
		other.seal()
	}
	to.promote(n.token + 1)
	to.serve(append(others, n)...)
}

func (n *node) port() string {
	_, port, _ := net.SplitHostPort(n.state.Address)
	return port
}

// connect opens a session as app, or as the local superuser. Unlike the adapter, it overrides no setting.
func (n *node) connect(user string) (*pgconn.PgConn, error) {
	cfg, err := sessionConfig("tcp", n.state.Address, user, n.password)
	if user == "postgres" {
		cfg, err = sessionConfig("unix", "@holdfast-"+n.host+"/.s.PGSQL."+n.port(), user, "")
	}
	if err != nil {
		return nil, err
	}
	cfg.RuntimeParams = nil
	return connect(n.t.Context(), cfg)
}

// session returns a session that has run some statements, and stays open.
func (n *node) session(user, sql string) *pgconn.PgConn {
	n.t.Helper()
	conn, err := n.connect(user)
	check(n.t, err)
	n.t.Cleanup(func() { hangUp(conn) })
	_, err = execute(n.t.Context(), conn, sql)
	check(n.t, err)
	return conn
}

// try runs statements in a new session, and returns the first column of the last, with spaces between the rows.
func (n *node) try(user, sql string) (string, error) {
	conn, err := n.connect(user)
	if err != nil {
		return "", err
	}
	defer hangUp(conn)
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	rows, err := execute(ctx, conn, sql)
	var values []string
	for _, r := range rows {
		values = append(values, r[0])
	}
	return strings.Join(values, " "), err
}

func (n *node) client(sql string) string {
	n.t.Helper()
	out, err := n.try("app", sql)
	check(n.t, err)
	return out
}

func (n *node) admin(sql string) string {
	n.t.Helper()
	out, err := n.try("postgres", sql)
	check(n.t, err)
	return out
}

func (n *node) want(sql, want string) {
	n.t.Helper()
	if got := n.client(sql); got != want {
		n.t.Fatalf("%s on %s: got %q, want %q", sql, n.id, got, want)
	}
}

func (n *node) wantKept(values string) {
	n.t.Helper()
	n.want("SELECT v FROM kept ORDER BY v", values)
}

func (n *node) wantRefused(user, sql, part string) {
	n.t.Helper()
	_, err := n.try(user, sql)
	wantError(n.t, err, part)
}

// awaitAdmin waits until a query of the superuser has a result.
func (n *node) awaitAdmin(sql, want string) {
	n.t.Helper()
	eventually(n.t, func() error {
		got, err := n.try("postgres", sql)
		return unless(err == nil && got == want, "%s on %s: got %q and %v, want %q", sql, n.id, got, err, want)
	})
}

// wrapPrograms returns a directory like that of the stock programs, in which some are shell scripts. They have the
// stock one in $REAL.
func wrapPrograms(t *testing.T, scripts map[string]string) string {
	v := needPostgres(t)
	dir, err := os.MkdirTemp(top, "bin-") //nolint:usetesting // the user postgres can write there
	check(t, err)
	entries, err := os.ReadDir(v.dir)
	check(t, err)
	// A child that another test forks meanwhile would hold the scripts open for writing.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if script, ok := scripts[e.Name()]; ok {
			check(t, os.WriteFile(path, []byte("#!/bin/sh\nREAL="+v.path(e.Name())+"\n"+script+"\n"), 0o700))
		} else {
			check(t, os.Symlink(v.path(e.Name()), path))
		}
	}
	return dir
}

// shell runs a script with the stock programs in its path.
func shell(t *testing.T, dir, script string, variables ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = dir
	cmd.Env = append([]string{"PATH=" + needPostgres(t).dir + ":/usr/bin:/bin"}, variables...)
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
}
