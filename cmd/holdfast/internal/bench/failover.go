package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
)

// Limits of a failover.
const (
	killMedian    = 100 * time.Millisecond
	killWorst     = 700 * time.Millisecond
	gracefulWorst = 50 * time.Millisecond
	firstDecision = time.Second
)

// Times of a failover run.
const (
	failoverPatience = 2 * time.Minute // until all nodes are ready, or there is a leader
	failoverPoll     = 5 * time.Millisecond
)

// FailoverConfig configures [Failover] and [Load].
type FailoverConfig struct {
	Setup

	Runs       int           // failovers of each kind
	Nodes      int           // number of processes
	Profile    string        // of all agents
	WriteDelay time.Duration // added to each disk write; 0 = none
	Load       time.Duration // duration of Load
	services   bool          // the nodes run a service that can own chains
}

// Limits of a FailoverConfig.
const (
	RunsMax          = 1000
	FailoverNodesMin = 3
	FailoverNodesMax = 9
	WriteDelayMax    = time.Second
	LoadMax          = 24 * time.Hour
)

// DefaultFailover returns the sizes to which the limits apply.
func DefaultFailover() FailoverConfig {
	return FailoverConfig{Runs: 20, Nodes: 3, Profile: string(cluster.ProfileAuto)}
}

// Validate returns an error for the first field that is out of range. It begins with the name
// of the command-line flag.
func (c FailoverConfig) Validate() error {
	switch {
	case c.Runs < 1 || c.Runs > RunsMax:
		return fmt.Errorf("runs: %d is not within 1..%d", c.Runs, RunsMax)
	case c.Nodes < FailoverNodesMin || c.Nodes > FailoverNodesMax:
		return fmt.Errorf("nodes: %d is not within %d..%d", c.Nodes, FailoverNodesMin, FailoverNodesMax)
	case c.WriteDelay < 0 || c.WriteDelay > WriteDelayMax:
		return fmt.Errorf("write-delay: %v is not within 0s..%v", c.WriteDelay, WriteDelayMax)
	case c.Load < 0 || c.Load > LoadMax:
		return fmt.Errorf("load: %v is not within 0s..%v", c.Load, LoadMax)
	}
	return nil
}

// cause is a way to end the term of a leader.
type cause struct {
	key, what   string
	limit       time.Duration // of the longest outage; 0 = none
	limitMedian time.Duration // 0 = none
	strike      func(ctx context.Context, leader *process) error
	dies        bool // it ends the leader's process
	pauses      bool // it leaves the leader's process paused
	aged        bool // the cluster is aged before each run
}

