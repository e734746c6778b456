package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/replicas/unreplicated"
	"github.com/holdfast-cluster/holdfast/internal/sys/volume"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// busyLong is how long a server may be busy before the status reports it.
const busyLong = 10 * time.Second

// fillingLong is how long a new copy may take before the status shows its progress.
const fillingLong = 5 * time.Second

// LossFormat takes a chain, the node of its primary, and what only that primary has.
const LossFormat = "chain %s loses its primary on node %s, and with it what is not replicated: %s"

// The functions named why… return a clause that continues the name of a node, or "" if all is well.

func whyFull(s *placement.Standing) string {
	var text string
	switch s.Vitals.Space {
	case placement.SpaceFull:
		text = "has a full volume"
	case placement.SpaceLow:
		text = "has a nearly full volume"
	default:
		return ""
	}
	if free := s.Vitals.FreeBytes; free != nil {
		text += " (" + units.FormatSize(int64(*free)) + " free)"
	}
	return text
}

func whyNotApplying(s *placement.Standing) string {
	if !s.Vitals.NotApplying || s.Vitals.Applied == nil || s.Position == nil {
		return ""
	}
	return fmt.Sprintf("has stopped applying at offset %d of %d", *s.Vitals.Applied, s.Position.Offset)
}

func whyBusy(s *placement.Standing) string {
	if s.Vitals.Busy == 0 || strings.HasPrefix(s.Vitals.Warning, volume.FaultPrefix) {
		return ""
	}
	return "has been busy with a slow command for " + span(s.Vitals.Busy)
}

func whyLongBusy(s *placement.Standing) string {
	if s.Vitals.Busy < busyLong {
		return ""
	}
	return whyBusy(s)
}

func whyWarned(s *placement.Standing) string {
	if s.Vitals.Warning == "" {
		return ""
	}
	return "warns: " + strings.TrimSuffix(s.Vitals.Warning, ".")
}

// UnreplicatedLoss says what the chain loses when it gets another primary, or returns "".
func (c *Chain) UnreplicatedLoss() string {
	if c.owner == nil || c.owner.Vacant() {
		return ""
	}
	what := unreplicated.In(c.known.Standings)(c.ID, c.owner.Node)
	if what == "" {
		return ""
	}
	return fmt.Sprintf(LossFormat, c.ID, c.owner.Node, what)
}

// whyUnwell returns all that is wrong with the server of a copy, or with its volume.
func whyUnwell(s *placement.Standing) string {
	all := []string{whyFull(s), whyNotApplying(s), whyBusy(s)}
	return strings.Join(slices.DeleteFunc(all, func(why string) bool { return why == "" }), " and ")
}

// renderHealth adds what the adapter says about a copy besides its position.
func renderHealth(to *api.CopyStand, s *placement.Standing) {
	if p := s.Unproven; p != nil {
		to.Unproven = &api.Position{Token: p.Token, Offset: p.Offset}
	}
	if s.Vitals.Busy > 0 {
		to.BusyTime = new(api.Seconds(s.Vitals.Busy))
	}
	to.FreeBytes = s.Vitals.FreeBytes
	to.SizeBytes = s.Vitals.SizeBytes
	to.Applied = s.Vitals.Applied
	to.Health = api.NullString(whyUnwell(s))
	to.Warning = api.NullString(s.Vitals.Warning)
}

// addHealth counts the chain for each kind of trouble that an adapter reports, with or without a primary.
func (s *Survey) addHealth(c *Chain) {
	c.addWhere(&s.Status.Full, whyFull)
	c.addWhere(&s.Status.NotApplying, whyNotApplying)
	c.addWhere(&s.Status.Busy, whyLongBusy)
	c.addWhere(&s.Status.Warned, whyWarned)
}

// addFilling counts the chain if a new copy has long been getting its data.
func (s *Survey) addFilling(c *Chain) {
	for i := range c.Moves {
		m := &c.Moves[i]
		to := c.fresh(m.To)
		primary := c.leading()
		if !c.filling(m.To) || c.known.Now.Sub(m.Opened) < fillingLong || to == nil || primary == nil {
			continue
		}
		has := to.Vitals.SizeBytes
		all := primary.Vitals.SizeBytes
		if to.Vitals.Progress > 0 && has != nil && all != nil {
			why := fmt.Sprintf("%s has %s of about %s", m.To, units.FormatSize(int64(*has)), units.FormatSize(int64(*all)))
			add(&s.Status.Filling, c, why, m.To)
			return
		}
	}
}

// addWhere counts the chain if why says something about one of its copies.
func (c *Chain) addWhere(to *api.Affected, why func(*placement.Standing) string) {
	var nodes []placement.NodeID
	var first string
	for i := range c.copies {
		x := &c.copies[i]
		if x.standing == nil || why(x.standing) == "" {
			continue
		}
		if first == "" || x.node == c.owner.Node {
			first = string(x.node) + " " + why(x.standing)
		}
		nodes = append(nodes, x.node)
	}
	if len(nodes) > 0 {
		add(to, c, first, nodes...)
	}
}

// unprovenRisk continues [Chain.Risk] with the copy that has no position, but seems to have the most data,
// if that is more than own. own may be nil.
func (c *Chain) unprovenRisk(own *placement.Position) string {
	var text string
	for i := range c.copies {
		s := c.copies[i].standing
		if s != nil && s.HasUnprovenData() && (own == nil || s.Unproven.Compare(*own) > 0) {
			own = s.Unproven
			text = fmt.Sprintf("; %s seems to have more, up to %s", c.copies[i].node, own)
		}
	}
	return text
}
