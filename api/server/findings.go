package server

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// findingsInput gathers what the findings depend on. Its cost depends on the number of workers only if
// a table of scores names no node, and on the number of chains only if a table matches none but by labels,
// or a node with an adapter is empty.
func (s *Server) findingsInput(v *fsm.View, status *api.ClusterStatus) *findings.Input {
	in := &findings.Input{Status: status, Lease: v.LeaseTTL(), LeaseTTL: v.Config.LeaseTTL, RepairDelay: v.Config.RepairDelay}
	in.Stretched = v.LeasesStretched && v.LeaseTTL() > placement.LeaseHeartbeats*v.Heartbeat.Timeout
	self := placement.NodeID(status.Node)
	recovery := lastRecovery(v)
	facts := s.facts()
	add := func(id placement.NodeID, n *placement.Node) bool {
		if n.State != placement.NodeLeft {
			in.Nodes = append(in.Nodes, findings.Node{
				ID: string(id), Zone: n.Zone, State: string(n.State), Eligibility: string(n.Eligibility), NoSpace: n.NoSpace,
				Conditions: s.conditionsOf(n, self), QuarantineWhy: fsm.WhyQuarantined(n), Maintenance: renderMaintenance(n),
				Unreachable: api.ClusterTime(n.Unreachable), Owners: ownedByDead(v, n), NonVoter: n.NonVoter, CanOwn: n.CanOwn(),
				MustRejoin: mustRejoin(n, recovery), Suspects: relief.Suspects(&v.View, n),
				TooFull: isEmptyAndTooFull(v, facts, n),
			})
		}
		return true
	}
	v.Nodes.Ascend("", add)
	if v.Nodes.Len() == 0 || (v.Node(self) == nil && status.Leader == nil) { // its own conditions may be the cause
		add(self, &placement.Node{ID: self, State: placement.NodeAlive})
		slices.SortFunc(in.Nodes, func(a, b findings.Node) int { return strings.Compare(a.ID, b.ID) })
	}
	if status.Owned.Vacant > 0 {
		ascendSets(v, []placement.ChainSet{v.OwnedOn("")}, "", func(c *placement.Chain) bool {
			in.Ownerless = append(in.Ownerless, renderChain(v, c))
			return len(in.Ownerless) < findings.NamesMax
		})
	}
	in.FixedHeartbeat = s.cfg.FixedHeartbeat
	in.LevelHeldBy = levelHeldBy(v)
	in.Restoring = unfinishedRestores(v)
	v.Chains.Ascend(findings.RestoreMark, func(id placement.ChainID, c *placement.Chain) bool {
		if backup, ok := strings.CutPrefix(string(id), findings.RestoreMark); ok && c.EverReady && len(c.Holders) == 0 {
			in.RestoringBackup = backup
		}
		return false
	})
	if status.Orphans > 0 && v.RestoreGuard == nil {
		in.Unused = unusedData(v)
		in.Unsaved = summarizeUnsaved(v)
	}
	in.Replacing, in.Listing = replacingMoves(v, status.StuckMoves)
	s.health.AddExamples(v, in, renderChainAs)
	in.Suspects = s.health.Suspects(v)
	in.Pools = s.poolFindings(v)
	for _, t := range v.Scores {
		table := findings.ScoreTable{Source: t.Source, Rows: len(t.Rows), Expires: api.ClusterTime(t.Expires)}
		table.Unmatched = unmatchedPlace(v, t.Rows)
		table.UnmatchedChain = unmatchedChain(v, t.Rows)
		in.Scores = append(in.Scores, table)
	}
	in.Rebalancing = s.rebalancing(v)
	return in
}

// isEmptyAndTooFull reports whether a node has no copies, and its adapter's volume is too full for the rebalancer to
// move any database there. The node's NoSpace does not show that, because it ends with the last copy.
func isEmptyAndTooFull(v *fsm.View, facts placement.Facts, n *placement.Node) bool {
	sample, _ := facts.Sample(n.ID)
	usage := v.Usage(n.ID)
	if sample.RoomBytes <= 0 || n.CapacityBytes > 0 || usage.Ready+usage.Pulling > 0 {
		return false
	}
	limit := relief.VolumeLimit(sample.RoomBytes, v.Config.FullAt())
	if relief.BytesForMove(sample.RoomBytes, 0) > limit {
		return true
	}
	tooFull := false
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		if c.Spec.Acks == nil {
			return true
		}
		tooFull = relief.BytesForMove(sample.RoomBytes, v.SizeOf(c)) > limit
		return tooFull
	})
	return tooFull
}

