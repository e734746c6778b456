package fsm

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// KindWorker is the kind of a record in the history that says that a session has begun or ended. To is
// the worker, Source its name, and the detail has its name and address.
const KindWorker placement.Kind = "worker"

// workerBackoffsMax is how many workers a chain remembers to have given it up.
const workerBackoffsMax = 8

func unknownSession(id placement.Incarnation) Result {
	return refuse(placement.UnknownSession, "session %d has ended", id)
}

func (t *tx) joinPool(b *JoinPool) Result {
	if id, ok := t.pools.sessions.Get(sessionKey(b.Pool, b.Process)); ok {
		return Result{Incarnation: id}
	}
	p, refusal := t.openPool(b.Pool)
	if p == nil {
		return refusal
	}
	w := &placement.Worker{
		Pool: p.ID, Process: b.Process, Name: b.Name, Address: b.Address, Zone: b.Zone,
		Labels: labelsFromRecords(b.Labels), Since: t.now,
		Weight: b.Weight, ChainsMax: b.ChainsMax, Eligibility: p.Holds.Of(b.Name),
	}
	if b.NotReady != "" {
		w.Conditions = []placement.Condition{{Kind: placement.WorkerNotReady, Why: b.NotReady, Since: t.now}}
	}
	if (b.Weight != 0 || b.ChainsMax != 0 || b.NotReady != "") && t.level < placement.PoolSettingsLevel {
		return t.tooEarly("weight, chains_max, ready")
	}
	if err := w.Check(); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	if size, ok := t.mayJoin(w); !ok {
		return Result{Code: placement.QuotaExceeded, Detail: size.refusal("another worker")}
	}
	w.Revision = t.nextRevision()
	w.ID = placement.Incarnation(w.Revision)
	t.addWorker(w)
	t.changed(Change{Revision: w.Revision, Kind: ChangeWorker, ID: string(w.Node()), Pool: w.Pool})
	t.entry.worker(w, placement.ReasonJoined, w.Revision)
	return Result{Incarnation: w.ID, Created: true}
}

// worker records that a session has begun or ended. e may be nil.
func (e *Entry) worker(w *placement.Worker, why placement.ReasonName, at placement.Revision) {
	if e == nil {
		return
	}
	detail := w.Name
	if w.Address != "" {
		detail = cmp.Or(detail, "a worker") + " at " + w.Address
	}
	e.record(at, KindWorker, w.Node(), placement.Reason{Name: why, Detail: detail})
	e.Records[len(e.Records)-1].Decision.Source = placement.NodeID(w.Name)
}

func (t *tx) stopWorker(b *StopWorker) Result {
	w := t.worker(b.Session)
	if w == nil {
		return unknownSession(b.Session)
	}
	t.stop(w)
	return Result{}
}

// stop asks a worker for all its chains. If it has none, its session ends with the operation.
func (t *tx) stop(old *placement.Worker) {
	if old.Stopping {
		return
	}
	w := *old
	w.Stopping = true
	t.pools.workers.Set(w.ID, &w)
	t.touched = append(t.touched, touch{w.ID, true})
	for _, o := range t.owners.ownedBy(w.Node(), w.ID) {
		if o.Yielding == "" {
			t.yield(o, "", placement.YieldLeaving)
			t.ownerChanged(o.Chain)
		}
	}
}

// endSession frees the chains of a worker, and forgets it (docs/internals/rules.md#w6).
func (t *tx) endSession(w *placement.Worker, why placement.ReasonName) {
	node := w.Node()
	t.endLease(node, w.ID, placement.Reason{Name: why})
	t.dropWorker(w)
	t.changed(Change{Revision: t.nextRevision(), Kind: ChangeWorker, ID: string(node), Deleted: true, Pool: w.Pool})
	t.entry.worker(w, why, t.rev)
	if t.pools.membersOf(w.Pool).workers.Len() == 0 {
		t.setStarting(w.Pool, true)
	}
	t.finishDeletion(w.Pool)
}

// touch says that the present operation has changed what a worker owns.
type touch struct {
	session placement.Incarnation
	listed  bool // the worker's list has changed; a revoked chain is not on it
}

