package fsm

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The operations of this file need [placement.PoolSettingsLevel].

// ResizeWorker changes a worker's weight and its limit on chains. Zero values are the defaults.
type ResizeWorker struct {
	Session   placement.Incarnation `cbor:"1,keyasint"`
	Weight    int64                 `cbor:"2,keyasint,omitempty"` // in millionths
	ChainsMax int                   `cbor:"3,keyasint,omitempty"`
}

// SetWorkerCondition sets a condition of a worker, and resets the condition's start time. An empty Why ends
// the condition.
type SetWorkerCondition struct {
	Session placement.Incarnation   `cbor:"1,keyasint"`
	Kind    placement.ConditionKind `cbor:"2,keyasint"`
	Why     string                  `cbor:"3,keyasint,omitempty"`
}

// SetWorkerEligibility cordons, drains or uncordons one session, or else all present and later sessions
// with a name.
type SetWorkerEligibility struct {
	Pool        placement.PoolID      `cbor:"1,keyasint"`
	Session     placement.Incarnation `cbor:"2,keyasint,omitempty"`
	Name        string                `cbor:"3,keyasint,omitempty"`
	Eligibility placement.Eligibility `cbor:"4,keyasint"` // eligible, cordoned or draining
}

// EvictWorker revokes all chains of a worker at once. Its session ends when they are free
// (docs/internals/rules.md#w3).
type EvictWorker struct {
	Pool    placement.PoolID      `cbor:"1,keyasint"`
	Session placement.Incarnation `cbor:"2,keyasint"`
}

// RegrantChains gives a worker new tokens for the chains that it had to stop because no server renewed its
// lease. The worker keeps these chains even if it is not eligible for new ones.
type RegrantChains struct {
	Session placement.Incarnation `cbor:"1,keyasint"`
	Items   []Ownership           `cbor:"2,keyasint"`
}

func (*ResizeWorker) kind() opKind         { return opResizeWorker }
func (*SetWorkerCondition) kind() opKind   { return opSetWorkerCondition }
func (*SetWorkerEligibility) kind() opKind { return opSetWorkerEligibility }
func (*EvictWorker) kind() opKind          { return opEvictWorker }
func (*RegrantChains) kind() opKind        { return opRegrantChains }

// KindWorkerCondition is the kind of history record for a change of a worker's condition. Decision.To is
// the worker, Reason.Name the condition, and Reason.Detail its cause. An empty detail means that the
// condition has ended.
const KindWorkerCondition placement.Kind = "worker-condition"

// cloneWorker returns a writable copy of a session, or else nil and the refusal.
func (t *tx) cloneWorker(session placement.Incarnation) (*placement.Worker, Result) {
	switch w := t.worker(session); {
	case t.level < placement.PoolSettingsLevel:
		return nil, t.needsUpgrade("worker")
	case w == nil:
		return nil, unknownSession(session)
	default:
		return new(*w), Result{}
	}
}

// putWorker stores a change of a session that does not affect the worker's list of chains.
func (t *tx) putWorker(w *placement.Worker) {
	t.dropWorker(t.worker(w.ID))
	t.addWorker(w)
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeWorker, ID: string(w.Node()), Pool: w.Pool})
}

func (t *tx) resizeWorker(b *ResizeWorker) Result {
	w, refusal := t.cloneWorker(b.Session)
	if w == nil || (w.Weight == b.Weight && w.ChainsMax == b.ChainsMax) {
		return refusal
	}
	w.Weight = b.Weight
	w.ChainsMax = b.ChainsMax
	if err := w.Check(); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	t.putWorker(w)
	return Result{}
}

func (t *tx) setWorkerCondition(b *SetWorkerCondition) Result {
	w, refusal := t.cloneWorker(b.Session)
	if w == nil {
		return refusal
	}
	old := w.Condition(b.Kind)
	if old == nil && b.Why == "" {
		return Result{}
	}
	sameKind := func(c placement.Condition) bool { return c.Kind == b.Kind }
	w.Conditions = slices.DeleteFunc(slices.Clone(w.Conditions), sameKind)
	if b.Why != "" {
		w.Conditions = append(w.Conditions, placement.Condition{Kind: b.Kind, Why: b.Why, Since: t.now})
	}
	slices.SortFunc(w.Conditions, func(a, b placement.Condition) int { return cmp.Compare(a.Kind, b.Kind) })
	if err := w.Check(); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	t.putWorker(w)
	if t.entry != nil && (old == nil || b.Why == "") {
		why := placement.Reason{Name: placement.ReasonName(b.Kind), Detail: b.Why}
		t.entry.addRecord(t.rev, KindWorkerCondition, w.Node(), why)
	}
	return Result{}
}

