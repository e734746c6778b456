package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The operations of this file change owners. All need feature level 4. docs/internals/rules.md#owners has
// the rules.

// GrantOwners makes a process the owner of vacant chains. The result has a code for each.
type GrantOwners struct {
	Node        placement.NodeID      `cbor:"1,keyasint"`
	Incarnation placement.Incarnation `cbor:"2,keyasint"`
	Chains      []placement.ChainID   `cbor:"3,keyasint"` // at most ItemsMax
}

// HandOver asks the owner of a chain to give it back.
type HandOver struct {
	Chain placement.ChainID    `cbor:"1,keyasint"`
	To    placement.NodeID     `cbor:"2,keyasint,omitempty"` // the next owner; "" = the leader chooses
	Cause placement.YieldCause `cbor:"3,keyasint"`
}

// ReleaseOwners gives chains back. Only their owner sends it. The result has a code for each.
type ReleaseOwners struct {
	Items []Release `cbor:"1,keyasint"` // at most ItemsMax
}

// Release gives back one chain.
type Release struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	Token placement.Token   `cbor:"2,keyasint"`
	// Failed says that the owner gave up without having been asked.
	Failed bool   `cbor:"3,keyasint,omitempty"`
	Ending Ending `cbor:"4,keyasint,omitempty" json:",omitempty"` // since feature level 14
}

// ExpireLease frees all chains that a process owns, because its lease has expired. The session of a
// worker ends, too.
type ExpireLease struct {
	Incarnation placement.Incarnation `cbor:"1,keyasint"`
}

// SettleLeases says that all leases longer than TTL have expired, and so lowers [placement.View].LeaseMax
// to TTL.
type SettleLeases struct {
	TTL time.Duration `cbor:"1,keyasint"`
}

func (*GrantOwners) kind() opKind   { return opGrantOwners }
func (*HandOver) kind() opKind      { return opHandOver }
func (*ReleaseOwners) kind() opKind { return opReleaseOwners }
func (*ExpireLease) kind() opKind   { return opExpireLease }
func (*SettleLeases) kind() opKind  { return opSettleLeases }

func (t *tx) grantOwners(b *GrantOwners) Result {
	n := t.node(b.Node)
	switch {
	case n == nil:
		return unknownNode(b.Node)
	case n.Incarnation != b.Incarnation:
		return refuse(placement.StaleEpoch, "node %s is at incarnation %d, not %d", b.Node, n.Incarnation, b.Incarnation)
	case len(b.Chains) > ItemsMax:
		return refuse(placement.Invalid, "chains: %d given, at most %d fit one operation", len(b.Chains), ItemsMax)
	}
	r := Result{Items: make([]placement.Code, len(b.Chains))}
	for i, id := range b.Chains {
		r.Items[i] = t.grantToNode(id, n, placement.Reason{Name: placement.ReasonChosen, Detail: t.op.Reason}).Code
	}
	return r
}

// grantToNode makes the present process of a node the owner of a vacant chain.
func (t *tx) grantToNode(id placement.ChainID, n *placement.Node, why placement.Reason) placement.Verdict {
	c, old := t.chain(id), t.owners.of(id)
	switch {
	case c == nil || !c.Spec.Owned || old == nil:
		return placement.Refuse(placement.NoOwner, "chain %s needs no owner", id)
	case c.Spec.Pool != "":
		return placement.Refuse(placement.IneligibleTarget, "only a worker of pool %s can own chain %s", c.Spec.Pool, id)
	case c.Spec.Acks != nil:
		return placement.Refuse(placement.IneligibleTarget, "chain %s has acks, so its next owner needs seals", id)
	case !old.Vacant():
		return placement.Refuse(placement.StaleDecision, "node %s owns chain %s", old.Node, id)
	}
	v := t.liveView()
	if verdict := v.MayOwn(c, n.ID); !verdict.OK() {
		return verdict
	}
	t.putOwner(&placement.Owner{
		Chain: c.ID, Node: n.ID, Incarnation: n.Incarnation, Token: placement.Token(t.nextRevision()), Since: t.now, Backoffs: old.Backoffs,
	})
	t.recordOwnerChange(placement.KindGrant, c.ID, "", n.ID, why)
	return placement.Verdict{}
}

// putOwner stores an owner, and gives its chain a new revision.
func (t *tx) putOwner(o *placement.Owner) {
	t.owners.set(o.Chain, o)
	t.notifyOwnerChange(o.Chain)
}

