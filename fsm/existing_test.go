package fsm

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// old returns a copy that was on a node before the cluster knew its chain.
func old(id placement.ChainID, hash string, size int64) placement.ReportItem {
	return placement.ReportItem{Chain: id, Phase: placement.ReportReady, SHA256: hash, SizeBytes: size}
}

// S1: a new chain adopts existing data. Naive: the chain gets new, empty copies elsewhere,
// and the only real one is discarded.
func TestS1CreatingAChainAdoptsExistingData(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.report("a", true, old("x", sha(1), 10), old("nohash", "", 20))
	r.report("b", true, old("x", sha(1), 10))
	if n := r.m.View().OrphanCount(); n != 3 {
		t.Errorf("%d orphans before the chains exist, want 3", n)
	}
	r.do(NewPutChain("x", spec(3)))
	r.do(&PutChains{Items: []PutChain{*NewPutChain("nohash", spec(1))}})
	r.wants("x", "a:pulling b:pulling repair(→a pulling) repair(→b pulling)")
	r.wants("nohash", "a:pulling repair(→a pulling)")
	if c := r.is("x"); c.SHA256() != sha(1) || c.SizeBytes() != 10 || !c.EverReady {
		t.Errorf("the chain did not take the content that is there: %+v", c)
	}
	for _, d := range r.m.View().Tasks("a").List {
		if !d.Adopt || d.First {
			t.Errorf("chain %s: the task does not say that the node has the bytes: %+v", d.Chain, d)
		}
	}
	if d := r.m.View().Tasks("a").Discard; len(d) != 0 {
		t.Errorf("existing data must not be discarded: %v", d)
	}
	r.refuses(placement.NoSource, r.assign("x", "c")) // nothing is made from nothing any more
	r.ready("x", "a")
	r.ready("nohash", "a")
	r.wants("x", "a:ready b:pulling repair(→b pulling)")
	if n := r.m.View().OrphanCount(); n != 0 {
		t.Errorf("%d orphans after the chains have adopted them", n)
	}
}

// S1: a node that dies before it has adopted its copy still has the data. It stays a
// holder, cannot be removed without --allow-data-loss, and continues when it returns.
func TestS1AdoptedCopyOutlivesItsNode(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.report("a", true, old("x", "", 10))
	r.do(NewPutChain("x", spec(1)))
	r.observe("a", placement.NodeDead)
	r.loses("a")
	r.wants("x", "a:ready+lost+unconfirmed")
	r.refuses(placement.NoSource, r.assign("x", "b"))
	r.refuses(placement.LastCopy, &RemoveNode{Node: "a"})
	r.start("a", "disk-a", "run-2")
	r.report("a", true, old("x", "", 10))
	r.wants("x", "a:pulling repair(→a pulling)")
	if d := r.m.View().Tasks("a").List; len(d) != 1 || !d[0].Adopt {
		t.Errorf("tasks of the returned node: %+v", d)
	}
	r.ready("x", "a")
	r.wants("x", "a:ready")
}

// A snapshot is restored in which a node, which was removed since, is adopting a copy. Naive: the copy
// stays in the state without its node, and deleting the chain crashes every server.
func TestRestoredAdoptionOfRemovedNode(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.report("a", true, old("x", "", 10))
	r.do(NewPutChain("x", spec(1)))
	saved := r.bytes()
	r.observe("a", placement.NodeDead)
	r.do(&RemoveNode{Node: "a", AllowDataLoss: true})
	r.restoreFrom(saved)
	if left := r.m.View().unlisted.onNode("a", ""); len(left) > 0 {
		t.Errorf("copies of a node that is no member: %+v", left)
	}
	r.do(&DeleteChain{Chain: "x"})
}

