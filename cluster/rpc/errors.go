package rpc

import (
	"errors"
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Codes of errors that the state machine does not define.
const (
	// CodeNotLeader means that the node is not the leader. The detail is the leader's
	// node address, or "" if unknown.
	CodeNotLeader = "not-leader"
	// CodeNoMember means that the peer is not a member of this cluster.
	CodeNoMember = "no-member"
	// CodeCopied refuses a process that runs on a copy of a data directory, while the
	// process that the cluster knows is still running (docs/internals/rules.md#s14).
	CodeCopied placement.Code = "copied-directory"
	// CodeRemoved refuses a process whose node an operator has removed while it ran.
	CodeRemoved placement.Code = "removed"
	// CodeKeyMissing refuses a new node that has no gossip key.
	CodeKeyMissing placement.Code = "gossip-key-missing"
	// CodeKeyUnexpected refuses a new node that has a gossip key, while the answering node has none.
	CodeKeyUnexpected placement.Code = "gossip-key-unexpected"
	// CodeKeyDiffers refuses a new node that has another gossip key.
	CodeKeyDiffers placement.Code = "gossip-key-differs"
	// CodeKeyUnproven refuses a new node that sends no [KeyProof], and that gossip does not hear.
	CodeKeyUnproven placement.Code = "gossip-key-unproven"
)

// Leader identifies the current leader.
type Leader struct {
	Node     placement.NodeID // "" until it has announced itself
	Instance string
	Address  string // of its node port
	HTTP     string // of its API, "" until it has announced itself
}

// NotLeaderError says that only the leader can do this, and names the leader if known.
type NotLeaderError struct {
	Leader *Leader // nil = unknown
}

// Error names the node to ask.
func (e *NotLeaderError) Error() string {
	if e.Leader == nil {
		return "this node is not the leader, and none is known: wait for an election"
	}
	return fmt.Sprintf("this node is not the leader: ask node %s at %s", e.Leader.Node, e.Leader.Address)
}

// RefusedError says that the cluster refused a node's request about itself.
type RefusedError struct {
	Code   placement.Code
	Detail string
}

// Error returns detail and code in one line.
func (e *RefusedError) Error() string { return fmt.Sprintf("%s (%s)", e.Detail, e.Code) }

// encodeError converts an error so that the caller can tell what to do about it.
func encodeError(err error) error {
	if not, ok := errors.AsType[*NotLeaderError](err); ok {
		e := &transport.RPCError{Code: CodeNotLeader}
		if not.Leader != nil {
			e.Detail = not.Leader.Address
		}
		return e
	}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return &transport.RPCError{Code: string(refused.Code), Detail: refused.Detail}
	}
	return err
}

// DecodeError converts the refusal of another node back into a [*RefusedError].
func DecodeError(err error) error {
	e, ok := errors.AsType[*transport.RPCError](err)
	if !ok {
		return err
	}
	switch e.Code {
	case CodeNotLeader, CodeNoMember, transport.RPCCodeFailed, transport.RPCCodeInvalid, transport.RPCCodeTooLarge:
		return err
	}
	return &RefusedError{placement.Code(e.Code), e.Detail}
}

// DecodeLeaderError is like DecodeError, for an answer from the leader at the given
// address. If the leader refuses this process as a duplicate, this process is the one
// with the copied data directory, because the cluster knows the leader.
func DecodeLeaderError(err error, leader string) error {
	if IsDuplicate(err) {
		return &RefusedError{CodeCopied, fmt.Sprintf(
			"the data directory was copied: the leader, at %s, runs with it; stop this process; to add a node, give it another --node-id and a --data-dir of its own", leader)}
	}
	return DecodeError(err)
}

// IsDuplicate reports whether the peer refused because it has the same data directory as
// this node, or a copy of it.
func IsDuplicate(err error) bool {
	refused, ok := errors.AsType[*transport.Refused](err)
	return ok && refused.Code == transport.CodeDuplicateInstance
}

// LeaderHint returns the leader's address from the answer of a node that is not the
// leader, or "".
func LeaderHint(err error) string {
	if e, ok := errors.AsType[*transport.RPCError](err); ok && e.Code == CodeNotLeader {
		return e.Detail
	}
	return ""
}

// IsLeaderless reports whether err is the answer of a node that knows no leader.
func IsLeaderless(err error) bool {
	e, ok := errors.AsType[*transport.RPCError](err)
	return ok && e.Code == CodeNotLeader && e.Detail == ""
}
