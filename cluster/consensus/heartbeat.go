package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of heartbeat changes.
const (
	tuneEvery     = 2 * time.Second  // between two checks by the leader
	changeTimeout = 15 * time.Second // for a server to change its heartbeat and hear from a leader again
	// A voter that has had no leader for both this time and this many heartbeats checks
	// whether its heartbeat is too short for an election to succeed.
	leaderlessMin        = 3 * time.Second
	leaderlessHeartbeats = 10
	// A standby starts no election, so it needs few heartbeats. It switches to the longest
	// heartbeat after standbyAfter. The leader sends it fewer only after standbyRounds of
	// tuneEvery, when the standby has switched.
	standbyAfter  = 10 * time.Second
	standbyRounds = 10
)

// TuneHeartbeat keeps all voters on the same heartbeat until ctx ends: the longest that
// any of them requests (docs/SAFETY.md#s17).
func (t *Term) TuneHeartbeat(ctx context.Context) {
	var rule tuning.Rule
	r := t.runtime
	for first := true; ctx.Err() == nil; wait.Sleep(ctx, tuneEvery) {
		answers, missing := r.askVoters(ctx)
		if ctx.Err() != nil {
			return
		}
		// A leader whose heartbeat is too short may not last, so raise it at once. Anything
		// else can wait until the voters are known.
		early := first
		first = false
		if early && tuning.LongestOf(r.votes(r.View(), answers)).Heartbeat <= r.Heartbeat() {
			continue
		}
		t.spareStandbys()
		view := r.View()
		agreed := view.Heartbeat
		next, why := rule.Next(t.stamp(), agreed.Timeout, r.Heartbeat(), agreed.Since, r.votes(view, answers), missing > 0)
		if next != agreed.Timeout {
			r.log.Info("changing the heartbeat of all voters", "heartbeat", next, "was", agreed.Timeout, "why", why)
			proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
			_, err := t.Propose(proposing, Fence{}, fsm.Op{
				Actor: fsm.NodeActor(r.cfg.Node), Reason: why[:min(len(why), fsm.ReasonMax)],
				Body: &fsm.SetHeartbeat{Timeout: next},
			})
			cancel()
			if err != nil {
				continue // retried in the next round
			}
			view = r.View()
		}
		if view.Heartbeat.Timeout > 0 {
			t.spreadHeartbeat(ctx, view.Heartbeat, answers)
		}
	}
}

// spareStandbys makes the leader send fewer heartbeats to servers that do not vote. With
// an older build, they would lose their leader between two heartbeats.
func (t *Term) spareStandbys() {
	if t.runtime.View().FeatureLevel < 2 {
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
	_, err := t.runtime.askVoter(ctx, s, rpc.HeartbeatRequest{Heartbeat: t.runtime.Heartbeat(), Why: "it is about to vote"})
	return err
}

// votes returns the answers in the order of the raft configuration.
func (r *Runtime) votes(view *fsm.View, answers map[string]rpc.HeartbeatAnswer) []tuning.Vote {
	nodes := NodesByInstance(view)
	var votes []tuning.Vote
	for _, s := range r.votingServers() {
		answer, ok := answers[string(s.ID)]
		if !ok {
			continue
		}
		vote := tuning.Vote{Node: placement.NodeID(s.Address), Report: answer.Report}
		if node := nodes[string(s.ID)]; node != nil {
			vote.Node = node.ID
		}
		votes = append(votes, vote)
	}
	return votes
}

// spreadHeartbeat updates the voters that run with another heartbeat, one at a time,
// waiting for each to confirm. Voters that did not answer are updated once they do. The
// leader itself comes last, after it has transferred leadership.
func (t *Term) spreadHeartbeat(ctx context.Context, to placement.Heartbeat, answers map[string]rpc.HeartbeatAnswer) {
	r := t.runtime
	others := 0
	for _, s := range r.votingServers() {
		answer, ok := answers[string(s.ID)]
		if string(s.ID) == r.Instance() || !ok {
			continue
		}
		others++
		if answer.Running == to.Timeout {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, changeTimeout)
		answer, err := r.askVoter(asking, s, rpc.HeartbeatRequest{Heartbeat: to.Timeout, Why: to.Reason})
		cancel()
		if err != nil {
			if ctx.Err() == nil {
				r.log.Warn("a voter did not change its heartbeat; will retry", "instance", s.ID, "heartbeat", to.Timeout, "error", err)
			}
			return
		}
		r.log.Info("a voter changed its heartbeat", "instance", s.ID, "heartbeat", answer.Running)
	}
	switch running := r.Heartbeat(); {
	case running == to.Timeout:
	case len(r.votingServers()) == 1:
		// No other server can lead. The change ends this term, so do not wait for it.
		select {
		case r.changes <- heartbeatChange{to.Timeout, to.Reason, make(chan error, 1)}:
		case <-ctx.Done():
		}
	case others == 0:
		// No other voter answers, so leadership cannot be transferred yet.
	default:
		if err := t.TransferLeadership(ctx, nil); err != nil && ctx.Err() == nil {
			r.log.Info("cannot transfer leadership to change the heartbeat; will retry", "error", err)
		}
	}
}

// WatchElections runs until ctx ends. It helps voters that cannot elect a leader because
// their heartbeat is too short for their disks. Nothing can be committed without a
// leader, so each voter asks the others and switches to the longest heartbeat that any of
// them needs or uses; if all use the same, it switches to the next step. The leader does
// not update standbys, so a standby adopts the committed heartbeat by itself: with a
// shorter one, it would lose its leader between two heartbeats.
func (r *Runtime) WatchElections(ctx context.Context) error {
	since := r.cfg.Elapsed()
	standby, last := since, r.Heartbeat() // since when it has not voted, with that heartbeat
	for wait.Sleep(ctx, time.Second) {
		now, votes, running := r.cfg.Elapsed(), r.isVoter(), r.Heartbeat()
		if votes || running != last {
			standby, last = now, running
		}
		if want, why := r.standbyHeartbeat(now - standby); !votes && want != running {
			if err := r.SetHeartbeat(ctx, want, why); err != nil && ctx.Err() == nil {
				return err
			}
		}
		if r.Leader() != nil || !votes {
			since = now
			continue
		}
		if now-since < max(leaderlessMin, leaderlessHeartbeats*running) {
			continue
		}
		since = now
		longer := r.longerHeartbeat(ctx, running)
		if longer == running || r.Leader() != nil {
			continue
		}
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
	switch {
	case agreed.Timeout == 0 || running == tuning.Longest:
		return running, ""
	case age > standbyAfter:
		return tuning.Longest, "a standby starts no election"
	}
	return tuning.Step(agreed.Timeout), agreed.Reason
}

// longerHeartbeat returns a heartbeat with which the voters may elect a leader, or the
// running one if no majority answers.
func (r *Runtime) longerHeartbeat(ctx context.Context, running time.Duration) time.Duration {
	answers, missing := r.askVoters(ctx)
	if len(answers) <= missing {
		return running // without a majority, no heartbeat would help
	}
	longest := time.Duration(0)
	for _, a := range answers {
		longest = max(longest, a.Heartbeat, a.Running)
	}
	longest = tuning.Step(longest) // raft must be able to run with it, whatever the answers say
	if longest <= running {
		longest = tuning.Above(running)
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