// notifyOwnerChange notifies those who wait for changes of a chain, which may be deleted.
func (t *tx) notifyOwnerChange(id placement.ChainID) {
	if old := t.chain(id); old != nil {
		c := *old // a shallow copy is enough, because no slice is changed in place
		if c.Spec.Acks != nil {
			t.suspendOrResumeMoves(&c)
		}
		t.state.putChain(&c)
		return
	}
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeChain, ID: string(id), Deleted: true})
}

// putChain stores a chain and updates its owner to match. It shadows state.putChain, which is for changes
// that cannot concern the owner.
func (t *tx) putChain(c *placement.Chain) {
	spared := t.detachUnsavedCopies(c)
	t.adjustOwner(c.ID, c)
	if c.Spec.Acks != nil {
		t.raiseDirectTTL(c)
		t.suspendOrResumeMoves(c)
	}
	t.state.putChain(c)
	t.endDrainWithoutReport(spared...)
}

// removeChain deletes a chain. Its owner remains until it has given the chain back.
func (t *tx) removeChain(c *placement.Chain) {
	t.discardUnsaved(c.ID)
	t.adjustOwner(c.ID, nil)
	t.state.removeChain(c)
}

// adjustOwner updates the owner record for a chain that is about to be stored; c is nil if the chain is
// deleted. An active owner is never removed here, because it may still be acting: it is only asked to give
// the chain back.
func (t *tx) adjustOwner(id placement.ChainID, c *placement.Chain) {
	o, needed := t.owners.of(id), c != nil && c.Spec.Owned
	switch {
	case needed && o == nil:
		t.owners.set(id, t.newOwner(c))
	case o.Vacant():
		if !needed && o != nil {
			t.owners.set(id, nil)
		}
	case o.Yielding == "" || c == nil && o.Yielding != placement.YieldDeleted:
		if cause := o.MustYield(c); cause != "" {
			t.askToYield(o, "", cause)
		}
	}
}

func (t *tx) recordOwnerChange(
	kind placement.Kind, chain placement.ChainID, from, to placement.NodeID, why placement.Reason,
) {
	why.Detail = truncate(why.Detail)
	t.recordDecision(nil, placement.Decision{
		Kind: kind, Cause: placement.CauseOwner, Chain: chain, From: from, To: to,
		ScoreFrom: placement.NoScore, ScoreTo: placement.NoScore, Reason: why,
	}, placement.Accepted)
}

func (t *tx) handOver(b *HandOver) Result {
	c := t.chain(b.Chain)
	if c == nil {
		return unknownChain(b.Chain)
	}
	switch {
	case b.Cause == placement.YieldOperator, b.Cause == placement.YieldLeaving, b.Cause == placement.YieldBalance:
	case b.Cause == placement.YieldImpaired && t.level >= placement.ConditionsLevel:
	case b.Cause == placement.YieldCopyGone && c.Spec.Acks != nil:
	case b.Cause == placement.YieldConstraint && c.Spec.Pool != "" && t.level >= placement.PoolSettingsLevel:
	default:
		return refuse(placement.Invalid, "cause: %q does not begin a hand-over", b.Cause)
	}
	request := t.requestHandOver
	if c.Spec.Pool != "" {
		request = t.handOverInPool
	}
	if verdict := request(c, b.To, b.Cause); !verdict.OK() {
		return refused(verdict)
	}
	if o := t.owners.of(b.Chain); b.Cause == placement.YieldBalance {
		t.countRefill(o.Node, o.To, true)
	}
	t.notifyOwnerChange(b.Chain)
	return Result{Chain: t.chain(b.Chain)}
}

// applyHandOverDecision applies the scheduler's decision that a chain's owner must hand over. Either the
// owner's copy must leave its node, or that node scores below the floor.
func (t *tx) applyHandOverDecision(c *placement.Chain, d placement.Decision) placement.Verdict {
	if o := t.owners.of(c.ID); o.Vacant() || o.Node != d.From || o.Yielding != "" {
		return placement.Refuse(placement.StaleDecision, "node %s does not own chain %s, or hands it over already", d.From, c.ID)
	}
	if d.Reason.Name == placement.ReasonBelowFloor && t.level >= feature.Steady {
		return t.evictOwner(c, d)
	}
	return t.requestHandOver(c, d.To, placement.YieldMove)
}

