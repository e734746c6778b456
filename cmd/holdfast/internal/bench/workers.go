package bench

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// WorkersConfig configures [Workers].
type WorkersConfig struct {
	Setup

	Workers int
	Chains  int
	Lease   time.Duration
	Phases  []string      // nil = all
	Kills   int           // of servers
	Length  time.Duration // of a measurement of costs
	// Constraints gives the workers three sizes and a maximum, and the chains a requirement and a preference.
	Constraints bool
}

// Bounds of a WorkersConfig.
const (
	workersMin = 10
	workersMax = 100_000
	leaseMax   = 5 * time.Minute
)

const etcdPhase = "etcd"

// fleetGCPercent lets this process collect its garbage less often. A collection delays all its workers at once,
// which it would not in a real fleet. The clients of etcd run with it, too, and the servers do not.
const fleetGCPercent = 400

// DefaultWorkers returns the sizes to which the limits apply.
func DefaultWorkers() WorkersConfig {
	return WorkersConfig{Workers: 10_000, Chains: 100_000, Lease: 10 * time.Second, Kills: 4, Length: 20 * time.Second}
}

// Validate returns an error for the first field that is out of range. It begins with the name
// of the command-line flag.
func (c WorkersConfig) Validate() error {
	var names []string
	for _, p := range new(poolRun).phases() {
		names = append(names, p.name)
	}
	names = append(names, etcdPhase)
	for _, name := range c.Phases {
		if !slices.Contains(names, name) {
			return fmt.Errorf("phases: %q is none of %s", name, strings.Join(names, ", "))
		}
	}
	switch {
	case c.Workers < workersMin || c.Workers > workersMax:
		return fmt.Errorf("workers: %d is not within %d..%d", c.Workers, workersMin, workersMax)
	case c.Chains < 1 || c.Chains > placement.SlotsMax:
		return fmt.Errorf("chains: %d is not within 1..%d", c.Chains, placement.SlotsMax)
	case c.Lease < time.Second || c.Lease > leaseMax || c.Lease%time.Second != 0:
		return fmt.Errorf("lease: %v is not a whole number of seconds within 1s..%v", c.Lease, leaseMax)
	case c.Kills < 1 || c.Kills > RunsMax:
		return fmt.Errorf("kills: %d is not within 1..%d", c.Kills, RunsMax)
	case c.Length <= 0 || c.Length > LengthMax:
		return fmt.Errorf("length: must be above 0 and at most %v", LengthMax)
	}
	return nil
}

// runs reports whether a phase was chosen. etcd is compared with the phase idle, so it needs that.
func (c WorkersConfig) runs(phase string) bool {
	return len(c.Phases) == 0 || slices.Contains(c.Phases, phase) || phase == "idle" && slices.Contains(c.Phases, etcdPhase)
}

// baseline returns for how long a cluster without workers is measured.
func (c WorkersConfig) baseline() time.Duration { return c.Length / 4 }

// Workers measures what workers cost, and how long their chains are without an owner when workers or
// servers fail. If etcd is installed, it then carries as many clients.
func Workers(ctx context.Context, cfg WorkersConfig) (*Report, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	defer debug.SetGCPercent(debug.SetGCPercent(fleetGCPercent))
	report, err := measurePool(ctx, cfg)
	if err != nil || !cfg.runs(etcdPhase) {
		return report, err
	}
	cost, version, err := etcdWorkers(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if version == "" {
		report.note("etcd is not installed, so there is nothing to compare with.")
		return report, nil
	}
	for _, rival := range cost.figures(cfg.Workers) {
		f := &report.Figures[slices.IndexFunc(report.Figures, func(f Figure) bool { return f.Key == rival.Key })]
		if f.Limit, f.Against = rival.Value, version; strings.HasSuffix(f.Key, "_per_worker") {
			f.Goal = AtMost
		}
	}
	report.note("Each client of etcd has a gRPC connection, a lease with one key, and a watch. It renews three\n" +
		"times in a lease, and a worker five times. etcd stores no chains or owners here.")
	return report, nil
}

// measurePool runs the phases of Holdfast.
func measurePool(ctx context.Context, cfg WorkersConfig) (*Report, error) {
	p, err := startProcesses(ctx, FailoverConfig{Setup: cfg.Setup, Nodes: writeServers, Profile: string(cluster.ProfileAuto)})
	if err != nil {
		return nil, err
	}
	defer p.close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	r := &poolRun{cfg: cfg, servers: p, fail: fail, report: new(Report)}
	defer r.close()
	err = r.start(ctx)
	for _, phase := range r.phases() {
		if err == nil && cfg.runs(phase.name) {
			err = phase.run(ctx)
		}
	}
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	var all fleetCounts
	for _, f := range r.fleets {
		counts := f.count()
		all.lost, all.overlaps, all.tokensBack = all.lost+counts.lost, all.overlaps+counts.overlaps, all.tokensBack+counts.tokensBack
	}
	r.report.add(
		Figure{Key: "lost", What: "whole run: ownerships lost by living workers", Value: float64(all.lost), Goal: AtMost},
		Figure{Key: "overlaps", What: "whole run: chains with two owners", Value: float64(all.overlaps), Goal: AtMost},
		Figure{Key: "tokens_back", What: "whole run: tokens that did not grow", Value: float64(all.tokensBack), Goal: AtMost},
	)
	if all.overlaps+all.tokensBack > 0 {
		r.report.Broken = fmt.Errorf("%d chains had two owners within their leases, and %d tokens did not grow",
			all.overlaps, all.tokensBack)
	}
	r.report.note("Servers and workers share this machine. What a worker adds is the difference to the same\n" +
		"servers before they had workers, when all chains were vacant. Memory is resident memory.")
	return r.report, nil
}
