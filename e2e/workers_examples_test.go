//go:build e2e && linux

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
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
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

const pythonWorker = "../examples/worker/worker.py"

// TestPythonWorkerIsShort: the worker in Python has at most 60 lines of at most 100 columns.
func TestPythonWorkerIsShort(t *testing.T) {
	text, err := os.ReadFile(pythonWorker)
	lines := slices.Collect(strings.Lines(string(text)))
	if err != nil || len(lines) > 60 || slices.ContainsFunc(lines, func(line string) bool { return len(line) > 101 }) {
		t.Errorf("it has %d lines, or one is too long: %v", len(lines), err)
	}
}

// createPool creates a pool in a cluster with short leases.
func createPool(m *machines, c *client.Client, pool string, put api.PoolPut) {
	m.t.Helper()
	m.eventually(time.Minute, "the pool is created", func() error {
		_, err := c.PatchConfig(m.t.Context(), map[string]any{"lease_ttl": api.Duration(workerLease)})
		if err == nil {
			_, err = c.PutPool(m.t.Context(), pool, put)
		}
		return err
	})
}

// stage is a pool with one chain. Its workers print to one file, which gives the order of their acts.
type stage struct {
	machines
	pool string
	out  string // the file
}

// onStages runs scenes at the same time, each with a pool of its own. They mostly wait, so they are not
// limited by the number of processors, as parallel tests are.
func onStages(t *testing.T, scenes map[string]func(*stage)) {
	m := boot(t, 1)
	admin := m.client(1)
	var all sync.WaitGroup
	defer all.Wait()
	for pool, scene := range scenes {
		put := api.PoolPut{Slots: new(1)}
		if strings.HasSuffix(pool, api.OnSilenceContinue) {
			put.OnSilence = api.OnSilenceContinue
		} else if strings.HasSuffix(pool, "on-demand") {
			put = api.PoolPut{OnDemand: true}
		}
		createPool(m, admin, pool, put)
		all.Go(func() {
			t.Run(pool, func(t *testing.T) {
				s := &stage{machines: *m, pool: pool}
				s.t = t
				s.out = filepath.Join(t.TempDir(), "out")
				scene(s)
			})
		})
	}
}

func (s *stage) printed() string {
	text, _ := os.ReadFile(s.out)
	return string(text)
}

// command returns a worker that leads a process group, and talks to the server.
func (s *stage) command(args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "HOLDFAST_ADDR="+s.http(1), "HOLDFAST_TOKEN=secret", "no_proxy=*")
	cmd.Env = append(cmd.Env, "PYTHONUNBUFFERED=") // or it writes word by word, and the workers' lines mix
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// join starts a worker, and waits until the pool has that many.
func (s *stage) join(cmd *exec.Cmd, workers int) *procs.Process {
	s.t.Helper()
	p := procs.Start(s.t, procs.Spec{Cmd: cmd, Log: s.out})
	s.awaitWorkers(workers)
	return p
}

func (s *stage) awaitWorkers(count int) {
	s.t.Helper()
	c := s.client(1)
	s.eventually(time.Minute, fmt.Sprintf("the pool has %d workers", count), func() error {
		p, err := c.Pool(s.t.Context(), s.pool)
		if err == nil && p.Workers != count {
			err = fmt.Errorf("it has %d", p.Workers)
		}
		return err
	})
}

// await waits until the workers have printed that many lines that begin with a pattern, and returns the
// first group of each.
func (s *stage) await(pattern string, count int) (found []string) {
	s.t.Helper()
	s.eventually(time.Minute, fmt.Sprintf("%d lines with %s", count, pattern), func() error {
		found = nil
		for _, match := range regexp.MustCompile("(?m)^"+pattern).FindAllStringSubmatch(s.printed(), -1) {
			found = append(found, match[1])
		}
		if len(found) < count {
			return fmt.Errorf("there are %q", found)
		}
		return nil
	})
	return found
}

// expect waits for the next acts of the workers, which must have printed exactly these so far.
func (s *stage) expect(acts string) {
	s.t.Helper()
	want := strings.Fields(acts)
	if got := s.await("(started|stopped|overlap) ", len(want)); !slices.Equal(got[:len(want)], want) {
		s.t.Fatalf("the workers have %q, want %q", got, want)
	}
}

