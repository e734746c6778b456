package scale

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// The slow disks of standbys must not add up for a large entry, and a leader on a thin link must stay the leader.
func TestLargeEntries(t *testing.T) {
	if testing.Short() {
		t.Skip("slow under the race detector")
	}
	synctest.Test(t, func(t *testing.T) {
		const nodes = 24
		c := start(t, nodes, false)
		c.join()
		c.await(time.Second)
		for i := voters + 1; i <= nodes; i++ {
			c.nodes[i].slowDisk.Store(true)
		}
		if took := c.writeLarge("slow"); took > 6*slowWrite {
			t.Errorf("with writes of %v, the last node has the entry after %v", slowWrite, took)
		}
		for i := range c.nodes {
			c.nodes[i].slowDisk.Store(false)
		}
		c.await(outlast)
		// The copies for four voters and two standbys are never held back. They take 0.2 s here.
		c.nodes[c.leader].megabits.Store(10)
		c.writeLarge("thin")
		c.writeLarge("again")
		c.await(time.Second)
	})
}

// writeLarge writes an entry of about 40 kB, and returns how long it took to reach all nodes.
func (c *cluster) writeLarge(prefix string) time.Duration {
	labels := map[string]string{}
	for i := range 50 {
		labels[fmt.Sprint("label", i)] = strings.Repeat("x", 250)
	}
	items := make([]api.BatchItem, 3)
	for i := range items {
		items[i] = api.BatchItem{ID: fmt.Sprint(prefix, i), Spec: api.Spec{Labels: labels}}
	}
	if _, err := c.Client(c.leader).PutChains(c.t.Context(), items); err != nil {
		c.t.Fatal(err)
	}
	began := time.Now()
	index := c.View(c.leader).Index
	c.WaitFor("all nodes have the entry", time.Minute, func() bool {
		return !slices.ContainsFunc(c.Nodes(), func(i int) bool { return c.View(i).Index < index })
	})
	return time.Since(began)
}

// awaitLink waits until a thin link has sent these bytes too.
func (m *meter) awaitLink(bytes int) {
	megabits := m.megabits.Load()
	if megabits == 0 {
		return
	}
	m.mu.Lock()
	wait := max(time.Until(m.free), 0) + time.Duration(int64(bytes)*8/megabits)*time.Microsecond
	m.free = time.Now().Add(wait)
	m.mu.Unlock()
	time.Sleep(wait)
}
