package steps

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/erasure"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Set has the copies of one process of a node.
type Set struct {
	Features holder.Features // of the adapter; See reads them
	// Started is a time at which this process had the data directory, by the clock of [Input].Now.
	Started time.Duration
	// Ended is the process before this one, if that is known to have ended (docs/internals/rules.md#o5).
	Ended placement.Incarnation

	node   placement.NodeID
	copies []*Copy // sorted by chain and ID

	view     *fsm.View
	current  bool
	features holder.Features // that the copies know
	tasks    placement.Tasks // only for chainsWithOtherData
}

// history is what a Set remembers of a copy.
type history struct {
	exists  bool            // the adapter may have data
	fresh   bool            // this process has created it, and it has not been a member
	lineage string          // of the last state that had its chain
	epoch   placement.Epoch // of its holder; 0 = none
	deleted bool            // the state has ordered the data of its chain to be deleted

	found    bool            // it had data before this process
	followed placement.Token // the last one under which this process has let it lead or follow
	setAside string          // the ID under which a step has set it aside, until the set has that copy

	triedAside string // the ID under which the last step before its drop may have set it aside

	informed bool // it knows the last change of its chain
}

// NewSet returns the set of a process that has started. held is what the adapter has listed.
func NewSet(node placement.NodeID, held []holder.Replica) *Set {
	s := &Set{node: node}
	for _, r := range held {
		s.add(r).history = history{exists: true, found: true}
	}
	return s
}

func (s *Set) find(r holder.Replica) (int, bool) {
	return slices.BinarySearchFunc(s.copies, r, func(c *Copy, r holder.Replica) int {
		return cmp.Or(cmp.Compare(c.Chain, r.Chain), cmp.Compare(c.ID, r.ID))
	})
}

func (s *Set) add(r holder.Replica) *Copy {
	i, found := s.find(r)
	if !found {
		s.copies = slices.Insert(s.copies, i, &Copy{Replica: r, node: s.node, history: history{fresh: true}})
	}
	return s.copies[i]
}

// Copies returns all copies, in order. The list is valid until the next call of See. A copy leaves it only
// when it has no step, ownership or standing.
func (s *Set) Copies() []*Copy { return s.copies }

// named returns the copies of all chains that have had an id.
func (s *Set) named(chain placement.ChainID) []*Copy {
	from, _ := s.find(holder.Replica{Chain: chain})
	to := from
	for to < len(s.copies) && s.copies[to].Chain == chain {
		to++
	}
	return s.copies[from:to]
}

// Of returns the copy of the present chain with an id, or nil.
func (s *Set) Of(chain placement.ChainID) *Copy {
	for _, c := range s.named(chain) {
		if c.listed {
			return c
		}
	}
	return nil
}

// See takes the node's state, and the incarnation of this process, which is 0 until known. It ignores a state
// that is older than the last one. Call it also after a step has ended, but not necessarily after each.
//
// The entry that announces a process was appended after its start. So a state that has the incarnation
// also has every seal that an earlier process gave (docs/internals/rules.md#r4).
//
// See returns the copies that may have something new to do, in order. The others need no [Copy.Advance].
func (s *Set) See(v *fsm.View, process placement.Incarnation) (affected []*Copy) {
	if s.view != nil && v.Index < s.view.Index {
		v = s.view // raft is replaying its log
	}
	changed, known := changedChains(s.view, v)
	if v != s.view {
		s.view = v
		others := s.chainsWithOtherData()
		s.tasks = v.TasksFor(s.node, others)
		changed = append(changed, others...) // the state does not announce its verdicts on such data
	}
	current := process != 0 && s.tasks.Incarnation == process
	all := !known || current != s.current || s.Features != s.features
	s.current = current
	s.features = s.Features
	s.addAsides()
	if all {
		need := func(chain placement.ChainID) bool {
			s.addNeeded(chain)
			return true
		}
		v.ChainsOn(s.node, func(c *placement.Chain, _ *placement.Holder) bool { return need(c.ID) })
		v.OwnedOn(s.node).Ascend("", func(chain placement.ChainID, _ struct{}) bool { return need(chain) })
	}
	for _, chain := range changed {
		if _, owns := v.OwnedOn(s.node).Get(chain); owns || v.Holds(s.node, chain) {
			s.addNeeded(chain)
		}
		for _, c := range s.named(chain) {
			c.informed = false
		}
	}
	for _, c := range s.copies {
		if all || !c.informed || !c.isSteady() {
			s.inform(c)
			c.informed = true
			affected = append(affected, c)
		}
	}
	for _, c := range affected {
		if c.runs && !c.exists {
			s.makeWay(c)
		}
	}
	if slices.ContainsFunc(affected, (*Copy).isUnused) {
		s.copies = slices.DeleteFunc(s.copies, (*Copy).isUnused)
	}
	return slices.DeleteFunc(affected, (*Copy).isUnused)
}

