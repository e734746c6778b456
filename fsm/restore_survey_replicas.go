package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// After a recovery, nodes may have copies of databases that the state has never heard of. This file finds
// them in inventories, before any verdict can discard them (docs/internals/rules.md#r9). All of it needs
// [placement.KeptDataLevel].

// surveyData does the work of survey for a node with an adapter, whose copies belong to databases.
func (t *tx) surveyData(b *placement.Report, held []placement.ReportItem) (rest []placement.ReportItem) {
	if t.isOutdated(b) {
		return held
	}
	for _, id := range t.past.chainsOn(b.Node) {
		gone := func(v *Version, at VersionCopy) bool {
			is := func(x placement.ReportItem) bool { return x.Chain == id && x.Data == v.Data }
			return at.Node == b.Node && v.Data != "" && v.Kept <= b.Revision && !slices.ContainsFunc(held, is)
		}
		p := t.past.edit(id)
		if b.Covers(id) && t.forgetCopies(p, gone) {
			t.putPast(p)
		}
	}
	for _, item := range held {
		if item.Data == "" || !t.classifyData(b.Node, &item) {
			rest = append(rest, item)
		}
	}
	return rest
}

// classifyData records a reported database copy as a holder, or as a copy of a kept version, if it should
// be one. It returns false if the copy needs a verdict as an unlisted copy. An item that was reported
// before the database switched to other data is ignored.
func (t *tx) classifyData(node placement.NodeID, item *placement.ReportItem) bool {
	c := t.chain(item.Chain)
	r := new(t.liveView()).Replication(item.Chain)
	p := t.past.edit(item.Chain)
	switch version := p.versionWith(item.Data, ""); {
	case t.unlisted.isReleased(node, item.Chain, item.Data):
		return false
	case p.versionWith(item.Data, node) >= 0:
	case r != nil && r.ID == item.Data:
		return t.classifyCurrentData(c, r, node, item)
	case r != nil && r.Lossy != nil && r.Lossy.AsideID() == item.Data:
		t.keepLeftBehind(c, node, item.Data)
	case version >= 0:
		p.versions[version].addCopy(node)
		p.versions[version].Kept = t.nextRevision()
		t.putPast(p)
	case !item.Foreign || item.LeftBehind:
	case r != nil && t.shouldSwitchData(c, r, item.Data):
		t.rollForwardTo(p, c, node, item.Data)
	default:
		return false
	}
	return true
}

// classifyCurrentData does the work of classifyData for a copy with the database's current data ID.
func (t *tx) classifyCurrentData(
	c *placement.Chain, r *placement.Replication, node placement.NodeID, item *placement.ReportItem,
) bool {
	switch {
	case r.Doubted && c.Holder(node) == nil:
		next := c.Clone()
		t.addFoundHolder(next, node)
		t.putChain(next)
	case item.LeftBehind && r.Lossy != nil && !r.Doubted && r.Member(node) == nil:
		t.keepLeftBehind(c, node, item.Data)
	default:
		return item.Foreign
	}
	return true
}

// shouldSwitchData reports whether a database should switch to other data that a node has reported under
// its id. It should if it is still unused while the restore guard waits for inventories, or if lost log
// entries have deleted it and created it again. In the second case, a later change by an operator prevents
// the switch.
func (t *tx) shouldSwitchData(c *placement.Chain, r *placement.Replication, data string) bool {
	switch {
	case placement.IsAsideID(data):
		return false
	case !r.Doubted:
		return len(r.Members) == 0 && t.guard != nil
	}
	unchanged := placement.Revision(c.Generation)
	lineage, created := placement.ParseDataID(data)
	byLostEntries := t.past.Lineage != "" && lineage != "" && strings.HasPrefix(t.past.Lineage, lineage) &&
		placement.Revision(created) > unchanged
	return unchanged < t.past.Lost && (byLostEntries || createdAfter(data, r.ID, t.level))
}

// createdAfter reports whether data ID a is known to have been created after data ID b. IDs of different
// lineages may come from different clusters, and are not compared. Only feature level 12 compares them, if
// a restore has advanced the revision counter to the wall clock.
func createdAfter(a, b string, level int) bool {
	lineageA, createdA := placement.ParseDataID(a)
	lineageB, createdB := placement.ParseDataID(b)
	return createdA > createdB && (lineageA == lineageB || (level < feature.Steady && createdA > tokensSkipped))
}

// rollForwardTo switches a database to the data that a node has reported, and records that in the audit
// log.
func (t *tx) rollForwardTo(p *chainPast, c *placement.Chain, node placement.NodeID, data string) {
	var d difference
	d.before.add("data", jsonText(t.owners.of(c.ID).Replication.ID))
	d.after.add("data", jsonText(data))
	v := Version{SHA256: versionName(data, 0), Data: data}
	v.addCopy(node)
	t.switchData(p, c, v, VersionFound)
	t.noteAct(Act{
		Revision: t.nextRevision(), Actor: "recovery", Act: "go-forward", Target: string(c.ID),
		Reason: "node " + string(node) + " has data of it that the state did not know",
		Before: d.before.String(), After: d.after.String(), At: t.now, Wall: t.batch.Wall,
	})
}

// skipForeignTokens advances the counter beyond the tokens in data that another cluster may have written.
// Positions compare by token, so a stale copy would otherwise win a failover (docs/internals/rules.md#r3).
func (t *tx) skipForeignTokens() {
	if t.rev < tokensSkipped || t.batch.Wall.UnixMicro() > int64(t.rev) { //nolint:gosec // below revisionMax
		t.rev = skipToClock(t.rev, t.batch.Wall)
	}
}

// dataToAdopt returns the orphans that a new database adopts. If several earlier databases had the same id,
// it chooses the newest, or the newest on the given node. Data that a lossy grant has set aside is the last
// choice.
func (u unlistedCopies) dataToAdopt(
	id placement.ChainID, from placement.NodeID, level int,
) ([]UnlistedCopy, placement.Verdict) {
	all := slices.DeleteFunc(u.of(id), func(s UnlistedCopy) bool { return s.Data == "" || !s.Foreign || s.isReleased() })
	choice := slices.DeleteFunc(slices.Clone(all), func(s UnlistedCopy) bool { return from != "" && s.Node != from })
	choice = withoutUnlessAll(choice, func(s UnlistedCopy) bool { return placement.IsAsideID(s.Data) })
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

// adoptData gives the new chain c the result of dataToAdopt.
func (t *tx) adoptData(c *placement.Chain, copies []UnlistedCopy) {
	v := Version{Data: copies[0].Data}
	for _, s := range copies {
		v.addCopy(s.Node)
	}
	t.takeData(c, v)
}
