package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Times for replacing a leader early.
const (
	standCheckEvery = 50 * time.Millisecond
	deadCheckEvery  = 10 * time.Millisecond
	deadAskShare    = 4 // a voter that does not answer within this part of the heartbeat is left out
)

// WatchLeader detects that the leader's process has died, so that the election need not
// wait for the heartbeat timeout. It returns when ctx ends.
//
// When a process dies, its streams end and its port refuses connections. Neither is proof
// on its own: a network may cut streams, and a busy host is slow to accept. So the other
// voters must have lost their streams, too. A false alarm would cost one election.
func (r *Runtime) WatchLeader(ctx context.Context) error {
	for ctx.Err() == nil {
		disconnected, s := r.disconnects.Next(), r.server.Load()
		if leader := s.disconnectedLeader(); leader != "" && r.isVoter() {
			r.electEarly(ctx, s, leader)
		}
		select {
		case <-disconnected:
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
	if _, leader := s.raft.LeaderWithID(); s.raft.State() == raft.Follower && !s.streams.connected(leader) {
		return leader
	}
	return ""
}

// electEarly stands for election if the leader has left its port, and this voter is its successor. It
// returns when the leader is back or replaced, or when raft's own timeout is due.
func (r *Runtime) electEarly(ctx context.Context, s *server, leader raft.ServerID) {
	began, term := time.Now(), s.raft.CurrentTerm()
	lost := func() bool {
		return s.disconnectedLeader() == leader && s.raft.CurrentTerm() == term && r.server.Load() == s
	}
	ctx, cancel := context.WithTimeout(ctx, s.heartbeat)
	defer cancel()
	r.caller.Store(transport.NewCaller(r.cfg.Port)) // a voter must not be left out because a kept stream is dead
	for gone := false; lost() && ctx.Err() == nil; wait.Sleep(ctx, deadCheckEvery) {
		gone = gone || r.cfg.Port.Gone(ctx, r.Target(string(leader))) // it may restart meanwhile
		if gone && r.succeeds(ctx, s, leader) && !r.holdsBack(s, term+1) && lost() {
			r.log.Info("the leader's process has ended: starting an election early",
				"leader", leader, "after", time.Since(began))
			s.trans.startElection(ctx)
			return
		}
	}
}

// succeeds reports whether this voter is the one to replace a leader. All others that answer must have
// lost that leader too, and be a majority. Their logs no longer change, so all choose the same successor:
// the first with the longest log, for which each will vote.
func (r *Runtime) succeeds(ctx context.Context, s *server, leader raft.ServerID) bool {
	ctx, cancel := context.WithTimeout(ctx, s.heartbeat/deadAskShare)
	defer cancel()
	answers, _ := r.askVoters(ctx)
	if answers[string(leader)].Leads {
		return false
	}
	delete(answers, string(leader))
	var longest uint64
	for _, a := range answers {
		if a.Lost != string(leader) {
			return false
		}
		longest = max(longest, a.LastIndex)
	}
	voters := r.votingServers()
	var complete []raft.Server
	for _, v := range voters {
		if a, ok := answers[string(v.ID)]; ok && a.LastIndex == longest {
			complete = append(complete, v)
		}
	}
	if len(complete) == 0 || len(answers) <= len(voters)/2 {
		return false
	}
	return string(r.successors(complete)[0].ID) == r.Instance()
}

// standAgain is called when this node has lost its lead. If its heartbeat was shorter than the majority needs, it
// switches, and stands for election once they answer: they would wait for their long timeouts, or elect a leader
// with the same fault. It gives up as soon as another term has begun.
func (r *Runtime) standAgain(ctx context.Context) {
	led, term, agreed := r.Heartbeat(), r.View().Term, r.View().Heartbeat
	if tuning.Step(agreed.Timeout) > led && r.SetHeartbeat(ctx, tuning.Step(agreed.Timeout), agreed.Reason) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, holdBackHeartbeats*r.Heartbeat())
	defer cancel()
	unopposed := func() bool { return ctx.Err() == nil && r.Raft().CurrentTerm() == term && r.isVoter() }
	for ; unopposed(); wait.Sleep(ctx, standCheckEvery) {
		asking, cancel := context.WithTimeout(ctx, led)
		answers, missing := r.askVoters(asking)
		cancel()
		need := tuning.LongestOf(r.votes(answers, missing))
		longer := max(r.Heartbeat(), tuning.Step(need.Heartbeat))
		if len(answers) <= missing || longer == led || !unopposed() {
			continue
		}
		if longer != r.Heartbeat() && r.SetHeartbeat(ctx, longer, need.Why) != nil {
			return
		}
		r.lostLead.Store(nil) // it says nothing about this node's link
		if s := r.server.Load(); unopposed() && !r.holdsBack(s, term+1) {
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