// S1: if copies differ or cannot be compared, an operator must choose. Nothing changes
// before that.
func TestS1CopiesThatDiffer(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.report("a", true, old("x", sha(1), 10), old("nohash", "", 1))
	r.report("b", true, old("x", sha(2), 20), old("nohash", "", 1))
	for _, id := range []placement.ChainID{"x", "nohash"} {
		res := r.try(NewPutChain(id, spec(2)))
		if res.Code != placement.CopiesDiffer || !strings.Contains(res.Detail, "a (") || !strings.Contains(res.Detail, "b (") || r.m.View().Chain(id) != nil {
			t.Errorf("chain %s: %s %s", id, res.Code, res.Detail)
		}
	}
	from := func(node placement.NodeID) *PutChain {
		b := NewPutChain("x", spec(2))
		b.From = node
		return b
	}
	r.refuses(placement.NotHolder, from("c"))
	r.do(from("b"))
	r.wants("x", "b:pulling repair(→b pulling)")
	r.ready("x", "b")

	// The copy that was not chosen stays where it is, and its node gets no other.
	r.report("a", true, old("x", sha(1), 10))
	r.refuses(placement.IneligibleTarget, r.assign("x", "a"))
	r.do(r.assign("x", "c"))
	r.ready("x", "c")
	r.report("a", true, old("x", sha(1), 10))
	if d := r.m.View().Tasks("a").Discard; len(d) != 0 {
		t.Errorf("the other data must not be discarded unless an operator purges it: %v", d)
	}
	r.do(&PurgeOrphan{"a", "x"})
	r.report("a", true, old("x", sha(1), 10))
	if d := r.m.View().Tasks("a").Discard; len(d) != 1 {
		t.Errorf("a purged copy is kept: %v", d)
	}
	r.report("a", false, placement.ReportItem{Chain: "x", Phase: placement.ReportDropped})
	if c := r.is("x"); len(c.Foreign) != 0 {
		t.Errorf("still listed after the copy is gone: %v", c.Foreign)
	}
}

// A node that died while content was being stored may have two versions under one epoch.
// Naive: the last one reported replaces the other, and may be the wrong one.
func TestS1TwoVersionsOfOneEpoch(t *testing.T) {
	r := newRig(t, "a", "b")
	version := func(n int) placement.ReportItem {
		return placement.ReportItem{Chain: "x", Epoch: 7, Phase: placement.ReportReady, SHA256: sha(n), SizeBytes: 1}
	}
	r.report("a", true, version(1), version(2))
	r.refuses(placement.CopiesDiffer, NewPutChain("x", spec(1)))
	r.report("b", true, version(1))
	r.do(&PurgeOrphan{"a", "x"})
	r.do(NewPutChain("x", spec(1)))
	if got := r.is("x").SHA256(); got != sha(1) {
		t.Errorf("the chain took %s", got)
	}
}

// S1: a chain that has never had a copy adopts data that is reported late. Later, such data
// is kept next to the chain's own copies.
func TestS1DataReportedLate(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.do(NewPutChain("young", spec(1)))
	r.do(r.assign("young", "a")) // an empty copy is being made on the node that has the data
	r.chain("grown", spec(1), "b")
	r.report("a", true, old("young", "", 10), old("grown", "", 10))
	if d := r.m.View().Tasks("a").List; len(d) != 1 || !d[0].Adopt || d[0].First {
		t.Errorf("tasks of node a: %+v", d)
	}
	r.ready("young", "a")
	r.wants("young", "a:ready")
	r.wants("grown", "b:ready")
	if got := r.is("grown").Foreign; len(got) != 1 || got[0] != "a" || r.m.View().OrphanCount() != 1 {
		t.Errorf("unadopted data on %v, %d orphans", got, r.m.View().OrphanCount())
	}
	if d := r.m.View().Tasks("a").Discard; len(d) != 0 {
		t.Errorf("to be discarded: %v", d)
	}
}

