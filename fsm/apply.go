package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Apply applies one entry and returns one result per operation. Entries at or below the
// applied index are skipped and return no results, so a log may be replayed over existing
// state. An error wraps [ErrFatal]: nothing was changed, and the node must stop.
func (m *Machine) Apply(index, term uint64, data []byte) ([]Result, error) {
	s := stateOf(m)
	if index <= s.index {
		return nil, nil
	}
	b, err := DecodeBatch(data)
	if err == nil && b.Level > s.level {
		err = fmt.Errorf("%w: the entry has feature level %d, but the state has %d", ErrFatal, b.Level, s.level)
	}
	if err != nil {
		return nil, fmt.Errorf("log entry %d: %w", index, err)
	}
	return m.applyBatch(index, term, &b), nil
}

// applyBatch applies a batch and publishes the new state.
//
// Cluster time comes only from the entries, and never goes back. If each node read its own clock, n1 could
// find a cooldown over and accept a move, while n2 refuses the same entry, and their states would diverge.
func (m *Machine) applyBatch(index, term uint64, b *Batch) []Result {
	before := m.View()
	s := stateOf(m)
	s.beginEntry(m.onEntry != nil, index, term, b.Wall)
	s.index, s.term = index, term
	s.now = max(s.now, min(b.Now, lastInstant), firstInstant)
	t := &tx{state: s, batch: b}
	s.unlisted.changed = nil // a snapshot may just have been loaded
	s.expire()
	t.flushForeignNodes()
	results := make([]Result, len(b.Ops))
	for i := range b.Ops {
		t.op = &b.Ops[i]
		if t.entry != nil {
			t.entry.actor = t.op.Actor
		}
		results[i] = t.applyOrReplay()
	}
	if m.onEntry != nil { // before publish, so that the history is never behind a view
		m.onEntry(s.endEntry())
	}
	m.publish(before)
	return results
}

// Cluster time starts at firstInstant, so that zero can mean never. It stops at
// lastInstant, 146 years later, so that adding a duration cannot overflow.
const (
	firstInstant = placement.Time(time.Millisecond)
	lastInstant  = placement.Time(1 << 62)
)

// tx is one operation being applied.
type tx struct {
	*state
	batch *Batch
	op    *Op

	changedWorkers []workerChange // the workers whose chains op has changed; see flushWorkerChanges
}

// applyOrReplay applies the operation. If the operation is a retry of a client's request, it returns the
// remembered answer instead.
func (t *tx) applyOrReplay() Result {
	req := t.op.Request
	if req.Key == "" {
		return t.applyAndAudit()
	}
	if old, ok := t.requests.Get(req.Key); ok {
		return old.replay(req)
	}
	if t.requests.Len() >= RequestsMax || t.reqBytes >= RequestBytesMax {
		return refuse(placement.Overloaded, "the request table is full; wait for request_ttl (%v) and retry", t.config.RequestTTL)
	}
	r := t.applyAndAudit()
	t.rememberAnswer(req, r)
	return r
}

// applyAndAudit applies the operation, adds a client's change to the audit log, and completes the result.
func (t *tx) applyAndAudit() Result {
	var old auditSubject
	client := t.op.isAudited()
	if client {
		old = t.captureAuditSubject()
	}
	r := t.apply()
	t.flushWorkerChanges()
	if client && r.OK() {
		t.auditOperation(&old)
	}
	if r.OK() {
		t.finishVersionSearches()
	}
	t.flushForeignNodes()
	r.Revision, r.Detail = t.rev, truncate(r.Detail)
	return r
}

// apply checks the preconditions that all operations share, and then calls the operation's handler.
//
// A batch from the scheduler must be appended in the term in which it was planned
// (docs/internals/rules.md#s11). Otherwise n1 could plan a move, lose leadership to n2, regain it, and then
// commit a plan from before n2's changes.
func (t *tx) apply() Result {
	if t.batch.Term != 0 && t.batch.Term != t.term {
		return refuse(placement.StaleTerm, "made in term %d, the entry is of term %d", t.batch.Term, t.term)
	}
	if _, ok := t.op.Body.(*Genesis); !ok && t.clusterID == "" {
		return refuse(placement.NotReady, "the cluster has not been founded yet; retry in a moment")
	}
	op, known := operationOf(t.op.Body.kind())
	if !known { // cannot happen: DecodeBatch refuses unknown kinds
		return refuse(placement.Unsupported, "operation of kind %d has no effect", t.op.Body.kind())
	}
	if t.pools.all.Len() > 0 {
		if verdict := t.checkNotPoolChain(); !verdict.OK() {
			return refused(verdict)
		}
	}
	return op.apply(t, t.op.Body)
}

