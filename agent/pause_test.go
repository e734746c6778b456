package agent

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// pausing is a content whose every part is read after a call of the function.
type pausing func()

func (p pausing) Read(b []byte) (int, error) {
	p()
	return min(len(b), 8<<10), nil
}

// After a long pause, a node must refuse the writes that may have queued, and no others. Its clock jumps.
func TestPausedNodeRefusesQueuedWrites(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var paused atomic.Int64
		began := time.Now()
		w.startAll(func(c *Config) {
			c.Testing.Awake = func() time.Duration { return time.Since(began) + time.Duration(paused.Load()) }
		})
		w.chain("c", 1)
		w.pass(5 * time.Second)
		for _, name := range []string{"n1", "n2"} { // at least one forwards
			once := w.client(name)
			client.WithRetry(0)(once)
			put := func(c *client.Client) error {
				_, err := c.PutChain(t.Context(), "other", api.Spec{})
				return err
			}
			upload := func(size int64, each pausing) error {
				_, err := once.PutContent(t.Context(), "c", io.LimitReader(each, size), size)
				return err
			}
			want := func(what string, err error, refused bool) {
				t.Helper()
				if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "was paused")) {
					t.Errorf("%s, %s: %v", name, what, err)
				}
			}
			want("before a pause", put(w.client(name)), false)
			want("a slow upload", upload(14*8<<10, func() { w.pass(5 * time.Second) }), false)
			paused.Add(int64(25 * time.Second))
			want("after a short pause", put(once), false)
			paused.Add(int64(30 * time.Second))
			want("after a long pause", put(once), true)
			_, err := once.Status(t.Context())
			want("a read", err, false)
			want("a caller that retries", put(w.client(name)), false)
			want("an upload across a pause", upload(1, func() {
				w.pass(time.Second)
				paused.Add(int64(time.Minute))
				w.pass(3 * time.Second)
			}), true)
			w.pass(10 * time.Second)
		}
	})
}

// The only voter, as on a laptop that has slept, refuses nothing: no write can have been finished without it.
func TestPausedOnlyVoterTakesWrites(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var paused atomic.Int64
		began := time.Now()
		<-w.start(1, func(c *Config) {
			c.BootstrapExpect = 1
			c.Join = nil
			c.Testing.Awake = func() time.Duration { return time.Since(began) + time.Duration(paused.Load()) }
		}).Ready()
		once := w.client("n1")
		client.WithRetry(0)(once)
		paused.Add(int64(time.Hour))
		if _, err := once.PutChain(t.Context(), "c", api.Spec{}); err != nil {
			t.Error(err)
		}
	})
}