func (t *tx) setWorkerEligibility(b *SetWorkerEligibility) Result {
	p, refusal := t.activePool(b.Pool)
	hold := b.Eligibility
	switch {
	case t.level < placement.PoolSettingsLevel:
		return t.needsUpgrade("worker")
	case p == nil:
		return refusal
	case hold != placement.Eligible && hold != placement.Cordoned && hold != placement.Draining:
		return refuse(placement.Invalid, "eligibility: %.40q is none of eligible, cordoned, draining", hold)
	case (b.Session == 0) == (b.Name == ""):
		return refuse(placement.Invalid, "worker: give a session or a name")
	case hold == placement.Eligible:
		hold = ""
	}
	if b.Name != "" {
		return t.setNameHold(p, b.Name, hold)
	}
	w := t.worker(b.Session)
	if w == nil || w.Pool != p.ID {
		return unknownSession(b.Session)
	}
	t.setWorkerHold(w, hold)
	return Result{}
}

// setNameHold cordons or drains all current and future workers with a name. An empty hold makes them
// eligible again.
func (t *tx) setNameHold(old *placement.Pool, name string, hold placement.Eligibility) Result {
	if err := placement.CheckText("name", name); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	if old.Holds.Of(name) != hold {
		p := *old
		p.Holds = p.Holds.With(name, hold)
		if len(p.Holds.List()) > placement.HoldsMax {
			return refuse(placement.Invalid,
				"name: pool %s has %d cordoned or draining names already; uncordon some, or give a session",
				p.ID, placement.HoldsMax)
		}
		t.storePool(&p)
	}
	for _, id := range mapOf(t.pools.membersOf(old.ID).workers).Keys() {
		if w := t.worker(id); w.Name == name {
			t.setWorkerHold(w, hold)
		}
	}
	return Result{}
}

func (t *tx) setWorkerHold(old *placement.Worker, hold placement.Eligibility) {
	if old.Eligibility != hold {
		w := *old
		w.Eligibility = hold
		t.putWorker(&w)
	}
}

func (t *tx) evictWorker(b *EvictWorker) Result {
	w, refusal := t.cloneWorker(b.Session)
	switch {
	case w == nil:
		return refusal
	case w.Pool != b.Pool:
		return unknownSession(b.Session)
	}
	t.beginWorkerStop(w)
	for _, o := range t.owners.ownedBy(w.Node(), w.ID) {
		t.revoke(o, placement.Reason{Name: placement.ReasonEvicted, Detail: t.op.Reason})
	}
	t.flushWorkerChanges() // advances the revision for the audit log, even for an idle worker
	return Result{}
}

// forgetWorkersFailures ends the backoffs of the workers that have given a chain up. It reports whether there
// were any. The caller gives the chain a new revision.
func (t *tx) forgetWorkersFailures(c *placement.Chain) bool {
	o := t.owners.of(c.ID)
	if c.Spec.Pool == "" || t.level < placement.PoolSettingsLevel || len(o.Backoffs) == 0 {
		return false
	}
	next := *o
	next.Backoffs = nil
	t.owners.set(c.ID, &next)
	return true
}

func (t *tx) regrantChains(b *RegrantChains) Result {
	w, refusal := t.cloneWorker(b.Session)
	if w == nil {
		return refusal
	}
	return applyEachItem("chains", b.Items, func(x Ownership) placement.Code {
		o := t.workerOwner(x)
		if o == nil || o.Incarnation != w.ID {
			return placement.StaleToken
		}
		why := placement.Reason{Name: placement.ReasonLeaseLapsed}
		vacant := t.vacate(o, placement.KindRelease, why, false)
		if vacant != nil && o.Yielding == "" { // a stopping worker is yielding all its chains
			t.setWorkerOwner(o.Chain, w, placement.Reason{Name: placement.ReasonRegranted}, vacant)
		}
		t.notifyOwnerChange(o.Chain)
		return placement.Accepted
	})
}
