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

	level          int
	rev            placement.Revision
	index          uint64
	term           uint64
	now            placement.Time
	config         placement.Config
	configGen      placement.Generation
	heartbeat      placement.Heartbeat
	freeze         *placement.Freeze
	repairPause    *placement.RepairPause
	restoreGuard   []placement.NodeID // nodes whose inventory the restore guard waits for; nil = no guard
	forcedMoves    []placement.Forced
	majorityZone   *string            // see SetMajorityZone
	outageUntil    placement.Time     // see suspectOutage; feature level 15
	assignedCopies uint64             // how many missing copies have been assigned, from feature level 13 on
	lastSweep      placement.Time     // the last second of cluster time in which sweepExpired ran
	changesSince   placement.Revision // changes holds every change after this revision

	chains        *btree.Map[placement.ChainID, *placement.Chain]
	nodes         *btree.Map[placement.NodeID, *placement.Node]
	decisions     ring[placement.Record]
	auditLog      ring[Act] // the audit log; feature level 3
	auditLogBytes int
	unlisted      unlistedCopies
	tombstones    *btree.Map[placement.ChainID, Tombstone]
	requests      *btree.Map[string, *cachedAnswer]
	owners        ownerTable   // since feature level 4
	loads         loadTables   // since feature level 4
	versions      versionTable // kept versions of chains; feature level 6
	pools         poolTable    // since feature level 10
	churn         churnBuckets // the moves of the last hour; feature level 13
	scoreFlows    []Flow       // level 14; immutable

	scores []*placement.ScoreTable // level 13; views share the slice, so it is replaced instead of changed

	// Derived fields are never encoded, but rebuilt on restore.
	byNode            nodeIndex
	nodeCounts        *census // nil until state.census is called
	specs             specCache
	changes           ring[Change]
	requestExpiries   *btree.Map[string, string]            // request keys by expiry
	tombstoneExpiries *btree.Map[string, placement.ChainID] // tombstones by expiry
	reqBytes          int64
	chainMemory       int64 // of chains, pools, workers and scores; see memoryOfChain
	openMoves         placement.OpenMoves
	moveDeadlines     *btree.BTreeG[moveDeadline] // of pulling moves; a Fork starts with an empty index
	timersUntil       placement.Time              // upper bound of all cooldowns, backoffs and quarantines of chains
	entry             *Entry                      // what the current log entry has changed; nil without Machine.Follow
}

func newState() *state {
	return &state{
		level: feature.Base, config: placement.DefaultConfig().AtLevel(feature.Base),
		chains:            new(btree.Map[placement.ChainID, *placement.Chain]),
		nodes:             new(btree.Map[placement.NodeID, *placement.Node]),
		unlisted:          newUnlistedCopies(),
		tombstones:        new(btree.Map[placement.ChainID, Tombstone]),
		requests:          new(btree.Map[string, *cachedAnswer]),
		owners:            newOwnerTable(),
		loads:             loadTables{latest: newLoadTable(), average: newLoadTable()},
		versions:          newVersionTable(),
		pools:             newPoolTable(),
		byNode:            nodeIndex{nodes: new(btree.Map[placement.NodeID, *nodeEntry])},
		moveDeadlines:     newDeadlines(),
		requestExpiries:   new(btree.Map[string, string]),
		tombstoneExpiries: new(btree.Map[string, placement.ChainID]),
	}
}

// immutableView returns the current state in constant time.
func (s *state) immutableView() *View {
	v := &View{
		View:      s.liveView(),
		decisions: s.decisions, auditLog: s.auditLog, changes: s.changes, unlisted: s.unlisted.copy(),
		tombstones: s.tombstones.Copy(), requests: s.requests.Copy(), versions: s.versions.copy(),
		changesSince: s.changesSince, timersUntil: s.timersUntil, chainMemory: s.chainMemory, superseded: make(chan struct{}),
	}
	v.majorityZone = s.majorityZone
	v.outageUntil = s.outageUntil
	v.churn = s.churn
	v.scoreFlows = s.scoreFlows
	v.Chains, v.Nodes = s.chains.Copy(), s.nodes.Copy()
	on := s.byNode.snapshot()
	v.Usages, v.Held, v.Uses = usageTable{on}, chainsByNodeTable{on}, resourceUseTable{on.nodes}
	s.owners.copyTo(&v.View)
	s.loads.copyTo(&v.View)
	s.pools.copyTo(v)
	return v
}

