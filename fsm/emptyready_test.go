package fsm

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// emptyReady announces the nodes as having nothing to do for an empty copy.
func (r *rig) emptyReady(nodes ...placement.NodeID) {
	for _, n := range nodes {
		r.capable(n, placement.Capabilities{{Key: placement.CapabilityEmptyCopies, Text: "ready"}})
	}
}

// S5: a snapshot from before a chain's first content is restored, and the disks still have
// the content. Naive: the chain counts as empty and healthy, and the first move deletes
// what an operator could have saved.
func TestS5RestoreBeforeContent(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.emptyReady("a", "b", "c")
	r.do(NewPutChain("x", spec(2)))
	r.do(r.assign("x", "a"))
	r.do(r.assign("x", "b"))
	r.wants("x", "a:ready b:ready")
	saved := r.bytes()
	r.do(r.stored("x", 1, "a", "b"))
	items := map[placement.NodeID]placement.ReportItem{}
	for _, n := range []placement.NodeID{"a", "b"} {
		items[n] = placement.ReportItem{Chain: "x", Epoch: r.holder("x", n).Epoch, Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 101}
	}
	r.restoreFrom(saved)
	for range 2 {
		r.report("a", true, items["a"])
		r.report("b", true, items["b"])
		r.report("c", true)
	}
	if r.wants("x", "a:ready b:ready"); r.is("x").SHA256() != sha(1) {
		t.Errorf("the chain has the content %q, not what its disks have", r.is("x").SHA256())
	}
}

// Staged bytes are not content yet: an inventory during the first upload must not change
// the empty copies.
func TestEmptyCopyDuringUpload(t *testing.T) {
	r := newRig(t, "a", "b")
	r.emptyReady("a", "b")
	r.do(NewPutChain("x", spec(1)))
	r.do(r.assign("x", "a"))
	r.report("a", true, placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 101, Staged: true})
	r.wants("x", "a:ready")
}

// The bytes of a deleted chain must be dropped after the grace, even if a new chain of the same
// name is ready at once on that node.
func TestCreatedAgainWhereBytesAre(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("x", spec(1), "a")
	r.do(r.stored("x", 1, "a"))
	r.emptyReady("a")
	bytes := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 101}
	r.do(&DeleteChain{Chain: "x"})
	r.do(NewPutChain("x", spec(1)))
	r.do(r.assign("x", "a"))
	r.wants("x", "a:ready")
	r.report("a", true, bytes)
	r.pass(r.m.View().Config.DeleteGrace)
	if tasks := r.m.View().Tasks("a"); len(tasks.Discard) != 1 || tasks.Discard[0].Epoch != bytes.Epoch {
		t.Errorf("the bytes are not discarded: %+v", tasks)
	}
	r.wants("x", "a:ready")
}

// Empty copies that are ready at once must not clear a node's failed pulls.
func TestBrokenNodeGetsEmptyCopies(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	r.emptyReady("b")
	for i, id := range []placement.ChainID{"p", "q", "r"} {
		r.chain(id, spec(3), "a", "c")
		r.do(r.stored(id, 1, "a", "c"))
		r.do(r.assign(id, "b"))
		r.report("b", false, placement.ReportItem{Chain: id, Epoch: r.holder(id, "b").Epoch, Phase: placement.ReportFailed, SHA256: sha(1), Error: "input/output error"})
		if empty := "empty-" + id; i < 2 {
			r.do(NewPutChain(empty, spec(1)))
			r.do(r.assign(empty, "b"))
		}
	}
	if e := r.m.View().Node("b").Eligibility; e != placement.NodeQuarantined {
		t.Errorf("after three failed pulls the node is %s", e)
	}
}
