package steps

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Tick is how often steps repeat. All copies of a node use the same multiples of it, so that their steps
// travel together.
const Tick = 500 * time.Millisecond

// Never is a time that does not come.
const Never = time.Duration(1 << 62)

// Times of a copy.
const (
	pollMin   = 10 * time.Millisecond // between two steps of a copy that waits for something
	pollMax   = 50 * time.Millisecond
	pollFor   = 5 * time.Second        // after which it waits from tick to tick
	patience  = 100 * time.Millisecond // that a step has before a more urgent one cancels it
	hangAfter = 3 * Tick               // after which a step hangs, and the result before it is stale
	longStep  = time.Minute            // for a step that may create, seal or drop a copy
)

// Input is what changes for a copy without a new state.
type Input struct {
	Now  time.Duration // by the clock of the lease
	Own  Ownership
	Down bool // the adapter answers for no copy
}

// Ownership is a call of [holder.Own] whose context has not ended. The zero value means none.
type Ownership struct {
	Token placement.Token
	Yield bool
	Until time.Duration // when the lease ends
}

// Action is what to do for a copy now.
type Action struct {
	// Step is to be started, with Timeout. Pass its result to [Copy.Done].
	Step    *holder.Step
	Timeout time.Duration
	// Cancel ends the context of the running step. Done must still be called.
	Cancel bool
	// Standing is what the leader should know; nil = nothing. It is the same pointer until it changes.
	Standing *placement.Standing
	// GiveBack makes Own return Cause, after the standing is told.
	GiveBack bool
	Cause    error
	// Ask is to be sent to other members; nil = nothing is.
	Ask *Ask
	// Wake is when Advance must be called again, unless something changes before.
	Wake time.Duration
}

// facts are what the state says about a copy.
type facts struct {
	// chain and owner are from the last state that had the chain; nil = none had.
	chain *placement.Chain
	owner *placement.Owner
	lease time.Duration

	moveDeadline time.Duration

	listed  bool // the present state has the chain
	current bool // that state is from after the start of this process (docs/internals/rules.md#r4)
	runs    bool // the copy needs a server
	drop    bool

	features  holder.Features
	keepsData bool         // the cluster is at [placement.KeptDataLevel]
	kept      *fsm.Version // that the copy belongs to; nil = none
	released  bool         // it was purged, or its version has ended
	hasAside  bool         // what the last lossy grant left behind here is set aside

	forgotten time.Duration // see Set.forgottenUntil
}

// call is a step that was started.
type call struct {
	holder.Step
	began     time.Duration
	cancelled bool
	locksOut  bool // clients may have been in before it, and must not be afterwards
}

// Copy is the state machine of one copy.
type Copy struct {
	holder.Replica
	node placement.NodeID
	facts
	history

	seal placement.Token // it never again leads or follows under this token or a lower one
	lead *primary        // nil = it does not act as the owner

	firstWrite placement.Position // after its last promotion
	served     placement.Token    // the last one under which it has let clients in

	renewed time.Duration // when the last direct renewal that it has given runs out

	running *call
	last    call             // that has ended
	err     error            // of last
	state   holder.CopyState // after the last step that succeeded
	stated  call             // that step; its Role is "" if there is none
	serving bool             // clients may be let in: a step with Serve was the last to succeed, or came after it

	changed  time.Duration // when a step last differed from the one before
	due      time.Duration // when the last step is repeated
	failures int           // since the copy last did what it should
	failing  time.Duration // when the first of those steps began
	failedAt time.Duration // when the last one ended
	down     bool

	vitals vitals
	fill   fill

	standing *placement.Standing
}

// Advance returns what to do now. Call it when [Set.See] returns the copy, after [Copy.Done], when the input
// changes, and at [Action].Wake.
func (c *Copy) Advance(in Input) Action {
	if in.Down || c.down {
		c.failing = in.Now // failures say nothing about this copy
	}
	if in.Down != c.down {
		c.down, c.due = in.Down, in.Now
	}
	a := Action{Wake: Never}
	if c.owner != nil {
		c.seal = max(c.seal, c.owner.Replication.Seal)
	}
	c.steer(in, &a)
	switch want, ok := c.want(); {
	case c.running != nil:
		c.watch(in.Now, want, &a)
	case ok && a.reached(in.Now, c.startAt(want)):
		c.start(in, want, &a)
	}
	s := c.stand(in.Now)
	c.noteRenewing(in.Now, s, &a)
	if !reflect.DeepEqual(s, c.standing) {
		c.standing = s
	}
	a.Standing = c.standing
	return a
}

// reached reports whether t has come. If not, the copy is woken then.
func (a *Action) reached(now, t time.Duration) bool {
	if now < t {
		a.Wake = min(a.Wake, t)
	}
	return now >= t
}

