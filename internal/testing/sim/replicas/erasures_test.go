package replicas

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// S2: a move of a runner's only copy completes. The new copy is damaged just before the old one is deleted.
func TestSuccessorIsDamagedAfterMove(t *testing.T) {
	w := New(Options{Seed: 2460649250389779035})
	if err := w.Run(); err != nil {
		t.Fatal(err)
	}
	if n := w.Counts["file erased: "+string(replaced)]; n != 1 {
		t.Errorf("%d replaced copies were erased, want 1", n)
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
