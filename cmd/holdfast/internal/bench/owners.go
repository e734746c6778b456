package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/route"
)

// Limits of a change of owner.
const (
	crashWorst   = 500 * time.Millisecond // the agent restarts at once
	plannedWorst = 50 * time.Millisecond
)

// OwnersConfig configures [Owners].
type OwnersConfig struct {
	Setup

	Runs    int // changes of owner of each kind; 0 = measure only the cost of renewals
	Nodes   int // number of processes
	Chains  int // number of owned chains
	Callers int // synthetic ones that renew leases, in addition to the nodes
}

// Limits of an OwnersConfig.
const (
	OwnersNodesMax   = 100
	OwnersChainsMax  = 1_000_000
	OwnersCallersMax = 10_000
)

// DefaultOwners returns the sizes to which the limits apply.
func DefaultOwners() OwnersConfig { return OwnersConfig{Runs: 30, Nodes: 5, Chains: 100} }

// Validate returns an error for the first field that is out of range. It begins with the name
// of the command-line flag.
func (c OwnersConfig) Validate() error {
	switch {
	case c.Runs < 0 || c.Runs > RunsMax:
		return fmt.Errorf("runs: %d is not within 0..%d", c.Runs, RunsMax)
	case c.Nodes < FailoverNodesMin || c.Nodes > OwnersNodesMax:
		return fmt.Errorf("nodes: %d is not within %d..%d", c.Nodes, FailoverNodesMin, OwnersNodesMax)
	case c.Chains < 1 || c.Chains > OwnersChainsMax:
		return fmt.Errorf("chains: %d is not within 1..%d", c.Chains, OwnersChainsMax)
	case c.Callers < 0 || c.Callers > OwnersCallersMax:
		return fmt.Errorf("callers: %d is not within 0..%d", c.Callers, OwnersCallersMax)
	}
	return nil
}

// owners is a cluster whose nodes run a service, and a caller that finds the owners with
// package route.
type owners struct {
	*processes
	chains  int // how many there are
	cluster *client.Client
	dir     *route.Directory
	web     http.Client
}

// Owners measures for how long a chain has no owner when the owner is killed or stopped, how
// many requests fail during a rolling restart, and what renewing the leases costs.
func Owners(ctx context.Context, cfg OwnersConfig) (_ *Report, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p, err := startProcesses(ctx, FailoverConfig{Setup: cfg.Setup, Nodes: cfg.Nodes, Profile: "auto", services: true})
	if err != nil {
		return nil, err
	}
	defer p.close()
	report := new(Report)
	o := &owners{processes: p}
	if err := o.renewals(ctx, cfg, report); err != nil || cfg.Runs == 0 {
		return report, err
	}
	var nodes []string
	for _, one := range p.all {
		nodes = append(nodes, "http://"+one.http)
	}
	if o.cluster, err = client.New(nodes); err != nil {
		return nil, err
	}
	defer o.cluster.Close()
	if o.dir, err = route.Open(ctx, o.cluster, route.Options{}); err != nil {
		return nil, err
	}
	defer o.dir.Close()
	o.web.Transport = o.dir.Transport(func(r *http.Request) string { return strings.TrimPrefix(r.URL.Path, "/") })
	lease, err := o.changes(ctx, cfg, report)
	if err != nil {
		return nil, err
	}
	if err := o.rollingRestart(ctx, cfg, report); err != nil {
		return nil, err
	}
	report.add(Figure{Key: "lease_seconds", What: "length of a lease in force", Value: lease.Seconds(), Unit: Seconds})
	report.note("A caller sends one request after another through package route. Measured is the longest time between two answers around the event, so it includes finding the new owner.")
	report.note("A lease lasts lease_ttl, or longer if writes to the disks are slow. When all chains have another owner is taken from the times in the log.")
	return report, nil
}

// changes measures all kinds of changes of owner. It returns the length of a lease.
func (o *owners) changes(ctx context.Context, cfg OwnersConfig, report *Report) (lease time.Duration, err error) {
	for _, c := range o.causes() {
		var gaps []time.Duration
		var others []succession
		for run := range cfg.Runs {
			gap, all, err := o.change(ctx, c, run%cfg.Chains)
			if err != nil {
				return 0, fmt.Errorf("%s, run %d of %d: %w", c.what, run+1, cfg.Runs, err)
			}
			cfg.progress("%s, run %d of %d: no owner answered for %v; all chains had another one after %v, %v after they were free", c.what, run+1, cfg.Runs, gap.Round(time.Millisecond/10), all.whole.Round(time.Millisecond), all.free.Round(time.Millisecond))
			gaps, others = append(gaps, gap), append(others, all)
		}
		status, err := o.cluster.Status(ctx)
		if err != nil {
			return 0, err
		}
		if lease = time.Duration(status.Owned.LeaseTTL); c.key == "lost" {
			c.limit = lease + regrantWorst
		}
		report.add(c.figures(gaps)...)
		report.add(c.successionFigures(others)...)
	}
	return lease, nil
}