// behindValve makes a worker use a dead server, and then one whose answers trickle for ever while
// hangs is set. It hides the real one, and insists on the access token.
func (s *stage) behindValve(cmd *exec.Cmd, hangs *atomic.Bool) *exec.Cmd {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.http(1)})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy.ModifyResponse = func(r *http.Response) error {
		defer r.Body.Close()
		var answer map[string]json.RawMessage
		if err := json.NewDecoder(r.Body).Decode(&answer); err != nil {
			return err
		}
		answer["servers"] = json.RawMessage("[]")
		body, err := json.Marshal(answer)
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.Header.Del("Content-Length")
		return err
	}
	valve := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			s.t.Error("a request lacks the access token")
		}
		if !hangs.Load() {
			proxy.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		for ; hangs.Load() && r.Context().Err() == nil; <-time.After(100 * time.Millisecond) {
			fmt.Fprint(w, " ")
			_ = http.NewResponseController(w).Flush()
		}
	}))
	s.t.Cleanup(valve.Close)
	cmd.Env = append(cmd.Env, fmt.Sprintf("HOLDFAST_ADDR=http://%s,%s", s.http(2), valve.URL))
	return cmd
}

// lives reports whether a process exists and has not ended.
func lives(pid string) bool {
	args, _ := os.ReadFile("/proc/" + pid + "/cmdline")
	return len(args) > 0
}

