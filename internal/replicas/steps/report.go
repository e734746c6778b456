package steps

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// For how long all steps of a copy must fail until another node is tried.
const (
	failedAfter = 10 * time.Second // if it is being created
	lostAfter   = time.Minute      // if it was ready
)

// Report returns what the state of the last [Set.See] has yet to learn about the node's holders, if anything.
func (s *Set) Report() (r placement.Report, due bool) {
	if !s.current {
		return r, false
	}
	r = placement.Report{Node: s.node, Lineage: s.view.Lineage, Incarnation: s.tasks.Incarnation, Revision: s.view.Revision}
	for _, c := range s.copies {
		if item, ok := c.news(); ok {
			r.Items = append(r.Items, item)
		}
	}
	for _, d := range s.tasks.Discard {
		if !slices.ContainsFunc(s.named(d.Chain), func(c *Copy) bool { return c.awaitsDiscard(d) }) {
			gone := placement.ReportItem{Chain: d.Chain, Epoch: d.Epoch, Foreign: d.Foreign, Phase: placement.ReportDropped}
			r.Items = append(r.Items, gone)
		}
	}
	r.Inventory = s.tasks.WantInventory || !s.knowsUnlisted() || !s.hasKept()
	if r.Inventory {
		for _, c := range s.copies {
			if item, ok := c.held(); ok {
				r.Items = append(r.Items, item)
			}
		}
	}
	r.NoSpace = s.lacksSpace()
	return r, r.Inventory || len(r.Items) > 0 || r.NoSpace != s.view.Node(s.node).NoSpace
}

// news returns the item that moves the copy's holder on.
func (c *Copy) news() (item placement.ReportItem, ok bool) {
	if c.epoch == 0 {
		return item, false
	}
	item = placement.ReportItem{Chain: c.Chain, Epoch: c.epoch}
	switch phase := c.chain.Holder(c.node).Phase; {
	case phase == placement.Pulling && c.whyNoRoom() != "":
		item.Phase = placement.ReportFailed
		item.Error = c.whyNoRoom()
		item.NoSpace = true
	case phase == placement.Pulling && c.isReady():
		item.Phase = placement.ReportReady
	case phase == placement.Pulling && c.failsFor(failedAfter):
		item.Phase, item.Error = placement.ReportFailed, placement.CleanWhy(c.err.Error())
	case phase == placement.Pulling && c.hasProgress():
		item.Phase = placement.ReportPulling
		item.BytesDone = c.fill.bytesDone
		item.BytesTotal = c.chain.StoredBytes()
	case c.isGone(), phase == placement.Ready && c.failsFor(lostAfter) && c.mayFollow():
		item.Phase = placement.ReportLost
	case phase == placement.Dropping && !c.exists && !c.isMember():
		item.Phase = placement.ReportDropped
	}
	return item, item.Phase != ""
}

// isReady reports whether the copy's server runs and, once there are members, is one with the present token.
func (c *Copy) isReady() bool {
	at := c.state.Position
	if c.err != nil || at == nil {
		return false
	}
	return len(c.owner.Replication.Members) == 0 || c.isMember() && !c.owner.Vacant() && at.Token == c.owner.Token
}

func (c *Copy) failsFor(d time.Duration) bool {
	return c.err != nil && c.failures > 0 && c.failedAt-c.failing >= d && c.last.Role != holder.RoleDropped
}

// held returns the copy as an item of an inventory. A ready holder stays one even without data: its
// software refills it (docs/internals/rules.md#r6).
func (c *Copy) held() (item placement.ReportItem, ok bool) {
	item = placement.ReportItem{Chain: c.Chain, Epoch: c.epoch, Phase: placement.ReportReady}
	item.LeftBehind = c.staysBehind()
	if c.epoch == 0 || item.LeftBehind {
		_, item.Epoch = placement.ParseDataID(c.ID)
		item.Foreign = !c.listed || item.LeftBehind
		if c.keepsData {
			item.Data = c.ID
		}
		return item, c.exists && (!c.deleted || c.released) && !(c.listed && c.fresh)
	}
	if c.isGone() {
		return item, false
	}
	phase := c.chain.Holder(c.node).Phase
	return item, phase == placement.Ready || phase == placement.Dropping && (c.exists || c.isMember())
}

// awaitsDiscard reports whether the copy has data that d may be about.
func (c *Copy) awaitsDiscard(d placement.Discard) bool {
	item, ok := c.held()
	if c.keepsData && d.Foreign { // the order names the ID
		return c.exists && c.released
	}
	if ok && item.LeftBehind { // to report it as dropped would outdate the inventory that asks to keep it
		return item.Epoch == d.Epoch
	}
	return c.exists && c.deleted || ok && item.Epoch == d.Epoch && item.Foreign == d.Foreign
}

// knowsUnlisted reports whether the state has a verdict on each copy that has no holder.
func (s *Set) knowsUnlisted() bool {
	known := map[placement.ReportItem]bool{}
	s.view.UnlistedCopies(s.node, func(u fsm.UnlistedCopy) bool {
		known[placement.ReportItem{
			Chain: u.Chain, Epoch: u.Epoch, Phase: placement.ReportReady, Foreign: u.Foreign, Data: u.Data,
		}] = true
		return true
	})
	return !slices.ContainsFunc(s.copies, func(c *Copy) bool {
		item, ok := c.held()
		return ok && (c.epoch == 0 || item.LeftBehind) && c.kept == nil && !known[item]
	})
}
