package steps

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of a hand-over (docs/internals/rules.md#r5). Together they are less than a stopping node waits.
const (
	catchUpMax  = 2 * time.Second        // for the successor to get everything
	preferMax   = 200 * time.Millisecond // for that, if others have everything and no operator has asked
	sealWaitMax = 2 * time.Second        // for the owner's own seal, before it gives the chain back without one
)

// promoteMax is how long a promotion may take. Nobody serves meanwhile.
const promoteMax = 20 * time.Second

// failAfter returns for how long the steps of a primary may fail or hang.
func failAfter(lease time.Duration) time.Duration { return lease * 3 / 5 }

// stopTimeout returns how long a step that locks clients out may take.
func stopTimeout(lease time.Duration) time.Duration { return lease * 2 / 5 }

// phase is how far a primary has come. It only grows.
type phase int

const (
	granted   phase = iota // it waits for its own seal
	promoting              // the step with Promote is wanted, or runs
	leading
	stopping // it locks clients out, and at a yield waits for its successor
	sealing  // nothing acts for the chain any more
)

// primary is one ownership of a copy.
type primary struct {
	token placement.Token
	phase phase
	since time.Duration // when the phase began
	cause error         // why it gives the chain back without having been asked
	lease time.Duration // the length of the one that the node has; the state may have a longer one already

	alive  time.Duration // when a step last showed it to lead
	mark   *uint64       // an offset at which its position had its token
	proven bool          // enough replicas have confirmed mark (docs/internals/rules.md#r3)
	serve  bool          // it should let clients in now
	locked time.Duration // when the first step without Serve after the last one with it began

	offsets offsets
	lags    []placement.Lag
	leave   departure
	direct  renewals
}

// steer moves the ownership on as far as it can.
func (c *Copy) steer(in Input, a *Action) {
	if c.lead != nil && (c.lead.token != in.Own.Token || in.Now >= in.Own.Until) {
		c.seal, c.lead = max(c.seal, c.lead.token), nil // the keeper has given the chain back
	}
	if c.lead == nil && in.Own.Token > c.seal && in.Now < in.Own.Until {
		c.lead = &primary{token: in.Own.Token, since: in.Now}
	}
	if p := c.lead; p != nil {
		p.steer(c, in, a)
	} else {
		c.seal, a.GiveBack = max(c.seal, in.Own.Token), in.Own.Token != 0 && !c.serving
	}
}

func (p *primary) steer(c *Copy, in Input, a *Action) {
	if c.lease < p.lease || in.Own.Until-in.Now > placement.LeaseValidFor(p.lease) {
		p.lease = c.lease
	}
	if in.Own.Yield || !p.isListed(c) {
		p.stop(in.Now, nil)
	}
	if p.phase == granted {
		p.checkGrant(c, in.Now, a)
	}
	if p.phase == leading && a.reached(in.Now, p.alive+failAfter(c.lease)) {
		p.stop(in.Now, fmt.Errorf("no step has shown the copy to lead for %v", failAfter(c.lease)))
	}
	p.serve = p.phase == leading && p.proven && !a.reached(in.Now, in.Own.Until-p.lease/4)
	if p.phase == leading && p.proven {
		p.leave.steer(c, p, in.Now, a)
	}
	if p.phase == stopping && p.hasStopped(c, in.Now, a) {
		p.phase, p.since, c.seal = sealing, in.Now, max(c.seal, p.token)
	}
	p.ask(c, in, a)
	if p.phase == sealing {
		tried := c.running == nil && c.last.Role == holder.RoleSealed && c.last.Seal >= p.token && c.err != nil
		if p.cause != nil || !c.listed || c.isSealed() || tried || a.reached(in.Now, p.since+sealWaitMax) {
			a.GiveBack, a.Cause, c.lead = true, p.cause, nil
		}
	}
}

// isListed reports whether the state has this ownership.
func (p *primary) isListed(c *Copy) bool { return c.listed && c.current && c.owner.Token == p.token }

// stop begins the end of the ownership. cause is nil if the cluster wants it.
func (p *primary) stop(now time.Duration, cause error) {
	if p.phase < stopping {
		p.phase, p.since = stopping, now
	}
	if p.phase == stopping && p.cause == nil {
		p.cause = cause
	}
}

// checkGrant promotes a sealed copy that still has the position of its grant (docs/internals/rules.md#r2).
func (p *primary) checkGrant(c *Copy, now time.Duration, a *Action) {
	switch from, has := c.owner.Replication.From, c.state.Position; {
	case !c.isSealed():
		if a.reached(now, p.since+failAfter(c.lease)) {
			p.stop(now, fmt.Errorf("the copy was not sealed within %v", failAfter(c.lease)))
		}
	case from != nil && (has == nil || *has != *from):
		p.stop(now, fmt.Errorf("the copy no longer has position %v, with which it was chosen", from))
	default:
		p.phase, p.since = promoting, now
	}
}

// hasStopped reports whether the copy can be sealed.
func (p *primary) hasStopped(c *Copy, now time.Duration, a *Action) bool {
	if c.serving {
		// Nothing hangs (docs/internals/rules.md#o8). A program is killed one lease after it was told to
		// stop.
		return a.reached(now, max(p.since, p.locked)+c.lease*6/5)
	}
	if p.cause != nil || !p.proven || !p.isListed(c) {
		return true
	}
	return a.reached(now, max(p.since, p.locked)+p.catchUp(c))
}

// catchUp returns for how long clients are kept waiting for the successor to get everything. Others can take
// its place if as many of them have everything as confirm a write, and at least one.
func (p *primary) catchUp(c *Copy) time.Duration {
	if c.stated.began < p.since {
		return catchUpMax // the lags are from before the yield
	}
	complete, connected := 0, false
	for _, l := range p.lags {
		if l.Node == c.owner.To && l.Offset == 0 {
			return 0
		}
		if connected = connected || l.Node == c.owner.To; l.Offset == 0 {
			complete++
		}
	}
	switch {
	case complete < min(max(c.owner.Replication.Acks, 1), len(p.lags)):
		return catchUpMax
	case !connected:
		return 0
	case c.owner.Yielding == placement.YieldOperator:
		return catchUpMax
	}
	return preferMax
}

// step makes a sealed step that of the primary.
func (p *primary) step(c *Copy, s holder.Step) holder.Step {
	if p.phase == granted {
		return s
	}
	if p.serves(c) && c.state.Busy {
		return c.stated.Step // a busy server could carry out no change
	}
	s.Role, s.Promote, s.Serve = holder.RolePrimary, p.phase == promoting, p.serve
	c.nameOwner(&s)
	s.Attach = slices.DeleteFunc(slices.Clone(s.Members), func(n placement.NodeID) bool {
		return n == c.node || slices.Contains(p.leave.nodes, n)
	})
	if p.phase == stopping {
		s.Successor = c.owner.To
	}
	return s
}

// starts notes that a step begins, and returns its timeout.
func (p *primary) starts(c *Copy, in Input, s holder.Step) time.Duration {
	switch {
	case s.Promote:
		return promoteMax
	case c.serving && !s.Serve:
		if c.last.Serve {
			p.locked = in.Now
		}
		return min(stopTimeout(c.lease), in.Own.Until-in.Now)
	}
	return failAfter(c.lease)
}

// done takes the result of a step of this primary.
func (p *primary) done(c *Copy, now time.Duration) {
	if p.phase == promoting { // also after an error, because a second promotion could follow a restart
		p.phase, p.since, p.alive = leading, now, now
	}
	if c.err != nil {
		return
	}
	if c.state.Busy { // the state is old, so it confirms nothing
		p.alive = now
		return
	}
	at := c.state.Position
	switch hasToken := at != nil && at.Token == p.token; {
	case c.state.Role != holder.RolePrimary && c.last.Promote:
		p.stop(now, errors.New("the adapter has not promoted the copy"))
	case c.state.Role != holder.RolePrimary || !hasToken && p.mark != nil:
		p.stop(now, errors.New("the copy no longer leads: its server has restarted (docs/internals/rules.md#r4)"))
	case hasToken:
		p.measure(c, now, at.Offset)
	}
	switch {
	case !p.proven || p.phase == stopping:
		c.poll(now, p.since)
	case p.leave.waits():
		c.poll(now, p.leave.since)
	}
}

// measure notes what the replicas have confirmed of a primary that is at offset.
func (p *primary) measure(c *Copy, now time.Duration, offset uint64) {
	p.alive = now
	if p.mark == nil {
		p.mark = &offset
		c.firstWrite = placement.Position{Token: p.token, Offset: offset}
	}
	p.offsets.add(now, offset)
	p.lags = nil
	for _, node := range c.last.Attach {
		if confirmed, connected := c.state.Confirmed[node]; connected {
			lag := placement.Lag{Node: node, Offset: offset - min(confirmed, offset), Time: p.offsets.age(now, confirmed)}
			p.lags = append(p.lags, lag)
		}
	}
	p.proven = p.proven || c.isConfirmed(*p.mark)
	p.leave.measure(c, offset)
}

// isConfirmed reports whether as many attached replicas as confirm a write had an offset after the last step.
func (c *Copy) isConfirmed(offset uint64) bool {
	count := 0
	for _, node := range c.last.Attach {
		if confirmed, connected := c.state.Confirmed[node]; connected && confirmed >= offset {
			count++
		}
	}
	return count >= c.last.Acks
}

func (p *primary) serves(c *Copy) bool { return p.serve && c.stated.Serve && c.stated.Token == p.token }

// stand adds what only a primary says.
func (p *primary) stand(c *Copy, s *placement.Standing) {
	s.Leads, s.Serving, s.Lags = p.token, p.serves(c), p.lags
	if p.leave.asked {
		s.Detached, s.DetachedAt = p.leave.nodes, p.leave.revision
	}
}
