package replicas

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// stepUntil lets time pass until something has happened.
func (w *World) stepUntil(t *testing.T, what string, happened func() bool) {
	t.Helper()
	for end := w.now + time.Minute; !happened(); {
		w.step()
		if w.failed != nil {
			t.Fatal(w.failed)
		}
		if w.now > end {
			t.Fatalf("waited a minute until %s\n%s", what, w.dump("a"))
		}
	}
}

// holderIn returns a node whose copy of the chain a is in a phase, or nil.
func (w *World) holderIn(phase placement.Phase) *node {
	for _, h := range w.Machine.View().Chain("a").Holders {
		if h.Phase == phase {
			return w.node(h.Node)
		}
	}
	return nil
}

// justMoved returns a world in which a drain has moved the only copy of the chain a between two external runners.
// The source has yet to delete its copy. The saved snapshot is from before the drain.
func justMoved(t *testing.T) (w *World, source, target *node) {
	t.Helper()
	w = New(Options{Seed: 1})
	for _, n := range w.machines[len(w.nodes):] {
		n.runs = external
	}
	w.healed = true
	w.begin()
	w.command(fsm.NewPutChain("a", placement.Spec{Desired: 1, Require: []string{"runs=external"}}))
	w.stepUntil(t, "a copy is ready", func() bool { return w.holderIn(placement.Ready) != nil })
	source = w.holderIn(placement.Ready)
	w.save()
	w.command(&fsm.SetEligibility{Node: source.id, Eligibility: placement.Draining})
	w.stepUntil(t, "the move begins", func() bool { return w.holderIn(placement.Pulling) != nil })
	source.until[stale] = time.Hour // or it would delete the copy in the step that orders the drop
	w.stepUntil(t, "the drop is ordered", func() bool { return w.holderIn(placement.Dropping) == source })
	source.until[stale] = 0
	target = w.holderIn(placement.Ready)
	return w, source, target
}

// S2: the new copy is destroyed just before the old one is deleted.
func TestSuccessorIsDestroyedAfterMove(t *testing.T) {
	for name, destroy := range map[string]func(*node){"file damaged": (*node).damageFile, "disk lost": (*node).loseDisk} {
		t.Run(name, func(t *testing.T) {
			w, source, target := justMoved(t)
			destroy(target)
			w.stepUntil(t, "the old copy is deleted", func() bool { return len(source.files) == 0 })
			if n := w.Counts["file erased: "+string(replaced)]; n != 1 {
				t.Errorf("%d replaced copies were erased, want 1", n)
			}
		})
	}
}

// A restore takes the drop back. The check then guards the old copy again.
func TestRestoredCopyIsNotReplaced(t *testing.T) {
	w, source, target := justMoved(t)
	target.damageFile()
	w.command(&fsm.SetEligibility{Node: source.id, Eligibility: placement.Eligible})
	w.restore()
	w.restartAll()
	w.longestPause(t, 20*time.Second)
	if v := w.Machine.View(); v.LiveCount(v.Chain("a")) != 1 || len(source.files) != 1 {
		t.Fatalf("the old copy is not live again\n%s", w.dump("a"))
	}
	last := source.files[0]
	source.files = nil
	w.judgeFile(source, last)
	if w.failed == nil {
		t.Error("the check allows a node to delete the only live copy")
	}
}

// A fault excuses only the drop of a copy without a hash that a ready copy of the same data had replaced.
func TestFaultExcusesOnlyReplacedCopy(t *testing.T) {
	const ready, pulling, dropping = placement.Ready, placement.Pulling, placement.Dropping
	for _, test := range []struct {
		name           string
		source, target placement.Phase
		sha            string
		targetData     placement.Revision
		want           excuse
	}{
		{"replaced", dropping, ready, "", 1, replaced},
		{"no drop was ordered", ready, ready, "", 1, ""},
		{"the target was not ready", dropping, pulling, "", 1, ""},
		{"the target had other data", dropping, ready, "", 2, ""},
		{"a hash allows a proof", dropping, ready, "abc", 1, ""},
	} {
		w := New(Options{})
		source, target := w.machines[0], w.machines[1]
		old := holder.Copy{Chain: "a", Epoch: 5, SHA256: test.sha, Version: 1}
		lost := holder.Copy{Chain: "a", Epoch: 6, SHA256: test.sha, Version: test.targetData}
		source.files = []holder.Copy{old}
		w.noteDestroyed(target, lost, &placement.Chain{ID: "a", Holders: []placement.Holder{
			{Node: source.id, Epoch: old.Epoch, Phase: test.source},
			{Node: target.id, Epoch: lost.Epoch, Phase: test.target},
		}})
		if got := w.ordered[onNode{source.id, old}]; got != test.want {
			t.Errorf("%s: the excuse is %q, want %q", test.name, got, test.want)
		}
	}
}

// R1: a node loses its data between its seal and its grant. A copy that has left the members may still be dropped.
func TestChosenCopyIsLostBeforeItsGrant(t *testing.T) {
	if err := New(Options{Seed: 2870341980021043722, Voting: true}).Run(); err != nil {
		t.Error(err)
	}
}

// R1: more members than the chain's acks lose their data, and the chosen one is among them. A copy that had left the
// members is dropped, and the remaining member has all its writes.
func TestMostMembersAreLostBeforeGrant(t *testing.T) {
	if err := New(Options{Seed: 765796380096213609}).Run(); err != nil {
		t.Error(err)
	}
}

// After a grant, the check counts on another member only if the chosen copy is lost, and only for the writes that this
// member has.
func TestDropNeedsHeirWithItsWrites(t *testing.T) {
	intact := func(*server) {}
	behind := func(s *server) { s.log = s.log[:2] }
	diskLost := func(s *server) { s.node.loseDisk() }
	memoryLost := (*server).restart
	for _, test := range []struct {
		name                           string
		chosen, second, third, dropped func(*server)
		allowLoss                      bool
		wantAllowed                    bool
	}{
		{"memory lost", memoryLost, intact, intact, intact, false, true},
		{"disk lost", diskLost, intact, intact, intact, false, true},
		{"the second member is ahead", diskLost, intact, behind, intact, false, true},
		{"the third member is ahead", diskLost, behind, intact, intact, false, true},
		{"the last member has the dropped writes", memoryLost, memoryLost, behind, behind, false, true},
		{"no member has the dropped writes", diskLost, behind, behind, intact, false, false},
		{"all members are lost", memoryLost, memoryLost, diskLost, behind, false, false},
		{"a wrong choice", behind, intact, intact, intact, false, false},
		{"an operator's choice", memoryLost, intact, intact, intact, true, false},
	} {
		w := calm(t, 1, placement.SilenceStop)
		w.durable = false
		members := w.servers("a")
		dropped := *members[0]
		test.chosen(members[0])
		test.second(members[1])
		test.third(members[2])
		test.dropped(&dropped)
		clear(w.history(dropped.ID).logs) // as under a new token
		w.granted(&fsm.GrantPrimary{Chain: "a", Node: members[0].node.id, AllowLoss: test.allowLoss})
		w.judgeDrop(&dropped)
		if allowed := w.failed == nil; allowed != test.wantAllowed {
			t.Errorf("%s: the drop is allowed: %v, want %v", test.name, allowed, test.wantAllowed)
		}
	}
}
