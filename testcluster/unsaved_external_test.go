package testcluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// habits are the ways in which external runners differ.
type habits struct {
	inPlace        bool          // a new copy overwrites the old one
	tidies         bool          // it deletes older copies by itself once the new one is ready
	dropsOld       bool          // it deletes older copies at the end of a pull, and reports them as dropped
	reportsSingly  bool          // it sends a report for each item
	reportsOnce    bool          // it skips a pull that it has reported
	skipsUnchanged bool          // it skips an answer with the revision of the last one
	oneTask        bool          // it skips the discards while the chain has a pull
	ignoresDiscard bool          // it never answers a discard
	dropsAnyEpoch  bool          // a discard deletes all copies of the chain
	oneInventory   bool          // it ignores inventory_wanted
	namesAllCopies bool          // each report also names the chain's other copies
	skipsOnePoll   bool          // it is still busy with the chain when it first sees a discard
	hangsBesideOld bool          // it never finishes a pull beside an old copy
	discardTime    time.Duration // how long a discard waits in its queue
	deleteTime     time.Duration // how long a discard takes, without a poll
	restTime       time.Duration // how long it does not poll after a report
	listTime       time.Duration // how long an inventory of a disk with copies takes, without a poll
	diesAtDiscard  bool          // it ends for good when it first sees a discard
	diesAfterDrop  bool          // it ends for good once it has answered a discard and an inventory
}

// habitualRunner is an external runner for one chain, which waits for changes with long polls.
type habitualRunner struct {
	habits
	t          *testing.T
	copies     sync.Map // the set of epochs on disk
	reported   uint64   // the epoch of the last pull
	discarding uint64   // the epoch of the last discard
	discardAt  time.Time
}

func (r *habitualRunner) epochs() (all []uint64) {
	for epoch := range r.copies.Range {
		all = append(all, epoch.(uint64))
	}
	return all
}

func (r *habitualRunner) run(ctx context.Context, node *client.Client, id string) {
	var revision, incarnation uint64
	for sleep.For(ctx, 100*time.Millisecond) == nil {
		a, err := node.Assignments(ctx, id, client.After(revision, 20*time.Second))
		if err != nil || (r.skipsUnchanged && a.Revision == revision) {
			continue
		}
		out := api.Reports{Lineage: a.Lineage, Incarnation: a.Incarnation, Revision: a.Revision, Reports: []api.Report{}}
		if a.Incarnation != incarnation || (a.Wanted && !r.oneInventory) {
			inventory := out
			inventory.Inventory = true
			for _, epoch := range r.epochs() {
				inventory.Reports = append(inventory.Reports, api.Report{Chain: "a", Epoch: epoch, Phase: "ready"})
			}
			if len(inventory.Reports) > 0 && sleep.For(ctx, r.listTime) != nil {
				return
			}
			if _, err := node.Report(ctx, id, inventory); err != nil {
				continue
			}
		} else if r.diesAt(a) {
			return
		}
		revision, incarnation = a.Revision, a.Incarnation
		if out.Reports = r.work(a); len(out.Reports) > 0 {
			if len(a.Discard) > 0 && sleep.For(ctx, r.deleteTime) != nil {
				return
			}
			r.report(ctx, node, id, out)
			_ = sleep.For(ctx, r.restTime) // the loop notices the end of ctx
		}
	}
}

func (r *habitualRunner) report(ctx context.Context, node *client.Client, id string, out api.Reports) {
	items := r.withOtherCopies(out.Reports)
	size := len(items)
	if r.reportsSingly {
		size = 1
	}
	for out.Reports = range slices.Chunk(items, size) {
		_, _ = node.Report(ctx, id, out) // after an error, the assignments stay the same
	}
}

func (r *habitualRunner) diesAt(a *api.Assignments) bool {
	if len(a.Discard) > 0 {
		return r.diesAtDiscard
	}
	return r.diesAfterDrop && r.discarding != 0
}

func (r *habitualRunner) withOtherCopies(reports []api.Report) []api.Report {
	for _, epoch := range r.epochs() {
		if x := (api.Report{Chain: "a", Epoch: epoch, Phase: "ready"}); r.namesAllCopies && !slices.Contains(reports, x) {
			reports = append(reports, x)
		}
	}
	return reports
}

