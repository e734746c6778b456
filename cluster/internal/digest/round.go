package digest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

const (
	// The pause between rounds is roundPauseFactor times as long as the slowest server took for its digest,
	// within these limits. The upper limit matters if a server was suspended while it hashed.
	roundPauseFactor = 100
	roundPauseMin    = 30 * time.Second
	roundPauseMax    = 15 * time.Minute

	callTimeout = 2 * time.Second // of the calls Keep and Tell; also how far ahead KeepRequest.Until lies
	commitWait  = time.Second     // how long the leader waits for the entries up to Until to commit
	sumTimeout  = time.Minute
)

// Run compares the states whenever this node leads, until ctx ends. The pause does not depend on
// terms, so frequent elections do not prevent rounds.
func (c *Comparer) Run(ctx context.Context) error {
	var took time.Duration
	for wait.Sleep(ctx, pauseAfter(took)) {
		took = max(c.compareOnce(ctx), c.Result().Took)
	}
	c.hasher.keepView(placement.Never)
	return nil
}

func pauseAfter(took time.Duration) time.Duration {
	return max(roundPauseFactor*min(took, roundPauseMax/roundPauseFactor), roundPauseMin)
}

// peer is a server during a round.
type peer struct {
	consensus.Server
	answeredKeep   bool // the server has answered Keep
	previousResult Result
	digestAnswer   SumAnswer
}

// compareOnce compares the states once if this node leads. It returns how long the slowest digest took.
func (c *Comparer) compareOnce(ctx context.Context) (took time.Duration) {
	term, now := c.cfg.Consensus.Term(), c.cfg.LeaderTime()
	if term == nil || now == placement.Never {
		return 0
	}
	number := c.cfg.Consensus.View().Term
	var peers []*peer
	for _, s := range c.cfg.Consensus.Servers() {
		peers = append(peers, &peer{Server: s})
	}
	if len(peers) < 2 && c.result.Load().describeDifferences() == "" {
		return 0
	}
	index, ok := c.keepViewOnAll(ctx, peers, now.Add(callTimeout))
	if !ok {
		return 0
	}
	answering := slices.DeleteFunc(slices.Clone(peers), func(p *peer) bool { return !p.answeredKeep })
	forEachPeer(ctx, answering, sumTimeout, func(ctx context.Context, p *peer) {
		if a, err := callPeer(ctx, c, p, MethodSum, SumRequest{index}, c.AnswerSum); err == nil && a.Instance == p.Instance {
			p.digestAnswer = a
		}
	})

	before, last := c.Result(), c.cfg.Consensus.Raft().LastIndex()
	var ballots []ballot
	for _, p := range peers {
		took = max(took, p.digestAnswer.Took)
		ballots = append(ballots, p.ballot(last))
		if cmp.Or(cmp.Compare(p.previousResult.Term, before.Term), cmp.Compare(p.previousResult.Index, before.Index)) > 0 {
			before = p.previousResult
		}
	}
	result := nextResult(&before, ballots)
	result.Term, result.Index, result.Took = number, index, took
	if c.stillLeads(ctx, term, &result) {
		forEachPeer(ctx, answering, callTimeout, func(ctx context.Context, p *peer) {
			_, _ = callPeer(ctx, c, p, MethodTell, result, c.AnswerTell) // the next round sends a result again
		})
	}
	return took
}

// keepViewOnAll makes the servers keep their last view up to a cluster time, waits for that time, and
// returns the index of the view.
func (c *Comparer) keepViewOnAll(ctx context.Context, peers []*peer, until placement.Time) (index uint64, ok bool) {
	due := time.Now().Add(callTimeout + commitWait)
	forEachPeer(ctx, peers, callTimeout, func(ctx context.Context, p *peer) {
		a, err := callPeer(ctx, c, p, MethodKeep, KeepRequest{until}, c.AnswerKeep)
		p.answeredKeep, p.previousResult = err == nil, a.Known
	})
	if !wait.Sleep(ctx, time.Until(due)) {
		return 0, false
	}
	_, kept := c.hasher.currentAndKeptViews()
	if kept == nil {
		return 0, false
	}
	return kept.Index, true
}

// ballot turns the server's answer into its vote on the correct state. last is the leader's last log
// index, read after the answer arrived.
func (p *peer) ballot(last uint64) ballot {
	b := ballot{Server: Server{Node: cmp.Or(string(p.Node), p.Instance), Instance: p.Instance}, voter: p.Voter}
	switch {
	case p.digestAnswer.Applied > last: // the server has entries that the leader lacks; an idle log never gets that far
		b.stateKey = fmt.Sprintf("ahead, at %d", p.digestAnswer.Applied)
	case p.digestAnswer.Format == fsm.DigestFormat:
		b.stateKey = p.digestAnswer.Digest
	}
	return b
}

// stillLeads reports whether this node still leads in the term in which the comparison began. If not, the
// result is unreliable: a server may have entries of a newer leader, or a restore may have replaced the
// state. If the result shows a difference, stillLeads also has a quorum confirm the leadership.
func (c *Comparer) stillLeads(ctx context.Context, term *consensus.Term, r *Result) bool {
	if r.describeDifferences() != "" {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if _, err := c.cfg.Consensus.Read(ctx, consensus.Linearizable); err != nil {
			return false
		}
	}
	return c.cfg.Consensus.Term() == term
}

// forEachPeer calls a function for all peers concurrently, and waits for the calls.
func forEachPeer(ctx context.Context, peers []*peer, timeout time.Duration, do func(context.Context, *peer)) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, p := range peers {
		calls.Go(func() { do(ctx, p) })
	}
	calls.Wait()
}

// callPeer calls an RPC method on a server. If the server is this node, it calls the local handler
// directly.
func callPeer[Q, A any](ctx context.Context, c *Comparer, p *peer, method string, request Q,
	local func(context.Context, transport.Identity, Q) (A, error),
) (A, error) {
	if p.Instance == c.cfg.Consensus.Instance() {
		return local(ctx, transport.Identity{}, request)
	}
	answer, err := rpc.CallTargetOften[A](ctx, c.cfg.Caller, c.cfg.Consensus.Target(p.Instance), method, request)
	if err != nil {
		c.cfg.Logger.Debug("a server takes no part in the comparison of states", "server", p.Node, "error", err)
	}
	return answer, err
}
