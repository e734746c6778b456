package consensus

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Timing of changes to the heartbeat timeout.
const (
	tuneHeartbeatEvery = 2 * time.Second // how often the leader checks whether the timeout should change
	// leaseCheckEvery limits how often the leader checks whether lease_ttl has changed.
	leaseCheckEvery        = 100 * time.Millisecond
	heartbeatChangeTimeout = 15 * time.Second // time to restart raft and hear from a leader again
	// A voter suspects that its heartbeat timeout is too short for an election once it has had no leader for
	// leaderlessMinDuration, and for leaderlessMinTimeouts timeouts.
	leaderlessMinDuration = 3 * time.Second
	leaderlessMinTimeouts = 10
	// A standby starts no election, so it needs few heartbeats. After standbySwitchDelay, it switches to the
	// longest heartbeat timeout. The leader keeps sending heartbeats at the full rate until the standby reports
	// that switch. Without a report, the leader assumes the switch after standbyChecksMin checks in a row,
	// tuneHeartbeatEvery apart.
	standbySwitchDelay = 10 * time.Second
	standbyChecksMin   = 10
)

// TuneHeartbeat sets the other voters' heartbeat timeout to what the fastest majority needs, until ctx ends
// (docs/internals/rules.md#s17). The leader keeps its own timeout, because a change restarts raft and would end
// its term.
func (t *Term) TuneHeartbeat(ctx context.Context) {
	var rule tuning.Rule
	r := t.runtime
	lease := r.View().Config.LeaseTTL
	for first := true; ctx.Err() == nil; r.awaitNextTuning(ctx, lease) {
		if now := r.View().Config.LeaseTTL; now != lease {
			rule.Hurry = now < lease
			lease = now
		}
		answers, missing := r.askVoters(ctx)
		if ctx.Err() != nil {
			return
		}
		votes := append(r.timeoutRequests(answers, missing), t.roundTripTimeouts()...)
		// The first iteration only raises the timeout, because a leader whose timeout is too short may soon be deposed.
		// Any other change can wait until the voters are known.
		early := first
		first = false
		if early && tuning.LongestOf(votes).Heartbeat <= r.Heartbeat() {
			continue
		}
		t.reduceStandbyHeartbeats()
		agreed := r.View().Heartbeat
		// A missing answer normally keeps the timeout from falling. But if the timeout is so long that it prolongs
		// leases, the answers of a majority are enough: one voter that is down must not keep leases long.
		unsure := missing >= len(answers) || missing > 0 && agreed.Timeout <= tuning.Harmless
		unsure = unsure || r.isCatchUpOnTrack() // an election would restart the transfer of the snapshot
		rule.Patience = time.Duration(r.timeoutLoweringDelay.Load())
		next, why := rule.Next(t.clusterTime(), agreed.Timeout, r.Heartbeat(), agreed.Since, votes, unsure)
		if next != agreed.Timeout {
			r.log.Info("changing the heartbeat of all voters", "heartbeat", next, "was", agreed.Timeout, "why", why)
			proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
			_, err := t.Propose(proposing, Fence{}, fsm.Op{
				Actor: fsm.NodeActor(r.cfg.Node), Reason: why[:min(len(why), fsm.ReasonMax)],
				Body: &fsm.SetHeartbeat{Timeout: next},
			})
			cancel()
			if err != nil {
				if ctx.Err() == nil {
					r.log.Warn("a proposal of the leader failed", "what", "heartbeat", "operations", 1, "error", err)
				}
				continue // retried after tuneHeartbeatEvery
			}
			agreed = r.View().Heartbeat
		}
		r.storage.Load().log.SetWriteLimit(logstore.WriteLimit(r.effectiveTimeout()))
		if agreed.Timeout > 0 {
			t.rollOutTimeout(ctx, agreed, answers)
		}
	}
}

// awaitNextTuning waits for tuneHeartbeatEvery, or until lease_ttl differs from the given value.
func (r *Runtime) awaitNextTuning(ctx context.Context, lease time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, tuneHeartbeatEvery)
	defer cancel()
	for view := r.View(); view.Config.LeaseTTL == lease && ctx.Err() == nil; view = r.View() {
		select {
		case <-view.Next():
			wait.Sleep(ctx, leaseCheckEvery)
		case <-ctx.Done():
		}
	}
}

// reduceStandbyHeartbeats makes the leader send fewer heartbeats to servers that do not vote. It needs a feature
// level, because a standby with an older build would time out between two heartbeats.
func (t *Term) reduceStandbyHeartbeats() {
	if t.runtime.View().FeatureLevel < feature.Standbys {
		return
	}
	trips := &t.runtime.server.Load().trans.heartbeats
	for _, s := range t.Servers() {
		trips.recordSuffrage(s.ID, s.Suffrage == raft.Voter)
	}
}

// prepareForPromotion switches a standby to the voters' heartbeat timeout, before the standby is promoted.
func (t *Term) prepareForPromotion(ctx context.Context, s raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, heartbeatChangeTimeout)
	defer cancel()
	t.runtime.server.Load().trans.heartbeats.recordSuffrage(s.ID, true)
	heartbeat := cmp.Or(t.runtime.View().Heartbeat.Timeout, t.runtime.Heartbeat())
	_, err := t.runtime.askVoter(ctx, s, rpc.HeartbeatRequest{Heartbeat: heartbeat, Why: "it is about to vote"})
	return err
}