// touchWorker notes a change of an ownership, if it is that of a worker.
func (t *tx) touchWorker(o *placement.Owner) {
	if o.Pool != "" {
		t.touched = append(t.touched, touch{o.Incarnation, !o.Revoked})
	}
}

// settleWorkers ends an operation. Each worker whose list has changed gets one new revision, and the
// session of a stopping one ends if it owns nothing.
func (t *tx) settleWorkers() {
	list := t.touched
	slices.SortStableFunc(list, func(a, b touch) int { return cmp.Compare(a.session, b.session) })
	listed := false
	for i, x := range list {
		if listed = listed || x.listed; i+1 == len(list) || list[i+1].session != x.session {
			t.settleWorker(t.worker(x.session), listed)
			listed = false
		}
	}
	t.touched = list[:0]
}

func (t *tx) settleWorker(old *placement.Worker, listed bool) {
	if old == nil {
		return // its lease has expired
	}
	lease, owns := t.owners.leases.Get(old.ID)
	switch {
	case old.Stopping && !owns && t.pool(old.Pool).Deleted:
		t.endSession(old, placement.ReasonPoolDeleted)
	case old.Stopping && !owns:
		t.endSession(old, placement.ReasonStopped)
	case listed:
		w := *old
		w.Revision = t.nextRevision()
		t.pools.workers.Set(w.ID, &w)
		if !owns {
			lease.Node = w.Node()
		}
		t.changed(Change{Revision: w.Revision, Kind: ChangeWorker, ID: string(lease.Node), Pool: w.Pool})
	}
}

func (t *tx) grantChains(b *GrantChains) Result {
	v, why := t.live(), placement.Reason{Name: placement.ReasonChosen, Detail: t.op.Reason}
	return eachItem("chains", b.Items, func(x Grant) placement.Code {
		c, o, w := t.chain(x.Chain), t.owners.of(x.Chain), t.worker(x.To)
		switch {
		case c == nil:
			return placement.UnknownChain
		case !o.Vacant():
			return placement.StaleDecision
		}
		verdict := v.MayGrant(c, w)
		if verdict.OK() {
			t.setWorkerOwner(c.ID, w, why, o)
			t.ownerChanged(c.ID)
		}
		return verdict.Code
	})
}

// setWorkerOwner makes a worker the owner of a vacant chain. The caller gives the chain a new revision.
func (t *tx) setWorkerOwner(id placement.ChainID, w *placement.Worker, why placement.Reason, vacant *placement.Owner) {
	lease, owns := t.owners.leases.Get(w.ID) // all its chains share one copy of its name
	if !owns {
		lease.Node = w.Node()
	}
	o := &placement.Owner{
		Chain: id, Node: lease.Node, Incarnation: w.ID, Token: placement.Token(t.nextRevision()), Since: t.now,
		Backoffs: vacant.Backoffs, Pool: w.Pool, Moved: why.Name == placement.ReasonSuccessor,
	}
	if vacant.Suspicion.Current(t.pool(w.Pool)) {
		o.Suspicion = vacant.Suspicion
	}
	t.owners.set(id, o)
	t.setStarting(w.Pool, false)
	t.touchWorker(o)
	t.recordOwner(placement.KindGrant, id, "", o.Node, why)
}

// releaseChains accepts only the session's own chains, because anyone can look up a token
// (docs/internals/rules.md#w8).
func (t *tx) releaseChains(b *ReleaseChains) Result {
	if t.worker(b.Session) == nil {
		return unknownSession(b.Session)
	}
	v := t.live()
	return eachItem("released", b.Items, func(x WorkerRelease) placement.Code {
		o := t.workerOwner(Ownership{x.Chain, x.Token})
		if o == nil || o.Incarnation != b.Session {
			return placement.StaleToken
		}
		c := t.chain(x.Chain)
		// After a deletion, a chain with this id is a new one, which somebody has just asked for.
		if x.Idle && c != nil && c.Key != "" && o.Yielding != placement.YieldDeleted {
			t.recordOwner(placement.KindRelease, c.ID, o.Node, "", placement.Reason{Name: placement.ReasonIdle})
			t.touchWorker(o)
			t.owners.set(c.ID, nil)
			t.state.removeChain(c)
			return placement.Accepted
		}
		why := placement.Reason{Name: cmp.Or(placement.ReasonName(o.Yielding), placement.ReasonGaveUp)}
		vacant := t.vacate(o, placement.KindRelease, why, o.Yielding == "")
		if next := t.worker(x.To); vacant != nil && next != nil && next.ID != b.Session && v.MayGrant(c, next).OK() {
			t.setWorkerOwner(c.ID, next, placement.Reason{Name: placement.ReasonSuccessor}, vacant)
		}
		t.ownerChanged(o.Chain)
		return placement.Accepted
	})
}

