//go:build e2e && linux

package redis

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
)

// newLinked returns a sealed node, and a second link to its server, which outlives that server.
func newLinked(t *testing.T) (*node, *link) {
	t.Helper()
	n := newNode(t, "a", rand.Text(), "", nil)
	l := newLink(n.address, n.password)
	t.Cleanup(l.close)
	return n, l
}

func replyTo(t *testing.T, l *link, text string) any {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	replies, err := l.ask(ctx, words(text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return replies[0]
}

// abandon sends a command to a server that hangs, and cancels the call.
func abandon(t *testing.T, l *link, text string) {
	t.Helper()
	ctx, cancel := context.WithCancelCause(t.Context())
	defer time.AfterFunc(500*time.Millisecond, func() { cancel(errBusy) }).Stop()
	if err := l.tell(ctx, words(text)); !errors.Is(err, errBusy) || isReply(err) {
		t.Fatalf("%s: got %v, want the cause of the cancellation", text, err)
	}
}

// A refused command fails the call, but the other commands take effect, and the connection stays.
func TestLinkReturnsFirstRefusal(t *testing.T) {
	t.Parallel()
	_, l := newLinked(t)
	id := replyTo(t, l, "CLIENT ID")
	err := l.tell(t.Context(), words("PING"), words("SCRIPT KILL"), words("UNKNOWN"), words("CLIENT SETNAME last"))
	if !isReply(err) || runsScript(err) || !strings.HasPrefix(err.Error(), "redis-server: NOTBUSY ") {
		t.Errorf("got %v, want the first error", err)
	}
	if textOf(replyTo(t, l, "CLIENT GETNAME")) != "last" || replyTo(t, l, "CLIENT ID") != id {
		t.Error("the last command or the connection was lost")
	}
}

// A cancelled call takes effect when a hung server continues. A call that is cancelled while it waits is never sent.
func TestLinkOutlastsHungServer(t *testing.T) {
	t.Parallel()
	n, l := newLinked(t)
	id := replyTo(t, l, "CLIENT ID")
	n.pause()
	abandon(t, l, "CLIENT SETNAME first")
	abandon(t, l, "CLIENT SETNAME second")
	n.process.cmd.Process.Signal(syscall.SIGCONT)
	if name := textOf(replyTo(t, l, "CLIENT GETNAME")); name != "first" || replyTo(t, l, "CLIENT ID") != id {
		t.Errorf("the name is %q, want the first one on the same connection", name)
	}
}

// Closing a link ends a call to a hung server, also during the login.
func TestLinkClosesWhileServerHangs(t *testing.T) {
	t.Parallel()
	n, unconnected := newLinked(t)
	n.pause()
	for _, l := range []*link{n.link, unconnected} {
		abandon(t, l, "PING")
		rescue := time.AfterFunc(patience, n.process.kill)
		l.close()
		if !rescue.Stop() {
			t.Fatal("close waited for the server")
		}
	}
}

// If the server closes an idle connection, the next call succeeds on a new one, which is exempt from eviction.
func TestLinkReplacesClosedConnection(t *testing.T) {
	t.Parallel()
	n, l := newLinked(t)
	replyTo(t, l, "PING")
	n.operator().want("CLIENT KILL USER adapter", ":2")
	if got := textOf(replyTo(t, l, "CLIENT INFO")); !strings.Contains(got, " flags=e ") {
		t.Errorf("the connection can be evicted: %s", got)
	}
}

// A call whose connection breaks fails. It is not repeated, because it may have taken effect.
func TestLinkRepeatsNothing(t *testing.T) {
	t.Parallel()
	_, l := newLinked(t)
	if err := l.tell(t.Context(), words("ECHO once"), words("QUIT"), words("PING")); err == nil || isReply(err) {
		t.Fatalf("got %v, want a broken connection", err)
	}
	if got := parseInfo(replyTo(t, l, "INFO commandstats"))["cmdstat_echo"]; !strings.HasPrefix(got, "calls=1,") {
		t.Errorf("ECHO has %s, want one call", got)
	}
}

// Calls fail while the server is down, and while a new one refuses the password. Then they succeed again.
func TestLinkReachesRestartedServer(t *testing.T) {
	t.Parallel()
	n, l := newLinked(t)
	replyTo(t, l, "PING")
	password := n.password
	_, port, _ := net.SplitHostPort(n.address)
	n.Kill()
	if err := l.tell(t.Context(), words("PING")); err == nil {
		t.Fatal("a dead server has answered")
	}
	step := holder.Step{Role: holder.RoleSealed}
	step.Labels = map[string]string{"port": port}
	n.do(step)
	if err := l.tell(t.Context(), words("PING")); !replyBegins(err, "WRONGPASS ") {
		t.Fatalf("got %v, want a refused login", err)
	}
	replyTo(t, n.link, "ACL SETUSER adapter >"+password)
	replyTo(t, l, "PING")
}

// A stray reply may arrive together with the replies of a call. Later calls must still get their own.
func TestLinkRecoversFromLateStrayReply(t *testing.T) {
	t.Parallel()
	n, l := newLinked(t)
	replyTo(t, l, "PING")
	n.pause()
	if _, err := io.WriteString(l.socket, "NONSENSE\r\n"); err != nil {
		t.Fatal(err)
	}
	abandon(t, l, "ECHO first")
	n.process.cmd.Process.Signal(syscall.SIGCONT)
	for _, want := range []string{"second", "third"} {
		if got := textOf(replyTo(t, l, "ECHO "+want)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
