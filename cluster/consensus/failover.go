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

// Times for replacing a leader early.
const (
	standCheckEvery = 50 * time.Millisecond
	deadCheckEvery  = 10 * time.Millisecond
	deadAskShare    = 4 // a voter that answers within this part of the heartbeat is never left out
)

// WatchLeader replaces a leader that has died or fallen silent, sooner than raft would. It returns when ctx ends.
//
// When a process dies, its streams end and its port refuses connections. Neither is proof
// on its own: a network may cut streams, and a busy host is slow to accept. So the other
// voters must have lost their streams, too. A false alarm would cost one election.
//
// A silent leader is replaced when a majority has heard nothing for a heartbeat timeout. raft allows an election
// from then on, but each follower looks at a random time, and refuses its vote until it has looked.
func (r *Runtime) WatchLeader(ctx context.Context) error {
	var listening sync.WaitGroup
	defer listening.Wait()
	listening.Go(func() { r.listen(ctx) })
	for ctx.Err() == nil {
		missed, s := r.misses.Next(), r.server.Load()
		if leader := s.missedLeader(); leader != "" && r.isVoter() {
			r.electEarly(ctx, s, leader)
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
	if _, leader := s.raft.LeaderWithID(); s.raft.State() == raft.Follower && !s.streams.connected(leader) {
		return leader
	}
	return ""
}

// missedLeader returns the leader of this follower if it is disconnected or overdue, or else "".
func (s *server) missedLeader() raft.ServerID {
	if _, leader := s.raft.LeaderWithID(); s.raft.State() == raft.Follower && s.overdue() {
		return leader
	}
	return s.disconnectedLeader()
}

// electEarly stands for election if the leader has left its port or is silent, and this voter is its successor. It
// returns when the leader is back or replaced, or after a heartbeat timeout.
func (r *Runtime) electEarly(ctx context.Context, s *server, leader raft.ServerID) {
	began, term := time.Now(), s.raft.CurrentTerm()
	missed := func() bool {
		return s.missedLeader() == leader && s.raft.CurrentTerm() == term && r.server.Load() == s
	}
	ctx, cancel := context.WithTimeout(ctx, s.heartbeat)
	defer cancel()
	r.caller.Store(transport.NewCaller(r.cfg.Port)) // a voter must not be left out because a kept stream is dead
	for gone := false; missed() && ctx.Err() == nil; wait.Sleep(ctx, deadCheckEvery) {
		if !gone && s.disconnectedLeader() == leader {
			gone = r.cfg.Port.Gone(ctx, r.Target(string(leader))) // it may restart meanwhile
		}
		if !gone && !s.overdue() {
			continue
		}
		// The first question comes before the timeout. So the stream is open when the answer counts.
		answers := r.askSurvivors(ctx, s, leader, gone)
		if !r.succeeds(answers, term) || r.holdsBack(s, term+1) || !missed() {
			continue
		}
		switch {
		case gone && allHaveLost(answers, leader):
			r.log.Info("the leader's process has ended: starting an election early",
				"leader", leader, "after", time.Since(began))
		case r.mostHearNothing(answers) && r.hearsNothing(s):
			r.log.Info("the leader is silent: starting an election", "leader", leader, "for", s.unheard())
		default:
			continue
		}
		r.stood.Store(term + 1)
		s.trans.startElection(ctx)
		return
	}
}

// askSurvivors returns the answers of the voters other than the leader, or none if that one says that it leads. It
// is asked only if its port is closed, because a silent one would not answer. The others are waited for twice as long
// as a majority has taken, however far away they are.
func (r *Runtime) askSurvivors(
	ctx context.Context, s *server, leader raft.ServerID, gone bool,
) map[string]rpc.HeartbeatAnswer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, voters := time.Now(), r.votingServers()
	majority := len(voters)/2 + 1
	voters = slices.DeleteFunc(voters, func(v raft.Server) bool { return v.ID == leader && !gone })
	late := time.AfterFunc(s.heartbeat, cancel)
	defer late.Stop()
	answers, _ := r.askEach(ctx, voters, func(answered int) {
		if took := time.Since(began); answered == majority {
			late.Reset(max(took, s.heartbeat/deadAskShare-took))
		}
	})
	if answers[string(leader)].Leads {
		return nil
	}
	delete(answers, string(leader))
	return answers
}

// allHaveLost reports whether no voter that has answered has a stream from the leader.
func allHaveLost(answers map[string]rpc.HeartbeatAnswer, leader raft.ServerID) bool {
	for _, a := range answers {
		if a.Lost != string(leader) {
			return false
		}
	}
	return true
}

// mostHearNothing reports whether a majority of the voters has heard nothing for a heartbeat timeout.
func (r *Runtime) mostHearNothing(answers map[string]rpc.HeartbeatAnswer) bool {
	silent := 0
	for _, a := range answers {
		if a.Silence {
			silent++
		}
	}
	return silent > len(r.votingServers())/2
}

// succeeds reports whether a majority has answered, and this voter is the one to replace the leader of a term. The
// logs of the voters no longer change, so all choose the same successor: the first with the longest log, for which
// each will vote. One that has asked for votes in vain is passed over, because raft would ignore its new start.
func (r *Runtime) succeeds(answers map[string]rpc.HeartbeatAnswer, term uint64) bool {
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
