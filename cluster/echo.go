package cluster

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// echoer sends and answers the calls that measure links and disks.
type echoer struct {
	core
	caller     *transport.Caller
	leader     *leader.Loop
	disks      *disks
	conditions *ownConditions
}

// echo asks a node, possibly this one, how it fares (docs/internals/rules.md#s33).
func (e *echoer) echo(ctx context.Context, instance string, request rpc.EchoRequest) (rpc.EchoAnswer, error) {
	if instance == e.member.Instance() {
		return e.answerEcho(ctx, e.member.Identity(), request)
	}
	return rpc.CallTargetOften[rpc.EchoAnswer](ctx, e.caller, e.consensus.Target(instance), rpc.MethodEcho, request)
}

// answerEcho waits for no disk, so that the time of the call is that of the network.
func (e *echoer) answerEcho(
	ctx context.Context, from transport.Identity, asked rpc.EchoRequest,
) (rpc.EchoAnswer, error) {
	if asked.Links != nil {
		e.leader.ReportLinks(from.Instance, *asked.Links)
		return rpc.EchoAnswer{Leader: leaderInstance(e.consensus)}, nil
	}
	if asked.Peer != "" {
		return e.echoPeer(ctx, asked.Peer), nil
	}
	data, content := e.disks.dataTimes.get(), e.disks.contentTimes.get()
	answer := rpc.EchoAnswer{
		Padding: asked.Padding, Conditions: map[placement.ConditionKind]string{},
		Disk: rpc.DiskTimes{Least: max(data.Least, content.Least), Most: max(data.Most, content.Most)},
	}
	for _, c := range e.conditions.list() {
		answer.Conditions[c.Kind] = c.Why
	}
	return answer, nil
}

// peerTimeout leaves time to tell the leader of a failure.
const peerTimeout = 700 * time.Millisecond

// echoPeer measures the link to another node for the leader.
func (e *echoer) echoPeer(ctx context.Context, instance string) (answer rpc.EchoAnswer) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	began := time.Now()
	_, err := e.echo(ctx, instance, rpc.EchoRequest{Padding: strings.Repeat(".", rpc.EchoPadding)})
	answer.PeerTook = time.Since(began)
	if _, replied := errors.AsType[*transport.RPCError](err); err != nil && !replied { // an older build knows no echo
		answer.PeerTook, answer.PeerFailure = peerTimeout, err.Error()
	}
	return answer
}
