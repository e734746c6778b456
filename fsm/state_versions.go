package fsm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/erasure"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

// VersionsLevel is the feature level from which the state keeps versions of a chain besides
// its current content (docs/internals/rules.md#s29).
const VersionsLevel = feature.Versions

// versionsMax limits the kept versions of one chain. Above the limit, the oldest version that has an expiry
// is discarded early.
const versionsMax = limits.Versions

// VersionState says why a version that is not the current content of its chain is still on disk.
type VersionState string

// States of versions. The first four end after Config.DeleteGrace, or when room is needed, except for a content that
// was replaced by an upload that may have failed (docs/internals/rules.md#s30).
const (
	VersionDeleted     VersionState = "deleted"     // the chain was deleted
	VersionReplaced    VersionState = "replaced"    // an operator or a recovery chose another version
	VersionUncommitted VersionState = "uncommitted" // an upload that was refused or never committed
	VersionLeftBehind  VersionState = "left-behind" // a new primary may lack writes of this database copy
	VersionFound       VersionState = "found"       // a recovery found it, and it may be the newest
	VersionOlder       VersionState = "older"       // not kept: its node deletes it when the chain has enough copies
	VersionForeign     VersionState = "foreign"     // this cluster did not make it
)

// Version is a content of a chain, other than the current one, that nodes have on disk.
type Version struct {
	State     VersionState
	SHA256    string // "" for a deleted chain of which only the spec is kept
	SizeBytes int64
	Copies    []VersionCopy      // at most one per node; empty if all were lost, or deleted for room
	Spec      *placement.Spec    // set for a deleted chain, and for a database
	Kept      placement.Revision // the revision since which the version is kept
	Expires   placement.Time     // Never = kept until an operator purges it, or chooses a version
	Wall      time.Time          // the wall-clock time of Kept, for display
	Actor     string             // who deleted or replaced it
	Reason    string

	// Data is the [placement.Replication].ID if the version belongs to a database. SHA256 is then only a name
	// for the version, and the size is unknown. Added in feature level 12.
	Data        string
	Replication *placement.Replication // set for a deleted database
}

// VersionCopy is a copy of a [Version].
type VersionCopy struct {
	Node  placement.NodeID
	Epoch placement.Epoch
	Order Order
}

// copyIndexOn returns the index of the copy on node, or -1.
func (v *Version) copyIndexOn(node placement.NodeID) int {
	return slices.IndexFunc(v.Copies, func(c VersionCopy) bool { return c.Node == node })
}

// awaitsCopyReport reports whether the version has no known copy, and is remembered only because a node may still
// report one.
func (v *Version) awaitsCopyReport() bool { return len(v.Copies) == 0 && v.State != VersionDeleted }

// versionHistory records the versions of a chain other than its current content, and the progress of any
// recovery. It is immutable once it is stored in a versionTable.
type versionHistory struct {
	chain             placement.ChainID
	versions          []Version // in the order in which they were kept
	refusedUploads    []refusedUpload
	lostRanges        []lostRange
	searchSince       placement.Revision // when the search for a surviving version began; 0 = no search
	autoChosenVersion placement.Revision // the content version that a recovery chose, until a client replaces it
	fencedToken       placement.Token    // uploads with a fencing token up to this one are refused; see fenceOwner
}

func (p *versionHistory) isEmpty() bool {
	return len(p.versions)+len(p.refusedUploads)+len(p.lostRanges) == 0 && p.searchSince == 0 &&
		p.autoChosenVersion == 0 && p.fencedToken == 0
}

// indexOfHash returns the index of the version with that hash, or -1.
func (p *versionHistory) indexOfHash(sha string) int {
	return slices.IndexFunc(p.versions, func(v Version) bool { return v.SHA256 == sha })
}

// removeAt removes a version and returns it.
func (p *versionHistory) removeAt(i int) Version {
	v := p.versions[i]
	p.versions = slices.Delete(p.versions, i, i+1)
	return v
}