// S1: a restore may return to a time before a chain was created. When the chain is created
// again, it adopts the copies that this cluster made, but not those of a deleted chain.
func TestS1CreatingAgainAfterARestore(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	mine := placement.ReportItem{Chain: "x", Epoch: 7, Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 10}
	r.report("a", true, placement.ReportItem{Chain: "x", Epoch: 5, Phase: placement.ReportReady}, mine) // next to the chain's first copy, which was empty
	r.report("b", true, mine)
	r.do(NewPutChain("x", spec(1)))
	r.wants("x", "a:pulling repair(→a pulling)")
	r.ready("x", "a")
	r.inventory("b", mine)
	if d := r.m.View().Tasks("b").Discard; len(d) != 1 {
		t.Errorf("a surplus copy of this cluster's own: %v", d)
	}
	r.do(&DeleteChain{Chain: "x"})
	r.do(NewPutChain("x", spec(1)))
	r.wants("x", "")
}

// S2: a copy must stay if its successor cannot prove its bytes, and the successor must go.
// Naive: one false report of ready costs the last copy.
func TestS2FalseSuccessor(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", spec(1), "a")
	r.do(r.stored("x", 1, "a"))
	r.do(r.move(placement.CauseBalance, "x", "a", "b"))
	r.ready("x", "b") // a false report
	r.wants("x", "a:dropping b:ready balance(a→b dropping)")
	d := r.m.View().Tasks("a").List[0]
	if !d.Prove || len(d.Successors) != 1 || d.Successors[0].Node != "b" {
		t.Fatalf("the last copy may go without a proof: %+v", d)
	}
	kept := placement.ReportItem{Chain: "x", Epoch: d.Epoch, Phase: placement.ReportKept, Successor: "b"}
	r.report("a", false, kept)
	r.wants("x", "a:ready b:dropping")
	r.report("a", false, kept) // again, late
	r.wants("x", "a:ready b:dropping")

	// The same holds for an unlisted copy next to a live one that is false.
	r.chain("z", spec(1), "a")
	r.do(r.stored("z", 1, "a"))
	found := placement.ReportItem{Chain: "z", Epoch: 1, Phase: placement.ReportReady, SHA256: sha(1)}
	r.inventory("c", found)
	if d := r.m.View().Tasks("c").Discard; len(d) != 1 || d[0].Successor.Node != "a" || d[0].SHA256 != sha(1) {
		t.Fatalf("a surplus copy may go without a proof of the last one: %+v", d)
	}
	found.Phase, found.Successor = placement.ReportKept, "a"
	r.report("c", false, found)
	r.wants("z", "a:dropping c:pulling repair(→c pulling)")

	// If the successor has died, it cannot be asked: the copy is needed again.
	r.chain("y", spec(1), "a")
	r.do(r.stored("y", 1, "a"))
	r.do(r.move(placement.CauseBalance, "y", "a", "c"))
	r.ready("y", "c")
	r.observe("c", placement.NodeSuspect)
	r.report("a", false, placement.ReportItem{Chain: "y", Epoch: r.holder("y", "a").Epoch, Phase: placement.ReportKept})
	r.wants("y", "a:ready c:ready")
}

// S3: a PUT brings its own bytes. A chain whose copies are all gone, for example after the
// restore of an old snapshot, gets holders that wait for them.
func TestS3ContentForAChainWithoutCopies(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", spec(2), "a", "b")
	r.do(r.stored("x", 1, "a", "b"))
	r.report("a", true)
	r.report("b", true)
	r.wants("x", "")
	r.refuses(placement.NoSource, r.assign("x", "a"))
	r.do(&AwaitContent{"x"})
	r.do(r.assign("x", "a"))
	r.do(r.assign("x", "c"))
	for _, n := range []placement.NodeID{"a", "c"} {
		if d := r.m.View().Tasks(n).List[0]; d.First || len(d.Sources) != 0 {
			t.Errorf("node %s would make the copy from nothing: %+v", n, d)
		}
	}
	r.do(r.stored("x", 2, "a", "c"))
	r.wants("x", "a:ready c:ready")

	// If the client does not return, the chain stays as it was.
	r.report("a", true)
	r.report("c", true)
	r.do(&AwaitContent{"x"})
	r.do(r.assign("x", "b"))
	r.pass(r.m.View().Config.MoveDeadline)
	r.do(r.ends(placement.KindCallOff, "x", placement.ReasonDeadline))
	r.wants("x", "")
	r.refuses(placement.NoSource, r.assign("x", "b"))
}

