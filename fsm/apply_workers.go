package fsm

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// KindWorker is the kind of history record for the start or end of a session. Decision.To is the worker,
// Decision.Source its name, and the reason's detail has its name and address.
const KindWorker placement.Kind = "worker"

// workerBackoffsMax limits a chain's backoffs from workers that have given the chain up.
const workerBackoffsMax = 8

func unknownSession(id placement.Incarnation) Result {
	return refuse(placement.UnknownSession, "session %d has ended", id)
}

func (t *tx) joinPool(b *JoinPool) Result {
	if id, ok := t.pools.sessions.Get(sessionKey(b.Pool, b.Process)); ok {
		return Result{Incarnation: id}
	}
	p, refusal := t.activePool(b.Pool)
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
		return t.needsUpgrade("weight, chains_max, ready")
	}
	if err := w.Check(); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	if size, ok := t.hasRoomForWorker(w); !ok {
		return Result{Code: placement.QuotaExceeded, Detail: size.refusal("another worker")}
	}
	w.Revision = t.nextRevision()
	w.ID = placement.Incarnation(w.Revision)
	t.addWorker(w)
	t.noteChange(Change{Revision: w.Revision, Kind: ChangeWorker, ID: string(w.Node()), Pool: w.Pool})
	t.entry.noteWorker(w, placement.ReasonJoined, w.Revision)
	return Result{Incarnation: w.ID, Created: true}
}

// noteWorker records that a session has begun or ended. e may be nil.
func (e *Entry) noteWorker(w *placement.Worker, why placement.ReasonName, at placement.Revision) {
	if e == nil {
		return
	}
	detail := w.Name
	if w.Address != "" {
		detail = cmp.Or(detail, "a worker") + " at " + w.Address
	}
	e.addRecord(at, KindWorker, w.Node(), placement.Reason{Name: why, Detail: detail})
	e.Records[len(e.Records)-1].Decision.Source = placement.NodeID(w.Name)
}

func (t *tx) stopWorker(b *StopWorker) Result {
	w := t.worker(b.Session)
	if w == nil {
		return unknownSession(b.Session)
	}
	t.beginWorkerStop(w)
	return Result{}
}

// beginWorkerStop asks a worker to give back all its chains. If it owns none, its session ends with the current
// operation.
func (t *tx) beginWorkerStop(old *placement.Worker) {
	if old.Stopping {
		return
	}
	w := *old
	w.Stopping = true
	t.pools.workers.Set(w.ID, &w)
	t.changedWorkers = append(t.changedWorkers, workerChange{w.ID, true})
	for _, o := range t.owners.ownedBy(w.Node(), w.ID) {
		if o.Yielding == "" {
			t.askToYield(o, "", placement.YieldLeaving)
			t.notifyOwnerChange(o.Chain)
		}
	}
}

// endSession frees the chains of a worker, and forgets it (docs/internals/rules.md#w6).
func (t *tx) endSession(w *placement.Worker, why placement.ReasonName) {
	node := w.Node()
	t.endLease(node, w.ID, placement.Reason{Name: why})
	t.dropWorker(w)
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeWorker, ID: string(node), Deleted: true, Pool: w.Pool})
	t.entry.noteWorker(w, why, t.rev)
	if t.pools.membersOf(w.Pool).workers.Len() == 0 {
		t.setPoolStarting(w.Pool, true)
	}
	t.finishPoolDeletion(w.Pool)
}

// workerChange says that the current operation has changed what a worker owns.
type workerChange struct {
	session     placement.Incarnation
	listChanged bool // the worker's list of chains, which omits revoked ones, has changed
}

// markWorkerChanged notes a change of an ownership, if it is that of a worker.
func (t *tx) markWorkerChanged(o *placement.Owner) {
	if o.Pool != "" {
		t.changedWorkers = append(t.changedWorkers, workerChange{o.Incarnation, !o.Revoked})
	}
}

// flushWorkerChanges runs at the end of an operation. Each worker whose list of chains has changed gets one new
// revision. The session of a stopping worker ends if the worker owns nothing.
func (t *tx) flushWorkerChanges() {
	list := t.changedWorkers
	slices.SortStableFunc(list, func(a, b workerChange) int { return cmp.Compare(a.session, b.session) })
	listed := false
	for i, x := range list {
		if listed = listed || x.listChanged; i+1 == len(list) || list[i+1].session != x.session {
			t.flushWorker(t.worker(x.session), listed)
			listed = false
		}
	}
	t.changedWorkers = list[:0]
}

func (t *tx) flushWorker(old *placement.Worker, listChanged bool) {
	if old == nil {
		return // the worker's session has ended already
	}
	lease, owns := t.owners.leases.Get(old.ID)
	switch {
	case old.Stopping && !owns && t.pool(old.Pool).Deleted:
		t.endSession(old, placement.ReasonPoolDeleted)
	case old.Stopping && !owns:
		t.endSession(old, placement.ReasonStopped)
	case listChanged:
		w := *old
		w.Revision = t.nextRevision()
		t.pools.workers.Set(w.ID, &w)
		if !owns {
			lease.Node = w.Node()
		}
		t.noteChange(Change{Revision: w.Revision, Kind: ChangeWorker, ID: string(lease.Node), Pool: w.Pool})
	}
}

