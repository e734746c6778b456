package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// After a recovery, nodes may have copies of databases that the state does not know
// (docs/internals/rules.md#r9). This file finds them in inventories and keeps them, before they can be
// discarded as unlisted copies. It needs [placement.KeptDataLevel].

// findDatabaseVersions does the work of findKeptVersions for a node with an adapter, whose copies belong to
// databases.
func (t *tx) findDatabaseVersions(b *placement.Report, held []placement.ReportItem) (rest []placement.ReportItem) {
	if t.isStaleInventory(b) {
		return held
	}
	for _, id := range t.versions.chainsOn(b.Node) {
		gone := func(v *Version, at VersionCopy) bool {
			matches := func(x placement.ReportItem) bool { return x.Chain == id && x.Data == v.Data }
			return at.Node == b.Node && v.Data != "" && v.Kept <= b.Revision && !slices.ContainsFunc(held, matches)
		}
		p := t.versions.cloneOf(id)
		if b.Covers(id) && t.forgetKeptCopies(p, gone) {
			t.putVersionHistory(p)
		}
	}
	for _, item := range held {
		if item.Data == "" || !t.classifyDatabaseCopy(b.Node, &item) {
			rest = append(rest, item)
		}
	}
	return rest
}

// classifyDatabaseCopy records a reported database copy as a holder, or as a copy of a kept version, where
// that applies. It returns false if the caller must process the copy like any other item of the inventory.
// An item that was reported before the database switched to other data is ignored.
func (t *tx) classifyDatabaseCopy(node placement.NodeID, item *placement.ReportItem) bool {
	c := t.chain(item.Chain)
	r := new(t.liveView()).Replication(item.Chain)
	p := t.versions.cloneOf(item.Chain)
	switch version := p.indexOfDataID(item.Data, ""); {
	case t.unlisted.hasDiscardedReplica(node, item.Chain, item.Data):
		return false
	case p.indexOfDataID(item.Data, node) >= 0:
	case r != nil && r.ID == item.Data:
		return t.classifyCurrentCopy(c, r, node, item)
	case r != nil && r.Lossy != nil && r.Lossy.AsideID() == item.Data:
		t.keepDivergedCopy(c, node, item.Data)
	case version >= 0:
		p.versions[version].addCopy(node)
		p.versions[version].Kept = t.nextRevision()
		t.putVersionHistory(p)
	case !item.Foreign || item.LeftBehind:
	case r != nil && t.shouldSwitchData(c, r, item.Data):
		t.rollDatabaseForward(p, c, node, item.Data)
	default:
		return false
	}
	return true
}

// classifyCurrentCopy does the work of classifyDatabaseCopy for a copy with the database's current data ID.
func (t *tx) classifyCurrentCopy(
	c *placement.Chain, r *placement.Replication, node placement.NodeID, item *placement.ReportItem,
) bool {
	switch {
	case r.Doubted && c.Holder(node) == nil:
		next := c.Clone()
		t.addUnconfirmedHolder(next, node)
		t.putChain(next)
	case item.LeftBehind && r.Lossy != nil && !r.Doubted && r.Member(node) == nil:
		t.keepDivergedCopy(c, node, item.Data)
	default:
		return item.Foreign
	}
	return true
}

// shouldSwitchData reports whether a database should switch to other data that a node has reported under
// the same chain id. There are two cases.
//
// The database has never had a primary, and the restore guard is still waiting for inventories.
//
// Or lost log entries deleted the database and created it again, and no operator has changed it since the
// recovery.
func (t *tx) shouldSwitchData(c *placement.Chain, r *placement.Replication, data string) bool {
	switch {
	case placement.IsAsideID(data):
		return false
	case !r.Doubted:
		return len(r.Members) == 0 && t.restoreGuard != nil
	}
	specRevision := placement.Revision(c.Generation)
	lineage, created := placement.ParseDataID(data)
	if t.level >= feature.Revived && placement.Revision(created) < specRevision {
		return false // lost entries cannot have created data that is older than the spec
	}
	byLostEntries := t.versions.Lineage != "" && lineage != "" && strings.HasPrefix(t.versions.Lineage, lineage) &&
		placement.Revision(created) > specRevision
	return specRevision < t.versions.Lost && (byLostEntries || createdAfter(data, r.ID, t.level))
}