// S5: nothing is pulled under a restore guard, even if a PUT or an outdated copy requires
// it. The next inventory after the guard starts the pulls.
func TestS5NothingIsPulledUnderTheGuard(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("put", spec(3), "a", "b", "c")
	r.chain("outdated", spec(2), "a", "b")
	r.do(r.stored("outdated", 1, "a", "b"))
	r.restore()
	outdated := placement.ReportItem{Chain: "outdated", Epoch: r.holder("outdated", "a").Epoch, Phase: placement.ReportReady, SHA256: sha(9)}
	held := placement.ReportItem{Chain: "put", Epoch: r.holder("put", "a").Epoch, Phase: placement.ReportReady}
	r.report("a", true, outdated, held)
	r.do(r.stored("put", 2, "a", "b"))
	r.wants("outdated", "a:ready+unconfirmed b:ready+unconfirmed")
	r.wants("put", "a:ready b:ready c:ready+unconfirmed")
	r.do(&ReleaseGuard{})
	r.report("a", true, outdated, held)
	r.wants("outdated", "a:pulling b:ready+unconfirmed repair(→a pulling)")
}

// S8: if the target of an evict-first move fails, the victim's node is the last to get the
// copy back.
func TestS8VictimComesLast(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	r.chain("x", spec(2), "a", "b")
	r.do(r.evict(placement.CauseBalance, "x", "a", "c"))
	r.report("a", false, placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportDropped})
	r.do(r.ends(placement.KindCallOff, "x", placement.ReasonTargetLost))
	r.refuses(placement.Cooling, r.assign("x", "a"))
	r.do(r.assign("x", "d"))
}

// S9: a constraint move needs a victim that may not hold the chain. Naive: a scheduler that
// keeps changing its mind moves the chain without a cooldown.
func TestS9ConstraintNeedsAnIneligibleVictim(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	s := spec(2)
	r.chain("x", s, "a", "b")
	d := r.decision(placement.KindOpenMove, placement.CauseConstraint, "x", "a", "c")
	r.refuses(placement.StaleDecision, NewDecide(d))
	s.Require = []string{"node!=a"}
	r.do(NewPutChain("x", s))
	r.do(NewDecide(r.decision(placement.KindOpenMove, placement.CauseConstraint, "x", "a", "c")))
}

// If the pulls of several chains fail on one node, the node is the likely cause. It gets no
// more copies, and the chains are not blamed.
func TestNodeWhosePullsFailIsQuarantined(t *testing.T) {
	r := newRig(t, "a", "b", "c", "bad")
	fail := func(id placement.ChainID) {
		t.Helper()
		r.chain(id, spec(2), "a", "b")
		r.do(r.move(placement.CauseBalance, id, "a", "bad"))
		r.report("bad", false, placement.ReportItem{Chain: id, Epoch: r.holder(id, "bad").Epoch, Phase: placement.ReportFailed, Error: "no"})
	}
	fail("w1")
	fail("w2")
	r.chain("good", spec(2), "a", "b")
	r.do(r.move(placement.CauseBalance, "good", "a", "bad"))
	r.ready("good", "bad") // a successful pull clears the node
	fail("w3")
	fail("w4")
	if n := r.m.View().Node("bad"); n.Eligibility != placement.Eligible {
		t.Fatalf("the node is %s after two failures", n.Eligibility)
	}
	fail("w5")
	if n := r.m.View().Node("bad"); n.Eligibility != placement.NodeQuarantined {
		t.Errorf("the node is %s after the pulls of three chains have failed there", n.Eligibility)
	}
	r.chain("next", spec(2), "a", "b")
	r.refuses(placement.IneligibleTarget, r.move(placement.CauseBalance, "next", "a", "bad"))
	r.pass(flapWindow + time.Second)
	if n := r.m.View().Node("bad"); n.Eligibility != placement.Eligible {
		t.Errorf("the node is still %s", n.Eligibility)
	}
}

