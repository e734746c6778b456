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

// ReadSnapshotFor is [ReadSnapshot] before a restore. It refuses a state that the servers of the present
// cluster cannot hold, before it has taken the memory (docs/internals/rules.md#s34).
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
// (docs/internals/rules.md#s5). The result has a new lineage, the identity and nodes of the present
// cluster, its owners, holds, contents and chains with acks, and the larger of both counters and clocks. All cooldowns
// restart, no copy is confirmed, and there are no open moves or remembered requests. A guard holds
// until every node has reported what it has. Restoring may break the invariants acked-is-kept and
// exactly-once. All sessions of workers end. now is the time of day, which keeps tokens growing
// (docs/internals/rules.md#o10).
//
// To recover from the loss of a majority, present is the saved state with a new cluster id.
func RewriteAt(saved io.Reader, present *View, lineage string, now time.Time, out io.Writer) error {
	return RewriteAs(saved, present, lineage, Act{Wall: now}, out)
}

// RewriteAs is [RewriteAt] at the time act.Wall. If the act has a name, it is added to the audit, with the
// settings that change.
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
	if err := checkReserved(new(s.live()), &present.View); err != nil {
		return err
	}
	from := originOf(s.clusterID, s.lineage, present)
	savedOrigin := cmp.Or(s.past.Origin, s.clusterID)
	savedLineage := s.lineage
	s.clusterID, s.name, s.lineage = present.ClusterID, present.ClusterName, lineage
	s.config, s.level = raisedConfig(s.config, s.level, present.FeatureLevel), present.FeatureLevel
	if s.rev = max(s.rev, present.Revision); s.level >= feature.Owners {
		s.rev = skipToClock(s.rev, act.Wall)
	}
	if from == otherCluster { // its clock says nothing about the age of the scores, so they keep the time they had left
		s.delayScores(max(present.Now.Sub(s.now), 0))
	}
	s.now = max(s.now, present.Now)
	s.keepHistory(present, from)
	s.keepPast(present, from)
	s.forgetUnlisted(present)
	s.forgetVoidTombstones(present, from)
	if s.level >= placement.ReplicationLevel && from != ownLog {
		s.keepReplicated(present)
	}
	s.keepContents(present, from)
	s.keepDoubted(present)
	s.keepProven(present, from)
	s.keepOrigin(present, from, savedOrigin, savedLineage)
	s.index, s.term = present.Index, present.Term
	s.heartbeat = present.Heartbeat // it depends on the present machines
	s.flows = present.flows
	s.churn = present.churn // a restore does not undo the moves of the last hour
	s.forced = nil
	s.requests = new(btree.Map[string, *request])
	s.keepNodes(present)
	s.keepHolds(present)
	s.rewriteChains()
	stretched := s.mayHaveStretched(from)
	s.endSessions(present)
	if s.level >= feature.Owners {
		savedOwners := s.owners
		s.keepOwners(present, stretched)
		s.doubtMembers(&savedOwners, present, from)
	}
	s.configGen = placement.Generation(s.nextRevision())
	if act.Act != "" && s.level >= feature.Audit {
		act.Revision = s.rev
		act.At = s.now
		act.Before, act.After = changedSettings(present.Config, s.config)
		s.addAct(act)
	}
	_, err = s.immutableView().WriteTo(out)
	return err
}

// SettingsRestored returns the settings that restoring saved over present changes, as an [Act] has them.
func SettingsRestored(saved, present *View) (before, after string) {
	return changedSettings(present.Config, raisedConfig(saved.Config, saved.FeatureLevel, present.FeatureLevel))
}

func changedSettings(old, next placement.Config) (before, after string) {
	var d difference
	differ(&d, &old, &next)
	return d.before.String(), d.after.String()
}

// keepNodes replaces the nodes with the present ones, and makes the guard wait for them.
func (s *state) keepNodes(present *View) {
	s.guard, s.counted = nil, nil
	s.nodes = new(btree.Map[placement.NodeID, *placement.Node])
	present.Nodes.Ascend("", func(id placement.NodeID, old *placement.Node) bool {
		n := *old
		n.Inventoried = false
		if n.Unreachable != placement.Never {
			n.Unreachable += s.now - present.Now // the clock has jumped, but no time has passed
		}
		s.nodes.Set(id, &n)
		if n.State != placement.NodeLeft { // nodes that left will not report
			s.guard = append(s.guard, id)
		}
		return true
	})
}

// forgetUnlisted keeps only the copies that chains were adopting on present members. The
// nodes report the others again.
func (s *state) forgetUnlisted(present *View) {
	for _, x := range s.unlisted.all() {
		if x.Verdict != CopyAdopt || present.Node(x.Node) == nil {
			s.unlisted.delete(x)
		}
	}
}

// keepDoubted keeps what the present state knows of the copies that an earlier restore has found.
func (s *state) keepDoubted(present *View) {
	for _, x := range present.unlisted.all() {
		if x.Doubted && x.Verdict != CopyDiscard {
			x.Verdict = CopyWait
			s.unlisted.set(x)
		}
	}
}

// keepProven records the copies in runners that the present state knows to be those of the restored chains. They
// have no hash to show it, and would be doubted (docs/internals/rules.md#s38).
func (s *state) keepProven(present *View, from origin) {
	if s.level < feature.Steady || from != ownSnapshot {
		return
	}
	for _, c := range s.chains.Values() {
		is := present.Chain(c.ID)
		if is == nil || c.SHA256() != "" {
			continue
		}
		inRunner := func(h placement.Holder) bool {
			return h.Phase != placement.Pulling && h.SHA256 == "" && present.Node(h.Node).HasRunner()
		}
		stayed := func(h placement.Holder) bool {
			was := c.Holder(h.Node)
			return inRunner(h) && was != nil && was.Epoch == h.Epoch && was.Phase != placement.Pulling
		}
		if !slices.ContainsFunc(is.Holders, stayed) {
			continue // only such a holder shows that the chain has had the same data all along
		}
		for _, h := range is.Holders {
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
			goes := h.Phase == placement.Dropping && c.Spec.Acks != nil && s.level >= placement.KeptDataLevel
			if goes || h.Phase == placement.Pulling || s.node(h.Node) == nil {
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

// Counters above revisionMax would not fit the numbers of all JSON readers.
const (
	tokensSkipped = 1 << 40
	revisionMax   = 1<<53 - 1
)

// skipToClock advances the counter far enough that no process of an earlier history, which may
// still run elsewhere, has a larger token. The clock in microseconds runs faster than any counter,
// so it is also ahead of histories that began with the same snapshot.
func skipToClock(rev placement.Revision, now time.Time) placement.Revision {
	if clock := placement.Revision(max(now.UnixMicro(), 0)); clock > rev && clock < revisionMax/2 { //nolint:gosec // not below zero
		return clock
	}
	return skipTokens(rev)
}

// skipTokens is skipToClock without a plausible clock.
func skipTokens(rev placement.Revision) placement.Revision {
	if rev > revisionMax-2*tokensSkipped {
		return rev
	}
	return rev + tokensSkipped
}

// keepOwners keeps the nodes among the present owners: their processes go on. Those that the restored chains
// do not need, or that have no copy in them, are asked to yield.
func (s *state) keepOwners(present *View, stretched bool) {
	s.owners = ownersOf(&present.View)
	s.owners.stretched = s.owners.stretched || stretched
	v := s.live()
	s.owners.ttlMax = max(s.owners.ttlMax, v.LeaseTTL())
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
