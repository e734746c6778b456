package leader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/holdfast-cluster/holdfast/cluster/internal/seeds"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/transport"
)

// logConditions logs each node condition that the operations set or clear.
func (t *leadership) logConditions(ops []fsm.Op) {
	for _, op := range ops {
		switch c, ok := op.Body.(*fsm.SetCondition); {
		case !ok:
		case c.Why == "":
			t.Logger.Info("a condition of a node has ended", "member", c.Node, "condition", c.Kind)
		default:
			t.Logger.Warn("a node has a condition", "member", c.Node, "condition", c.Kind, "why", c.Why)
		}
	}
}

// describeProbeFailure describes for an operator why a probe of the node at addr failed. replied is true if the
// node was reached, and answered with an error.
func describeProbeFailure(addr string, err error) (why string, replied bool) {
	if answer, ok := errors.AsType[*transport.RPCError](err); ok {
		return answer.Detail, true
	}
	if timedOut(err) {
		return fmt.Sprintf("it does not answer the leader within %v", probeTimeout), false
	}
	if addr == "" {
		return "the leader knows no address of it", false
	}
	return fmt.Sprintf("the leader cannot reach it at %s: %s", addr, describeNetworkError(addr, err)), false
}

// describeNetworkError returns why a call to addr failed, without the address and the names of system calls.
// For errors that can also occur while joining through a seed, it uses the wording of package seeds.
func describeNetworkError(addr string, err error) string {
	if errors.Is(err, syscall.ECONNREFUSED) {
		answer, _ := seeds.Refused.Words()
		return answer
	}
	if refusal, ok := seeds.OfRefusal(err); ok && refusal.Detail != "" {
		return refusal.Detail
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return "its name does not resolve"
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "it has closed the connection"
	}
	return strings.TrimPrefix(strings.TrimPrefix(err.Error(), "rpc probe: "), "rpc stream to "+addr+": ")
}

// timedOut reports whether a call got no answer in time.
func timedOut(err error) bool {
	var timeout interface{ Timeout() bool }
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timeout) && timeout.Timeout()
}
