package fsm

import (
	"slices"
	"strconv"

	"github.com/holdfast-cluster/holdfast/placement"
)

// When an operator gives up the last copy of a chain's current content, all nodes list their
// copies, and the chain goes back to the newest version among them (docs/internals/rules.md#s30).

// beginSearch starts the search for a surviving version of a chain. It returns false if the chain has no
// content hash, or if no other node keeps versions.
func (t *tx) beginSearch(c *placement.Chain, removed placement.NodeID) bool {
	possible := false
	t.nodes.Scan(func(id placement.NodeID, _ *placement.Node) bool {
		possible = id != removed && t.keepsVersions(id)
		return !possible
	})
	if !possible || c.SHA256() == "" {
		return false
	}
	if p := t.past.edit(c.ID); p.searchSince == 0 {
		p.searchSince = t.rev + 1
		t.putPast(p)
		t.past.Survey = p.searchSince
	}
	return true
}

// finishSearches ends the searches that have nothing left to wait for.
func (t *tx) finishSearches() {
	if t.past.undecided.Len() == 0 || !mayEndSearch(t.op.Body) {
		return
	}
	v := t.liveView()
	if len(awaitedByAll(&v, t.past.Survey)) > 0 {
		return
	}
	for _, id := range mapOf(t.past.undecided).Keys() {
		if c := t.chain(id); c != nil && t.past.of(id).searchSince != 0 {
			t.finishSearch(t.past.edit(id), c)
		}
	}
}

func mayEndSearch(op Body) bool {
	switch b := op.(type) {
	case *Report:
		return b.Inventory
	case *RemoveNode, *ReleaseGuard, *Observe, *Leave:
		return true
	}
	return false
}

// awaitedByAll returns the nodes that every search waits for: those of the restore guard, and those
// that may be running and have not listed their copies yet.
func awaitedByAll(v *placement.View, since placement.Revision) []placement.NodeID {
	var nodes []placement.NodeID
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if contains(v.RestoreGuard, id) || n.EmptyReady() && mayBeRunning(n.State) && n.Surveyed < since {
			nodes = append(nodes, id)
		}
		return true
	})
	return nodes
}

// awaitedFor returns the unreachable nodes that a search waits for, because they had some version of c.
func awaitedFor(v *placement.View, p *chainPast, c *placement.Chain, unlisted unlistedCopies) []placement.NodeID {
	var nodes []placement.NodeID
	for _, h := range c.Holders {
		if h.Phase != placement.Pulling || h.SHA256 != "" {
			nodes = append(nodes, h.Node)
		}
	}
	for _, x := range unlisted.of(c.ID) {
		if x.SHA256 != "" && !x.Foreign {
			nodes = append(nodes, x.Node)
		}
	}
	for _, x := range p.versions {
		for _, at := range x.Copies {
			if x.State == VersionFound || x.State == VersionReplaced {
				nodes = append(nodes, at.Node)
			}
		}
	}
	return slices.DeleteFunc(nodes, func(id placement.NodeID) bool {
		return !v.Node(id).EmptyReady() || v.Node(id).Surveyed >= p.searchSince
	})
}

// Search reports whether a chain has lost its current content and has taken no other version yet.
// It then waits for the inventories of the returned nodes or, if there are none, for an operator to
// choose among [View.Versions].
func (v *View) Search(id placement.ChainID) (awaited []placement.NodeID, searching bool) {
	p, c := v.past.of(id), v.Chain(id)
	if p.searchSince == 0 || c == nil {
		return nil, false
	}
	awaited = append(awaitedByAll(&v.View, v.past.Survey), awaitedFor(&v.View, &p, c, v.unlisted)...)
	slices.Sort(awaited)
	return slices.Compact(awaited), true
}

