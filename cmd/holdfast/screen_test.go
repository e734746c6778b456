package main

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/top"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// before calls change once, just before the next request for a path.
func (c *console) before(path string, change func()) {
	done := false
	c.request = func(r *http.Request) error {
		if r.URL.Path == path && !done {
			done = true
			change()
		}
		return nil
	}
}

// startWeb starts three nodes that all have the chain web. The commands ask a node that does not lead.
func startWeb(t *testing.T) *console {
	c := startConsole(t, testcluster.Options{Nodes: 3})
	c.do("chain create web --desired 3")
	c.Settle()
	if c.WaitLeader() == 1 {
		c.do("raft transfer")
		c.until("another node leads", func() bool { return c.WaitLeader() != 1 })
		c.Settle()
	}
	return c
}

// killLeader returns when the first node knows that the leader is suspect.
func (c *console) killLeader() {
	leader := c.WaitLeader()
	c.Kill(leader)
	c.until("the leader is suspect", func() bool { return c.state().Node(c.ID(leader)).State != placement.NodeAlive })
}

// If the leader dies between the reads of a screen, the screen must not call it both live and suspect.
func TestChainScreenOfOneRevision(t *testing.T) {
	for _, line := range []string{"chain show web", "chain show web --consistency stale", "chain update web --gap 0.3"} {
		t.Run(line, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startWeb(t)
				dead := string(c.ID(c.WaitLeader()))
				c.before("/v1/nodes/n1", c.killLeader)
				r := c.do(line, "2 of 3 copies live", "suspect "+dead, dead+" unreachable")
				c.check(strings.Count(r.out, "wanted") == 1 && r.err == "", "%s%s", r.out, r.err)
			})
		})
	}
}

// If a worker joins between the reads of pool show, the pool must count the workers that the screen lists.
func TestPoolScreenOfOneRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.do("pool create rooms")
		c.before("/v1/pools/rooms/workers", func() {
			c.StartWorker(worker.Config{Pool: "rooms", Own: ownUntilAsked, Servers: []string{c.URL(1)}})
			c.Settle()
		})
		var shown poolWithWorkers
		c.decode("pool show rooms", &shown)
		c.check(len(shown.WorkerList) == 1 && shown.Workers == 1, "%+v of %+v", shown.WorkerList, shown.Pool)
	})
}

// On a cluster that changes before every read, chain show must end. It warns only if its own lines keep changing.
func TestScreenOfBusyCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWeb(t)
		changes, changed := 0, "other"
		other := c.Client()
		c.request = func(*http.Request) error {
			changes++
			spec := api.Spec{Desired: new(3), Labels: map[string]string{"change": strconv.Itoa(changes)}}
			_, err := other.PutChain(t.Context(), changed, spec)
			return err
		}
		r := c.do("chain show web", "3 of 3 copies live")
		c.check(r.err == "", "changes of another chain cause a warning: %s", r.err)

		changed = "web"
		r = c.do("chain show web", "3 of 3 copies live", "some lines are newer than others")
		c.check(strings.Count(r.out, "wanted") == 1, "several screens: %s", r.out)
	})
}

// If the cluster stops answering before a mixed screen can be read again, that screen must still be printed.
func TestScreenSurvivesFailedReread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.do("pool create rooms")
		listed := false
		c.request = func(r *http.Request) (err error) {
			switch {
			case listed && r.URL.Path == "/v1/pools/rooms":
				err = errors.New("the network is down")
			case r.URL.Path == "/v1/pools/rooms/workers":
				listed = true
				_, err = c.Client().PutChain(t.Context(), "other", api.Spec{})
			}
			return err
		}
		c.do("pool show rooms", "rooms", "some lines are newer than others")
	})
}

// If the leader dies between the reads of top, the nodes and the chains of the picture must agree about it.
func TestTopOfOneRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWeb(t)
		transport := &http.Transport{DisableKeepAlives: true}
		c.connect(transport)
		feed := top.NewFeed([]string{c.Node(1).HTTPAddr()}, func(addr string) (*client.Client, error) {
			return client.New([]string{addr}, client.WithHTTPClient(&http.Client{Transport: transport}))
		})
		c.before("/v1/chains", c.killLeader)
		s, err := feed.Load(t.Context(), top.Ask{})
		c.check(err == nil, "%v", err)
		alive, copies := s.Overview.Status.Nodes.Alive, live(&s.Chains[0])
		c.check(alive == 2 && copies == 2, "%d nodes are alive, and %d copies are live", alive, copies)

		// The wait for a new overview must not count as load, which would slow the next picture down.
		c.before("/v1/audit", func() { c.Client().PutChain(t.Context(), "other", api.Spec{}) })
		c.Client().PutChain(t.Context(), "more", api.Spec{})
		c.Advance(time.Second)
		states := make(chan loaded)
		go load(t.Context(), feed, nil, states)
		first := <-states
		began := time.Now()
		<-states
		c.check(first.state.Paused > 0 && time.Since(began) < topEveryMax, "the next picture took %v", time.Since(began))
	})
}
