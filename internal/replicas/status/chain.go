package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// firstFill is how long the first replicas of a chain may take to copy its empty primary.
const firstFill = 30 * time.Second

// Known is what a node knows besides its state. The zero value is that of a node that does not lead.
type Known struct {
	Standings placement.Standings
	Now       placement.Time // the leader's
}

// WhyVacant returns why c, which needs an owner, has none. c need not have acks.
func (k Known) WhyVacant(v *placement.View, c *placement.Chain) string {
	if r := v.Replication(c.ID); r != nil && r.Doubted && c.Spec.Acks != nil {
		return k.Of(v, c).whyDoubted()
	}
	return v.WhyNoPrimary(c, k.Standings, k.Now)
}

// Chain is a chain with acks, and what is known of its copies.
type Chain struct {
	*placement.Chain
	known  Known
	view   *placement.View
	owner  *placement.Owner
	set    *placement.Replication
	copies []copyState // members, holders and, while it is vacant, all others, by node
}

// fault is why a copy does not confirm writes in time.
type fault int

const (
	sound    fault = iota
	away           // its node is down
	silent         // its node is alive, but does not report it
	failing        // its step fails
	empty          // it has no position
	detached       // it is not connected to the primary
	lagging        // by more than LagSmall
	unwell         // it confirms writes, but cannot take over
)

// copyState is the state of a copy on one node.
type copyState struct {
	node     placement.NodeID
	member   bool
	standing *placement.Standing // nil unless it is fresh
	lag      *placement.Lag      // nil unless the primary has lately said that it is connected
	fault    fault
	why      string // the fault, as a clause that begins with the node
}

// Of returns what is known of c, or nil if it has no acks. c may be nil.
func (k Known) Of(v *placement.View, c *placement.Chain) *Chain {
	if c == nil || c.Spec.Acks == nil || v.Replication(c.ID) == nil {
		return nil
	}
	out := &Chain{Chain: c, known: k, view: v, owner: v.Owner(c.ID), set: v.Replication(c.ID)}
	for _, node := range primaries.Candidates(v, c, k.Standings) {
		x := copyState{node: node, member: out.set.Member(node) != nil, standing: out.fresh(node)}
		if primary := out.leading(); primary != nil {
			if i := slices.IndexFunc(primary.Lags, func(l placement.Lag) bool { return l.Node == node }); i >= 0 {
				x.lag = &primary.Lags[i]
			}
		}
		x.fault, x.why = out.examine(&x)
		if x.fault != lagging && x.lag != nil && x.lag.Time > placement.LagSmall {
			x.why = "lags by " + span(x.lag.Time) + " and " + x.why
		}
		x.why = string(node) + " " + x.why
		out.copies = append(out.copies, x)
	}
	return out
}

// fresh returns the standing of a copy if it was heard lately.
func (c *Chain) fresh(node placement.NodeID) *placement.Standing {
	if s := c.known.Standings.Of(c.ID, node); s.Fresh(c.known.Now) {
		return s
	}
	return nil
}

// leading returns the standing of the primary, if that is known to lead under the owner's token.
func (c *Chain) leading() *placement.Standing {
	if s := c.fresh(c.owner.Node); s != nil && s.Leads == c.owner.Token && s.Error == "" {
		return s
	}
	return nil
}

func (c *Chain) examine(x *copyState) (fault, string) {
	switch n := c.view.Node(x.node); {
	case n == nil:
		return away, "was removed"
	case n.State == placement.NodeLeft:
		return away, "has left"
	case x.standing == nil && primaries.ListsNoCopy(c.view, c.Chain, x.node):
		return empty, "has no copy"
	case n.State != placement.NodeAlive && x.standing == nil:
		return away, "is " + string(n.State)
	case x.standing == nil:
		return silent, "does not report its position"
	case primaries.IsStarting(x.standing):
		return failing, "has " + x.standing.Error
	case x.standing.Error != "":
		return failing, "fails its step (" + x.standing.Error + ")"
	case x.standing.Position == nil && (c.filling(x.node) || c.isNew()):
		return empty, "is being filled"
	case x.standing.HasUnprovenData():
		return empty, "has only unproven data"
	case x.standing.Position == nil:
		return empty, "has lost its data"
	case x.node == c.owner.Node:
		return sound, "is the primary"
	case c.leading() == nil: // then nobody knows its lag
		return sound, "waits for a primary"
	case x.lag == nil:
		return detached, "is not connected to the primary"
	case x.lag.Time > placement.LagSmall:
		return lagging, "lags by " + span(x.lag.Time)
	case x.standing.Vitals.Unwell():
		return unwell, whyUnwell(x.standing)
	}
	return sound, "is caught up"
}