func (r *habitualRunner) work(a *api.Assignments) (reports []api.Report) {
	drop := func(epoch uint64) {
		r.copies.Delete(epoch)
		if r.dropsAnyEpoch {
			r.copies.Clear()
		}
		reports = append(reports, api.Report{Chain: "a", Epoch: epoch, Phase: "dropped"})
	}
	for _, task := range a.Assignments {
		switch {
		case task.Phase == "dropping":
			drop(task.Epoch)
		case task.Phase == "ready" && r.tidies:
			r.copies.Clear()
			r.copies.Store(task.Epoch, true)
		case task.Phase == "pulling" && r.hangsBesideOld && len(r.epochs()) > 0:
		case task.Phase == "pulling" && (!r.reportsOnce || task.Epoch != r.reported):
			r.pull(task)
			reports = append(reports, api.Report{Chain: "a", Epoch: task.Epoch, Phase: "ready"})
			for _, epoch := range r.epochs() {
				if r.dropsOld && epoch != task.Epoch {
					drop(epoch)
				}
			}
		}
	}
	if r.ignoresDiscard || (r.oneTask && len(reports) > 0) {
		return reports
	}
	for _, old := range a.Discard {
		isNew := old.Epoch != r.discarding
		if isNew {
			r.discarding = old.Epoch
			r.discardAt = time.Now().Add(r.discardTime)
		}
		if !time.Now().Before(r.discardAt) && (!isNew || !r.skipsOnePoll) {
			drop(old.Epoch)
		}
	}
	return reports
}

func (r *habitualRunner) pull(task api.Assignment) {
	if task.Adopt && len(r.epochs()) != 1 {
		r.t.Errorf("the runner must adopt one of the copies %v, and cannot tell which", r.epochs())
	}
	if _, has := r.copies.Load(task.Epoch); has && len(task.Sources) > 0 {
		r.t.Errorf("the runner is told to copy epoch %d again, which could overwrite new writes", task.Epoch)
	}
	if r.inPlace || task.Adopt {
		r.copies.Clear()
	}
	r.copies.Store(task.Epoch, true)
	r.reported = task.Epoch
}

// withHabits starts a cluster whose nodes run such runners, and an owner that never saves. The test fails if an owner
// finds an old copy beside its own.
func withHabits(t *testing.T, nodes int, h habits) *testcluster.Cluster {
	runners := make([]*habitualRunner, nodes+1)
	for i := range runners {
		runners[i] = &habitualRunner{t: t, habits: h}
	}
	c := testcluster.Start(t, testcluster.Options{Nodes: nodes, Config: func(i int, cfg *agent.Config) {
		cfg.ExternalRunner = true
		cfg.Own = func(ctx context.Context, o holder.Ownership) error {
			if epochs := runners[i].epochs(); len(epochs) != 1 {
				t.Errorf("the owner on node %d finds copies of the epochs %v", i, epochs)
			}
			obey(ctx, o)
			return context.Canceled
		}
	}})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, i := range c.Nodes() {
		node, id := c.Client(i), string(c.ID(i))
		running.Go(func() { runners[i].run(t.Context(), node, id) })
	}
	if _, err := c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(1), Owned: new(true)}); err != nil {
		t.Fatal(err)
	}
	return c
}

// drainOwner drains the node that owns the chain until another one does, and returns the drained node.
func drainOwner(t *testing.T, c *testcluster.Cluster, limit time.Duration) int {
	t.Helper()
	node := c.WaitOwner("a")
	if _, err := c.Client().Drain(t.Context(), string(c.ID(node)), 0, "test"); err != nil {
		t.Fatal(err)
	}
	c.WaitFor("the move of the chain", limit, func() bool { return c.Owner("a") != 0 && c.Owner("a") != node })
	if _, err := c.Client().Uncordon(t.Context(), string(c.ID(node)), "test"); err != nil {
		t.Fatal(err)
	}
	return node
}

