package agent

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/memrunner"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/placement"
)

var allRoles = []role{roleStore, roleExternal, roleEmbedded, roleAdapter}

// changer is a cluster of one node that runs in one role after another. Each role has a disk of its own.
type changer struct {
	*world
	external, embedded memrunner.Runner
	fleet              *memstore.Fleet
	force, contentDir  string
}

func withChanger(t *testing.T, test func(c *changer)) {
	inBubble(t, func(t *testing.T, w *world) {
		test(&changer{world: w, fleet: memstore.New(func(err error) { t.Error(err) })})
	})
}

func (c *changer) as(r role) func(*Config) {
	return func(cfg *Config) {
		cfg.BootstrapExpect = 1
		cfg.Join = nil
		cfg.ForceRole = c.force
		switch r {
		case roleStore:
			cfg.ContentDir = c.contentDir
		case roleExternal:
			cfg.ExternalRunner = true
		case roleEmbedded:
			cfg.Runner = &c.embedded
		case roleAdapter:
			cfg.Adapter = c.fleet.Adapter("n1")
		}
	}
}

func (c *changer) view() *fsm.View { return c.agents["n1"].Node().View() }

// run starts the node, waits for its inventory, takes the steps, and stops it.
func (c *changer) run(r role, steps ...func()) {
	c.t.Helper()
	m := c.start(1, c.as(r))
	defer m.stop()
	select {
	case <-m.Ready():
	case <-m.done:
		c.t.Fatalf("as %s: %v", r, m.err)
	}
	var runner sync.WaitGroup
	defer runner.Wait()
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	if r == roleExternal {
		node := c.client("n1")
		runner.Go(func() { c.external.Serve(ctx, node, "n1") })
	}
	c.until("an inventory", func() bool { return c.view().Node("n1").Inventoried })
	for _, step := range steps {
		step()
	}
}

// refuses fails unless the node refuses the role with these words. It returns the id for ForceRole.
func (c *changer) refuses(r role, words ...string) string {
	c.t.Helper()
	text := c.refusal(1, c.as(r))
	for _, word := range words {
		if !strings.Contains(text, word) {
			c.t.Errorf("as %s: %q lacks %q", r, text, word)
		}
	}
	_, id, _ := strings.Cut(text, "--force-role ")
	return id
}

func (c *changer) done(_ any, err error) {
	c.t.Helper()
	must(c.t, err)
}

// create gives the node the only copy of chain a.
func (c *changer) create() {
	spec := api.Spec{Desired: new(1)}
	if c.view().Node("n1").HasAdapter() {
		spec.Acks = new(0)
	}
	c.done(c.client("n1").PutChain(c.t.Context(), "a", spec))
	c.hasCopy()
	if c.view().Node("n1").EmptyReady() {
		c.done(c.client("n1").PutContent(c.t.Context(), "a", strings.NewReader("data"), 4))
	}
}

func (c *changer) hasCopy() {
	c.until("a live copy", func() bool { return c.view().LiveCount(c.view().Chain("a")) == 1 })
}

func (c *changer) delete() { c.done(c.client("n1").DeleteChain(c.t.Context(), "a", "test")) }
func (c *changer) drain()  { c.done(c.client("n1").Drain(c.t.Context(), "n1", 0, "test")) }

func (c *changer) purge() {
	c.done(c.client("n1").PurgeChain(c.t.Context(), "a", "test"))
	c.until("the copy is erased", func() bool { return !c.view().HasUnlisted("n1", "a") })
}

// asOfRelease makes the data directory one of a build that records no role.
func (c *changer) asOfRelease() { must(c.t, os.Remove(filepath.Join(c.root, "n1", "role"))) }