// rollOutTimeout switches the other voters to the given heartbeat timeout, one at a time, the fastest first.
// Voters that did not answer are left for a later call.
func (t *Term) rollOutTimeout(ctx context.Context, to placement.Heartbeat, answers map[string]rpc.HeartbeatAnswer) {
	others := slices.DeleteFunc(t.otherVoters(), func(s raft.Server) bool {
		answer, ok := answers[string(s.ID)]
		return !ok || answer.Running == to.Timeout || answer.Receiving // restarting raft would abort a snapshot
	})
	slices.SortStableFunc(others, func(a, b raft.Server) int {
		return cmp.Compare(answers[string(a.ID)].Heartbeat, answers[string(b.ID)].Heartbeat)
	})
	for _, s := range others {
		t.changeVoterTimeout(ctx, s, to)
	}
}

// changeVoterTimeout makes a voter change its heartbeat timeout, and waits until the voter has heard from a
// leader again.
func (t *Term) changeVoterTimeout(ctx context.Context, s raft.Server, to placement.Heartbeat) {
	r := t.runtime
	asking, cancel := context.WithTimeout(ctx, heartbeatChangeTimeout)
	defer cancel()
	answer, err := r.askVoter(asking, s, rpc.HeartbeatRequest{Heartbeat: to.Timeout, Why: to.Reason})
	switch {
	case err == nil:
		r.log.Info("a voter changed its heartbeat", "instance", s.ID, "heartbeat", answer.Running)
	case ctx.Err() == nil:
		r.log.Warn("a voter did not change its heartbeat; will retry", "instance", s.ID, "heartbeat", to.Timeout, "error", err)
	}
}

// WatchElections adjusts this node's heartbeat timeout when no leader does so. It runs until ctx ends.
//
// Suppose that n1 and n2 have fast disks and n3 a slow one, so the timeout is short. If n1 dies, n2 needs the vote
// of n3, which cannot write it before the election times out. Without a leader, no longer timeout can be committed
// either. So each voter asks the others, and switches to the timeout that the fastest majority needs. If that does
// not help, it tries a longer one.
//
// The leader does not update standbys, so a standby also adopts the committed timeout here. With a shorter one, it
// would time out between two heartbeats.
func (r *Runtime) WatchElections(ctx context.Context) error {
	r.findVoterNames(ctx)
	var patience tuning.Patience
	since := r.cfg.Elapsed()
	began := since
	standby := since // when this node last was a voter, or changed its timeout
	last := r.Heartbeat()
	for beat.Wait(ctx, time.Second) {
		now, votes, running := r.cfg.Elapsed(), r.isVoter(), r.Heartbeat()
		r.timeoutLoweringDelay.Store(int64(patience.Observe(now-began, r.View().Heartbeat.Timeout)))
		if votes || running != last {
			standby, last = now, running
		}
		if want, why := r.standbyTimeout(now - standby); !votes && want != running {
			if err := r.SetHeartbeat(ctx, want, why); err != nil && ctx.Err() == nil {
				return err
			}
		}
		if r.Leader() != nil && r.View().Term == r.Raft().CurrentTerm() || !votes {
			since = now
			continue
		}
		if now-since < max(time.Second, 3*running) {
			continue
		}
		stuck := r.Leader() == nil && now-since >= max(leaderlessMinDuration, leaderlessMinTimeouts*running)
		longer := r.timeoutForElection(ctx, running, stuck)
		if stuck {
			since = now
		}
		if longer == running || r.IsLeader() {
			continue
		}
		since = now
		r.log.Warn("no leader elected although a majority answers: trying a longer heartbeat", "heartbeat", longer, "was", running)
		if err := r.SetHeartbeat(ctx, longer, "no leader was elected with "+running.String()); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// standbyTimeout returns the heartbeat timeout that a standby should use. age is how long this node has been a
// standby with its current timeout.
func (r *Runtime) standbyTimeout(age time.Duration) (heartbeat time.Duration, why string) {
	running, agreed := r.Heartbeat(), r.View().Heartbeat
	_, receiving := r.Receiving() // restarting raft would abort the transfer of a snapshot
	switch {
	case agreed.Timeout == 0 || running == tuning.Longest || receiving:
		return running, ""
	case age > standbySwitchDelay:
		return tuning.Longest, "a standby starts no election"
	}
	return tuning.Step(agreed.Timeout), agreed.Reason
}

// timeoutForElection returns a heartbeat timeout with which the voters may elect a leader. It returns the
// running timeout if no majority answers, or if some voter leads. stuck means that elections with the running
// timeout have failed for a while; the timeout then rises even if no voter's measurements ask for that.
func (r *Runtime) timeoutForElection(ctx context.Context, running time.Duration, stuck bool) time.Duration {
	answers, missing := r.askVoters(ctx)
	led := slices.ContainsFunc(slices.Collect(maps.Values(answers)), func(a rpc.HeartbeatAnswer) bool { return a.Leads })
	if len(answers) <= missing || led {
		return running
	}
	// Step rounds to a timeout that raft accepts, whatever the voters have answered.
	longest := max(running, tuning.Step(tuning.LongestOf(r.timeoutRequests(answers, missing)).Heartbeat))
	if !stuck {
		return longest
	}
	for _, a := range answers {
		longest = max(longest, tuning.Step(a.Running))
	}
	if longest == running {
		return tuning.Above(running)
	}
	return longest
}

// isVoter reports whether this node is a voter.
func (r *Runtime) isVoter() bool {
	for _, s := range r.votingServers() {
		if string(s.ID) == r.Instance() {
			return true
		}
	}
	return false
}
