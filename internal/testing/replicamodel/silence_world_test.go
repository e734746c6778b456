package replicamodel

import (
	"math/bits"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// This file is a second model, with a clock, for R11. It follows one token, whose primary is on machine 0: a
// later one exists only once this one can never serve again. Times are what is left, in ticks.

// Lengths of a lease.
const (
	shortLease = 1
	longLease  = 2
)

// lapse is a way to break R11.
type lapse int

const (
	noLapse lapse = iota
	sealCountsAtOnce
	renewsAfterEnd
	renewsBeforeCurrent
	oneRenewalLess
	restartForgets
	restartTrustsLease
	restartTrustsSetting
	oldPrimaryDoesNotWait
	blankPrimaryCounts
	primarySkipsDisk
	memberSkipsDisk
	leavingRenews
	leavesWhileCounted
)

// settings is the replicated state.
type settings struct {
	ended     bool
	members   group
	continues bool
	ttl       uint8
	directTTL uint8
}

// agent is the newest process of a node.
type agent struct {
	view     settings
	current  bool  // it has read the leader's present state since it started
	age      uint8 // up to longLease
	promised uint8
	blank    bool  // its copy has no position
	zombie   uint8 // an earlier process runs on without the volume, and would renew for so long

	sealed, renewing bool // what the leader has last heard from the node
}

// leaseState is everything that changes.
type leaseState struct {
	now    settings
	agents [machinesMax]agent
	events uint8

	// These are of the process that has the token.
	view     settings
	lease    uint8 // from members; the leader's lasts until the token ends
	got      [machinesMax]uint8
	leaving  group
	detached bool // from its volume
	replaced bool // another machine has its name
}

// leaseWorld is what stays the same during a search.
type leaseWorld struct {
	*model
	lapse  lapse
	events uint8 // how many restarts and changes may happen
}

func (w leaseWorld) first() leaseState {
	s := leaseState{now: settings{members: only(w.copies) - 1, continues: true, ttl: longLease, directTTL: longLease}}
	s.view = s.now
	for i := range w.machines {
		s.agents[i] = agent{view: s.now, current: true, age: longLease}
	}
	s.agents[0].current = false // until a later process takes its place
	return s
}

// leaseStep is something that may happen to the machine x. It reports whether that is possible.
type leaseStep struct {
	do      func(w leaseWorld, s *leaseState, x int) bool
	isEvent bool
}

func leaseSteps() []leaseStep {
	return []leaseStep{
		{leaseWorld.tick, false},
		{leaseWorld.learn, false},
		{leaseWorld.renew, false},
		{leaseWorld.expire, false},
		{leaseWorld.commitLeave, false},
		{leaseWorld.beginLeave, true},
		{leaseWorld.join, true},
		{leaseWorld.reboot, true},
		{leaseWorld.moveVolume, true},
		{leaseWorld.loseDisk, true},
		{leaseWorld.changeLease, true},
		{leaseWorld.changeSetting, true},
	}
}

func less(ticks uint8) uint8 { return max(ticks, 1) - 1 }

func (w leaseWorld) tick(s *leaseState, x int) bool {
	if x != 0 {
		return false
	}
	s.lease = less(s.lease)
	for i := range w.machines {
		a := &s.agents[i]
		s.got[i] = less(s.got[i])
		a.promised = less(a.promised)
		a.age = min(a.age+1, longLease)
	}
	return true
}

// The leader.

func (leaseWorld) expire(s *leaseState, x int) bool {
	s.now.ended = true
	return x == 0
}

func (leaseWorld) changeLease(s *leaseState, x int) bool {
	s.now.ttl = shortLease + longLease - s.now.ttl
	return x == 0
}

func (leaseWorld) changeSetting(s *leaseState, x int) bool {
	s.now.continues = !s.now.continues
	return x == 0
}

func (leaseWorld) join(s *leaseState, x int) bool {
	possible := !s.now.ended && !s.now.members.has(x) && !s.leaving.has(x)
	s.now.members |= only(x)
	return possible
}

func (w leaseWorld) commitLeave(s *leaseState, x int) bool {
	s.now.members &^= only(x)
	return !s.now.ended && s.leaving.has(x) && bits.OnesCount8(uint8(s.now.members)) > w.acks
}

// The primary.

func (w leaseWorld) beginLeave(s *leaseState, x int) bool {
	s.leaving |= only(x)
	return x != 0 && s.view.members.has(x) && (s.lease == 0 || w.lapse == leavesWhileCounted)
}

// renew asks the member x. A delay would only shorten the lease, which is counted from before the request.
func (w leaseWorld) renew(s *leaseState, x int) bool {
	if x == 0 || !s.view.continues || (s.detached && w.lapse != primarySkipsDisk) {
		return false
	}
	a := &s.agents[x]
	knows := a.current || w.lapse == renewsBeforeCurrent
	unsealed := !a.view.ended || w.lapse == renewsAfterEnd
	switch {
	case a.zombie > 0:
		s.got[x] = max(s.got[x], min(s.view.ttl, a.zombie))
	case knows && unsealed && a.view.continues && a.view.members.has(x):
		ttl := min(s.view.ttl, a.view.directTTL)
		a.promised = max(a.promised, ttl)
		s.got[x] = max(s.got[x], ttl)
	default:
		return false
	}
	ends := make([]uint8, w.machines)
	for i := range w.machines {
		if s.view.members.has(i) && (!s.leaving.has(i) || w.lapse == leavingRenews) {
			ends[i] = s.got[i]
		}
	}
	slices.Sort(ends)
	needed := w.acks
	if w.lapse == oneRenewalLess {
		needed = max(needed-1, 1)
	}
	s.lease = max(s.lease, ends[len(ends)-needed])
	return true
}

// Any node.

// learn lets a process read the present state, and tell the leader its seal. A primary that learns of its end
// stops, so there is nothing left to check.
func (w leaseWorld) learn(s *leaseState, x int) bool {
	if x == 0 && !s.detached && !s.replaced {
		s.view = s.now
		return !s.now.ended
	}
	a := &s.agents[x]
	a.view = s.now
	a.current = true
	if !a.view.ended {
		return true
	}
	forgotten := a.view.directTTL
	switch {
	case w.lapse == restartForgets && x != 0, w.lapse == oldPrimaryDoesNotWait && x == 0:
		forgotten = 0
	case w.lapse == restartTrustsSetting && !a.view.continues:
		forgotten = 0
	case w.lapse == restartTrustsLease:
		forgotten = a.view.ttl
	}
	a.sealed = true
	a.renewing = (a.promised > 0 || a.age < forgotten) && w.lapse != sealCountsAtOnce
	return true
}

// reboot starts another process on a member, with an old state.
func (w leaseWorld) reboot(s *leaseState, x int) bool {
	a := &s.agents[x]
	a.view = w.first().now
	a.current = false
	a.age = 0
	a.promised = 0
	return x != 0
}

// moveVolume starts the node on another machine, while its process runs on.
func (w leaseWorld) moveVolume(s *leaseState, x int) bool {
	a := &s.agents[x]
	if x == 0 {
		s.detached = true
	} else if w.lapse == memberSkipsDisk && a.current && !a.view.ended {
		a.zombie = a.view.directTTL
	}
	w.reboot(s, x)
	return !s.replaced || x != 0
}

// loseDisk starts a member empty. For the primary, it is a new machine that takes the name of a removed one.
func (w leaseWorld) loseDisk(s *leaseState, x int) bool {
	w.reboot(s, x)
	s.agents[x].blank = true
	s.replaced = s.replaced || x == 0
	return true
}

// overlaps reports whether the real rules allow a grant while the primary has a lease.
func (w leaseWorld) overlaps(s *leaseState) bool {
	if !s.now.ended || s.lease == 0 {
		return false
	}
	r := &placement.Replication{Acks: w.acks, Seal: 1, Primary: w.ids[0], DirectTTL: time.Duration(s.now.directTTL)}
	for i, id := range w.ids {
		if s.now.members.has(i) {
			r.Members = append(r.Members, placement.Member{Node: id})
		}
	}
	w.owner.Replication = r
	standings := func(_ placement.ChainID, node placement.NodeID) *placement.Standing {
		a := &s.agents[slices.Index(w.ids, node)]
		if !a.sealed {
			return nil
		}
		told := &placement.Standing{Sealed: 1, Renewing: a.renewing}
		if !a.blank || w.lapse == blankPrimaryCounts {
			told.Position = &placement.Position{Token: 1}
		}
		return told
	}
	next := w.view.NextPrimary(w.chain, w.view.Seals(w.chain, standings), func(*placement.Node) int { return 1 })
	// The removal of the primary's node has named its machine, and nothing else can.
	forced := !s.replaced && len(w.view.MayStillServe(w.chain, standings)) == 0
	return next != nil || forced
}