// changedChains returns the chains that have changed between two states. known is false if more than that may have
// changed for a copy. before may be nil.
func changedChains(before, v *fsm.View) (chains []placement.ChainID, known bool) {
	if v == before {
		return nil, true
	}
	if before == nil || v.Lineage != before.Lineage || v.Revision == before.Revision ||
		v.FeatureLevel != before.FeatureLevel || v.LeaseTTL() != before.LeaseTTL() {
		return nil, false
	}
	known = true
	complete := v.ChangedSince(before.Revision, func(c fsm.Change) bool {
		switch c.Kind {
		case fsm.ChangeChain, fsm.ChangeSize, fsm.ChangeVersions:
			chains = append(chains, placement.ChainID(c.ID))
		case fsm.ChangeDecision, fsm.ChangeLoad:
		default:
			known = false
		}
		return known
	})
	return chains, known && complete
}

// isSteady reports whether only a change that [changedChains] finds can give the copy something new to do. The state
// does not announce the progress of a move, and it knows nothing of a lease that is renewed late. A copy that comes,
// goes or is recovered also depends on other copies.
func (c *Copy) isSteady() bool {
	if c.epoch == 0 || !c.exists || !c.runs || c.drop {
		return false
	}
	r, p := c.owner.Replication, c.lead
	awaitsLease := p != nil && p.phase == leading && p.proven && !p.serve
	return len(c.chain.Moves) == 0 && r.Lossy == nil && !r.Doubted && !awaitsLease
}

// isUnused reports whether the set can forget the copy.
func (c *Copy) isUnused() bool {
	return !c.exists && !c.runs && c.epoch == 0 && c.lead == nil && c.standing == nil
}

// addNeeded adds the copy of a chain that the node holds or owns, if that is a database.
func (s *Set) addNeeded(chain placement.ChainID) {
	if r := s.view.Replication(chain); r != nil && s.current {
		s.add(holder.Replica{Chain: chain, ID: r.ID})
	}
}

// chainsWithOtherData returns the chains of which the node has kept or unlisted data, some of them twice.
func (s *Set) chainsWithOtherData() []placement.ChainID {
	chains := slices.Clone(s.view.KeptOn(s.node))
	s.view.UnlistedCopies(s.node, func(u fsm.UnlistedCopy) bool {
		chains = append(chains, u.Chain)
		return true
	})
	return chains
}

// inform tells a copy what the state says about it.
func (s *Set) inform(c *Copy) {
	v := s.view
	r, chain := v.Replication(c.Chain), v.Chain(c.Chain)
	c.current = s.current
	c.lease = v.LeaseTTL()
	c.moveDeadline = v.Config.MoveDeadline
	c.features = s.Features
	c.keepsData = v.FeatureLevel >= placement.KeptDataLevel
	c.kept = v.KeptData(s.node, c.Chain, c.ID)
	c.released = v.ReleasedData(s.node, c.Chain, c.ID)
	c.listed = r != nil && r.ID == c.ID && chain != nil && c.kept == nil && !c.released
	if !c.listed {
		s.informUnlisted(c)
		return
	}
	c.hasAside = r.Lossy != nil && s.hasSetAside(holder.Replica{Chain: c.Chain, ID: r.Lossy.AsideID()})
	c.chain = chain
	c.owner = v.Owner(c.Chain)
	c.deleted = false
	c.lineage = v.Lineage
	if r.Doubted { // the chain may yet turn out to have other data
		c.lineage = ""
	}
	c.forgotten = s.forgottenUntil(c)
	var epoch placement.Epoch
	if h := chain.Holder(s.node); h != nil {
		epoch = h.Epoch
	}
	if epoch != c.epoch {
		c.epoch, c.failures = epoch, 0
		c.fill = fill{}
	}
	c.fresh = c.fresh && !c.isMember()
	owns := c.owner.Node == s.node && c.owner.Token > r.Seal
	wanted := chain.Wanted(s.node) && !c.isGone()
	c.runs = c.exists || (s.current && (wanted || owns))
	c.drop = erasure.Allowed(s.listedFacts(c))
}

