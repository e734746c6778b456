package client

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// leaveAfter is when a call leaves a silent node, if the others answer at once.
const leaveAfter = quietCall + headStart + graceMin

// ailing is the state of a node. The zero value is healthy.
type ailing struct {
	hangs    bool
	cutOff   bool          // it knows no leader
	notReady bool          // but it knows a leader
	latency  time.Duration // of each answer
	work     time.Duration // for each request but a probe
}

// ward is a transport with the nodes a, b, c and so on. It records their requests.
type ward struct {
	mu     sync.Mutex
	nodes  map[string]ailing
	asked  string // the node of each request but the probes
	probes int
	keys   map[string]bool
	resume string // the last Last-Event-ID
}

func newWard(t *testing.T, nodes ...ailing) (*ward, *Client) {
	t.Helper()
	w := &ward{nodes: map[string]ailing{}, keys: map[string]bool{}}
	var addrs []string
	for i, n := range nodes {
		addrs = append(addrs, string(rune('a'+i)))
		w.nodes[addrs[i]] = n
	}
	c, err := New(addrs, WithHTTPClient(&http.Client{Transport: w}))
	if err != nil {
		t.Fatal(err)
	}
	return w, c
}

func (w *ward) set(name string, n ailing) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[name] = n
}

func (w *ward) record(r *http.Request) ailing {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.URL.Path == "/readyz" {
		w.probes++
	} else {
		w.asked += r.URL.Host
		w.keys[r.Header.Get(api.HeaderIdempotencyKey)] = true
		w.resume = r.Header.Get(api.HeaderLastEventID)
	}
	return w.nodes[r.URL.Host]
}

func (w *ward) want(t *testing.T, asked string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.asked != asked {
		t.Errorf("the requests went to %q, want %q", w.asked, asked)
	}
}

func (w *ward) RoundTrip(r *http.Request) (*http.Response, error) {
	n := w.record(r)
	resp := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Request: r}
	resp.Header.Set(api.HeaderLineage, "l")
	resp.Header.Set(api.HeaderRevision, "7")
	resp.Header.Set(api.HeaderKnownLeader, strconv.FormatBool(!n.cutOff))
	resp.Body = io.NopCloser(strings.NewReader("{}"))
	wait, _ := time.ParseDuration(r.URL.Query().Get("wait"))
	switch {
	case n.hangs:
		wait = time.Hour
	case r.URL.Path == "/readyz":
		if n.cutOff || n.notReady {
			resp.StatusCode = http.StatusServiceUnavailable
		}
	case r.URL.Path == "/v1/events": // like a server before 0.5.0, it sends no id at the start
		resp.Body = io.NopCloser(dry{strings.NewReader(""), r.Context()})
	case n.cutOff && r.URL.Query().Get("consistency") != api.Stale:
		wait = 5 * time.Second
		resp.StatusCode = http.StatusServiceUnavailable
	default:
		_, _ = io.Copy(io.Discard, r.Body)
		wait += n.work
	}
	return resp, sleep.For(r.Context(), wait+n.latency)
}

func thaw(ctx context.Context, c *Client) error {
	_, err := c.Thaw(ctx, "")
	return err
}

func putFrom(r io.Reader, size int64) func(context.Context, *Client) error {
	return func(ctx context.Context, c *Client) error {
		_, err := c.PutContent(ctx, "c", r, size)
		return err
	}
}

