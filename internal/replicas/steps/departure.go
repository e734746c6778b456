package steps

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of a departure.
const (
	confirmMax  = placement.LagSmall + Tick // for the others to confirm what the primary had
	detachRetry = 5 * time.Second           // after they have not
)

// departure takes members that are not wanted out of the set (docs/internals/rules.md#r1).
type departure struct {
	revision placement.Revision // of the set
	nodes    []placement.NodeID // that are not attached; sorted
	since    time.Duration      // when they were taken out
	mark     *uint64            // the primary's offset after the first step without them
	asked    bool               // the leader may commit it at any time, so it cannot be undone
	retry    time.Duration      // no departure begins before
}

// waits reports whether the remaining replicas have yet to confirm.
func (d *departure) waits() bool { return len(d.nodes) > 0 && !d.asked }

// steer begins a departure, or ends one.
func (d *departure) steer(c *Copy, p *primary, now time.Duration, a *Action) {
	r := c.owner.Replication
	if d.revision != r.Revision { // the leader can no longer commit an earlier request
		*d = departure{revision: r.Revision, retry: d.retry}
	}
	if d.waits() && a.reached(now, d.since+confirmMax) {
		*d = departure{revision: r.Revision, retry: now + detachRetry}
	}
	// A member whose renewal the lease rests on must stay (docs/internals/rules.md#r11).
	if len(d.nodes) == 0 && now >= max(d.retry, p.direct.until) {
		d.nodes, d.since = dispensable(c, p.lags), now
	}
}

// dispensable returns the members that are not wanted, as far as enough others are connected at a small lag.
func dispensable(c *Copy, lags []placement.Lag) (nodes []placement.NodeID) {
	r := c.owner.Replication
	var fit []placement.NodeID
	for _, l := range lags {
		if l.Time <= placement.LagSmall && r.Member(l.Node) != nil {
			fit = append(fit, l.Node)
		}
	}
	spare := len(fit) - r.Acks
	for _, m := range r.Members {
		switch {
		case spare < 0 || m.Node == c.node || c.chain.Wanted(m.Node):
		case !slices.Contains(fit, m.Node):
			nodes = append(nodes, m.Node)
		case spare > 0:
			nodes, spare = append(nodes, m.Node), spare-1
		}
	}
	return nodes
}

// measure notes the result of a step after which the primary was at offset.
func (d *departure) measure(c *Copy, offset uint64) {
	attached := func(n placement.NodeID) bool { return slices.Contains(c.last.Attach, n) }
	if !d.waits() || slices.ContainsFunc(d.nodes, attached) {
		return
	}
	if d.mark == nil {
		d.mark = &offset
	}
	d.asked = c.isConfirmed(*d.mark)
}
