package cli

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// atOnce runs a command once with each of the endings. None writes before all have read, and then
// meanwhile is called.
func (c *console) atOnce(command string, endings []string, meanwhile func()) {
	c.t.Helper()
	start := make(chan struct{})
	c.request = func(r *http.Request) error {
		if r.Method != http.MethodGet {
			<-start
		}
		return nil
	}
	var all sync.WaitGroup
	for _, ending := range endings {
		all.Go(func() {
			if r := c.try(c.t.Context(), command+" "+ending+" --timeout 30s"); r.code != kit.ExitDone {
				c.t.Errorf("%s %s: exit %d: %s", command, ending, r.code, r.err)
			}
		})
	}
	c.Advance(time.Second)
	close(start)
	meanwhile()
	all.Wait()
}

// Commands that change different settings at the same time all succeed and keep all changes, also if the
// leader changes in the middle.
//
//race:sample
func TestConcurrentUpdates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 3})
		c.do("pool create p")
		c.do("chain create web")
		settings := []string{
			"chains-max 70", "worker-chains-max 50", "workers-min 2", "weight 3", "require gpu", "prefer ssd",
			"placement scorer", "cooldown 7m", "handover-timeout 9m",
		}
		var flags []string
		for _, setting := range settings {
			flags = append(flags, "--"+setting)
		}
		c.atOnce("pool update p", flags, func() {
			if _, err := c.Client().TransferLeadership(t.Context(), "", ""); err != nil {
				t.Error(err)
			}
		})
		c.do("pool show p", settings[1:]...)
		// The console's node is now a follower, so its own state may lack the last update.
		var pool clustercmd.PoolWithWorkers
		c.decode("pool show p", &pool)
		c.check(pool.ChainsMax != nil && *pool.ChainsMax == 70, "chains_max is not 70: %+v", pool)

		c.atOnce("chain", []string{"update web --desired 2", "update web --label a=b", "pin web"}, func() {})
		var web api.Chain
		c.decode("chain show web", &web)
		if s := web.Spec; *s.Desired != 2 || s.Labels["a"] != "b" || s.Policy != "pinned" {
			t.Errorf("the spec is %+v", s)
		}

		keys := []string{"cooldown=7m", "repair_delay=9m"}
		for i := range 20 {
			keys = append(keys, fmt.Sprint("balance_moves_max=", i+1))
		}
		c.atOnce("config set", keys, func() {})
		c.do("config show", "cooldown 7m", "repair_delay 9m")
	})
}

// The end of a drain does not cordon a node again whose uncordon is being committed.
func TestCancelOfDrainDuringUncordon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 3})
		leader := c.WaitLeader()
		node, cluster := string(c.ID(leader%3+1)), c.Client(leader)
		_, err := cluster.Drain(t.Context(), node, 0, "why")
		c.check(err == nil, "drain: %v", err)
		for _, i := range c.Nodes() {
			if i != leader {
				c.Delay(leader, i, 50*time.Millisecond)
			}
		}
		uncordoned := make(chan error, 1)
		go func() {
			_, err := cluster.Uncordon(t.Context(), node, "why")
			uncordoned <- err
		}()
		c.Advance(20 * time.Millisecond)
		got, err := cluster.CancelDrain(t.Context(), node, "why")
		err = errors.Join(err, <-uncordoned)
		c.check(err == nil && got.Eligibility == "eligible", "got %+v, %v", got, err)
	})
}

// An update does not bring back a pool that was deleted after it was read.
func TestUpdateOfDeletedPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.do("pool create p")
		c.request = func(r *http.Request) (err error) {
			if r.Method == http.MethodPut {
				_, err = c.Client().DeletePool(t.Context(), "p", "")
			}
			return err
		}
		c.expect(false, "pool update p --cooldown 1m", []string{"pool p does not exist"})
	})
}

// An update succeeds through an older node, which passes the ETag of a pool on, but refuses it in a write.
func TestUpdateThroughOlderNode(t *testing.T) {
	c := newCluster(t, poolAnswers())
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"7"`)
		if r.Header.Get("If-Match") != "" {
			w.WriteHeader(http.StatusPreconditionFailed)
			fmt.Fprintf(w, `{"code":%q,"status":412}`, api.StaleGeneration)
			return
		}
		c.serve(w, r)
	})
	if r := execute(t, c.environ(), "", "pool", "update", "chat", "--chains-max", "2"); r.code != kit.ExitDone {
		t.Errorf("exit %d: %s", r.code, r.err)
	}
}

// An update that always comes second gives up, and says so.
func TestUpdateGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.do("pool create p")
		other, limit := c.Client(), 0
		c.request = func(r *http.Request) (err error) {
			if r.Method == http.MethodPut {
				limit++
				_, err = other.PutPool(t.Context(), "p", api.PoolPut{ChainsMax: &limit})
			}
			return err
		}
		c.expect(false, "pool update p --cooldown 1m", []string{"other changes came first 100 times"})
	})
}

// A content on standard input is read only up to content_size_max, and one of that size is stored.
func TestContentBeyondTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = clustercmd.SpoolUnasked + 10
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.do(fmt.Sprint("config set content_size_max=", limit))
		c.do("content put web - < " + strings.Repeat("y", limit))
		stdin := strings.NewReader(strings.Repeat("y", 2*limit))
		var out strings.Builder
		p := &kit.Program{Stdin: stdin, Stdout: &out, Stderr: &out, Network: c.connect}
		code := run(t.Context(), p, []string{"content", "put", "web", "-", "--addr", c.Node(1).HTTPAddr()})
		if code != kit.ExitRefused || !strings.Contains(out.String(), "content_size_max") || stdin.Len() != limit-1 {
			t.Errorf("exit %d with %d bytes unread: %s", code, stdin.Len(), &out)
		}
	})
}
