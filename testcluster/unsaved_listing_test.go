package testcluster_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// S18: a replacement asks for inventories, and a runner may not poll while it lists its disk. That does not make its
// node sick, which would cost all chains there their owners. A runner that dies at another time is
// noticed as usual.
func TestSlowListingOfReplacement(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		habits
		sickWithin time.Duration // 0 if the node must stay healthy
	}{
		"slow":                {habits: habits{listTime: 2 * time.Minute}},
		"slow, late discard":  {habits: habits{listTime: time.Minute, discardTime: 10 * time.Second}},
		"slow, early drop":    {habits: habits{listTime: time.Minute, dropsOld: true, reportsSingly: true}},
		"dies at the discard": {habits{diesAtDiscard: true}, silentRunnerLimit},
		"dies afterwards":     {habits{diesAfterDrop: true}, silentRunnerLimit},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := withHabits(t, 2, c.habits)
				target := drainOwner(t, cluster, time.Minute)
				if _, err := cluster.Client().Drain(t.Context(), string(cluster.ID(3-target)), 0, "test"); err != nil {
					t.Fatal(err)
				}
				if c.sickWithin > 0 {
					cluster.WaitFor("a sick node", c.sickWithin, func() bool { return isSick(cluster, target) })
					return
				}
				cluster.WaitFor("the move", 10*time.Minute, func() bool {
					return isSick(cluster, target) || cluster.Owner("a") == target
				})
				if isSick(cluster, target) {
					t.Error("the node is sick, although its runner only does what it was asked to")
				}
			})
		})
	}
}

// S18: a replacement that is called off leaves a complete copy behind, and asks for an inventory to decide about it.
// That listing does not make the node sick either, and nor does someone else who reads the assignments meanwhile.
// Afterwards, the usual limit holds again.
func TestSlowListingAfterCancelledReplacement(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cancelAfter time.Duration
		isRead      bool
		isDisowned  bool
		dropsEarly  bool
		deleteTime  time.Duration
		restTime    time.Duration
	}{
		"before the next poll":  {cancelAfter: 28 * time.Second, restTime: 20 * time.Second},
		"after an early drop":   {cancelAfter: 28 * time.Second, restTime: 20 * time.Second, dropsEarly: true},
		"in the first listing":  {cancelAfter: 10 * time.Second},
		"before the discard":    {cancelAfter: 62 * time.Second},
		"during the discard":    {cancelAfter: 70 * time.Second, deleteTime: 20 * time.Second},
		"in the second listing": {cancelAfter: 70 * time.Second},
		"no longer owned":       {cancelAfter: 62 * time.Second, isDisowned: true},
		"with another reader":   {cancelAfter: 10 * time.Second, isRead: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := withHabits(t, 2, habits{
					listTime: time.Minute, discardTime: 4 * time.Second, deleteTime: c.deleteTime, restTime: c.restTime,
					dropsOld: c.dropsEarly, reportsSingly: c.dropsEarly,
				})
				target := drainOwner(t, cluster, time.Minute)
				spec := api.Spec{Desired: new(1), Owned: new(!c.isDisowned)}
				if _, err := cluster.Client().PutChain(t.Context(), "a", spec); err != nil {
					t.Fatal(err)
				}
				from, to := string(cluster.ID(3-target)), string(cluster.ID(target))
				cluster.WaitFor("the move", time.Minute, func() bool { // refused until the first move has ended
					_, err := cluster.Client().Move(t.Context(), "a", from, to, "test")
					return err == nil
				})
				time.Sleep(c.cancelAfter) // simulated time
				if _, err := cluster.Client().CancelMove(t.Context(), "a", "test"); err != nil {
					t.Fatal(err)
				}
				if c.isRead {
					time.Sleep(time.Second) // simulated time, in which the node hears of the cancel
					if _, err := cluster.Client(target).Assignments(t.Context(), to); err != nil {
						t.Fatal(err)
					}
				}
				cluster.WaitFor("the discard of the new copy", 5*time.Minute, func() bool {
					tasks := cluster.View(3 - target).Tasks(cluster.ID(target))
					return isSick(cluster, target) || (!tasks.WantInventory && len(tasks.Discard) == 0)
				})
				if isSick(cluster, target) {
					t.Fatal("the node is sick, although its runner only does what it was asked to")
				}
				if cluster.View(target).OrphanCount() > 0 { // the old copy is left, so the next listing is slow too
					takeSnapshot(t, cluster)()
					cluster.WaitFor("a sick node", c.restTime+silentRunnerLimit, func() bool { return isSick(cluster, target) })
				}
			})
		})
	}
}

// S18: a runner that never ends its listing for a replacement is noticed late. Until then, the status says what the
// move waits for. Afterwards, it says how long the runner has been silent.
func TestHangingListingOfReplacement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := withHabits(t, 2, habits{listTime: time.Hour})
		target := drainOwner(t, c, time.Minute)
		if _, err := c.Client().Drain(t.Context(), string(c.ID(3-target)), 0, "test"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(80 * time.Second) // simulated time; a move counts as stuck after a minute
		wantFinding(t, c, "for an inventory from the runner of "+string(c.ID(target)))
		c.WaitFor("a sick node", 4*time.Minute, func() bool { return isSick(c, target) })
		wantFinding(t, c, "has not asked for assignments for 5m")
	})
}

// S18: only a replacement earns that time. A runner that hangs in its listing after a restart is noticed as usual.
func TestHangingListingAfterRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := withHabits(t, 3, habits{listTime: time.Hour})
		node := c.WaitOwner("a")
		c.Kill(node)
		c.Restart(node)
		c.WaitFor("a sick node", silentRunnerLimit, func() bool { return isSick(c, node) })
	})
}

// S18: nor does a restore, although it leaves each copy undecided that is newer than the snapshot. It makes no
// difference whether that copy has replaced an unsaved one in the meantime.
func TestHangingListingAfterRestore(t *testing.T) {
	t.Parallel()
	for name, hasUnsaved := range map[string]bool{"new copy": false, "finished replacement": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := withHabits(t, 2, habits{listTime: time.Hour, namesAllCopies: true})
				node := 3 - c.WaitOwner("a")
				if hasUnsaved {
					node = drainOwner(t, c, time.Minute)
				}
				restore := takeSnapshot(t, c)
				if _, err := c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(2), Owned: new(true)}); err != nil {
					t.Fatal(err)
				}
				c.Settle()
				restore()
				c.WaitFor("a sick node", silentRunnerLimit, func() bool { return isSick(c, node) })
			})
		})
	}
}

// takeSnapshot returns a function that restores the present state.
func takeSnapshot(t *testing.T, c *testcluster.Cluster) (restore func()) {
	snapshot, err := c.Client().Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(snapshot)
	if err = errors.Join(err, snapshot.Close()); err != nil {
		t.Fatal(err)
	}
	return func() {
		file := bytes.NewReader(data)
		_, err := c.Client().Restore(t.Context(), snapshot.Cluster, file, file.Size(), client.Because("test"))
		if err != nil {
			t.Fatal(err)
		}
	}
}

// silentRunnerLimit covers the 30 s that a runner may be silent, sick_after, and a few probes.
const silentRunnerLimit = 45 * time.Second

// isSick reports whether the next node's state shows this one as sick.
func isSick(c *testcluster.Cluster, node int) bool {
	return c.View(node%len(c.Nodes())+1).Node(c.ID(node)).State == placement.NodeSick
}
