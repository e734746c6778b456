package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/internal/links"
	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// healthCheckTimeout limits a node's own health check. It is a little shorter than the leader's probe timeout,
// so that the answer can tell the leader what hangs.
const healthCheckTimeout = 900 * time.Millisecond

// prober sends health probes while this node leads, and answers the probes that it receives. A probe also
// carries the leader's commit index and clock, the lagging followers, and the names of the voters'
// scorers.
type prober struct {
	core
	caller      *transport.Caller
	leader      *leader.Loop
	health      healthChecker
	certificate *certificateMonitor
	links       *links.Checker
	scorers     *scorerNames
	catchUps    *catchUpMonitor
	logThrottle *throttle
}

// probe asks a node, possibly this one, whether it is healthy, and returns the node's last log index.
func (p *prober) probe(ctx context.Context, node *placement.Node) (index uint64, err error) {
	request := rpc.ProbeRequest{Instance: node.Instance, Incarnation: node.Incarnation, Committed: p.consensus.Committed()}
	request.Clock = p.leader.ReadClock()
	if node.Instance == p.member.Instance() {
		answer, err := p.answerProbe(ctx, p.member.Identity(), request)
		if err != nil { // return the same error type as a remote call
			return 0, &transport.RPCError{Code: transport.RPCCodeFailed, Detail: err.Error()}
		}
		return answer.Index, nil
	}
	request.CatchingUp = p.catchUps.listForProbe(node.Instance)
	request.Scorers = new(p.scorers.namesOfVoters())
	if r := p.scorers.faults(); len(r.Faults) > 0 {
		request.ScorerReport = &r
	}
	to := p.consensus.Target(node.Instance)
	answer, err := rpc.CallTargetOften[rpc.ProbeAnswer](ctx, p.caller, to, rpc.MethodProbe, request)
	if err == nil {
		p.scorers.set(node.ID, answer.Scorer)
		p.consensus.LearnReceived(node.Instance, answer.Received)
		p.consensus.LearnHeartbeat(node.Instance, answer.Heartbeat)
	}
	return answer.Index, err
}

// LastProbed returns when a leader last probed this node, or zero.
func (n *Node) LastProbed() time.Time { return n.leader.LastProbed() }

// answerProbe answers the leader's probe. It checks the holder loop, or the external
// runner, and writes to the data directory (docs/internals/rules.md#s18). It fails if the probe
// was meant for another instance or incarnation of this node.
func (p *prober) answerProbe(
	ctx context.Context, _ transport.Identity, asked rpc.ProbeRequest,
) (rpc.ProbeAnswer, error) {
	p.links.Probed()
	switch {
	case asked.Instance != p.member.Instance():
		return rpc.ProbeAnswer{}, errors.New("a node with another data directory answers at its address")
	case asked.Incarnation != p.member.Incarnation():
		return rpc.ProbeAnswer{}, errors.New("it has restarted, and its new process has not joined yet")
	}
	p.consensus.LearnCommitted(asked.Committed)
	p.leader.HearClock(asked.Clock)
	if asked.Scorers != nil {
		p.scorers.replace(*asked.Scorers)
	}
	p.scorers.storeReport(asked.ScorerReport)
	p.catchUps.leaderReport.Store(&reportedCatchUps{asked.CatchingUp, time.Now()})
	checking, cancel := context.WithTimeout(ctx, healthCheckTimeout)
	defer cancel()
	err := p.certificate.checkUsable()
	if err == nil {
		err = p.health.checkForProbe(checking)
	}
	if err != nil {
		err = p.health.disks.explainCheckError(err)
		if ctx.Err() == nil && p.logThrottle.allows("own check") {
			p.log.Warn("this node cannot work", "error", err)
		}
		return rpc.ProbeAnswer{}, err
	}
	snapshot, _ := p.consensus.Receiving()
	return rpc.ProbeAnswer{
		Index: p.consensus.Raft().LastIndex(), Scorer: p.scorers.ownName(), Received: snapshot.SnapshotDone,
		Heartbeat: p.consensus.Heartbeat(),
	}, nil
}

// healthChecker checks whether this process can work.
type healthChecker struct {
	disks          *diskChecker
	holder         *holder.Loop   // nil with an external runner or an adapter
	driver         *driver.Driver // nil without an adapter
	externalRunner *externalRunner
}

// checkForProbe runs the health check for the leader's probe.
func (h healthChecker) checkForProbe(ctx context.Context) error {
	return h.check(ctx, h.disks.checkDataDir)
}

// checkForLease runs the health check before the node renews its lease. Without a holder loop, it writes
// to another file than checkForProbe, so that the two checks do not wait for each other.
func (h healthChecker) checkForLease(ctx context.Context) error {
	return h.check(ctx, h.disks.checkWrite)
}

// check checks the disk and whatever manages the copies. The holder loop checks the disk itself.
func (h healthChecker) check(ctx context.Context, disk func(context.Context) error) error {
	if h.holder != nil {
		return h.holder.Probe(ctx)
	}
	if err := disk(ctx); err != nil {
		return err
	}
	if h.driver != nil {
		return h.driver.Check()
	}
	return h.externalRunner.checkActive()
}
