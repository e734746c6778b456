package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// healMax is how long the liveness phase may take. It ends when nothing has been
// decided for longer than any timer: quietShort, or quietLong if the ban on returns,
// which lasts ten cooldowns, must expire too.
const (
	healMax    = 12 * time.Hour
	quietShort = 12 * time.Minute
	quietLong  = 65 * time.Minute
	stepMin    = 500 * time.Millisecond
	stepMax    = 30 * time.Second
	pullLeft   = time.Second
)

// heal ends all faults, and makes every node eligible with full weight.
func (w *World) heal() {
	w.healed = true
	w.late = nil
	w.saved = nil
	w.skew = 0
	w.scorers.Install(scorer.New())
	w.note("heal")
	w.keepError(w.raise())
	w.cure()
	for _, n := range w.nodes {
		n.cut = false
		n.deaf = false
		if !n.up {
			n.start()
		}
		for i := range n.pulls {
			n.pulls[i].done = min(n.pulls[i].done, w.now.Add(pullLeft))
		}
		for _, op := range []fsm.Body{
			&fsm.SetWeight{Node: n.id, Weight: placement.ScoreOne},
			&fsm.SetEligibility{Node: n.id, Eligibility: placement.Eligible},
			&fsm.EndMaintenance{Node: n.id},
		} {
			w.keepError(w.apply(fsm.Op{Actor: "operator", Reason: "heal", Body: op}))
		}
	}
}

// settle goes on until nothing has been decided for longer than any timer. Then every
// chain must have its copies. Steps grow while nothing happens.
func (w *World) settle() error {
	enough := quietShort
	if w.Seed%16 == 0 {
		enough = quietLong
	}
	quiet, end, step := w.now, w.now.Add(healMax), stepMin
	if w.contradictory {
		end = w.now.Add(quietShort + time.Minute)
	}
	decided := w.Machine.View().Decided()
	for w.now < end {
		revision := w.Machine.View().Revision
		if err := w.step(step); err != nil {
			return err
		}
		if err := errors.Join(w.admit(), w.choose()); err != nil {
			return err
		}
		step = min(2*step, stepMax)
		if w.Machine.View().Revision != revision {
			step = stepMin
		}
		if d := w.Machine.View().Decided(); d != decided {
			decided, quiet = d, w.now
		}
		if w.now.Sub(quiet) >= enough {
			if err := errors.Join(w.refilled(), w.allOwned(), w.recovered()); err != nil {
				return err
			}
			return w.examine()
		}
	}
	if w.contradictory {
		return nil
	}
	return fmt.Errorf("quiet: decisions are still made %v after the faults ended", healMax)
}

// refilled checks that every node is known as alive, and that every chain has as many
// copies as it can have.
func (w *World) refilled() error {
	v := w.Machine.View()
	for _, n := range w.nodes {
		if m := v.Node(n.id); m == nil || m.State != placement.NodeAlive || m.Process != n.name() {
			return fmt.Errorf("known: node %s runs and the state has it as %+v", n.id, m)
		}
	}
	for _, c := range w.chains() {
		want := min(c.Spec.Desired, w.suitable(c))
		// A copy that must leave its node, but cannot, may be one too many.
		if live := v.LiveCount(c); (live < want || live > c.Spec.Desired) && !w.gone(c) && !w.hasOnlyPurgedCopies(c) {
			return fmt.Errorf("refills: chain %s has %d live copies of %d (health %s, %+v); on disks: %s", c.ID, live, want, v.HealthOf(c), *c, w.onDisks(c.ID))
		}
		for _, m := range c.Moves {
			// A move waits without end if its victim may not go for lack of nodes (rule S8).
			if m.Phase != placement.MoveWaiting || c.Spec.Desired < w.suitable(c) {
				return fmt.Errorf("quiet: chain %s (%s, %+v) still has an open move: %+v", c.ID, v.HealthOf(c), *c.Spec, m)
			}
		}
	}
	return nil
}

// suitable counts the nodes that may hold the chain.
func (w *World) suitable(c *placement.Chain) int {
	v, count := w.Machine.View(), 0
	for _, n := range w.nodes {
		givesWay := slices.Contains(c.LastResort, n.id) && v.LiveCount(c) > 0 // docs/internals/rules.md#s38
		occupied := slices.Contains(c.Foreign, n.id) && !givesWay
		if _, ok := v.EligibleHolder(c, n.id); ok && !occupied && (c.Holder(n.id) != nil || mayGet(v, c, v.Node(n.id))) {
			count++
		}
	}
	return count
}

// gone reports whether no disk has a copy of the chain any more. Nothing can be copied then,
// and no copy is made from nothing.
func (w *World) gone(c *placement.Chain) bool {
	return !slices.ContainsFunc(w.nodes, func(n *node) bool {
		if c.Content != nil && c.Content.SHA256 == "" { // adopted data without a hash is known by its size
			return slices.ContainsFunc(n.disk, func(x holder.Copy) bool { return x.Chain == c.ID && x.SizeBytes == c.Content.Size })
		}
		return n.has(c.ID, c.SHA256())
	})
}

// excused reports whether the copies of a chain may be missing: a restore brought back old
// content whose copies may have been replaced since, or its last disk was replaced.
func (w *World) excused(c *placement.Chain) bool {
	restoredContents, ok := w.restoredContents[c.ID]
	return ok && restoredContents == version(c) || w.lostDisks[c.ID]
}

// version returns the version of the content, 0 if there is none.
func version(c *placement.Chain) placement.Revision {
	if c.Content == nil {
		return 0
	}
	return c.Content.Version
}

// onDisks describes the copies of a chain on all disks, for error messages.
func (w *World) onDisks(id placement.ChainID) string {
	text := ""
	for _, n := range w.nodes {
		for _, c := range n.disk {
			if c.Chain == id {
				text += fmt.Sprintf(" %s %+v wrong=%t;", n.id, c, n.wrong[c])
			}
		}
		w.Machine.View().UnlistedCopies(n.id, func(s fsm.UnlistedCopy) bool {
			if s.Chain == id {
				text += fmt.Sprintf(" %s reported %+v;", n.id, s)
			}
			return true
		})
	}
	return text
}