func (t *tx) grantChains(b *GrantChains) Result {
	v, why := t.liveView(), placement.Reason{Name: placement.ReasonChosen, Detail: t.op.Reason}
	return applyEachItem("chains", b.Items, func(x Grant) placement.Code {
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
			t.notifyOwnerChange(c.ID)
		}
		return verdict.Code
	})
}

// setWorkerOwner makes a worker the owner of a vacant chain. The caller gives the chain a new revision.
func (t *tx) setWorkerOwner(id placement.ChainID, w *placement.Worker, why placement.Reason, vacant *placement.Owner) {
	lease, owns := t.owners.leases.Get(w.ID) // reuse lease.Node, so that the worker's chains share one string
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
	t.setPoolStarting(w.Pool, false)
	t.markWorkerChanged(o)
	t.recordOwnerChange(placement.KindGrant, id, "", o.Node, why)
}

// releaseChains takes chains back from a worker (docs/internals/rules.md#w8). It checks the session as well
// as the fencing token, because anyone can look up a token.
func (t *tx) releaseChains(b *ReleaseChains) Result {
	if t.worker(b.Session) == nil {
		return unknownSession(b.Session)
	}
	v := t.liveView()
	return applyEachItem("released", b.Items, func(x WorkerRelease) placement.Code {
		o := t.workerOwner(Ownership{x.Chain, x.Token})
		if o == nil || o.Incarnation != b.Session {
			return placement.StaleToken
		}
		c := t.chain(x.Chain)
		// Delete an idle on-demand chain. If the worker's chain was deleted already, c is a new chain with the
		// same id, and must stay.
		if x.Idle && c != nil && c.Key != "" && o.Yielding != placement.YieldDeleted {
			t.recordOwnerChange(placement.KindRelease, c.ID, o.Node, "", placement.Reason{Name: placement.ReasonIdle})
			t.markWorkerChanged(o)
			t.owners.set(c.ID, nil)
			t.state.removeChain(c)
			return placement.Accepted
		}
		why := placement.Reason{Name: cmp.Or(placement.ReasonName(o.Yielding), placement.ReasonGaveUp)}
		vacant := t.vacate(o, placement.KindRelease, why, o.Yielding == "")
		if next := t.worker(x.To); vacant != nil && next != nil && next.ID != b.Session && v.MayGrant(c, next).OK() {
			t.setWorkerOwner(c.ID, next, placement.Reason{Name: placement.ReasonSuccessor}, vacant)
		}
		t.notifyOwnerChange(o.Chain)
		return placement.Accepted
	})
}

// workerOwner returns the chain's owner record if a worker owns the chain with the given token, and else
// nil.
func (t *tx) workerOwner(x Ownership) *placement.Owner {
	if o := t.owners.of(x.Chain); !o.Vacant() && o.Pool != "" && o.Token == x.Token {
		return o
	}
	return nil
}

// revokeChains withdraws chains from workers that have not given them back in time
// (docs/internals/rules.md#w3). freeChains follows one lease duration later.
func (t *tx) revokeChains(b *RevokeChains) Result {
	return applyEachItem("chains", b.Items, func(x Ownership) placement.Code {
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

// revoke removes a chain from its worker's list of chains, unless it is revoked already. The worker remains
// the recorded owner.
func (t *tx) revoke(o *placement.Owner, why placement.Reason) {
	if o.Revoked {
		return
	}
	t.markWorkerChanged(o)
	next := *o
	next.Revoked = true
	t.recordOwnerChange(placement.KindHandOver, o.Chain, o.Node, o.To, why)
	t.putOwner(&next)
}

// freeChains makes revoked chains vacant. Each chain then prefers other workers, as if its owner had given
// it up.
func (t *tx) freeChains(b *FreeChains) Result {
	return applyEachItem("chains", b.Items, func(x Ownership) placement.Code {
		switch o := t.workerOwner(x); {
		case o == nil:
			return placement.StaleToken
		case !o.Revoked:
			return placement.StaleDecision
		default:
			t.freeChain(o, placement.KindExpire, placement.Reason{Name: placement.ReasonRevoked}, true)
			return placement.Accepted
		}
	})
}

// handOverInPool asks the worker that owns a chain to give it back. If no successor is given, the leader
// chooses one at the release. The caller gives the chain a new revision.
func (t *tx) handOverInPool(c *placement.Chain, to placement.NodeID, cause placement.YieldCause) placement.Verdict {
	o, v := t.owners.of(c.ID), t.liveView()
	if w := v.WorkerAt(to); w != nil {
		to = w.Node() // the canonical form of the id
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
	t.askToYield(o, to, cause)
	return placement.Verdict{}
}

// hasOtherWorker reports whether another worker in the owner's pool may own the chain. It tries the newest
// workers first, because a rollout stops the oldest.
func (t *tx) hasOtherWorker(o *placement.Owner) (found bool) {
	mapOf(t.pools.membersOf(o.Pool).workers).Reverse(func(id placement.Incarnation, _ struct{}) bool {
		w := t.worker(id)
		found = id != o.Incarnation && w.Open() && w.Unmet(t.chain(o.Chain).Spec.Require) == ""
		return !found
	})
	return found
}
