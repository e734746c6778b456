package invariant

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// decision checks one new record of the history.
func (s *step) decision(r *placement.Record) error {
	if r == nil || r.Verdict != placement.Accepted {
		return nil
	}
	d := r.Decision
	s.k.Decisions[string(d.Cause)+" "+string(d.Kind)]++
	if d.Cause == placement.CauseOwner {
		return nil // see owner
	}
	if _, decides := s.op.Body.(*fsm.Decide); decides && d.ChainRevision != s.before.Chain(d.Chain).Revision {
		return fmt.Errorf("stale-batch: a decision made at revision %d of chain %s was accepted at %d", d.ChainRevision, d.Chain, s.before.Chain(d.Chain).Revision)
	}
	for _, check := range []func(placement.Decision) error{s.budgets, s.mayBegin, s.target, s.resources, s.isolated} {
		if err := check(d); err != nil {
			return err
		}
	}
	switch d.Kind {
	case placement.KindAssign:
		return s.assigned(d)
	case placement.KindOpenMove:
		return s.moveOpened(d)
	case placement.KindComplete:
		return s.completed(d)
	default: // cancelled moves and drops are checked in chain
		return nil
	}
}

// begins reports whether the decision assigns a copy or opens a move.
func begins(d placement.Decision) bool {
	return d.Kind == placement.KindAssign || d.Kind == placement.KindOpenMove
}

// mayBegin checks that restore guard, freeze and repair pause are respected
// (docs/internals/rules.md#s5, #s12).
func (s *step) mayBegin(d placement.Decision) error {
	if !begins(d) {
		return nil
	}
	b := s.before.Chain(d.Chain)
	alive, _, _ := count(s.before, b)
	supplies := d.Kind == placement.KindAssign && b.AwaitsContent && b.Content != nil && s.before.LiveCount(b) == 0
	refills := b.MoveByID(d.Move) != nil
	if asked, ok := s.op.Body.(*fsm.Decide); ok {
		if m := b.MoveByID(asked.Decision.Move); m != nil && m.Mode == placement.EvictFirst && m.ToEpoch == 0 {
			refills = true // possibly as a repair, because the recorded target is no longer eligible
		}
	}
	switch {
	case s.before.RestoreGuard != nil:
		return fmt.Errorf("restore-guard: %s of chain %s is accepted while a restore waits for %v", d.Kind, d.Chain, s.before.RestoreGuard)
	case s.before.Freeze != nil && d.Cause != placement.CauseForced && !refills && !supplies:
		return fmt.Errorf("freeze: %s %s of chain %s is accepted while frozen", d.Cause, d.Kind, d.Chain)
	case s.before.RepairPause != nil && d.Cause == placement.CauseRepair && b.MoveByID(d.Move) == nil && b.EverReady && alive != 1:
		return fmt.Errorf("repair-pause: chain %s, with %d live copies, is repaired during a repair pause", d.Chain, alive)
	}
	return nil
}

// target checks that a copy is assigned only to an eligible node with enough space
// (docs/internals/rules.md#s10).
func (s *step) target(d placement.Decision) error {
	if !begins(d) {
		return nil
	}
	n := s.before.Node(d.To)
	if n == nil || n.State != placement.NodeAlive || n.Eligibility != placement.Eligible || n.Absence != nil || !n.Inventoried || n.Weight == 0 || n.NoSpace {
		return fmt.Errorf("eligible: chain %s is assigned to node %s, which is not eligible: %+v", d.Chain, d.To, n)
	}
	if s.before.Chain(d.Chain).Holder(d.To) != nil {
		return fmt.Errorf("eligible: chain %s is assigned to node %s, which already holds it", d.Chain, d.To)
	}
	if acks := s.before.Chain(d.Chain).Spec.Acks != nil; acks != hasAdapter(n) && s.before.FeatureLevel >= placement.ReplicationLevel {
		return fmt.Errorf("eligible: chain %s (acks: %t) is assigned to node %s (adapter: %t)", d.Chain, acks, d.To, !acks)
	}
	// The built-in store keeps both copies (docs/internals/rules.md#s38).
	both := s.before.FeatureLevel >= feature.Steady && s.before.Chain(d.Chain).EverReady && n.EmptyReady()
	if own := foreignOn(s.before, d.To, d.Chain); len(own) > 0 && !both {
		return fmt.Errorf("existing-data: chain %s is assigned to node %s, which has unadopted data of it: %+v", d.Chain, d.To, own)
	}
	if s.mustKeep(d.Chain, d.To) && !both {
		return fmt.Errorf("existing-data: chain %s is assigned to node %s, which keeps an unsaved copy", d.Chain, d.To)
	}
	if u := s.after.Usage(d.To); n.CapacityBytes > 0 && u.ReservedBytes > 0 && u.UsedBytes+u.ReservedBytes > n.CapacityBytes {
		return fmt.Errorf("capacity: node %s is over capacity: %d bytes used and %d reserved of %d", d.To, u.UsedBytes, u.ReservedBytes, n.CapacityBytes)
	}
	return nil
}

