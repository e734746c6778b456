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

// Times of heartbeat changes.
const (
	tuneEvery = 2 * time.Second // between two checks by the leader
	// leaseCheckEvery limits how often the leader looks for another lease_ttl while the state changes.
	leaseCheckEvery = 100 * time.Millisecond
	changeTimeout   = 15 * time.Second // for a server to change its heartbeat and hear from a leader again
	// A voter that has had no leader for both this time and this many heartbeats checks
	// whether its heartbeat is too short for an election to succeed.
	leaderlessMin        = 3 * time.Second
	leaderlessHeartbeats = 10
	// A standby starts no election, so it needs few heartbeats. It switches to the longest
	// heartbeat after standbyAfter. The leader sends it fewer only after standbyRounds of
	// tuneEvery since its last absence, when the standby has switched, or as soon as it reports that.
	standbyAfter  = 10 * time.Second
	standbyRounds = 10
)

// TuneHeartbeat keeps the other voters on the heartbeat that the fastest majority needs, until ctx
// ends (docs/internals/rules.md#s17). The leader keeps its own, because a change would end its term.
func (t *Term) TuneHeartbeat(ctx context.Context) {
	var rule tuning.Rule
	r := t.runtime
	lease := r.View().Config.LeaseTTL
	for first := true; ctx.Err() == nil; r.awaitTuning(ctx, lease) {
		if now := r.View().Config.LeaseTTL; now != lease {
			rule.Hurry = now < lease
			lease = now
		}
		answers, missing := r.askVoters(ctx)
		if ctx.Err() != nil {
			return
		}
		votes := append(r.votes(answers, missing), t.tripVotes()...)
		// A leader whose heartbeat is too short may not last, so raise it at once. Anything
		// else can wait until the voters are known.
		early := first
		first = false
		if early && tuning.LongestOf(votes).Heartbeat <= r.Heartbeat() {
			continue
		}
		t.spareStandbys()
		agreed := r.View().Heartbeat
		// One voter that is down must not keep leases long.
		unsure := missing >= len(answers) || missing > 0 && agreed.Timeout <= tuning.Harmless
		unsure = unsure || r.hasUsefulTransfer() // it would start over under the next leader
		rule.Patience = time.Duration(r.patience.Load())
		next, why := rule.Next(t.stamp(), agreed.Timeout, r.Heartbeat(), agreed.Since, votes, unsure)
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
				continue // retried in the next round
			}
			agreed = r.View().Heartbeat
		}
		r.storage.Load().log.SetWriteLimit(logstore.WriteLimit(r.timeout()))
		if agreed.Timeout > 0 {
			t.spreadHeartbeat(ctx, agreed, answers)
		}
	}
}

// awaitTuning waits until the next check is due, or lease_ttl is no longer lease.
func (r *Runtime) awaitTuning(ctx context.Context, lease time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, tuneEvery)
	defer cancel()
	for view := r.View(); view.Config.LeaseTTL == lease && ctx.Err() == nil; view = r.View() {
		select {
		case <-view.Next():
			wait.Sleep(ctx, leaseCheckEvery)
		case <-ctx.Done():
		}
	}
}

// spareStandbys makes the leader send fewer heartbeats to servers that do not vote. With
// an older build, they would lose their leader between two heartbeats.
func (t *Term) spareStandbys() {
	if t.runtime.View().FeatureLevel < feature.Standbys {
		return
	}
	trips := &t.runtime.server.Load().trans.trips
	for _, s := range t.Servers() {
		trips.countRound(s.ID, s.Suffrage == raft.Voter)
	}
}

// prepareVoter switches a standby to the heartbeat of the voters before it becomes one.
func (t *Term) prepareVoter(ctx context.Context, s raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	t.runtime.server.Load().trans.trips.countRound(s.ID, true)
	heartbeat := cmp.Or(t.runtime.View().Heartbeat.Timeout, t.runtime.Heartbeat())
	_, err := t.runtime.askVoter(ctx, s, rpc.HeartbeatRequest{Heartbeat: heartbeat, Why: "it is about to vote"})
	return err
}

