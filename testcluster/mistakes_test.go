package testcluster_test

import (
	"bufio"
	"context"
	"errors"
	"math"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

type brokenRunner struct{ slowRunner }

func (*brokenRunner) Pull(context.Context, holder.Assignment) error { return errors.New("no bucket") }

// forgetfulRunner never lists what it has pulled.
type forgetfulRunner struct{ slowRunner }

func (*forgetfulRunner) Pull(context.Context, holder.Assignment) error { return nil }

// The output of a test with an ordinary mistake must name that mistake. Use -v to read the outputs.
func TestFailureNamesMistake(t *testing.T) {
	t.Parallel()
	type cluster = testcluster.Cluster
	owning := func(own holder.Own) func(int, *agent.Config) {
		return func(_ int, cfg *agent.Config) { cfg.Own = own }
	}
	scoring := func(score float64) func(int, *agent.Config) {
		rate := func(*placement.Chain, *placement.Node) (float64, bool) { return score, true }
		return func(_ int, cfg *agent.Config) { cfg.Scorer = &scheduler.Custom{Score: rate} }
	}
	owned := api.Spec{Owned: new(true)}
	for name, x := range map[string]struct {
		nodes  int
		config func(int, *agent.Config)
		spec   api.Spec
		then   func(c *cluster)
		want   string
		long   bool
	}{
		"not owned":   {then: func(c *cluster) { c.WaitOwner("a") }, want: "set Owned"},
		"wrong chain": {then: func(c *cluster) { c.WaitOwner("b") }, want: "no such chain"},
		"node 0":      {then: func(c *cluster) { c.Kill(c.Owner("a")) }, want: "Owner return 0"},
		"no Own":      {spec: owned, want: "runs a service that can own it"},
		"Own returns": {
			config: owning(func(context.Context, holder.Ownership) error { return nil }),
			spec:   owned, want: "returned unasked",
		},
		"Own ignores Yield": {
			config: owning(func(ctx context.Context, _ holder.Ownership) error { <-ctx.Done(); return nil }),
			then:   func(c *cluster) { c.Client().HandOver(context.Background(), "a", "", "test") },
			nodes:  3, spec: owned, want: "Ownership.Yield",
		},
		"Pull fails":  {config: func(_ int, cfg *agent.Config) { cfg.Runner = new(brokenRunner) }, want: "no bucket"},
		"NaN":         {config: scoring(math.NaN()), want: "NaN"},
		"good score":  {nodes: 2, config: scoring(0.55), spec: api.Spec{Desired: new(1)}, want: "scores 0.55"},
		"many copies": {spec: api.Spec{Desired: new(5)}, want: "1 of 5 copies"},
		"constraint":  {spec: api.Spec{Require: []string{"zone=mars"}}, want: "zone=mars"},
		"no adapter":  {spec: api.Spec{Acks: new(1)}, want: "adapter"},
		"Held is empty": {
			config: func(_ int, cfg *agent.Config) { cfg.Runner = new(forgetfulRunner) },
			want:   "Held lists no copy",
		},
		"no Acks": {
			config: func(_ int, cfg *agent.Config) { cfg.Adapter = memstore.New(func(error) {}).Adapter("n1") },
			want:   "holds only chains with acks",
		},
		"no quorum": {nodes: 3, then: func(c *cluster) { c.Kill(1); c.Kill(2) }, want: "n2 is not running"},
		"no Heal":   {nodes: 3, then: func(c *cluster) { c.Partition([]int{1}) }, want: "not called Heal"},
		"no Resume": {then: func(c *cluster) { c.Pause(1) }, want: "not called Resume"},
		"no Readmit": {
			then:  func(c *cluster) { c.Wipe(2); c.Restart(2); c.Settle() },
			nodes: 2, want: "Readmit", long: true,
		},
		"wrong pool": {
			then: func(c *cluster) {
				c.CreatePool("jobs", api.PoolPut{Slots: new(1)})
				c.StartWorker(worker.Config{Pool: "job", Own: obey})
			},
			want: "no worker",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if x.long {
				sweep.Long(t)
			}
			opts := testcluster.Options{Nodes: max(x.nodes, 1), Config: x.config}
			out, _ := asUser(t, opts, func(t *testing.T, c *cluster) {
				if _, err := c.Client().PutChain(t.Context(), "a", x.spec); err != nil {
					t.Error(err)
				}
				c.Advance(2 * time.Second)
				if x.then != nil {
					x.then(c)
				}
				c.WaitFor("what never happens", 8*time.Second, func() bool { return false })
			})
			t.Log(out)
			if cause, _, _ := strings.Cut(out, "the last decisions"); !strings.Contains(cause, x.want) {
				t.Errorf("the output does not begin with %q", x.want)
			}
		})
	}
}

