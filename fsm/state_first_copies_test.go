package fsm

import (
	"bytes"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// hashlessCopyOn returns the copy of x as the runner on a holder lists it.
func (r *rig) hashlessCopyOn(node placement.NodeID) placement.ReportItem {
	return placement.ReportItem{Chain: "x", Epoch: r.holder("x", node).Epoch, Phase: placement.ReportReady}
}

// A runner makes a first copy, but is lost before it reports that. When it returns, the chain adopts the copy only
// if it has not begun again on another node.
func TestS1AbandonedFirstCopy(t *testing.T) {
	for begunAgain, want := range map[bool]CopyVerdict{false: CopyAdopt, true: CopyWait} {
		r := newRig(t, "a", "b")
		r.do(NewPutChain("x", spec(2)))
		r.do(r.assign("x", "a"))
		first := r.hashlessCopyOn("a")
		r.loses("a")
		if begunAgain {
			r.chain("x", spec(2), "b")
		}
		if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
			t.Fatal(err)
		}
		r.observe("a", placement.NodeAlive)
		if got := answerFor(r.report("a", true, first), "x"); got != want {
			t.Errorf("begun again: %v; the first copy has the verdict %q, want %q", begunAgain, got, want)
		}
	}
}

// callOffFirstCopies creates the chain x, calls off its first copies on a and then on b, and returns them.
func (r *rig) callOffFirstCopies() map[placement.NodeID]placement.ReportItem {
	r.Helper()
	r.do(NewPutChain("x", spec(2)))
	first := map[placement.NodeID]placement.ReportItem{}
	for _, node := range []placement.NodeID{"a", "b"} {
		r.report(node, true)
		r.do(r.assign("x", node))
		first[node] = r.hashlessCopyOn(node)
		r.loses(node)
	}
	return first
}

// wantVerdictOnReturn brings a node back with one copy, and checks the verdict on it.
func (r *rig) wantVerdictOnReturn(node placement.NodeID, item placement.ReportItem, want CopyVerdict) {
	r.Helper()
	r.observe(node, placement.NodeAlive)
	if got := answerFor(r.report(node, true, item), item.Chain); got != want {
		r.Errorf("the copy on node %s has the verdict %q, want %q", node, got, want)
	}
}

// A chain adopts a first copy that was called off, so that copy is the chain's data. It still is after the state has
// forgotten the adoption. The other first copy stays abandoned, whether it is earlier or later.
func TestS1AdoptedFirstCopyIsNotAbandoned(t *testing.T) {
	for adopted, other := range map[placement.NodeID]placement.NodeID{"a": "b", "b": "a"} {
		r := newRig(t, "a", "b")
		first := r.callOffFirstCopies()
		r.wantVerdictOnReturn(adopted, first[adopted], CopyAdopt)
		r.report(adopted, true) // one inventory misses the copy
		r.loses(adopted)
		if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
			t.Fatal(err)
		}

		r.wantVerdictOnReturn(other, first[other], CopyWait)
		r.wantVerdictOnReturn(adopted, first[adopted], CopyAdopt)
	}
}

// A node is lost while it adopts its first copy, and an operator chooses the other one. The former is abandoned again.
func TestS1FirstCopyThatIsPassedOver(t *testing.T) {
	r := newRig(t, "a", "b")
	first := r.callOffFirstCopies()
	r.wantVerdictOnReturn("b", first["b"], CopyAdopt)
	r.report("b", true)
	r.loses("b")
	r.wantVerdictOnReturn("a", first["a"], CopyWait)
	choice := NewPutChain("x", spec(2))
	choice.From = "a"
	r.do(choice)
	r.ready("x", "a")

	r.wantVerdictOnReturn("b", first["b"], CopyWait)
}

// After a restore, the first copy that the chain adopts is doubted. The state then forgets doubt and adoption alike.
func TestS1AdoptedFirstCopyAfterRestore(t *testing.T) {
	r := newRig(t, "a", "b")
	r.do(NewPutChain("x", spec(1)))
	r.do(r.assign("x", "a"))
	first := r.hashlessCopyOn("a")
	r.loses("a")
	r.restore()
	r.report("b", true)
	r.wantVerdictOnReturn("a", first, CopyAdopt)
	r.report("a", true) // one inventory misses the copy
	r.loses("a")

	r.wantVerdictOnReturn("a", first, CopyAdopt)
}

// A waiting upload gives a new chain several first copies at once. The last is called off, and the others become
// ready. They have the chain's data, although their epochs are lower.
func TestS1ReadyFirstCopyIsNotAbandoned(t *testing.T) {
	for _, returning := range []placement.NodeID{"a", "b"} {
		r := newRig(t, "a", "b", "c", "d", "e", "f")
		r.do(NewPutChain("x", spec(3)))
		r.do(&AwaitContent{Chain: "x"})
		for _, node := range []placement.NodeID{"a", "b", "c"} {
			r.do(r.assign("x", node))
		}
		data := r.hashlessCopyOn(returning)
		r.report("c", false, placement.ReportItem{
			Chain: "x", Epoch: r.holder("x", "c").Epoch, Phase: placement.ReportFailed, Error: "no room",
		})
		r.ready("x", "a")
		r.ready("x", "b")
		r.report(returning, true) // one inventory misses the copy
		r.loses(r.is("x").Holders[0].Node)

		r.wantVerdictOnReturn(returning, data, CopyAdopt)
	}
}

// Two first copies on one node are called off. The second pull ends while the chain adopts the first copy, and
// replaces it. The chain has no other copy, so it must adopt the second one.
func TestS1SecondFirstCopyOnOneNode(t *testing.T) {
	r := newRig(t, "a")
	r.do(NewPutChain("x", spec(1)))
	var copies []placement.ReportItem
	for range 2 {
		r.do(r.assign("x", "a"))
		copies = append(copies, r.hashlessCopyOn("a"))
		r.pass(r.m.View().Config.MoveDeadline)
		r.do(r.ends(placement.KindCallOff, "x", placement.ReasonDeadline))
		r.pass(r.m.View().Config.BackoffFor(2))
	}
	r.report("a", true, copies[0])
	r.report("a", false, placement.ReportItem{
		Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportFailed, Error: "no such copy",
	})
	r.pass(r.m.View().Config.BackoffFor(3))

	r.wantVerdictOnReturn("a", copies[1], CopyAdopt)
}

// One inventory misses the only copy with the data. If the chain took its abandoned first copy instead, a repair would
// overwrite that data. So the chain waits until the data is listed again, or an operator chooses.
func TestS1AbandonedFirstCopyIsAllThatIsListed(t *testing.T) {
	for _, returns := range []bool{true, false} {
		r := newRig(t, "a", "b")
		r.do(NewPutChain("x", spec(1)))
		r.do(r.assign("x", "a"))
		first := r.hashlessCopyOn("a")
		r.loses("a")
		r.chain("x", spec(2), "b")
		data := r.hashlessCopyOn("b")
		r.report("b", true)
		r.wantVerdictOnReturn("a", first, CopyWait)

		if returns {
			r.wantVerdictOnReturn("b", data, CopyAdopt)
			continue
		}
		choice := NewPutChain("x", spec(2))
		choice.From = "a"
		r.do(choice)
		r.ready("x", "a")
		if live := r.m.View().LiveCount(r.is("x")); live != 1 {
			t.Errorf("the chain has %d live copies after the operator's choice, want 1", live)
		}
	}
}