// evictOwner asks an owner that scores below the floor to hand over, and records the decision with its scores
// (docs/internals/rules.md#o14).
func (t *tx) evictOwner(c *placement.Chain, d placement.Decision) placement.Verdict {
	o, v := t.owners.of(c.ID), t.liveView()
	if o.Pool != "" || d.To == o.Node {
		return placement.Refuse(placement.StaleDecision, "node %s cannot hand chain %s over to %s", o.Node, c.ID, d.To)
	}
	if verdict := v.MayOwn(c, d.To); !verdict.OK() {
		return verdict
	}
	if verdict := t.enforceEvictShare(&d); !verdict.OK() {
		return verdict
	}
	next := *o
	next.To = d.To
	next.Yielding = placement.YieldBalance
	t.recordDecision(nil, d, placement.Accepted)
	t.owners.set(c.ID, &next)
	return placement.Verdict{}
}

// requestHandOver asks a chain's owner to hand over to the given node, and chooses a successor if none is
// given. The caller gives the chain a new revision.
func (t *tx) requestHandOver(c *placement.Chain, to placement.NodeID, cause placement.YieldCause) placement.Verdict {
	o, v := t.owners.of(c.ID), t.liveView()
	switch {
	case o.Vacant():
		return placement.Refuse(placement.NoOwner, "chain %s has no owner", c.ID)
	case o.Pool != "":
		return placement.Refuse(placement.StaleDecision, "%s is giving back an earlier chain %s", o.Node, c.ID)
	case to == o.Node:
		return placement.Refuse(placement.StaleDecision, "node %s owns chain %s already", to, c.ID)
	case to != "":
		if verdict := v.MayOwn(c, to); !verdict.OK() {
			return verdict
		}
	case cause == placement.YieldImpaired && o.Replication != nil && len(o.Replication.Ceilings) > 0:
		// Name no successor. The most advanced copy may not be a live holder, so the positions that the copies
		// report in the failover decide (docs/internals/rules.md#r12).
	default:
		next := v.Successor(c, func(n *placement.Node) int { return t.owners.byNode.chainCount(n.ID) + 1 })
		if next == nil {
			return placement.Refuse(placement.IneligibleTarget, "no other node with a live copy of chain %s can own it now", c.ID)
		}
		to = next.ID
	}
	t.askToYield(o, to, cause)
	return placement.Verdict{}
}

// askToYield asks an owner to give its chain back. A repeated request changes the successor, but keeps the
// first cause; only a deletion overrides that cause. The caller gives the chain a new revision.
func (t *tx) askToYield(o *placement.Owner, to placement.NodeID, cause placement.YieldCause) {
	next := *o
	if next.To = to; to != "" && o.Pool == "" {
		next.To = t.node(to).ID // the state's copy of the id
	}
	if o.Yielding == "" {
		t.markWorkerChanged(o)
	}
	if o.Yielding == "" || cause == placement.YieldDeleted {
		next.Yielding = cause
		why := placement.Reason{Name: placement.ReasonName(cause)}
		if cause == placement.YieldOperator {
			why.Detail = t.op.Reason
		}
		t.recordOwnerChange(placement.KindHandOver, o.Chain, o.Node, next.To, why)
	}
	t.owners.set(o.Chain, &next)
}

func (t *tx) releaseOwners(b *ReleaseOwners) Result {
	if len(b.Items) > ItemsMax {
		return refuse(placement.Invalid, "released: %d given, at most %d fit one operation", len(b.Items), ItemsMax)
	}
	r := Result{Items: make([]placement.Code, len(b.Items))}
	for i, x := range b.Items {
		o := t.owners.of(x.Chain)
		if o.Vacant() || o.Token != x.Token || o.Pool != "" {
			r.Items[i] = placement.StaleToken
			continue
		}
		why := cmp.Or(placement.ReasonName(o.Yielding), placement.ReasonGivenBack)
		if x.Failed {
			why = placement.ReasonGaveUp
		}
		t.freeChain(o, placement.KindRelease, placement.Reason{Name: why}, x.Failed)
		t.noteOwnershipEnd(o, x.Ending)
	}
	return r
}

func (t *tx) expireLease(b *ExpireLease) Result {
	if w := t.worker(b.Incarnation); w != nil {
		t.endSession(w, placement.ReasonLeaseExpired)
		return Result{}
	}
	lease, ok := t.owners.leases.Get(b.Incarnation)
	if !ok {
		return Result{}
	}
	t.endLease(lease.Node, b.Incarnation, placement.Reason{Name: placement.ReasonLeaseExpired})
	return Result{}
}

// endLease frees everything that a process owns.
func (t *tx) endLease(node placement.NodeID, process placement.Incarnation, why placement.Reason) {
	for _, o := range t.owners.ownedBy(node, process) {
		t.freeChain(o, placement.KindExpire, why, false)
		t.noteOwnershipEnd(o, t.endingWithoutRelease(o))
	}
}

