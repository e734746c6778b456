package fsm

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ReadSnapshot reads and checks a snapshot. The error says what is wrong with it.
func ReadSnapshot(in io.Reader) (*View, error) { return readView(in, 0) }

// ReadSnapshotFor is like [ReadSnapshot], for a snapshot that is to be restored over the present state. It
// stops with an error as soon as the snapshot's state is too large for the cluster's servers
// (docs/internals/rules.md#s34).
func ReadSnapshotFor(present *View, in io.Reader) (*View, error) {
	return readView(in, restoreBytesMax(present))
}

func readView(in io.Reader, bytesMax int64) (*View, error) {
	s, err := readSnapshot(in, bytesMax)
	if err != nil {
		return nil, err
	}
	return s.immutableView(), nil
}

// Rewrite is [RewriteAt] without a clock.
func Rewrite(saved io.Reader, present *View, lineage string, out io.Writer) error {
	return RewriteAt(saved, present, lineage, time.Time{}, out)
}

// RewriteAt reads a saved snapshot and writes one that can be restored over the present state
// (docs/internals/rules.md#s5). now is the wall-clock time, which keeps fencing tokens growing
// (docs/internals/rules.md#o10).
//
// The result has a new lineage, and keeps the present cluster's identity, nodes, owners, holds, contents
// and databases. Its revision and cluster time are at least those of both states. All cooldowns restart,
// all copies are unconfirmed, and all worker sessions end. Open moves and remembered requests are dropped.
// The restore guard is in force until every node has reported its copies. Restoring may break the
// invariants acked-is-kept and exactly-once.
//
// To recover from the loss of a majority, present is the saved state with a new cluster id.
func RewriteAt(saved io.Reader, present *View, lineage string, now time.Time, out io.Writer) error {
	return RewriteAs(saved, present, lineage, Act{Wall: now}, out)
}

// RewriteAs is like [RewriteAt], with act.Wall as the time. If act.Act is set, the record is added to the
// audit log, together with the settings that the restore changes.
func RewriteAs(saved io.Reader, present *View, lineage string, act Act, out io.Writer) error {
	s, err := readSnapshot(saved, 0)
	if err != nil {
		return err
	}
	if lineage == "" || lineage == present.Lineage || lineage == s.lineage {
		return fmt.Errorf("a restore needs a new lineage, not %q", lineage)
	}
	if s.level > present.FeatureLevel {
		return fmt.Errorf("%w: it has feature level %d, but the cluster has %d; upgrade every server first", errSnapshot, s.level, present.FeatureLevel)
	}
	if err := checkReservedIDs(new(s.liveView()), &present.View); err != nil {
		return err
	}
	from := restoreKindOf(s.clusterID, s.lineage, present)
	savedOrigin := cmp.Or(s.versions.Origin, s.clusterID)
	savedLineage := s.lineage
	s.clusterID, s.name, s.lineage = present.ClusterID, present.ClusterName, lineage
	s.config, s.level = raisedConfig(s.config, s.level, present.FeatureLevel), present.FeatureLevel
	if s.rev = max(s.rev, present.Revision); s.level >= feature.Owners {
		s.rev = skipToClock(s.rev, act.Wall)
	}
	if from == otherCluster { // cluster times do not compare, so scores keep the time they had left
		s.shiftScoreTimes(max(present.Now.Sub(s.now), 0))
	}
	s.now = max(s.now, present.Now)
	s.carryOverHistory(present, from)
	s.carryOverVersions(present, from)
	s.forgetUnlisted(present)
	s.forgetStaleTombstones(present, from)
	if s.level >= placement.ReplicationLevel && from != ownLog {
		s.carryOverDatabases(present)
	}
	s.carryOverContents(present, from)
	s.carryOverDoubtedCopies(present)
	s.carryOverRunnerCopies(present, from)
	s.setRestoredOrigin(present, from, savedOrigin, savedLineage)
	s.index, s.term = present.Index, present.Term
	s.heartbeat = present.Heartbeat // it depends on the present machines
	s.majorityZone = present.majorityZone
	s.outageUntil = present.outageUntil
	s.scoreFlows = present.scoreFlows
	s.churn = present.churn // a restore does not undo the moves of the last hour
	s.forcedMoves = nil
	s.requests = new(btree.Map[string, *cachedAnswer])
	s.carryOverNodes(present)
	s.carryOverHolds(present)
	s.rewriteChains()
	stretched := s.mayHaveStretchedLeases(from)
	s.endSessions(present)
	if s.level >= feature.Owners {
		savedOwners := s.owners
		s.carryOverOwners(present, stretched)
		s.markMembersDoubted(&savedOwners, present, from)
	}
	s.configGen = placement.Generation(s.nextRevision())
	if act.Act != "" && s.level >= feature.Audit {
		act.Revision = s.rev
		act.At = s.now
		act.Before, act.After = changedSettings(present.Config, s.config)
		s.appendAuditRecord(act)
	}
	_, err = s.immutableView().WriteTo(out)
	return err
}

