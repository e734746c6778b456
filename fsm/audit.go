package fsm

import (
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of the audit log.
const (
	// ActsMax and ActBytesMax limit the audit log in the replicated state, because every snapshot includes it.
	ActsMax     = 10_000
	ActBytesMax = 16 << 20
)

// auditChainsMax is how many chains the audit record of a bulk operation describes.
const auditChainsMax = 10

// Act is a record of the audit log: who changed what, and why.
//
// Some acts are not named after their command. "backup restore" leaves restore-snapshot, or with --chain
// restore-chain and replace-content. "raft recover" leaves recover-cluster, and "node drain" set-eligibility.
// "chain adopt" and "chain create --file" leave put-chains. "plan apply" leaves one act for each change.
type Act struct {
	Revision placement.Revision // of the state after it; unique
	Actor    string
	Reason   string
	Act      string // the operation, such as set-weight
	Target   string // chain, node or pool; "" = the cluster
	Before   string // JSON object with the changed fields
	After    string // the same fields after the act
	At       placement.Time
	Wall     time.Time // for display only
}

// Acts calls visit for each audit record below the given revision (0 = no limit), newest first, until visit
// returns false. Clusters below feature level 3 have no audit log.
func (v *View) Acts(before placement.Revision, visit func(*Act) bool) {
	v.auditLog.descend(before, visit)
}

// auditSubject holds the objects that an operation may change, as they were before the operation.
type auditSubject struct {
	revision placement.Revision
	cluster  placement.View
	node     *placement.Node
	pool     *placement.Pool
	ids      []placement.ChainID
	chains   []*placement.Chain // one for each id; nil = none
}

// isAudited reports whether the operation gets a record in the audit log. Only requests of API clients do,
// and only they have an idempotency key. There are four exceptions. Uploads would soon crowd out all other
// records. A plan records each of its parts. A worker's join has a process id that must not be shown.
// Pushed scores write their few records themselves.
func (op *Op) isAudited() bool {
	switch op.Body.(type) {
	case *CommitContent, *ApplyPlan, *JoinPool, *PutScores, *RenewScores, *ClearScores:
		return false
	}
	return op.Request.Key != ""
}

// stringField returns the field of an operation with that name, or "".
func stringField(body reflect.Value, field string) string {
	if v := body.FieldByName(field); v.IsValid() && v.Kind() == reflect.String {
		return v.String()
	}
	return ""
}

// captureAuditSubject returns the node, pool and chains that the current operation names.
func (t *tx) captureAuditSubject() auditSubject {
	body := reflect.ValueOf(t.op.Body).Elem()
	s := auditSubject{revision: t.rev, cluster: t.liveView(), node: t.node(placement.NodeID(stringField(body, "Node")))}
	s.pool = t.pool(placement.PoolID(stringField(body, "Pool")))
	if id := stringField(body, "Chain"); id != "" {
		s.ids = []placement.ChainID{placement.ChainID(id)}
	}
	if many, ok := t.op.Body.(*PutChains); ok {
		for i := range many.Items {
			s.ids = append(s.ids, many.Items[i].Chain)
		}
	}
	for _, id := range s.ids {
		s.chains = append(s.chains, t.chain(id))
	}
	return s
}

// auditOperation adds the current operation to the audit log if it has changed something.
func (t *tx) auditOperation(old *auditSubject) {
	if t.rev == old.revision {
		return
	}
	a := Act{Revision: t.rev, Actor: t.op.Actor, Reason: t.op.Reason, At: t.now, Wall: t.batch.Wall}
	body := reflect.ValueOf(t.op.Body).Elem()
	a.Act = strings.ReplaceAll(fieldName(body.Type().Name()), "_", "-")
	if t.isLeaderTransferRequest() {
		a.Act = "transfer-leadership"
	}
	if _, many := t.op.Body.(*PutChains); many {
		if !t.describeChains(&a, old) {
			return
		}
	} else {
		t.describeChange(&a, old, body)
	}
	t.emitAuditRecord(a)
}

// emitAuditRecord adds an audit record to the state and to the current [Entry].
func (t *tx) emitAuditRecord(a Act) {
	if t.level >= feature.Audit {
		t.appendAuditRecord(a)
	}
	if t.entry != nil {
		t.entry.Acts = append(t.entry.Acts, a)
	}
}

// appendAuditRecord adds a record to the state's audit log, and removes the oldest records while the log
// exceeds its limits.
func (s *state) appendAuditRecord(a Act) {
	s.auditLog.push(a.Revision, a)
	s.auditLogBytes += a.size()
	for s.auditLog.len() > ActsMax || s.auditLogBytes > ActBytesMax {
		s.auditLogBytes -= s.auditLog.at(0).value.size()
		s.auditLog.pop()
	}
}

func (a *Act) size() int {
	return len(a.Actor) + len(a.Reason) + len(a.Act) + len(a.Target) + len(a.Before) + len(a.After)
}

// describeChange fills in an audit record with what the operation has changed. If the operation has only
// requested something, such as a move, Act.After holds the request.
func (t *tx) describeChange(a *Act, old *auditSubject, body reflect.Value) {
	var d fieldDiff
	switch h, handsOver := t.op.Body.(*HandOver); {
	case handsOver:
		a.Target = string(h.Chain)
		d.before.add("owner", jsonText(string(t.owners.of(h.Chain).Node))) // it owns the chain until it has given it back
		d.after.add("owner", fieldValue("To", reflect.ValueOf(h.To)))
	case len(old.ids) > 0:
		a.Target = string(old.ids[0])
		addDiff(&d, old.chains[0], t.chain(old.ids[0]))
		switch t.op.Body.(type) {
		case *RevertChain, *ReplaceContent:
			if old.chains[0].Spec.Acks == nil { // else the request names the version
				d.addContents(old.chains[0], t.chain(old.ids[0]))
			}
		}
	case stringField(body, "Node") != "":
		a.Target = stringField(body, "Node")
		addDiff(&d, old.node, t.node(placement.NodeID(a.Target)))
	case stringField(body, "Pool") != "":
		a.Target = stringField(body, "Pool")
		p := t.pool(placement.PoolID(a.Target))
		if p != nil && p.Deleted {
			p = nil
		}
		addDiff(&d, old.pool, p)
	default:
		present := t.liveView()
		addDiff(&d, &old.cluster, &present)
	}
	if d.before.text.Len()+d.after.text.Len() == 0 {
		for i := range body.NumField() {
			name := body.Type().Field(i).Name
			if v := body.Field(i); name != "Voters" && !v.IsZero() && (v.Kind() != reflect.String || v.String() != a.Target) {
				d.after.add(fieldName(name), fieldValue(name, v))
			}
		}
	}
	a.Before, a.After = d.before.String(), d.after.String()
}

// describeChains describes a bulk operation: the first changed chains by id, and their
// number. It returns false if none has changed.
func (t *tx) describeChains(a *Act, old *auditSubject) bool {
	var before, after jsonObject
	changed := 0
	for i, id := range old.ids {
		c := t.chain(id)
		if c == nil || old.chains[i] != nil && old.chains[i].Generation == c.Generation {
			continue
		}
		if changed++; changed > auditChainsMax {
			continue
		}
		var d fieldDiff
		addDiff(&d, old.chains[i], c)
		if old.chains[i] != nil {
			before.add(string(id), d.before.String())
		}
		after.add(string(id), d.after.String())
		a.Target = string(id)
	}
	if changed > 1 {
		a.Target = strconv.Itoa(changed) + " chains"
	}
	a.Before, a.After = before.String(), after.String()
	return changed > 0
}