// assigned checks that no copy is made from nothing, and that there are not too many.
func (s *step) assigned(d placement.Decision) error {
	b := s.before.Chain(d.Chain)
	if d.Source == "" && b.EverReady && !b.AwaitsContent && b.Spec.Acks == nil {
		return fmt.Errorf("acked-is-kept: chain %s, which has had a copy, gets one without a source on %s", d.Chain, d.To)
	}
	_, _, listed := count(s.before, b)
	if m := b.Rebalance(); m != nil && m.Phase != placement.MoveDropping {
		if h := b.Holder(m.From); h != nil && h.Phase != placement.Dropping && !h.Lost {
			listed-- // a victim does not count (docs/internals/rules.md#s8)
		}
	}
	if listed >= b.Spec.Desired {
		return fmt.Errorf("one-rebalance: chain %s gets another copy although none is missing: %s", d.Chain, describe(s.before, b))
	}
	return s.notTooMany(d)
}

// notTooMany checks the limit of docs/internals/rules.md#s7.
func (s *step) notTooMany(d placement.Decision) error {
	a := s.after.Chain(d.Chain)
	if alive, pulling, _ := count(s.after, a); alive+pulling > a.Spec.Desired+1 {
		return fmt.Errorf("one-rebalance: chain %s has %d live and %d pulling copies after an assignment, desired is %d", d.Chain, alive, pulling, a.Spec.Desired)
	}
	return nil
}

// moveOpened checks cooled, no-return and one-rebalance.
func (s *step) moveOpened(d placement.Decision) error {
	b, now := s.before.Chain(d.Chain), s.after.Now
	if m := b.Rebalance(); m != nil {
		return fmt.Errorf("one-rebalance: chain %s already had move %d when another was opened", d.Chain, m.ID)
	}
	cooldown := s.before.Config.CooldownFor(b.Spec)
	if last, ok := s.k.lastMoves[d.Chain]; ok && d.Cause == placement.CauseBalance && now.Sub(last) < cooldown {
		return fmt.Errorf("cooled: chain %s is moved by balance %v after its last rebalance, the cooldown is %v", d.Chain, now.Sub(last), cooldown)
	}
	if last, ok := s.k.constraintMoves[d.Chain]; ok && d.Cause == placement.CauseConstraint && now.Sub(last) < s.before.Config.ConstraintCooldown {
		return fmt.Errorf("cooled: chain %s is moved by constraint %v after the last time, the cooldown is %v", d.Chain, now.Sub(last), s.before.Config.ConstraintCooldown)
	}
	ban := time.Duration(s.before.Config.ReturnBanCooldowns.Cooldowns()) * cooldown
	at, left := s.k.departures[d.Chain][d.From][d.To]
	if left && d.Cause == placement.CauseBalance && now < at.Add(ban) && s.k.operatorChanged[d.To] <= at {
		return fmt.Errorf("no-return: balance moves a copy of chain %s back to node %s %v after moving it off there, the cooldown is %v", d.Chain, d.To, now.Sub(at), cooldown)
	}
	s.stamp(d)
	for _, m := range s.after.Chain(d.Chain).Moves {
		if m.From == d.From {
			s.k.opened[m.ID] = d
		}
	}
	if d.Mode == placement.PlaceFirst {
		return s.notTooMany(d)
	}
	return nil
}

// stamp records a move with a victim: when the cooldown starts, and where balance may not
// return the copy to. A return ban ends when the chain is moved for another cause, or when
// balance moves the chain again after ten cooldowns.
func (s *step) stamp(d placement.Decision) {
	now := s.after.Now
	s.k.lastMoves[d.Chain] = now
	if d.Cause == placement.CauseConstraint {
		s.k.constraintMoves[d.Chain] = now
	}
	if d.Cause != placement.CauseBalance {
		delete(s.k.departures, d.Chain)
		return
	}
	all := s.k.departures[d.Chain]
	if all == nil {
		all = departures{}
		s.k.departures[d.Chain] = all
	}
	cooldown := s.before.Config.CooldownFor(s.before.Chain(d.Chain).Spec)
	for _, list := range all {
		maps.DeleteFunc(list, func(_ placement.NodeID, at placement.Time) bool { return now >= at.Add(10*cooldown) })
	}
	if all[d.To] == nil {
		all[d.To] = map[placement.NodeID]placement.Time{}
	}
	maps.Copy(all[d.To], all[d.From])
	all[d.To][d.From] = now
}

