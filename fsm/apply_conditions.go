package fsm

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// SetCondition records something that is wrong with a node, as the leader observed it or the node reported
// it. An empty Why ends the condition. Added in feature level 8.
type SetCondition struct {
	Node        placement.NodeID        `cbor:"1,keyasint"`
	Incarnation placement.Incarnation   `cbor:"2,keyasint"`
	Kind        placement.ConditionKind `cbor:"3,keyasint"`
	Why         string                  `cbor:"4,keyasint,omitempty"`
}

func (*SetCondition) kind() opKind { return opSetCondition }

func (t *tx) setCondition(b *SetCondition) Result {
	old := t.node(b.Node)
	switch err := placement.CheckWhy(b.Why); {
	case t.level < placement.ConditionsLevel:
		return refuse(placement.Unsupported, "conditions: every server must first be upgraded; the cluster is at feature level %d", t.level)
	case err != nil:
		return refuse(placement.Invalid, "%v", err)
	case !b.Kind.Known() || t.level < b.Kind.Level():
		return refuse(placement.Invalid, "unknown kind of condition")
	case old == nil:
		return unknownNode(b.Node)
	case old.Incarnation != b.Incarnation:
		return refuse(placement.StaleEpoch, "node %s is at incarnation %d, not %d", b.Node, old.Incarnation, b.Incarnation)
	}
	set := placement.Condition{Kind: b.Kind, Why: b.Why, Since: t.now}
	if was := old.Condition(b.Kind); was != nil {
		set.Since = was.Since
	}
	n := *old
	endCondition(&n, b.Kind)
	if b.Why != "" {
		n.Conditions = append(slices.Clone(n.Conditions), set)
		slices.SortFunc(n.Conditions, func(x, y placement.Condition) int { return cmp.Compare(x.Kind, y.Kind) })
	}
	if !slices.Equal(n.Conditions, old.Conditions) {
		t.putNode(&n)
	}
	return Result{}
}

// endCondition removes a condition from n, which must be a writable clone.
func endCondition(n *placement.Node, kind placement.ConditionKind) {
	var kept []placement.Condition
	for _, c := range n.Conditions {
		if c.Kind != kind {
			kept = append(kept, c)
		}
	}
	n.Conditions = kept
}

// conditionChange returns the first condition that has begun or ended, as a reason for the history. The
// name is empty if there is none. ConditionFailing is skipped, because it is recorded with the change of
// the node's state.
func conditionChange(before, after *placement.Node) placement.Reason {
	for _, c := range after.Conditions {
		if c.Kind != placement.ConditionFailing && before.Condition(c.Kind) == nil {
			return placement.Reason{Name: placement.ReasonName(c.Kind), Detail: c.Why}
		}
	}
	for _, c := range before.Conditions {
		if c.Kind != placement.ConditionFailing && after.Condition(c.Kind) == nil {
			return placement.Reason{Name: "recovered", Detail: "was " + string(c.Kind)}
		}
	}
	return placement.Reason{}
}

type conditionRecord struct {
	Kind  placement.ConditionKind `cbor:"1,keyasint"`
	Why   string                  `cbor:"2,keyasint"`
	Since placement.Time          `cbor:"3,keyasint,omitempty"`
}

func conditionsToRecords(list []placement.Condition) (records []conditionRecord) {
	for _, c := range list {
		records = append(records, conditionRecord(c))
	}
	return records
}

func conditionsFromRecords(records []conditionRecord) (list []placement.Condition) {
	for _, r := range records {
		list = append(list, placement.Condition(r))
	}
	return list
}