// want returns the step that the copy needs now, if any.
func (c *Copy) want() (s holder.Step, ok bool) {
	s = c.sealedStep()
	switch {
	case c.lead != nil && c.lead.token > c.seal:
		return c.lead.step(c, s), true
	case c.serving, c.mayDrop() && c.sealsBeforeDrop():
		return s, true
	case c.asideID() != "", c.mayDrop():
		s.Role = holder.RoleDropped
		s.Aside = c.asideID()
		return s, c.exists
	case c.kept != nil:
		return c.keptStep(s)
	case !c.runs: // an orphan is left alone, but not while it follows
		return s, c.exists && c.last.Role != "" && !c.isSealed() && !c.isStopped()
	case c.isAboveCeiling():
	case c.mayFollow() && (c.isSealed() || c.err == nil && c.last.Role == holder.RoleReplica && c.last.Token == c.owner.Token):
		s.Role = holder.RoleReplica
		c.nameOwner(&s)
	}
	return s, true
}

// sealsBeforeDrop reports whether the copy must first stop following. It may enter the members again while its
// drop runs, and must confirm no write then. A step that follows is cancelled for the drop as usual.
func (c *Copy) sealsBeforeDrop() bool {
	return c.listed && c.last.Role == holder.RoleReplica && (c.running == nil || c.running.Role == holder.RoleSealed)
}

// sealedStep returns the step that seals the copy. Other steps add to it.
func (c *Copy) sealedStep() holder.Step {
	s := holder.Step{Replica: c.Replica, Role: holder.RoleSealed, Seal: c.seal}
	// An old state may be from before the copy entered, and must not give lost data a position
	// (docs/internals/rules.md#r6).
	s.Member = !c.current || c.kept != nil
	if c.owner == nil {
		if c.kept != nil {
			s.Acks = *c.kept.Spec.Acks
			s.Labels = c.kept.Spec.Labels.Map()
		}
		return s
	}
	r := c.owner.Replication
	s.Acks, s.Labels = r.Acks, c.chain.Spec.Labels.Map()
	s.Member = s.Member || r.Member(c.node) != nil
	for _, m := range r.Members {
		s.Members = append(s.Members, m.Node)
	}
	return s
}

func (c *Copy) nameOwner(s *holder.Step) {
	r := c.owner.Replication
	s.Token, s.From = c.owner.Token, r.From
	if m := r.Member(c.owner.Node); m != nil {
		s.Primary = m.Address
	}
}

// isMember reports whether the present state counts the copy.
func (c *Copy) isMember() bool { return c.listed && c.owner.Replication.Member(c.node) != nil }

// mayFollow reports whether another node leads, and counts this copy.
func (c *Copy) mayFollow() bool { return c.isMember() && c.otherLeads() }

// otherLeads reports whether another node is the primary of a listed copy.
func (c *Copy) otherLeads() bool {
	return c.current && !c.owner.Vacant() && c.owner.Node != c.node && c.owner.Token > c.seal
}

// isSealed reports whether the last step has sealed all tokens that have ended.
func (c *Copy) isSealed() bool {
	return c.err == nil && c.last.Role == holder.RoleSealed && c.state.Role == holder.RoleSealed && c.last.Seal == c.seal
}

// startAt returns when a step may begin. One that differs from the last does so at once, but after a
// failure only if others wait for it.
func (c *Copy) startAt(s holder.Step) time.Duration {
	if urgent(c.last.Step, s) && s.Role != holder.RoleDropped || c.err == nil && !reflect.DeepEqual(s, c.last.Step) {
		return 0
	}
	return c.due
}

// urgent reports whether next must not wait for the step before it.
func urgent(before, next holder.Step) bool {
	return before.Serve && !next.Serve || before.Token != 0 && before.Token <= next.Seal ||
		before.Role != holder.RoleDropped && next.Role == holder.RoleDropped
}

func (c *Copy) start(in Input, s holder.Step, a *Action) {
	if !reflect.DeepEqual(s, c.last.Step) {
		c.changed = in.Now
	}
	a.Step, a.Timeout = &s, longStep
	switch {
	case s.Role == holder.RolePrimary:
		a.Timeout = c.lead.starts(c, in, s)
	case c.last.Serve:
		a.Timeout = stopTimeout(c.lease)
	}
	c.running = &call{Step: s, began: in.Now, locksOut: c.serving && !s.Serve}
	c.exists = true
	c.serving = c.serving || s.Serve
	if s.Serve {
		c.served = s.Token
	}
	c.followed = max(c.followed, s.Token)
	a.reached(in.Now, in.Now+hangAfter)
}

// watch cancels the running step if it delays an urgent one.
func (c *Copy) watch(now time.Duration, want holder.Step, a *Action) {
	r := c.running
	a.reached(now, r.began+hangAfter)
	if !r.cancelled && urgent(r.Step, want) && a.reached(now, r.began+patience) {
		r.cancelled, a.Cancel = true, true
	}
}

