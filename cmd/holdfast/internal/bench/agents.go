package bench

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// agents is a cluster of agents on loopback in this process.
type agents struct {
	all   []*agent.Agent
	web   *http.Transport // of the clients
	stop  context.CancelFunc
	ended sync.WaitGroup
	mu    sync.Mutex
	errs  []error
}

// newAgents starts agents and waits until all of them can get copies. The first ones found the
// cluster, the others join it.
func (s Setup) newAgents(ctx context.Context, dir string, count, founders int) (*agents, error) {
	running, stop := context.WithCancel(context.Background())
	a := &agents{stop: stop, web: new(http.Transport)}
	seed := "127.0.0.1:1" // nothing listens there; the other agents join this one
	for i := range count {
		name := fmt.Sprintf("n%d", i+1)
		cfg := agent.Config{
			Node: name, DataDir: filepath.Join(dir, name), Cluster: "bench",
			Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Profile: cluster.ProfileLAN, DiskReserve: 1,
			Logger: slog.New(slog.DiscardHandler), // it would only log that agents start and stop
		}
		if i < founders {
			cfg.BootstrapExpect = founders
		}
		if i > 0 || founders > 1 {
			cfg.Join = []string{seed}
		}
		var one *agent.Agent
		if s.Observer != nil {
			cfg.Testing.OnApply = s.Observer(name, func() *fsm.View { return one.Node().View() })
		}
		one, err := agent.New(cfg)
		if err == nil {
			a.run(running, one)
			err = until(ctx, "agent "+name+" binds its port", func() bool { return one.Addr() != "" || a.failed() != nil })
		}
		if err = errors.Join(err, a.failed()); err != nil {
			return nil, errors.Join(err, a.close())
		}
		if i == 0 {
			seed = one.Addr()
		}
		a.all = append(a.all, one)
	}
	if err := until(ctx, fmt.Sprintf("%d agents form a cluster", count), a.formed); err != nil {
		return nil, errors.Join(err, a.failed(), a.close())
	}
	return a, nil
}

func (a *agents) run(ctx context.Context, one *agent.Agent) {
	a.ended.Go(func() {
		if err := one.Run(ctx); err != nil {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.errs = append(a.errs, err)
		}
	})
}

// failed returns the errors with which agents have ended.
func (a *agents) failed() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return errors.Join(a.errs...)
}

// formed reports whether there is a leader and every node is alive and has reported its
// inventory.
func (a *agents) formed() bool {
	if a.failed() != nil {
		return true // the caller returns the error
	}
	leader := a.leader()
	if leader == nil {
		return false
	}
	able := 0
	leader.Node().View().Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if n.State == placement.NodeAlive && n.Inventoried {
			able++
		}
		return true
	})
	return able == len(a.all)
}

// leader returns the leader, or nil.
func (a *agents) leader() *agent.Agent {
	for _, one := range a.all {
		if one.Node().Status().IsLeader {
			return one
		}
	}
	return nil
}

// awaitLeader waits for a leader and returns it.
func (a *agents) awaitLeader(ctx context.Context) (leader *agent.Agent, err error) {
	err = until(ctx, "an agent leads", func() bool {
		leader = a.leader()
		return leader != nil
	})
	return leader, err
}

// client returns a client for the API of one agent.
func (a *agents) client(of *agent.Agent) (*client.Client, error) {
	return client.New([]string{"http://" + of.HTTPAddr()}, client.WithHTTPClient(&http.Client{Transport: a.web}))
}

// close stops all agents and waits until they have ended.
func (a *agents) close() error {
	a.web.CloseIdleConnections()
	a.stop()
	a.ended.Wait()
	return a.failed()
}