// S38: a drain that replaces an unsaved copy ends soon with the external runners that could do it in 0.5.0. The owner
// never finds the old copy beside the new one, however long the runner needs to delete it.
func TestExternalRunnerReplacesUnsavedCopy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		habits
		delay time.Duration // how much longer a drain may take than with any other runner
	}{
		"exact":              {},
		"reports once":       {habits: habits{reportsOnce: true, skipsUnchanged: true}},
		"names all copies":   {habits: habits{namesAllCopies: true, oneInventory: true}},
		"one task at a time": {habits: habits{oneTask: true}},
		"in place":           {habits: habits{inPlace: true, ignoresDiscard: true, reportsOnce: true, skipsUnchanged: true}},
		"in place, by chain": {habits: habits{inPlace: true, dropsAnyEpoch: true}},
		"drops the old copy": {habits: habits{dropsOld: true, listTime: time.Hour}},
		"drops it later":     {habits: habits{dropsOld: true, reportsSingly: true}},
		"busy":               {habits{skipsOnePoll: true}, 2 * time.Second},
		"slow":               {habits{discardTime: time.Minute}, 62 * time.Second},
		"tidies":             {habits{tidies: true, ignoresDiscard: true}, 7 * time.Second},
		"no inventories":     {habits{inPlace: true, ignoresDiscard: true, oneInventory: true}, 7 * time.Second},

		"busy, needs news":   {habits{skipsOnePoll: true, skipsUnchanged: true}, 7 * time.Second},
		"tidies, needs news": {habits{tidies: true, ignoresDiscard: true, skipsUnchanged: true}, 7 * time.Second},
		"no inventories, needs news": {
			habits{inPlace: true, ignoresDiscard: true, oneInventory: true, skipsUnchanged: true}, 7 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := withHabits(t, 2, c.habits)
				for range 4 { // each drain leaves an unsaved copy, which the next one replaces
					drainOwner(t, cluster, 2*time.Second+c.delay)
				}
			})
		})
	}
}

// S38: the only source dies while a new copy waits for a discard, and the move times out. The status shows the move
// as stuck, and why. The chain runs again as soon as the old copy is gone, during the back-off or after it.
func TestSourceDiesBeforeDiscard(t *testing.T) {
	t.Parallel()
	const deadline = 2 * time.Minute
	for _, late := range []time.Duration{10 * time.Second, 2 * time.Minute} {
		t.Run(late.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := withHabits(t, 3, habits{discardTime: deadline + late})
				if _, err := c.Client().PatchConfig(t.Context(), map[string]any{"move_deadline": "2m"}); err != nil {
					t.Fatal(err)
				}
				target := drainOwner(t, c, time.Minute)
				source := c.Owner("a")
				c.WaitFor("the move", time.Minute, func() bool { // refused until the first move has ended
					_, err := c.Client().Move(t.Context(), "a", string(c.ID(source)), string(c.ID(target)), "test")
					return err == nil
				})
				discarded := time.Now().Add(deadline + late)
				time.Sleep(10 * time.Second) // simulated time, in which the new copy becomes complete
				c.Kill(source)
				time.Sleep(80 * time.Second) // a move counts as stuck after a minute
				status, err := c.Client().Status(t.Context())
				if err != nil || len(status.StuckMoves) != 1 {
					t.Fatalf("want one stuck move: %+v, %v", status, err)
				}
				cause := string(c.ID(target)) + " to delete its old copy"
				if !strings.Contains(fmt.Sprint(status.Findings), cause) {
					t.Errorf("no finding says %q: %+v", cause, status.Findings)
				}
				c.WaitFor("an owner", time.Until(discarded)+25*time.Second, func() bool { return c.Owner("a") == target })
			})
		})
	}
}

// S38: a pull that hangs beside an unsaved copy does not wait for a discard, and the status does not say so.
func TestStuckPullBesideUnsavedCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := withHabits(t, 2, habits{hangsBesideOld: true})
		target := drainOwner(t, c, time.Minute)
		c.WaitFor("the move", time.Minute, func() bool { // refused until the first move has ended
			_, err := c.Client().Move(t.Context(), "a", string(c.ID(3-target)), string(c.ID(target)), "test")
			return err == nil
		})
		time.Sleep(80 * time.Second) // simulated time; a move counts as stuck after a minute
		wantFinding(t, c, "a to "+string(c.ID(target))+" has been pulling")
	})
}

func wantFinding(t *testing.T, c *testcluster.Cluster, text string) {
	t.Helper()
	status, err := c.Client().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(fmt.Sprint(status.Findings), text) {
		t.Errorf("no finding says %q: %+v", text, status.Findings)
	}
}