// truncate truncates s to DetailMax bytes without splitting a character.
func truncate(s string) string {
	if len(s) <= DetailMax {
		return s
	}
	return strings.ToValidUTF8(s[:DetailMax], "")
}

func refuse(code placement.Code, format string, args ...any) Result {
	return Result{Code: code, Detail: fmt.Sprintf(format, args...)}
}

func refused(v placement.Verdict) Result { return Result{Code: v.Code, Detail: v.Detail} }

func unknownChain(id placement.ChainID) Result {
	return refuse(placement.UnknownChain, "chain %s does not exist", id)
}

func unknownNode(id placement.NodeID) Result {
	return refuse(placement.UnknownNode, "node %s is not a member", id)
}

// errBootstrapped is the refusal of a second Genesis.
var errBootstrapped = errors.New("the cluster is founded already")

func (t *tx) initCluster(b *Genesis) Result {
	if t.clusterID != "" {
		return refuse(placement.Exists, "%v, with id %s", errBootstrapped, t.clusterID)
	}
	if b.ClusterID == "" || b.Name == "" || b.Lineage == "" {
		return refuse(placement.Invalid, "a cluster needs an id, a name and a lineage")
	}
	t.clusterID, t.name, t.lineage = b.ClusterID, b.Name, b.Lineage
	t.bumpConfigGen()
	return Result{}
}

// bumpConfigGen advances the generation of the configuration, which also covers the freeze. Decisions that
// were planned at an earlier generation are then refused (docs/internals/rules.md#s11).
func (s *state) bumpConfigGen() {
	s.configGen = placement.Generation(s.nextRevision())
	s.noteChange(Change{Revision: placement.Revision(s.configGen), Kind: ChangeConfig})
}

func (t *tx) putConfig(b *PutConfig) Result {
	if b.IfGeneration != 0 && b.IfGeneration != t.configGen {
		return refuse(placement.StaleGeneration, "the configuration is at generation %d, not %d; read it again", t.configGen, b.IfGeneration)
	}
	c := placement.Config(b.Config)
	if err := c.Validate(); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	c.StateQuota = nextQuota(t.config.StateQuota, c.StateQuota)
	c.ReturnBanCooldowns = cmp.Or(c.ReturnBanCooldowns, t.config.ReturnBanCooldowns)
	c.LoadHalfLife = cmp.Or(c.LoadHalfLife, t.config.LoadHalfLife)
	if c = c.AtLevel(t.level); c != t.config {
		if c.EvictShare != t.config.EvictShare {
			t.scoreFlows = nil // these counts were taken under the old evict_share
		}
		t.config = c
		t.timersUntil = max(t.timersUntil, t.now.Add(max(c.Cooldown, c.ConstraintCooldown))) // cooldowns may have grown
		t.raiseLeaseMax()
		t.bumpConfigGen()
	}
	return Result{}
}

func (t *tx) setFreeze(b *SetFreeze) Result {
	if b.For < 0 || b.For > placement.DurationMax {
		return refuse(placement.Invalid, "for: %v is not within 0s..%v", b.For, placement.DurationMax)
	}
	f := &placement.Freeze{Reason: t.op.Reason, Actor: t.op.Actor, Since: t.now}
	if b.For > 0 {
		f.Until = t.now.Add(b.For)
	}
	t.freeze = f
	t.bumpConfigGen()
	return Result{}
}

func (t *tx) thaw(*Thaw) Result {
	if t.freeze != nil {
		t.freeze = nil
		t.bumpConfigGen()
	}
	return Result{}
}

func (t *tx) resumeRepair(*ResumeRepair) Result {
	if t.repairPause != nil {
		t.repairPause = nil
		t.bumpConfigGen()
	}
	return Result{}
}

