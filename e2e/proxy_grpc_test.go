//go:build e2e && linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

const (
	debianPython = "/usr/bin/python3" // it has the modules of Debian's packages
	grpcProgram  = "testdata/grpc_test.py"
)

// TestGRPC: gRPC's own client and server talk through the proxy, with streams, trailers and statuses. Across a
// hand-over no unary call fails, and a stream ends as unavailable. Without TLS, the server is behind
// `holdfast run --listen`. With it, both connections of the proxy use TLS.
func TestGRPC(t *testing.T) {
	if exec.Command(debianPython, "-c", "import grpc").Run() != nil && os.Getenv("CI") == "" {
		t.Skip("the package python3-grpcio is not installed")
	}
	t.Parallel()
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		p := openGRPC(t)
		p.callAcrossHandOver(func(name string) []string {
			server := fmt.Sprintf("exec %s %s serve %s $PORT", debianPython, grpcProgram, name)
			return []string{"--listen", "127.0.0.1:0", "--", "sh", "-c", server}
		})
	})
	t.Run("tls", func(t *testing.T) {
		t.Parallel()
		dir := initTLS(t, filepath.Join(t.TempDir(), "tls"))
		ca := filepath.Join(dir, "ca.pem")
		cert := filepath.Join(dir, "n1.pem")
		key := filepath.Join(dir, "n1-key.pem")
		p := openGRPC(t, "--tls-cert", cert, "--tls-key", key, "--owner-tls", "--ca", ca)
		p.callAcrossHandOver(func(name string) []string {
			port := strconv.Itoa(ports(1))
			return []string{
				"--address", "localhost:" + port, "--", debianPython, grpcProgram, "serve", name, port, cert, key,
			}
		}, ca)
	})
}

func openGRPC(t *testing.T, flags ...string) *proxied {
	p := &proxied{machines: boot(t, 1), pool: "calls", front: fmt.Sprint("localhost:", ports(1))}
	p.eventually(time.Minute, "the pool is created", func() error {
		_, err := p.any().PutPool(t.Context(), p.pool, api.PoolPut{Slots: new(1)})
		return err
	})
	args := []string{p.bin, "proxy", "--pool", p.pool, "--key", "header:X-Tenant", "--listen", p.front}
	p.proxy = p.launch("proxy", append(args, flags...)...)
	return p
}

// callAcrossHandOver replaces the worker while the client calls. worker returns the arguments of `holdfast run`.
func (p *proxied) callAcrossHandOver(worker func(name string) []string, ca ...string) {
	start := func(name string) {
		p.program = append([]string{p.bin, "run", "--pool", p.pool}, worker(name)...)
		p.addWorkers(1)
	}
	start("first")
	client := p.launch("client", append([]string{debianPython, grpcProgram, "call", p.front}, ca...)...)
	p.eventually(time.Minute, "the client streams", func() error {
		if out, _ := os.ReadFile(filepath.Join(p.dir, "client.out")); !strings.Contains(string(out), "streaming") {
			return fmt.Errorf("it prints %q", client.Output())
		}
		return nil
	})
	start("second")
	p.stopWorkers(1)
	client.Succeeds()
}
