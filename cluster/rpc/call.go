package rpc

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/holdfast-cluster/holdfast/transport"
)

// CallTarget calls a method of the target.
func CallTarget[A, Q any](ctx context.Context, port *transport.Mux, to transport.Target, method string, request Q) (A, error) {
	return call[A](method, to.Address, request, func(body []byte) ([]byte, error) { return transport.CallTarget(ctx, port, to, method, body) })
}

// CallTargetOften is like CallTarget, but keeps the stream for the next call. The method must
// be idempotent.
func CallTargetOften[A, Q any](ctx context.Context, caller *transport.Caller, to transport.Target, method string, request Q) (A, error) {
	return call[A](method, to.Address, request, func(body []byte) ([]byte, error) { return caller.CallTarget(ctx, to, method, body) })
}

// Call is like CallTarget, for whichever node answers at addr.
func Call[A, Q any](ctx context.Context, port *transport.Mux, addr, method string, request Q) (A, error) {
	return CallTarget[A](ctx, port, transport.Anyone(addr), method, request)
}

// CallOften is like CallTargetOften, for whichever node answers at addr.
func CallOften[A, Q any](ctx context.Context, caller *transport.Caller, addr, method string, request Q) (A, error) {
	return CallTargetOften[A](ctx, caller, transport.Anyone(addr), method, request)
}

func call[A, Q any](method, addr string, request Q, send func(body []byte) ([]byte, error)) (A, error) {
	var answer A
	body, err := json.Marshal(request)
	if err != nil {
		return answer, fmt.Errorf("rpc %s: %w", method, err)
	}
	data, err := send(body)
	if err != nil {
		return answer, err
	}
	if limit := bodyBytesMax(method); len(data) > limit {
		return answer, fmt.Errorf("rpc %s: answer of %s: %d bytes, at most %d allowed", method, addr, len(data), limit)
	}
	if err := json.Unmarshal(data, &answer); err != nil {
		return answer, fmt.Errorf("rpc %s: answer of %s: %w", method, addr, err)
	}
	return answer, nil
}

// Leadership provides the current leader.
type Leadership interface {
	IsLeader() bool   // whether this node leads, and has applied all entries of earlier terms
	Leader() *Leader  // nil = unknown
	Instance() string // of this node
	NotLeader() error // a *NotLeaderError
}

// AskLeader sends a request to the leader. If the called node names another leader, AskLeader retries once
// there. If this node is the leader, the local function handles the request.
func AskLeader[A, Q any](ctx context.Context, port *transport.Mux, leadership Leadership, method string, request Q, local func(context.Context, Q) (A, error)) (A, error) {
	return askLeader(ctx, leadership, request, local, func(to transport.Target) (A, error) {
		return CallTarget[A](ctx, port, to, method, request)
	})
}

// AskLeaderOften is like AskLeader, but keeps the stream for the next call. The method must be
// idempotent.
func AskLeaderOften[A, Q any](
	ctx context.Context, caller *transport.Caller, leadership Leadership, method string, request Q,
	local func(context.Context, Q) (A, error),
) (A, error) {
	return askLeader(ctx, leadership, request, local, func(to transport.Target) (A, error) {
		return CallTargetOften[A](ctx, caller, to, method, request)
	})
}

func askLeader[A, Q any](
	ctx context.Context, leadership Leadership, request Q,
	local func(context.Context, Q) (A, error), remote func(transport.Target) (A, error),
) (A, error) {
	var none A
	if leadership.IsLeader() {
		return local(ctx, request)
	}
	leader := leadership.Leader()
	if leader == nil || leader.Instance == leadership.Instance() {
		return none, leadership.NotLeader()
	}
	to := transport.Target{Instance: leader.Instance, Address: leader.Address}
	answer, err := remote(to)
	if hint := LeaderHint(err); hint != "" && hint != to.Address {
		if next, ok := targetOfLeaderHint(leadership, hint); ok {
			to = next
			answer, err = remote(to)
		}
	}
	return answer, DecodeLeaderError(err, to.Address)
}

// Directory is a Leadership that knows the addresses of the members.
type Directory interface {
	InstanceAt(address string) string // "" = none, or several
}

// targetOfLeaderHint returns the call target for the address in a leader hint. If the Leadership is also a
// [Directory], the target is the member known at that address. Otherwise it is any node that answers there.
func targetOfLeaderHint(leadership Leadership, address string) (to transport.Target, ok bool) {
	directory, ok := leadership.(Directory)
	if !ok {
		return transport.Anyone(address), true
	}
	to = transport.Target{Instance: directory.InstanceAt(address), Address: address}
	return to, to.Instance != ""
}

// Handler handles the calls of one method.
type Handler func(ctx context.Context, peer transport.Identity, body []byte) ([]byte, error)

// Handle returns a handler that decodes the request and encodes the answer.
func Handle[Q, A any](answer func(context.Context, transport.Identity, Q) (A, error)) Handler {
	return func(ctx context.Context, peer transport.Identity, body []byte) ([]byte, error) {
		var request Q
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, &transport.RPCError{Code: transport.RPCCodeInvalid, Detail: err.Error()}
		}
		reply, err := answer(ctx, peer, request)
		if err != nil {
			return nil, encodeError(err)
		}
		return json.Marshal(reply)
	}
}

// Server handles the calls of other nodes.
type Server struct {
	// ClusterID returns the id of this node's cluster, or "" until it is a member.
	ClusterID func() string
	// Public contains the methods that any node may call, so that it can join a cluster
	// (docs/internals/rules.md#s15).
	Public map[string]Handler
	// Members contains the methods that only members of this cluster may call.
	Members map[string]Handler
	// Calls counts all calls.
	Calls interface{ Add(delta float64) }
}

// Serve implements [transport.RPCHandler].
func (s *Server) Serve(ctx context.Context, peer transport.Identity, method string, body []byte) ([]byte, error) {
	s.Calls.Add(1)
	if limit := bodyBytesMax(method); len(body) > limit {
		return nil, &transport.RPCError{Code: transport.RPCCodeTooLarge, Detail: fmt.Sprintf("request of %d bytes: method %s allows at most %d", len(body), method, limit)}
	}
	if handle := s.Public[method]; handle != nil {
		return handle(ctx, peer, body)
	}
	if peer.ClusterID == "" || peer.ClusterID != s.ClusterID() {
		return nil, &transport.RPCError{Code: CodeNoMember, Detail: "only members of this cluster may call this method"}
	}
	if handle := s.Members[method]; handle != nil {
		return handle(ctx, peer, body)
	}
	return nil, &transport.RPCError{Code: transport.RPCCodeInvalid, Detail: fmt.Sprintf("unknown method %q", method)}
}