// A call leaves a node that is silent or cut off, under the same key, and stays with one that is only slow.
func TestLeavesOnlyFailedNodes(t *testing.T) {
	const s = time.Second
	hangs, cutOff := ailing{hangs: true}, ailing{cutOff: true}
	poll := func(ctx context.Context, c *Client) error {
		_, err := c.Chain(ctx, "c", At(api.Stale), After(7, 30*s))
		return err
	}
	plan := func(ctx context.Context, c *Client) error {
		c.writer.Store(1)
		_, err := c.Plan(ctx, api.PlanRequest{})
		return err
	}
	restore := func(ctx context.Context, c *Client) error {
		_, err := c.Restore(ctx, "id", strings.NewReader("x"), 1)
		return err
	}
	for _, tc := range []struct {
		name   string
		nodes  []ailing
		call   func(context.Context, *Client) error
		asked  string
		within time.Duration
	}{
		{"silent", []ailing{hangs, {}, {}}, thaw, "ab", s},
		{"cut off", []ailing{cutOff, {}, {}}, thaw, "ab", s},
		{"two silent of five", []ailing{hangs, hangs, {}, {}, {}}, thaw, "ac", s},
		{"silent, and the next cut off", []ailing{hangs, cutOff, {latency: s / 10}}, thaw, "ac", s + s/10},
		{"silent leader", []ailing{hangs, {}, {}}, plan, "ab", s},
		{"silent, upload", []ailing{hangs, {}}, putFrom(bytes.NewReader(make([]byte, 1<<20)), 1<<20), "ab", s},
		{"silent, upload from a pipe", []ailing{hangs, {}}, putFrom(bytes.NewBufferString("x"), 1), "b", s},
		{"silent, restore", []ailing{hangs, {}}, restore, "b", s},
		{"silent, long poll", []ailing{hangs, {}}, poll, "ab", 31 * s},
		{"slow work", []ailing{{work: 8 * s}, {}}, thaw, "a", 8 * s},
		{"slow plan at the leader", []ailing{{work: 12 * s}, {}}, plan, "a", 12 * s},
		{"slow upload", []ailing{{work: 50 * s}, {}}, putFrom(strings.NewReader("x"), 1), "a", 50 * s},
		{"slow and not ready", []ailing{{work: 8 * s, notReady: true}, {}}, thaw, "a", 8 * s},
		{"slow cluster", []ailing{{latency: 3 * s, work: 5 * s}, {latency: 2 * s}}, thaw, "a", 8 * s},
		{"single address", []ailing{{latency: 9 * s}}, thaw, "a", 9 * s},
		{"long poll", []ailing{{}, {}}, poll, "a", 30 * s},
		{"stale long poll, cut off", []ailing{cutOff, {}}, poll, "a", 30 * s},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, c := newWard(t, tc.nodes...)
				begin := time.Now()
				err := tc.call(t.Context(), c)
				if took := time.Since(begin); err != nil || took > tc.within {
					t.Errorf("%v after %v, want an answer within %v", err, took, tc.within)
				}
				w.want(t, tc.asked)
				if len(w.keys) != 1 {
					t.Errorf("the requests have the keys %v, want one", w.keys)
				}
			})
		})
	}
}

// A deadline that ends before any check takes the preference from a silent node, also from the leader. Concurrent
// calls that fail there skip no other node.
func TestShortDeadlines(t *testing.T) {
	for _, writer := range []int64{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			w, c := newWard(t, ailing{hangs: true}, ailing{}, ailing{})
			c.writer.Store(writer)
			for range 2 {
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				var calls sync.WaitGroup
				for range 3 {
					calls.Go(func() { _ = thaw(ctx, c) })
				}
				calls.Wait()
				cancel()
			}
			w.want(t, "aaabbb")
		})
	}
}

// A caller that ends its request leaves the preference with a node, unless that node's answer was overdue.
func TestEndedRequestsKeepHealthyNode(t *testing.T) {
	const end = 300 * time.Millisecond
	poll := func(wait time.Duration) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error {
			_, err := c.Chain(ctx, "c", After(7, wait))
			return err
		}
	}
	watch := func(ctx context.Context, c *Client) (last error) {
		for _, err := range c.Watch(ctx, "", Position{}) {
			last = err
		}
		return last
	}
	longSync := func(ctx context.Context, c *Client) error {
		_, err := c.Sync(ctx, "p", api.SyncRequest{WaitMS: 1000})
		return err
	}
	busy := ailing{work: time.Second}
	for _, tc := range []struct {
		name     string
		node     ailing
		call     func(context.Context, *Client) error
		deadline time.Duration // the caller cancels at end
		stays    bool
	}{
		{"canceled watch", ailing{}, watch, time.Hour, true},
		{"canceled write", busy, thaw, time.Hour, true},
		{"canceled upload", busy, putFrom(strings.NewReader("x"), 1), time.Hour, true},
		{"canceled sync", busy, longSync, time.Hour, true},
		{"deadline of a watch", ailing{}, watch, end / 2, true},
		{"deadline of a long poll", ailing{}, poll(time.Minute), end / 2, true},
		{"deadline before the call", busy, thaw, 0, true},
		{"overdue poll", ailing{hangs: true}, poll(end / 4), end / 2, false},
		{"overdue watch", ailing{hangs: true}, watch, end / 2, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, c := newWard(t, tc.node, ailing{})
				c.writer.Store(1)
				ctx, cancel := context.WithTimeout(t.Context(), tc.deadline)
				defer cancel()
				time.AfterFunc(end, cancel)
				err := tc.call(ctx, c)
				stays := c.first.Load() == 0 && c.writer.Load() == 1
				if err == nil || stays != tc.stays {
					t.Errorf("after the error %v, the client stays with its node: %t", err, stays)
				}
			})
		})
	}
}