// TestWorkerExamples: each of the three examples owns a chain, hands it over at SIGTERM, and is replaced
// after SIGKILL. While its request hangs, it stops before the next owner starts, unless the pool
// continues on silence; then it stops when it hears that its session has ended.
func TestWorkerExamples(t *testing.T) {
	needPython(t)
	t.Parallel()
	program := filepath.Join(t.TempDir(), "worker")
	if out, err := exec.Command("go", "build", "-C", "../examples/worker", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	scenes := map[string]func(*stage){}
	for _, kind := range []string{"go", "python", "run"} {
		example := func(s *stage) *exec.Cmd {
			return s.command(map[string][]string{
				"go": {program, s.pool}, "python": {"python3", pythonWorker, s.pool},
				"run": {s.bin, "run", "--pool", s.pool, "--", "../examples/worker/work.sh"},
			}[kind]...)
		}
		scenes[kind] = func(s *stage) {
			first := s.join(example(s), 1)
			s.expect("started")
			second := s.join(example(s), 2)
			first.Stop(syscall.SIGTERM)
			s.expect("started stopped started")
			s.awaitWorkers(1)
			s.join(example(s), 2)
			second.Kill()
			s.expect("started stopped started started")
		}
		hang := func(s *stage) {
			var hangs atomic.Bool
			s.join(s.behindValve(example(s), &hangs), 1)
			s.expect("started")
			s.join(example(s), 2)
			hangs.Store(true)
			const stopped = `(?:stopped|\S+ \S+: (?:killed|stopped))` // the shell cannot say that it is killed
			got := s.await("(started|"+stopped+")", 2)
			if goesOn := strings.HasSuffix(s.pool, api.OnSilenceContinue); goesOn != (got[1] == "started") {
				s.t.Errorf("while its request hung: %q", got)
			}
			s.await("(started) ", 2)
			hangs.Store(false)
			s.await("("+stopped+")", 1)
			s.awaitWorkers(2) // it joins again
		}
		scenes[kind+"-stop"], scenes[kind+"-continue"] = hang, hang
	}
	onStages(t, scenes)
}

// guarded is a command for holdfast run. It takes a lock and leaves it to a daemon, so it prints
// "overlap" if any process of an earlier owner is left.
const guarded = `exec 9>"$0.lock"; flock -n 9 || echo "overlap with an earlier owner"
(setsid env -i sh -c 'trap "" TERM; echo "daemon $$"; exec sleep 600' &) >>"$0"
echo "started with $HOLDFAST_TOKEN." >>"$0"; eval "$1"; exec sleep 600`

func (s *stage) runGuarded(then string) *exec.Cmd {
	return s.command(s.bin, "run", "--pool", s.pool, "--", "sh", "-c", guarded, s.out, then)
}

// failsBy returns a scene in which holdfast run fails, and another one must take over without an overlap.
func failsBy(fail func(s *stage, pid int)) func(*stage) {
	return func(s *stage) {
		first := s.join(s.runGuarded(""), 1)
		s.await(`(daemon) `, 1)
		s.join(s.runGuarded(""), 2)
		fail(s, first.Pid)
		s.expect("started started")
	}
}

// TestRun: whatever happens to holdfast run, no process of a chain is left when the next owner starts.
func TestRun(t *testing.T) {
	t.Parallel()
	signal := func(sign int, sig syscall.Signal) func(*stage) {
		return failsBy(func(_ *stage, pid int) { _ = syscall.Kill(sign*pid, sig) })
	}
	onStages(t, map[string]func(*stage){
		"paused":          signal(1, syscall.SIGSTOP),
		"group-paused":    signal(-1, syscall.SIGSTOP),
		"group-killed":    signal(-1, syscall.SIGKILL),
		"killed-continue": signal(1, syscall.SIGKILL),
		"ctrl-c":          signal(-1, syscall.SIGINT),
		"blocked-output":  runWithBlockedOutput,
		"second-signal":   runWithSecondSignal,
		"renewed":         runForLeases,
		"deaf-continue":   runWithDeafProcess,
		"probed":          runWithProbes,
		"not-listening":   runWithoutListening,
		"pid-1":           runAsFirstProcess,
		"idle-on-demand":  runUntilIdle,
	})
}

// With output that nobody reads, holdfast run must still hand over and end.
func runWithBlockedOutput(s *stage) {
	unread, full, err := os.Pipe()
	if err != nil {
		s.t.Fatal(err)
	}
	defer unread.Close()
	defer full.Close()
	_ = full.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	_, _ = full.Write(make([]byte, 4<<20))
	cmd := s.runGuarded("yes")
	cmd.Stdout, cmd.Stderr = full, full
	first := s.join(cmd, 1)
	s.await(`(daemon) `, 1)
	s.join(s.runGuarded(""), 2)
	first.Stop(syscall.SIGTERM)
	s.expect("started started")
}

// A process must outlive the lease with which it has started.
func runForLeases(s *stage) {
	s.join(s.runGuarded(fmt.Sprintf(`sleep %v; echo "still here"`, (workerLease*3/2).Seconds())), 1)
	s.await("(still) ", 1)
}

// A process that ignores SIGTERM must not keep holdfast run from handing over, even without a deadline. The
// exit status says that it was killed.
func runWithDeafProcess(s *stage) {
	if _, err := s.client(1).PatchConfig(s.t.Context(), map[string]any{"handover_timeout": "3s"}); err != nil {
		s.t.Fatal(err)
	}
	first := s.join(s.runGuarded(`trap "" TERM; echo "ready now"`), 1)
	s.await("(ready) ", 1)
	first.Signal(syscall.SIGTERM)
	if code := first.ExitCode(); code != 1 || !strings.Contains(s.printed(), "handover_timeout (3s)") {
		s.t.Errorf("it ended with status %d, or does not name the time", code)
	}
	if strings.Contains(s.printed(), "not given back") {
		s.t.Error("the chain was not released")
	}
}

// A worker whose program fails must be live but not ready, and say why.
func runWithProbes(s *stage) {
	s.join(s.command(s.bin, "run", "--pool", s.pool, "--admin", "127.0.0.1:0", "--", "sh", "-c", "exit 7"), 1)
	admin := s.await(`\S+ serving .* on (\S+)`, 1)[0]
	for path, want := range map[string]string{
		"/readyz": `^503 .*exit status 7`, "/livez": `^200 `, "/metrics": `failures_total\S* [1-9]`,
	} {
		s.eventually(time.Minute, path+" matches "+want, func() error {
			resp, err := http.Get(admin + path)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			body, _ := io.ReadAll(resp.Body)
			if got := fmt.Sprintf("%d %s", resp.StatusCode, body); !regexp.MustCompile(want).MatchString(got) {
				return fmt.Errorf("it answers %s", got)
			}
			return nil
		})
	}
}

// A second signal must kill a process that ignores the first. The process does not get the access token.
func runWithSecondSignal(s *stage) {
	first := s.join(s.runGuarded(`trap 'echo "ignored it"' TERM; echo "ready now"; while :; do sleep 1; done`), 1)
	daemon := s.await(`daemon (\d+)`, 1)[0]
	s.await("(ready) ", 1)
	first.Signal(syscall.SIGTERM)
	s.await("(ignored) ", 1)
	first.Signal(syscall.SIGTERM)
	err := first.Wait(procs.Patience)
	if err == nil || lives(daemon) || s.await(`started with (.*)\.`, 1)[0] != "" {
		s.t.Errorf("it ended with %v; the daemon lives: %t", err, lives(daemon))
	}
}

// orphaning is a command that leaves an orphan, and never waits for it. It says when that is gone.
const orphaning = `orphan=$(sleep 0.2 >/dev/null & echo $!)
(while [ -e /proc/$orphan ]; do sleep 0.05; done; echo "no zombie" >>"$0") &`

// A worker whose program never listens must not be ready, and the cluster must hear of the failure.
func runWithoutListening(s *stage) {
	flags := []string{"--admin", "127.0.0.1:0", "--listen", ":0", "--address", "127.0.0.1:0", "--start-timeout", "100ms"}
	s.join(s.command(slices.Concat([]string{s.bin, "run", "--pool", s.pool}, flags, []string{"sleep", "600"})...), 1)
	admin := s.await(`\S+ serving .* on (\S+)`, 1)[0]
	s.await(`.*(giving it back)`, 1)
	resp, err := http.Get(admin + "/readyz")
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusServiceUnavailable || !bytes.Contains(body, []byte("did not listen")) {
		s.t.Errorf("/readyz answers %s: %s", resp.Status, body)
	}
	s.eventually(time.Minute, "the history has the failure", func() error {
		out, err := s.command(s.bin, "decisions", "--chain", s.pool+"-0", "-o", "json").CombinedOutput()
		if !bytes.Contains(out, []byte("gave-up")) {
			return errors.Join(err, fmt.Errorf("it has %s", out))
		}
		return nil
	})
}

// As the first process of a container, holdfast run must leave no zombie, get SIGTERM and hand over.
func runAsFirstProcess(s *stage) {
	container := []string{"unshare", "--map-root-user", "--pid", "--mount-proc", "--kill-child"}
	if out, err := exec.Command(container[0], append(container[1:], "true")...).CombinedOutput(); err != nil {
		s.t.Skipf("no PID namespaces: %v: %s", err, out)
	}
	first := s.join(s.command(append(container, s.runGuarded(orphaning).Args...)...), 1)
	s.await(`(daemon) `, 1)
	s.await(`(no zombie)`, 1)
	s.join(s.runGuarded(""), 2)
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range stats {
		if stat, _ := os.ReadFile(file); regexp.MustCompile(fmt.Sprintf(`\) . %d `, first.Pid)).Match(stat) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			_ = syscall.Kill(pid, syscall.SIGTERM)
		}
	}
	first.Succeeds()
	s.expect("started started")
}

// A process for a chain on demand must get its key, and exit status 0 must delete the chain.
func runUntilIdle(s *stage) {
	s.join(s.runGuarded(`echo "key $HOLDFAST_KEY"; while [ ! -e "$0.idle" ]; do sleep 0.05; done; exit 0`), 1)
	c, chain := s.client(1), ""
	s.eventually(time.Minute, "the key is used", func() error {
		found, err := c.Use(s.t.Context(), s.pool, "ann & bob")
		if err == nil {
			chain = found.Chain
		}
		return err
	})
	s.await("key (ann & bob)$", 1)
	if err := os.WriteFile(s.out+".idle", nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.eventually(time.Minute, "the chain is deleted", func() error {
		_, err := c.Chain(s.t.Context(), chain)
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.UnknownChain {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
}
