package fsm

import (
	"slices"
	"strconv"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When an operator removes the node with the last copy of a chain's content, a version search begins
// (docs/internals/rules.md#s30). The built-in stores send their inventories, and the chain goes back to the
// newest version found in them.

// beginVersionSearch starts the search for a surviving version of a chain. It returns false if the chain has no
// content hash, or if no other node keeps versions.
func (t *tx) beginVersionSearch(c *placement.Chain, removed placement.NodeID) bool {
	possible := false
	t.nodes.Scan(func(id placement.NodeID, _ *placement.Node) bool {
		possible = id != removed && t.keepsVersions(id)
		return !possible
	})
	if !possible || c.SHA256() == "" {
		return false
	}
	if p := t.versions.cloneOf(c.ID); p.searchSince == 0 {
		p.searchSince = t.rev + 1
		t.putVersionHistory(p)
		t.versions.Survey = p.searchSince
	}
	return true
}

// finishVersionSearches ends each search for a surviving version that has received all the inventories it
// needs.
func (t *tx) finishVersionSearches() {
	if t.versions.awaitingDecision.Len() == 0 || !mayEndSearch(t.op.Body) {
		return
	}
	v := t.liveView()
	if len(nodesBlockingAllSearches(&v, t.versions.Survey)) > 0 {
		return
	}
	for _, id := range mapOf(t.versions.awaitingDecision).Keys() {
		if c := t.chain(id); c != nil && t.versions.of(id).searchSince != 0 {
			t.tryFinishVersionSearch(t.versions.cloneOf(id), c)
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

// nodesBlockingAllSearches returns the nodes whose inventories every version search needs. These are the
// nodes that the restore guard waits for, and the built-in stores that may be running but have sent no
// inventory since the given revision.
func nodesBlockingAllSearches(v *placement.View, since placement.Revision) []placement.NodeID {
	var nodes []placement.NodeID
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if contains(v.RestoreGuard, id) || n.EmptyReady() && mayBeRunning(n.State) && n.Surveyed < since {
			nodes = append(nodes, id)
		}
		return true
	})
	return nodes
}

// nodesBlockingSearch returns the nodes that had some version of the chain, and have sent no inventory
// since its version search began. The search waits for them even if they are unreachable.
func nodesBlockingSearch(
	v *placement.View, p *versionHistory, c *placement.Chain, unlisted unlistedCopies,
) []placement.NodeID {
	var nodes []placement.NodeID
	for _, h := range c.Holders {
		if h.Phase != placement.Pulling || h.SHA256 != "" {
			nodes = append(nodes, h.Node)
		}
	}
	for _, x := range unlisted.ofChain(c.ID) {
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

// Search reports whether a chain has lost its content, and is searching for an older version. It also
// returns the nodes whose inventories the search still needs. If there are none, an operator must choose
// among [View.Versions].
func (v *View) Search(id placement.ChainID) (awaited []placement.NodeID, searching bool) {
	p, c := v.versions.of(id), v.Chain(id)
	if p.searchSince == 0 || c == nil {
		return nil, false
	}
	awaited = append(nodesBlockingAllSearches(&v.View, v.versions.Survey),
		nodesBlockingSearch(&v.View, &p, c, v.unlisted)...)
	slices.Sort(awaited)
	return slices.Compact(awaited), true
}

func (t *tx) tryFinishVersionSearch(p *versionHistory, c *placement.Chain) {
	v := t.liveView()
	inState := func(states ...VersionState) []Version {
		other := func(x Version) bool { return x.Data != "" || x.awaitsCopyReport() || !slices.Contains(states, x.State) }
		return slices.DeleteFunc(slices.Clone(p.versions), other)
	}
	found, current := inState(VersionFound, VersionReplaced), p.indexOfHash(c.SHA256())
	isLive := v.LiveCount(c) > 0
	isKept := current >= 0 && len(p.versions[current].Copies) > 0
	isWaiting := len(nodesBlockingSearch(&v, p, c, t.unlisted)) > 0
	// A foreign copy is never a kept version, and is not live until a node that is alive has adopted it.
	isOnDisk := t.level >= feature.Resurfaced && t.hasCopyExceptOn(c, "")
	switch best := newestVersion(found); {
	case isLive, isKept, isOnDisk && !isWaiting:
		// The current content has survived after all.
		t.endVersionSearch(p,
			VersionCopy{Order: orderOfVersion(c.Content.Version), Epoch: placement.Epoch(c.Content.Version)})
		if !isLive && isKept {
			next := c.Clone()
			t.switchToVersion(p, next, p.versions[current])
			t.putChain(next)
		} else if current >= 0 && p.versions[current].State != VersionDeleted {
			p.removeAt(current)
		}
	case isWaiting:
		return
	case best >= 0:
		t.endVersionSearch(p, found[best].newestCopy())
		t.recoverToVersion(p, c, found[best], "go-back",
			"the last copy of its content was removed, so it went back to the newest version that is left")
	case len(inState(VersionFound, VersionReplaced, VersionUncommitted)) > 0:
		return // an operator must choose
	default:
		t.endVersionSearch(p, VersionCopy{})
		t.restartChainEmpty(p, c)
	}
	t.putVersionHistory(p)
}

// endVersionSearch ends a chain's search for a surviving version. The caller passes a copy of the chosen
// version, or the zero value if none was chosen.
func (t *tx) endVersionSearch(p *versionHistory, from VersionCopy) {
	t.startExpiries(p)
	p.addLostRange(rangeAfterCopy(from, p.searchSince))
	p.searchSince = 0
}

// startExpiries gives all of a chain's versions an expiry, once it is decided which content the chain
// continues with.
func (t *tx) startExpiries(p *versionHistory) {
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

// recoverToVersion makes a version the chain's content during an automatic recovery, and records the change
// in the audit log.
func (t *tx) recoverToVersion(p *versionHistory, old *placement.Chain, v Version, act, why string) {
	c := old.Clone()
	t.switchToVersion(p, c, v)
	p.autoChosenVersion = c.Content.Version
	t.putChain(c)
	t.recordRecovery(act, why, old, c)
}

// restartChainEmpty restarts a chain as empty, because no disk has any version of it.
func (t *tx) restartChainEmpty(p *versionHistory, old *placement.Chain) {
	c := old.Clone()
	t.forgetContent(c)
	t.fenceOwner(p)
	p.autoChosenVersion = t.rev
	t.putChain(c)
	t.recordRecovery("begin-empty", "the last copy of its content was removed, and no other node has a version", old, c)
}

// recordRecovery adds an automatic change of a chain's content to the audit log.
func (t *tx) recordRecovery(act, why string, old, c *placement.Chain) {
	var d fieldDiff
	d.addContents(old, c)
	t.emitAuditRecord(Act{
		Revision: t.nextRevision(), Actor: "recovery", Reason: why, Act: act, Target: string(c.ID),
		Before: d.before.String(), After: d.after.String(), At: t.now, Wall: t.batch.Wall,
	})
}

// addContents adds a chain's content hash and size, before and after a change. A prefix of the hash is
// enough to name a version.
func (d *fieldDiff) addContents(before, after *placement.Chain) {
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
