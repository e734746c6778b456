package testcluster_test

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// usersTest is a test that may fail without failing the real one. It keeps what it would print.
type usersTest struct {
	*testing.T
	failed atomic.Bool
	mu     sync.Mutex
	output strings.Builder
}

func (u *usersTest) Failed() bool { return u.failed.Load() }

func (u *usersTest) Logf(format string, args ...any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	fmt.Fprintf(&u.output, format+"\n", args...)
}

func (u *usersTest) Errorf(format string, args ...any) {
	u.failed.Store(true)
	u.Logf(format, args...)
}

func (u *usersTest) Fatalf(format string, args ...any) {
	u.Errorf(format, args...)
	runtime.Goexit()
}

type scenario func(t *testing.T, c *testcluster.Cluster)

// asUser runs a test with a cluster, and returns what it prints and whether it fails.
func asUser(t *testing.T, opts testcluster.Options, test scenario) (output string, failed bool) {
	t.Helper()
	u := new(usersTest)
	synctest.Test(t, func(t *testing.T) {
		u.T = t
		ended := make(chan struct{})
		go func() { // Fatalf ends this goroutine
			defer close(ended)
			test(t, testcluster.Start(u, opts))
		}()
		<-ended
	})
	return u.output.String(), u.Failed()
}

// putOwned creates the owned chain a.
func putOwned(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	if _, err := c.Client().PutChain(t.Context(), "a", api.Spec{Owned: new(true)}); err != nil {
		t.Error(err)
	}
}

// A failed test must print each of its faults in order, and the state once, on a few screens.
func TestFailureListsFaults(t *testing.T) {
	t.Setenv("HOLDFAST_TEST_LOG", "")
	out, failed := asUser(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		create(t, c, 40)
		c.CreatePool("jobs", api.PoolPut{Slots: new(1)})
		w := c.StartWorker(worker.Config{Pool: "jobs", Own: obey})
		c.Settle()
		w.Partition(1)
		w.CutRequests()
		w.CutAnswers()
		w.Heal()
		w.Pause()
		w.Resume()
		w.Stop()
		c.StartWorker(worker.Config{Pool: "jobs", Own: obey}).Kill()
		c.Partition([]int{1})
		c.Advance(20 * time.Second)
		c.CutOneWay(2, 3)
		c.Heal()
		c.Pause(1)
		c.Resume(1)
		c.StallDisk(1)
		c.MendDisk(1)
		c.SlowDisk(1, time.Millisecond)
		c.ResizeVolume(1, 1<<41)
		c.FlawLink(1, 0.01, 0)
		c.Delay(1, 2, time.Millisecond)
		c.Loss(1, 2, 0.01)
		c.Throttle(1, 1e9)
		c.Skew(1, time.Hour)
		c.Stop(2)
		c.Restart(2)
		c.Kill(3)
		c.RestartAt(3, 3)
		c.Wipe(c.Add())
		c.WaitFor("what never happens", 10*time.Second, func() bool { return false })
	})
	var faults []string
	for _, match := range regexp.MustCompile(`(?m)^ +\d+\.\d{3}s  ([A-Z]\w+)`).FindAllStringSubmatch(out, -1) {
		faults = append(faults, match[1])
	}
	const want = "StartWorker Partition CutRequests CutAnswers Heal Pause Resume Stop StartWorker Kill " +
		"Partition CutOneWay Heal Pause Resume StallDisk MendDisk SlowDisk ResizeVolume FlawLink Delay Loss " +
		"Throttle Skew Stop Restart Kill RestartAt Add Wipe"
	if !failed || strings.Join(faults, " ") != want || strings.Count(out, "the state after") != 1 ||
		strings.Contains(out, "logger=raft") || strings.Contains(out, "logger=gossip") ||
		strings.Count(out, "\n") > 100 {
		t.Errorf("the test has printed:\n%s", out)
	}
}

// A scorer that hangs or panics must keep neither Settle nor the report of a failure from working.
func TestFailureWithBrokenScorer(t *testing.T) {
	t.Parallel()
	for _, panics := range []bool{false, true} {
		var broken atomic.Pointer[context.Context]
		s := &scheduler.Custom{Score: func(*placement.Chain, *placement.Node) (float64, bool) {
			if test := broken.Load(); test != nil {
				if panics {
					panic("a bug in the scorer")
				}
				<-(*test).Done()
			}
			return 0.9, true
		}}
		opts := testcluster.Options{Nodes: 4, Config: func(_ int, cfg *agent.Config) { cfg.Scorer, cfg.Own = s, obey }}
		out, _ := asUser(t, opts, func(t *testing.T, c *testcluster.Cluster) {
			putOwned(t, c)
			c.Settle()
			broken.Store(new(t.Context()))
			c.Advance(5 * time.Second)
			c.Kill(c.WaitLeader())
			c.Settle()
			c.WaitFor("what never happens", time.Second, func() bool { return false })
		})
		before, report, _ := strings.Cut(out, "timeout after 1s: what never happens")
		if (before != "") != panics || !strings.Contains(report, "chain a is healthy") {
			t.Errorf("panics: %t; the test has printed:\n%s", panics, out)
		}
	}
}

