package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Timing of early elections.
const (
	campaignCheckEvery     = 50 * time.Millisecond
	deadLeaderCheckEvery   = 10 * time.Millisecond
	voterAnswerWaitDivisor = 4 // askSurvivors waits at least a quarter of the heartbeat timeout
)

// WatchLeader starts an election when the leader has died or fallen silent, sooner than raft would. It returns
// when ctx ends.
//
// When the leader's process dies, its streams end and its port refuses connections. Neither is proof on its own: a
// network may cut streams, and a busy host is slow to accept. So a follower also asks the other voters whether
// they have lost their streams from the leader. A false alarm would cost one election.
//
// A silent leader is replaced as soon as a majority has heard nothing for a heartbeat timeout. raft takes longer,
// because each follower checks its timeout at a random moment. Suppose that leader n1 falls silent, and n2 notices
// first. n3 refuses to vote for n2 until its own check, because it still believes that n1 leads.
func (r *Runtime) WatchLeader(ctx context.Context) error {
	var listening sync.WaitGroup
	defer listening.Wait()
	listening.Go(func() { r.watchLeaderSilence(ctx) })
	for ctx.Err() == nil {
		missed := r.leaderMissing.Next()
		s := r.server.Load()
		if leader := s.missingLeader(); leader != "" && r.isVoter() {
			r.tryEarlyElection(ctx, s, leader)
		}
		select {
		case <-missed:
		case <-ctx.Done():
		}
	}
	return nil
}

// LeaderDisconnected reports whether this follower has a leader from which no stream is open. It must not be
// called before Open.
func (r *Runtime) LeaderDisconnected() bool { return r.server.Load().disconnectedLeader() != "" }

// disconnectedLeader returns the leader of this follower if no stream from it is open, or else "".
func (s *server) disconnectedLeader() raft.ServerID {
	if _, leader := s.raft.LeaderWithID(); s.raft.State() == raft.Follower && !s.streams.isConnected(leader) {
		return leader
	}
	return ""
}

// missingLeader returns this follower's leader if no stream from the leader is open, or its heartbeats are
// overdue. Otherwise it returns "".
func (s *server) missingLeader() raft.ServerID {
	if _, leader := s.raft.LeaderWithID(); s.raft.State() == raft.Follower && s.isLeaderOverdue() {
		return leader
	}
	return s.disconnectedLeader()
}

// tryEarlyElection starts an election if the leader is dead or silent, and this voter is the chosen successor.
// It gives up when the leader is back or replaced, or after one heartbeat timeout.
func (r *Runtime) tryEarlyElection(ctx context.Context, s *server, leader raft.ServerID) {
	began, term := time.Now(), s.raft.CurrentTerm()
	missed := func() bool {
		return s.missingLeader() == leader && s.raft.CurrentTerm() == term && r.server.Load() == s
	}
	ctx, cancel := context.WithTimeout(ctx, s.heartbeatTimeout)
	defer cancel()
	r.caller.Store(transport.NewCaller(r.cfg.Port)) // dial anew: a dead pooled stream would hide a live voter
	for gone := false; missed() && ctx.Err() == nil; wait.Sleep(ctx, deadLeaderCheckEvery) {
		if !gone && s.disconnectedLeader() == leader {
			gone = r.cfg.Port.Gone(ctx, r.Target(string(leader))) // sticky: the leader may restart and reopen its port
		}
		if !gone && !s.isLeaderOverdue() {
			continue
		}
		// Start asking the voters before the heartbeat timeout has passed. That opens the streams to them, so no time
		// is lost on dialing when the election is due.
		answers := r.askSurvivors(ctx, s, leader, gone)
		if !r.isSuccessor(answers, term) || r.shouldDelayCampaign(s, term+1) || !missed() {
			continue
		}
		switch {
		case gone && allLostLeader(answers, leader):
			r.log.Info("the leader's process has ended: starting an election early",
				"leader", leader, "after", time.Since(began))
		case r.majorityFindsLeaderSilent(answers) && r.isLeaderSilent(s):
			r.log.Info("the leader is silent: starting an election", "leader", leader, "for", s.leaderSilence())
		default:
			continue
		}
		r.earlyElectionTerm.Store(term + 1)
		s.trans.startElection(ctx)
		return
	}
}

