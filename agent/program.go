package agent

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/agent/supervise"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

// prepareProgram creates what answers the program of Service or AdapterCommand.
func (a *Agent) prepareProgram() {
	cfg := supervise.DeskConfig{Awake: a.awake, Promise: a.promiseOwned, Load: a.reportLoads, Lease: a.leaseTTL}
	if a.cfg.Service != "" {
		a.desk = supervise.NewDesk(cfg)
	}
	if a.cfg.AdapterCommand != "" {
		a.adapter = supervise.NewAdapter(cfg, a.log)
	}
}

// Times for which an agent with an adapter stays after it has given back its chains. The leader waits for
// seals for up to 2 s.
const (
	primariesTimeout = 3 * time.Second
	primariesPoll    = 20 * time.Millisecond
)

// awaitPrimaries keeps this node's copies running while their chains are vacant, because the next primary may
// need their seals (docs/internals/rules.md#r2).
func (r *running) awaitPrimaries() {
	a := r.agent
	if !a.cfg.hasAdapter() {
		return
	}
	ctx, cancel := context.WithTimeout(a.killed, primariesTimeout)
	defer cancel()
	for {
		chain := vacantWith(&r.node.View().View, placement.NodeID(a.cfg.Node))
		if chain == "" {
			return
		}
		if !wait.Sleep(ctx, primariesPoll) {
			a.log.Warn("stopping the copies, although a chain has no primary and may need their seals", "chain", chain)
			return
		}
	}
}

// vacantWith returns a vacant chain with a member on node, or "".
func vacantWith(v *placement.View, node placement.NodeID) (found placement.ChainID) {
	v.OwnedOn("").Ascend("", func(chain placement.ChainID, _ struct{}) bool {
		if v.Replication(chain).Member(node) != nil {
			found = chain
		}
		return found == ""
	})
	return found
}

// promiseOwned implements [supervise.DeskConfig.Promise].
func (a *Agent) promiseOwned(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	return a.node.Load().PromiseOwned(chain, token, limit)
}

// leaseTTL implements [supervise.DeskConfig.Lease].
func (a *Agent) leaseTTL() time.Duration { return a.node.Load().View().LeaseTTL() }

// reportLoads implements [supervise.DeskConfig.Load].
func (a *Agent) reportLoads(loads []api.ChainLoad) {
	for _, l := range loads {
		a.ReportLoad(placement.ChainID(l.Chain), l.Value)
	}
}

// userProgram is the program of Config.Service or AdapterCommand while the agent runs. It is nil without one.
type userProgram struct {
	log    *slog.Logger
	end    context.CancelFunc // with SIGTERM
	endNow context.CancelFunc
	ended  chan struct{}
}

// startProgram starts the program once the node has locked its data directory.
func (r *running) startProgram() *userProgram {
	a := r.agent
	if a.desk == nil && a.adapter == nil {
		return nil
	}
	ctx, end := context.WithCancel(context.Background())
	now, endNow := context.WithCancel(a.killed)
	p := &userProgram{log: a.log, end: end, endNow: endNow, ended: make(chan struct{})}
	runner := supervise.Runner{
		Command: cmp.Or(a.cfg.Service, a.cfg.AdapterCommand), Supervisor: a.cfg.Supervisor, DataDir: a.cfg.DataDir,
		Environ: a.programEnviron(), Output: os.Stderr, Desk: a.desk, Adapter: a.adapter, Logger: a.log,
	}
	if a.desk != nil {
		r.parts.Go(func() { a.desk.Run(now) })
	} else {
		r.parts.Go(func() { a.adapter.Run(now) })
	}
	go func() { // not one of the parts, because a program on a hanging disk may not end
		defer close(p.ended)
		select {
		case <-r.node.Bound():
			runner.Run(ctx, now)
		case <-ctx.Done():
		case <-now.Done():
		}
	}()
	return p
}

// stop gives the program time to end. It has yielded what it owned.
func (p *userProgram) stop() {
	if p == nil {
		return
	}
	p.end()
	p.wait(supervise.StopTimeout)
}

// kill ends the program at once, unless it has ended.
func (p *userProgram) kill() {
	if p == nil {
		return
	}
	p.endNow()
	p.end()
	p.wait(killTimeout)
}

// killTimeout is how long a program may take to end after it was killed.
const killTimeout = 5 * time.Second

// wait waits until the program has ended, but not for ever: its supervisor goes on without the
// agent.
func (p *userProgram) wait(timeout time.Duration) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-p.ended:
	case <-timer.C:
		p.log.Error("the program does not end, perhaps because a disk hangs; its supervisor keeps trying")
	}
}

// programEnviron returns the environment of the program: that of the agent with the address of
// its API, and without its settings, some of which are secret.
func (a *Agent) programEnviron() []string {
	var environ []string
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "HOLDFAST_") || strings.HasPrefix(kv, "HOLDFAST_TOKEN=") {
			environ = append(environ, kv)
		}
	}
	address := "http://" + a.local
	if a.ports.http != nil {
		address = a.ports.announced(a.HTTPAddr()) // for which there is a certificate
	}
	if ca := a.programCA(); ca != "" {
		environ = append(environ, "HOLDFAST_CACERT="+ca)
	}
	if self, err := os.Executable(); err == nil {
		environ = append(environ, "HOLDFAST_EXECUTABLE="+self)
	}
	return append(environ, "HOLDFAST_ADDR="+address, "HOLDFAST_NODE_ID="+a.cfg.Node)
}

// programCA returns the file of the CA that has signed the certificate of the API, or "". The path is
// absolute, because the program may change its directory.
func (a *Agent) programCA() string {
	ca := os.Getenv("HOLDFAST_CACERT")
	if a.cfg.TLSCA != "" && a.cfg.HTTPTLSCert == "" {
		ca = a.cfg.TLSCA
	}
	if absolute, err := filepath.Abs(ca); err == nil && ca != "" {
		return absolute
	}
	return ca
}