// An empty data directory does not take the name of a node that has copies:
// whoever started it may have mixed up two machines.
func TestNameOfANodeWithCopies(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", spec(1), "a")
	r.report("b", true, old("unknown", "", 1))
	for _, n := range []placement.NodeID{"a", "b", "c"} {
		r.observe(n, placement.NodeDead)
	}
	r.refuses(placement.NodeIDTaken, r.announce("a", "disk-new", "run-1"))
	r.refuses(placement.NodeIDTaken, r.announce("b", "disk-new", "run-1"))
	// The same directory may after a reset: it still has the copies.
	r.do(r.announce("b", placement.NextInstance(placement.NextInstance(r.m.View().Node("b").Instance)), "run-1"))
	r.do(r.announce("c", "disk-new", "run-1"))
	r.do(&RemoveNode{Node: "a", AllowDataLoss: true})
	r.do(r.announce("a", "disk-new-2", "run-1"))
}

// S5: a chain created under a restore guard waits until all nodes have reported. Naive: it
// adopts the first reported copy, or gets an empty one, which makes the real data
// superfluous.
func TestS5ChainCreatedUnderTheGuard(t *testing.T) {
	version := func(e placement.Epoch, v int) placement.ReportItem {
		return placement.ReportItem{Chain: "x", Epoch: e, Phase: placement.ReportReady, SHA256: sha(v), SizeBytes: 10}
	}
	ends := map[string]func(r *rig){
		"inventory": func(r *rig) { r.report("c", true) },
		"operator":  func(r *rig) { r.do(&ReleaseGuard{}) },
		"removal": func(r *rig) {
			r.observe("c", placement.NodeDead)
			r.do(&RemoveNode{Node: "c"})
		},
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "a", "b", "c")
			r.restore()
			r.do(NewPutChain("x", spec(1)))
			r.report("a", true, version(7, 1))
			r.report("b", true)
			r.wants("x", "")
			end(r)
			r.wants("x", "a:pulling repair(→a pulling)")
		})
	}
	r := newRig(t, "a", "b", "c")
	r.restore()
	r.report("a", true, version(7, 1))
	r.do(NewPutChain("x", spec(3)))
	r.report("b", true, version(9, 2))
	r.report("c", true, version(9, 2))
	r.wants("x", "") // an operator must choose the right one
	b := NewPutChain("x", spec(3))
	b.From = "b"
	r.do(b)
	r.wants("x", "b:pulling c:pulling repair(→b pulling) repair(→c pulling)")
}

// S1: after a restore, the copies of a chain that is created again may differ, so it adopts none. Naive: it
// gets an empty copy, and all data is superfluous. From feature level 12 on, they also outlast a new
// content, which has not replaced them.
func TestS1ContentBesideAnEmptyChain(t *testing.T) {
	testContentBesideAnEmptyChain(t, placement.ReplicationLevel, 1)
	testContentBesideAnEmptyChain(t, Level, 0)
}

func testContentBesideAnEmptyChain(t *testing.T, level, discards int) {
	r := newRigAt(t, level, "a", "b", "c")
	r.restore()
	r.do(NewPutChain("x", spec(1)))
	first := placement.ReportItem{Chain: "x", Epoch: 7, Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 10}
	second := first
	second.SHA256 = sha(2)
	r.report("a", true, first)
	r.report("b", true, second)
	r.report("c", true)
	r.do(r.assign("x", "c"))
	r.ready("x", "c")
	r.report("a", true, first)
	r.report("b", true, second)
	for _, n := range []placement.NodeID{"a", "b"} {
		if d := r.m.View().Tasks(n).Discard; len(d) != 0 {
			t.Errorf("node %s is to discard content that is nowhere else: %+v", n, d)
		}
	}
	r.do(r.stored("x", 3, "c"))
	r.report("a", true, first)
	if d := r.m.View().Tasks("a").Discard; len(d) != discards {
		t.Errorf("level %d: node a is to discard %+v, want %d copies", level, d, discards)
	}
}