// Callers that always give up before a usual check would end still get away from a silent node, by their second call.
// They stay with a node that is only busy, and never go to a silent one.
func TestImpatientCallers(t *testing.T) {
	hangs, busy := ailing{hangs: true}, ailing{work: time.Minute}
	poll := func(c *Client, after time.Duration) {
		ctx, cancel := context.WithTimeout(context.Background(), after)
		defer cancel()
		_, _ = c.Chain(ctx, "c", After(7, time.Minute))
	}
	for _, tc := range []struct {
		name   string
		nodes  []ailing
		call   func(*Client, time.Duration)
		writer int64
		asked  string
	}{
		{"silent", []ailing{hangs, {}}, cancelCall, 0, "aabb"},
		{"silent leader", []ailing{hangs, {}}, cancelCall, 1, "aabb"},
		{"two silent", []ailing{hangs, hangs, {}}, cancelCall, 0, "aacc"},
		{"silent, long poll", []ailing{hangs, {}}, poll, 0, "aabb"},
		{"busy", []ailing{busy, {}}, cancelCall, 0, "aaa"},
		{"long poll", []ailing{{}, {}}, poll, 0, "aaa"},
		{"far away, and the other silent", []ailing{{latency: time.Second}, hangs}, cancelCall, 0, "aaa"},
	} {
		for _, after := range []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 800 * time.Millisecond} {
			t.Run(tc.name+" "+after.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, c := newWard(t, tc.nodes...)
					c.writer.Store(tc.writer)
					for range 3 {
						tc.call(c, after)
					}
					w.want(t, tc.asked)
				})
			})
		}
	}
}

// cancelCall makes a write, and cancels it after a time.
func cancelCall(c *Client, after time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(after, cancel).Stop()
	_ = thaw(ctx, c)
}

// Callers that always give up within milliseconds get away from a silent node too. They do so by their third call if
// another node answers a probe at once.
func TestVeryImpatientCallers(t *testing.T) {
	for _, tc := range []struct {
		name  string
		nodes []ailing
		asked string
	}{
		{"silent", []ailing{{hangs: true}, {}}, "aaabb"},
		{"busy", []ailing{{work: time.Minute}, {}}, "aaaa"},
		{"busy, and the other silent", []ailing{{work: time.Minute}, {hangs: true}}, "aaaa"},
	} {
		for _, after := range []time.Duration{time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond} {
			t.Run(tc.name+" "+after.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, c := newWard(t, tc.nodes...)
					for range 4 {
						cancelCall(c, after)
					}
					w.want(t, tc.asked)
				})
			})
		}
	}
}

// Calls that are canceled together count as one. They do not make the client leave a node for a slightly faster one.
func TestCancelOfManyCallsKeepsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newWard(t, ailing{work: time.Second}, ailing{})
		var calls sync.WaitGroup
		for range 3 {
			calls.Go(func() { cancelCall(c, time.Millisecond) })
		}
		calls.Wait()

		w.set("a", ailing{latency: 10 * time.Millisecond, work: time.Second})
		if err := thaw(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		w.want(t, "aaaa")
	})
}

