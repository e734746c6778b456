package fsm

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// ErrFatal is wrapped by errors after which a node must stop before it applies anything
// else: an entry or snapshot is damaged, or has a level, kind or field that this build does
// not know.
var ErrFatal = errors.New("the replicated state cannot continue")

// Machine holds the replicated state. Create it with [New].
type Machine struct {
	state   any // a *state; stateOf explains why the field is untyped
	view    atomic.Pointer[View]
	onEntry func(*Entry) // called for each applied entry; see Follow
}

// stateOf returns the state of a machine. With a typed field or a method, every importing package would
// compile the state's generic B-trees again; see [tree].
func stateOf(m *Machine) *state {
	return m.state.(*state) //nolint:errcheck,forcetypeassert // it has no other type
}

// New returns a machine with the empty state. The cluster's initial entry, [Genesis], must be applied
// first.
func New() *Machine {
	m := &Machine{state: newState()}
	m.publish(nil)
	return m
}

// View returns the state as of the last applied entry. It never blocks.
func (m *Machine) View() *View { return m.view.Load() }

// publish makes the current state visible and notifies those who wait on the previous view.
func (m *Machine) publish(before *View) {
	m.view.Store(stateOf(m).immutableView())
	if before != nil {
		close(before.superseded)
	}
}

// View is the immutable state at one log index. It extends [placement.View], which the placement rules
// read, with tables such as the decision history, the audit log and the tombstones.
type View struct {
	placement.View

	decisions    ring[placement.Record]
	auditLog     ring[Act]
	changes      ring[Change]
	unlisted     unlistedCopies
	tombstones   tree[placement.ChainID, Tombstone]
	requests     tree[string, *cachedAnswer]
	versions     versionTable
	pools        *poolTable // nil if the pool table is empty
	churn        churnBuckets
	scoreFlows   []Flow
	majorityZone *string
	outageUntil  placement.Time
	changesSince placement.Revision
	timersUntil  placement.Time
	chainMemory  int64
	superseded   chan struct{}
}

// Next returns a channel that is closed when there is a newer view.
func (v *View) Next() <-chan struct{} { return v.superseded }

// ChangedSince calls visit for each change after revision since, oldest first, until visit
// returns false. ChangedSince returns false if changes since then are no longer kept; the
// caller must then list everything again.
func (v *View) ChangedSince(since placement.Revision, visit func(Change) bool) bool {
	if since < v.changesSince || since > v.Revision {
		return false
	}
	for i := v.changes.search(since + 1); i < v.changes.len() && visit(v.changes.at(i).value); i++ {
	}
	return true
}

// Touched reports each change after the given revision, by calling one of the two callbacks with the id of
// the chain or node. It returns false if those changes are no longer kept, so anything may have changed.
// scheduler.Planner uses it.
func (v *View) Touched(since placement.Revision, chain func(placement.ChainID), node func(placement.NodeID)) bool {
	return v.ChangedSince(since, func(c Change) bool {
		switch c.Kind {
		case ChangeChain, ChangeLoad, ChangeSize:
			chain(placement.ChainID(c.ID))
		case ChangeNode:
			node(placement.NodeID(c.ID))
		default:
		}
		return true
	})
}

// Decisions calls visit for each record of the decision history below the given revision (0 = no limit),
// newest first, until visit returns false.
func (v *View) Decisions(before placement.Revision, visit func(*placement.Record) bool) {
	v.decisions.descend(before, visit)
}

// TimersUntil returns an upper bound of the cluster time at which the last cooldown,
// backoff or quarantine of a chain ends.
func (v *View) TimersUntil() placement.Time { return v.timersUntil }

// Decided returns the revision of the newest record of the history, or 0 if the history is empty.
func (v *View) Decided() placement.Revision {
	if n := v.decisions.len(); n > 0 {
		return v.decisions.at(n - 1).revision
	}
	return 0
}

// Decision returns the record with that revision, or nil.
func (v *View) Decision(at placement.Revision) *placement.Record {
	return v.decisions.get(at)
}

// UnlistedCopies calls visit for each copy on node that the state does not list, in chain
// order, until visit returns false.
func (v *View) UnlistedCopies(node placement.NodeID, visit func(UnlistedCopy) bool) {
	v.unlisted.byNode.Ascend(string(node)+"\x00", func(_ string, s UnlistedCopy) bool { return s.Node == node && visit(s) })
}

// HasUnlisted reports whether node has a copy of a chain that the state does not list.
func (v *View) HasUnlisted(node placement.NodeID, chain placement.ChainID) bool {
	return len(v.unlisted.onNode(node, chain)) > 0
}

// ReportedChains calls visit for each chain id that has unlisted copies, starting at the given id, until
// visit returns false. The copies are in node order. The chain need not exist.
func (v *View) ReportedChains(first placement.ChainID, visit func(placement.ChainID, []UnlistedCopy) bool) {
	var copies []UnlistedCopy // of one chain
	goesOn := true
	v.unlisted.byChain.Ascend(string(first), func(_ string, s UnlistedCopy) bool {
		if s.Chain < first {
			return true
		}
		if len(copies) > 0 && copies[0].Chain != s.Chain {
			goesOn, copies = visit(copies[0].Chain, copies), nil
		}
		copies = append(copies, s)
		return goesOn
	})
	if goesOn && len(copies) > 0 {
		visit(copies[0].Chain, copies)
	}
}

// CopiesToAdopt returns the existing copies that a chain would adopt if it were created now: at most one
// per node, all with the same bytes. The argument from has the meaning of [PutChain].From. If PutChain
// would be refused, CopiesToAdopt returns the refusal. Only a database can adopt copies whose Data is set.
func (v *View) CopiesToAdopt(id placement.ChainID, from placement.NodeID) ([]UnlistedCopy, placement.Verdict) {
	isDatabaseCopy := func(s UnlistedCopy) bool { return s.Data != "" && s.Foreign }
	if slices.ContainsFunc(v.unlisted.usableCopies(id, v.tombstones), isDatabaseCopy) {
		return v.unlisted.dataToAdopt(id, from, v.FeatureLevel)
	}
	return v.unlisted.adoptableCopies(id, from, v.tombstones)
}

// OrphanCount returns the number of copies that only an operator can adopt or delete.
func (v *View) OrphanCount() int {
	n := 0
	v.unlisted.byNode.Scan(func(_ string, s UnlistedCopy) bool {
		if s.Unadopted() {
			n++
		}
		return true
	})
	return n
}

// Tombstone returns the tombstone of a deleted chain, if there is one.
func (v *View) Tombstone(id placement.ChainID) (Tombstone, bool) { return v.tombstones.Get(id) }

// TombstoneCount returns the number of tombstones.
func (v *View) TombstoneCount() int { return v.tombstones.Len() }

// Answered reports whether the answer to the request with that key is remembered, so that the
// request can be repeated (docs/internals/rules.md#s20).
func (v *View) Answered(key string) bool {
	_, ok := v.requests.Get(key)
	return ok
}

// WithoutRequests returns a copy of v that remembers no answers. A restore forgets them anyway, and they may be
// most of a busy cluster's state.
//
//go:noinline
func (v *View) WithoutRequests() *View {
	out := *v
	out.requests = new(btree.Map[string, *cachedAnswer])
	return &out
}

// RequestCount returns the number of remembered answers (docs/internals/rules.md#s20).
func (v *View) RequestCount() int { return v.requests.Len() }