// liveView returns a view of the current state for the functions of package placement. The view sees later
// writes, so the caller must not keep it. It lacks some tables that a published view has, such as OwnedBy.
func (s *state) liveView() placement.View {
	return placement.View{
		ClusterID: s.clusterID, ClusterName: s.name, Lineage: s.lineage, FeatureLevel: s.level,
		Revision: s.rev, Index: s.index, Term: s.term, Now: s.now,
		Config: s.config, ConfigGeneration: s.configGen, Heartbeat: s.heartbeat, Freeze: s.freeze, RepairPause: s.repairPause,
		RestoreGuard: s.restoreGuard, Forced: s.forcedMoves, OpenMoves: s.openMoves, Assigned: s.assignedCopies,
		Chains: s.chains, Nodes: s.nodes, Usages: usageTable{s.byNode}, Held: chainsByNodeTable{s.byNode},
		Uses:   resourceUseTable{s.byNode.nodes},
		Owners: s.owners.all, Leases: s.owners.leases, LeaseMax: s.owners.leaseTTLMax,
		LeasesStretched: s.owners.leasesStretched,
		Pools:           s.pools.all, Workers: s.pools.workers, PoolsHeld: s.pools.grantsSuspended,
		FormerPoolChains: s.pools.formerChains,
		Members:          membersTable{s.pools.members}, Scores: s.scores,
	}
}

// nextRevision increments and returns the revision. Epochs, generations, incarnations and fencing tokens
// all come from this one counter (docs/internals/rules.md#s4).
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
	s.noteChange(Change{Revision: c.Revision, Kind: ChangeChain, ID: string(c.ID), Pool: c.Spec.Pool})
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
		s.addChainToPool(c)
	}
	s.entry.noteChain(c.ID, old, c)
	s.reindexChain(old, c)
	s.loads.updateChain(old, c, s.owners.of(c.ID))
}

func byNode(a, b placement.Holder) int { return cmp.Compare(a.Node, b.Node) }

func (s *state) removeChain(c *placement.Chain) {
	s.reindexChain(c, nil)
	s.loads.updateChain(c, nil, nil)
	s.chains.Delete(c.ID)
	s.removeChainFromPool(c)
	s.entry.noteChain(c.ID, c, nil)
	s.noteChange(Change{Revision: s.nextRevision(), Kind: ChangeChain, ID: string(c.ID), Deleted: true, Pool: c.Spec.Pool})
}

// putNode stores n with a new revision.
func (s *state) putNode(n *placement.Node) {
	n.Revision = s.nextRevision()
	old, _ := s.nodes.Set(n.ID, n)
	s.nodeCounts.replaceNode(old, n)
	s.entry.noteNode(n.ID, old, n, n.Revision)
	s.noteChange(Change{Revision: n.Revision, Kind: ChangeNode, ID: string(n.ID)})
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

// noteChange records which object a revision changed.
func (s *state) noteChange(c Change) {
	s.changes.push(c.Revision, c)
	if s.changes.len() > ChangesMax {
		s.changesSince = s.changes.pop()
	}
}

// Booked reports whether a move counts against the limits on concurrent moves. A move counts while bytes
// remain to be copied, unless it is Unbudgeted, like the repairs after an upload. A place-first move stops
// counting once its target is ready: its victim may have to wait for a repair, and the move must not block
// that repair.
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

// lastTimerEnd returns when the last cooldown, backoff or quarantine of a chain ends, so that the leader
// knows how long to commit ticks. Move deadlines are left out, because the target's usage already shows an
// open move. Return bans are left out too: they last ten cooldowns by default, and ticking that long would
// cost more than lifting a ban slightly late.
func lastTimerEnd(c *placement.Chain, cfg *placement.Config) placement.Time {
	until := max(c.LastRebalance.Add(cfg.CooldownFor(c.Spec)), c.LastConstraint.Add(cfg.ConstraintCooldown))
	for i := range c.Backoffs {
		until = max(until, c.Backoffs[i].Until)
	}
	if c.Quarantine != nil {
		until = max(until, c.Quarantine.Until)
	}
	return until
}