// Done takes the result of the running step. It reports whether that may be news for the set, so that
// [Set.See] and [Set.Report] should be called.
func (c *Copy) Done(now time.Duration, state holder.CopyState, err error) (news bool) {
	s, before := *c.running, c.last
	if err == nil {
		err = cmp.Or(checkRole(s.Role, state.Role), checkBusy(s.Step, state))
	}
	c.running, c.last, c.err = nil, s, err
	if s.Aside != "" || s.Role != holder.RoleDropped {
		c.triedAside = s.Aside
	}
	if err != nil {
		if c.failures == 0 {
			c.failing = s.began
		}
		c.failures++
		c.failedAt, c.due = now, min(now+pollMin<<min(c.failures, 6), nextTick(now))
	} else {
		c.succeeded(now, s, state)
	}
	space := c.vitals.Space
	c.observe(now, state)
	if c.lead != nil && s.Role == holder.RolePrimary && s.Token == c.lead.token {
		c.lead.done(c, now)
	}
	_, reports := c.news()
	ends := s.Role == holder.RoleDropped || s.Role == holder.RoleStopped
	return reports || s.Role != before.Role || ends || c.staysBehind() || c.vitals.Space != space
}

func checkRole(asked, has holder.Role) error {
	switch has {
	case holder.RoleSealed, holder.RoleReplica, holder.RolePrimary:
		if asked != holder.RoleDropped && asked != holder.RoleStopped {
			return nil
		}
	case holder.RoleDropped, holder.RoleStopped:
		if asked == has {
			return nil
		}
	}
	return fmt.Errorf("the adapter answered a step with role %s with role %.40q", asked, has)
}

func (c *Copy) succeeded(now time.Duration, s call, state holder.CopyState) {
	if p := state.Position; p != nil {
		state.Position = new(*p) // the adapter may go on using its own
		state.Unproven = nil
	} else if p := state.Unproven; p != nil {
		state.Unproven = new(*p)
	}
	state.Address = cmp.Or(state.Address, c.state.Address)
	c.state, c.stated, c.serving, c.due = state, s, s.Serve, nextTick(now)
	if state.Busy { // the adapter has waited for its server, and the result must not get stale
		c.due = min(c.due, s.began+Tick)
	}
	if s.Role != holder.RoleSealed || !c.mayFollow() { // a replica is sealed after each failure
		c.failures = 0
	}
	behind := s.Role == holder.RoleReplica && (state.Position == nil || state.Position.Token != s.Token)
	if state.Role != s.Role || behind {
		c.poll(now, c.changed)
	}
	if s.Role == holder.RoleDropped {
		c.exists, c.fresh, c.state, c.stated = false, true, holder.CopyState{}, call{}
		c.found = false
		c.followed = 0
		c.setAside = s.Aside
		c.runs = false // until the set has looked again
	}
}

// poll repeats the last step soon, because the copy has been waiting for something since then.
func (c *Copy) poll(now, since time.Duration) {
	if waited := now - since; waited < pollFor {
		c.due = min(c.due, now+min(max(waited/10, pollMin), pollMax))
	}
}

func nextTick(now time.Duration) time.Duration { return now.Truncate(Tick) + Tick }

// stand returns the standing of the copy.
func (c *Copy) stand(now time.Duration) *placement.Standing {
	if !c.listed || !c.current || !c.exists {
		return nil
	}
	s := &placement.Standing{ID: c.ID, Address: c.state.Address, Position: c.state.Position}
	switch {
	case c.running != nil && now >= c.running.began+hangAfter:
		s.Error = fmt.Sprintf("a step with role %s has not ended for %v or more", c.running.Role, hangAfter)
	case c.err != nil && !c.last.cancelled:
		s.Error = placement.CleanWhy(c.err.Error())
	case c.running != nil && c.running.Role == holder.RoleDropped && c.stated.Role == holder.RoleReplica:
		// Its seal has failed. If it entered the members again, it could confirm writes that the drop then erases.
		s.Error = "it is being dropped, and may still follow the primary"
	case c.stated.Role == "" || c.stated.Role == holder.RoleStopped:
		return nil
	case c.wasKilled():
		s.Error = primaries.NoPositionYet + "its server was stopped to lock clients out"
	}
	s.Unproven = c.state.Unproven
	s.Vitals = c.vitals.Vitals
	s.Checked = c.checked()
	s.SetsAside = c.keepsData && c.features.SetsAside()
	if c.stated.Role == holder.RoleSealed && c.state.Role == holder.RoleSealed && !c.wasKilled() {
		s.Sealed = c.stated.Seal
		s.Unwritten = c.isUnwritten()
	}
	if c.lead != nil && c.stated.Role == holder.RolePrimary && c.state.Role == holder.RolePrimary {
		c.lead.stand(c, s)
	}
	return s
}

// wasKilled reports whether the last result is that of an adapter that has killed its server to lock clients out.
// It has had no time to read the position, so the lack of one does not mean that data is lost.
func (c *Copy) wasKilled() bool {
	return c.stated.locksOut && c.state.Role == holder.RoleSealed && c.state.Position == nil && c.state.Unproven == nil
}

// Serves reports whether the copy lets clients in under a token, and has said so a moment ago.
func (c *Copy) Serves(now time.Duration, token placement.Token) bool {
	return c.lead != nil && c.lead.token == token && c.lead.serves(c) && c.err == nil && now < c.stated.began+hangAfter
}
