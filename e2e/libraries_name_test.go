//go:build e2e && linux

package e2e

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// TestLibrariesWithOneName: a name has three addresses. The first hangs, and the second has no leader. A worker must
// get to the third, with TLS that verifies the name. The programs replace their resolver.
func TestLibrariesWithOneName(t *testing.T) {
	needPython(t)
	t.Parallel()
	const python = `import socket
from holdfast_worker import Worker
lookup = socket.getaddrinfo
socket.getaddrinfo = lambda _, *rest: [a for i in "234" for a in lookup("127.0.0." + i, *rest)]
Worker("p", print).run()`
	const node = `import dns from 'node:dns';
import { Worker } from 'holdfast-worker';
const found = () => [2, 3, 4].map((i) => ({ address: '127.0.0.' + i, family: 4 }));
dns.lookup = (host, options, done) => setImmediate(done, null, found());
await new Worker('p', () => {}).run();`
	project := installLibraries(t)
	for _, args := range [][]string{{"./python", "-c", python}, {"node", "--input-type=module", "-e", node}} {
		reached := make(chan struct{})
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = project
		cmd.Env = append(os.Environ(), serveOneName(t, sync.OnceFunc(func() { close(reached) }))...)
		cmd.Stderr = t.Output()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		select {
		case <-reached:
		case <-time.After(30 * time.Second):
			t.Errorf("%s stays with a failed node", args[0])
		}
		cmd.Process.Kill()
		cmd.Wait()
	}
}

// serveOneName plays the three nodes, and returns the variables for a worker.
func serveOneName(t *testing.T, reached func()) []string {
	port := "0"
	listen := func(ip string) net.Listener {
		ln, err := net.Listen("tcp", net.JoinHostPort(ip, port))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ln.Close() })
		_, port, _ = net.SplitHostPort(ln.Addr().String())
		return ln
	}
	listen("127.0.0.2")
	ca := filepath.Join(t.TempDir(), "ca.pem")
	for ip, handler := range map[string]http.HandlerFunc{
		"127.0.0.3": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"127.0.0.4": func(http.ResponseWriter, *http.Request) { reached() },
	} {
		server := &httptest.Server{Listener: listen(ip), Config: &http.Server{Handler: handler}}
		server.StartTLS()
		t.Cleanup(server.Close)
		os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600)
	}
	return []string{"PYTHONPATH=site", "HOLDFAST_CACERT=" + ca, "HOLDFAST_ADDR=https://example.com:" + port}
}