// lastRecovery returns the act of the last recovery of this cluster, or nil.
func lastRecovery(v *fsm.View) (last *fsm.Act) {
	v.Acts(0, func(a *fsm.Act) bool {
		own := a.Revision >= v.Imported()
		if own && a.Act == "recover-cluster" {
			last = a
		}
		return own && last == nil
	})
	return last
}

// mustRejoin reports whether n has not announced itself since another node was recovered. recovery may be nil.
func mustRejoin(n *placement.Node, recovery *fsm.Act) bool {
	return recovery != nil && recovery.Actor != fsm.NodeActor(n.ID) &&
		placement.Revision(n.Incarnation) < recovery.Revision
}

// unfinishedRestores returns the chains, sorted by id, whose spec is that of the first step of a restore
// from a backup. That step creates the chain, or ends its ownership.
func unfinishedRestores(v *fsm.View) (ids []string) {
	v.Acts(0, func(a *fsm.Act) bool {
		if a.Act != "restore-chain" {
			return a.Act != "restore-snapshot" && a.Act != "recover-cluster" // these replace the specs
		}
		c := v.Chain(placement.ChainID(a.Target))
		if c == nil || c.Spec.Owned || placement.Revision(c.Generation) > a.Revision {
			return true
		}
		var before, after struct {
			Owned   bool
			Desired int
		}
		if json.Unmarshal([]byte(a.Before), &before) != nil || json.Unmarshal([]byte(a.After), &after) != nil {
			return true
		}
		created := before.Desired == 0 && after.Desired > 0
		if created || before.Owned {
			ids = append(ids, a.Target)
		}
		return true
	})
	slices.Sort(ids)
	return slices.Compact(ids)
}

// unusedData returns the orphans that are foreign versions of existing chains.
func unusedData(v *fsm.View) (out findings.Unused) {
	v.ReportedChains("", func(id placement.ChainID, copies []fsm.UnlistedCopy) bool {
		c := v.Chain(id)
		if c == nil {
			return true
		}
		var nodes []string
		for i := range copies {
			if isForeignVersion(v, c, &copies[i]) {
				nodes = append(nodes, string(copies[i].Node))
			}
		}
		if len(nodes) == 0 {
			return true
		}
		out.Copies += len(nodes)
		out.Chains++
		if out.Example == "" || (c.Content == nil && !out.Missed) {
			out.Example = string(id)
			out.Nodes = slices.Compact(nodes)
			out.Database = c.Spec.Acks != nil
			out.Missed = c.Content == nil
		}
		return true
	})
	return out
}

// isForeignVersion reports whether x is data that this cluster has not made, and to which c can revert.
func isForeignVersion(v *fsm.View, c *placement.Chain, x *fsm.UnlistedCopy) bool {
	switch {
	case !x.Foreign || !x.Unadopted():
		return false
	case c.Spec.Acks != nil:
		return x.Data != ""
	}
	n := v.Node(x.Node)
	return n != nil && !n.HasRunner() && x.SHA256 != "" && x.SHA256 != c.SHA256()
}

// ownedByDead returns how many chains a node owns, if it is dead.
func ownedByDead(v *fsm.View, n *placement.Node) int {
	if n.State != placement.NodeDead {
		return 0
	}
	return v.OwnedOn(n.ID).Len()
}

// conditionsOf returns the conditions of a node. Those of this node include what it has found itself,
// because that is not committed without a leader.
func (s *Server) conditionsOf(n *placement.Node, self placement.NodeID) []api.Condition {
	out := list(n.Conditions, renderCondition)
	if n.ID != self || s.cfg.OwnConditions == nil {
		return out
	}
	for _, own := range s.cfg.OwnConditions() {
		i, found := slices.BinarySearchFunc(out, string(own.Kind), func(c api.Condition, kind string) int { return strings.Compare(c.Kind, kind) })
		if !found {
			out = slices.Insert(out, i, api.Condition{Kind: string(own.Kind)})
		}
		out[i].Why = own.Why
	}
	return out
}
