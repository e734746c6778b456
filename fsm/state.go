package fsm

import (
	"cmp"
	"slices"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of the state.
const (
	HistoryMax      = 10_000
	ChangesMax      = 100_000
	RequestsMax     = 1_000_000
	RequestBytesMax = 128 << 20
	ForcedMax       = 1_000
)

// state is the mutable state behind a [View]. The trees are copy-on-write: immutableView
// shares them with the view, and later writes copy what they change.
type state struct {
	clusterID, name, lineage string

	level      int
	rev        placement.Revision
	index      uint64
	term       uint64
	now        placement.Time
	config     placement.Config
	configGen  placement.Generation
	heartbeat  placement.Heartbeat
	freezing   *placement.Freeze
	pause      *placement.RepairPause
	guard      []placement.NodeID
	forced     []placement.Forced
	assigned   uint64         // level 13
	swept      placement.Time // the last second of cluster time in which sweep ran
	changesCut placement.Revision

	chains     *btree.Map[placement.ChainID, *placement.Chain]
	nodes      *btree.Map[placement.NodeID, *placement.Node]
	decisions  ring[placement.Record]
	acts       ring[Act] // level 3
	actBytes   int
	unlisted   unlistedCopies
	tombstones *btree.Map[placement.ChainID, Tombstone]
	requests   *btree.Map[string, *request]
	owners     ownerTable   // level 4
	loads      loadTables   // level 4
	past       pastTable    // level 6
	pools      poolTable    // level 10
	churn      churnBuckets // level 13
	flows      []Flow       // level 14; immutable

	scores []*placement.ScoreTable // level 13; views share the slice, so it is replaced instead of changed

	// Derived fields are never encoded, but rebuilt on restore.
	on                nodeIndex
	counted           *census // nil until state.census is called
	specs             specs
	changes           ring[Change]
	expiries          *btree.Map[string, string]            // request keys by expiry
	tombstoneExpiries *btree.Map[string, placement.ChainID] // tombstones by expiry
	reqBytes          int64
	chainMemory       int64 // of chains, pools, workers and scores; see memoryOfChain
	openMoves         placement.OpenMoves
	deadlines         *btree.BTreeG[moveDeadline] // a fork has only those of its own moves
	timers            placement.Time              // upper bound of all cooldowns, backoffs and quarantines of chains
	entry             *Entry                      // what the present log entry has changed; nil unless the machine is followed
}

func newState() *state {
	return &state{
		level: feature.Base, config: placement.DefaultConfig().AtLevel(feature.Base),
		chains:            new(btree.Map[placement.ChainID, *placement.Chain]),
		nodes:             new(btree.Map[placement.NodeID, *placement.Node]),
		unlisted:          newUnlistedCopies(),
		tombstones:        new(btree.Map[placement.ChainID, Tombstone]),
		requests:          new(btree.Map[string, *request]),
		owners:            newOwnerTable(),
		loads:             loadTables{latest: newLoadTable(), average: newLoadTable()},
		past:              newPastTable(),
		pools:             newPoolTable(),
		on:                nodeIndex{nodes: new(btree.Map[placement.NodeID, *nodeEntry])},
		deadlines:         newDeadlines(),
		expiries:          new(btree.Map[string, string]),
		tombstoneExpiries: new(btree.Map[string, placement.ChainID]),
	}
}

// immutableView returns the current state in constant time.
func (s *state) immutableView() *View {
	v := &View{
		View:      s.live(),
		decisions: s.decisions, acts: s.acts, changes: s.changes, unlisted: s.unlisted.copy(),
		tombstones: s.tombstones.Copy(), requests: s.requests.Copy(), past: s.past.copy(),
		changesCut: s.changesCut, timers: s.timers, chainMemory: s.chainMemory, next: make(chan struct{}),
	}
	v.churn = s.churn
	v.flows = s.flows
	v.Chains, v.Nodes = s.chains.Copy(), s.nodes.Copy()
	on := s.on.snapshot()
	v.Usages, v.Held, v.Uses = usageTable{on}, heldTable{on}, usesTable{on.nodes}
	s.owners.show(&v.View)
	s.loads.show(&v.View)
	s.pools.show(v)
	return v
}

// live returns a view of the current state for the functions of package placement. It sees
// later writes, so it must not be kept. It lacks the tables of owners that only readers need.
func (s *state) live() placement.View {
	return placement.View{
		ClusterID: s.clusterID, ClusterName: s.name, Lineage: s.lineage, FeatureLevel: s.level,
		Revision: s.rev, Index: s.index, Term: s.term, Now: s.now,
		Config: s.config, ConfigGeneration: s.configGen, Heartbeat: s.heartbeat, Freeze: s.freezing, RepairPause: s.pause,
		RestoreGuard: s.guard, Forced: s.forced, OpenMoves: s.openMoves, Assigned: s.assigned,
		Chains: s.chains, Nodes: s.nodes, Usages: usageTable{s.on}, Held: heldTable{s.on}, Uses: usesTable{s.on.nodes},
		Owners: s.owners.all, Leases: s.owners.leases, LeaseMax: s.owners.ttlMax, LeasesStretched: s.owners.stretched,
		Pools: s.pools.all, Workers: s.pools.workers, PoolsHeld: s.pools.held, FormerPoolChains: s.pools.former,
		Members: membersTable{s.pools.members}, Scores: s.scores,
	}
}

// nextRevision advances the counter that numbers everything (docs/internals/rules.md#s4).
func (s *state) nextRevision() placement.Revision {
	s.rev++
	return s.rev
}

func (s *state) chain(id placement.ChainID) *placement.Chain {
	c, _ := s.chains.Get(id)
	return c
}

func (s *state) node(id placement.NodeID) *placement.Node {
	n, _ := s.nodes.Get(id)
	return n
}

// putChain stores c with a new revision.
func (s *state) putChain(c *placement.Chain) {
	c.Revision = s.nextRevision()
	s.setChain(c)
	s.changed(Change{Revision: c.Revision, Kind: ChangeChain, ID: string(c.ID), Pool: c.Spec.Pool})
}

// setChain stores c without a new revision, for changes that no reader waits for: progress,
// and the link to the last decision.
func (s *state) setChain(c *placement.Chain) {
	slices.SortFunc(c.Holders, byNode)
	if len(c.Moves) == 0 {
		c.Moves = nil // an emptied slice would keep its memory
	}
	old, _ := s.chains.Set(c.ID, c)
	if old == nil {
		s.addMember(c)
	}
	s.entry.chain(c.ID, old, c)
	s.account(old, c)
	s.loads.follow(old, c, s.owners.of(c.ID))
}

func byNode(a, b placement.Holder) int { return cmp.Compare(a.Node, b.Node) }

func (s *state) removeChain(c *placement.Chain) {
	s.account(c, nil)
	s.loads.follow(c, nil, nil)
	s.chains.Delete(c.ID)
	s.dropMember(c)
	s.entry.chain(c.ID, c, nil)
	s.changed(Change{Revision: s.nextRevision(), Kind: ChangeChain, ID: string(c.ID), Deleted: true, Pool: c.Spec.Pool})
}

// putNode stores n with a new revision.
func (s *state) putNode(n *placement.Node) {
	n.Revision = s.nextRevision()
	old, _ := s.nodes.Set(n.ID, n)
	s.counted.replace(old, n)
	s.entry.node(n.ID, old, n, n.Revision)
	s.changed(Change{Revision: n.Revision, Kind: ChangeNode, ID: string(n.ID)})
}

// addTombstone adds a tombstone, replacing an older one of the same chain.
func (s *state) addTombstone(tomb Tombstone) {
	s.forgetTombstone(tomb.Chain)
	s.tombstones.Set(tomb.Chain, tomb)
	s.tombstoneExpiries.Set(expiryKey(tomb.Expires, string(tomb.Chain)), tomb.Chain)
}

func (s *state) forgetTombstone(id placement.ChainID) {
	if old, was := s.tombstones.Delete(id); was {
		s.tombstoneExpiries.Delete(expiryKey(old.Expires, string(id)))
	}
}

// changed records which object a revision changed.
func (s *state) changed(c Change) {
	s.changes.push(c.Revision, c)
	if s.changes.len() > ChangesMax {
		s.changesCut = s.changes.pop()
	}
}

// Booked reports whether a move counts against the budgets. It does while bytes are still
// to be copied, except for repairs after a content commit. A place-first move stops
// counting once its target is ready: its victim may have to wait for a repair, which must
// not be blocked by the move.
func Booked(m *placement.Move) bool {
	return !m.Unbudgeted && (m.Phase == placement.MovePulling || m.Mode == placement.EvictFirst)
}

// holderUsage returns what a holder adds to its node's usage. Bytes are reserved while it
// pulls, and free only once the copy is gone (docs/internals/rules.md#s10).
func holderUsage(c *placement.Chain, h *placement.Holder) placement.Usage {
	var u placement.Usage
	switch h.Phase {
	case placement.Pulling:
		u = placement.Usage{Pulling: 1, Weight: c.Spec.Weight, ReservedBytes: max(c.SizeBytes(), h.SizeBytes)}
	case placement.Ready:
		u = placement.Usage{Ready: 1, Weight: c.Spec.Weight, UsedBytes: h.SizeBytes}
	case placement.Dropping:
		u = placement.Usage{Dropping: 1, UsedBytes: h.SizeBytes}
	}
	if h.Unconfirmed {
		u.Unconfirmed = 1
	}
	if h.Lost {
		u.Lost = 1
	}
	return u
}

// timersOf returns when the last cooldown, backoff or quarantine of a chain ends. Deadlines
// do not count: the usage of a move's target shows that the move is open. Return bans last
// ten cooldowns and do not count either: ticking that long would cost more than lifting a
// ban slightly late.
func timersOf(c *placement.Chain, cfg *placement.Config) placement.Time {
	until := max(c.LastRebalance.Add(cfg.CooldownFor(c.Spec)), c.LastConstraint.Add(cfg.ConstraintCooldown))
	for i := range c.Backoffs {
		until = max(until, c.Backoffs[i].Until)
	}
	if c.Quarantine != nil {
		until = max(until, c.Quarantine.Until)
	}
	return until
}
