package findings

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// Input is what is known about a cluster. Only Status is required.
type Input struct {
	Status *api.ClusterStatus
	Nodes  []Node // the members, sorted by id

	// The first few chains of each kind.
	Unreadable  []api.Chain // unavailable, and not new
	Ownerless   []api.Chain
	Under       []api.Chain
	Quarantined []api.Chain
	New         int  // how many of the unavailable chains have never had a copy
	AllComing   bool // every copy that the chains with the health "under" lack is being pulled by a node that is alive

	LevelHeldBy []string // the nodes whose --feature-level-max keeps the level from rising

	Restoring []string // the chains whose restore from a backup has begun, and not ended
	// RestoringBackup is the id of the backup with which the whole cluster is being filled; "" = none.
	RestoringBackup string

	// Replacing has the ids of the stuck moves whose targets have yet to delete an unsaved copy of the chain.
	Replacing []uint64
	// Listing has the ids of those whose targets have yet to say whether they still have that copy.
	Listing []uint64

	Unused      Unused
	Unsaved     Unsaved
	Rebalancing Rebalancing
	Scores      []ScoreTable // all, sorted by source

	Suspects []Suspect
	Pools    []Pool // all, sorted by name

	Now api.ClusterTime // as the leader has told a follower; 0: unknown

	Lease       time.Duration // of a lease that is renewed now
	LeaseTTL    time.Duration // as configured; 0: unknown
	Stretched   bool          // Lease is longer because the servers have no time to spare
	RepairDelay time.Duration

	FixedHeartbeat bool // a profile sets it, and no measurement
}

// Of returns the findings, the worst first. The list is empty, but not nil, if all is well.
func Of(in *Input) []api.Finding {
	r := &report{Input: in, found: []api.Finding{}}
	// Within a severity, this is the order: causes come before their effects.
	r.leader()
	r.staleLeases()
	r.replicas()
	r.unavailable()
	r.primaries()
	r.ownerless()
	r.pools()
	r.recovery()
	r.restoring()
	r.unused()
	r.nodes()
	r.followedChains()
	r.nodesBehind()
	r.staleState()
	r.voters()
	r.zoneQuorum()
	r.scorers()
	r.pushedScores()
	r.scorerFaults()
	r.services()
	r.databases()
	r.members()
	r.halts()
	r.quota()
	r.suspects()
	r.unplaceable()
	r.under()
	r.quarantined()
	r.stuckMoves()
	r.swing()
	r.overCapacity()
	r.exposure()
	r.lease()
	r.level()
	r.leftovers()
	order := []string{api.SeverityCritical, api.SeverityWarning, api.SeverityNotice}
	slices.SortStableFunc(r.found, func(a, b api.Finding) int {
		return slices.Index(order, a.Severity) - slices.Index(order, b.Severity)
	})
	return r.found
}

// report collects the findings of an input.
type report struct {
	*Input
	found []api.Finding
}

// add adds a finding. The caller may set its nodes and chain until the next one is added.
func (r *report) add(severity, kind, title, cause, advice string) *api.Finding {
	r.found = append(r.found, api.Finding{
		Kind: kind, Severity: severity, Title: title, Cause: cause, Advice: api.NullString(advice), Nodes: []string{},
	})
	return &r.found[len(r.found)-1]
}

// now returns the latest cluster time that is known. An older server tells only some of these.
func (in *Input) now() api.ClusterTime {
	return max(in.Status.Now, in.Status.ClusterTime, in.Status.LeaderTime, in.Now)
}

// left returns the time until t.
func (in *Input) left(t api.ClusterTime) time.Duration {
	return max(0, time.Duration(t-in.now()))
}