// S1: a PUT replaces content that a node has not adopted yet. Naive: the node keeps its old
// bytes as the new content. When it dies, it counts as a copy, and the last real copy can
// be removed without a warning.
func TestS1ContentReplacedWhileAdopting(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e", "f", "g")
	for _, n := range []placement.NodeID{"a", "b", "c"} {
		r.report(n, true, old("x", sha(1), 10))
	}
	r.do(NewPutChain("x", spec(3)))
	r.do(r.stored("x", 2, "a", "b"))
	if d := r.m.View().Tasks("c").List; len(d) != 1 || d[0].Adopt {
		t.Errorf("the task of node c says that it has the content: %+v", d)
	}
	for _, n := range []placement.NodeID{"c", "a", "b"} {
		r.loses(n)
	}
	r.do(&RemoveNode{Node: "a"})
	r.refuses(placement.LastCopy, &RemoveNode{Node: "b"})
}

// S3: a holder that waits for a client's bytes, but has a copy without a hash, looks for
// them elsewhere. Naive: it fails and is assigned again, forever.
func TestS3FailedPullEndsTheWait(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("x", spec(1), "a")
	r.report("a", true)
	r.do(&AwaitContent{"x"})
	r.do(r.assign("x", "b"))
	r.report("b", false, placement.ReportItem{Chain: "x", Epoch: r.holder("x", "b").Epoch, Phase: placement.ReportFailed, Error: "no source"})
	r.refuses(placement.NoSource, r.assign("x", "a"))
}

// S1: an empty copy that predates adopted data without a hash is not a copy of that data.
// Naive: neither has a hash, so the node with the data may go.
func TestS1EmptyCopyIsNotTheAdoptedOne(t *testing.T) {
	r := newRig(t, "a", "b")
	r.do(NewPutChain("x", spec(1)))
	r.do(r.assign("x", "b"))
	empty := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "b").Epoch, Phase: placement.ReportReady}
	r.report("a", true, old("x", "", 10))
	r.report("b", true, empty)
	r.wants("x", "a:pulling repair(→a pulling)")
	r.loses("a")
	r.refuses(placement.LastCopy, &RemoveNode{Node: "a"})
}

// S1: copies that are briefly unreachable are not lost. Naive: a repeated command with
// --from coincides with a failed probe and replaces what clients have stored.
func TestS1FromReplacesNoCopyThatMayComeBack(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", spec(2), "a", "b")
	r.do(r.stored("x", 5, "a", "b"))
	r.report("c", true, old("x", sha(1), 10))
	b := NewPutChain("x", spec(2))
	b.From = "c"
	r.refuses(placement.Exists, b)
	r.observe("a", placement.NodeSuspect)
	r.observe("b", placement.NodeSuspect)
	r.refuses(placement.Exists, b)
	r.loses("a")
	r.loses("b")
	r.do(b)
}

// S8: the chain moves from a to b, and b is lost before a has dropped its copy. If the chain then adopts data on a,
// that node reports no drop, so the move must end at once. If the data is on another node, the drop goes on.
func TestS8AdoptionEndsTheMoveOfADroppingNode(t *testing.T) {
	for _, test := range []struct {
		name      string
		level     int
		from      placement.NodeID
		wantsMove bool
	}{
		{"data on the dropping node", Level, "a", false},
		{"data on another node", Level, "c", true},
		{"the level before", feature.Retasked - 1, "a", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRigAt(t, test.level, "a", "b", "c")
			r.chain("x", spec(1), "a")
			r.do(r.move(placement.CauseBalance, "x", "a", "b"))
			r.ready("x", "b")
			own := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
			r.report("a", true, own, old("x", sha(1), 10))
			r.report("c", true, old("x", sha(2), 20))
			r.observe("b", placement.NodeDead)
			r.loses("b")

			b := NewPutChain("x", spec(1))
			b.From = test.from
			r.do(b)
			r.ready("x", test.from)
			if hasMove := r.is("x").Rebalance() != nil; hasMove != test.wantsMove {
				t.Errorf("the move is open: %v, want %v; the chain is %s", hasMove, test.wantsMove, r.picture("x"))
			}
		})
	}
}