// A scorer's panic must be logged once with its line, and fail the test only on request.
func TestPanicOfScorerIsSeen(t *testing.T) {
	t.Parallel()
	for _, x := range []struct{ panics, strict bool }{{true, false}, {true, true}, {false, true}} {
		s := &scheduler.Custom{Score: func(*placement.Chain, *placement.Node) (float64, bool) {
			if x.panics {
				panic("my bug")
			}
			return math.NaN(), true
		}}
		config := func(_ int, cfg *agent.Config) { cfg.Scorer = s }
		opts := testcluster.Options{Nodes: 1, StrictScorer: x.strict, Config: config}
		out, failed := asUser(t, opts, func(t *testing.T, c *testcluster.Cluster) {
			putOwned(t, c)
			c.Advance(20 * time.Second)
		})
		t.Log(out)
		if failed != (x.panics && x.strict) || (strings.Count(out, "mistakes_test.go") == 1) != x.panics {
			t.Errorf("%+v: failed: %t", x, failed)
		}
	}
}

// A late change of Config, and a call from another node to 127.0.0.1, must each get one warning. A change in time,
// and a call from the same node, get none.
func TestServiceWarnings(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]int{"n1:80": 1, "127.0.0.1:80": 0} {
		service := func(ctx context.Context, h *testcluster.Host) error {
			listener, err := h.Listen("tcp", "127.0.0.1:80")
			h.Config.Scorer = newScores()
			h.Start()
			if want > 0 {
				h.Config.Own = obey
			}
			go h.Dial(ctx, "tcp", target)
			context.AfterFunc(ctx, func() { listener.Close() })
			for err == nil {
				_, err = listener.Accept()
			}
			return nil
		}
		out, failed := asUser(t, testcluster.Options{Service: service}, func(*testing.T, *testcluster.Cluster) {})
		if failed || strings.Count(out, "after Start") != want || strings.Count(out, "127.0.0.1:80") != want {
			t.Errorf("%s: failed: %t\n%s", target, failed, out)
		}
	}
}

// A node joins through one seed, as the manual shows.
func TestAddThroughSeed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Config: func(i int, cfg *agent.Config) {
			if i == 4 {
				cfg.Join = []string{"n1:7400"}
			}
		}})
		c.Add()
		c.Settle()
	})
}

// A test that waits for a mutex and a real socket must print both with their lines. A cluster that has ended must
// print nothing. The test hangs, so it runs in a process of its own.
func TestStandstillIsExplained(t *testing.T) {
	sweep.Long(t) // 20 s of real time
	t.Parallel()
	if os.Getenv("STANDSTILL") != "" {
		synctest.Test(t, func(t *testing.T) { testcluster.Start(t, testcluster.Options{Nodes: 1}) })
		synctest.Test(t, func(t *testing.T) {
			testcluster.Start(t, testcluster.Options{Nodes: 1})
			defer httptest.NewServer(nil).Close()
			var mu sync.Mutex
			mu.Lock()
			defer mu.Unlock()
			go mu.Lock()
			time.Sleep(time.Second)
		})
		return
	}
	child := exec.Command(os.Args[0], "-test.timeout=1m", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "STANDSTILL=1", "TMPDIR="+t.TempDir())
	stderr, _ := child.StderrPipe()
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer child.Process.Kill()
	out := ""
	for lines := bufio.NewScanner(stderr); !strings.Contains(out, "The test goes on") && lines.Scan(); {
		out += lines.Text() + "\n"
	}
	t.Log(out)
	want := `do not:\n  IO wait: .*httptest.*mistakes_test.go:\d+\n  sync.Mutex.Lock: .*mistakes_test.go:\d+\nMutex`
	if !regexp.MustCompile(want).MatchString(out) {
		t.Errorf("the output does not match %s", want)
	}
}
