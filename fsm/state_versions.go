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

// versionsMax is how many versions of one chain are kept. Beyond it, the oldest one that would
// expire anyway is given up.
const versionsMax = limits.Versions

// VersionState says why a version that is not the current content of its chain is still on disk.
type VersionState string

// States of versions. The first four end after Config.DeleteGrace, or when room is needed.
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
	Expires   placement.Time     // Never = when an operator decides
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

// indexOn returns the index of the copy on node, or -1.
func (v *Version) indexOn(node placement.NodeID) int {
	return slices.IndexFunc(v.Copies, func(c VersionCopy) bool { return c.Node == node })
}

// isAwaited reports whether the version has no known copy, and is remembered only because a node may still
// report one.
func (v *Version) isAwaited() bool { return len(v.Copies) == 0 && v.State != VersionDeleted }

// chainPast records the versions of a chain other than its current content, and the progress of any
// recovery. It is immutable once it is stored in a pastTable.
type chainPast struct {
	chain       placement.ChainID
	versions    []Version // in the order in which they were kept
	refused     []refusedUpload
	gaps        []versionGap
	searchSince placement.Revision // when the search for a surviving version began; 0 = no search
	autoChosen  placement.Revision // the content version that a recovery chose, until a client replaces it
	fencedToken placement.Token    // uploads up to this token are refused: their owner read replaced content
}

func (p *chainPast) isEmpty() bool {
	return len(p.versions)+len(p.refused)+len(p.gaps) == 0 && p.searchSince == 0 && p.autoChosen == 0 && p.fencedToken == 0
}

// index returns the index of the version with that hash, or -1.
func (p *chainPast) index(sha string) int {
	return slices.IndexFunc(p.versions, func(v Version) bool { return v.SHA256 == sha })
}

// take removes a version and returns it.
func (p *chainPast) take(i int) Version {
	v := p.versions[i]
	p.versions = slices.Delete(p.versions, i, i+1)
	return v
}

// lastDeleted returns the index of the version that the last deletion left, or -1.
func (p *chainPast) lastDeleted() int {
	for i, v := range slices.Backward(p.versions) {
		if v.State == VersionDeleted {
			return i
		}
	}
	return -1
}

// firstExpiry returns when the first version expires, or Never.
func (p *chainPast) firstExpiry() placement.Time {
	first := placement.Never
	for i := range p.versions {
		if at := p.versions[i].Expires; at != placement.Never && (first == placement.Never || at < first) {
			first = at
		}
	}
	return first
}

// isUndecided reports whether the chain is searching for a surviving version, or has a version that never
// expires, and so waits for an operator.
func (p *chainPast) isUndecided() bool {
	return p.searchSince != 0 || slices.ContainsFunc(p.versions, func(v Version) bool {
		return v.Expires == placement.Never
	})
}

// pastTable holds the chainPast of each chain that has one. A snapshot stores only byChain and recoveries;
// the other fields are derived.
type pastTable struct {
	byChain   tree[placement.ChainID, *chainPast]
	byNode    tree[string, placement.ChainID]   // chains with a kept copy, by node
	expiries  tree[string, placement.ChainID]   // by their first expiry
	undecided tree[placement.ChainID, struct{}] // see chainPast.isUndecided
	bytes     tree[placement.NodeID, int64]     // of the copies that will expire
	memory    *int64                            // total of chainPast.memory
	recoveries
}

func newPastTable() pastTable {
	return pastTable{
		byChain: new(btree.Map[placement.ChainID, *chainPast]), byNode: new(btree.Map[string, placement.ChainID]),
		expiries: new(btree.Map[string, placement.ChainID]), undecided: new(btree.Map[placement.ChainID, struct{}]),
		bytes: new(btree.Map[placement.NodeID, int64]), memory: new(int64),
	}
}

func (t pastTable) copy() pastTable {
	return pastTable{
		copyTree(t.byChain), copyTree(t.byNode), copyTree(t.expiries), copyTree(t.undecided), copyTree(t.bytes),
		new(*t.memory), t.recoveries,
	}
}

// fork is like the method copy, but is safe while other goroutines read the table.
func (t pastTable) fork() pastTable {
	return pastTable{
		forkTree(t.byChain), forkTree(t.byNode), forkTree(t.expiries), forkTree(t.undecided), forkTree(t.bytes),
		new(*t.memory), t.recoveries,
	}
}

// of returns the chainPast of a chain, which the caller must not change.
func (t pastTable) of(id placement.ChainID) chainPast {
	if p, ok := t.byChain.Get(id); ok {
		return *p
	}
	return chainPast{chain: id}
}

// edit returns a copy of the chainPast of a chain that may be changed.
func (t pastTable) edit(id placement.ChainID) *chainPast {
	p := t.of(id)
	p.versions, p.refused, p.gaps = slices.Clone(p.versions), slices.Clone(p.refused), slices.Clone(p.gaps)
	for i := range p.versions {
		p.versions[i].Copies = slices.Clone(p.versions[i].Copies)
	}
	return &p
}

// set stores p, which must not be changed afterwards.
func (t pastTable) set(p *chainPast) {
	if old, ok := t.byChain.Delete(p.chain); ok {
		t.reindex(old, -1)
	}
	if !p.isEmpty() {
		t.byChain.Set(p.chain, p)
		t.reindex(p, +1)
	}
}

