package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of the proposer.
const (
	proposalsMax   = 4096 // capacity of the queue of proposals
	entryOverhead  = 128  // bytes of an entry in addition to its operations
	enqueueTimeout = 2 * time.Second
)

// Fence makes a batch valid only for one term and one configuration (docs/internals/rules.md#s11).
// Batches with the zero Fence are unconditional and may share an entry.
//
// Suppose that n1 makes a plan, loses leadership, and wins it back after n2 has changed the configuration. Without
// a fence, n1 could still commit its outdated plan. With one, the state machine refuses the plan.
type Fence struct {
	Term     uint64
	ConfigAt placement.Generation
}

type proposal struct {
	ops   []fsm.Encoded
	bytes int
	fence Fence
	done  chan proposalOutcome // size 1: receives the outcome
}

type proposalOutcome struct {
	results []fsm.Result
	err     error
}

// proposer combines the operations of concurrent callers into log entries during one
// term. One entry is in flight at a time; the operations that arrive meanwhile share the next.
type proposer struct {
	apply          func(data []byte, timeout time.Duration) raft.ApplyFuture
	clusterTime    func() placement.Time
	wallClock      func() time.Time
	featureLevel   func() int
	notLeaderError func() error // returned to callers once the term has ended
	countEntry     func(ops int)
	onCommit       func() // called after an entry has been applied here
	queue          chan *proposal
	pauseRequests  chan chan struct{} // requests to pause; run waits until the received channel is closed
	closed         chan struct{}      // closed when the queue is no longer read
}

func newProposer(r *Runtime, apply func([]byte, time.Duration) raft.ApplyFuture, stamp func() placement.Time) *proposer {
	return &proposer{
		apply:          apply,
		clusterTime:    stamp,
		wallClock:      r.cfg.Wall,
		featureLevel:   func() int { return r.View().FeatureLevel },
		notLeaderError: r.NotLeader,
		countEntry: func(ops int) {
			r.cfg.Metrics.Entries.Add(1)
			r.cfg.Metrics.Operations.Add(float64(ops))
		},
		onCommit:      func() {},
		queue:         make(chan *proposal, proposalsMax),
		pauseRequests: make(chan chan struct{}),
		closed:        make(chan struct{}),
	}
}

// propose queues operations for the log, and waits for their results. See [Term.Propose] for the errors.
func (p *proposer) propose(ctx context.Context, f Fence, ops ...fsm.Op) ([]fsm.Result, error) {
	request := &proposal{ops: make([]fsm.Encoded, len(ops)), fence: f, done: make(chan proposalOutcome, 1)}
	for i := range ops {
		var err error
		if request.ops[i], err = ops[i].Encode(); err != nil {
			return nil, &rpc.RefusedError{Code: placement.Invalid, Detail: err.Error()}
		}
		request.bytes += request.ops[i].Size()
	}
	if len(ops) > fsm.BatchOpsMax || request.bytes > fsm.BatchBytesMax-entryOverhead {
		return nil, &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf(
			"%d operations with %d bytes in one write: at most %d and %d are allowed",
			len(ops), request.bytes, fsm.BatchOpsMax, fsm.BatchBytesMax-entryOverhead)}
	}
	select {
	case p.queue <- request:
	case <-p.closed:
		return nil, p.notLeaderError()
	case <-ctx.Done():
		return nil, fmt.Errorf("not proposed: %w", ctx.Err())
	}
	select {
	case o := <-request.done:
		return o.results, o.err
	case <-p.closed:
		return p.finalOutcome(request)
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, ctx.Err())
	}
}

// finalOutcome returns the outcome of a proposal after the proposer has stopped. A proposal without an outcome was
// never passed to raft, so it was certainly not applied.
func (p *proposer) finalOutcome(request *proposal) ([]fsm.Result, error) {
	select {
	case o := <-request.done:
		return o.results, o.err
	default:
		return nil, p.notLeaderError()
	}
}

