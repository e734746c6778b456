package leader

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/transport"
)

// reportConditions logs the conditions that some operations begin or end.
func (t *leadership) reportConditions(ops []fsm.Op) {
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
