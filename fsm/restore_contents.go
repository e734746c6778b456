package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A snapshot has only metadata, so a restore cannot roll back the data on the nodes' disks. This file
// carries over what the present state knows about that data, and the audit log
// (docs/internals/rules.md#s5).

// restoreKind says where a restored state comes from.
type restoreKind int

const (
	ownSnapshot  restoreKind = iota // this cluster's snapshot: the present state knows all that happened since
	ownLog                          // the log of one survivor, whose end may be missing
	otherCluster                    // nothing is known of what happened since
)

func restoreKindOf(clusterID, lineage string, present *View) restoreKind {
	switch {
	case clusterID == present.ClusterID:
		return ownSnapshot
	case lineage == present.Lineage:
		return ownLog
	}
	return otherCluster
}

// carryOverHistory carries the present audit log over a restore. If the snapshot is from another cluster, the
// present audit records and decisions are appended to the snapshot's, with new revisions.
func (s *state) carryOverHistory(present *View, from restoreKind) {
	if from != otherCluster {
		s.auditLog = present.auditLog
		return
	}
	for i := range present.auditLog.len() {
		a := present.auditLog.at(i).value
		a.Revision = s.nextRevision()
		s.appendAuditRecord(a)
	}
	for i := range present.decisions.len() {
		r := present.decisions.at(i).value
		r.Revision = s.nextRevision()
		if s.decisions.push(r.Revision, r); s.decisions.len() > HistoryMax {
			s.decisions.pop()
		}
	}
}

// carryOverVersions replaces the kept versions with the present ones, and records whether disks may have
// versions that neither state knows.
func (s *state) carryOverVersions(present *View, from restoreKind) {
	earlier := max(s.versions.Restored, present.versions.Restored)
	s.versions = newVersionTable()
	if s.level < VersionsLevel {
		return
	}
	present.versions.byChain.Scan(func(id placement.ChainID, _ *versionHistory) bool {
		p := present.versions.cloneOf(id)
		if s.nonPoolChain(id) == nil {
			p.searchSince = 0
		}
		for i := range p.versions {
			if v := &p.versions[i]; v.Expires != placement.Never {
				v.Expires += s.now - present.Now // adjust for the jump in cluster time
			}
			if from == ownLog {
				p.versions[i].markMembersDoubted()
			}
		}
		s.versions.set(p)
		return true
	})
	s.versions.recoveries = present.versions.recoveries
	if from != ownSnapshot {
		s.versions.Lost = s.nextRevision()
	}
	if from == otherCluster {
		s.versions.Imported = s.versions.Lost
	}
	if s.level >= placement.KeptDataLevel {
		s.versions.Restored = s.nextRevision()
	}
	if s.level >= feature.Unheard {
		s.versions.Earlier = earlier
	}
}

// carryOverContents gives each chain the content that the disks have now.
func (s *state) carryOverContents(present *View, from restoreKind) {
	for _, old := range s.chains.Values() {
		if old.Spec.Pool != "" || old.Spec.Acks != nil {
			continue
		}
		c, is := old.Clone(), present.Chain(old.ID)
		switch deleted := deletedVersionIndex(old, present, from); {
		case deleted >= 0:
			p := s.versions.cloneOf(c.ID)
			v := p.removeAt(deleted)
			if is != nil && is.SHA256() != v.SHA256 { // created again: that is another chain's content
				if other := replacedVersionOf(is, s.rev, s.now.Add(s.config.DeleteGrace)); len(other.Copies) > 0 {
					s.keepVersion(p, other)
				}
			}
			p.searchSince = 0
			s.versions.set(p)
			c.Content = &placement.Content{Version: s.nextRevision(), SHA256: v.SHA256, Size: v.SizeBytes}
			c.Holders = convert(v.Copies, func(at VersionCopy) placement.Holder {
				return placement.Holder{Node: at.Node, Epoch: at.Epoch, Phase: placement.Ready, SHA256: v.SHA256, SizeBytes: v.SizeBytes}
			})
			slices.SortFunc(c.Holders, byNode)
		case writtenSince(old, is):
			c.Content, c.Holders = is.Content, slices.Clone(is.Holders)
		case old.Content == nil && from == otherCluster && s.wasEmptyElsewhere(old, present):
			c.EverReady = false
			s.chains.Set(c.ID, c)
			continue
		default:
			continue
		}
		c.EverReady = true
		s.endSavedAdoption(c.ID)
		s.chains.Set(c.ID, c)
	}
}

