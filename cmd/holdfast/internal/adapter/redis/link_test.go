//go:build e2e && linux

package redis

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"testing"
	"time"
)

// A link keeps its connection across refusals and calls that take too long. It replaces one that the server has
// closed, or on which a reply waits that nobody has asked for, and no call fails for that.
func TestLinkReplacesOnlyBrokenConnections(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", rand.Text(), "", nil)
	l := newLink(n.address, n.password)
	defer l.close()
	id := func() int64 {
		t.Helper()
		replies, err := l.ask(t.Context(), words("CLIENT ID"))
		if err != nil {
			t.Fatal(err)
		}
		return replies[0].(int64)
	}
	first := id()
	if err := l.tell(t.Context(), words("PING"), words("NONSENSE"), words("PING")); !isReply(err) {
		t.Errorf("an unknown command: %v", err)
	}
	short, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := l.tell(short, words("XREAD BLOCK 1000 STREAMS none $")); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a slow command: %v", err)
	}
	if id() != first {
		t.Error("a sound connection was replaced")
	}

	if err := n.link.tell(t.Context(), command{"CLIENT", "KILL", "ID", first}); err != nil {
		t.Fatal(err)
	}
	second := id()
	if _, err := io.WriteString(l.socket, "NONSENSE\r\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := l.socket.Read(make([]byte, 1)); err != nil { // the rest of the refusal has arrived too
		t.Fatal(err)
	}
	if third := id(); second == first || third == second {
		t.Errorf("the connections are %d, %d and %d", first, second, third)
	}
}
