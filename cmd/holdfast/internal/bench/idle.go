package bench

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// IdleConfig configures [Idle].
type IdleConfig struct {
	Setup

	Nodes   int           // number of processes
	Streams int           // event streams that receive nothing; 0 = not measured
	Quiet   time.Duration // for which log entries are counted after an upload; 0 = not measured
}

// Limits of three idle nodes, in processor time per second.
const (
	leaderIdleLimit   = 0.03
	followerIdleLimit = 0.015
)

const (
	streamsMax  = 4096             // a node accepts no more
	timedWrites = 500              // for one median
	quietAfter  = 70 * time.Second // by then, the timers that an upload starts have ended
)

// DefaultIdle returns the sizes to which the limits apply.
func DefaultIdle() IdleConfig { return IdleConfig{Nodes: 3, Streams: 4000} }

// Validate returns an error for the first field that is out of range. It begins with the name
// of the command-line flag.
func (c IdleConfig) Validate() error {
	switch {
	case c.Nodes < FailoverNodesMin || c.Nodes > OwnersNodesMax:
		return fmt.Errorf("nodes: %d is not within %d..%d", c.Nodes, FailoverNodesMin, OwnersNodesMax)
	case c.Streams < 0 || c.Streams > streamsMax:
		return fmt.Errorf("streams: %d is not within 0..%d", c.Streams, streamsMax)
	case c.Quiet < 0 || c.Quiet > LengthMax:
		return fmt.Errorf("count-entries: %v is not within 0s..%v", c.Quiet, LengthMax)
	}
	return nil
}

// Idle measures what a cluster and its watchers cost while nothing happens.
func Idle(ctx context.Context, cfg IdleConfig) (*Report, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p, err := startProcesses(ctx, FailoverConfig{Setup: cfg.Setup, Nodes: cfg.Nodes, Profile: string(cluster.ProfileAuto)})
	if err != nil {
		return nil, err
	}
	defer p.close()
	r := new(Report)
	err = p.idleProcessors(ctx, r)
	if err == nil && cfg.Quiet > 0 {
		err = p.idleLog(ctx, cfg.Quiet, r)
	}
	if err == nil && cfg.Streams > 0 {
		err = p.idleStreams(ctx, cfg.Streams, r)
	}
	return r, err
}

func (p *processes) idleProcessors(ctx context.Context, r *Report) error {
	p.cfg.progress("measuring processor time for %v", costLength)
	used, err := p.cost(ctx)
	if err != nil {
		return err
	}
	leader := Figure{Key: "leader_cpu", What: "processor time per second, leader", Value: used.leader, Unit: Seconds}
	others := Figure{Key: "follower_cpu", What: "the same, mean of the others", Value: (used.all - used.leader) / float64(len(p.all)-1), Unit: Seconds}
	if len(p.all) == DefaultIdle().Nodes {
		leader.Goal, leader.Limit = AtMost, leaderIdleLimit
		others.Goal, others.Limit = AtMost, followerIdleLimit
	}
	r.add(Figure{Key: "nodes", What: "nodes", Value: float64(len(p.all))}, leader, others)
	return p.addHeartbeat(ctx, r, "heartbeat_seconds", "heartbeat timeout")
}

// addHeartbeat reports the heartbeat, if the leader has chosen one. A longer one costs less.
func (p *processes) addHeartbeat(ctx context.Context, r *Report, key, what string) error {
	status, err := p.all[0].patient.Status(ctx)
	if err == nil && status.Heartbeat != nil {
		r.add(Figure{Key: key, What: what, Value: time.Duration(status.Heartbeat.Timeout).Seconds(), Unit: Seconds})
	}
	return err
}

// idleLog counts the entries that are still written long after an upload.
func (p *processes) idleLog(ctx context.Context, length time.Duration, r *Report) error {
	p.cfg.progress("uploading a content, then waiting for %v", quietAfter+length)
	if err := p.all[0].putNew(ctx, "uploaded", 2); err != nil {
		return err
	}
	var index [2]uint64
	for i, d := range []time.Duration{quietAfter, length} {
		if err := sleep.For(ctx, d); err != nil {
			return err
		}
		status, err := p.all[0].patient.Status(ctx)
		if err != nil {
			return err
		}
		index[i] = status.Index
	}
	what := fmt.Sprintf("log entries %v to %v after an upload", quietAfter, quietAfter+length)
	r.add(Figure{Key: "log_entries", What: what, Value: float64(index[1] - index[0]), Goal: AtMost})
	return nil
}

// idleStreams times writes before and after opening event streams that they do not concern.
func (p *processes) idleStreams(ctx context.Context, streams int, r *Report) error {
	p.cfg.progress("writing with 0 and %d event streams", streams)
	leader, err := p.whole(ctx)
	if err != nil {
		return err
	}
	without, err := p.medianWrite(ctx, leader.writer("alone"))
	if err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	for i := range streams {
		if err := leader.openStream(watching); err != nil {
			return fmt.Errorf("open event stream %d of %d: %w; use fewer --streams, or raise the limit of open files", i+1, streams, err)
		}
	}
	with, err := p.medianWrite(ctx, leader.writer("watched"))
	if err != nil {
		return err
	}
	r.add(
		Figure{Key: "write_seconds", What: "median write", Value: without, Unit: Seconds},
		Figure{
			Key: "streams_write_seconds", What: fmt.Sprintf("the same, with %d idle event streams", streams),
			Value: with, Unit: Seconds, Limit: without, Against: "without them",
		},
	)
	return p.addHeartbeat(ctx, r, "streams_heartbeat_seconds", "heartbeat timeout after that")
}

// openStream watches chains that do not exist. The stream stays open until ctx ends.
func (one *process) openStream(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+one.http+"/v1/events?prefix=none-", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := one.web.Do(req)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { resp.Body.Close() })
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the node answered %s", resp.Status)
	}
	return nil
}

// medianWrite returns the median seconds of a write. A write that fails, as when the leader
// changes, is repeated, and that time counts.
func (p *processes) medianWrite(ctx context.Context, do write) (float64, error) {
	seconds := make([]float64, timedWrites)
	for n := range seconds {
		began := time.Now()
		if err := p.until(ctx, "a write succeeds", func() bool { return do(ctx, n) == nil }); err != nil {
			return 0, err
		}
		seconds[n] = time.Since(began).Seconds()
	}
	return median(seconds), nil
}
