//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// A rolling upgrade of examples/shards loses no write, with full copies from old nodes to new ones and back. The
// secret and the new format are introduced node by node. In the end, the data is saved and loaded into a new cluster.
func TestShardsUpgrade(t *testing.T) {
	commit := os.Getenv("HOLDFAST_SHARDS_FROM")
	if commit == "" {
		t.Skip("run by make shards-upgrade")
	}
	tree := t.TempDir()
	unpack := exec.Command("sh", "-c", `git -C .. archive "$0" | tar -xC "$1"`, commit, tree)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	old := buildShards(t, tree)
	current := buildShards(t, "..")
	s := startShards(t, old, "3")
	var keys []string
	step := func(what string, event func()) {
		s.underWriters(what, true, event)
		keys = append(keys, s.acknowledged...)
	}
	s.secrets = "secret,"
	step("a full copy from old to new", func() { s.refill("n1", current, "n2") })
	step("a full copy from new to old", func() {
		s.restart("n3", current, false) // so that any primary is new
		s.refill("n2", old, "n1")
	})
	step("a node goes back", func() {
		s.restart("n1", old, false)
		s.leadAll("n1")
	})
	step("the upgrade", func() {
		s.restart("n1", current, false)
		s.restart("n2", current, false)
	})
	if s.ask(http.MethodDelete, 0, "a") == nil {
		t.Error("a node deletes keys before it is told that all nodes can")
	}
	s.secrets = "secret"
	s.command = append(s.command, "-format", "2")
	step("the switch, and a copy of the files", func() {
		s.restart("n1", current, false)
		s.restart("n2", current, false)
		s.must(nil, s.ask(http.MethodPut, 0, "deleted"))
		s.leadAll("n1")
		s.must(nil, s.ask(http.MethodDelete, 0, "deleted"))
		s.refill("n3", current, "n1")
	})

	saved := filepath.Join(t.TempDir(), "saved")
	s.run("-save", saved)
	loaded := startShards(t, current, "3")
	loaded.run("-load", saved)
	for i, key := range keys {
		s.must(nil, loaded.ask(http.MethodGet, i%3, key))
	}
	if loaded.ask(http.MethodGet, 0, "deleted") == nil {
		t.Error("a deleted key is back")
	}
}

func (s *shardsService) run(args ...string) {
	cmd := exec.Command(s.command[0], slices.Concat(s.command[1:], args)...)
	cmd.Env = append(cmd.Environ(), "SHARDS_SECRETS="+s.secrets)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
}

// refill restarts a node without its shards. It then leads them all, so that clients read what it has received.
func (s *shardsService) refill(node, program, from string) {
	s.leadAll(from)
	s.restart(node, program, true)
	s.leadAll(node)
}

func (s *shardsService) restart(node, program string, wipe bool) {
	s.nodes[node].Stop(syscall.SIGTERM)
	if wipe {
		s.must(nil, os.RemoveAll(filepath.Join(s.data, node, "shards")))
	}
	s.command[0] = program
	s.start(node)
	s.awaitServing()
	lacking := func(c api.CopyStand) bool { return !c.Member || (c.Role != "primary" && c.Lag == nil) }
	for i := range 4 {
		s.await("all copies follow", func() bool {
			c, err := s.cluster.Chain(s.t.Context(), fmt.Sprint("kv-", i))
			return err == nil && len(c.Replication.Copies) == 3 && !slices.ContainsFunc(c.Replication.Copies, lacking)
		})
	}
}

func (s *shardsService) leadAll(node string) {
	for i := range 4 {
		shard := fmt.Sprint("kv-", i)
		s.await(node+" leads "+shard, func() bool {
			c, err := s.cluster.Chain(s.t.Context(), shard)
			if err != nil || c.Owner == nil || c.Replication.Serving == nil || !*c.Replication.Serving {
				return false
			}
			if c.Owner.Node != node {
				s.cluster.HandOver(s.t.Context(), shard, node, "test") // the copy may not be ready yet
			}
			return c.Owner.Node == node
		})
	}
}