// S1: an inventory older than a drop does not say what the node has. Naive: it counts as
// complete, and the node's data is forgotten.
func TestS1OutdatedInventory(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("y", spec(1), "a")
	r.do(&DeleteChain{Chain: "y"})
	r.start("a", "disk-a", "run-2")
	inventory := func(v *View) *Report {
		return &Report{
			Node: "a", Lineage: v.Lineage, Incarnation: v.Node("a").Incarnation, Inventory: true, Revision: v.Revision,
			Items: []placement.ReportItem{old("x", sha(1), 10)},
		}
	}
	early := inventory(r.m.View())
	r.report("a", false, placement.ReportItem{Chain: "y", Epoch: r.m.View().Tasks("a").Discard[0].Epoch, Phase: placement.ReportDropped})
	r.do(early)
	if !r.m.View().Tasks("a").WantInventory {
		t.Error("no new inventory is requested after the outdated one")
	}

	// Changes to other chains do not make an inventory outdated: the node does not learn of
	// them.
	r = newRig(t, "a", "b", "c")
	r.do(inventory(r.m.View()))
	same := inventory(r.m.View())
	for _, id := range []placement.ChainID{"p", "q"} {
		r.chain(id, spec(1), "b")
		r.do(same)
	}
	same.Items = append(same.Items, old("z", sha(2), 10))
	r.do(same)
	if n := r.m.View().OrphanCount(); n != 2 {
		t.Errorf("%d orphans are known, want 2", n)
	}
}

// S1: if the listed copy of a chain dies or cannot be adopted, the unlisted ones are
// needed. Naive: they wait for an inventory that is never requested.
func TestS1UnlistedCopyIsAskedFor(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.report("a", true, old("x", sha(1), 10), old("y", "", 10))
	r.report("b", true, old("x", sha(1), 10))
	wanted := func(n placement.NodeID, want bool) {
		t.Helper()
		if got := r.m.View().Tasks(n).WantInventory; got != want {
			t.Errorf("an inventory of node %s is wanted: %t", n, got)
		}
	}
	r.do(NewPutChain("x", spec(1)))
	r.do(NewPutChain("y", spec(1)))
	r.ready("x", "a")
	wanted("b", false)
	r.report("a", false, placement.ReportItem{Chain: "y", Epoch: r.holder("y", "a").Epoch, Phase: placement.ReportFailed, Error: "busy"})
	wanted("a", false) // not immediately
	r.pass(r.m.View().Config.BackoffMax)
	wanted("a", true)
	r.inventory("a", old("y", "", 10))
	wanted("a", false)
	r.wants("y", "a:pulling repair(→a pulling)")

	r.loses("a")
	wanted("b", true)
	r.report("b", true, old("x", sha(1), 10))
	wanted("b", false)
	r.wants("x", "a:ready+lost b:pulling repair(→b pulling)")

	// The same holds for equal copies if the chain's desired number rises.
	r.report("b", true, old("z", sha(1), 10))
	r.report("c", true, old("z", sha(1), 10))
	r.do(NewPutChain("z", spec(1)))
	r.ready("z", "b")
	wanted("c", false)
	r.do(NewPutChain("z", spec(2)))
	wanted("c", true)
	r.report("c", true, old("z", sha(1), 10))
	wanted("c", false)
	r.wants("z", "b:ready c:pulling repair(→c pulling)")
}

// S1: data without a known hash or size is still data. Naive: its chain counts as empty,
// and a refused PUT of content deletes the chain with its data.
func TestS1DataOfUnknownSize(t *testing.T) {
	r := newRig(t, "a", "b")
	r.do(NewPutChain("x", spec(1)))
	r.do(r.assign("x", "b"))
	empty := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "b").Epoch, Phase: placement.ReportReady}
	r.report("a", true, old("x", "", 0))
	r.report("b", true, empty)
	r.wants("x", "a:pulling repair(→a pulling)")
	r.ready("x", "a")
	r.refuses(placement.StaleContent, &DeleteChain{Chain: "x", IfEmpty: true})
	r.loses("a")
	r.refuses(placement.LastCopy, &RemoveNode{Node: "a"})
}

