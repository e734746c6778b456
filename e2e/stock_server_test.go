//go:build e2e && linux

package e2e

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// sites runs the commands of the manual's section on stock servers.
type sites struct {
	*proxied
	tenants []string
	run     string // the command of a worker

	answered, failed, foreign atomic.Int64
	served                    sync.Map // the tenants that have served their page in this round
}

// TestStockServers: with the manual's three commands, python3 -m http.server starts for a tenant at its first
// request, and stops when it is idle. While all workers are replaced, no request fails or reaches another tenant.
func TestStockServers(t *testing.T) {
	needPython(t)
	t.Parallel()
	count, err := strconv.Atoi(cmp.Or(os.Getenv("HOLDFAST_TENANTS"), "4"))
	if err != nil || count < 1 {
		t.Fatalf("HOLDFAST_TENANTS is no number above 0: %v", err)
	}
	s := openSites(t, count)
	workers := max(2, count/50)
	s.startWorkers(workers, "1h")
	if n := s.servers(); n != 0 {
		t.Errorf("%d servers run before the first request", n)
	}
	stop := s.askAll()
	defer stop()
	s.awaitRound()
	s.eventually(time.Minute, "each tenant has one server", func() error { // one may be moving
		if n := s.servers(); n != count {
			return fmt.Errorf("there are %d", n)
		}
		return nil
	})

	s.startWorkers(workers, "1s") // so chains also fall idle between requests
	for range workers {
		s.stopWorkers(1)
	}
	s.awaitRound()
	stop()

	s.awaitPool("all chains are idle", func(pool *api.Pool) bool { return pool.Chains == 0 })
	if n := s.servers(); n != 0 {
		t.Errorf("%d servers are left", n)
	}
	s.ask(s.tenants[0])
	s.stopWorkers(workers)
	t.Logf("%d tenants, %d workers replaced: %d requests, %d failed, %d at the wrong tenant",
		count, workers, s.answered.Load(), s.failed.Load(), s.foreign.Load())
}

// openSites writes a page for each tenant, and starts the pool and the proxy.
func openSites(t *testing.T, count int) *sites {
	text := strings.ReplaceAll(codeBlocks(t, "docs/build/workers.md", "A server for each tenant")[0], "\\\n", "")
	commands := regexp.MustCompile(`(?m)^\$ (holdfast .*?)(?: &)?$`).FindAllStringSubmatch(text, -1)
	if len(commands) != 3 {
		t.Fatalf("the manual has the commands %q", commands)
	}
	s := &sites{proxied: &proxied{machines: boot(t, 1), pool: "sites"}, run: commands[1][1]}
	for i := range count {
		tenant := fmt.Sprintf("tenant%d", i)
		s.tenants = append(s.tenants, tenant)
		dir := filepath.Join(s.dir, "site-"+tenant)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "index.html"), []byte(tenant), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.shell("pool", commands[0][1]).Succeeds()
	s.front = fmt.Sprintf("127.0.0.1:%d", ports(1))
	s.proxy = s.shell("proxy", commands[2][1]+" --listen "+s.front)
	s.eventually(time.Minute, "the proxy listens", func() error {
		if !strings.Contains(s.file("proxy.out")+s.file("proxy.err"), "Listening") {
			return fmt.Errorf("it prints %q", s.file("proxy.err"))
		}
		return nil
	})
	return s
}

func (s *sites) shell(name, line string) *procs.Process {
	line = strings.Replace(line, "holdfast", `cd "$0" && exec "$1"`, 1)
	return s.launch(name, "sh", "-c", line, s.dir, s.bin)
}

func (s *sites) file(name string) string {
	text, _ := os.ReadFile(filepath.Join(s.dir, name))
	return string(text)
}

func (s *sites) startWorkers(count int, idle string) {
	line := regexp.MustCompile(`--idle \S+`).ReplaceAllString(s.run, "--idle "+idle)
	for range count {
		s.workers = append(s.workers, s.shell("workers", line))
	}
	s.awaitPool("the workers have joined", func(pool *api.Pool) bool { return pool.Workers == len(s.workers) })
}

// servers counts the processes that serve a directory of this test.
func (s *sites) servers() (count int) {
	dir, _ := filepath.EvalSymlinks(s.dir)
	all, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range all {
		args, _ := os.ReadFile(process + "/cmdline")
		cwd, _ := os.Readlink(process + "/cwd")
		if cwd == dir && strings.Contains(string(args), "\x00http.server\x00") {
			count++
		}
	}
	return count
}

// askAll asks all tenants in turn, several at a time, until stop is called.
func (s *sites) askAll() (stop func()) {
	var stopped atomic.Bool
	var next atomic.Int64
	var callers sync.WaitGroup
	for range max(4, len(s.tenants)/10) {
		callers.Go(func() {
			for ; !stopped.Load(); <-time.After(50 * time.Millisecond) {
				s.ask(s.tenants[int(next.Add(1))%len(s.tenants)])
			}
		})
	}
	return func() {
		stopped.Store(true)
		callers.Wait()
	}
}

func (s *sites) ask(tenant string) {
	defer s.answered.Add(1)
	page, err := s.get(tenant)
	switch {
	case err != nil:
		s.failed.Add(1)
		s.t.Errorf("%s: %v", tenant, err)
	case page != tenant:
		s.foreign.Add(1)
		s.t.Errorf("%s got the page of %s", tenant, page)
	default:
		s.served.Store(tenant, true)
	}
}

func (s *sites) get(tenant string) (string, error) {
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+s.front, nil)
	if err != nil {
		return "", err
	}
	req.Host = tenant
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, page)
	}
	return string(page), err
}

// awaitRound waits until each tenant has served its page once more.
func (s *sites) awaitRound() {
	s.served.Clear()
	s.eventually(5*time.Minute, "all tenants have answered", func() error {
		for _, tenant := range s.tenants {
			if _, ok := s.served.Load(tenant); !ok {
				return fmt.Errorf("%s has not", tenant)
			}
		}
		return nil
	})
}