// completed checks lands-where-said, and records the drop of the victim.
func (s *step) completed(d placement.Decision) error {
	if d.From == "" {
		return nil
	}
	if d.Mode == placement.PlaceFirst {
		s.stamp(d) // its victim starts to drop now
	}
	said, ok := s.k.opened[d.Move]
	if !ok {
		return fmt.Errorf("lands-where-said: move %d of chain %s is complete but was never opened", d.Move, d.Chain)
	}
	delete(s.k.opened, d.Move)
	h := s.after.Chain(d.Chain).Holder(d.To)
	if d.To != said.To || h == nil || h.Phase != placement.Ready {
		return fmt.Errorf("lands-where-said: move %d of chain %s was opened to %s but is complete on %s", d.Move, d.Chain, said.To, d.To)
	}
	return nil
}

// budgets checks that a new move fits the configured budgets.
func (s *step) budgets(d placement.Decision) error {
	if !begins(d) {
		return nil
	}
	cfg, open := s.before.Config, s.after.OpenMoves
	opened := open.Total > s.before.OpenMoves.Total
	u, movesIn := s.after.Usage(d.To), cfg.NodeMovesInMax
	if d.Cause == placement.CauseDrain && s.before.FeatureLevel >= feature.Drains {
		movesIn++
	}
	switch {
	case !opened:
		return nil
	case open.Total > cfg.MovesMax:
		return fmt.Errorf("budgets: %d moves are open, moves_max is %d", open.Total, cfg.MovesMax)
	case d.From != "" && cfg.MovesMax > 1 && open.Total-open.Repair == cfg.MovesMax &&
		s.before.FeatureLevel >= feature.RepairReserve:
		return fmt.Errorf("budgets: moves with a victim use up moves_max (%d), repair has no room", cfg.MovesMax)
	case d.Cause == placement.CauseBalance && open.Balance > cfg.BalanceMovesMax:
		return fmt.Errorf("budgets: %d balance moves are open, balance_moves_max is %d", open.Balance, cfg.BalanceMovesMax)
	case d.Cause == placement.CauseDrain && open.Drain > cfg.DrainMovesMax:
		return fmt.Errorf("budgets: %d drain moves are open, drain_moves_max is %d", open.Drain, cfg.DrainMovesMax)
	case d.From == "" && u.RepairsIn > cfg.RepairMovesInMax:
		return fmt.Errorf("budgets: node %s has %d repairs in, repair_moves_in_max is %d", d.To, u.RepairsIn, cfg.RepairMovesInMax)
	case d.From != "" && u.MovesIn > movesIn:
		return fmt.Errorf("budgets: node %s has %d moves in, node_moves_in_max is %d", d.To, u.MovesIn, cfg.NodeMovesInMax)
	case d.From != "" && s.after.Usage(d.From).MovesOut > cfg.NodeMovesOutMax:
		return fmt.Errorf("budgets: node %s has %d moves out, node_moves_out_max is %d", d.From, s.after.Usage(d.From).MovesOut, cfg.NodeMovesOutMax)
	}
	return nil
}

// Accounting compares the totals in the state with those computed from its chains and owners.
func Accounting(v *fsm.View) error {
	if err := cmp.Or(measured(v), owners(v), uses(v), pools(v)); err != nil {
		return err
	}
	want := map[placement.NodeID]placement.Usage{}
	var open placement.OpenMoves
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		for i := range c.Holders {
			h := &c.Holders[i]
			u := want[h.Node]
			switch h.Phase {
			case placement.Pulling:
				u.Pulling, u.Weight = u.Pulling+1, u.Weight+c.Spec.Weight
				u.ReservedBytes += max(c.SizeBytes(), h.SizeBytes)
			case placement.Ready:
				u.Ready, u.Weight, u.UsedBytes = u.Ready+1, u.Weight+c.Spec.Weight, u.UsedBytes+h.SizeBytes
			case placement.Dropping:
				u.Dropping, u.UsedBytes = u.Dropping+1, u.UsedBytes+h.SizeBytes
			}
			if h.Unconfirmed {
				u.Unconfirmed++
			}
			if h.Lost {
				u.Lost++
			}
			want[h.Node] = u
		}
		for _, m := range c.Moves {
			if !fsm.Booked(&m) {
				continue
			}
			open.Total++
			if m.Cause == placement.CauseBalance {
				open.Balance++
			}
			if m.Cause == placement.CauseDrain {
				open.Drain++
			}
			to, from := want[m.To], want[m.From]
			if m.From == "" {
				open.Repair++
				to.RepairsIn++
			} else {
				to.MovesIn++
				from.MovesOut++
				want[m.From] = from
			}
			want[m.To] = to
		}
		return true
	})
	if open != v.OpenMoves {
		return fmt.Errorf("accounting: the state counts %+v, its chains have %+v", v.OpenMoves, open)
	}
	for node, u := range want {
		if v.Usage(node) != u {
			return fmt.Errorf("accounting: the state counts %+v on %s, its chains add up to %+v", v.Usage(node), node, u)
		}
	}
	if v.Usages.Len() > len(want) {
		return fmt.Errorf("accounting: the state counts %d nodes, its chains use %d", v.Usages.Len(), len(want))
	}
	return nil
}
