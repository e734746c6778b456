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
	VersionLeftBehind  VersionState = "left-behind" // a lossy grant chose another copy
	VersionFound       VersionState = "found"       // a recovery found it, and it may be the newest
	VersionOlder       VersionState = "older"       // not kept: its node deletes it when the chain has enough copies
	VersionForeign     VersionState = "foreign"     // this cluster did not make it
)

// Version is a content of a chain, other than the current one, that nodes have on disk.
type Version struct {
	State     VersionState
	SHA256    string // "" for a deleted chain of which only the spec is kept
	SizeBytes int64
	Copies    []VersionCopy      // at most one per node; none if all gave way or were lost
	Spec      *placement.Spec    // of a deleted chain, or one with Data
	Kept      placement.Revision // since when
	Expires   placement.Time     // Never = when an operator decides
	Wall      time.Time          // of Kept, for display
	Actor     string             // who deleted or replaced it
	Reason    string

	// Data is the [placement.Replication].ID of the copies of a chain with acks. SHA256 then only names the
	// version, and the size is not known. Level 12.
	Data        string
	Replication *placement.Replication // of a deleted chain with Data
}

// VersionCopy is a copy of a [Version].
type VersionCopy struct {
	Node  placement.NodeID
	Epoch placement.Epoch
	Order Order
}

// on returns the index of the copy on node, or -1.
func (v *Version) on(node placement.NodeID) int {
	return slices.IndexFunc(v.Copies, func(c VersionCopy) bool { return c.Node == node })
}

// isAwaited reports whether the state remembers v only because a node may yet list it.
func (v *Version) isAwaited() bool { return len(v.Copies) == 0 && v.State != VersionDeleted }

// past is what the state knows of a chain's other versions. A stored one is immutable.
type past struct {
	chain    placement.ChainID
	versions []Version // in the order in which they were kept
	refused  []refusedUpload
	gaps     []gap
	search   placement.Revision // when the last copy of the current content was given up; 0 = no search
	chosen   placement.Revision // the content version that a recovery chose, until a client replaces it
	fenced   placement.Token    // owners up to this token have read a content that was replaced without them
}

func (p *past) empty() bool {
	return len(p.versions)+len(p.refused)+len(p.gaps) == 0 && p.search == 0 && p.chosen == 0 && p.fenced == 0
}

// index returns the index of the version with that hash, or -1.
func (p *past) index(sha string) int {
	return slices.IndexFunc(p.versions, func(v Version) bool { return v.SHA256 == sha })
}

// take removes a version and returns it.
func (p *past) take(i int) Version {
	v := p.versions[i]
	p.versions = slices.Delete(p.versions, i, i+1)
	return v
}

// lastDeleted returns the index of the version that the last deletion left, or -1.
func (p *past) lastDeleted() int {
	for i, v := range slices.Backward(p.versions) {
		if v.State == VersionDeleted {
			return i
		}
	}
	return -1
}

// expires returns when the first version expires, or Never.
func (p *past) expires() placement.Time {
	first := placement.Never
	for i := range p.versions {
		if at := p.versions[i].Expires; at != placement.Never && (first == placement.Never || at < first) {
			first = at
		}
	}
	return first
}

// undecided reports whether only an operator or a running search can give up a version.
func (p *past) undecided() bool {
	return p.search != 0 || slices.ContainsFunc(p.versions, func(v Version) bool { return v.Expires == placement.Never })
}

// pastTable has the past of each chain that has one. A snapshot has only byChain and the
// fields of recoveries.
type pastTable struct {
	byChain   tree[placement.ChainID, *past]
	byNode    tree[string, placement.ChainID]   // chains with a kept copy, by node
	expiries  tree[string, placement.ChainID]   // by their first expiry
	undecided tree[placement.ChainID, struct{}] // see past.undecided
	bytes     tree[placement.NodeID, int64]     // of the copies that will expire
	memory    *int64                            // total of past.memory
	recoveries
}

func newPastTable() pastTable {
	return pastTable{
		byChain: new(btree.Map[placement.ChainID, *past]), byNode: new(btree.Map[string, placement.ChainID]),
		expiries: new(btree.Map[string, placement.ChainID]), undecided: new(btree.Map[placement.ChainID, struct{}]),
		bytes: new(btree.Map[placement.NodeID, int64]), memory: new(int64),
	}
}

func (t pastTable) copy() pastTable {
	return pastTable{
		share(t.byChain), share(t.byNode), share(t.expiries), share(t.undecided), share(t.bytes),
		new(*t.memory), t.recoveries,
	}
}

// fork is copy for a table that other goroutines may read.
func (t pastTable) fork() pastTable {
	return pastTable{fork(t.byChain), fork(t.byNode), fork(t.expiries), fork(t.undecided), fork(t.bytes), new(*t.memory), t.recoveries}
}