// Failover measures how long writes fail when the leader is killed, falls silent, is stopped, or
// transfers leadership. The nodes are processes on loopback that have all restarted, and a client of
// each of the other nodes writes all the time.
func Failover(ctx context.Context, cfg FailoverConfig) (_ *Report, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p, err := startProcesses(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer p.close()
	for _, one := range p.all {
		if err := p.restart(ctx, one); err != nil {
			return nil, err
		}
	}
	report := new(Report)
	var decisions []time.Duration
	for _, c := range p.causes() {
		var outages []time.Duration
		for run := range cfg.Runs {
			if c.aged {
				if err := p.age(ctx, run); err != nil {
					return nil, fmt.Errorf("before run %d of %d: %w", run+1, cfg.Runs, err)
				}
			}
			outage, decided, err := p.failover(ctx, c)
			if errors.Is(err, errors.ErrUnsupported) {
				report.note("%s: not measured on this system", c.what)
				break
			}
			if problem, ok := errors.AsType[*api.Problem](err); ok && problem.Code == api.Unsupported {
				report.note("%s: not measured, %s", c.what, problem.Detail)
				break
			}
			if err != nil {
				return nil, fmt.Errorf("%s, run %d of %d: %w", c.what, run+1, cfg.Runs, err)
			}
			cfg.progress("%s, run %d of %d: no write answered for %v, first pass of the scheduler after %v", c.what, run+1, cfg.Runs, outage.Round(time.Millisecond/10), decided.Round(time.Millisecond/10))
			outages, decisions = append(outages, outage), append(decisions, decided)
		}
		if len(outages) > 0 {
			report.add(c.figures(outages)...)
		}
	}
	slices.Sort(decisions)
	report.add(
		Figure{Key: "first_decision_median_seconds", What: "first scheduling pass after the election, median", Value: at(decisions, 0.5), Unit: Seconds},
		Figure{Key: "first_decision_max_seconds", What: "first scheduling pass after the election, worst", Value: at(decisions, 1), Unit: Seconds, Goal: AtMost, Limit: firstDecision.Seconds()},
	)
	heartbeat := p.heartbeat(ctx)
	if err := p.compareFailover(ctx, cfg, heartbeat, report); err != nil {
		return nil, err
	}
	report.add(
		Figure{Key: "heartbeat_seconds", What: "heartbeat timeout at the end", Value: heartbeat, Unit: Seconds},
		Figure{Key: "write_delay_seconds", What: "simulated length of a stable write", Value: cfg.WriteDelay.Seconds(), Unit: Seconds},
		Figure{Key: "runs", What: "runs of each kind", Value: float64(cfg.Runs)},
	)
	report.note("Measured is the longest time between two answered writes around the event, over the clients of all nodes but the leader; they write one after another, so a few milliseconds are the writes' own.")
	return report, nil
}

// compareFailover kills and pauses the leader of an etcd cluster as often, if etcd is installed. Its
// servers wait as long for a silent leader.
func (p *processes) compareFailover(ctx context.Context, cfg FailoverConfig, heartbeat float64, report *Report) error {
	e, err := startEtcd(ctx, cfg.Setup, p.dir, time.Duration(heartbeat*float64(time.Second)))
	if err != nil || e == nil {
		return err
	}
	defer e.close()
	for _, c := range []struct {
		what, median, worst string
		pauses              bool
	}{
		{"leader killed", "etcd_kill_median_seconds", "etcd_kill_max_seconds", false},
		{"leader falls silent", "etcd_silent_median_seconds", "etcd_silent_max_seconds", true},
	} {
		var outages []time.Duration
		for run := range cfg.Runs {
			outage, err := e.failover(ctx, c.pauses)
			if errors.Is(err, errors.ErrUnsupported) {
				return nil
			}
			if err != nil {
				return fmt.Errorf("%s, run %d of %d: %w", e.version, run+1, cfg.Runs, err)
			}
			cfg.progress("%s, %s, run %d of %d: no write answered for %v",
				e.version, c.what, run+1, cfg.Runs, outage.Round(time.Millisecond/10))
			outages = append(outages, outage)
		}
		slices.Sort(outages)
		what := e.version + " with this timeout, " + c.what
		report.add(
			Figure{Key: c.median, What: what + ", median", Value: at(outages, 0.5), Unit: Seconds},
			Figure{Key: c.worst, What: "the same, worst", Value: at(outages, 1), Unit: Seconds},
		)
	}
	return nil
}

func (p *processes) causes() []cause {
	return []cause{
		{
			key: "kill", what: "leader killed", limit: killWorst, limitMedian: killMedian, dies: true, aged: true,
			strike: func(_ context.Context, leader *process) error { leader.running.Kill(); return nil },
		},
		{
			key: "silent", what: "leader falls silent", pauses: true,
			strike: func(_ context.Context, leader *process) error { return leader.running.Pause() },
		},
		{
			key: "stop", what: "leader stopped in good order", limit: gracefulWorst, dies: true,
			strike: func(_ context.Context, leader *process) error { leader.running.Terminate(); return nil },
		},
		{
			key: "transfer", what: "leadership handed over", limit: gracefulWorst,
			strike: func(ctx context.Context, leader *process) error {
				_, err := leader.patient.TransferLeadership(ctx, "", "benchmark")
				return err
			},
		},
	}
}

// figures returns the distribution of the outages.
func (c cause) figures(outages []time.Duration) []Figure {
	slices.Sort(outages)
	figure := func(key, what string, share float64) Figure {
		return Figure{Key: c.key + "_" + key + "_seconds", What: c.what + ", " + what, Value: at(outages, share), Unit: Seconds}
	}
	all := []Figure{figure("min", "least", 0), figure("median", "median", 0.5), figure("p90", "90 %", 0.9), figure("max", "worst", 1)}
	if c.limitMedian > 0 {
		all[1].Goal, all[1].Limit = AtMost, c.limitMedian.Seconds()
	}
	if c.limit > 0 {
		all[3].Goal, all[3].Limit = AtMost, c.limit.Seconds()
	}
	return all
}

// at returns a quantile of a sorted list, in seconds.
func at(sorted []time.Duration, share float64) float64 {
	return sorted[max(int(math.Ceil(share*float64(len(sorted))))-1, 0)].Seconds()
}

// failover replaces the leader. It returns how long no write succeeded, and the time from the
// election of the next leader to its first scheduling pass.
func (p *processes) failover(ctx context.Context, c cause) (outage, decided time.Duration, err error) {
	old, err := p.whole(ctx)
	if err != nil {
		return 0, 0, err
	}
	others := slices.DeleteFunc(slices.Clone(p.all), func(one *process) bool { return one == old })
	writing := startPulse(ctx, writersOf(others))
	defer writing.stop()
	if err := writing.beats(ctx); err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := c.strike(ctx, old); err != nil {
		return 0, 0, err
	}
	if c.dies {
		select {
		case <-old.running.Ended():
		case <-ctx.Done():
			return 0, 0, context.Cause(ctx)
		}
	}
	var next *process
	err = p.until(ctx, "another node leads", func() bool {
		next = p.leaderAmong(ctx, others)
		return next != nil
	})
	if err == nil {
		err = writing.beats(ctx)
	}
	if err != nil {
		return 0, 0, err
	}
	outage = writing.longest(began)
	writing.stop()
	err = p.until(ctx, "the new leader has made its first pass", func() bool {
		seconds := next.scrape(ctx).value("holdfast_first_decision_seconds")
		decided = time.Duration(seconds * float64(time.Second))
		return !math.IsNaN(seconds)
	})
	if c.pauses {
		old.running.Kill()
		<-old.running.Ended()
	}
	if err == nil && (c.dies || c.pauses) {
		err = p.start(old)
	}
	return outage, decided, err
}

// age leaves the nodes with the connections of a cluster that has been upgraded: each voter leads once and
// gets forwarded writes, and then a follower restarts. It is another one from run to run.
func (p *processes) age(ctx context.Context, run int) error {
	for i := range p.all {
		if err := p.makeLeader(ctx, p.all[(run+i)%len(p.all)]); err != nil {
			return err
		}
	}
	leader, err := p.whole(ctx)
	if err != nil {
		return err
	}
	followers := slices.DeleteFunc(slices.Clone(p.all), func(one *process) bool { return one == leader })
	return p.restart(ctx, followers[run%len(followers)])
}

// makeLeader transfers leadership to a node, and writes through all nodes. It skips a node that may not
// lead, such as one without a vote.
func (p *processes) makeLeader(ctx context.Context, one *process) error {
	if _, err := p.whole(ctx); err != nil {
		return err
	}
	_, err := one.patient.TransferLeadership(ctx, one.name, "benchmark")
	if problem, ok := errors.AsType[*api.Problem](err); ok && problem.Code == api.Invalid {
		return nil
	}
	if err != nil {
		return fmt.Errorf("transferring leadership to %s: %w", one.name, err)
	}
	for _, write := range writersOf(p.all) {
		if err := write(ctx, 0); err != nil {
			return fmt.Errorf("writing while %s leads: %w", one.name, err)
		}
	}
	return nil
}

// restart stops a node gracefully, starts it again, and waits until the cluster is whole.
func (p *processes) restart(ctx context.Context, one *process) error {
	one.running.Terminate()
	select {
	case <-one.running.Ended():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := p.start(one); err != nil {
		return err
	}
	_, err := p.whole(ctx)
	return err
}

// heartbeat returns the longest heartbeat timeout of all nodes, in seconds.
func (p *processes) heartbeat(ctx context.Context) float64 {
	longest := 0.0
	for _, one := range p.all {
		if now := one.scrape(ctx).value("holdfast_heartbeat_seconds"); !math.IsNaN(now) {
			longest = max(longest, now)
		}
	}
	return longest
}

// whole waits until all nodes are ready and seen as alive, and returns the leader.
func (p *processes) whole(ctx context.Context) (leader *process, err error) {
	err = p.until(ctx, "all nodes are ready and alive", func() bool {
		if leader = p.leaderAmong(ctx, p.all); leader == nil {
			return false
		}
		for _, one := range p.all {
			if one.calls.Ready(ctx, true) != nil {
				return false
			}
		}
		nodes, err := leader.calls.Nodes(ctx)
		alive := 0
		for _, n := range nodes {
			if n.State == "alive" {
				alive++
			}
		}
		return err == nil && alive == len(p.all)
	})
	return leader, err
}

// until waits until ok returns true.
func (p *processes) until(ctx context.Context, what string, ok func() bool) error {
	return poll(ctx, what, failoverPoll, failoverPatience, ok)
}
