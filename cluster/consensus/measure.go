package consensus

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Settings for measuring this node's disk and timers.
const (
	lagSampleEvery       = 200 * time.Millisecond
	startupSamples       = 5 // number of writes and timers that initialHeartbeatTimeout measures
	startupTimerDuration = 2 * time.Millisecond
	askVoterTimeout      = time.Second
	// standbyLagSampleEvery replaces lagSampleEvery on a standby, because no election depends on a standby's
	// timers.
	standbyLagSampleEvery = time.Second
)

// timerLag is how late timers fire under load. Heartbeats and elections depend on timers.
type timerLag struct{ longWindow, shortWindow tuning.RecentMax }

// WatchTimers measures how late timers fire, until ctx ends.
func (r *Runtime) WatchTimers(ctx context.Context) error {
	for ctx.Err() == nil {
		every := lagSampleEvery
		if r.Heartbeat() == tuning.Longest && !r.isVoter() {
			every = standbyLagSampleEvery
		}
		if late := r.timerDelay(ctx, time.Until(beat.Next(ctx, every))); late < tuning.Stall {
			r.timerLag.longWindow.Add(time.Now(), late)
			r.timerLag.shortWindow.Add(time.Now(), late)
		}
	}
	return nil
}

// Lag returns how late timers have fired in the last few seconds.
func (r *Runtime) Lag() time.Duration { return r.timerLag.shortWindow.Get(time.Now()) }

// timerDelay returns how late a timer fires.
func (r *Runtime) timerDelay(ctx context.Context, timer time.Duration) time.Duration {
	began := r.cfg.Elapsed()
	if !wait.Sleep(ctx, timer) {
		return 0
	}
	return max(r.cfg.Elapsed()-began-timer, 0)
}

// initialHeartbeatTimeout returns the heartbeat timeout to start raft with: the last one that this node used,
// or else the configured one. Without either, it briefly measures the disk and the timers.
func (r *Runtime) initialHeartbeatTimeout(dir *datadir.Dir) (time.Duration, error) {
	kept, err := dir.Heartbeat()
	if known := cmp.Or(kept, r.cfg.Heartbeat.Heartbeat); err != nil || known > 0 {
		return known, err
	}
	writes, delays := make([]time.Duration, startupSamples), make([]time.Duration, startupSamples)
	for i := range startupSamples {
		began := time.Now()
		if err := dir.Probe(); err != nil {
			return 0, err
		}
		writes[i] = time.Since(began)
		delays[i] = r.timerDelay(context.Background(), startupTimerDuration)
	}
	slices.Sort(writes)
	slices.Sort(delays)
	// Take the medians, so that one outlier does not count.
	m := tuning.Measurements{Write: writes[startupSamples/2], Lag: delays[startupSamples/2]}
	report := m.Report().AtLeast(placement.DefaultConfig().LeaseTTL)
	r.log.Info("measured disk and timers", "write", m.Write, "timer_delay", m.Lag, "heartbeat", report.Heartbeat)
	return report.Heartbeat, nil
}

// minHeartbeatTimeout returns the shortest heartbeat timeout that this node needs. Only the measurements of the
// last few seconds can raise the timeout; older ones merely keep it from falling.
func (r *Runtime) minHeartbeatTimeout() tuning.Report {
	if r.cfg.Heartbeat.Heartbeat > 0 {
		return r.cfg.Heartbeat
	}
	log, now := r.storage.Load().log, time.Now()
	recent := tuning.Measurements{Write: log.SlowWrite(), Lag: r.timerLag.longWindow.Get(now)}
	if r.cfg.CheckTime != nil { // an idle cluster writes no log
		recent.Write = max(recent.Write, r.cfg.CheckTime())
	}
	keep, raise := recent.Report(), tuning.Measurements{Write: log.FreshWrite(), Lag: r.Lag()}.Report()
	keep.Heartbeat = min(keep.Heartbeat, r.effectiveTimeout())
	if raise.Heartbeat > keep.Heartbeat {
		keep = raise
	}
	return keep.AtLeast(r.View().Config.LeaseTTL)
}

// timeoutRequests returns the requests for a heartbeat timeout that must be satisfied: those of the fastest
// majority, and those of voters that are configured with a fixed timeout.
func (r *Runtime) timeoutRequests(answers map[string]rpc.HeartbeatAnswer, missing int) []tuning.Vote {
	var all, fixed []tuning.Vote
	for _, s := range r.Servers() {
		if answer, ok := answers[s.Instance]; ok {
			all = append(all, tuning.Vote{Node: cmp.Or(s.Node, placement.NodeID(s.Address)), Report: answer.Report})
			if answer.Fixed {
				fixed = append(fixed, all[len(all)-1])
			}
		}
	}
	return append(fixed, tuning.Majority(all, len(answers)+missing)...)
}