// SettingsRestored returns the settings that a restore of the saved state would change, in the format of
// [Act].Before and After.
func SettingsRestored(saved, present *View) (before, after string) {
	return changedSettings(present.Config, raisedConfig(saved.Config, saved.FeatureLevel, present.FeatureLevel))
}

func changedSettings(old, next placement.Config) (before, after string) {
	var d fieldDiff
	addDiff(&d, &old, &next)
	return d.before.String(), d.after.String()
}

// carryOverNodes replaces the snapshot's nodes with the present ones, and makes the restore guard wait for
// their inventories.
func (s *state) carryOverNodes(present *View) {
	s.restoreGuard, s.nodeCounts = nil, nil
	s.nodes = new(btree.Map[placement.NodeID, *placement.Node])
	present.Nodes.Ascend("", func(id placement.NodeID, old *placement.Node) bool {
		n := *old
		n.Inventoried = false
		if n.Unreachable != placement.Never {
			n.Unreachable += s.now - present.Now // adjust for the jump in cluster time
		}
		s.nodes.Set(id, &n)
		if n.State != placement.NodeLeft { // nodes that left will not report
			s.restoreGuard = append(s.restoreGuard, id)
		}
		return true
	})
}

// forgetUnlisted forgets the snapshot's unlisted copies, which the nodes will report again. It keeps those
// that a node of the present cluster was adopting.
func (s *state) forgetUnlisted(present *View) {
	for _, x := range s.unlisted.all() {
		if x.Verdict != CopyAdopt || present.Node(x.Node) == nil {
			s.unlisted.delete(x)
		}
	}
}

// carryOverDoubtedCopies carries the present state's doubted copies over to the restored state.
func (s *state) carryOverDoubtedCopies(present *View) {
	for _, x := range present.unlisted.all() {
		if x.Doubted && x.Verdict != CopyDiscard {
			x.Verdict = CopyWait
			s.unlisted.set(x)
		}
	}
}

// carryOverRunnerCopies records the runners' copies that the present state knows to belong to the restored chains.
// These copies have no hash to prove it, and would otherwise be doubted (docs/internals/rules.md#s38).
func (s *state) carryOverRunnerCopies(present *View, from restoreKind) {
	if s.level < feature.Steady || from != ownSnapshot {
		return
	}
	for _, c := range s.chains.Values() {
		current := present.Chain(c.ID)
		if current == nil || c.SHA256() != "" {
			continue
		}
		inRunner := func(h placement.Holder) bool {
			return h.Phase != placement.Pulling && h.SHA256 == "" && present.Node(h.Node).HasRunner()
		}
		stayed := func(h placement.Holder) bool {
			was := c.Holder(h.Node)
			return inRunner(h) && was != nil && was.Epoch == h.Epoch && was.Phase != placement.Pulling
		}
		if !slices.ContainsFunc(current.Holders, stayed) {
			continue // without an unchanged holder, the chain may have other data now
		}
		for _, h := range current.Holders {
			if inRunner(h) && !stayed(h) {
				s.unlisted.set(UnlistedCopy{Node: h.Node, Chain: c.ID, Epoch: h.Epoch, Verdict: CopyWait})
			}
		}
	}
}

