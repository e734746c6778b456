package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file simulates services that own chains. What a process does with its lease is simpler than
// in package internal/keeper. The leader's side is real.

// clockError is by how much a process's clock may be slow. The leader's is as much too fast.
const clockError = 0.05

// service owns chains in one process of a node.
type service struct {
	runs    bool
	slow    float64               // how slow its clock is, 0 to clockError
	process placement.Incarnation // under which it got its lease
	until   placement.Time        // the true time at which its lease ends
	calls   map[placement.ChainID]*ownCall
	used    map[placement.ChainID]placement.Token // the last token that was used or given back
}

// ownCall is a running call of Own.
type ownCall struct {
	token placement.Token
	asked bool
	ends  placement.Time // when it returns after it was asked to yield
}

// restart begins a new process without ownership.
func (s *service) restart() {
	s.until, s.calls, s.used = placement.Never, map[placement.ChainID]*ownCall{}, map[placement.ChainID]placement.Token{}
}

// serve does what a process has done since the last step: it has renewed its lease, unless it
// was cut off or its state was old, and follows the state.
func (n *node) serve() error {
	s, w := &n.service, n.w
	if old := n.lingering; old != nil && old.process != 0 {
		n.renew(old, old.process)
	}
	if !n.up || !s.runs {
		return nil
	}
	m := w.Machine.View().Node(n.id)
	if n.reachable() && m != nil && m.Process == n.name() && !w.chance("owner's view stale", 6) {
		n.view = w.Machine.View()
		n.renew(s, m.Incarnation)
	}
	if m = n.view.Node(n.id); m == nil || m.Process != n.name() {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(s.calls)) {
		n.continues(id, s.calls[id], m.Incarnation)
	}
	return n.begins(m.Incarnation)
}

// renew renews the lease of the process. Its request may not be confirmed by a majority, and the
// answer may be lost.
func (n *node) renew(s *service, process placement.Incarnation) {
	w := n.w
	ttl, err := w.leader.Leases.Record(lessor.Renewal{Node: n.id, Incarnation: process, Check: "tcp"})
	if err == nil && w.term != nil {
		w.known(process).renewed = true
	}
	if err == nil {
		delete(w.dead, process) // it lingers
	}
	if err != nil && s == n.lingering && w.leader.Judges(process) {
		w.Verdicts["old process refused"]++
	}
	if err == nil && w.leader.Judges(process) {
		w.keepError(fmt.Errorf("one-owner: node %s is renewed while an entry about it is undecided", n.id))
	}
	if err != nil || w.chance("renewal not confirmed", 12) {
		return
	}
	w.leader.Leases.Confirm(process, w.Clock)
	if !w.chance("renewal lost", 12) {
		s.process = process
		s.until = w.now.Add(time.Duration(float64(ttl*9/10-100*time.Millisecond) * (1 + s.slow)))
	}
}

// continues goes on with a call, or ends it.
func (n *node) continues(id placement.ChainID, c *ownCall, process placement.Incarnation) {
	s, w, o := &n.service, n.w, n.view.Owner(id)
	switch {
	case o.Vacant() || o.Token != c.token || o.Incarnation != process:
		delete(s.calls, id)
	case w.now >= s.until:
		w.Faults["lease ended"]++
		n.giveBack(id, c.token, false)
	case o.Yielding != "" && !c.asked:
		c.asked, c.ends = true, w.now.Add(time.Duration(w.rng.IntN(10_000))*time.Millisecond)
	case c.asked && w.now >= c.ends:
		n.giveBack(id, c.token, false)
	case w.chance("service gave up", 200):
		n.giveBack(id, c.token, true)
	}
}

// begins starts a call for each chain that the process has been granted, and repeats the release of
// those that it has given back.
func (n *node) begins(process placement.Incarnation) error {
	s, w := &n.service, n.w
	var failed error
	n.view.OwnedOn(n.id).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		o := n.view.Owner(id)
		switch {
		case o.Incarnation != process || s.calls[id] != nil:
		case o.Token <= s.used[id] || o.Yielding != "":
			n.giveBack(id, o.Token, false)
		case w.now < s.until:
			s.used[id], s.calls[id] = o.Token, &ownCall{token: o.Token}
			w.note("%s owns %s with token %d", n.id, id, o.Token)
			failed = w.oneOwner(n, id, o.Token)
		}
		return failed == nil
	})
	return failed
}

// giveBack ends a call and releases its chain. The release may be late or lost.
func (n *node) giveBack(id placement.ChainID, token placement.Token, gaveUp bool) {
	w := n.w
	release := fsm.Release{Chain: id, Token: token, Failed: gaveUp}
	if c := n.service.calls[id]; c != nil && n.view.FeatureLevel >= feature.Unsaved {
		release.Ending = fsm.EndingAborted
		if c.asked && w.now >= c.ends {
			release.Ending = fsm.EndingYielded
		}
		switch {
		case n.view.FeatureLevel < feature.GiveWay:
		case !c.asked, w.chance("hand-over canceled", 5):
			release.Ending = fsm.EndingInterrupted
		case w.chance("hand-over failed", 2):
			release.Ending = fsm.EndingAborted
		}
	}
	delete(n.service.calls, id)
	n.service.used[id] = token
	at := w.now
	switch {
	case w.chance("release lost", 10):
		return
	case w.chance("release late", 10):
		at = at.Add(time.Duration(1+w.rng.IntN(30)) * time.Second)
	}
	w.deliveries = append(w.deliveries, delivery{at, n, fsm.Op{
		Actor: string(n.id), Reason: "release", Body: &fsm.ReleaseOwners{Items: []fsm.Release{release}},
	}})
}

