package testcluster_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
)

func hasSlot(state *holder.CopyState) {
	state.Warning = "not replicated: logical slot orders; something else"
}

// shun makes the rebalancer want both the primary and the copy away from a node.
func (s *stores) shun(node int, ownerCooldown string) {
	s.t.Helper()
	s.must(s.Client().PatchConfig(s.t.Context(), map[string]any{"cooldown": "1s", "owner_cooldown": ownerCooldown}))
	s.must(s.Client().PutScores(s.t.Context(), "", []api.ScoreRow{{Node: string(s.ID(node)), Score: 0.01}}, time.Hour))
}

// wantPlan checks whether a forecast changes an owner, and that it warns.
func (s *stores) wantPlan(change api.PlanChange, changesOwner bool, warning string) {
	s.t.Helper()
	plan, err := s.Client().Plan(s.t.Context(), api.PlanRequest{PlanChange: change})
	s.must(plan, err)
	warns := slices.ContainsFunc(plan.Warnings, func(w string) bool { return strings.Contains(w, warning) })
	if !warns || (plan.OwnerChanges > 0) != changesOwner {
		s.t.Errorf("the plan for %+v changes %d owners, and warns %q", change, plan.OwnerChanges, plan.Warnings)
	}
}

// R5: balance leaves a primary that has what is not replicated, and says why, until that is gone.
func TestR5UnreplicatedStays(t *testing.T) {
	withEdits(t, func(s *stores, edits *sync.Map, _ int) {
		old := s.Owner(db)
		edits.Store(old, hasSlot)
		s.Advance(3 * time.Second)
		s.shun(old, "1s")
		s.Advance(20 * time.Second)
		if moves := s.View(s.Leader()).Chain(db).LastRebalance; s.Owner(db) != old || moves != 0 {
			s.t.Fatalf("node %d is the primary after node %d, and the last move was at %v", s.Owner(db), old, moves)
		}
		why, err := s.Client().Explain(s.t.Context(), db)
		s.must(why, err)
		if !strings.HasSuffix(why.Text, "has what is not replicated: logical slot orders") {
			s.t.Errorf("the explanation is %q", why.Text)
		}
		s.wantPlan(api.PlanChange{}, false, "balance leaves chain db alone")
		s.wantPlan(api.PlanChange{Drain: []string{string(s.ID(old))}}, true, "chain db loses its primary")

		edits.Delete(old)
		s.next(old)
	})
}

// R5: a move of balance that began earlier does not take such a primary either, but a drain does.
func TestR5UnreplicatedEndsAMove(t *testing.T) {
	withEdits(t, func(s *stores, edits *sync.Map, spare int) {
		old := s.Owner(db)
		edits.Store(spare, func(state *holder.CopyState) { state.Position = nil })
		s.shun(old, "1h")
		isMoving := func() bool { return s.View(s.Leader()).Chain(db).Rebalance() != nil }
		s.WaitFor("the copy of the primary moves", time.Minute, isMoving)
		edits.Store(old, hasSlot)
		s.Advance(3 * time.Second)
		edits.Delete(spare)
		s.Advance(10 * time.Second)
		if primary := s.whole(3); primary != old {
			s.t.Fatalf("node %d is the primary after node %d", primary, old)
		}

		s.must(s.Client().Drain(s.t.Context(), string(s.ID(old)), 0, "test"))
		s.next(old)
	})
}

// R5: nor is such a primary handed over because its node owns more than its share.
func TestR5UnreplicatedOutweighsShares(t *testing.T) {
	withEdits(t, func(s *stores, edits *sync.Map, _ int) {
		old := s.Owner(db)
		edits.Store(old, hasSlot)
		for i := range 15 {
			s.must(s.Client().PutChain(s.t.Context(), fmt.Sprint("t", i), api.Spec{Desired: new(4), Acks: new(1)}))
		}
		s.Advance(5 * time.Second)
		owned := func() int { return s.View(s.Leader()).OwnedOn(s.ID(old)).Len() }
		before := owned()
		s.must(s.Client().PatchConfig(s.t.Context(), map[string]any{"owner_cooldown": "1s"}))
		s.must(s.Client().SetWeight(s.t.Context(), string(s.ID(old)), 0.01, "test"))
		s.Advance(5 * time.Second)
		if owned() < before {
			s.t.Fatalf("the node owns %d of its %d chains", owned(), before)
		}
		edits.Delete(old)
		s.WaitFor("the node hands over", time.Minute, func() bool { return owned() < before })
	})
}
