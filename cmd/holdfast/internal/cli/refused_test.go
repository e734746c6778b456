package cli

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
)

// runNode runs a cluster of one node in this process until the test ends.
func runNode(t *testing.T) *agent.Agent {
	t.Helper()
	cfg := agent.Config{
		Node: "n1", DataDir: t.TempDir(), BootstrapExpect: 1, Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Profile: cluster.ProfileLocal,
	}
	var a *agent.Agent
	cfg.Testing.OnApply = invariant.AuditTest(t).Observer(cfg.Node, func() *fsm.View { return a.Node().View() }, nil)
	a, err := agent.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	select {
	case <-a.Ready():
	case err := <-ended:
		ended <- nil
		t.Fatal(err)
	}
	return a
}

// A chain that was created for an upload must be deleted if the upload fails. It must stay if
// the upload succeeded without an answer, even at the last moment, or if the chain existed
// before. A proxy in front of a real node loses or delays requests.
func TestFailedPutLeavesNothing(t *testing.T) {
	a := runNode(t)
	node := &url.URL{Scheme: "http", Host: a.HTTPAddr()}
	forward := httputil.NewSingleHostReverseProxy(node)
	transport := &http.Transport{DisableKeepAlives: true}
	forward.Transport = transport
	if r := execute(t, []string{"HOLDFAST_ADDR=" + node.String()}, "", "config", "set",
		"content_size_max=1KiB"); r.code != kit.ExitDone {
		t.Fatal(r.err)
	}
	if r := execute(t, []string{"HOLDFAST_ADDR=" + node.String()}, "", "chain", "create", "old"); r.code != kit.ExitDone {
		t.Fatal(r.err)
	}
	if r := execute(t, []string{"HOLDFAST_ADDR=" + node.String()}, "x", "content", "put",
		"none", "-", "--if-match", strings.Repeat("0", 64)); r.code != kit.ExitRefused {
		t.Errorf("exit %d, %s", r.code, r.err)
	}
	if a.Node().View().Chain("none") != nil {
		t.Error("--if-match has created a chain")
	}
	const absent, empty, full = "absent", "empty", "full"
	for _, c := range []struct {
		chain, desired, want string
		size, code           int
		put                  func(interrupt func(), r *http.Request) (later *http.Request)
	}{
		{chain: "large", desired: "1", size: 2000, code: kit.ExitRefused, want: absent},
		{chain: "few", desired: "3", size: 10, code: kit.ExitFailed, want: absent}, // two disks must have it
		{chain: "old", desired: "3", size: 10, code: kit.ExitFailed, want: empty},
		{
			chain: "stopped", desired: "1", size: 10, code: kit.ExitFailed, want: absent,
			put: func(interrupt func(), r *http.Request) *http.Request {
				_, _ = io.Copy(io.Discard, r.Body) // net/http notices only then that the client has gone
				interrupt()
				<-r.Context().Done()
				return nil
			},
		},
		{
			chain: "unanswered", desired: "1", size: 10, code: kit.ExitFailed, want: full,
			put: func(interrupt func(), r *http.Request) *http.Request {
				forward.ServeHTTP(httptest.NewRecorder(), r)
				interrupt()
				<-r.Context().Done()
				return nil
			},
		},
		{
			chain: "late", desired: "1", size: 10, code: kit.ExitFailed, want: full,
			put: func(interrupt func(), r *http.Request) *http.Request {
				body, _ := io.ReadAll(r.Body)
				later := r.Clone(context.Background())
				later.Body = io.NopCloser(bytes.NewReader(body))
				interrupt()
				<-r.Context().Done()
				return later
			},
		},
	} {
		t.Run(c.chain, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			later := make(chan *http.Request, 1)
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case c.put != nil && r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/content"):
					later <- c.put(interrupt, r)
					return
				case r.Method == http.MethodDelete && c.put != nil:
					if put := <-later; put != nil {
						forward.ServeHTTP(httptest.NewRecorder(), put)
					}
				}
				forward.ServeHTTP(w, r)
			}))
			defer proxy.Close()
			var out, errs bytes.Buffer
			p := &kit.Program{
				Stdin: strings.NewReader(strings.Repeat("x", c.size)), Stdout: &out, Stderr: &errs,
				Environ: []string{"HOLDFAST_ADDR=" + proxy.URL}, Now: make(chan struct{}),
			}
			timeout := "1m"
			if c.desired == "3" {
				timeout = "100ms" // no second disk will come
			}
			code := run(ctx, p, []string{"content", "put", c.chain, "-", "--desired", c.desired, "--timeout", timeout})
			got := absent
			if chain := a.Node().View().Chain(placement.ChainID(c.chain)); chain != nil {
				if got = empty; chain.Content != nil {
					got = full
				}
			}
			if code != c.code || got != c.want {
				t.Errorf("exit %d, want %d; the chain is %s, want %s\n%s%s", code, c.code, got, c.want, &out, &errs)
			}
		})
	}
}

// A cluster of one node must store a content with default flags, and say that there is one copy. If
// more are asked for, the user must see the refusal, although the node has not read the content.
func TestPutOnOneNode(t *testing.T) {
	env := []string{"HOLDFAST_ADDR=" + runNode(t).HTTPAddr()}
	if r := execute(t, env, "x", "content", "put", "c", "-"); r.code != kit.ExitDone ||
		!strings.Contains(r.err, "1 copy") {
		t.Errorf("exit %d, %s%s", r.code, r.out, r.err)
	}
	r := execute(t, env, strings.Repeat("x", 16<<20), "content", "put", "d", "-", "--desired", "3", "--timeout", "50ms")
	if r.code != kit.ExitFailed || !strings.Contains(r.err, "the cluster has only 1 node") {
		t.Errorf("exit %d, %s", r.code, r.err)
	}
}
