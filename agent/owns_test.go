package agent

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
)

// checkOwns asks a node as HAProxy does, and returns the whole answer.
func (w *world) checkOwns(method, node, chain string) string {
	w.t.Helper()
	conn, err := w.web.DialContext(w.t.Context(), "tcp", w.agents[node].HTTPAddr())
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "%s /v1/nodes/%s/owns/%s HTTP/1.0\r\n\r\n", method, node, chain)
	answer, _ := io.ReadAll(conn)
	return string(answer)
}

// Only the owner passes the health check of its chain. It needs no leader for that, and fails the check as
// soon as its own clock says that the lease has ended, as after a pause.
func TestOwnsCheck(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		began, paused := time.Now(), new(atomic.Int64)
		w.startAll(func(c *Config) {
			c.Testing.Awake = func() time.Duration { return time.Since(began) + time.Duration(paused.Load()) }
			c.Own = func(ctx context.Context, _ holder.Ownership) error { <-ctx.Done(); return nil }
		})
		if _, err := w.client().PutChain(t.Context(), "web", api.Spec{Desired: new(3), Owned: new(true)}); err != nil {
			t.Fatal(err)
		}
		w.healthy("web")
		w.pass(2 * time.Second)
		c := w.healthy("web")
		owner := c.Owner.Node
		expect := func(node, status, why string) {
			t.Helper()
			for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodOptions} {
				got := w.checkOwns(method, node, "web")
				if !strings.HasPrefix(got, "HTTP/1.0 "+status) || method == http.MethodGet && !strings.Contains(got, why) {
					t.Errorf("%s at %s: %s\nwant %s and %q", method, node, got, status, why)
				}
			}
		}
		if got, err := w.client(owner).Owns(t.Context(), owner, "web"); err != nil || got.Token != c.Owner.Token {
			t.Errorf("the client got %+v, %v; want token %d", got, err, c.Owner.Token)
		}
		for name, m := range w.agents {
			if name != owner {
				expect(name, "503", "its owner is "+owner)
				m.Kill()
			}
		}
		w.pass(time.Second)
		expect(owner, "200", `"chain":"web"`)
		paused.Store(int64(5 * time.Second))
		expect(owner, "503", "lease")
	})
}
