//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// proxied is a pool with worker processes behind `holdfast proxy`.
type proxied struct {
	*machines
	pool    string
	program []string         // of a worker
	workers []*procs.Process // oldest first
	proxy   *procs.Process
	front   string // address of the proxy
}

// bootProxied builds the workers' program in a directory, and starts servers, a pool and its proxy.
func bootProxied(t *testing.T, servers int, source, pool string, put api.PoolPut, args ...string) *proxied {
	t.Helper()
	program := filepath.Join(t.TempDir(), "worker")
	if out, err := exec.Command("go", "build", "-C", source, "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	p := &proxied{machines: boot(t, servers), pool: pool, program: append([]string{program}, args...)}
	p.eventually(time.Minute, "the pool is created", func() error {
		_, err := p.any().PutPool(t.Context(), pool, put)
		return err
	})
	p.front = fmt.Sprintf("127.0.0.1:%d", ports(1))
	p.proxy = p.launch("proxy", p.bin, "proxy", "--pool", pool, "--key", "path:2", "--listen", p.front)
	p.awaitPort(p.front)
	return p
}

func (p *proxied) awaitPort(address string) {
	p.t.Helper()
	p.eventually(time.Minute, "a server listens on "+address, func() error {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

// launch starts a process that knows the servers. It appends its output to NAME.out and NAME.err.
func (p *proxied) launch(name string, args ...string) *procs.Process {
	p.t.Helper()
	out, err := os.OpenFile(filepath.Join(p.dir, name+".out"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		p.t.Fatal(err)
	}
	defer out.Close()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = out
	var servers []string
	for i := range p.count {
		servers = append(servers, p.http(i+1))
	}
	cmd.Env = append(os.Environ(), "HOLDFAST_ADDR="+strings.Join(servers, ","))
	return p.group.Start(procs.Spec{Cmd: cmd, Log: filepath.Join(p.dir, name+".err")})
}

// addWorkers starts workers, and waits until they have joined.
func (p *proxied) addWorkers(count int) {
	p.t.Helper()
	for range count {
		p.workers = append(p.workers, p.launch("workers", p.program...))
	}
	p.awaitPool("the workers have joined", func(pool *api.Pool) bool { return pool.Workers == len(p.workers) })
}

// stopWorkers sends SIGTERM to the oldest workers, and waits until they have ended.
func (p *proxied) stopWorkers(count int) {
	p.t.Helper()
	p.terminate(p.workers[:count]...)
	p.workers = p.workers[count:]
}

// terminate sends SIGTERM to processes. Each must end with exit code 0.
func (p *proxied) terminate(all ...*procs.Process) {
	p.t.Helper()
	for _, one := range all {
		one.Signal(syscall.SIGTERM)
	}
	for _, one := range all {
		one.Succeeds()
	}
}

func (p *proxied) awaitPool(what string, done func(*api.Pool) bool) {
	p.t.Helper()
	c := p.any()
	p.eventually(2*time.Minute, what, func() error {
		pool, err := c.Pool(p.t.Context(), p.pool)
		if err == nil && !done(pool) {
			err = fmt.Errorf("it has %d workers and %d chains, %d of them vacant", pool.Workers, pool.Chains, pool.Vacant)
		}
		return err
	})
}
