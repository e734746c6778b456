package leader

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// condition returns the operation of [reconcile.Condition], if there is one, and logs it.
func (t *leadership) condition(view *fsm.View, n *placement.Node, kind placement.ConditionKind, why string) []fsm.Op {
	change := reconcile.Condition(view, n, kind, why)
	switch {
	case change == nil:
		return nil
	case change.Why == "":
		t.Logger.Info("a condition of a node has ended", "member", n.ID, "condition", kind)
	default:
		t.Logger.Warn("a node has a condition", "member", n.ID, "condition", kind, "why", change.Why)
	}
	return []fsm.Op{t.operation(string(kind), change)}
}

// probeFailure returns why a probe failed, for an operator. replied reports whether the node itself said so.
func probeFailure(err error) (why string, replied bool) {
	if answer, ok := errors.AsType[*transport.RPCError](err); ok {
		return answer.Detail, true
	}
	if timedOut(err) {
		return fmt.Sprintf("it does not answer the leader within %v", probeTimeout), false
	}
	return "the leader cannot reach it: " + strings.TrimPrefix(strings.TrimPrefix(err.Error(), "rpc probe: "), "rpc stream to "), false
}

// timedOut reports whether a call got no answer in time.
func timedOut(err error) bool {
	var timeout interface{ Timeout() bool }
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timeout) && timeout.Timeout()
}