// reindex adds a chain's versions to the derived tables (sign +1), or removes them (-1).
func (t pastTable) reindex(p *chainPast, sign int64) {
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
	if t.undecided.Delete(p.chain); sign > 0 && p.isUndecided() {
		t.undecided.Set(p.chain, struct{}{})
	}
	for i := range p.versions {
		v := &p.versions[i]
		for _, c := range v.Copies {
			index(t.byNode, string(c.Node)+"\x00"+string(p.chain))
			if v.Expires == placement.Never {
				continue
			}
			if bytes, _ := t.bytes.Delete(c.Node); bytes+sign*v.SizeBytes > 0 {
				t.bytes.Set(c.Node, bytes+sign*v.SizeBytes)
			}
		}
	}
}

// chainsOn returns the chains of which node has a kept copy, in order.
func (t pastTable) chainsOn(node placement.NodeID) []placement.ChainID {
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
func (t pastTable) appendKept(list []placement.Kept, node placement.NodeID, id placement.ChainID) []placement.Kept {
	for _, v := range t.of(id).versions {
		if i := v.indexOn(node); i >= 0 {
			list = append(list, placement.Kept{Chain: id, Epoch: v.Copies[i].Epoch, SHA256: v.SHA256})
		}
	}
	return list
}

// putPast stores p, and notifies the nodes that keep its versions.
func (s *state) putPast(p *chainPast) {
	if len(p.versions) == 0 && s.chain(p.chain) == nil {
		p.gaps = nil // without a chain or a version, the gaps have no use
	}
	s.past.set(p)
	if s.updateRetained(p) {
		s.putChain(s.chain(p.chain).Clone())
	}
	s.noteChange(Change{Revision: s.nextRevision(), Kind: ChangeVersions, ID: string(p.chain)})
}

// versionsOf returns the kept versions of a chain, followed by the other contents that nodes are known to
// have: older, foreign and doubted ones. c may be nil.
func versionsOf(p *chainPast, c *placement.Chain, unlisted unlistedCopies, level int) []Version {
	list := slices.DeleteFunc(slices.Clone(p.versions), func(v Version) bool {
		// After a restore of another cluster's snapshot, the copies of a version count as foreign.
		isCopy := func(s UnlistedCopy) bool { return s.Foreign && s.SHA256 == v.SHA256 && s.Unadopted() }
		moved := level >= feature.Steady && c != nil && v.SHA256 != "" && len(v.Copies) == 0
		return v.isAwaited() || (moved && slices.ContainsFunc(unlisted.of(c.ID), isCopy))
	})
	kept := len(list)
	add := func(state VersionState, sha string, size int64, at VersionCopy) {
		i := slices.IndexFunc(list, func(v Version) bool { return v.SHA256 == sha })
		switch {
		case sha == "" || sha == c.SHA256() || i >= 0 && (i < kept || list[i].indexOn(at.Node) >= 0):
		case i < 0:
			list = append(list, Version{State: state, SHA256: sha, SizeBytes: size, Copies: []VersionCopy{at}})
		case list[i].State == state:
			list[i].Copies = append(list[i].Copies, at)
		}
	}
	if c == nil {
		return list
	}
	for _, s := range unlisted.of(c.ID) {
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

// Versions returns the contents of a chain that nodes have besides the current one, the
// probably newest first. The chain may be deleted.
func (v *View) Versions(id placement.ChainID) []Version {
	p := v.past.of(id)
	list := versionsOf(&p, v.Chain(id), v.unlisted, v.FeatureLevel)
	slices.SortStableFunc(list, func(a, b Version) int { return cmp.Compare(b.Order(), a.Order()) })
	return list
}

// Order returns the latest order of a copy of v.
func (v *Version) Order() (latest Order) {
	for _, c := range v.Copies {
		latest = max(latest, c.Order)
	}
	return latest
}

// DeletedChains calls visit for each chain from first on that does not exist, but whose deletion
// is recent enough to be undone, in order, until visit returns false.
func (v *View) DeletedChains(first placement.ChainID, visit func(placement.ChainID, Version) bool) {
	v.past.byChain.Ascend(first, func(id placement.ChainID, p *chainPast) bool {
		i := p.lastDeleted()
		return i < 0 || v.Chain(id) != nil || visit(id, p.versions[i])
	})
}

// Undecided calls visit for each chain that has versions which do not expire, in order, until
// visit returns false. searching says that the chain has lost its current content.
func (v *View) Undecided(visit func(id placement.ChainID, searching bool) bool) {
	v.past.undecided.Scan(func(id placement.ChainID, _ struct{}) bool { return visit(id, v.past.of(id).searchSince != 0) })
}

// Keeps reports whether node keeps a version of a chain.
func (v *View) Keeps(node placement.NodeID, chain placement.ChainID) bool {
	_, ok := v.past.byNode.Get(string(node) + "\x00" + string(chain))
	return ok
}

// KeptOn returns the chains of which node keeps a version, in order.
func (v *View) KeptOn(node placement.NodeID) []placement.ChainID { return v.past.chainsOn(node) }

// Expendable calls visit for each kept copy on node that may be deleted to make room, until visit returns
// false. It begins with the chain whose versions expire first.
func (v *View) Expendable(node placement.NodeID, visit func(placement.Kept) bool) {
	if v.ExpendableBytes(node) == 0 {
		return
	}
	v.past.expiries.Scan(func(_ string, id placement.ChainID) bool {
		for _, x := range v.past.of(id).versions {
			i, c := x.indexOn(node), v.Chain(id)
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
	bytes, _ := v.past.bytes.Get(node)
	return bytes
}