// replacedVersionOf returns a kept version with the present content of a chain, which the restore is about
// to replace.
func replacedVersionOf(c *placement.Chain, at placement.Revision, expires placement.Time) Version {
	v := Version{State: VersionReplaced, SHA256: c.SHA256(), SizeBytes: c.SizeBytes(), Kept: at, Expires: expires}
	for _, h := range c.Holders {
		if h.Phase == placement.Ready && h.SHA256 == v.SHA256 && v.SHA256 != "" {
			v.Copies = append(v.Copies, VersionCopy{h.Node, h.Epoch, orderOfVersion(c.Content.Version)})
		}
	}
	return v
}

func (s *state) endSavedAdoption(id placement.ChainID) {
	for _, x := range s.unlisted.ofChain(id) {
		s.unlisted.delete(x)
	}
}

// wasEmptyElsewhere reports whether a saved chain without content is known to have been empty, and had no
// complete copy on a node of the present cluster. The chain is known to have been empty if all its holders
// used the built-in store.
func (s *state) wasEmptyElsewhere(c *placement.Chain, present *View) bool {
	return len(c.Holders) > 0 && !slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		return !s.node(h.Node).EmptyReady() || h.Phase != placement.Pulling && present.Node(h.Node) != nil
	})
}

// writtenSince reports whether the present chain, which may be nil, has other content than the saved one.
func writtenSince(saved, present *placement.Chain) bool {
	return present != nil && present.SHA256() != "" && present.SHA256() != saved.SHA256()
}

// deletedVersionIndex looks for a chain that was deleted after the snapshot. It returns the index of the
// kept version with the chain's last content, or -1.
func deletedVersionIndex(saved *placement.Chain, present *View, from restoreKind) int {
	return slices.IndexFunc(present.versions.of(saved.ID).versions, func(v Version) bool {
		if from != ownSnapshot || v.State != VersionDeleted || v.Data != "" || v.Kept < saved.Revision {
			return false
		}
		if len(v.Copies) == 0 && v.SHA256 != "" && present.FeatureLevel >= feature.Unadopted {
			return len(present.unlisted.orphansWithContent(saved.ID, v.SHA256, present.tombstones)) > 0
		}
		return len(v.Copies) > 0
	})
}

// RestorePlan counts what a restore would do to the contents of chains.
type RestorePlan struct {
	Written   int // written since the snapshot: they keep their present content
	Undeleted int // deleted since: they come back with their last content
	Missing   int // no member is known to have their content: they are unavailable unless a node reports it
	Forgotten int // created since: their copies become orphans
	Kept      int // databases created since, and chains that replaced a database: they stay as they are
	Doubted   int // databases unknown to the present state: an operator must choose their primaries
}

// PlanRestore returns what a restore of the saved state would do to the present chains.
func PlanRestore(saved, present *View) RestorePlan {
	var plan RestorePlan
	from := restoreKindOf(saved.ClusterID, saved.Lineage, present)
	saved.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		switch current := present.Chain(id); {
		case c.Spec.Pool != "", survivesRestore(current, &saved.View, &present.View):
		case deletedDatabaseVersion(saved.Replication(id), id, present) != nil && from == ownSnapshot:
			plan.Undeleted++
		case c.Spec.Acks != nil && present.Replication(id) == nil:
			plan.Doubted++
		case deletedVersionIndex(c, present, from) >= 0:
			plan.Undeleted++
		case writtenSince(c, current):
			plan.Written++
		case c.Content != nil && (current == nil || current.Content == nil) &&
			len(present.unlisted.usableCopies(id, present.tombstones)) == 0:
			plan.Missing++
		}
		return true
	})
	present.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if survivesRestore(c, &saved.View, &present.View) {
			plan.Kept++
		} else if saved.Chain(id) == nil && c.Spec.Pool == "" {
			plan.Forgotten++
		}
		return true
	})
	return plan
}

// forgetStaleTombstones removes the snapshot's tombstones that would erase copies in use. Either the
// deletion has been undone since, or it happened in another cluster, and a present chain has the same id.
func (s *state) forgetStaleTombstones(present *View, from restoreKind) {
	for _, id := range s.tombstones.Keys() {
		_, stillDeleted := present.Tombstone(id)
		undone := from == ownSnapshot && !stillDeleted && s.level >= placement.KeptDataLevel
		if undone || (from == otherCluster && present.Chain(id) != nil) {
			s.forgetTombstone(id)
		}
	}
}
