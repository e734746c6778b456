//go:build e2e && linux

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// nginxConfig is for one process. Its arguments are the directory, and what is inside the block http.
const nginxConfig = `daemon off; master_process off; pid %[1]s/nginx.pid; error_log stderr;
events { worker_connections 4096; }
http { access_log off; keepalive_requests 1000000; client_max_body_size 0; %[2]s }`

// openMeasured starts a pool with one slot and no worker, and its proxy.
func openMeasured(t *testing.T) *proxied {
	if os.Getenv("HOLDFAST_MEASURE_PROXY") == "" {
		t.Skip("a measurement: run `make bench-proxy`")
	}
	p := &proxied{machines: boot(t, 1), pool: "web", front: fmt.Sprint("127.0.0.1:", ports(1))}
	p.eventually(time.Minute, "the pool is created", func() error {
		_, err := p.any().PutPool(t.Context(), p.pool, api.PoolPut{Slots: new(1)})
		return err
	})
	p.proxy = p.launch("proxy", p.bin, "proxy", "--pool", p.pool, "--key", "path:1", "--listen", p.front, "--wait", "2m")
	p.awaitPort(p.front)
	return p
}

// serveAt adds a worker with the address of a server.
func (p *proxied) serveAt(address string) {
	p.program = []string{p.bin, "run", "--pool", p.pool, "--address", address, "--", "sleep", "1000"}
	p.addWorkers(1)
}

// startNginx starts a server with one location, and returns its address.
func (p *proxied) startNginx(upstream, location string) string {
	dir := p.t.TempDir()
	address := fmt.Sprint("127.0.0.1:", ports(1))
	text := fmt.Sprintf("%s server { listen %s; location / { %s } }", upstream, address, location)
	file := filepath.Join(dir, "nginx.conf")
	if err := os.WriteFile(file, fmt.Appendf(nil, nginxConfig, dir, text), 0o600); err != nil {
		p.t.Fatal(err)
	}
	p.launch("nginx", "nginx", "-e", "stderr", "-c", file)
	p.awaitPort(address)
	return address
}

// TestProxyRate prints how many requests wrk gets through the proxy, a bare ReverseProxy, and nginx.
func TestProxyRate(t *testing.T) {
	p := openMeasured(t)
	service := p.startNginx("", `return 200 "hello";`)
	p.serveAt(service)
	reverse := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: service})
	reverse.Transport = &http.Transport{MaxIdleConnsPerHost: 256}
	reverse.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	bare := httptest.NewServer(reverse)
	defer bare.Close()
	nginx := p.startNginx(fmt.Sprintf("upstream service { server %s; keepalive 256; }", service),
		`proxy_pass http://service; proxy_http_version 1.1; proxy_set_header Connection "";`)
	rate := func(address string) float64 {
		out, err := exec.Command("wrk", "-t1", "-c64", "-d5s", "http://"+address+"/a").CombinedOutput()
		found := regexp.MustCompile(`Requests/sec:\s+(\S+)`).FindSubmatch(out)
		if err != nil || found == nil || bytes.Contains(out, []byte("Non-2xx")) {
			t.Fatalf("wrk: %v\n%s", err, out)
		}
		rate, _ := strconv.ParseFloat(string(found[1]), 64)
		return rate
	}
	for range 3 {
		ours := rate(p.front)
		t.Logf("%.0f requests a second: %.2f of ReverseProxy, %.2f of nginx",
			ours, ours/rate(bare.Listener.Addr().String()), ours/rate(nginx))
	}
}

// TestProxyUploads prints the memory that the proxy needs for 1,000 uploads of 8 MB which wait for an owner.
func TestProxyUploads(t *testing.T) {
	p := openMeasured(t)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, size)
	}))
	defer service.Close()
	body := make([]byte, 8_000_000)
	var callers sync.WaitGroup
	for range 1000 {
		callers.Go(func() {
			resp, err := http.Post("http://"+p.front+"/a", "", bytes.NewReader(body))
			if err != nil {
				t.Error(err)
				return
			}
			defer resp.Body.Close()
			if text, _ := io.ReadAll(resp.Body); string(text) != strconv.Itoa(len(body)) {
				t.Errorf("%s: %s", resp.Status, text)
			}
		})
	}
	peak := func() []byte {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.proxy.Pid))
		return regexp.MustCompile(`VmHWM:\s+(.*)`).FindSubmatch(status)[1]
	}
	<-time.After(10 * time.Second)
	t.Logf("while they wait: %s", peak())
	p.serveAt(service.Listener.Addr().String())
	callers.Wait()
	t.Logf("until all are served: %s", peak())
}
