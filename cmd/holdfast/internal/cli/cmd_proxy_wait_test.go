package cli

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/runcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A proxy waits for its servers and its pool, and again after the pool is deleted. Meanwhile it is live and
// not ready. Once it has started, an outage of the servers leaves it ready.
//
//race:sample
func TestProxyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		cfg := proxy.Config{Pool: "p", Wait: time.Second, Memory: 1 << 20, Logger: slog.New(slog.DiscardHandler)}
		waiting := proxy.NewWaiting(cfg.Logger)
		probe := func(path string) *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			waiting.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
			return w
		}
		expect := func(status int, words string) {
			t.Helper()
			c.Advance(20 * time.Second)
			if got := probe("/readyz"); got.Code != status || !strings.Contains(got.Body.String(), words) {
				t.Fatalf("/readyz answers %d %s, want %d %s", got.Code, got.Body, status, words)
			}
			if got := probe("/livez"); got.Code != http.StatusOK {
				t.Fatalf("/livez answers %d", got.Code)
			}
		}
		cluster := c.Client()
		c.Stop(1)
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		running.Go(func() {
			server, _, err := runcmd.AwaitProxy(ctx, cluster, cfg, waiting)
			if err != nil {
				t.Error(err)
				return
			}
			defer server.Close()
			waiting.End(server)
			runcmd.FollowPool(ctx, cluster, cfg.Pool, server, waiting)
		})
		expect(http.StatusServiceUnavailable, "waiting for the servers")
		c.Restart(1)
		expect(http.StatusServiceUnavailable, "waiting for pool p")
		c.do("pool create p --on-demand")
		expect(http.StatusOK, "knows the owners")
		c.do("pool delete p --reason why")
		expect(http.StatusServiceUnavailable, "waiting for pool p")
		c.do("pool create p --on-demand")
		expect(http.StatusOK, "knows the owners")
		c.Stop(1)
		expect(http.StatusOK, "knows the owners")
		c.Restart(1)
	})
}

// interrupter is a log that sends the signal to stop as soon as it has some words.
type interrupter struct {
	words string
	stop  context.CancelFunc
}

func (i interrupter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), i.words) {
		i.stop()
	}
	return len(line), nil
}

// A proxy says that it waits for its pool, and a signal then ends it without an error.
func TestProxyStopsWhileWaiting(t *testing.T) {
	c := newCluster(t, map[string]any{"GET /v1/pools/p": api.NewProblem(api.UnknownPool, "pool p does not exist")})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	p := &kit.Program{Stdout: io.Discard, Stderr: interrupter{"waiting for pool p", stop}, Environ: c.environ()}
	if code := run(ctx, p, []string{"proxy", "--pool", "p", "--key", "host"}); code != kit.ExitDone || ctx.Err() == nil {
		t.Errorf("exit %d; the signal: %v", code, ctx.Err())
	}
}

// A proxy does not wait if its token is refused.
func TestProxyWithRefusedToken(t *testing.T) {
	c := newCluster(t, map[string]any{"GET /v1/pools/p": api.NewProblem(api.Forbidden, "the token is for pool q")})
	r := execute(t, c.environ(), "", "proxy", "--pool", "p", "--key", "host")
	if r.code != kit.ExitRefused || !strings.Contains(r.err, "the token is for pool q") {
		t.Errorf("exit %d: %s", r.code, r.err)
	}
}

// A gateway's answer is no refusal, even if it resembles a problem. So a proxy that starts meanwhile waits.
func TestProxyWaitsForGateway(t *testing.T) {
	for _, body := range []string{
		"sign in",
		`{"code": "unauthorized", "message": "sign in"}`,
		`{"code": "session_expired", "detail": "sign in", "status": 401}`,
	} {
		gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, body, http.StatusUnauthorized)
		}))
		t.Cleanup(gateway.Close)
		ctx, stop := context.WithCancel(t.Context())
		p := &kit.Program{
			Stdout: io.Discard, Stderr: interrupter{"waiting for the servers", stop},
			Environ: []string{"HOLDFAST_ADDR=" + gateway.URL},
		}
		code := run(ctx, p, []string{"proxy", "--pool", "p", "--key", "host"})
		if code != kit.ExitDone || ctx.Err() == nil {
			t.Errorf("after %s: exit %d; the signal: %v", body, code, ctx.Err())
		}
		stop()
	}
}

// The warning that a server has no TLS must be a line of the proxy's log like any other.
func TestProxyLogsMissingTLS(t *testing.T) {
	dir := t.TempDir()
	execute(t, nil, "", "tls", "init", "--dir", dir, "--nodes", "n1", "--host", "127.0.0.1")
	c := newCluster(t, map[string]any{"GET /v1/pools/p": api.NewProblem(api.Forbidden, "no")})
	environ := []string{"HOLDFAST_ADDR=" + c.Listener.Addr().String(), kit.CAVariable + "=" + filepath.Join(dir, "ca.pem")}
	r := execute(t, environ, "", "proxy", "--pool", "p", "--key", "host")
	if want := `level=WARN msg="` + c.Listener.Addr().String() + " has no TLS"; strings.Count(r.err, want) != 1 {
		t.Errorf("the log is %q, want %q once", r.err, want)
	}
}