// spreadHeartbeat updates the voters that run with another heartbeat, one at a time, the fastest
// first. Voters that did not answer are updated once they do.
func (t *Term) spreadHeartbeat(ctx context.Context, to placement.Heartbeat, answers map[string]rpc.HeartbeatAnswer) {
	others := slices.DeleteFunc(t.otherVoters(), func(s raft.Server) bool {
		answer, ok := answers[string(s.ID)]
		return !ok || answer.Running == to.Timeout || answer.Receiving // a change would end the transfer
	})
	slices.SortStableFunc(others, func(a, b raft.Server) int {
		return cmp.Compare(answers[string(a.ID)].Heartbeat, answers[string(b.ID)].Heartbeat)
	})
	for _, s := range others {
		t.changeVoter(ctx, s, to)
	}
}

// changeVoter makes a voter change its heartbeat, and waits until it has heard from this leader again.
func (t *Term) changeVoter(ctx context.Context, s raft.Server, to placement.Heartbeat) {
	r := t.runtime
	asking, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	answer, err := r.askVoter(asking, s, rpc.HeartbeatRequest{Heartbeat: to.Timeout, Why: to.Reason})
	switch {
	case err == nil:
		r.log.Info("a voter changed its heartbeat", "instance", s.ID, "heartbeat", answer.Running)
	case ctx.Err() == nil:
		r.log.Warn("a voter did not change its heartbeat; will retry", "instance", s.ID, "heartbeat", to.Timeout, "error", err)
	}
}

// WatchElections runs until ctx ends. It helps voters that cannot elect or keep a leader because
// their heartbeat is too short for their disks, as when a fast voter dies and a slow one is needed.
// Nothing can be committed without a leader, so each voter asks the others and switches to the
// heartbeat that the fastest majority needs; if that does not help, to a longer one. The leader does
// not update standbys, so a standby adopts the committed heartbeat by itself: with a
// shorter one, it would lose its leader between two heartbeats.
func (r *Runtime) WatchElections(ctx context.Context) error {
	r.findVoterNames(ctx)
	var patience tuning.Patience
	since := r.cfg.Elapsed()
	began, standby, last := since, since, r.Heartbeat() // since when it has not voted, with that heartbeat
	for beat.Wait(ctx, time.Second) {
		now, votes, running := r.cfg.Elapsed(), r.isVoter(), r.Heartbeat()
		r.patience.Store(int64(patience.Observe(now-began, r.View().Heartbeat.Timeout)))
		if votes || running != last {
			standby, last = now, running
		}
		if want, why := r.standbyHeartbeat(now - standby); !votes && want != running {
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
		stuck := r.Leader() == nil && now-since >= max(leaderlessMin, leaderlessHeartbeats*running)
		longer := r.longerHeartbeat(ctx, running, stuck)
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

// standbyHeartbeat returns the heartbeat that a standby should run with. age is how long
// it has been a standby.
func (r *Runtime) standbyHeartbeat(age time.Duration) (heartbeat time.Duration, why string) {
	running, agreed := r.Heartbeat(), r.View().Heartbeat
	_, receiving := r.Receiving() // a change would end the transfer
	switch {
	case agreed.Timeout == 0 || running == tuning.Longest || receiving:
		return running, ""
	case age > standbyAfter:
		return tuning.Longest, "a standby starts no election"
	}
	return tuning.Step(agreed.Timeout), agreed.Reason
}

// longerHeartbeat returns a heartbeat with which the voters may elect a leader, or the running one
// if no majority answers, or if only this node is without one. stuck says that the running one has
// had its chance.
func (r *Runtime) longerHeartbeat(ctx context.Context, running time.Duration, stuck bool) time.Duration {
	answers, missing := r.askVoters(ctx)
	led := slices.ContainsFunc(slices.Collect(maps.Values(answers)), func(a rpc.HeartbeatAnswer) bool { return a.Leads })
	if len(answers) <= missing || led {
		return running
	}
	// raft must be able to run with it, whatever the answers say
	longest := max(running, tuning.Step(tuning.LongestOf(r.votes(answers, missing)).Heartbeat))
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