// of returns the past of a chain, which the caller must not change.
func (t pastTable) of(id placement.ChainID) past {
	if p, ok := t.byChain.Get(id); ok {
		return *p
	}
	return past{chain: id}
}

// edit returns a copy of the past of a chain that may be changed.
func (t pastTable) edit(id placement.ChainID) *past {
	p := t.of(id)
	p.versions, p.refused, p.gaps = slices.Clone(p.versions), slices.Clone(p.refused), slices.Clone(p.gaps)
	for i := range p.versions {
		p.versions[i].Copies = slices.Clone(p.versions[i].Copies)
	}
	return &p
}

// set stores p, which must not be changed afterwards.
func (t pastTable) set(p *past) {
	if old, ok := t.byChain.Delete(p.chain); ok {
		t.account(old, -1)
	}
	if !p.empty() {
		t.byChain.Set(p.chain, p)
		t.account(p, +1)
	}
}

// account adds p to the derived tables, or removes it.
func (t pastTable) account(p *past, sign int64) {
	index := func(m tree[string, placement.ChainID], key string) {
		if sign > 0 {
			m.Set(key, p.chain)
		} else {
			m.Delete(key)
		}
	}
	*t.memory += sign * p.memory()
	if at := p.expires(); at != placement.Never {
		index(t.expiries, expiryKey(at, string(p.chain)))
	}
	if t.undecided.Delete(p.chain); sign > 0 && p.undecided() {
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

// keptOn appends the copies of a chain that node must keep.
func (t pastTable) keptOn(list []placement.Kept, node placement.NodeID, id placement.ChainID) []placement.Kept {
	for _, v := range t.of(id).versions {
		if i := v.on(node); i >= 0 {
			list = append(list, placement.Kept{Chain: id, Epoch: v.Copies[i].Epoch, SHA256: v.SHA256})
		}
	}
	return list
}

// putPast stores p, and notifies the nodes that keep its versions.
func (s *state) putPast(p *past) {
	if len(p.versions) == 0 && s.chain(p.chain) == nil {
		p.gaps = nil // nothing is left that they could continue
	}
	s.past.set(p)
	if s.updateRetained(p) {
		s.putChain(s.chain(p.chain).Clone())
	}
	s.changed(Change{Revision: s.nextRevision(), Kind: ChangeVersions, ID: string(p.chain)})
}

// versionsOf returns the versions in p, and those that the state knows nodes to have without
// keeping them.
func versionsOf(p *past, c *placement.Chain, unlisted unlistedCopies, level int) []Version {
	list := slices.DeleteFunc(slices.Clone(p.versions), func(v Version) bool {
		// A restore that changes the origin makes the copies of a version foreign.
		isCopy := func(s UnlistedCopy) bool { return s.Foreign && s.SHA256 == v.SHA256 && s.Unadopted() }
		moved := level >= feature.Steady && c != nil && v.SHA256 != "" && len(v.Copies) == 0
		return v.isAwaited() || (moved && slices.ContainsFunc(unlisted.of(c.ID), isCopy))
	})
	kept := len(list)
	add := func(state VersionState, sha string, size int64, at VersionCopy) {
		i := slices.IndexFunc(list, func(v Version) bool { return v.SHA256 == sha })
		switch {
		case sha == "" || sha == c.SHA256() || i >= 0 && (i < kept || list[i].on(at.Node) >= 0):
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
		switch at := s.at(); {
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
	v.past.byChain.Ascend(first, func(id placement.ChainID, p *past) bool {
		i := p.lastDeleted()
		return i < 0 || v.Chain(id) != nil || visit(id, p.versions[i])
	})
}

// Undecided calls visit for each chain that has versions which do not expire, in order, until
// visit returns false. searching says that the chain has lost its current content.
func (v *View) Undecided(visit func(id placement.ChainID, searching bool) bool) {
	v.past.undecided.Scan(func(id placement.ChainID, _ struct{}) bool { return visit(id, v.past.of(id).search != 0) })
}

// Keeps reports whether node keeps a version of a chain.
func (v *View) Keeps(node placement.NodeID, chain placement.ChainID) bool {
	_, ok := v.past.byNode.Get(string(node) + "\x00" + string(chain))
	return ok
}

// KeptOn returns the chains of which node keeps a version, in order.
func (v *View) KeptOn(node placement.NodeID) []placement.ChainID { return v.past.chainsOn(node) }

// Expendable calls visit for each kept copy on node that may give way when room is needed,
// beginning with the chain whose versions expire first, until visit returns false.
func (v *View) Expendable(node placement.NodeID, visit func(placement.Kept) bool) {
	if v.ExpendableBytes(node) == 0 {
		return
	}
	v.past.expiries.Scan(func(_ string, id placement.ChainID) bool {
		for _, x := range v.past.of(id).versions {
			i, c := x.on(node), v.Chain(id)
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
