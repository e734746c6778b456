package story_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// told returns the episodes of one kind that a node tells, newest first.
func told(t *testing.T, c *testcluster.Cluster, node int, kind string) []api.Episode {
	t.Helper()
	s, err := c.Client(node).Story(t.Context(), client.StoryFilter{})
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(s.Episodes, func(e api.Episode) bool { return e.Kind != kind })
}

func others(c *testcluster.Cluster, node int) []int {
	return slices.DeleteFunc(c.Nodes(), func(i int) bool { return i == node })
}

func each(nodes []int, do func(int)) {
	for _, i := range nodes {
		do(i)
	}
}

func near(a, b time.Time) bool { return a.Sub(b).Abs() <= 2*time.Second }

// However an idle cluster loses its quorum, every node later tells from when to when, also after a restart.
func TestOutage(t *testing.T) {
	type fault func(*testcluster.Cluster, int)
	for name, x := range map[string]struct {
		leaderStays bool
		begin, end  fault
	}{
		"followers killed":  {true, (*testcluster.Cluster).Kill, (*testcluster.Cluster).Restart},
		"leader killed too": {false, (*testcluster.Cluster).Kill, (*testcluster.Cluster).Restart},
		"followers paused":  {true, (*testcluster.Cluster).Pause, (*testcluster.Cluster).Resume},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{})
				c.Advance(15 * time.Second)
				stays := c.WaitLeader()
				if !x.leaderStays {
					stays = others(c, stays)[0]
				}
				each(others(c, stays), func(i int) { x.begin(c, i) })
				began := time.Now()
				c.Advance(20 * time.Second)
				got := told(t, c, stays, api.HappeningNoLeader)
				if len(got) != 1 || !near(got[0].Time, began) || got[0].Until != nil {
					t.Errorf("during an outage since %v: %+v", began, got)
				}
				each(others(c, stays), func(i int) { x.end(c, i) })
				c.WaitLeader()
				ended := time.Now()
				c.Advance(3 * time.Second)
				c.Stop(stays)
				c.Restart(stays)
				c.Settle()
				for _, i := range c.Nodes() {
					got = told(t, c, i, api.HappeningNoLeader)
					if len(got) != 1 || !near(got[0].Time, began) || !near(*got[0].Until, ended) {
						t.Errorf("node %d, after an outage from %v to %v: %+v", i, began, ended, got)
					}
				}
			})
		})
	}
}

// A node that was cut off has seen no outage. After a restart of all, its length is only a limit.
func TestOutageIsNotGuessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		c.Advance(3 * time.Second)
		alone := c.WaitLeader()
		c.Partition([]int{alone}, others(c, alone))
		c.Advance(10 * time.Second)
		c.Heal()
		c.Settle()
		if got := told(t, c, alone, api.HappeningNoLeader); len(got) > 0 {
			t.Errorf("after a partition: %+v", got)
		}
		each(c.Nodes(), c.Kill)
		began := time.Now()
		c.Advance(time.Hour)
		each(c.Nodes(), c.Restart)
		c.Settle()
		c.Advance(2 * time.Second)
		got := told(t, c, alone, api.HappeningNoLeader)
		if len(got) != 1 || got[0].Time.After(began) || !strings.Contains(got[0].Title, "for up to 1 h") {
			t.Errorf("after a restart of all at %v: %+v", began, got)
		}
	})
}

// A failure is charged with what that node held then, whatever failed before or was deleted since.
func TestFailureIsChargedWithItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 5})
		if _, err := c.Client().PutChain(t.Context(), "scratch", api.Spec{Desired: new(1)}); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		holder := c.Number(c.View(c.WaitLeader()).Chain("scratch").Holders[0].Node)
		for _, i := range []int{holder, others(c, holder)[0]} {
			c.Kill(i)
			c.Advance(5 * time.Second)
		}
		if _, err := c.Client().DeleteChain(t.Context(), "scratch", "unused"); err != nil {
			t.Fatal(err)
		}
		got := told(t, c, c.WaitLeader(), api.HappeningFailure)
		if len(got) != 2 || !strings.HasPrefix(got[0].Detail, "no chain lost a copy") ||
			!strings.HasPrefix(got[1].Detail, "scratch lost its last live copy") {
			t.Errorf("%+v", got)
		}
	})
}

// A node that is cut off marks its answers at once, and after a lease says that the leases have ended.
func TestStaleAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		c.CreatePool("goes", api.PoolPut{Slots: new(1), OnSilence: api.OnSilenceContinue})
		c.CreatePool("stops", api.PoolPut{Slots: new(1)})
		node := c.WaitLeader()
		expect := func(after time.Duration, goes, stops string) {
			t.Helper()
			c.Advance(after)
			o, err := c.Client(node).Overview(t.Context())
			chain, other := c.Client(node).Chain(t.Context(), "stops-0", client.At(api.Stale))
			if err != nil || other != nil {
				t.Fatal(err, other)
			}
			pools := o.Status.Pools.List
			said := strings.Contains(fmt.Sprint(o.Status.Findings), "knows of has ended")
			if pools[0].Stale != goes || pools[1].Stale != stops || chain.Stale != stops ||
				said != (stops == api.StaleExpired) {
				t.Errorf("want %q and %q: %+v, %q, %v", goes, stops, pools, chain.Stale, o.Status.Findings)
			}
		}
		expect(time.Second, "", "")
		c.Partition([]int{node}, others(c, node))
		expect(3*time.Second, api.StaleUnconfirmed, api.StaleUnconfirmed)
		expect(c.View(node).LeaseTTL(), api.StaleContinuing, api.StaleExpired)
		c.Heal()
		expect(15*time.Second, "", "")
	})
}
