package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

const (
	costLength = 10 * time.Second // of a measurement
	costSettle = 5 * time.Second  // after the last change, before a measurement
)

// cost is what a cluster uses per second while nobody asks it for anything.
type cost struct {
	all, leader float64 // seconds of processor time
	calls       float64 // between nodes
	renewals    float64 // of leases
}

// renewals measures what the same cluster with the same chains costs without owners, and with
// an owner for each chain.
func (o *owners) renewals(ctx context.Context, cfg OwnersConfig, report *Report) error {
	cfg.progress("measuring the cost of renewals")
	if err := o.create(ctx, cfg.Chains, false); err != nil {
		return err
	}
	idle, err := o.cost(ctx)
	if err != nil {
		return err
	}
	if err := o.create(ctx, cfg.Chains, true); err != nil {
		return err
	}
	owning, err := o.cost(ctx)
	if err != nil {
		return err
	}
	with := fmt.Sprintf("the same, if the %d chains have owners", cfg.Chains)
	report.add(
		Figure{Key: "nodes", What: "nodes", Value: float64(cfg.Nodes)},
		Figure{Key: "cpu_idle", What: "processor time per second, all nodes, no owners", Value: idle.all, Unit: Seconds},
		Figure{Key: "cpu_owning", What: with, Value: owning.all, Unit: Seconds},
		Figure{Key: "leader_cpu_idle", What: "processor time per second, leader, no owners", Value: idle.leader, Unit: Seconds},
		Figure{Key: "leader_cpu_owning", What: with, Value: owning.leader, Unit: Seconds},
		Figure{Key: "calls_idle", What: "calls between nodes, no owners", Value: idle.calls, Unit: PerSecond},
		Figure{Key: "calls_owning", What: with, Value: owning.calls, Unit: PerSecond},
		Figure{Key: "renewals", What: "leases renewed", Value: owning.renewals, Unit: PerSecond},
	)
	report.note("Each node renews one lease for all of its chains, every second, or less often if the nodes need a long heartbeat timeout because the machine is busy. For that it calls the leader, which calls the other voters. A call is two messages: a request and its answer.")
	if cfg.Callers == 0 {
		return nil
	}
	return o.syntheticRenewals(ctx, cfg.Callers, report)
}

// cost measures a cluster with one leader.
func (p *processes) cost(ctx context.Context) (cost, error) {
	for {
		used, _, err := p.costOnce(ctx)
		if !errors.Is(err, errLeaderChanged) {
			return used, err
		}
		p.cfg.progress("%v; measuring again", err)
	}
}

var errLeaderChanged = errors.New("the leader has changed")

// costOnce is one attempt of cost. It also returns the leader.
func (p *processes) costOnce(ctx context.Context) (cost, *process, error) {
	if err := sleep.For(ctx, costSettle); err != nil {
		return cost{}, nil, err
	}
	leader, err := p.whole(ctx)
	if err != nil {
		return cost{}, nil, err
	}
	before, began := p.used(ctx, leader), time.Now()
	if err := sleep.For(ctx, costLength); err != nil {
		return cost{}, nil, err
	}
	after, seconds := p.used(ctx, leader), time.Since(began).Seconds()
	if p.leaderAmong(ctx, p.all) != leader {
		return cost{}, nil, errLeaderChanged
	}
	used := cost{
		all: (after.all - before.all) / seconds, leader: (after.leader - before.leader) / seconds,
		calls: (after.calls - before.calls) / seconds, renewals: (after.renewals - before.renewals) / seconds,
	}
	if math.IsNaN(used.all + used.calls + used.renewals) {
		return cost{}, nil, errors.New("a node has not answered a request for its metrics")
	}
	return used, leader, nil
}

// used returns what the nodes have used since they started.
func (p *processes) used(ctx context.Context, leader *process) (sum cost) {
	for _, one := range p.all {
		m := one.scrape(ctx)
		cpu := m.value("process_cpu_seconds_total")
		sum.all += cpu
		sum.calls += m.value("holdfast_node_calls_total")
		if one == leader {
			sum.leader, sum.renewals = cpu, m.value("holdfast_leases_renewed_total")
		}
	}
	return sum
}