// S1: a node without listed copies is drained at once, but may have data that a chain
// adopts later. Naive: it stays drained with the only copy, and is switched off.
func TestS1AdoptionOnADrainedNode(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.report("a", true, old("x", sha(1), 5))
	r.do(&SetEligibility{Node: "a", Eligibility: placement.Draining})
	is := func(want placement.Eligibility) {
		t.Helper()
		if got := r.m.View().Node("a").Eligibility; got != want {
			t.Errorf("the node is %s, want %s", got, want)
		}
	}
	is(placement.Drained)
	r.do(NewPutChain("x", spec(1)))
	is(placement.Draining)
	r.ready("x", "a")
	r.do(r.move(placement.CauseDrain, "x", "a", "b"))
	r.ready("x", "b")
	r.dropped("x", "a")
	is(placement.Drained)
}

// S5: what a snapshot says about a node's data may be outdated. Naive: --from makes it the
// content of a chain, although no disk has it.
func TestS5FromWaitsForTheInventory(t *testing.T) {
	r := newRig(t, "a", "b")
	r.report("a", true, old("x", sha(1), 10))
	r.do(NewPutChain("x", spec(1)))
	saved := r.bytes() // the copy is being adopted
	r.ready("x", "a")
	r.do(r.stored("x", 2, "a"))
	r.restoreFrom(saved)
	b := NewPutChain("x", spec(1))
	b.From = "a"
	r.refuses(placement.RestoreGuard, b)
	r.report("a", true, placement.ReportItem{Chain: "x", Epoch: 99, Phase: placement.ReportReady, SHA256: sha(2), SizeBytes: 102})
	r.refuses(placement.RestoreGuard, b)
	r.report("b", true)
	r.do(b)
	if got := r.is("x").SHA256(); got != sha(2) {
		t.Errorf("the chain took %s", got)
	}
}

// S1: a node may have adopted a copy, but not reported it, when the chain is deleted.
// Naive: a new chain of that name claims content that the node has dropped.
func TestS1DeletedWhileAdopting(t *testing.T) {
	r := newRig(t, "a")
	r.report("a", true, old("x", sha(1), 10))
	r.do(NewPutChain("x", spec(1)))
	taken := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 10}
	r.do(&DeleteChain{Chain: "x"})
	r.do(NewPutChain("x", spec(1)))
	if c := r.is("x"); c.Content != nil || !r.m.View().Tasks("a").WantInventory {
		t.Fatalf("the new chain has content %+v, but no inventory was requested", c.Content)
	}
	r.report("a", true, taken)
	if d := r.m.View().Tasks("a"); len(d.Discard) != 1 || r.is("x").Content != nil {
		t.Errorf("the copy of the deleted chain is not discarded: %+v", d)
	}
}

// S1: one discard order covers all versions under an epoch. Naive: the order for a leftover
// upload, which needs no proof, also deletes the last real copy.
func TestS1DiscardOfTwoVersions(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("x", spec(1), "b")
	r.do(r.stored("x", 1, "b"))
	sha := r.is("x").SHA256()
	version := func(hash string) placement.ReportItem {
		return placement.ReportItem{Chain: "x", Epoch: 7, Phase: placement.ReportReady, SHA256: hash, SizeBytes: 1}
	}
	for _, other := range []string{strings.Repeat("0", 64), strings.Repeat("f", 64)} { // sorted before and after it
		r.report("a", true, version(sha), version(other))
		d := r.m.View().Tasks("a").Discard
		if len(d) != 1 || d[0].Successor.Node != "b" || d[0].SHA256 != sha {
			t.Errorf("unexpected discard: %+v", d)
		}
	}
}