// lastDeletedIndex returns the index of the version that the last deletion left, or -1.
func (p *versionHistory) lastDeletedIndex() int {
	for i, v := range slices.Backward(p.versions) {
		if v.State == VersionDeleted {
			return i
		}
	}
	return -1
}

// firstExpiry returns when the first version expires, or Never.
func (p *versionHistory) firstExpiry() placement.Time {
	first := placement.Never
	for i := range p.versions {
		if at := p.versions[i].Expires; at != placement.Never && (first == placement.Never || at < first) {
			first = at
		}
	}
	return first
}

// awaitsDecision reports whether the chain is searching for a surviving version, or has a version that never
// expires, and so waits for an operator. A replaced version needs no decision: the chain serves a later one.
func (p *versionHistory) awaitsDecision() bool {
	return p.searchSince != 0 || slices.ContainsFunc(p.versions, func(v Version) bool {
		return v.Expires == placement.Never && v.State != VersionReplaced
	})
}

// versionTable holds the version history of each chain that has one. A snapshot stores only byChain and
// recoveries; the other fields are derived.
type versionTable struct {
	byChain          tree[placement.ChainID, *versionHistory]
	byNode           tree[string, placement.ChainID]   // chains with a kept copy, by node
	expiries         tree[string, placement.ChainID]   // chains, by the time their first version expires
	awaitingDecision tree[placement.ChainID, struct{}] // see versionHistory.awaitsDecision
	expiringBytes    tree[placement.NodeID, int64]     // per node, the size of the kept copies that expire
	memory           *int64                            // total of versionHistory.memory
	recoveries
}

func newVersionTable() versionTable {
	return versionTable{
		byChain: new(btree.Map[placement.ChainID, *versionHistory]), byNode: new(btree.Map[string, placement.ChainID]),
		expiries: new(btree.Map[string, placement.ChainID]), awaitingDecision: new(btree.Map[placement.ChainID, struct{}]),
		expiringBytes: new(btree.Map[placement.NodeID, int64]), memory: new(int64),
	}
}

func (t versionTable) copy() versionTable {
	return versionTable{
		copyTree(t.byChain), copyTree(t.byNode), copyTree(t.expiries), copyTree(t.awaitingDecision),
		copyTree(t.expiringBytes),
		new(*t.memory), t.recoveries,
	}
}

// fork is like the method copy, but is safe while other goroutines read the table.
func (t versionTable) fork() versionTable {
	return versionTable{
		forkTree(t.byChain), forkTree(t.byNode), forkTree(t.expiries), forkTree(t.awaitingDecision),
		forkTree(t.expiringBytes),
		new(*t.memory), t.recoveries,
	}
}

// of returns the version history of a chain, which the caller must not change.
func (t versionTable) of(id placement.ChainID) versionHistory {
	if p, ok := t.byChain.Get(id); ok {
		return *p
	}
	return versionHistory{chain: id}
}

// cloneOf returns a writable clone of a chain's version history.
func (t versionTable) cloneOf(id placement.ChainID) *versionHistory {
	p := t.of(id)
	p.versions, p.refusedUploads, p.lostRanges = slices.Clone(p.versions), slices.Clone(p.refusedUploads),
		slices.Clone(p.lostRanges)
	for i := range p.versions {
		p.versions[i].Copies = slices.Clone(p.versions[i].Copies)
	}
	return &p
}

// set stores p, which must not be changed afterwards.
func (t versionTable) set(p *versionHistory) {
	if old, ok := t.byChain.Delete(p.chain); ok {
		t.reindex(old, -1)
	}
	if !p.isEmpty() {
		t.byChain.Set(p.chain, p)
		t.reindex(p, +1)
	}
}