// A node with a copy refuses every other role, and loses nothing by trying. Without the copy it takes
// the role, and holds chains in it.
//
//race:sample
func TestRoleChange(t *testing.T) {
	isRunner := func(r role) bool { return r == roleExternal || r == roleEmbedded }
	for _, from := range allRoles {
		for _, to := range allRoles {
			if from == to {
				continue
			}
			t.Run(fmt.Sprint(from, " to ", to), func(t *testing.T) {
				withChanger(t, func(c *changer) {
					c.run(from, c.create)
					c.refuses(to, "ran with "+from.words(), "chain a", "holdfast node drain n1")
					c.asOfRelease()
					if !isRunner(from) || !isRunner(to) {
						c.refuses(to, from.words(), "chain a")
					}
					c.run(from, c.hasCopy, c.purge)
					c.run(to, c.create)
					c.refuses(from, "ran with "+to.words())
				})
			})
		}
	}
}

// An embedded runner that has the copies of the external one takes its place without ForceRole.
func TestExternalRunnerBecomesEmbedded(t *testing.T) {
	withChanger(t, func(c *changer) {
		c.run(roleExternal, c.create)
		same := func(cfg *Config) {
			c.as(roleEmbedded)(cfg)
			cfg.Runner = &c.external
		}
		m := c.start(1, same)
		defer m.stop()
		select {
		case <-m.Ready():
		case <-m.done:
			c.t.Fatal(m.err)
		}
		c.until("an inventory", func() bool { return c.view().Node("n1").Inventoried })
		c.hasCopy()
	})
}

// A drained node keeps its role for the content of a deleted chain. ForceRole gives that up, the state
// stops offering it, and the setting does not cover the next change.
func TestRoleChangeWithKeptVersion(t *testing.T) {
	withChanger(t, func(c *changer) {
		c.run(roleStore, c.create, c.delete, c.drain)
		c.force = c.refuses(roleEmbedded, "a kept version of chain a", "--purge")
		c.run(roleEmbedded, func() {
			if _, err := c.client("n1").UndeleteChain(c.t.Context(), "a", "test"); !is(err, api.LastCopy) {
				c.t.Errorf("undelete: %v", err)
			}
			c.done(c.client("n1").Uncordon(c.t.Context(), "n1", "test"))
		}, c.create)
		c.refuses(roleAdapter, "a copy of chain a")
	})
}

// Copies that no chain uses count too: after a restore, and when the log has been set aside.
func TestRoleChangeWithOrphan(t *testing.T) {
	withChanger(t, func(c *changer) {
		var empty bytes.Buffer
		c.run(roleStore, func() { c.done(c.view().WriteTo(&empty)) }, c.create, func() {
			must(c.t, c.agents["n1"].Node().Restore(c.t.Context(), &empty, cluster.RestoreOptions{By: "test"}))
			c.until("an orphan", func() bool { return c.view().OrphanCount() == 1 })
		})
		c.refuses(roleAdapter, "an orphan of chain a", "holdfast node orphans n1")
		dir, err := datadir.Open(filepath.Join(c.root, "n1"), datadir.Options{})
		must(c.t, err)
		c.done(dir.Reset())
		must(c.t, dir.Close())
		c.refuses(roleAdapter, "its log does not list")
		c.asOfRelease()
		c.refuses(roleAdapter, "its log does not list")
	})
}

// Only a drained node without data may begin with another content directory.
func TestContentDirOfDrainedNode(t *testing.T) {
	withChanger(t, func(c *changer) {
		other := filepath.Join(c.root, "other")
		c.run(roleStore, c.create, c.delete, c.drain)
		c.contentDir = other
		c.refuses(roleStore, "is missing or empty")
		c.contentDir = ""
		c.run(roleStore, c.purge)
		c.contentDir = other
		c.run(roleStore)
		if c.view().Node("n1").Eligibility != placement.Drained {
			c.t.Error("the node is not drained")
		}
		must(c.t, os.RemoveAll(other)) // the same path: a volume that is not mounted
		c.refuses(roleStore, "is missing or empty")
	})
}