// The lines of raft must be printed on request, by option or by variable.
func TestFullLogs(t *testing.T) {
	for variable, option := range map[string]bool{"": true, "info": false} {
		t.Setenv("HOLDFAST_TEST_LOG", variable)
		out, _ := asUser(t, testcluster.Options{Nodes: 1, FullLogs: option}, func(_ *testing.T, c *testcluster.Cluster) {
			c.Kill(7)
		})
		if !strings.Contains(out, "logger=raft") {
			t.Errorf("with %q and %t, the test has printed:\n%s", variable, option, out)
		}
	}
}

// A call of Own that outlives the start of its successor must be reported, and fail the test only on request.
func TestLingeringOwner(t *testing.T) {
	t.Parallel()
	for _, one := range []struct {
		lingers                  time.Duration
		strict, reported, failed bool
	}{
		{lingers: 0, strict: true},
		{lingers: 20 * time.Second, reported: true},
		{lingers: 20 * time.Second, strict: true, reported: true, failed: true},
	} {
		own := func(ctx context.Context, o holder.Ownership) error {
			defer time.Sleep(one.lingers)
			return obey(ctx, o)
		}
		opts := testcluster.Options{StrictOwners: one.strict, Config: func(_ int, cfg *agent.Config) { cfg.Own = own }}
		out, failed := asUser(t, opts, func(t *testing.T, c *testcluster.Cluster) {
			putOwned(t, c)
			c.Settle()
			owner := c.WaitOwner("a")
			c.Partition([]int{owner})
			c.WaitOwner("a", owner)
		})
		if failed != one.failed || strings.Contains(out, "lingering-owner: Own for chain a ") != one.reported {
			t.Errorf("%+v: failed: %t\n%s", one, failed, out)
		}
	}
}

// With CopyTime, a new copy must take that long, with the built-in store and with the test's runner.
func TestCopyTime(t *testing.T) {
	t.Parallel()
	const takes = 3 * time.Minute
	for _, own := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			configure := func(_ int, cfg *agent.Config) {
				if own {
					cfg.Runner = &slowRunner{copies: map[placement.ChainID]holder.Copy{}}
				}
			}
			c := testcluster.Start(t, testcluster.Options{Nodes: 1, CopyTime: takes, Config: configure})
			if _, err := c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(1)}); err != nil {
				t.Fatal(err)
			}
			ready := func() bool { return c.View(1).Chain("a").EverReady }
			c.Advance(takes - time.Second)
			if ready() {
				t.Fatal("the copy is ready too early")
			}
			c.WaitFor("the copy", 3*time.Second, ready)
			if own {
				return
			}
			began := time.Now()
			if _, err := c.Client().PutContent(t.Context(), "a", bytes.NewReader([]byte("x")), 1); err != nil {
				t.Fatal(err)
			}
			c.Settle()
			if took := time.Since(began); took > time.Minute {
				t.Errorf("an upload has taken %v", took)
			}
		})
	}
}

// RandomFaults must work with the test's own scorer and service, cause its own faults, and end each of them.
func TestRandomFaultsOfUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScores()
		c := testcluster.Start(t, testcluster.Options{
			Seed: 2, CopyTime: time.Second, StrictOwners: true,
			Config: func(_ int, cfg *agent.Config) { cfg.Scorer, cfg.Own = s, obey },
		})
		putOwned(t, c)
		begun, ended := 0, 0
		unfit := func(i int) func() {
			begun++
			s.set(c.ID(i), 0.1)
			return func() {
				ended++
				s.set(c.ID(i), 0.9)
			}
		}
		c.RandomFaults(testcluster.Faults{
			Steps: 8, Kinds: []string{"kill", "unfit"}, Custom: map[string]func(int) func(){"unfit": unfit},
		})
		if begun == 0 || ended != begun || c.Owner("a") == 0 {
			t.Errorf("%d faults have begun, and %d have ended; the owner is %d", begun, ended, c.Owner("a"))
		}
	})
}

// Slow copies must not keep the clients of RandomFaults from writing, nor lose what they have written.
func TestRandomFaultsWithCopyTime(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 4, CopyTime: 20 * time.Second})
		c.RandomFaults(testcluster.Faults{Steps: 3, Kinds: []string{"kill", "wipe"}})
	})
}

// RandomFaults must leave out what a single node cannot survive, and can be called again.
func TestRandomFaultsOfOneNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 1})
		c.RandomFaults(testcluster.Faults{Steps: 1, Kinds: []string{"wipe"}})
		c.RandomFaults(testcluster.Faults{Steps: 12, Kinds: []string{"partition", "outage", "move", "non-voter"}})
		if left := c.View(1).Chains.Len(); left > 0 {
			t.Errorf("%d chains are left", left)
		}
	})
}

// RandomFaults must name what is wrong with its input.
func TestRandomFaultsRefuses(t *testing.T) {
	t.Parallel()
	for want, faults := range map[string]testcluster.Faults{
		"Steps: -1 is negative":     {Steps: -1},
		`unknown kind "crash": use`: {Kinds: []string{"crash"}},
		`Custom: "kill" is`:         {Custom: map[string]func(int) func(){"kill": func(int) func() { return nil }}},
	} {
		out, failed := asUser(t, testcluster.Options{Nodes: 1}, func(_ *testing.T, c *testcluster.Cluster) {
			c.RandomFaults(faults)
		})
		if !failed || !strings.Contains(out, want) {
			t.Errorf("no %q in:\n%s", want, out)
		}
	}
}
