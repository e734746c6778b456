package story

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Reasons of records about nodes that are neither a state, an eligibility nor a condition.
const (
	nodeJoined    placement.ReasonName = "joined"
	nodeRemoved   placement.ReasonName = "removed"
	nodeRecovered placement.ReasonName = "recovered" // a condition has ended
)

// Record is a record of the history.
type Record struct {
	*placement.Record
	node *placement.Node // as it was before, if the record is about one
}

// Records returns the records of an entry, oldest first.
func Records(e *fsm.Entry) []Record {
	out := make([]Record, len(e.Records))
	for i := range e.Records {
		r := &e.Records[i]
		out[i].Record = r
		if r.Decision.Kind != fsm.KindNode {
			continue
		}
		for _, n := range e.Nodes { // an entry may change a node several times
			if n.ID == r.Decision.To && (n.Was == nil || n.Was.Revision < r.Revision) {
				out[i].node = n.Was
			}
		}
	}
	return out
}

// state returns the state that a node has entered, or "".
func (r Record) state() placement.NodeState {
	state := placement.NodeState(r.Decision.Reason.Name)
	all := []placement.NodeState{
		placement.NodeAlive, placement.NodeSuspect, placement.NodeSick, placement.NodeDead, placement.NodeLeft,
	}
	if r.node == nil || !slices.Contains(all, state) {
		return ""
	}
	return state
}

// failed reports whether a node that was alive has failed.
func (r Record) failed() bool {
	return r.state() != "" && r.state() != placement.NodeLeft && r.node.State == placement.NodeAlive
}

// IsCondition reports whether a record about a node says that a condition has begun or ended.
func (r Record) IsCondition() bool {
	name := r.Decision.Reason.Name
	return name == nodeRecovered || placement.ConditionKind(name).Known()
}

// Was returns the state or the eligibility that a node had before the record changed it, or "".
func (r Record) Was() string {
	switch {
	case r.node == nil || r.IsCondition() || r.Decision.Reason.Name == nodeRemoved:
		return ""
	case r.state() != "":
		return string(r.node.State)
	}
	return string(r.node.Eligibility)
}

// Title says what a decision did to its chain. It is "" for a refusal, and for other records.
func (r Record) Title() string {
	d := &r.Decision
	if r.Verdict != placement.Accepted || d.Chain == "" {
		return ""
	}
	from := cmp.Or(string(d.From), "its owner")
	to := string(d.To)
	revoked := d.Reason.Name == placement.ReasonRevoked || d.Reason.Name == placement.ReasonEvicted
	switch d.Kind {
	case placement.KindAssign:
		return "Copy to " + to
	case placement.KindOpenMove:
		return "Move from " + from + " to " + to
	case placement.KindComplete:
		return either(d.From == "", to+" has it", to+" has it; "+from+" drops it")
	case placement.KindDrop:
		return "Copy on " + from + " given up"
	case placement.KindCallOff:
		return "Copy to " + to + " called off"
	case placement.KindGrant:
		return to + " owns it"
	case placement.KindMembers:
		return either(to != "", to+" becomes a member", from+" is no member any more")
	case fsm.KindQuarantine:
		return "It is quarantined after the crash of " + from
	case placement.KindRelease:
		return either(d.Reason.Name == placement.ReasonLeaseLapsed, from+" had to stop it", from+" has given it back")
	case placement.KindExpire:
		return either(revoked, "It is taken from "+from, "The lease of "+from+" has ended")
	case placement.KindHandOver:
		return either(revoked, "It is taken off the list of "+from, from+" is asked to give it back")
	default:
		return string(d.Kind)
	}
}

// Detail says why a decision was made or a node has failed, or returns "".
func (r Record) Detail() string {
	d := &r.Decision
	_, _, byWorker := placement.ParseWorkerNode(d.From)
	switch {
	case r.failed() && r.node.Condition(placement.ConditionFailing) != nil:
		return r.node.Condition(placement.ConditionFailing).Why
	case d.Chain == "":
		return ""
	case d.Reason.Name == placement.ReasonFirstCopy:
		return "its first copy"
	case d.Reason.Detail != "":
		return d.Reason.Detail
	}
	switch d.Reason.Name {
	case placement.ReasonTargetReady, placement.ReasonLeaseExpired: // the title says it
		return ""
	case placement.ReasonSuccessor:
		return "the last owner handed over to it"
	case placement.ReasonGivenBack:
		return either(byWorker, "the worker stops", "its node stops")
	case placement.ReasonName(placement.YieldLeaving):
		return either(byWorker, "the worker stops or drains", "its node stops")
	case placement.ReasonEvicted:
		return "an operator has evicted the worker"
	case placement.ReasonLeaseLapsed:
		return "no server renewed its lease"
	case placement.ReasonRegranted:
		return "it had the chain until its lease lapsed"
	case placement.ReasonGaveUp:
		return "nobody had asked for it"
	case placement.ReasonProcessEnded:
		return "its process has ended"
	case placement.ReasonFirstUse:
		return "at the first use of its key"
	case placement.ReasonIdle:
		return "it was idle, and is deleted"
	case placement.ReasonRevoked:
		return "it was not given back in time"
	default:
		return whyYielded(placement.YieldCause(d.Reason.Name), byWorker)
	}
}

func whyYielded(cause placement.YieldCause, byWorker bool) string {
	switch cause {
	case placement.YieldOperator:
		return "as requested"
	case placement.YieldMove:
		return "its copy moves"
	case placement.YieldCopyGone:
		return "it has no copy any more"
	case placement.YieldBalance:
		return "it owned more than its share"
	case placement.YieldDeleted:
		return "the chain was deleted"
	case placement.YieldUnowned:
		return "the chain needs no owner any more"
	case placement.YieldImpaired:
		return either(byWorker, "the worker keeps failing", "its node is slow, or its service fails the health check")
	case placement.YieldConstraint:
		return either(byWorker, "the worker does not meet its constraints, or has too many chains", string(cause))
	default:
		return string(cause)
	}
}
