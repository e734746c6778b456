package links

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

const callTimeout = 2 * time.Second

// Faults returns the current faults of this node's gossip, raft streams and calls.
func (c *Checker) Faults() rpc.LinkFaults {
	return rpc.LinkFaults{
		Gossip: c.gossipFault.reason(),
		Raft:   cmp.Or(c.heartbeatFault.reason(), c.entriesFault.reason()),
		Calls:  cmp.Or(c.outboundFault.reason(), c.inboundFault.reason()),
	}
}

// CutOff returns why the node cannot serve requests, or "". To serve, it must receive the log, and be able
// to forward to the leader. The text has no names or addresses, because anyone may read it.
func (c *Checker) CutOff() string {
	switch {
	case c.outboundFault.reason() != "":
		return "the node cannot call the leader; see holdfast status"
	case c.Faults().Raft != "":
		return "the leader's raft messages do not reach the node; see holdfast status"
	}
	return ""
}

// leaderCheck is what WatchLeader remembers from one check to the next.
type leaderCheck struct {
	*Checker
	leaderHint        string // the leader according to the last answer
	voterIndex        int
	leaderlessChecks  int // checks in a row that have not reached a leader
	inconclusiveCalls int // consecutive failed calls to a peer that may simply be down
	lastProbeCount    uint64
	lastProgress      uint64
}

// WatchLeader checks raft and calls between this node and the leader, until ctx ends.
func (c *Checker) WatchLeader(ctx context.Context) error {
	l := &leaderCheck{Checker: c}
	due := beat.Next(ctx, Every(c.cfg.State().Nodes))
	for wait.Sleep(ctx, time.Until(due)) {
		due = beat.Next(ctx, Every(c.cfg.State().Nodes)) // before the check, which may wait for a timeout
		was := c.Faults()
		l.check(ctx, c.cfg.State())
		is := c.Faults()
		c.reportIfChanged(placement.ConditionCalls, was.Calls, is.Calls)
		c.reportIfChanged(placement.ConditionRaft, was.Raft, is.Raft)
	}
	return nil
}

func (l *leaderCheck) check(ctx context.Context, s State) {
	peer, ok := l.peerToCall(s)
	if !ok {
		l.outboundFault.clear()
		l.clearInboundFaults()
		return
	}
	l.checkOutbound(ctx, peer)
	if l.leaderHint == peer.Instance {
		l.leaderlessChecks = 0
		l.checkInbound(peer)
		return
	}
	// No leader was reached, so inbound traffic cannot be checked. Known faults are kept for a few checks, so
	// that an election does not clear them.
	l.leaderlessChecks++
	if l.leaderlessChecks >= failedChecksMin || (s.Leader != "" && l.heartbeatFault.reason() != "") {
		l.clearInboundFaults()
	}
}

// peerToCall returns the node to call: the leader or, to find it, each voter in turn.
func (l *leaderCheck) peerToCall(s State) (Peer, bool) {
	if s.Excused || s.Leader == s.Instance {
		return Peer{}, false
	}
	if leader := cmp.Or(s.Leader, l.leaderHint); leader != "" && leader != s.Instance {
		return l.cfg.Peer(leader), true
	}
	voters := l.cfg.Voters()
	if len(voters) == 0 {
		return Peer{}, false
	}
	l.voterIndex++
	return voters[l.voterIndex%len(voters)], true
}

// checkOutbound checks the outbound direction, and learns who leads.
func (l *leaderCheck) checkOutbound(ctx context.Context, peer Peer) {
	calling, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answer, err := l.cfg.Echo(calling, peer.Instance, rpc.EchoRequest{Links: new(l.Faults())})
	l.leaderHint = answer.Leader
	_, replied := errors.AsType[*transport.RPCError](err) // an older build knows no link probes
	why := ""
	switch {
	case err == nil || replied:
	case l.cfg.State().Leader == peer.Instance:
		why = "its outbound calls to the leader " + peer.name() + " at " + peer.Address +
			" fail, although the leader's raft messages reach it"
	case errors.Is(err, transport.ErrWrongInstance): // TCP works, and another node has the address
	case l.cfg.Gossip.Ping(ctx, string(peer.Node), peer.Address):
		why = "its outbound calls to the voters fail and no raft message reaches it (TCP), " +
			"although gossip works (UDP)"
	default:
		l.inconclusiveCalls++
		if l.inconclusiveCalls < callFailuresMin {
			return
		}
	}
	l.inconclusiveCalls = 0
	l.outboundFault.update(why != "", callFailuresMin, why)
}

// checkInbound checks that probes, heartbeats and log entries arrive from a leader that has just answered.
func (l *leaderCheck) checkInbound(leader Peer) {
	s, probes := l.cfg.State(), l.probesReceived.Load()
	rest := " from the leader " + leader.name() + " reach it at " + s.Address +
		", although its own calls to the leader work"
	l.inboundFault.update(probes == l.lastProbeCount, failedChecksMin, "no inbound calls"+rest)
	l.heartbeatFault.update(s.Leader == "", failedChecksMin, "no inbound raft messages"+rest)
	l.entriesFault.update(s.Waiting && s.Progress == l.lastProgress, stalledChecksMin, "no inbound raft entries"+rest)
	l.lastProbeCount = probes
	l.lastProgress = s.Progress
}

func (l *leaderCheck) clearInboundFaults() {
	l.inboundFault.clear()
	l.heartbeatFault.clear()
	l.entriesFault.clear()
}