func (t *tx) raiseLevel(b *RaiseLevel) Result {
	if b.Level <= t.level {
		return refuse(placement.Invalid, "level: the state is at feature level %d already", t.level)
	}
	if t.level < feature.Adoption && b.Level >= feature.Adoption {
		for _, s := range t.unlisted.all() { // level 1 did not record who made a copy
			if s.Epoch == 0 && s.Verdict == CopyDiscard {
				t.unlisted.delete(s) // if the copy still exists, its node reports it again
			} else if s.Epoch == 0 {
				s.Foreign = true
				t.unlisted.set(s)
			}
		}
	}
	isNew := t.isNewWithQuota()
	if isNew {
		t.config.StateQuota = placement.QuotaAuto // raisedConfig clears it if the new level has no quota
	}
	if t.level < feature.Steady && b.Level >= feature.Steady {
		t.doubtExistingOrphans()
	}
	if t.level < feature.ForeignNodes && b.Level >= feature.ForeignNodes {
		t.correctForeignNodes()
	}
	if t.level < feature.GiveWay && b.Level >= feature.GiveWay {
		t.protectSupersededOwners()
	}
	t.config = raisedConfig(t.config, t.level, b.Level)
	t.level = b.Level
	t.raiseLeaseMax()
	for _, s := range t.unlisted.all() {
		t.updateForeignNodes(s.Chain)
	}
	t.bumpConfigGen()
	if isNew && t.level >= feature.Told {
		t.recordFirstLeader()
	}
	return Result{}
}

// raisedConfig returns the configuration after the feature level is raised, with defaults for the new
// settings.
func raisedConfig(c placement.Config, from, to int) placement.Config {
	if from < VersionsLevel {
		c.DeleteGrace = placement.DefaultConfig().DeleteGrace
	}
	return c.AtLevel(to)
}

func (t *tx) releaseGuard(*ReleaseGuard) Result {
	if t.restoreGuard != nil {
		t.restoreGuard = nil
		t.bumpConfigGen()
		t.adoptAfterGuard()
	}
	return Result{}
}

// heartbeatMax bounds the heartbeat, so that elections finish in reasonable time.
const heartbeatMax = time.Minute

// setHeartbeat stores the heartbeat timeout of the voters. The configuration keeps its generation, because
// no decision depends on the heartbeat.
func (t *tx) setHeartbeat(b *SetHeartbeat) Result {
	if b.Timeout <= 0 || b.Timeout > heartbeatMax {
		return refuse(placement.Invalid, "heartbeat: %v is not above 0s and at most %v", b.Timeout, heartbeatMax)
	}
	if b.Timeout != t.heartbeat.Timeout {
		t.heartbeat = placement.Heartbeat{Timeout: b.Timeout, Reason: t.op.Reason, Since: t.now}
		t.raiseLeaseMax()
		t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeConfig})
	}
	return Result{}
}

// queueForcedMove queues an operator's move. The scheduler opens it when it can.
func (t *tx) queueForcedMove(b *Force) Result {
	c := t.chain(b.Chain)
	if c == nil {
		return unknownChain(b.Chain)
	}
	v := t.liveView()
	if b.From == "" && b.To == "" {
		return refuse(placement.Invalid, "from: give from, to, or both")
	}
	if b.From != "" && c.Holder(b.From) == nil {
		return refuse(placement.NotHolder, "node %s does not hold chain %s", b.From, b.Chain)
	}
	if b.To != "" {
		if verdict := v.EligibleTarget(c, b.To); !verdict.OK() {
			return refused(verdict)
		}
		if verdict := checkForcedIsolation(&v, c, b); !verdict.OK() {
			return refused(verdict)
		}
	}
	for i := range t.forcedMoves {
		if t.forcedMoves[i].Chain == b.Chain {
			return refuse(placement.MoveOpen, "a forced move of chain %s is queued already", b.Chain)
		}
	}
	if len(t.forcedMoves) >= ForcedMax {
		return refuse(placement.Overloaded, "%d forced moves are queued already", len(t.forcedMoves))
	}
	t.forcedMoves = append(t.forcedMoves[:len(t.forcedMoves):len(t.forcedMoves)], placement.Forced{
		ID: t.nextRevision(), Chain: b.Chain, From: b.From, To: b.To,
		Actor: t.op.Actor, Reason: t.op.Reason, Expires: t.now.Add(t.config.ForcedTTL),
	})
	return Result{Chain: c}
}

// checkForcedIsolation checks that a forced move to a named node can satisfy the chain's Spec.Isolate. If the
// move names no victim, it is enough that the eviction of any one holder would.
func checkForcedIsolation(v *placement.View, c *placement.Chain, b *Force) placement.Verdict {
	for i := 0; b.From == "" && i < len(c.Holders); i++ {
		if v.Isolated(c, c.Holders[i].Node, v.Node(b.To)) {
			return placement.Verdict{}
		}
	}
	return v.MayIsolate(c, b.From, b.To)
}