// Calls whose context had ended before they began say nothing about how long callers wait.
func TestEndedContextKeepsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := newWard(t, ailing{latency: 100 * time.Millisecond, work: time.Second}, ailing{})
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for range 3 {
			_ = thaw(ended, c)
		}

		if err := thaw(t.Context(), c); err != nil || c.first.Load() != 0 {
			t.Errorf("the next call ends at address %d with error %v, want the first address", c.first.Load(), err)
		}
	})
}

// A sync is sent once, so it fails if it leaves its node. It gives the node the usual time, whatever other callers do.
func TestCancelsDoNotHurrySync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := newWard(t, ailing{latency: 100 * time.Millisecond, work: time.Second}, ailing{})
		cancelCall(c, time.Millisecond)
		if _, err := c.Sync(t.Context(), "pool", api.SyncRequest{}); err != nil {
			t.Error(err)
		}
	})
}

// A call that is under way gives its node the usual time, although another caller gives up meanwhile.
func TestCancelDoesNotHurryEarlierCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newWard(t, ailing{latency: 100 * time.Millisecond, work: time.Second}, ailing{})
		time.AfterFunc(10*time.Millisecond, func() { cancelCall(c, time.Millisecond) })
		if err := thaw(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		w.want(t, "aa")
	})
}

// One canceled call shortens only the next check. Later checks give the node the usual time to answer a probe.
func TestCancelShortensOneCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newWard(t, ailing{work: time.Second}, ailing{})
		canceled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		_ = thaw(canceled, c)

		time.AfterFunc(time.Second, func() { w.set("a", ailing{latency: headStart}) })
		if _, err := c.Chain(t.Context(), "c", After(7, 10*time.Second)); err != nil {
			t.Fatal(err)
		}
		w.want(t, "aa")
	})
}

// A hundred calls that wait for one node need no more probes than one does.
func TestCallsShareProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newWard(t, ailing{hangs: true}, ailing{}, ailing{})
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() { _ = thaw(t.Context(), c) })
		}
		calls.Wait()
		w.want(t, strings.Repeat("a", 100)+strings.Repeat("b", 100))
		if w.probes != 3 {
			t.Errorf("%d probes, want one for each node", w.probes)
		}
	})
}

// An upload that makes progress stays, although it delays the probes of its node.
func TestProgressIsSignOfLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newWard(t, ailing{}, ailing{})
		time.AfterFunc(time.Millisecond, func() { w.set("a", ailing{hangs: true}) })
		body := struct {
			io.Reader
			io.Seeker
		}{slow{strings.NewReader(strings.Repeat("x", 100)), quietCall / 2}, strings.NewReader("")}
		if err := putFrom(body, 1<<20)(t.Context(), c); err != nil {
			t.Error(err)
		}
		w.want(t, "a")
	})
}

// An idle stream stays through a short election and without any leader. It leaves a silent or cut-off node within
// five seconds, and continues from where it began.
func TestStreamsLeaveFailedNodes(t *testing.T) {
	streams := map[string]func(context.Context, *Client){
		"events": func(ctx context.Context, c *Client) {
			for range c.Events(ctx, "", "") {
			}
		},
		"watch": func(ctx context.Context, c *Client) {
			for range c.Watch(ctx, "", Position{"l", 7}, OnlyOwners()) {
			}
		},
	}
	for name, follow := range streams {
		for _, fault := range []ailing{{hangs: true}, {cutOff: true}} {
			t.Run(fmt.Sprintf("%s, hangs %t", name, fault.hangs), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, c := newWard(t, ailing{}, ailing{})
					go follow(t.Context(), c)
					for range 5 {
						w.set("a", ailing{cutOff: true})
						time.Sleep(time.Second)
						w.set("a", ailing{})
						time.Sleep(1700 * time.Millisecond)
					}
					w.set("a", ailing{cutOff: true})
					w.set("b", ailing{cutOff: true})
					time.Sleep(10 * time.Second)
					w.want(t, "a")
					w.set("a", fault)
					w.set("b", ailing{})
					time.Sleep(5 * time.Second)
					w.want(t, "ab")
					if name == "events" && w.resume != "l-7" {
						t.Errorf("the stream continues after %q, want l-7", w.resume)
					}
				})
			})
		}
	}
}