// informUnlisted is inform for a copy that belongs to no chain of the state.
func (s *Set) informUnlisted(c *Copy) {
	c.runs = false
	c.epoch = 0
	settled := s.current && s.view.RestoreGuard == nil
	// An inventory adds the copy to a version with its data.
	kept := !c.released && s.view.KeptData("", c.Chain, c.ID) != nil
	c.drop = erasure.Allowed(erasure.Facts{
		Guarded: !settled,
		Kept:    kept,
		// From level 12 on, the order names the ID. It stands when the state has forgotten it.
		Released: c.released || c.deleted || (!c.keepsData && s.isDiscarded(c, true)),
		Unproven: !s.knowsHistory(c),
		Obsolete: !c.released && s.isDeleted(c) && !s.isOrphan(c),
	})
	if settled || kept {
		c.deleted = c.drop
	}
	if settled && !kept && !c.deleted {
		c.lineage = "" // it is an orphan, which a later deletion of its id does not concern
	}
}

// isGone reports whether only an outdated state believes that the node has the copy. An empty one must not
// take its place (docs/internals/rules.md#r9).
func (c *Copy) isGone() bool {
	h := c.chain.Holder(c.node)
	return !c.exists && c.owner.Replication.Doubted && h != nil && h.Phase == placement.Ready
}

// listedFacts returns what is known about the copy of an existing chain. One that counts is kept. So is
// one that an operator may need as the last resort (docs/internals/rules.md#r7).
func (s *Set) listedFacts(c *Copy) erasure.Facts {
	r, h := c.owner.Replication, c.chain.Holder(s.node)
	empty := c.fresh || len(r.Members) == 0
	facts := erasure.Facts{
		Guarded:  !s.current,
		Kept:     c.isMember() || (c.owner.Vacant() && !empty),
		Unproven: r.Doubted,
	}
	if h == nil {
		facts.Obsolete = c.fresh || s.isDiscarded(c, false)
	} else {
		facts.Obsolete = h.Phase == placement.Dropping
	}
	return facts
}

// knowsHistory reports whether the state has followed the chain of an unlisted copy until it ended: this lineage
// has created it, or has had it. Revisions of another lineage say nothing about this one.
func (s *Set) knowsHistory(c *Copy) bool {
	prefix, _ := placement.ParseDataID(c.ID)
	return c.lineage == s.view.Lineage || (prefix != "" && strings.HasPrefix(s.view.Lineage, prefix))
}

// isDeleted reports whether the state has deleted a chain with the id of an unlisted copy since that copy's chain
// was created. Other such copies are orphans, and stay (docs/internals/rules.md#s1).
func (s *Set) isDeleted(c *Copy) bool {
	_, created := placement.ParseDataID(c.ID)
	tomb, ok := s.view.Tombstone(c.Chain)
	return ok && tomb.Epoch >= created || slices.ContainsFunc(s.tasks.Discard, func(d placement.Discard) bool {
		return d.Chain == c.Chain && !d.Foreign && d.Epoch >= created
	})
}

// isOrphan reports whether the state lists a copy as data that waits for an operator. The deletion of a chain with its
// id keeps no version of that data, so an erasure could not be undone (docs/internals/rules.md#s38).
func (s *Set) isOrphan(c *Copy) (found bool) {
	s.view.UnlistedCopies(s.node, func(u fsm.UnlistedCopy) bool {
		found = u.Chain == c.Chain && u.Data == c.ID && u.Foreign && u.Unadopted()
		return !found
	})
	return found
}

// isDiscarded reports whether a discard names a copy as it was reported.
func (s *Set) isDiscarded(c *Copy, foreign bool) bool {
	_, created := placement.ParseDataID(c.ID)
	return slices.ContainsFunc(s.tasks.Discard, func(d placement.Discard) bool {
		return d.Chain == c.Chain && d.Foreign == foreign && d.Epoch == created
	})
}
