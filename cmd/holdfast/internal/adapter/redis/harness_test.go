//go:build e2e && linux

package redis

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// patience is how long a test waits for anything that must happen.
const patience = time.Minute

type env = map[string]string

// node is a machine with one copy.
type node struct {
	*server
	t       *testing.T
	name    placement.NodeID
	id      string // of the copy; unique, because another test may get a port that this one has used
	root    string
	scripts int           // that have begun to loop
	grace   time.Duration // that is left after a pause of the adapter
}

// tenant has a primary a, which serves under token 5, and a replica b, which has confirmed that token.
type tenant struct {
	a, b *node
}

func needRedis(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil && os.Getenv("CI") == "" {
		t.Skip("redis-server is missing: run `make debian`")
	}
}

func newTenant(t *testing.T, settings string, variables env) tenant {
	t.Helper()
	id := rand.Text()
	x := tenant{a: newNode(t, "a", id, settings, variables), b: newNode(t, "b", id, settings, variables)}
	x.a.takeOver(5, &placement.Position{}, x.b)
	return x
}

// newNode returns a node with an empty copy that is no member yet.
func newNode(t *testing.T, name placement.NodeID, id, settings string, variables env) *node {
	t.Helper()
	needRedis(t)
	n := &node{t: t, name: name, id: id, root: t.TempDir()}
	if err := os.Mkdir(filepath.Join(n.root, id), 0o700); err != nil {
		t.Fatal(err)
	}
	n.reopen(settings, variables)
	t.Cleanup(func() { n.Kill() })
	n.step(holder.Step{Role: holder.RoleSealed}, false)
	return n
}

func (n *node) tryOpen(settings string, variables env) (adapter.Database, error) {
	path := filepath.Join(n.root, "settings.conf")
	if err := os.WriteFile(path, []byte(settings), 0o600); err != nil {
		return nil, err
	}
	return Open(adapter.Config{
		Node:     n.name,
		Dir:      n.root,
		Host:     "127.0.0.1",
		Settings: path,
		Env:      func(name string) (string, bool) { return variables[name], variables[name] != "" },
		Logger:   slog.New(slog.NewTextHandler(n.t.Output(), nil)),
		Grace:    func() time.Duration { return n.grace },
	})
}

// reopen starts another adapter. The last one must have stopped or killed its server.
func (n *node) reopen(settings string, variables env) {
	n.t.Helper()
	database, err := n.tryOpen(settings, variables)
	if err != nil {
		n.t.Fatal(err)
	}
	n.server = database(filepath.Join(n.root, n.id)).(*server)
}

func (n *node) stop() {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		n.t.Fatal(err)
	}
}

// restart stops the adapter gracefully, and starts another one.
func (n *node) restart(settings string, variables env) {
	n.t.Helper()
	n.stop()
	n.reopen(settings, variables)
}

// attempt carries out a member's step once.
func (n *node) attempt(timeout time.Duration, s holder.Step) (holder.CopyState, error) {
	s.Member = true
	return n.attemptAs(timeout, s)
}

func (n *node) attemptAs(timeout time.Duration, s holder.Step) (holder.CopyState, error) {
	ctx, cancel := context.WithTimeout(n.t.Context(), timeout)
	defer cancel()
	s.Replica = holder.Replica{Chain: "shop", ID: n.id}
	s.Acks = 1
	return n.Do(ctx, s)
}

// step carries out a step. Only the start of a server is repeated: another test may take its port.
func (n *node) step(s holder.Step, member bool) holder.CopyState {
	n.t.Helper()
	s.Member = member
	deadline := time.Now().Add(patience)
	for {
		starts := !n.adopted
		state, err := n.attemptAs(patience, s)
		switch {
		case err == nil && (n.adopted || !starts):
			return state
		case err != nil && (!starts || time.Now().After(deadline)):
			n.t.Fatalf("%s: a step with role %s: %v", n.name, s.Role, err)
		}
	}
}

func (n *node) do(s holder.Step) holder.CopyState {
	n.t.Helper()
	return n.step(s, true)
}

func (n *node) sealed() holder.CopyState {
	n.t.Helper()
	return n.do(holder.Step{Role: holder.RoleSealed})
}