// freeChain ends the current ownership of a chain. If a successor was chosen and can own the chain, it
// becomes the owner at once. A database must wait for [GrantPrimary] instead (docs/internals/rules.md#r5).
func (t *tx) freeChain(o *placement.Owner, kind placement.Kind, why placement.Reason, failed bool) {
	vacant, next := t.vacate(o, kind, why, failed), t.node(o.To)
	if vacant == nil || next == nil ||
		!t.grantToNode(o.Chain, next, placement.Reason{Name: placement.ReasonSuccessor}).OK() {
		t.notifyOwnerChange(o.Chain)
	}
}

// vacate ends the current ownership of a chain. It returns the new, vacant owner record, or nil if the
// chain needs no owner. The caller gives the chain a new revision.
func (t *tx) vacate(o *placement.Owner, kind placement.Kind, why placement.Reason, failed bool) *placement.Owner {
	t.recordOwnerChange(kind, o.Chain, o.Node, "", why)
	t.markWorkerChanged(o)
	c := t.chain(o.Chain)
	if c == nil || !c.Spec.Owned {
		t.owners.set(o.Chain, nil)
		return nil
	}
	vacant := &placement.Owner{Chain: o.Chain, Since: t.now, Pool: c.Spec.Pool}
	switch {
	case c.Spec.Acks == nil:
	case o.Yielding == placement.YieldDeleted: // o owned an earlier chain with this id
		vacant = t.newOwner(c)
	default:
		vacant.To, vacant.Replication = o.To, sealedReplication(o)
	}
	vacant.Backoffs = o.Backoffs
	if o.Yielding != placement.YieldDeleted {
		vacant.Suspicion = o.Suspicion
	}
	if failed {
		vacant.Backoffs = t.backoffsAfterFailure(o)
	}
	t.owners.set(o.Chain, vacant)
	return vacant
}

// ownerBackoffMax limits how long other nodes are preferred to one that gave a chain up.
const ownerBackoffMax = time.Minute

// backoffsAfterFailure returns a chain's backoffs after its owner has given it up without being asked. That
// owner's backoff doubles if it had the chain for less than ownerBackoffMax.
func (t *tx) backoffsAfterFailure(o *placement.Owner) []placement.Backoff {
	failures := 1
	for _, b := range o.Backoffs {
		if b.Node == o.Node && t.now.Sub(o.Since) < ownerBackoffMax {
			failures = b.Failures + 1
		}
	}
	wait := min(time.Second<<min(failures-1, 10), ownerBackoffMax)
	others := withoutBackoff(o.Backoffs, o.Node)
	if o.Pool != "" { // workers come and go, so limit the list
		others = slices.Clone(others[max(len(others)-workerBackoffsMax+1, 0):])
	}
	return append(others, placement.Backoff{Node: o.Node, Failures: failures, Until: t.now.Add(wait)})
}

// raiseLeaseMax raises the upper bounds on running leases after the lease duration may have changed. It
// never lowers them, because longer leases may still be running; see [SettleLeases].
func (t *tx) raiseLeaseMax() {
	if t.level >= feature.Owners {
		v := t.liveView()
		t.owners.leaseTTLMax = max(t.owners.leaseTTLMax, v.LeaseTTL())
		t.raiseDirectTTLs()
	}
}

func (t *tx) settleLeases(b *SettleLeases) Result {
	v := t.liveView()
	if b.TTL != v.LeaseTTL() {
		return refuse(placement.StaleConfig, "leases last %v, not %v", v.LeaseTTL(), b.TTL)
	}
	if t.batch.ConfigAt != 0 && t.batch.ConfigAt != t.configGen { // longer leases may have been granted since
		return refuse(placement.StaleConfig, "made at configuration %d, it is at %d now", t.batch.ConfigAt, t.configGen)
	}
	t.owners.leaseTTLMax = b.TTL
	return Result{}
}

// supersedeLeases marks the leases of a node's earlier processes as superseded by the new process. ended
// names a process that is known to have exited, or is 0. That process's chains are freed at once.
func (t *tx) supersedeLeases(n *placement.Node, ended placement.Incarnation) {
	for _, process := range t.owners.processesOf(n.ID) {
		lease, _ := t.owners.leases.Get(process)
		switch {
		case process == n.Incarnation:
		case process == ended:
			t.endLease(n.ID, process, placement.Reason{Name: placement.ReasonProcessEnded, Detail: fmt.Sprintf("node %s has started again", n.ID)})
		case lease.Superseded == placement.Never:
			lease.Superseded = t.now
			t.owners.leases.Set(process, lease)
		}
	}
}
