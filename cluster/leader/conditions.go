package leader

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// condition returns the operation that gives a node a condition, or ends it if why is "". It returns
// none if that changes nothing, or if the cluster's feature level lacks the kind.
func (t *leadership) condition(view *fsm.View, n *placement.Node, kind placement.ConditionKind, why string) []fsm.Op {
	why, was := placement.CleanWhy(why), ""
	if c := n.Condition(kind); c != nil {
		was = c.Why
	}
	if view.FeatureLevel < kind.Level() || why == was {
		return nil
	}
	switch {
	case kind == placement.ConditionFailing: // logged with the state
	case why == "":
		t.Logger.Info("a condition of a node has ended", "member", n.ID, "condition", kind)
	default:
		t.Logger.Warn("a node has a condition", "member", n.ID, "condition", kind, "why", why)
	}
	return []fsm.Op{t.operation(string(kind), &fsm.SetCondition{Node: n.ID, Incarnation: n.Incarnation, Kind: kind, Why: why})}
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
