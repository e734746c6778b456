package fsm

import (
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ActsMax and ActBytesMax limit the acts that the replicated state keeps: each snapshot has
// them.
const (
	ActsMax     = 10_000
	ActBytesMax = 16 << 20
)

// actChainsMax is how many chains the act of a bulk operation describes.
const actChainsMax = 10

// Act is a change that a client of the API made: who changed what, and why.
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

// Acts calls visit for each act before that revision (0 = all), newest first, until visit
// returns false. Clusters below feature level 3 keep none.
func (v *View) Acts(before placement.Revision, visit func(*Act) bool) {
	v.acts.newest(before, visit)
}

// subject is what an operation may change, as it was before.
type subject struct {
	revision placement.Revision
	cluster  placement.View
	node     *placement.Node
	pool     *placement.Pool
	ids      []placement.ChainID
	chains   []*placement.Chain // one for each id; nil = none
}

// fromClient reports whether a client of the API sent the operation. Nodes, the leader and
// the scheduler send no key. Uploads are left out: a busy program would soon replace all
// other acts. So are a plan, whose parts are acts, and a join, whose process must not be shown.
// Pushed scores record their few acts themselves.
func (op *Op) fromClient() bool {
	switch op.Body.(type) {
	case *CommitContent, *ApplyPlan, *JoinPool, *PutScores, *RenewScores, *ClearScores:
		return false
	}
	return op.Request.Key != ""
}

// named returns the field of an operation with that name, or "".
func named(body reflect.Value, field string) string {
	if v := body.FieldByName(field); v.IsValid() && v.Kind() == reflect.String {
		return v.String()
	}
	return ""
}

// subject returns what the present operation names.
func (t *tx) subject() subject {
	body := reflect.ValueOf(t.op.Body).Elem()
	s := subject{revision: t.rev, cluster: t.live(), node: t.node(placement.NodeID(named(body, "Node")))}
	s.pool = t.pool(placement.PoolID(named(body, "Pool")))
	if id := named(body, "Chain"); id != "" {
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

// recordAct adds the present operation to the history of acts if it has changed something.
func (t *tx) recordAct(old *subject) {
	if t.rev == old.revision {
		return
	}
	a := Act{Revision: t.rev, Actor: t.op.Actor, Reason: t.op.Reason, At: t.now, Wall: t.batch.Wall}
	body := reflect.ValueOf(t.op.Body).Elem()
	a.Act = strings.ReplaceAll(fieldName(body.Type().Name()), "_", "-")
	if t.asksForTransfer() {
		a.Act = "transfer-leadership"
	}
	if _, many := t.op.Body.(*PutChains); many {
		if !t.describeChains(&a, old) {
			return
		}
	} else {
		t.describe(&a, old, body)
	}
	t.noteAct(a)
}

// noteAct adds an act to the state and to the history of the entry.
func (t *tx) noteAct(a Act) {
	if t.level >= feature.Audit {
		t.addAct(a)
	}
	if t.entry != nil {
		t.entry.Acts = append(t.entry.Acts, a)
	}
}

// addAct adds an act, and removes the oldest ones while there are too many.
func (s *state) addAct(a Act) {
	s.acts.push(a.Revision, a)
	s.actBytes += a.size()
	for s.acts.len() > ActsMax || s.actBytes > ActBytesMax {
		s.actBytes -= s.acts.at(0).value.size()
		s.acts.pop()
	}
}

func (a *Act) size() int {
	return len(a.Actor) + len(a.Reason) + len(a.Act) + len(a.Target) + len(a.Before) + len(a.After)
}

// describe says what an operation about one chain, one node or the cluster has changed. If
// it has only asked for something, such as a move, After has the request.
func (t *tx) describe(a *Act, old *subject, body reflect.Value) {
	var d difference
	switch h, handsOver := t.op.Body.(*HandOver); {
	case handsOver:
		a.Target = string(h.Chain)
		d.before.add("owner", jsonText(string(t.owners.of(h.Chain).Node))) // it owns the chain until it has given it back
		d.after.add("owner", fieldValue("To", reflect.ValueOf(h.To)))
	case len(old.ids) > 0:
		a.Target = string(old.ids[0])
		differ(&d, old.chains[0], t.chain(old.ids[0]))
		switch t.op.Body.(type) {
		case *RevertChain, *ReplaceContent:
			if old.chains[0].Spec.Acks == nil { // else the request names the version
				d.contents(old.chains[0], t.chain(old.ids[0]))
			}
		}
	case named(body, "Node") != "":
		a.Target = named(body, "Node")
		differ(&d, old.node, t.node(placement.NodeID(a.Target)))
	case named(body, "Pool") != "":
		a.Target = named(body, "Pool")
		p := t.pool(placement.PoolID(a.Target))
		if p != nil && p.Deleted {
			p = nil
		}
		differ(&d, old.pool, p)
	default:
		present := t.live()
		differ(&d, &old.cluster, &present)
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
func (t *tx) describeChains(a *Act, old *subject) bool {
	var before, after fields
	changed := 0
	for i, id := range old.ids {
		c := t.chain(id)
		if c == nil || old.chains[i] != nil && old.chains[i].Generation == c.Generation {
			continue
		}
		if changed++; changed > actChainsMax {
			continue
		}
		var d difference
		differ(&d, old.chains[i], c)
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