// reindex adds a chain's versions to the derived tables (sign +1), or removes them (-1).
func (t versionTable) reindex(p *versionHistory, sign int64) {
	index := func(m tree[string, placement.ChainID], key string) {
		if sign > 0 {
			m.Set(key, p.chain)
		} else {
			m.Delete(key)
		}
	}
	*t.memory += sign * p.memory()
	if at := p.firstExpiry(); at != placement.Never {
		index(t.expiries, expiryKey(at, string(p.chain)))
	}
	if t.awaitingDecision.Delete(p.chain); sign > 0 && p.awaitsDecision() {
		t.awaitingDecision.Set(p.chain, struct{}{})
	}
	for i := range p.versions {
		v := &p.versions[i]
		for _, c := range v.Copies {
			index(t.byNode, string(c.Node)+"\x00"+string(p.chain))
			if v.Expires == placement.Never {
				continue
			}
			if bytes, _ := t.expiringBytes.Delete(c.Node); bytes+sign*v.SizeBytes > 0 {
				t.expiringBytes.Set(c.Node, bytes+sign*v.SizeBytes)
			}
		}
	}
}

// chainsOn returns the chains of which node has a kept copy, in order.
func (t versionTable) chainsOn(node placement.NodeID) []placement.ChainID {
	var list []placement.ChainID
	prefix := string(node) + "\x00"
	mapOf(t.byNode).Ascend(prefix, func(key string, id placement.ChainID) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		list = append(list, id)
		return true
	})
	return list
}

// appendKept appends the copies of a chain that node must keep.
func (t versionTable) appendKept(list []placement.Kept, node placement.NodeID, id placement.ChainID) []placement.Kept {
	for _, v := range t.of(id).versions {
		if i := v.copyIndexOn(node); i >= 0 {
			list = append(list, placement.Kept{Chain: id, Epoch: v.Copies[i].Epoch, SHA256: v.SHA256})
		}
	}
	return list
}

// putVersionHistory stores p, and notifies the nodes that keep its versions.
func (s *state) putVersionHistory(p *versionHistory) {
	if len(p.versions) == 0 && s.chain(p.chain) == nil {
		p.lostRanges = nil // without a chain or a version, nothing is left to recover
	}
	s.versions.set(p)
	if s.updateRetainedNodes(p) {
		s.putChain(s.chain(p.chain).Clone())
	}
	s.noteChange(Change{Revision: s.nextRevision(), Kind: ChangeVersions, ID: string(p.chain)})
}

// versionsOf returns the kept versions of a chain, followed by the other contents that nodes are known to
// have: older, foreign and doubted ones. c may be nil.
func versionsOf(p *versionHistory, c *placement.Chain, unlisted unlistedCopies, level int) []Version {
	list := slices.DeleteFunc(slices.Clone(p.versions), func(v Version) bool {
		// After another cluster's snapshot is restored, a kept version's copies are reported as foreign. Omit
		// such a version here, so that it is listed below with its foreign copies.
		isCopy := func(s UnlistedCopy) bool { return s.Foreign && s.SHA256 == v.SHA256 && s.Unadopted() }
		moved := level >= feature.Steady && c != nil && v.SHA256 != "" && len(v.Copies) == 0
		return v.awaitsCopyReport() || (moved && slices.ContainsFunc(unlisted.ofChain(c.ID), isCopy))
	})
	kept := len(list)
	add := func(state VersionState, sha string, size int64, at VersionCopy) {
		i := slices.IndexFunc(list, func(v Version) bool { return v.SHA256 == sha })
		switch {
		case sha == "" || sha == c.SHA256() || i >= 0 && (i < kept || list[i].copyIndexOn(at.Node) >= 0):
		case i < 0:
			list = append(list, Version{State: state, SHA256: sha, SizeBytes: size, Copies: []VersionCopy{at}})
		case list[i].State == state:
			list[i].Copies = append(list[i].Copies, at)
		}
	}
	if c == nil {
		return list
	}
	for _, s := range unlisted.ofChain(c.ID) {
		switch at := s.versionCopy(); {
		case s.Verdict == CopyDiscard:
		case s.Foreign && s.Data != "":
			name := versionName(s.Data, 0)
			add(VersionForeign, name, 0, at)
			list[slices.IndexFunc(list, func(v Version) bool { return v.SHA256 == name })].Data = s.Data
		case s.Foreign:
			add(VersionForeign, s.SHA256, s.SizeBytes, at)
		case s.Doubted:
			add(VersionFound, s.SHA256, s.SizeBytes, at)
		default:
			add(VersionOlder, s.SHA256, s.SizeBytes, at)
		}
	}
	for _, h := range c.Holders {
		if h.Phase != placement.Dropping {
			add(VersionOlder, h.SHA256, h.SizeBytes, VersionCopy{Node: h.Node})
		}
	}
	return list
}