func (t *tx) finishSearch(p *chainPast, c *placement.Chain) {
	v := t.liveView()
	inState := func(states ...VersionState) []Version {
		other := func(x Version) bool { return x.Data != "" || x.isAwaited() || !slices.Contains(states, x.State) }
		return slices.DeleteFunc(slices.Clone(p.versions), other)
	}
	found, current := inState(VersionFound, VersionReplaced), p.index(c.SHA256())
	switch best := newestVersion(found); {
	case v.LiveCount(c) > 0 || current >= 0 && len(p.versions[current].Copies) > 0: // it was not the last copy after all
		t.endSearch(p, VersionCopy{Order: orderOfVersion(c.Content.Version), Epoch: placement.Epoch(c.Content.Version)})
		if v.LiveCount(c) == 0 {
			next := c.Clone()
			t.switchTo(p, next, p.versions[current])
			t.putChain(next)
		} else if current >= 0 && p.versions[current].State != VersionDeleted {
			p.take(current)
		}
	case len(awaitedFor(&v, p, c, t.unlisted)) > 0:
		return
	case best >= 0:
		t.endSearch(p, found[best].latest())
		t.recoverTo(p, c, found[best], "go-back", "the last copy of its content was removed, so it went back to the newest version that is left")
	case len(inState(VersionFound, VersionReplaced, VersionUncommitted)) > 0:
		return // an operator must choose
	default:
		t.endSearch(p, VersionCopy{})
		t.beginEmpty(p, c)
	}
	t.putPast(p)
}

// endSearch ends a chain's search. from is a copy of the version that the chain continues with, or zero if
// there is none.
func (t *tx) endSearch(p *chainPast, from VersionCopy) {
	t.startExpiries(p)
	p.addGap(gapAfter(from, p.searchSince))
	p.searchSince = 0
}

// startExpiries gives all of a chain's versions an expiry, once it is decided which content the chain
// continues with.
func (t *tx) startExpiries(p *chainPast) {
	for i := range p.versions {
		t.startExpiry(&p.versions[i])
	}
}

func (t *tx) startExpiry(v *Version) {
	if v.State == VersionFound {
		v.State = VersionReplaced
	}
	if v.Expires == placement.Never {
		v.Expires = t.now.Add(t.config.DeleteGrace)
	}
}

// recoverTo makes v the content of a chain without an operator's order, and says so in the audit.
func (t *tx) recoverTo(p *chainPast, old *placement.Chain, v Version, act, why string) {
	c := old.Clone()
	t.switchTo(p, c, v)
	p.autoChosen = c.Content.Version
	t.putChain(c)
	t.recordRecovery(act, why, old, c)
}

// beginEmpty restarts a chain as empty, because no disk has any version of it.
func (t *tx) beginEmpty(p *chainPast, old *placement.Chain) {
	c := old.Clone()
	t.forgetContent(c)
	t.fenceOwner(p)
	p.autoChosen = t.rev
	t.putChain(c)
	t.recordRecovery("begin-empty", "the last copy of its content was removed, and no other node has a version", old, c)
}

// recordRecovery adds an act of the cluster itself to the audit.
func (t *tx) recordRecovery(act, why string, old, c *placement.Chain) {
	var d difference
	d.addContents(old, c)
	t.noteAct(Act{
		Revision: t.nextRevision(), Actor: "recovery", Reason: why, Act: act, Target: string(c.ID),
		Before: d.before.String(), After: d.after.String(), At: t.now, Wall: t.batch.Wall,
	})
}

// addContents adds a chain's content hash and size, before and after a change. A prefix of the hash is
// enough to name a version.
func (d *difference) addContents(before, after *placement.Chain) {
	add := func(f *jsonObject, c *placement.Chain) {
		if c.Content == nil {
			f.add("content", "null")
			return
		}
		f.add("content", jsonText(c.Content.SHA256[:min(12, len(c.Content.SHA256))]))
		f.add("bytes", strconv.FormatInt(c.Content.Size, 10))
	}
	add(&d.before, before)
	add(&d.after, after)
}
