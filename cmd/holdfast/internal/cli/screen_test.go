package cli

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/agentcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/top"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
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

// killLeader returns when the node of the commands knows that the leader is suspect.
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
				r := c.do(line, "2 of 3 copies live", "suspect "+dead, dead+" unreachable", "is replaced after 1m")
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
			c.StartWorker(worker.Config{Pool: "rooms", Own: agentcmd.OwnUntilAsked, Servers: []string{c.URL(1)}})
			c.Settle()
		})
		var shown clustercmd.PoolWithWorkers
		c.decode("pool show rooms", &shown)
		c.check(len(shown.WorkerList) == 1 && shown.Workers == 1, "%+v of %+v", shown.WorkerList, shown.Pool)
	})
}

// If a setting changes between the reads of pool show, the screen must have the new value, as its list of workers does.
func TestPoolScreenHasNewSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1})
		c.do("pool create rooms")
		other := *c // its requests pass unseen
		c.before("/v1/pools/rooms/workers", func() { other.do("pool update rooms --worker-chains-max 7") })
		var shown clustercmd.PoolWithWorkers
		c.decode("pool show rooms", &shown)
		c.check(shown.Settings != nil, "the screen has the pool from before the update: %+v", shown.Pool)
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

// secured is a cluster of three nodes with TLS and access tokens. It has the database db, and the pool rooms
// with one worker. The commands ask a node that does not lead.
type secured struct {
	*console
	dir    string
	tokens map[api.Role]string
	fleet  *memstore.Fleet
}

func startSecured(t *testing.T) *secured {
	c := &secured{dir: t.TempDir(), tokens: map[api.Role]string{}, fleet: memstore.New(func(err error) { t.Error(err) })}
	authFile, entries := filepath.Join(c.dir, "tokens.yaml"), ""
	for role, more := range map[api.Role]string{api.RoleRead: "", api.RoleOperate: "", api.RoleWorker: " --pool rooms"} {
		r := execute(t, nil, "", strings.Fields(fmt.Sprintf("token new --name %s --role %[1]s%s", role, more))...)
		_, c.tokens[role], _ = strings.Cut(strings.TrimSpace(r.err), "HOLDFAST_TOKEN=")
		entries += r.out
	}
	if err := os.WriteFile(authFile, []byte(entries), 0o600); err != nil {
		t.Fatal(err)
	}
	c.console = startConsole(t, testcluster.Options{Nodes: 3, Config: func(_ int, cfg *agent.Config) {
		host, _, _ := net.SplitHostPort(cfg.HTTP)
		set := secure.Set{Dir: c.dir, Cluster: cfg.Cluster, Nodes: []string{cfg.Node}, Hosts: []string{host}, Days: 365}
		if _, err := secure.Init(set); err != nil {
			t.Error(err)
		}
		cfg.TLSCA = filepath.Join(c.dir, secure.CAFile)
		cfg.TLSCert = filepath.Join(c.dir, cfg.Node+".pem")
		cfg.TLSKey = filepath.Join(c.dir, cfg.Node+"-key.pem")
		cfg.AuthFile = authFile
		cfg.Own = nil
		cfg.Adapter = c.fleet.Adapter(placement.NodeID(cfg.Node))
	}})
	if c.WaitLeader() == 1 {
		c.node = 2
	}
	c.as(api.RoleOperate)
	c.all("chain create db --acks 1 --desired 3", "pool create rooms --on-demand")
	c.StartWorker(worker.Config{Pool: "rooms", Own: agentcmd.OwnUntilAsked, Token: c.tokens[api.RoleWorker]})
	c.Settle()
	c.until("db takes writes", func() bool { return c.fleet.Write("db") })
	return c
}

// as lets the next commands use an access token with that access role.
func (c *secured) as(role api.Role) {
	c.environ = []string{"HOLDFAST_TOKEN=" + c.tokens[role], kit.CAVariable + "=" + filepath.Join(c.dir, secure.CAFile)}
}

// Before each read, a second passes, the database takes a write, and another pool is created. Ages and positions
// then differ from read to read, but no command may warn or read its lists again. Each command has the weakest
// access role that may run it.
func TestScreensIgnoreOtherChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSecured(t)
		other := *c.console // its requests pass unseen
		changes, reads := 0, map[string]int{}
		c.request = func(r *http.Request) error {
			changes++
			reads[path.Base(r.URL.Path)]++
			c.fleet.Write("db")
			c.Advance(time.Second)
			other.do(fmt.Sprintf("pool create other-%d --slots 1", changes))
			return nil
		}
		for _, run := range []struct {
			role       api.Role
			line, says string
		}{
			{api.RoleWorker, "pool show rooms", "this token may not list them"},
			{api.RoleWorker, "pool lookup rooms ann", "owner none"},
			{api.RoleWorker, "pool lookup rooms ann --create", "owner rooms:"},
			{api.RoleRead, "pool show rooms", "1 active"},
			{api.RoleRead, "pool show rooms -o json", "worker_list"},
			{api.RoleRead, "pool lookup other-1 ann", "owner none for"},
			{api.RoleRead, "pool list", "rooms"},
			{api.RoleRead, "chain show db", "primary"},
			{api.RoleRead, "chain show db --consistency stale", "members"},
			{api.RoleRead, "status", "3 alive"},
			{api.RoleRead, "nodes", "leader"},
			{api.RoleRead, "node can-stop n3", "yes"},
			{api.RoleOperate, "chain update db --label team=a", "team=a"},
		} {
			clear(reads)
			c.as(run.role)
			r := c.do(run.line, run.says)
			if strings.Contains(r.err, "Warning") || reads["workers"] > 1 || reads["versions"] > 1 {
				t.Errorf("%s, as %s, reads %v\n%s%s", run.line, run.role, reads, r.out, r.err)
			}
		}
	})
}

// If the leader dies between the reads of a database's screen, the screen must not call it both live and suspect.
func TestDatabaseScreenOfOneRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSecured(t)
		c.as(api.RoleRead)
		dead := string(c.ID(c.WaitLeader()))
		c.before("/v1/nodes/n1", c.killLeader)
		r := c.do("chain show db", "2 of 3 copies live", "suspect "+dead, dead+" unreachable")
		c.check(strings.Count(r.out, "wanted") == 1 && r.err == "", "%s%s", r.out, r.err)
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
		feed := top.NewFeed([]string{c.Node(1).HTTPAddr()}, func(addrs ...string) (*client.Client, error) {
			return client.New(addrs, client.WithHTTPClient(&http.Client{Transport: transport}))
		})
		c.before("/v1/chains", c.killLeader)
		s, err := feed.Load(t.Context(), top.Ask{})
		c.check(err == nil, "%v", err)
		alive, copies := s.Overview.Status.Nodes.Alive, clustercmd.LiveCopies(&s.Chains[0])
		c.check(alive == 2 && copies == 2, "%d nodes are alive, and %d copies are live", alive, copies)

		// The wait for a new overview must not count as load, which would slow the next picture down.
		c.before("/v1/audit", func() { c.Client().PutChain(t.Context(), "other", api.Spec{}) })
		c.Client().PutChain(t.Context(), "more", api.Spec{})
		c.Advance(time.Second)
		states := make(chan clustercmd.TopLoaded)
		go clustercmd.LoadTop(t.Context(), feed, nil, states)
		first := <-states
		began := time.Now()
		<-states
		c.check(first.State.Paused > 0 && time.Since(began) < clustercmd.TopEveryMax, "the next picture took %v",
			time.Since(began))
	})
}
