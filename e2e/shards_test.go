//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// shardsService is examples/shards on real processes, with clients that write.
type shardsService struct {
	t       *testing.T
	command []string
	data    string
	secrets string
	serve   int // the port of node 1
	nodes   map[string]*procs.Process
	cluster *client.Client
	web     http.Client

	mu           sync.Mutex
	acknowledged []string
	failures     []error
}

// Under writers, an eviction, a drain and a killed leader lose no acknowledged write of examples/shards. No request
// fails in the first two.
func TestShardsExample(t *testing.T) {
	program := buildShards(t, "..")
	for _, copies := range []string{"1", "3"} {
		t.Run("copies="+copies, func(t *testing.T) {
			s := startShards(t, program, copies)
			s.underWriters("an eviction", false, s.evict)
			s.underWriters("a drain", false, s.drain)
			s.underWriters("a killed leader", true, func() { s.killLeader(copies != "1") })
		})
	}
}

// buildShards builds the example of a source tree.
func buildShards(t *testing.T, tree string) string {
	program := filepath.Join(t.TempDir(), "shards")
	dir := filepath.Join(tree, "examples", "shards")
	build := exec.Command("go", "build", "-C", dir, "-tags", "hashicorpmetrics", "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

func startShards(t *testing.T, program, copies string) *shardsService {
	port := ports(12)
	s := &shardsService{t: t, serve: port + 8, nodes: map[string]*procs.Process{}, web: http.Client{Timeout: time.Minute}}
	s.data = t.TempDir()
	s.command = []string{
		program, "-data", s.data, "-copies", copies, "-port", strconv.Itoa(port), "-serve", strconv.Itoa(s.serve),
	}
	var addresses []string
	for i := range 3 {
		s.start(fmt.Sprint("n", i+1))
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", port+2*i+1))
	}
	s.cluster, _ = client.New(addresses)
	t.Cleanup(s.cluster.Close)
	t.Cleanup(s.web.CloseIdleConnections)
	s.awaitServing()
	s.must(s.cluster.PatchConfig(t.Context(), map[string]any{"drop_grace": "1s", "cooldown": "5s"}))
	return s
}

func (s *shardsService) start(node string) {
	cmd := procs.Command("", s.command...)
	cmd.Args = append(cmd.Args, "-node", node[1:])
	cmd.Env = append(cmd.Environ(), "SHARDS_SECRETS="+s.secrets)
	if node == "n4" {
		cmd.Args = append(cmd.Args, "-disk", "fast")
	}
	s.nodes[node] = procs.Start(s.t, procs.Spec{Cmd: cmd})
}

func (s *shardsService) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shardsService) await(what string, holds func() bool) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute)
	defer cancel()
	for !holds() {
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			s.t.Fatalf("waited in vain until %s", what)
		}
	}
}

// awaitServing waits until the first three nodes take writes for all shards.
func (s *shardsService) awaitServing() {
	for i := range 12 {
		s.await("the shards take writes", func() bool { return s.ask(http.MethodPut, i%3, string(rune('a'+i))) == nil })
	}
}

// ask writes a key with itself as its value, or checks that it has that value. Nodes count from 0.
func (s *shardsService) ask(method string, node int, key string) error {
	url := fmt.Sprintf("http://127.0.0.1:%d/keys/%s", s.serve+node, key)
	req, _ := http.NewRequest(method, url, strings.NewReader(key))
	resp, err := s.web.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK || (method == http.MethodGet && string(body) != key) {
		return fmt.Errorf("%s %s: %s: %s", method, key, resp.Status, body)
	}
	return err
}

func (s *shardsService) underWriters(what string, mayFail bool, event func()) {
	s.acknowledged, s.failures = nil, nil
	ctx, stop := context.WithCancel(s.t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for w := range 6 {
		writers.Go(func() {
			for sleep.For(ctx, 30*time.Millisecond) == nil {
				key := client.NewKey()
				err := s.ask(http.MethodPut, w%3, key)
				s.mu.Lock()
				if err == nil {
					s.acknowledged = append(s.acknowledged, key)
				} else {
					s.failures = append(s.failures, err)
				}
				s.mu.Unlock()
			}
		})
	}
	s.await("the clients write", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.acknowledged) >= 100
	})
	event()
	stop()
	writers.Wait()
	for i, key := range s.acknowledged {
		s.must(nil, s.ask(http.MethodGet, i%3, key))
	}
	s.t.Logf("%s: %d writes acknowledged, none lost, %d failed", what, len(s.acknowledged), len(s.failures))
	if len(s.failures) > 0 && !mayFail {
		s.t.Errorf("during %s: %v", what, s.failures[0])
	}
}

// evict lets the example's scorer move a shard to a new node.
func (s *shardsService) evict() {
	c, err := s.cluster.Chain(s.t.Context(), "kv-0")
	s.must(nil, err)
	c.Spec.Labels = map[string]string{"tier": "hot"}
	s.must(s.cluster.PutChain(s.t.Context(), c.ID, c.Spec))
	s.start("n4")
	s.await("kv-0 has moved to n4", func() bool {
		c, err := s.cluster.Chain(s.t.Context(), "kv-0")
		arrived := func(h api.Holder) bool { return h.Node == "n4" }
		return err == nil && len(c.Holders) == *c.Spec.Desired && slices.ContainsFunc(c.Holders, arrived)
	})
}

// drain empties the node of a primary.
func (s *shardsService) drain() {
	var node string
	s.await("kv-1 has a primary", func() bool {
		if c, err := s.cluster.Chain(s.t.Context(), "kv-1"); err == nil && c.Owner != nil {
			node = c.Owner.Node
		}
		return node != ""
	})
	s.must(s.cluster.Drain(s.t.Context(), node, 0, "test"))
	s.await(node+" is drained", func() bool {
		n, err := s.cluster.Node(s.t.Context(), node)
		return err == nil && n.Eligibility == "drained"
	})
}

// killLeader kills the leader and restarts it. With replicas, all shards must take writes before that.
func (s *shardsService) killLeader(replicated bool) {
	var leader string
	s.await("there is a leader, and nothing moves", func() bool {
		if status, err := s.cluster.Status(s.t.Context()); err == nil && status.Leader != nil && status.MovesOpen == 0 {
			leader = status.Leader.Node
		}
		return leader != ""
	})
	s.nodes[leader].Kill()
	if replicated {
		number, _ := strconv.Atoi(leader[1:])
		for _, key := range []string{"a", "b", "c", "d"} {
			s.await("the shards have failed over", func() bool { return s.ask(http.MethodPut, number%3, key) == nil })
		}
	}
	s.start(leader)
	s.awaitServing()
}
