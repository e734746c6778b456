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
	// The pause between rounds is busyShare times as long as the slowest server took for its digest, within
	// these limits. The upper limit is for a server that was suspended meanwhile.
	busyShare = 100
	pauseMin  = 30 * time.Second
	pauseMax  = 15 * time.Minute

	callTimeout = 2 * time.Second // of the calls Keep and Tell; also how far ahead KeepRequest.Until lies
	commitMax   = time.Second     // how long the leader waits for the entries up to Until to commit
	sumTimeout  = time.Minute
)

// Run compares the states whenever this node leads, until ctx ends. The pause does not depend on
// terms, so frequent elections do not prevent rounds.
func (c *Comparer) Run(ctx context.Context) error {
	var took time.Duration
	for wait.Sleep(ctx, pauseAfter(took)) {
		took = max(c.compareOnce(ctx), c.Result().Took)
	}
	c.replica.keep(placement.Never)
	return nil
}

func pauseAfter(took time.Duration) time.Duration {
	return max(busyShare*min(took, pauseMax/busyShare), pauseMin)
}

// peer is a server during a round.
type peer struct {
	consensus.Server
	answers bool // the server has answered Keep
	known   Result
	sum     SumAnswer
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
	if len(peers) < 2 && c.result.Load().finding() == "" {
		return 0
	}
	index, ok := c.keepAll(ctx, peers, now.Add(callTimeout))
	if !ok {
		return 0
	}
	answering := slices.DeleteFunc(slices.Clone(peers), func(p *peer) bool { return !p.answers })
	forEachPeer(ctx, answering, sumTimeout, func(ctx context.Context, p *peer) {
		if a, err := ask(ctx, c, p, MethodSum, SumRequest{index}, c.AnswerSum); err == nil && a.Instance == p.Instance {
			p.sum = a
		}
	})

	before, last := c.Result(), c.cfg.Consensus.Raft().LastIndex()
	var ballots []ballot
	for _, p := range peers {
		took = max(took, p.sum.Took)
		ballots = append(ballots, p.ballot(last))
		if cmp.Or(cmp.Compare(p.known.Term, before.Term), cmp.Compare(p.known.Index, before.Index)) > 0 {
			before = p.known
		}
	}
	result := judge(&before, ballots)
	result.Term, result.Index, result.Took = number, index, took
	if c.stillLeads(ctx, term, &result) {
		forEachPeer(ctx, answering, callTimeout, func(ctx context.Context, p *peer) {
			_, _ = ask(ctx, c, p, MethodTell, result, c.AnswerTell) // the next round sends a result again
		})
	}
	return took
}

// keepAll makes the servers keep their last view up to a cluster time, waits for that time, and
// returns the index of the view.
func (c *Comparer) keepAll(ctx context.Context, peers []*peer, until placement.Time) (index uint64, ok bool) {
	due := time.Now().Add(callTimeout + commitMax)
	forEachPeer(ctx, peers, callTimeout, func(ctx context.Context, p *peer) {
		a, err := ask(ctx, c, p, MethodKeep, KeepRequest{until}, c.AnswerKeep)
		p.answers, p.known = err == nil, a.Known
	})
	if !wait.Sleep(ctx, time.Until(due)) {
		return 0, false
	}
	_, kept := c.replica.views()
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
	case p.sum.Applied > last: // the server has entries that the leader lacks; an idle log never gets that far
		b.state = fmt.Sprintf("ahead, at %d", p.sum.Applied)
	case p.sum.Format == fsm.DigestFormat:
		b.state = p.sum.Digest
	}
	return b
}

// stillLeads reports whether the term in which a round began has lasted. Otherwise a server may be ahead
// for good reason, or a restore may have replaced the state at the index. Before a result raises an alarm,
// a majority must confirm that this node still leads.
func (c *Comparer) stillLeads(ctx context.Context, term *consensus.Term, r *Result) bool {
	if r.finding() != "" {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if _, err := c.cfg.Consensus.Read(ctx, consensus.Linearizable); err != nil {
			return false
		}
	}
	return c.cfg.Consensus.Term() == term
}

// forEachPeer calls do for all peers at once, and waits for the calls.
func forEachPeer(ctx context.Context, peers []*peer, timeout time.Duration, do func(context.Context, *peer)) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, p := range peers {
		calls.Go(func() { do(ctx, p) })
	}
	calls.Wait()
}

// ask calls a method of a server, or local if that is this node.
func ask[Q, A any](ctx context.Context, c *Comparer, p *peer, method string, request Q,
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
