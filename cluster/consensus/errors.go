package consensus

import "errors"

// ErrOutcomeUnknown is wrapped by the error of a proposal that may have been applied or
// may still be applied later. A retry needs the same idempotency key
// (docs/internals/rules.md#s20).
var ErrOutcomeUnknown = errors.New("the outcome is unknown: it may have been applied")

// ErrAborted is wrapped by the error of a proposal that was not applied because a
// snapshot was restored.
var ErrAborted = errors.New("not applied: a snapshot was restored meanwhile")

// ErrStopped is wrapped by the errors of calls on a node that is not running.
var ErrStopped = errors.New("the node is not running")

// errNoAddress means that the address of an instance is unknown.
var errNoAddress = errors.New("address unknown to gossip and state")