func (n *node) following(primary *node, token placement.Token) holder.CopyState {
	n.t.Helper()
	return n.do(holder.Step{Role: holder.RoleReplica, Token: token, Primary: primary.address})
}

func leading(token placement.Token, serve bool, attach ...placement.NodeID) holder.Step {
	return holder.Step{Role: holder.RolePrimary, Token: token, Serve: serve, Attach: attach}
}

// takeOver promotes n, and lets clients in once the replica has the token, as a node does.
func (n *node) takeOver(token placement.Token, from *placement.Position, replica *node) {
	n.t.Helper()
	promote := leading(token, false, replica.name)
	promote.Promote = true
	promote.From = from
	if state := n.do(promote); state.Role != holder.RolePrimary {
		n.t.Fatalf("%s was not promoted from %v: %+v", n.name, from, state)
	}
	n.fill(leading(token, false, replica.name), replica)
	n.serving(token, replica.name)
}

// serving repeats a step with Serve until its result is fresh.
func (n *node) serving(token placement.Token, attach ...placement.NodeID) (state holder.CopyState) {
	n.t.Helper()
	until(n.t, "the primary is not busy", func() bool {
		state = n.do(leading(token, true, attach...))
		return !state.Busy
	})
	return state
}

// fill repeats a primary's step until a replica has confirmed all that it had.
func (n *node) fill(s holder.Step, replica *node) {
	n.t.Helper()
	want := n.do(s).Position.Offset
	until(n.t, "the replica has caught up", func() bool {
		at := replica.following(n, s.Token).Position
		confirmed, connected := n.do(s).Confirmed[replica.name]
		return at != nil && at.Token == s.Token && at.Offset >= want && connected && confirmed >= want
	})
}

// handOver makes b the primary under token 6, and a its replica.
func (x tenant) handOver() {
	x.a.t.Helper()
	x.a.fill(leading(5, false, "b"), x.b)
	x.a.sealed()
	x.b.takeOver(6, x.b.sealed().Position, x.a)
}

func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	deadline := time.After(patience)
	for !holds() {
		select {
		case <-deadline:
			t.Fatalf("gave up waiting until %s", what)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// client is a connection that sends inline commands.
type client struct {
	net.Conn
	t       *testing.T
	replies *bufio.Reader
}

func (n *node) dial() *client {
	n.t.Helper()
	conn, err := net.Dial("tcp", n.address)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(3 * patience))
	return &client{Conn: conn, t: n.t, replies: bufio.NewReader(conn)}
}

// operator returns a connection with the adapter's login.
func (n *node) operator() *client {
	n.t.Helper()
	return n.dial().want("AUTH adapter "+n.password, "+OK")
}

func (c *client) send(command string) { fmt.Fprintf(c, "%s\r\n", command) }

// reply returns the first line of a reply, the value if that is a short string, or "closed".
func (c *client) reply() string {
	line, err := c.replies.ReadString('\n')
	if err == nil && line[0] == '$' && line[1] != '-' {
		line, err = c.replies.ReadString('\n')
	}
	if os.IsTimeout(err) {
		c.t.Fatal(err)
	}
	if err != nil {
		return "closed"
	}
	return strings.TrimSpace(line)
}

func (c *client) ask(command string) string {
	c.send(command)
	return c.reply()
}

// want checks how the reply to a command begins.
func (c *client) want(command, prefix string) *client {
	c.t.Helper()
	if got := c.ask(command); !strings.HasPrefix(got, prefix) {
		c.t.Fatalf("%s: got %q, want %q", command, got, prefix)
	}
	return c
}

// write sets a key, and waits for a replica to confirm it.
func (c *client) write(key, value string) {
	c.t.Helper()
	c.want("SET "+key+" "+value, "+OK").want("WAIT 1 0", ":1")
}

func wantPosition(t *testing.T, got, want *placement.Position) {
	t.Helper()
	if (got == nil) != (want == nil) || (got != nil && *got != *want) {
		t.Fatalf("the position is %v, want %v", got, want)
	}
}

func wantWarning(t *testing.T, state holder.CopyState, part string) {
	t.Helper()
	if !strings.Contains(state.Warning, part) {
		t.Fatalf("the warning is %q, want one with %q", state.Warning, part)
	}
}