// Versions returns the contents of a chain that nodes have besides the current one. They are sorted newest
// first, as far as their order is known. It also works for a deleted chain.
func (v *View) Versions(id placement.ChainID) []Version {
	p := v.versions.of(id)
	list := versionsOf(&p, v.Chain(id), v.unlisted, v.FeatureLevel)
	slices.SortStableFunc(list, func(a, b Version) int { return cmp.Compare(b.Order(), a.Order()) })
	return list
}

// Order returns the highest [Order] among the version's copies.
func (v *Version) Order() (latest Order) {
	for _, c := range v.Copies {
		latest = max(latest, c.Order)
	}
	return latest
}

// DeletedChains calls visit for each deleted chain that can still be undeleted, until visit returns false.
// It goes in id order, starting at the given id.
func (v *View) DeletedChains(first placement.ChainID, visit func(placement.ChainID, Version) bool) {
	v.versions.byChain.Ascend(first, func(id placement.ChainID, p *versionHistory) bool {
		i := p.lastDeletedIndex()
		return i < 0 || v.Chain(id) != nil || visit(id, p.versions[i])
	})
}

// Undecided calls visit for each chain that has a version without an expiry, other than a replaced one, or is
// searching for a surviving version. It goes in id order until visit returns false.
func (v *View) Undecided(visit func(id placement.ChainID, searching bool) bool) {
	v.versions.awaitingDecision.Scan(func(id placement.ChainID, _ struct{}) bool {
		return visit(id, v.versions.of(id).searchSince != 0)
	})
}

// Keeps reports whether node keeps a version of a chain.
func (v *View) Keeps(node placement.NodeID, chain placement.ChainID) bool {
	_, ok := v.versions.byNode.Get(string(node) + "\x00" + string(chain))
	return ok
}

// KeptOn returns the chains of which node keeps a version, in order.
func (v *View) KeptOn(node placement.NodeID) []placement.ChainID { return v.versions.chainsOn(node) }

// Expendable calls visit for each of a node's kept copies that may be deleted to make room, until visit
// returns false. It begins with the chain whose versions expire first.
func (v *View) Expendable(node placement.NodeID, visit func(placement.Kept) bool) {
	if v.ExpendableBytes(node) == 0 {
		return
	}
	v.versions.expiries.Scan(func(_ string, id placement.ChainID) bool {
		for _, x := range v.versions.of(id).versions {
			i, c := x.copyIndexOn(node), v.Chain(id)
			current := c != nil && c.SHA256() == x.SHA256 // the same bytes may have been written again
			if i < 0 || !erasure.Allowed(erasure.Facts{Kept: current, Released: x.Expires != placement.Never}) {
				continue
			}
			if !visit(placement.Kept{Chain: id, Epoch: x.Copies[i].Epoch, SHA256: x.SHA256}) {
				return false
			}
		}
		return true
	})
}

// ExpendableBytes returns the size of the copies that [View.Expendable] visits.
func (v *View) ExpendableBytes(node placement.NodeID) int64 {
	bytes, _ := v.versions.expiringBytes.Get(node)
	return bytes
}
