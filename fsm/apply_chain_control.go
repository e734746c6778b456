package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// CancelMove cancels the open and queued moves of a chain at an operator's request. Added in feature level
// 3.
type CancelMove struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
}

// RetryChain forgets which targets of a chain failed, and ends its quarantine, so that the scheduler tries
// again at once. Added in feature level 3.
type RetryChain struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
}

// PinChain keeps the rebalancer from moving a chain for a while. Added in feature level 3.
type PinChain struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	For   time.Duration     `cbor:"2,keyasint,omitempty"` // 0 = end the pin
}

func (*CancelMove) kind() opKind { return opCancelMove }
func (*RetryChain) kind() opKind { return opRetryChain }
func (*PinChain) kind() opKind   { return opPinChain }

// cancelMove cancels a chain's moves, except a place-first move whose victim is already being dropped. The
// targets get no copy of the chain for the minimum backoff, so that the scheduler does not repeat the same
// move at once.
func (t *tx) cancelMove(b *CancelMove) Result {
	old := t.chain(b.Chain)
	if old == nil {
		return unknownChain(b.Chain)
	}
	queued := len(t.forcedMoves)
	t.dequeueForced(func(f placement.Forced) bool { return f.Chain == b.Chain })
	c, ended := old.Clone(), 0
	for _, m := range old.Moves {
		open := c.MoveByID(m.ID) // ending a move may end or change another
		if open == nil || !open.MayCallOff() {
			continue
		}
		t.cancelOpenMove(c, open, placement.ReasonCancelled, t.op.Reason)
		if c.Holder(m.To) == nil {
			t.backOff(c, m.To)
		}
		ended++
	}
	switch {
	case ended > 0:
		t.putChain(c)
	case len(t.forcedMoves) < queued:
		t.nextRevision()
	case len(old.Moves) > 0:
		return refuse(placement.NoMove, "the move of chain %s is complete: the old copy is being deleted", b.Chain)
	default:
		return refuse(placement.NoMove, "chain %s has no open or queued move", b.Chain)
	}
	return Result{Chain: c}
}

// backOff excludes node as a target of c for a while, without counting a failure.
func (t *tx) backOff(c *placement.Chain, node placement.NodeID) {
	if c.BackedOff(node, t.now) {
		return
	}
	c.Backoffs = append(withoutBackoff(c.Backoffs, node), placement.Backoff{Node: node, Until: t.now.Add(t.config.BackoffMin)})
	if len(c.Backoffs) > backoffsMax {
		c.Backoffs = c.Backoffs[1:] // drop the oldest backoff
	}
}

func (t *tx) retryChain(b *RetryChain) Result {
	old := t.chain(b.Chain)
	switch {
	case old == nil:
		return unknownChain(b.Chain)
	case t.forgetWorkersFailures(old):
	case len(old.Backoffs) == 0 && old.Failures == 0 && old.Quarantine == nil:
		return Result{Chain: old}
	}
	c := old.Clone()
	c.Backoffs, c.Failures, c.Quarantine = nil, 0, nil
	t.putChain(c)
	return Result{Chain: c}
}

func (t *tx) pinChain(b *PinChain) Result {
	old := t.chain(b.Chain)
	if old == nil {
		return unknownChain(b.Chain)
	}
	if b.For < 0 || b.For > placement.DurationMax {
		return refuse(placement.Invalid, "for: %v is not within 0s..%v", b.For, placement.DurationMax)
	}
	until := placement.Never
	if b.For > 0 {
		until = t.now.Add(b.For)
	}
	if until == old.PinnedUntil {
		return Result{Chain: old}
	}
	c := old.Clone()
	c.PinnedUntil = until
	t.putChain(c)
	return Result{Chain: c}
}