// mayReturn reports whether a copy that gives no seal now may give one later.
func (c *Chain) mayReturn(x *copyState) bool {
	n := c.view.Node(x.node)
	return n != nil && n.State != placement.NodeLeft && (x.fault == away || x.fault == silent || x.fault == failing)
}

// filling reports whether the copy on node is new, and has not been complete yet.
func (c *Chain) filling(node placement.NodeID) bool {
	h := c.Holder(node)
	return h != nil && h.Phase == placement.Pulling
}

// isNew reports whether the chain has just got its first primary. Its first members were complete while
// they were empty, and their software may replace that.
func (c *Chain) isNew() bool {
	first := c.set.From != nil && *c.set.From == placement.Position{}
	return first && !c.owner.Vacant() && c.known.Now.Sub(c.owner.Since) < firstFill
}

// Render returns the part of an answer about c that only the leader knows.
func (c *Chain) Render(to *api.Replication) {
	primary := c.leading()
	to.Serving, to.NoWrites = new(primary != nil && primary.Serving), api.NullString(c.WhyNoWrites())
	for i := range c.copies {
		x := &c.copies[i]
		out := api.CopyStand{Node: string(x.node), Member: x.member, Role: "unknown"}
		if m := c.set.Member(x.node); m != nil {
			out.Address = api.NullString(m.Address)
		}
		if s := x.standing; s != nil {
			out.Role, out.Error = c.role(s), api.NullString(s.Error)
			if s.Address != "" {
				out.Address = api.NullString(s.Address)
			}
			renderHealth(&out, s)
			if s.Position != nil {
				out.Position = &api.Position{Token: s.Position.Token, Offset: s.Position.Offset}
			}
		}
		if x.lag != nil {
			out.Lag, out.LagTime = new(x.lag.Offset), new(api.Seconds(x.lag.Time))
		}
		if x.fault != sound && (x.member || x.fault != detached) {
			out.Trouble = api.NullString(strings.TrimPrefix(x.why, string(x.node)+" "))
		}
		to.Copies = append(to.Copies, out)
	}
}

func (c *Chain) role(s *placement.Standing) string {
	switch {
	case s.Sealed != 0:
		return "sealed"
	case s.Leads != 0:
		return "primary"
	case s.Address == "": // no step has succeeded yet
		return "unknown"
	}
	return "replica"
}

// replicas returns how many members besides the primary are caught up, and what is wrong with the others.
// Those for which gone is true do not count.
func (c *Chain) replicas(gone func(placement.NodeID) bool) (n int, faults []string) {
	for i := range c.copies {
		switch x := &c.copies[i]; {
		case !x.member || x.node == c.owner.Node || gone != nil && gone(x.node):
		case x.fault == sound:
			n++
		default:
			faults = append(faults, x.why)
		}
	}
	return n, faults
}

// WhyNoWrites returns why the chain confirms no writes now, or "" if it does.
func (c *Chain) WhyNoWrites() string {
	if c.owner.Vacant() {
		return "it has no primary"
	}
	primary := c.leading()
	if primary == nil {
		for i := range c.copies {
			if x := &c.copies[i]; x.node == c.owner.Node && x.fault != sound {
				return "its primary " + x.why
			}
		}
		return fmt.Sprintf("its primary %s is not promoted yet", c.owner.Node)
	}
	// What the primary sees counts here: a replica confirms writes even if its node is silent.
	prompt := primary.PromptReplicas()
	_, faults := c.replicas(nil)
	switch {
	case prompt < c.set.Acks && !primary.Serving:
		return Because(fmt.Sprintf("clients are locked out, also from reading, until %s can confirm a write, and %d can",
			plural.Of(c.set.Acks, "replica"), prompt), faults)
	case prompt < c.set.Acks:
		return Because(fmt.Sprintf("a write needs %s, and %d can confirm it", plural.Of(c.set.Acks, "replica"), prompt),
			faults)
	case primary.Serving:
		return ""
	case c.owner.Yielding != "":
		return fmt.Sprintf("its primary %s is handing over", c.owner.Node)
	}
	return Because(fmt.Sprintf("its primary %s has not let clients in yet", c.owner.Node), faults)
}

// Because adds causes to a clause.
func Because(clause string, causes []string) string {
	if len(causes) == 0 {
		return clause
	}
	return clause + ": " + strings.Join(causes, ", ")
}

func span(d time.Duration) string { return units.FormatDurationRough(d) }
