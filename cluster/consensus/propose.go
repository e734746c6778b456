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
	proposalsMax   = 4096 // calls that wait in the queue
	entryOverhead  = 128  // bytes of an entry in addition to its operations
	enqueueTimeout = 2 * time.Second
)

// Fence makes a batch valid only for one term and one configuration (docs/internals/rules.md#s11).
// Batches with the zero Fence are unconditional and may share an entry.
type Fence struct {
	Term     uint64
	ConfigAt placement.Generation
}

type proposal struct {
	ops   []fsm.Encoded
	bytes int
	fence Fence
	done  chan outcome // size 1
}

type outcome struct {
	results []fsm.Result
	err     error
}

// proposer combines the operations of concurrent callers into log entries during one
// term. One entry is in flight at a time; the operations that arrive meanwhile share the next.
type proposer struct {
	apply     func(data []byte, timeout time.Duration) raft.ApplyFuture
	stamp     func() placement.Time
	wall      func() time.Time
	level     func() int
	notLeader func() error // returned to callers once the term has ended
	count     func(ops int)
	committed func() // called after an entry has been applied here
	queue     chan *proposal
	pauses    chan chan struct{} // each is closed to resume
	closed    chan struct{}      // closed when the queue is no longer read
}

func newProposer(r *Runtime, apply func([]byte, time.Duration) raft.ApplyFuture, stamp func() placement.Time) *proposer {
	return &proposer{
		apply:     apply,
		stamp:     stamp,
		wall:      r.cfg.Wall,
		level:     func() int { return r.View().FeatureLevel },
		notLeader: r.NotLeader,
		count: func(ops int) {
			r.cfg.Metrics.Entries.Add(1)
			r.cfg.Metrics.Operations.Add(float64(ops))
		},
		committed: func() {},
		queue:     make(chan *proposal, proposalsMax),
		pauses:    make(chan chan struct{}),
		closed:    make(chan struct{}),
	}
}

// propose appends operations to the log and returns their results in order. An error
// means that all were refused, that nothing was applied (*rpc.NotLeaderError), or wraps
// ErrOutcomeUnknown.
func (p *proposer) propose(ctx context.Context, f Fence, ops ...fsm.Op) ([]fsm.Result, error) {
	one := &proposal{ops: make([]fsm.Encoded, len(ops)), fence: f, done: make(chan outcome, 1)}
	for i := range ops {
		var err error
		if one.ops[i], err = ops[i].Encode(); err != nil {
			return nil, &rpc.RefusedError{Code: placement.Invalid, Detail: err.Error()}
		}
		one.bytes += one.ops[i].Size()
	}
	if len(ops) > fsm.BatchOpsMax || one.bytes > fsm.BatchBytesMax-entryOverhead {
		return nil, &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf("%d operations with %d bytes in one write: at most %d and %d are allowed", len(ops), one.bytes, fsm.BatchOpsMax, fsm.BatchBytesMax-entryOverhead)}
	}
	select {
	case p.queue <- one:
	case <-p.closed:
		return nil, p.notLeader()
	case <-ctx.Done():
		return nil, fmt.Errorf("not proposed: %w", ctx.Err())
	}
	select {
	case o := <-one.done:
		return o.results, o.err
	case <-p.closed:
		return p.finalOutcome(one)
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, ctx.Err())
	}
}

// finalOutcome returns the outcome of a proposal after the proposer has closed. Only
// proposals that entered the queue too late have none; they were not applied.
func (p *proposer) finalOutcome(one *proposal) ([]fsm.Result, error) {
	select {
	case o := <-one.done:
		return o.results, o.err
	default:
		return nil, p.notLeader()
	}
}

// pause returns when no entry is in flight. Proposals then wait until resume is called.
func (p *proposer) pause(ctx context.Context) (resume func(), err error) {
	resumed := make(chan struct{})
	select {
	case p.pauses <- resumed:
		return func() { close(resumed) }, nil
	case <-p.closed:
		return nil, p.notLeader()
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for other writes: %w", ctx.Err())
	}
}

// run sends entries until ctx ends.
func (p *proposer) run(ctx context.Context) {
	defer close(p.closed)
	left := make(chan *proposal, 1) // did not fit into the last entry
	for ctx.Err() == nil {          // propose answers those that are left
		queue := p.queue
		if len(left) > 0 {
			queue = left
		}
		var first *proposal
		select {
		case first = <-queue:
		case resumed := <-p.pauses:
			select {
			case <-resumed:
			case <-ctx.Done():
			}
			continue
		case <-ctx.Done():
			return
		}
		batch, rest := p.gather(first)
		if rest != nil {
			left <- rest
		}
		if future, ops := p.send(batch); future != nil {
			p.finish(batch, future, ops)
		}
	}
}

// gather returns first with all queued proposals that fit into the same entry. If it took
// one that does not fit, it returns that as rest.
func (p *proposer) gather(first *proposal) (batch []*proposal, rest *proposal) {
	batch = []*proposal{first}
	ops, bytes := len(first.ops), first.bytes
	if first.fence != (Fence{}) {
		return batch, nil
	}
	for {
		select {
		case one := <-p.queue:
			ops, bytes = ops+len(one.ops), bytes+one.bytes
			if ops > fsm.BatchOpsMax || bytes > fsm.BatchBytesMax-entryOverhead || one.fence != (Fence{}) {
				return batch, one
			}
			batch = append(batch, one)
		default:
			return batch, nil
		}
	}
}

// send encodes a batch as one entry and passes it to raft. If encoding fails, it answers
// the batch and returns a nil future.
func (p *proposer) send(batch []*proposal) (future raft.ApplyFuture, ops int) {
	entry := fsm.Batch{
		Level: p.level(), Now: p.stamp(), Wall: p.wall(),
		Term: batch[0].fence.Term, ConfigAt: batch[0].fence.ConfigAt,
	}
	var all []fsm.Encoded
	for _, one := range batch {
		all = append(all, one.ops...)
	}
	data, err := fsm.EncodeEntry(entry, all)
	if err != nil {
		for _, one := range batch {
			one.done <- outcome{err: &rpc.RefusedError{Code: placement.Invalid, Detail: err.Error()}}
		}
		return nil, 0
	}
	p.count(len(all))
	return p.apply(data, enqueueTimeout), len(all)
}

// finish waits until an entry is applied or has failed and answers its callers.
func (p *proposer) finish(batch []*proposal, future raft.ApplyFuture, ops int) {
	results, err := p.wait(future, ops)
	if err == nil {
		p.committed()
	}
	for _, one := range batch {
		o := outcome{err: err}
		if err == nil {
			o.results, results = results[:len(one.ops):len(one.ops)], results[len(one.ops):]
		}
		one.done <- o
	}
}

func (p *proposer) wait(future raft.ApplyFuture, ops int) ([]fsm.Result, error) {
	err := future.Error()
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return nil, p.notLeader()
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