// workerOwner returns that ownership if a worker has it, and else nil.
func (t *tx) workerOwner(x Ownership) *placement.Owner {
	if o := t.owners.of(x.Chain); !o.Vacant() && o.Pool != "" && o.Token == x.Token {
		return o
	}
	return nil
}

// revokeChains is the first step against a worker that does not yield (docs/internals/rules.md#w3).
func (t *tx) revokeChains(b *RevokeChains) Result {
	return eachItem("chains", b.Items, func(x Ownership) placement.Code {
		switch o := t.workerOwner(x); {
		case o == nil:
			return placement.StaleToken
		case o.Yielding == "":
			return placement.StaleDecision
		default:
			t.revoke(o, placement.Reason{Name: placement.ReasonRevoked})
			return placement.Accepted
		}
	})
}

// revoke takes a chain that its owner must yield off its list, unless that has been done.
func (t *tx) revoke(o *placement.Owner, why placement.Reason) {
	if o.Revoked {
		return
	}
	t.touchWorker(o)
	next := *o
	next.Revoked = true
	t.recordOwner(placement.KindHandOver, o.Chain, o.Node, o.To, why)
	t.putOwner(&next)
}

// freeChains is the second step. Other workers are then preferred, as if this one had given up.
func (t *tx) freeChains(b *FreeChains) Result {
	return eachItem("chains", b.Items, func(x Ownership) placement.Code {
		switch o := t.workerOwner(x); {
		case o == nil:
			return placement.StaleToken
		case !o.Revoked:
			return placement.StaleDecision
		default:
			t.free(o, placement.KindExpire, placement.Reason{Name: placement.ReasonRevoked}, true)
			return placement.Accepted
		}
	})
}

// handOverInPool asks the worker that owns c to give it back. With to "", the leader chooses the next
// owner at the release. The caller gives the chain a new revision.
func (t *tx) handOverInPool(c *placement.Chain, to placement.NodeID, cause placement.YieldCause) placement.Verdict {
	o, v := t.owners.of(c.ID), t.live()
	if w := v.WorkerAt(to); w != nil {
		to = w.Node() // in its usual spelling
	}
	switch {
	case cause != placement.YieldOperator && cause != placement.YieldBalance && t.level < placement.PoolSettingsLevel:
		return placement.Refuse(placement.Invalid, "cause: %q does not begin a hand-over in a pool", cause)
	case o.Vacant():
		return placement.Refuse(placement.NoOwner, "chain %s has no owner", c.ID)
	case o.Pool != c.Spec.Pool || o.Yielding == placement.YieldDeleted:
		return placement.Refuse(placement.StaleDecision, "%s is giving back an earlier chain %s", o.Node, c.ID)
	case to == o.Node:
		return placement.Refuse(placement.StaleDecision, "worker %s owns chain %s already", to, c.ID)
	case to != "":
		if verdict := v.MayOwn(c, to); !verdict.OK() {
			return verdict
		}
	case !t.hasOtherWorker(o):
		return placement.Refuse(placement.IneligibleTarget, "pool %s has no other worker that can own chain %s", o.Pool, c.ID)
	}
	t.yield(o, to, cause)
	return placement.Verdict{}
}

// hasOtherWorker reports whether the pool of o has another worker that may own its chain. It begins
// with the newest, because a rollout stops the oldest.
func (t *tx) hasOtherWorker(o *placement.Owner) (found bool) {
	mapOf(t.pools.membersOf(o.Pool).workers).Reverse(func(id placement.Incarnation, _ struct{}) bool {
		w := t.worker(id)
		found = id != o.Incarnation && w.Open() && w.Unmet(t.chain(o.Chain).Spec.Require) == ""
		return !found
	})
	return found
}