// pause returns when no entry is in flight. Proposals then wait until resume is called.
func (p *proposer) pause(ctx context.Context) (resume func(), err error) {
	resumed := make(chan struct{})
	select {
	case p.pauseRequests <- resumed:
		return func() { close(resumed) }, nil
	case <-p.closed:
		return nil, p.notLeaderError()
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for other writes: %w", ctx.Err())
	}
}

// run sends entries until ctx ends.
func (p *proposer) run(ctx context.Context) {
	defer close(p.closed)
	carryOver := make(chan *proposal, 1) // holds a proposal that did not fit into the last entry
	for ctx.Err() == nil {               // afterwards, finalOutcome answers the proposals that are still queued
		queue := p.queue
		if len(carryOver) > 0 {
			queue = carryOver
		}
		var first *proposal
		select {
		case first = <-queue:
		case resumed := <-p.pauseRequests:
			select {
			case <-resumed:
			case <-ctx.Done():
			}
			continue
		case <-ctx.Done():
			return
		}
		batch, rest := p.collectBatch(first)
		if rest != nil {
			carryOver <- rest
		}
		if future, ops := p.send(batch); future != nil {
			p.answerBatch(batch, future, ops)
		}
	}
}

// collectBatch returns a batch of the first proposal and the queued ones that can share its entry. A fenced
// proposal always gets an entry of its own. The second result is a proposal that was dequeued but could not
// join the batch, or nil.
func (p *proposer) collectBatch(first *proposal) (batch []*proposal, rest *proposal) {
	batch = []*proposal{first}
	ops, bytes := len(first.ops), first.bytes
	if first.fence != (Fence{}) {
		return batch, nil
	}
	for {
		select {
		case request := <-p.queue:
			ops += len(request.ops)
			bytes += request.bytes
			if ops > fsm.BatchOpsMax || bytes > fsm.BatchBytesMax-entryOverhead || request.fence != (Fence{}) {
				return batch, request
			}
			batch = append(batch, request)
		default:
			return batch, nil
		}
	}
}

// send encodes a batch as one entry, stamps it with the cluster time, and passes it to raft. If encoding fails, it
// sends the error to the batch's callers and returns a nil future.
func (p *proposer) send(batch []*proposal) (future raft.ApplyFuture, ops int) {
	entry := fsm.Batch{
		Level: p.featureLevel(), Now: p.clusterTime(), Wall: p.wallClock(),
		Term: batch[0].fence.Term, ConfigAt: batch[0].fence.ConfigAt,
	}
	var all []fsm.Encoded
	for _, request := range batch {
		all = append(all, request.ops...)
	}
	data, err := fsm.EncodeEntry(entry, all)
	if err != nil {
		for _, request := range batch {
			request.done <- proposalOutcome{err: &rpc.RefusedError{Code: placement.Invalid, Detail: err.Error()}}
		}
		return nil, 0
	}
	p.countEntry(len(all))
	return p.apply(data, enqueueTimeout), len(all)
}

// answerBatch waits until an entry is applied or has failed and answers its callers.
func (p *proposer) answerBatch(batch []*proposal, future raft.ApplyFuture, ops int) {
	results, err := p.awaitResults(future, ops)
	if err == nil {
		p.onCommit()
	}
	for _, request := range batch {
		o := proposalOutcome{err: err}
		if err == nil {
			o.results = results[:len(request.ops):len(request.ops)]
			results = results[len(request.ops):]
		}
		request.done <- o
	}
}

// awaitResults returns the results of an entry. It translates raft's errors into ones that say whether the
// entry may have been applied.
func (p *proposer) awaitResults(future raft.ApplyFuture, ops int) ([]fsm.Result, error) {
	err := future.Error()
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return nil, p.notLeaderError()
	case errors.Is(err, raft.ErrAbortedByRestore):
		return nil, ErrAborted
	default:
		return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	switch response := future.Response().(type) {
	case []fsm.Result:
		if len(response) == ops {
			return response, nil
		}
		return nil, fmt.Errorf("%w: %d answers to %d operations", ErrOutcomeUnknown, len(response), ops)
	case error:
		return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, response)
	}
	return nil, fmt.Errorf("%w: no answer from the state machine", ErrOutcomeUnknown)
}