// createdAfter reports whether data ID a is known to have been created after data ID b. IDs of different
// lineages may come from different clusters, and are not compared. Only feature level 12 compares them, if
// a restore has advanced the revision counter to the wall clock.
func createdAfter(a, b string, level int) bool {
	lineageA, createdA := placement.ParseDataID(a)
	lineageB, createdB := placement.ParseDataID(b)
	return createdA > createdB && (lineageA == lineageB || (level < feature.Steady && createdA > revisionJump))
}

// rollDatabaseForward switches a database to the data that a node has reported, and records that in the audit
// log.
func (t *tx) rollDatabaseForward(p *versionHistory, c *placement.Chain, node placement.NodeID, data string) {
	var d fieldDiff
	d.before.add("data", jsonText(t.owners.of(c.ID).Replication.ID))
	d.after.add("data", jsonText(data))
	v := Version{SHA256: versionName(data, 0), Data: data}
	v.addCopy(node)
	t.switchDatabaseVersion(p, c, v, VersionFound)
	t.emitAuditRecord(Act{
		Revision: t.nextRevision(), Actor: "recovery", Act: "go-forward", Target: string(c.ID),
		Reason: "node " + string(node) + " has data of it that the state did not know",
		Before: d.before.String(), After: d.after.String(), At: t.now, Wall: t.batch.Wall,
	})
}

// skipForeignTokens advances the counter beyond the tokens in data that another cluster may have written.
// Positions compare by token, so a stale copy would otherwise win a failover (docs/internals/rules.md#r3).
func (t *tx) skipForeignTokens() {
	if t.rev < revisionJump || t.batch.Wall.UnixMicro() > int64(t.rev) { //nolint:gosec // below revisionMax
		t.rev = skipToClock(t.rev, t.batch.Wall)
	}
}

// dataToAdopt returns the orphans that a new database adopts. If several earlier databases had the same id,
// it chooses the newest, or the newest on the given node. Data that a lossy grant has set aside is the last
// choice.
func (u unlistedCopies) dataToAdopt(
	id placement.ChainID, from placement.NodeID, level int,
) ([]UnlistedCopy, placement.Verdict) {
	all := slices.DeleteFunc(u.ofChain(id), func(s UnlistedCopy) bool {
		return s.Data == "" || !s.Foreign || s.isDiscardedReplica()
	})
	choice := slices.DeleteFunc(slices.Clone(all), func(s UnlistedCopy) bool { return from != "" && s.Node != from })
	choice = deleteUnlessAllMatch(choice, func(s UnlistedCopy) bool { return placement.IsAsideID(s.Data) })
	if len(choice) == 0 && from != "" {
		return nil, placement.Refuse(placement.NotHolder,
			"from: node %s has reported no copy of a chain %s with acks", from, id)
	}
	if len(choice) == 0 {
		return nil, placement.Verdict{}
	}
	data := slices.MaxFunc(choice, func(a, b UnlistedCopy) int { return cmp.Compare(a.Epoch, b.Epoch) }).Data
	unordered := func(s UnlistedCopy) bool { return s.Data != data && !createdAfter(data, s.Data, level) }
	if from == "" && slices.ContainsFunc(choice, unordered) {
		where := convert(choice, func(s UnlistedCopy) string { return string(s.Node) + " (" + s.Data + ")" })
		return nil, placement.Refuse(placement.CopiesDiffer, "nodes have the data of several chains %s: %s; "+
			"say which is right (--from NODE)", id, strings.Join(where, ", "))
	}
	return slices.DeleteFunc(all, func(s UnlistedCopy) bool { return s.Data != data }), placement.Verdict{}
}

// adoptDatabaseCopies makes the copies that dataToAdopt has chosen the data of a new database.
func (t *tx) adoptDatabaseCopies(c *placement.Chain, copies []UnlistedCopy) {
	v := Version{Data: copies[0].Data}
	for _, s := range copies {
		v.addCopy(s.Node)
	}
	t.adoptDatabaseVersion(c, v)
}