// oneOwner checks the invariants one-owner and token-grows when n begins to own a chain.
func (w *World) oneOwner(n *node, id placement.ChainID, token placement.Token) error {
	if token <= w.tokens[id] {
		return fmt.Errorf("token-grows: node %s owns chain %s with token %d after %d", n.id, id, token, w.tokens[id])
	}
	w.tokens[id] = token
	for _, other := range w.nodes {
		if c := other.service.calls[id]; other != n && other.up && c != nil && w.now < other.service.until {
			return fmt.Errorf("one-owner: nodes %s and %s own chain %s with the tokens %d and %d", other.id, n.id, id, c.token, token)
		}
	}
	return nil
}

// leaseHasEnded checks that no process still relies on a lease that the leader expires.
func (w *World) leaseHasEnded(process placement.Incarnation) error {
	for _, n := range w.nodes {
		s, runs := &n.service, n.up
		if n.lingering != nil && n.lingering.process == process {
			s = n.lingering
			runs = true
		}
		if runs && s.process == process && w.now < s.until {
			return fmt.Errorf("one-owner: the lease of node %s expires %v before its end", n.id, s.until.Sub(w.now))
		}
	}
	return nil
}

func (w *World) renewedLately(v *fsm.View, n *placement.Node) bool {
	return w.leader.Leases.MayGrant(n, w.Clock, v.LeaseTTL())
}

// turnsMax is how many turns a vacant chain may have a candidate.
const turnsMax = 20

// noOrphans checks the invariant no-orphaned-chain after a turn of the leader: a vacant chain
// with a candidate gets an owner within a few turns, and what a dead process owned is free once
// leaseMax has passed. That is the longest lease in the state that the leader acted on: the turn
// itself may have shortened it. What a leader has proposed may be late, so the turns count from
// the last proposal that was not. If the outcome of an entry about the process was unknown, its lease
// expires in the pass after the one that has learned it (docs/internals/rules.md#o4).
func (w *World) noOrphans(leaseMax time.Duration) error {
	v := w.Machine.View()
	if v.Owners == nil || len(w.late) > 0 {
		w.waiting = map[placement.ChainID]int{}
		return nil
	}
	v.OwnedOn("").Ascend("", func(id placement.ChainID, _ struct{}) bool {
		w.waiting[id]++
		if !w.hasCandidate(v, id) {
			delete(w.waiting, id)
		}
		return true
	})
	for _, id := range slices.Sorted(maps.Keys(w.waiting)) {
		if !v.Owner(id).Vacant() {
			delete(w.waiting, id)
		} else if w.waiting[id] > turnsMax {
			return fmt.Errorf("no-orphaned-chain: chain %s has had a candidate for %d turns and no owner: %s", id, turnsMax, v.WhyVacant(v.Chain(id)))
		}
	}
	var failed error
	v.Leases.Ascend(0, func(process placement.Incarnation, lease placement.Lease) bool {
		n, m := w.node(lease.Node), v.Node(lease.Node)
		if n.up && m != nil && m.Process == n.name() && m.Incarnation == process {
			delete(w.dead, process)
			return true
		}
		if _, seen := w.dead[process]; !seen {
			w.dead[process] = w.Clock
		}
		gone := w.Clock.Sub(max(w.dead[process], w.steady))
		if gone > leaseMax && !w.leader.JustLearned(process) {
			failed = fmt.Errorf("no-orphaned-chain: process %d of node %s ended %v ago and owns %d chains", process, lease.Node, gone, lease.Chains)
		}
		return failed == nil
	})
	return failed
}

// hasCandidate reports whether a node could own a vacant chain now.
func (w *World) hasCandidate(v *fsm.View, id placement.ChainID) bool {
	c := v.Chain(id)
	return slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		return v.MayOwn(c, h.Node).OK() && w.renewedLately(v, v.Node(h.Node)) && v.Owner(id).BackedOff(h.Node, w.Clock) == nil
	})
}

// allOwned checks, after the cluster has come to rest, that each chain that needs an owner
// has one which acts, if there is a candidate.
func (w *World) allOwned() error {
	v := w.Machine.View()
	for _, c := range w.chains() {
		o := v.Owner(c.ID)
		switch {
		case c.Spec.Owned != (o != nil):
			return fmt.Errorf("no-orphaned-chain: chain %s has owned %t and the owner %+v", c.ID, c.Spec.Owned, o)
		case o == nil || o.Vacant() && !w.hasCandidate(v, c.ID):
			continue
		case o.Vacant() || o.Yielding != "":
			return fmt.Errorf("no-orphaned-chain: chain %s is at rest with the owner %+v: %s", c.ID, *o, w.onDisks(c.ID))
		}
		if call := w.node(o.Node).service.calls[c.ID]; call == nil || call.token != o.Token {
			return fmt.Errorf("no-orphaned-chain: node %s does not act as the owner of chain %s", o.Node, c.ID)
		}
	}
	return nil
}
