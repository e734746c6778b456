package testcluster_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Every act must be in the audit of every node after three changes of leader and a restart
// of all nodes, also on a node that got a snapshot instead of the entries, and on one that
// has lost its files. So must the changes of nodes and leaders.
func TestHistoryIsCompleteEverywhere(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var dirs [5]string
		c := testcluster.Start(t, testcluster.Options{Nodes: 4, Config: func(i int, cfg *agent.Config) {
			dirs[i] = cfg.DataDir
			cfg.Testing.Snapshots = cluster.Snapshots{Entries: 20, Every: 5 * time.Second, Trailing: 5}
		}})
		cl := c.Client()
		var want []string
		act := func() {
			t.Helper()
			for range 40 {
				why := fmt.Sprintf("reason %d", len(want))
				if _, err := cl.SetWeight(t.Context(), "n4", float64(len(want)%9+1)/10, why); err != nil {
					t.Fatal(err)
				}
				want = append(want, why)
			}
		}
		act()
		for range 3 {
			leader := c.WaitLeader()
			c.Kill(leader)
			c.WaitLeader()
			act()
			c.Advance(20 * time.Second) // snapshots, so that the node misses entries
			c.Restart(leader)
			c.Settle()
		}
		for _, i := range c.Nodes() {
			c.Stop(i)
		}
		if err := os.RemoveAll(filepath.Join(dirs[2], "history")); err != nil {
			t.Fatal(err)
		}
		for _, i := range c.Nodes() {
			c.Restart(i)
		}
		c.Settle()
		c.Advance(time.Minute)
		slices.Reverse(want)
		for _, i := range c.Nodes() {
			one := c.Client(i)
			acts, err := one.Audit(t.Context(), client.ActFilter{Limit: api.LimitMax}, client.At(api.Stale))
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, a := range acts.Acts {
				got = append(got, a.Reason)
			}
			if !slices.Equal(got, want) || len(acts.Gaps) > 0 {
				t.Errorf("node %d has %d acts and the gaps %v, want %d and none", i, len(got), acts.Gaps, len(want))
			}
			d, err := one.Decisions(t.Context(), client.DecisionFilter{Limit: api.LimitMax}, client.At(api.Stale))
			if err != nil {
				t.Fatal(err)
			}
			elected, gone := 0, 0
			for _, r := range d.Decisions {
				if r.Kind == "leader" {
					elected++
				}
				if r.Kind == "node" && strings.Contains(r.Reason, "was alive") {
					gone++
				}
			}
			if elected < 4 || gone < 3 {
				t.Errorf("node %d knows of %d elections and %d lost nodes, want at least 4 and 3", i, elected, gone)
			}
		}
	})
}

// The history names the first leader, which has no election in the log.
func TestHistoryHasFirstLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		first := fmt.Sprint("n", c.WaitLeader())
		c.Settle()
		for _, i := range c.Nodes() {
			list, err := c.Client(i).Decisions(t.Context(), client.DecisionFilter{}, client.At(api.Stale))
			if err != nil {
				t.Fatal(err)
			}
			var leaders []string
			for _, d := range list.Decisions {
				if d.Kind == "leader" {
					leaders = append(leaders, string(d.To))
				}
			}
			if len(leaders) != 1 || leaders[0] != first {
				t.Errorf("the history of node %d has the leaders %q, want %s", i, leaders, first)
			}
		}
	})
}

// A node that has restarted reads decisions from its files, and the others from memory.
func TestDecisionsAreTheSameFromFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		for copies := 1; copies <= 3; copies++ {
			if _, err := c.Client().PutChain(t.Context(), "web", api.Spec{Desired: &copies}); err != nil {
				t.Fatal(err)
			}
			c.Settle()
		}
		c.Stop(3)
		c.Restart(3)
		c.Settle()
		decisions := func(node int) []api.Decision {
			list, err := c.Client(node).Decisions(t.Context(), client.DecisionFilter{}, client.At(api.Stale))
			if err != nil {
				t.Fatal(err)
			}
			return list.Decisions
		}
		if diff := cmp.Diff(decisions(1), decisions(3)); diff != "" {
			t.Errorf("decisions (-from memory +from files):\n%s", diff)
		}
	})
}