// rewriteChains keeps what is still valid after a restore: cooldowns restart, ready copies
// become unconfirmed, and open moves and return bans are removed.
func (s *state) rewriteChains() {
	var all []*placement.Chain
	s.chains.Scan(func(_ placement.ChainID, c *placement.Chain) bool {
		all = append(all, c)
		return true
	})
	for _, old := range all {
		c := old.Clone()
		c.Moves, c.LastRebalance, c.LastDecision, c.ReturnBans, c.Foreign, c.AwaitsContent = nil, s.now, 0, nil, nil, false
		c.LastResort = nil
		var kept []placement.Holder
		for _, h := range c.Holders {
			// A copy of a database that its node may be deleting must not become a member again.
			droppingReplica := h.Phase == placement.Dropping && c.Spec.Acks != nil && s.level >= placement.KeptDataLevel
			if droppingReplica || h.Phase == placement.Pulling || s.node(h.Node) == nil {
				continue
			}
			h.Phase, h.Unconfirmed, h.Since = placement.Ready, true, s.now
			kept = append(kept, h)
		}
		c.Holders = kept
		c.Revision = s.nextRevision()
		s.chains.Set(c.ID, c)
	}
}

// revisionJump is how far the revision counter jumps when the wall clock is of no use. revisionMax is the
// highest integer that is safe in JSON readers that use float64.
const (
	revisionJump = 1 << 40
	revisionMax  = 1<<53 - 1
)

// skipToClock advances the revision counter to the wall clock in microseconds, so that new fencing tokens
// exceed those of any owner from before a restore, which may still be running. The clock runs faster than
// any counter, so it is also ahead of other clusters that were restored from the same snapshot.
func skipToClock(rev placement.Revision, now time.Time) placement.Revision {
	if clock := placement.Revision(max(now.UnixMicro(), 0)); clock > rev && clock < revisionMax/2 { //nolint:gosec // not below zero
		return clock
	}
	return jumpRevision(rev)
}

// jumpRevision advances the revision counter by a fixed step. It is skipToClock's fallback for an implausible
// clock.
func jumpRevision(rev placement.Revision) placement.Revision {
	if rev > revisionMax-2*revisionJump {
		return rev
	}
	return rev + revisionJump
}

// carryOverOwners carries over the present owners that are nodes, because their processes keep running. An owner
// is asked to give its chain back if the restored chain needs no owner, or has no copy on that node.
func (s *state) carryOverOwners(present *View, stretched bool) {
	s.owners = forkOwners(&present.View)
	s.owners.leasesStretched = s.owners.leasesStretched || stretched
	v := s.liveView()
	s.owners.leaseTTLMax = max(s.owners.leaseTTLMax, v.LeaseTTL())
	s.owners.leases.Copy().Scan(func(process placement.Incarnation, lease placement.Lease) bool {
		if lease.Superseded != placement.Never {
			lease.Superseded += s.now - present.Now
			s.owners.leases.Set(process, lease)
		}
		return true
	})
	for _, o := range s.owners.list() {
		switch c := s.chain(o.Chain); {
		case o.Pool != "":
			s.owners.set(o.Chain, nil)
		case !o.Vacant():
			next := *o
			next.Yielding = o.MustYield(c)
			s.owners.set(o.Chain, &next)
		case c == nil || !c.Spec.Owned || c.Spec.Pool != "":
			s.owners.set(o.Chain, nil)
		}
	}
	s.chains.Scan(func(id placement.ChainID, c *placement.Chain) bool {
		if c.Spec.Owned && s.owners.of(id) == nil {
			s.owners.set(id, s.newOwner(c))
		}
		return true
	})
}