// askSurvivors asks the voters for their election status, and returns the answers by instance, without the
// leader's. If the leader answers that it still leads, the result is nil. The leader is asked only if its port was
// found closed (gone), because a silent leader would not answer.
//
// Once a majority has answered, the remaining voters get at least as much time again. So the wait adapts to the
// distance between the voters.
func (r *Runtime) askSurvivors(
	ctx context.Context, s *server, leader raft.ServerID, gone bool,
) map[string]rpc.HeartbeatAnswer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, voters := time.Now(), r.votingServers()
	majority := len(voters)/2 + 1
	voters = slices.DeleteFunc(voters, func(v raft.Server) bool { return v.ID == leader && !gone })
	late := time.AfterFunc(s.heartbeatTimeout, cancel)
	defer late.Stop()
	answers, _ := r.askGivenVoters(ctx, voters, func(answered int) {
		if took := time.Since(began); answered == majority {
			late.Reset(max(took, s.heartbeatTimeout/voterAnswerWaitDivisor-took))
		}
	})
	if answers[string(leader)].Leads {
		return nil
	}
	delete(answers, string(leader))
	return answers
}

// allLostLeader reports whether no voter that has answered has a stream from the leader.
func allLostLeader(answers map[string]rpc.HeartbeatAnswer, leader raft.ServerID) bool {
	for _, a := range answers {
		if a.Lost != string(leader) {
			return false
		}
	}
	return true
}

// majorityFindsLeaderSilent reports whether a majority of the voters has heard nothing for a heartbeat timeout.
func (r *Runtime) majorityFindsLeaderSilent(answers map[string]rpc.HeartbeatAnswer) bool {
	silent := 0
	for _, a := range answers {
		if a.Silence {
			silent++
		}
	}
	return silent > len(r.votingServers())/2
}

// isSuccessor reports whether a majority has answered, and this voter is the one to replace the leader of the
// given term.
//
// If n2 and n3 both started an election when n1 dies, they would split the vote. But without a leader their logs
// no longer change, so each can work out the same successor: the first of the preferred voters with the longest
// log, for which all will vote. A voter that is already a candidate is skipped, because raft would ignore a
// request to start another election.
func (r *Runtime) isSuccessor(answers map[string]rpc.HeartbeatAnswer, term uint64) bool {
	var longest uint64
	for _, a := range answers {
		if a.Term > term {
			return false
		}
		longest = max(longest, a.LastIndex)
	}
	voters := r.votingServers()
	var complete []raft.Server
	for _, v := range voters {
		if a, ok := answers[string(v.ID)]; ok && a.LastIndex == longest && !a.Candidate {
			complete = append(complete, v)
		}
	}
	if len(complete) == 0 || len(answers) <= len(voters)/2 {
		return false
	}
	return string(r.preferredSuccessors(complete)[0].ID) == r.Instance()
}

// campaignAgain is called when this node has lost leadership. If its heartbeat timeout was shorter than the
// majority needs, the node switches to a longer one, and starts an election once a majority answers. Otherwise the
// voters would wait out their own long timeouts, or elect another leader whose timeout is too short. campaignAgain
// gives up as soon as another term has begun.
func (r *Runtime) campaignAgain(ctx context.Context) {
	led, term, agreed := r.Heartbeat(), r.View().Term, r.View().Heartbeat
	if tuning.Step(agreed.Timeout) > led && r.SetHeartbeat(ctx, tuning.Step(agreed.Timeout), agreed.Reason) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, campaignDelayTimeouts*r.Heartbeat())
	defer cancel()
	unopposed := func() bool { return ctx.Err() == nil && r.Raft().CurrentTerm() == term && r.isVoter() }
	for ; unopposed(); wait.Sleep(ctx, campaignCheckEvery) {
		asking, cancel := context.WithTimeout(ctx, led)
		answers, missing := r.askVoters(asking)
		cancel()
		need := tuning.LongestOf(r.timeoutRequests(answers, missing))
		longer := max(r.Heartbeat(), tuning.Step(need.Heartbeat))
		if len(answers) <= missing || longer == led || !unopposed() {
			continue
		}
		if longer != r.Heartbeat() && r.SetHeartbeat(ctx, longer, need.Why) != nil {
			return
		}
		r.lostLeadership.Store(nil) // do not delay the campaign: the timeout was at fault, not this node's link
		if s := r.server.Load(); unopposed() && !r.shouldDelayCampaign(s, term+1) {
			r.log.Info("lost the lead with too short a heartbeat: standing for election again", "heartbeat", longer)
			s.trans.startElection(ctx)
		}
		return
	}
}

// startElection makes raft stand for election, as if the leader had handed over.
func (t *serialTransport) startElection(ctx context.Context) {
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	select {
	case t.rpcs <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-t.closed:
	case <-ctx.Done():
	}
}
