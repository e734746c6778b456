package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// checkTimeout is a little less than the leader waits for a probe, so that it learns what hangs.
const checkTimeout = 900 * time.Millisecond

// probe asks a node, possibly this one, whether it can work.
func (n *Node) probe(ctx context.Context, node *placement.Node) (index uint64, err error) {
	request := rpc.ProbeRequest{Instance: node.Instance, Incarnation: node.Incarnation, Committed: n.consensus.Committed()}
	request.Clock = n.leader.ReadClock()
	if node.Instance == n.member.Instance() {
		answer, err := n.answerProbe(ctx, n.member.Identity(), request)
		if err != nil { // as another node would get it
			return 0, &transport.RPCError{Code: transport.RPCCodeFailed, Detail: err.Error()}
		}
		return answer.Index, nil
	}
	request.CatchingUp = n.catchUpsToTell(node.Instance)
	request.Scorers = new(n.Scorers())
	if r := n.ScorerReport(); len(r.Faults) > 0 {
		request.ScorerReport = &r
	}
	answer, err := rpc.CallTargetOften[rpc.ProbeAnswer](ctx, n.caller, n.consensus.Target(node.Instance), rpc.MethodProbe, request)
	if err == nil {
		n.scorers.set(node.ID, answer.Scorer)
		n.consensus.LearnReceived(node.Instance, answer.Received)
		n.consensus.LearnHeartbeat(node.Instance, answer.Heartbeat)
	}
	return answer.Index, err
}

// LastProbed returns when a leader last probed this node, or zero.
func (n *Node) LastProbed() time.Time { return n.leader.LastProbed() }

func (n *Node) askContact(
	ctx context.Context, instance string, r rpc.ContactRequest,
) (rpc.ContactAnswer, error) {
	return rpc.CallTarget[rpc.ContactAnswer](ctx, n.port, n.consensus.Target(instance), rpc.MethodContact, r)
}

// answerProbe answers the leader's probe. It checks the holder loop, or the external
// runner, and writes to the data directory (docs/internals/rules.md#s18). It fails if the probe
// was meant for another instance or incarnation of this node.
func (n *Node) answerProbe(ctx context.Context, _ transport.Identity, asked rpc.ProbeRequest) (rpc.ProbeAnswer, error) {
	n.links.Probed()
	switch {
	case asked.Instance != n.member.Instance():
		return rpc.ProbeAnswer{}, errors.New("a node with another data directory answers at its address")
	case asked.Incarnation != n.member.Incarnation():
		return rpc.ProbeAnswer{}, errors.New("it has restarted, and its new process has not joined yet")
	}
	n.consensus.LearnCommitted(asked.Committed)
	n.leader.HearClock(asked.Clock)
	if asked.Scorers != nil {
		n.scorers.replace(*asked.Scorers)
	}
	n.scorers.hear(asked.ScorerReport)
	n.catchUps.Store(&toldCatchUps{asked.CatchingUp, time.Now()})
	checking, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if err := n.checkSelf(checking); err != nil {
		err = n.explainCheck(err)
		if ctx.Err() == nil && n.repeated.allows("own check") {
			n.log.Warn("this node cannot work", "error", err)
		}
		return rpc.ProbeAnswer{}, err
	}
	snapshot, _ := n.consensus.Receiving()
	return rpc.ProbeAnswer{
		Index: n.consensus.Raft().LastIndex(), Scorer: n.scorers.own.Name(n.cfg.Registry), Received: snapshot.SnapshotDone,
		Heartbeat: n.consensus.Heartbeat(),
	}, nil
}

// explainCheck returns the error of this node's own check, for an operator. If a volume hangs, it names that.
func (n *Node) explainCheck(err error) error {
	what := strings.TrimSuffix(err.Error(), ": "+context.DeadlineExceeded.Error())
	switch {
	case n.dataTimes.hangs(checkTimeout / 2):
		what = "a write to the data directory " + n.cfg.DataDir + " does not end"
	case n.contentTimes.hangs(checkTimeout / 2):
		what = "a write to the content volume does not end"
	case !errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return fmt.Errorf("%s within %v", what, checkTimeout)
}

// checkSelf checks that this process can work.
func (n *Node) checkSelf(ctx context.Context) error {
	if err := n.certificate.check(); err != nil {
		return err
	}
	if n.holder != nil {
		return n.holder.Probe(ctx)
	}
	if err := n.CheckDisk(ctx); err != nil {
		return err
	}
	return n.checkRunner()
}

// writeDisk writes to the data directory after the call has begun.
func (n *Node) writeDisk(ctx context.Context) error {
	dir := n.dir.Load()
	if dir == nil {
		return ErrStopped
	}
	return n.leaseDisk.Do(ctx, n.dataTimes.timed(dir.ProbeLease))
}

// CheckDisk writes to and reads from the data directory.
func (n *Node) CheckDisk(ctx context.Context) error {
	dir := n.dir.Load()
	if dir == nil {
		return ErrStopped
	}
	return dir.Volume().Do(ctx, n.dataTimes.timed(dir.Probe))
}

// checkWork checks every volume that the local copies need. A separate content volume has
// its own check, so that it cannot block the data directory's.
func (n *Node) checkWork(ctx context.Context) error {
	if err := n.CheckDisk(ctx); err != nil || n.cfg.CheckContent == nil {
		return err
	}
	return n.contents.Do(ctx, n.contentTimes.timed(n.cfg.CheckContent))
}
