package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// warnVoteEvery is how often WarnOfVote checks whether a non-voter still has a vote. A normal hand-over of
// the vote takes less time, and so causes no warning.
const warnVoteEvery = 30 * time.Second

// errLevelTooLow is not an [rpc.RefusedError], because it may be temporary: a new cluster reaches its
// feature level a moment after it has formed.
var errLevelTooLow = fmt.Errorf("a node with --voter=false can only join a cluster at feature level %d: "+
	"upgrade and start every server, without a lower --feature-level-max", placement.ConditionsLevel)

// joinMethod returns the method with which this node asks to be admitted. A member that is restarted as
// a non-voter is admitted at any level, because the level rises only while all members run.
func (m *Member) joinMethod() string {
	if m.cfg.Announce.NonVoter && m.ClusterID() == "" {
		return rpc.MethodJoinNonVoter
	}
	return rpc.MethodJoin
}

// explainOlderBuild returns errLevelTooLow if err comes from a build that does not know
// [rpc.MethodJoinNonVoter], and err otherwise.
func explainOlderBuild(method string, err error) error {
	if e, ok := errors.AsType[*transport.RPCError](err); ok && e.Code == rpc.CodeNoMember && method == rpc.MethodJoinNonVoter {
		return errLevelTooLow
	}
	return err
}

// AnswerJoinNonVoter is like AnswerJoin, but admits the node only if the state can record that it must
// not vote.
func (m *Member) AnswerJoinNonVoter(ctx context.Context, peer transport.Identity, req rpc.JoinRequest) (rpc.JoinAnswer, error) {
	state := m.cfg.Consensus
	if state.Serving(ctx) == nil {
		return rpc.JoinAnswer{}, state.NotLeader()
	}
	if state.View().FeatureLevel < placement.ConditionsLevel {
		return rpc.JoinAnswer{}, errLevelTooLow
	}
	return m.AnswerJoin(ctx, peer, req)
}

// AnswerHeartbeat is like [consensus.Runtime.AnswerHeartbeat], but a standby started with --voter=false
// refuses the call. The leader makes this call before it promotes a standby. So the refusal prevents the
// promotion, even if the leader does not know of the setting yet.
func (m *Member) AnswerHeartbeat(ctx context.Context, peer transport.Identity, req rpc.HeartbeatRequest) (rpc.HeartbeatAnswer, error) {
	if m.cfg.Announce.NonVoter && !m.isVoter() {
		return rpc.HeartbeatAnswer{}, fmt.Errorf("node %s was started with --voter=false", m.cfg.Announce.Node)
	}
	return m.cfg.Consensus.AnswerHeartbeat(ctx, peer, req)
}

func (m *Member) isVoter() bool {
	return slices.ContainsFunc(m.cfg.Consensus.Servers(), func(s consensus.Server) bool { return s.Voter && s.Instance == m.Instance() })
}

// WarnOfVote warns, until ctx ends, while --voter=false is not in effect: the cluster's feature level is
// too low, or the node still has a vote.
func (m *Member) WarnOfVote(ctx context.Context) error {
	for m.cfg.Announce.NonVoter && wait.Sleep(ctx, warnVoteEvery) {
		text := ""
		switch {
		case m.cfg.Consensus.Leader() == nil:
		case m.cfg.Consensus.View().FeatureLevel < placement.ConditionsLevel:
			text = "the cluster does not know --voter=false until every server is upgraded and has no lower " +
				"--feature-level-max: this node refuses a new vote, but keeps one that it has"
		case m.isVoter():
			text = "this node keeps its vote despite --voter=false, because no standby can take it: add a node that may vote"
		}
		if text != "" && m.cfg.LogNow(text) {
			m.log.Warn(text)
		}
	}
	<-ctx.Done()
	return nil
}
