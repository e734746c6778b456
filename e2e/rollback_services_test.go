//go:build e2e && linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

const jobSlots = 4

// jobScript appends its token to the file of its chain, and a complaint if another owner still runs.
const jobScript = `exec 9>>"$0/$HOLDFAST_CHAIN"; flock -n 9 || echo two-owners >&9
echo "$HOLDFAST_OWNER_TOKEN" >&9; exec sleep 3600`

// services are a pool with workers, and Redis servers with writers, that run during an upgrade.
type services struct {
	m    *machines
	c    *client.Client
	jobs string // the directory of jobScript

	mu    sync.Mutex
	acked map[string][]string // by chain with acks: the values that a replica has confirmed
}

// serve adds the nodes 4 to 6, which run the release of a feature level and the adapter for Redis, and one
// worker of each build. They are used until the test ends.
func (m *machines) serve(level int) *services {
	t := m.t
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil {
		t.Fatal("redis-server is missing: run `make debian`")
	}
	s := &services{m: m, c: m.any(), jobs: t.TempDir(), acked: map[string][]string{}}
	old := olderBinary(t, level)
	adapter := redisAdapter(t, level)
	m.must("pool", "create", "jobs", "--slots", strconv.Itoa(jobSlots))
	s.startWorker(old)
	s.startWorker(m.bin)
	for i := 4; i <= 6; i++ {
		command := fmt.Sprintf("exec %s %q 127.0.0.1", adapter, m.data(i)+"-redis")
		m.own[i] = []string{"--voter=false", "--adapter", command}
		m.bins[i] = old
		m.start(i)
	}
	m.count = 6
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	for _, chain := range redisChains() {
		if _, err := s.c.PutChain(t.Context(), chain, api.Spec{Desired: new(3), Acks: new(1)}); err != nil {
			t.Fatal(err)
		}
		writers.Go(func() { s.write(t.Context(), chain) })
	}
	s.intact()
	return s
}

// redisAdapter returns the shell command of the adapter for a release. The built-in adapter is that of
// the node's build, so each build opens the copies that the other has written. Release 0.2.0 has none,
// and keeps its example throughout.
func redisAdapter(t *testing.T, level int) string {
	t.Helper()
	if level >= level030 {
		return `"$HOLDFAST_EXECUTABLE" adapter redis`
	}
	source := t.TempDir()
	extract := exec.Command("sh", "-c", `git -C .. archive b1c0e2f8 examples/redis | tar -x -C "$0"`, source)
	if out, err := extract.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return fmt.Sprintf("python3 %q", filepath.Join(source, "examples", "redis", "adapter.py"))
}

func redisChains() []string { return []string{"redis-a", "redis-b"} }

func (s *services) startWorker(bin string) {
	m := s.m
	servers := strings.Join([]string{m.http(1), m.http(2), m.http(3)}, ",")
	cmd := exec.Command(bin, "run", "--addr", servers, "--pool", "jobs", "--", "sh", "-c", jobScript, s.jobs)
	procs.Start(m.t, procs.Spec{Cmd: cmd, EndSignal: syscall.SIGTERM})
}

// redis sends commands to the primary of a chain, and returns the words of the replies.
func (s *services) redis(ctx context.Context, chain, commands string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	c, err := s.c.Chain(ctx, chain)
	if err != nil {
		return nil, err
	}
	if c.Owner == nil {
		return nil, fmt.Errorf("%s has no primary: %+v", chain, c.Vacant)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.Owner.Address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	if _, err := fmt.Fprint(conn, commands, "\nQUIT\n"); err != nil {
		return nil, err
	}
	replies, err := io.ReadAll(conn)
	return strings.Fields(string(replies)), err
}

// write adds values to a set until ctx ends.
func (s *services) write(ctx context.Context, chain string) {
	pace := time.NewTicker(50 * time.Millisecond)
	defer pace.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		value := fmt.Sprint("v", n)
		got, _ := s.redis(ctx, chain, "SADD values "+value+"\nWAIT 1 1000") // only a confirmation counts
		if len(got) == 3 && got[0] == ":1" && (got[1] == ":1" || got[1] == ":2") {
			s.mu.Lock()
			s.acked[chain] = append(s.acked[chain], value)
			s.mu.Unlock()
		}
		<-pace.C
	}
	s.m.t.Logf("acknowledged: %d writes to %s", len(s.confirmed(chain)), chain)
}

func (s *services) confirmed(chain string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.acked[chain])
}

// intact waits until all services work and have lost nothing. Then any one node may stop.
func (s *services) intact() {
	s.m.t.Helper()
	for _, chain := range redisChains() {
		before := len(s.confirmed(chain))
		s.m.eventually(time.Minute, chain+" is intact", func() error { return s.checkRedis(chain, before) })
	}
	s.m.eventually(time.Minute, "each job has one owner", s.checkJobs)
}

// checkRedis checks that a chain has three full members, and all of more than before confirmed values.
func (s *services) checkRedis(chain string, before int) error {
	ctx := s.m.t.Context()
	c, err := s.c.Chain(ctx, chain, client.At(api.FromLeader))
	if err != nil {
		return err
	}
	r := c.Replication
	behind := func(c api.CopyStand) bool {
		return !c.Member || c.Position == nil || (c.Role != "primary" && c.Lag == nil)
	}
	if c.Health != "healthy" || r == nil || len(r.Copies) != 3 || slices.ContainsFunc(r.Copies, behind) {
		return fmt.Errorf("it is %s: %+v", c.Health, r)
	}
	acked := s.confirmed(chain)
	stored, err := s.redis(ctx, chain, "SMEMBERS values")
	if err != nil {
		return err
	}
	if len(acked) == before {
		return errors.New("it confirms no writes")
	}
	for _, value := range acked {
		if !slices.Contains(stored, value) {
			return fmt.Errorf("%s was confirmed, and is missing", value)
		}
	}
	return nil
}

// checkJobs checks that the owner of each job has started it, and that owners came one after the other.
func (s *services) checkJobs() error {
	owned := 0
	for c, err := range s.c.AllChains(s.m.t.Context(), "jobs") {
		if err != nil {
			return err
		}
		text, err := os.ReadFile(filepath.Join(s.jobs, c.ID))
		if err != nil {
			return err
		}
		last := uint64(0)
		for word := range strings.FieldsSeq(string(text)) {
			token, err := strconv.ParseUint(word, 10, 64)
			if err != nil || token < last {
				s.m.t.Fatalf("the owners of %s wrote:\n%s", c.ID, text)
			}
			last = token
		}
		if c.Owner != nil && c.Owner.Token == last {
			owned++
		}
	}
	if owned != jobSlots {
		return fmt.Errorf("%d of %d jobs run", owned, jobSlots)
	}
	return nil
}