// create creates or updates the chains and waits until each has all copies and, if owned, an
// owner.
func (o *owners) create(ctx context.Context, chains int, owned bool) error {
	for first := 0; first < chains; first += placeBatch {
		var items []api.BatchItem
		for i := first; i < min(chains, first+placeBatch); i++ {
			items = append(items, api.BatchItem{ID: string(chainName(i)), Spec: api.Spec{Desired: new(3), Owned: &owned}})
		}
		if _, err := o.all[0].patient.PutChains(ctx, items); err != nil {
			return err
		}
	}
	o.chains = chains
	return o.settled(ctx, owned)
}

// causes returns the ways in which a chain gets another owner.
func (o *owners) causes() []cause {
	return []cause{
		{key: "crash", what: "owner killed, restarts at once", limit: crashWorst, strike: func(_ context.Context, owner *process) error {
			owner.running.Kill()
			<-owner.running.Ended()
			return o.start(owner)
		}},
		{key: "stop", what: "owner stopped in good order", limit: plannedWorst, dies: true, strike: func(_ context.Context, owner *process) error {
			owner.running.Terminate()
			return nil
		}},
		{key: "lost", what: "owner's machine gone", dies: true, strike: func(_ context.Context, owner *process) error {
			owner.running.Kill()
			return nil
		}},
	}
}

// change ends the process that owns a chain. It returns for how long no owner answered, and when
// all its chains had another one.
func (o *owners) change(ctx context.Context, c cause, chain int) (gap time.Duration, all succession, err error) {
	if err := o.settled(ctx, true); err != nil {
		return 0, all, err
	}
	id := string(chainName(chain))
	var owner *process
	err = o.until(ctx, "the chain has an owner", func() bool {
		at, ok := o.dir.Owner(id)
		i := slices.IndexFunc(o.all, func(one *process) bool { return one.name == at.Node })
		if ok && i >= 0 {
			owner = o.all[i]
		}
		return ok && i >= 0
	})
	if err != nil {
		return 0, all, err
	}
	first, err := o.ask(ctx, http.MethodGet, id)
	if err != nil {
		return 0, all, err
	}
	owned, struck := o.ownedBy(owner.name), make(chan error, 1)
	last, token := time.Now(), first
	began := last
	go func() { struck <- c.strike(ctx, owner) }()
	for time.Since(began) < gap+time.Second || token == first {
		answer, err := o.ask(ctx, http.MethodGet, id)
		if errors.Is(err, route.ErrOutcomeUnknown) {
			continue // route repeats a GET only once, and the dying process can break both connections
		}
		if err != nil {
			return 0, all, err
		}
		token = answer
		now := time.Now()
		gap, last = max(gap, now.Sub(last)), now
	}
	if err := <-struck; err != nil {
		return 0, all, err
	}
	if all, err = o.succession(ctx, began, owned); err == nil && c.dies {
		<-owner.running.Ended()
		err = o.start(owner)
	}
	return gap, all, err
}

// ask sends a request to the owner of a chain, and returns its answer: the token, which is another
// one for each owner.
func (o *owners) ask(ctx context.Context, method, chain string) (token string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://service/"+chain, http.NoBody)
	if err != nil {
		return "", err
	}
	resp, err := o.web.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New("a request was answered " + resp.Status)
	}
	return string(text), err
}

// rollingRestart restarts all nodes, one after the other, while clients send requests. They use
// POST, because package route would hide a broken connection by repeating a GET.
func (o *owners) rollingRestart(ctx context.Context, cfg OwnersConfig, report *Report) error {
	if cfg.Nodes > FailoverNodesMax {
		return nil
	}
	asking, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	var sent, failed atomic.Int64
	for i := range 8 {
		clients.Go(func() {
			for n := i; asking.Err() == nil; n++ {
				_, err := o.ask(ctx, http.MethodPost, string(chainName(n%cfg.Chains)))
				if sent.Add(1); err != nil {
					cfg.progress("a request failed: %v", err)
					failed.Add(1)
				}
			}
		})
	}
	defer clients.Wait()
	defer stop()
	for _, one := range o.all {
		one.running.Terminate()
		<-one.running.Ended()
		if err := o.start(one); err != nil {
			return err
		}
		if err := o.settled(ctx, true); err != nil {
			return err
		}
	}
	stop()
	clients.Wait()
	report.add(
		Figure{Key: "restart_requests", What: "POST requests during a rolling restart", Value: float64(sent.Load())},
		Figure{Key: "restart_failed", What: "of these, failed", Value: float64(failed.Load()), Goal: AtMost},
	)
	return nil
}
