package testcluster_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

const saveBytes = 1 << 20

// saveUntil stores new versions of the content of chain c0 through a node, one after the
// other, until ok returns true. It fails the test if many saves do not get there.
func saveUntil(t *testing.T, c *testcluster.Cluster, through int, what string, ok func() bool) {
	t.Helper()
	const savesMax = 500
	data, _ := content(1, saveBytes)
	for n := range savesMax {
		binary.BigEndian.PutUint64(data, uint64(n)) //nolint:gosec // a count
		if _, err := c.Client(through).PutContent(t.Context(), "c0", bytes.NewReader(data), int64(len(data)), client.Within(time.Minute)); err != nil {
			t.Fatalf("save %d: %v", n, err)
		}
		for range 10 {
			if ok() {
				c.Settle()
				wantContent(t, c, "c0", data, hashOf(data))
				return
			}
			c.Advance(5 * time.Millisecond)
		}
	}
	t.Fatalf("not after %d saves: %s", savesMax, what)
}

// slowLinks makes each pull from or to a node take longer than a save without it.
func slowLinks(c *testcluster.Cluster, nodes ...int) {
	for _, i := range nodes {
		for _, j := range c.Nodes() {
			if i != j {
				c.Delay(i, j, 60*time.Millisecond)
			}
		}
	}
}

// longHeartbeat keeps the leader in place when links become slow. With the leader behind such a link,
// a save would take longer than a pull, and the tests would not provoke what they are about.
func longHeartbeat(_ int, cfg *agent.Config) { cfg.Profile = cluster.ProfileWAN }

// holdersOf returns the nodes that hold chain c0, and those that do not.
func holdersOf(c *testcluster.Cluster) (holders, others []int) {
	chain := c.View(c.WaitLeader()).Chain("c0")
	for _, i := range c.Nodes() {
		if chain.Holder(c.ID(i)) != nil {
			holders = append(holders, i)
		} else {
			others = append(others, i)
		}
	}
	return holders, others
}

// A drain must end, and the new copy must become live, although the content is saved again
// before a pull can end.
func TestDrainWhileContentIsSaved(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Config: longHeartbeat, Nodes: 4})
		create(t, c, 1)
		c.Settle()
		holders, others := holdersOf(c)
		slowLinks(c, others...)
		drained, target := c.ID(holders[2]), c.ID(others[0])
		if _, err := c.Client().Drain(t.Context(), string(drained), time.Hour, "test"); err != nil {
			t.Fatal(err)
		}
		saveUntil(t, c, holders[0], "the node is drained, and the new copy is live", func() bool {
			v := c.View(holders[0])
			chain := v.Chain("c0")
			h := chain.Holder(target)
			return v.Node(drained).Eligibility == placement.Drained && h != nil && v.Live(chain, h)
		})
	})
}

// Maintenance must be allowed at some time, although each save makes all copies but one
// outdated, and comes before they have pulled the last one.
//
//race:sample
func TestMaintenanceWhileContentIsSaved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Config: longHeartbeat, Nodes: 3, Replicated: func(cfg *placement.Config) { cfg.WriteCopies = 1 }})
		create(t, c, 1)
		c.Settle()
		leader := c.WaitLeader()
		slowLinks(c, c.Nodes()...)
		voters := []placement.NodeID{c.ID(1), c.ID(2), c.ID(3)}
		saveUntil(t, c, leader, "the node that takes the saves may stop", func() bool {
			v := c.View(leader)
			check := v.CanStop(c.ID(leader), voters)
			return v.Chain("c0").Content != nil && check.OK()
		})
	})
}

// A save must neither fail nor hang if the node with an outdated copy stops working while it
// takes part.
func TestSaveWithoutOutdatedCopy(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Config: longHeartbeat, Nodes: 3})
		create(t, c, 1)
		c.Settle()
		old := c.WaitLeader()%3 + 1
		through := old%3 + 1
		slowLinks(c, old)
		data, _ := content(1, saveBytes)
		for outdated := time.Duration(0); outdated < 10*time.Second; { // then saves also go to the old copy
			binary.BigEndian.PutUint32(data, binary.BigEndian.Uint32(data)+1)
			if _, err := c.Client(through).PutContent(t.Context(), "c0", bytes.NewReader(data), int64(len(data))); err != nil {
				t.Fatal(err)
			}
			c.Advance(50 * time.Millisecond)
			v := c.View(through)
			outdated = 0
			for _, m := range v.Chain("c0").Moves {
				outdated = v.Now.Sub(m.Opened)
			}
		}
		data, _ = content(2, 4<<20) // the first half is more than is sent before all nodes have accepted
		began := time.Now()
		half := len(data) / 2
		body := io.MultiReader(bytes.NewReader(data[:half]), pausing{c, old}, bytes.NewReader(data[half:]))
		put, err := c.Client(through).PutContent(t.Context(), "c0", body, int64(len(data)))
		if took := time.Since(began); err != nil || len(put.Holders) != 2 || took > 3*time.Second {
			t.Errorf("the save ended after %v: %+v, %v; want it on two disks", took, put, err)
		}
		c.Resume(old)
		c.Settle()
		wantContent(t, c, "c0", data, hashOf(data))
	})
}

// pausing is an empty reader that pauses a node.
type pausing struct {
	*testcluster.Cluster
	node int
}

// Read implements io.Reader.
func (p pausing) Read([]byte) (int, error) {
	p.Pause(p.node)
	return 0, io.EOF
}