// roundTripTimeouts returns the heartbeat timeouts that this leader needs for its round trips to the nearest
// majority.
func (t *Term) roundTripTimeouts() []tuning.Vote {
	r := t.runtime
	if r.cfg.Heartbeat.Heartbeat > 0 {
		return nil
	}
	var trips []tuning.Vote
	for _, s := range r.Servers() {
		if s.Voter {
			m := tuning.Measurements{
				Trip: r.server.Load().trans.heartbeats.estimateRoundTrip(raft.ServerID(s.Instance)), Peer: string(s.Node),
			}
			trips = append(trips, tuning.Vote{Node: r.cfg.Node, Report: m.Report()})
		}
	}
	return tuning.Majority(trips, len(trips))
}

// AnswerHeartbeat tells another node which heartbeat timeout this node needs, and what it knows of the leader. The
// caller is the leader, or a voter that has lost its leader. If the request sets a new timeout, AnswerHeartbeat
// returns once raft has restarted with it and has heard from a leader.
func (r *Runtime) AnswerHeartbeat(ctx context.Context, _ transport.Identity, asked rpc.HeartbeatRequest) (rpc.HeartbeatAnswer, error) {
	if r.server.Load() == nil {
		return rpc.HeartbeatAnswer{}, ErrStopped
	}
	if asked.Heartbeat != 0 && r.stopping.Load() && !r.isVoter() { // refuse a promotion; see RefuseVote
		return rpc.HeartbeatAnswer{}, ErrStopped
	}
	if h := asked.Heartbeat; h != 0 && h != r.Heartbeat() {
		if h != tuning.Step(h) || r.IsLeader() {
			return rpc.HeartbeatAnswer{}, &rpc.RefusedError{Code: placement.Invalid, Detail: "only a follower can change its heartbeat on request, and only to a standard step"}
		}
		if err := r.SetHeartbeat(ctx, h, asked.Why); err != nil {
			return rpc.HeartbeatAnswer{}, err
		}
		for changed := r.leaderNotifier.Next(); r.Leader() == nil; changed = r.leaderNotifier.Next() {
			select {
			case <-changed:
			case <-ctx.Done():
				return rpc.HeartbeatAnswer{}, r.NotLeader()
			}
		}
	}
	_, receiving := r.Receiving()
	s := r.server.Load()
	return rpc.HeartbeatAnswer{
		Report: r.minHeartbeatTimeout(), Running: r.Heartbeat(), Fixed: r.cfg.Heartbeat.Heartbeat > 0,
		Leads: r.IsLeader(), Receiving: receiving,
		Lost: string(s.disconnectedLeader()), LastIndex: s.raft.LastIndex(),
		Silence: r.isLeaderSilent(s), Candidate: s.raft.State() == raft.Candidate,
		// Term is read after Candidate, so that a candidate in an early election always reports its new term.
		Term: max(s.raft.CurrentTerm(), r.earlyElectionTerm.Load()),
	}, nil
}

// RefuseVote makes this node refuse a promotion to voter, because it is about to stop.
func (r *Runtime) RefuseVote() { r.stopping.Store(true) }

// askVoters asks all voters of the raft configuration concurrently and counts those that
// do not answer.
func (r *Runtime) askVoters(ctx context.Context) (answers map[string]rpc.HeartbeatAnswer, missing int) {
	return r.askGivenVoters(ctx, r.votingServers(), func(int) {})
}

// askGivenVoters is like askVoters, but asks only the given voters. After each answer, it calls progress with
// the number of answers so far.
func (r *Runtime) askGivenVoters(
	ctx context.Context, voters []raft.Server, progress func(answered int),
) (answers map[string]rpc.HeartbeatAnswer, missing int) {
	type reply struct {
		instance string
		answer   rpc.HeartbeatAnswer
		err      error
	}
	asking, cancel := context.WithTimeout(ctx, askVoterTimeout)
	defer cancel()
	replies := make(chan reply)
	for _, s := range voters {
		go func() { // ends within askVoterTimeout; the loop below receives every reply
			a, err := r.askVoter(asking, s, rpc.HeartbeatRequest{})
			replies <- reply{string(s.ID), a, err}
		}()
	}
	answers = map[string]rpc.HeartbeatAnswer{}
	for range voters {
		if o := <-replies; o.err == nil {
			answers[o.instance] = o.answer
			progress(len(answers))
		} else {
			missing++
		}
	}
	return answers, missing
}

func (r *Runtime) askVoter(ctx context.Context, s raft.Server, request rpc.HeartbeatRequest) (rpc.HeartbeatAnswer, error) {
	if string(s.ID) == r.Instance() {
		return r.AnswerHeartbeat(ctx, transport.Identity{}, request)
	}
	to := r.Target(string(s.ID))
	return rpc.CallTargetOften[rpc.HeartbeatAnswer](ctx, r.caller.Load(), to, rpc.MethodHeartbeat, request)
}
