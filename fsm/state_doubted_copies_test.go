package fsm

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The tests of this file are orders of events in which a copy could be erased, or hidden, without proof
// (docs/internals/rules.md#s38).

// erases reports whether a node with some copies would delete one with a write, once all grace periods of its
// tasks have passed.
func (r *rig) erases(n placement.NodeID, write int, items ...placement.ReportItem) bool {
	var held []holder.Copy
	for _, x := range items {
		c := holder.Copy{Chain: x.Chain, Epoch: x.Epoch, SHA256: x.SHA256, Foreign: x.Foreign, Staged: x.Staged}
		c.Base = x.Version
		held = append(held, c)
	}
	now := time.Unix(1, 0)
	tasks := r.m.View().Tasks(n)
	for i := range tasks.List {
		tasks.List[i].DropAfter = now
	}
	plan := holder.Diff(tasks, held, now)
	for _, p := range plan.Proofs {
		plan.Drops = append(plan.Drops, p.Copy)
	}
	return slices.ContainsFunc(plan.Drops, func(c holder.Copy) bool { return c.SHA256 == sha(write) })
}

func (d *disks) wantSafe(n placement.NodeID, write int) {
	d.Helper()
	if d.erases(n, write, d.held[n]...) {
		d.Fatalf("node %s erases write %d", n, write)
	}
	listed := func(v Version) bool { return v.SHA256 == sha(write) && v.copyIndexOn(n) >= 0 }
	if !slices.ContainsFunc(d.m.View().Versions("x"), listed) {
		d.Fatalf("write %d on node %s is not among the versions %+v", write, n, d.m.View().Versions("x"))
	}
}

// fileOf returns a copy of x that this cluster may have made.
func fileOf(write int, epoch placement.Epoch, version placement.Revision) placement.ReportItem {
	return placement.ReportItem{
		Chain: "x", Epoch: epoch, Phase: placement.ReportReady, SHA256: sha(write), Version: version,
	}
}

// madeBy returns a copy as the built-in store lists it if it has another origin.
func madeBy(origin string, item placement.ReportItem) placement.ReportItem {
	item.Foreign = true
	item.Origin = origin
	return item
}

// snapshotOf returns the state of r as another cluster would have saved it.
func snapshotOf(r *rig, cluster string) []byte {
	s, err := readSnapshot(bytes.NewReader(r.bytes()), 0)
	if err != nil {
		r.Fatal(err)
	}
	s.clusterID = cluster
	s.lineage = "lineage-of-" + cluster
	return viewBytes(r, s.immutableView())
}

// A runner joins with a copy that an earlier cluster has numbered. No order of events lets the chain with its id
// replace or erase it.
func TestS38RunnerJoinsWithACopy(t *testing.T) {
	for name, story := range map[string]func(*rig){
		"the chain is whole":     func(r *rig) { r.chain("x", spec(1), "a") },
		"the chain lacks a copy": func(r *rig) { r.chain("x", spec(2), "a") },
		"the chain was deleted": func(r *rig) {
			r.chain("x", spec(1), "a")
			r.do(&DeleteChain{Chain: "x"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "a")
			story(r)
			r.start("old", "disk-old", "run-1")
			held := placement.ReportItem{Chain: "x", Epoch: 3, Phase: placement.ReportReady}
			for range 2 {
				r.report("old", true, held)
				if n := r.m.View().OrphanCount(); n != 1 || len(r.m.View().Tasks("old").Discard) > 0 {
					t.Fatalf("there are %d orphans, and the node has the tasks %+v", n, r.m.View().Tasks("old"))
				}
			}
		})
	}
}

// A new cluster writes x, and then restores the snapshot of the old one, whose numbers are higher. The chain must
// not go "forward" to the old content, which stays until an operator decides.
func TestS38NumbersOfTwoClusters(t *testing.T) {
	old := newDisks(t, Level)
	for write := 2; write <= 5; write++ {
		old.do(old.upload(write, "a", "b", "c"))
	}
	content := old.is("x").Content
	d := newDisks(t, Level)
	d.do(d.upload(9, "a", "b"))
	d.restoreOver(snapshotOf(old.rig, "old"), d.m.View().ClusterID)
	if got := d.m.View().Origins([]string{"new", "old"}); !slices.Equal(got, []string{"old"}) {
		t.Fatalf("the cluster makes copies under %v", got)
	}
	d.held["d"] = []placement.ReportItem{fileOf(5, 20, content.Version)}
	d.list("d")
	d.pass(30 * 24 * time.Hour)
	d.wantVersions("9 5:found")
	d.wantSafe("d", 5)
}

// After a recovery, a node of an earlier cluster joins with a higher version of x.
func TestS38NeverForwardToAnotherOrigin(t *testing.T) {
	d := newDisks(t, Level)
	d.restoreOver(snapshotOf(d.rig, "second"), d.m.View().ClusterID)
	d.held["d"] = []placement.ReportItem{madeBy("first", fileOf(7, 900, 900))}
	d.list("d")
	d.wantVersions("1 7:foreign")
}

// A recovery finds a newer version, but only a runner has the present content, and would not keep it.
func TestS38NotForwardOverARunner(t *testing.T) {
	d := newDisks(t, Level)
	d.start("runner", "disk-runner", "run-1")
	d.inventory("runner")
	d.do(NewPutChain("x", spec(4)))
	d.do(d.assign("x", "runner"))
	d.ready("x", "runner")
	saved := d.bytes()
	d.do(d.upload(2, "a", "b", "c"))
	d.recoverFrom(saved)
	d.list("a")
	d.wantVersions("1 2:found")
}

// A runner's copy has been forgotten twice. Between the restores, its id has gone to another chain.
func TestS38DoubtedAfterEachRestore(t *testing.T) {
	r := newRig(t, "a", "b")
	before := r.bytes()
	r.chain("x", spec(1), "a")
	held := fileOf(7, r.holder("x", "a").Epoch, 0)
	r.restoreFrom(before)
	r.do(NewPutChain("x", spec(1)))
	r.restoreFrom(r.bytes())
	r.do(&ReleaseGuard{})
	r.report("b", true)
	r.do(r.assign("x", "b"))
	r.ready("x", "b")
	r.do(&DeleteChain{Chain: "x"})
	r.restoreFrom(r.bytes())
	r.report("b", true)
	for range 2 {
		if got := answerFor(r.report("a", true, held), "x"); got != CopyOrphan {
			t.Fatalf("the copy has the verdict %q", got)
		}
	}
}

// A chain is deleted while the state knows no copy of its content. A node that lists one later keeps it for the
// undelete.
func TestS38DeletedWithoutAKnownCopy(t *testing.T) {
	d := newDisks(t, Level)
	for _, n := range []placement.NodeID{"a", "b", "c"} {
		d.report(n, true) // as if these lists had been taken before the upload
	}
	d.do(&DeleteChain{Chain: "x"})
	d.list("a")
	d.wantSafe("a", 1)
	d.do(&UndeleteChain{Chain: "x"})
	d.wantVersions("1")
}

// A node has pulled a content without saying so, when a revert replaces it. The other copies are lost, so the node
// must not delete its own as superseded.
func TestS38VersionOnAnUnknownNode(t *testing.T) {
	d := newDisks(t, Level)
	d.do((*ReplaceContent)(d.upload(2, "a", "b")))
	d.pull("c")
	d.do(&RevertChain{Chain: "x", SHA256: sha(1)})
	for _, n := range []placement.NodeID{"a", "b", "c"} {
		d.pull(n)
		d.ready("x", n)
	}
	for _, n := range []placement.NodeID{"a", "b"} {
		d.held[n] = d.held[n][len(d.held[n])-1:]
		d.list(n)
	}
	if d.erases("c", 2, d.held["c"]...) {
		t.Fatal("the node erases the last copy of the replaced content")
	}
	d.list("c")
	d.wantSafe("c", 2)
	d.pass(25 * time.Hour)
	if !d.erases("c", 2, d.held["c"]...) {
		t.Error("the node keeps the version after its grace")
	}
}

// Another cluster has used the epoch of a holder for other bytes. They are listed, and a purge erases only them.
func TestS38SameEpochInTwoClusters(t *testing.T) {
	d := newDisks(t, Level)
	d.held["a"] = append(d.held["a"], madeBy("old", fileOf(7, d.holder("x", "a").Epoch, 900)))
	d.list("a")
	d.wantSafe("a", 7)
	d.do(&PurgeOrphan{Node: "a", Chain: "x"})
	d.list("a")
	if !d.erases("a", 7, d.held["a"]...) || d.erases("a", 1, d.held["a"]...) {
		t.Errorf("the node has the tasks %+v", d.m.View().Tasks("a"))
	}
}

// A recovery loses the entries that kept write 2 as a version. On the disk, it looks as if two writes had
// superseded it.
func TestS38RecoveryLosesAVersion(t *testing.T) {
	d := newDisks(t, Level)
	d.do(d.upload(2, "a", "b", "c"))
	d.do((*ReplaceContent)(d.upload(3, "a", "b", "c")))
	d.do(d.upload(4, "a", "b", "c"))
	d.do(&PurgeVersions{Chain: "x"}) // stands for the loss of the entry that kept write 2
	d.recoverFrom(d.bytes())
	d.list("a", "b", "c", "d")
	d.wantSafe("a", 2)
}

// A recovery loses a revert, and the write before it.
func TestS38RecoveryLosesARevert(t *testing.T) {
	d := newDisks(t, Level)
	saved := d.bytes()
	d.do((*ReplaceContent)(d.upload(2, "a", "b", "c")))
	d.do(&RevertChain{Chain: "x", SHA256: sha(1)})
	d.pull("a")
	d.ready("x", "a")
	d.recoverFrom(saved)
	d.list("a", "b", "c", "d")
	d.wantVersions("2 1:replaced")
}

// The copy of another cluster goes if the chain has enough copies with its bytes, and only as long as it has.
func TestS38ForeignDuplicate(t *testing.T) {
	d := newDisks(t, Level)
	d.held["d"] = []placement.ReportItem{madeBy("old", fileOf(1, 900, 900))}
	d.list("d")
	if !d.erases("d", 1, d.held["d"]...) {
		t.Error("the node keeps a fourth copy")
	}
	d.loses("a")
	if d.erases("d", 1, d.held["d"]...) {
		t.Error("the node erases the third copy")
	}
}

// Copies of one origin are ordered, and those of two are not.
func TestS38AdoptsTheNewestOfOneOrigin(t *testing.T) {
	d := newDisks(t, Level)
	d.do(&PurgeChain{Chain: "x"})
	d.report("a", true, madeBy("old", fileOf(7, 900, 901)))
	d.report("b", true, madeBy("old", fileOf(8, 900, 902)))
	d.report("c", true, madeBy("older", fileOf(9, 900, 903)))
	d.refuses(placement.CopiesDiffer, NewPutChain("x", spec(2)))
	d.do(&PurgeOrphan{Node: "c", Chain: "x"})
	d.do(NewPutChain("x", spec(2)))
	d.wantVersions("8 7:foreign")
	d.ready("x", "b")
	d.do(d.assign("x", "a")) // the built-in store can hold both
}

// The data of a database goes forward only to what the lost entries have created, not to that of a cluster whose
// counter is merely higher.
func TestS38DatabaseOfAnotherCluster(t *testing.T) {
	d := &disks{rig: primaryRig(t)}
	own := d.replication().ID
	d.recoverFrom(d.bytes())
	d.inventory("d", orphanData("db", "other-1900000000000000"))
	if got := d.replication().ID; got != own {
		t.Fatalf("the chain has gone from the data %s to %s", own, got)
	}
}

// An upgrade makes no copy less safe, and leaves nothing behind on a node that was away for it.
func TestS38Upgrade(t *testing.T) {
	r := newRigAt(t, feature.Steady-1, "a", "b")
	r.chain("x", spec(1), "a")
	orphan := fileOf(7, 2, 0)
	orphan.Chain = "y"
	r.inventory("b", orphan)
	r.do(&RaiseLevel{feature.Steady})
	stale := placement.ReportItem{Chain: "x", Epoch: 2, Phase: placement.ReportReady}
	if got := answerFor(r.inventory("b", orphan, stale), "x"); got != CopyDiscard {
		t.Errorf("the surplus copy has the verdict %q", got)
	}
	r.m.View().UnlistedCopies("b", func(s UnlistedCopy) bool {
		if s.Doubted != (s.Chain == "y") {
			t.Errorf("the state has %+v", s)
		}
		return true
	})
}

// chain versions --purge erases what it lists as found, also in a runner.
func TestS38PurgeOfFoundCopies(t *testing.T) {
	d := newDisks(t, Level)
	d.start("runner", "disk-runner", "run-1")
	d.held["runner"] = []placement.ReportItem{fileOf(7, 3, 0)}
	d.list("runner")
	d.wantVersions("1 7:found")
	d.do(&PurgeVersions{Chain: "x"})
	d.list("runner")
	if !d.erases("runner", 7, d.held["runner"]...) {
		t.Error("the purged copy stays")
	}
}

// A content is listed once, so a doubted copy may be hidden behind a foreign one with the same bytes. A purge of the
// versions spares it, until the list shows it as found.
func TestS38PurgeSparesWhatIsListedAsForeign(t *testing.T) {
	for _, level := range []int{feature.Unheard - 1, Level} {
		d := newDisks(t, level)
		d.held["d"] = []placement.ReportItem{madeBy("old", fileOf(7, 3, 900))}
		d.start("runner", "disk-runner", "run-1")
		d.held["runner"] = []placement.ReportItem{fileOf(7, 3, 0), fileOf(8, 4, 0)}
		d.list("d", "runner")
		d.wantVersions("1 7:foreign 8:found")
		d.do(&PurgeVersions{Chain: "x"})
		d.list("runner")
		if !d.erases("runner", 8, d.held["runner"]...) {
			t.Errorf("level %d: the found copy stays", level)
		}
		old := level < feature.Unheard // its log must replay as before
		if erased := d.erases("runner", 7, d.held["runner"]...); erased != old {
			t.Fatalf("level %d: the hidden copy is erased: %v", level, erased)
		}
		if old {
			continue
		}

		d.do(&PurgeOrphan{Node: "d", Chain: "x"})
		d.wantVersions("1 7:found")
		d.do(&PurgeVersions{Chain: "x"})
		d.list("runner")
		if !d.erases("runner", 7, d.held["runner"]...) {
			t.Error("the copy stays, although it was listed as found")
		}
	}
}

// The list leaves out the current content. So a purge of the versions spares a doubted copy whose bytes a client has
// written again.
func TestS38PurgeSparesTheCurrentContent(t *testing.T) {
	d := newDisks(t, Level)
	d.start("runner", "disk-runner", "run-1")
	d.held["runner"] = []placement.ReportItem{fileOf(7, 3, 0), fileOf(8, 4, 0)}
	d.list("runner")
	d.do(d.upload(7, "a", "b"))
	d.wantVersions("7 8:found")
	d.do(&PurgeVersions{Chain: "x"})
	d.m.View().UnlistedCopies("runner", func(s UnlistedCopy) bool {
		if (s.Verdict == CopyDiscard) != (s.SHA256 == sha(8)) {
			t.Errorf("the state has %+v", s)
		}
		return true
	})
}

// A node returns with an upload while its chain lacks a copy, and may not keep it. It lists an upload only when asked,
// so the state asks once the chain is whole.
func TestS38AsksForWhatHasBecomeSurplus(t *testing.T) {
	d := newDisks(t, Level)
	d.do(&SetEligibility{Node: "d", Eligibility: placement.Draining})
	d.observe("a", placement.NodeSuspect)
	d.report("d", true, fileOf(9, d.holder("x", "a").Epoch, 0))
	if d.m.View().Tasks("d").WantInventory {
		t.Fatal("the node is asked while the chain lacks a copy")
	}
	d.observe("a", placement.NodeAlive)
	if !d.m.View().Tasks("d").WantInventory {
		t.Error("the node is not asked for its copies")
	}
}

// What a node lists after a recovery does not push out the version that an operator has kept.
func TestS38FindsDoNotCountAsVersions(t *testing.T) {
	d := newDisks(t, Level)
	d.do((*ReplaceContent)(d.upload(2, "a", "b", "c")))
	for write := range 2 * versionsMax {
		d.do(d.upload(3+write, "a", "b", "c"))
	}
	d.recoverFrom(d.bytes())
	d.list("a", "b", "c", "d")
	d.wantSafe("a", 1)
}

// A chain is deleted, created again and written once, before a restore forgets both. That upload follows no version,
// and is still the newest.
func TestS38AdoptsAFirstUpload(t *testing.T) {
	d := newDisks(t, Level)
	clear(d.held) // write 1 is superseded
	d.do(d.upload(2, "a", "b", "c"))
	d.do(&DeleteChain{Chain: "x"})
	d.chain("x", spec(1), "d")
	d.do(d.upload(3, "d"))
	d.recoverFrom(beforeX(t))
	d.list("a", "b", "c", "d")
	d.do(NewPutChain("x", spec(1)))
	d.wantVersions("3 2:replaced")
}

// The owner of a chain erases a foreign copy when it is purged. That is not the copy that it serves.
func TestS38PurgeOnAnOwner(t *testing.T) {
	d := newDisks(t, Level)
	d.held["a"] = append(d.held["a"], madeBy("old", fileOf(7, 900, 900)))
	d.list("a")
	d.do(&PurgeOrphan{Node: "a", Chain: "x"})
	v := *d.m.View()
	v.Owners = placement.TableOf(map[placement.ChainID]*placement.Owner{"x": {Chain: "x", Node: "a", Token: 1}})
	if !v.Owns("x", "a") || len(v.Tasks("a").Discard) != 1 {
		t.Errorf("the owner has the tasks %+v", v.Tasks("a"))
	}
}

// Two recoveries lose writes. The one that came last has an older base than the other, but a later epoch.
func TestS38NotForwardToALostBranch(t *testing.T) {
	d := newDisks(t, Level)
	base := d.is("x").Content.Version
	upload := func(write int, epoch placement.Epoch, base placement.Revision) placement.ReportItem {
		item := fileOf(write, epoch, base)
		item.Staged = true
		return item
	}
	early := d.holder("x", "a").Epoch
	d.recoverFrom(d.bytes())
	late := placement.Epoch(d.m.View().Revision + 1)
	d.recoverFrom(d.bytes())
	d.report("d", true, upload(3, late, base))
	d.report("a", true, upload(2, early, base+5))
	d.wantVersions("3 2:found 1:replaced")
}

// The inventory that makes a chain go forward also counts for the restore guard.
func TestS38GoingForwardEndsTheGuard(t *testing.T) {
	d := newDisks(t, Level)
	saved := d.bytes()
	d.do(d.upload(2, "a", "b"))
	d.recoverFrom(saved)
	d.list("a", "b", "c", "d")
	if guard := d.m.View().RestoreGuard; guard != nil {
		t.Errorf("the guard waits for %v", guard)
	}
}

// A service creates its chain after an old node has joined, and saves. The chain has adopted the old content, which
// the service may never have read.
func TestS38FirstUploadKeepsWhatWasAdopted(t *testing.T) {
	d := newDisks(t, Level)
	d.do(&PurgeChain{Chain: "x"})
	d.report("d", true, madeBy("old", fileOf(7, 900, 900)))
	d.do(NewPutChain("x", spec(1)))
	d.ready("x", "d")
	d.do(d.upload(8, "d"))
	d.do(d.upload(9, "d"))
	d.wantVersions("9 7:replaced")
}

// A client uploads while the recovered chain is unavailable. The content that it could not read does not expire.
func TestS38UploadOverAnUnavailableContent(t *testing.T) {
	d := newDisks(t, Level)
	d.do(NewPutChain("x", spec(1)))
	d.recoverFrom(d.bytes())
	d.do(d.upload(2, "b"))
	d.list("a")
	d.pass(30 * 24 * time.Hour)
	d.wantVersions("2 1:found")
}

// A new cluster deletes its chain x, and restores the snapshot of the old one. The deleted content turns foreign,
// and the chain can be reverted to it.
func TestS38VersionBecomesForeign(t *testing.T) {
	old := newDisks(t, Level)
	d := newDisks(t, Level)
	d.do(d.upload(9, "a", "b"))
	d.do(&DeleteChain{Chain: "x"})
	d.restoreOver(snapshotOf(old.rig, "old"), d.m.View().ClusterID)
	d.report("a", true, madeBy("cluster-1", d.held["a"][1]))
	d.report("b", true)
	d.wantVersions("1 9:foreign")
	d.do(&RevertChain{Chain: "x", SHA256: sha(9)})
}

// Runners of two clusters have data under one id. After the restore, the chain does not serve both as one.
func TestS38RunnersOfTwoClusters(t *testing.T) {
	old := newRig(t, "a", "b")
	old.chain("x", spec(2), "a", "b")
	r := newRig(t, "c")
	r.chain("x", spec(1), "c")
	own := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "c").Epoch, Phase: placement.ReportReady}
	r.restoreOver(snapshotOf(old, "old"), r.m.View().ClusterID)
	r.report("c", true, own)
	r.report("c", true, own)
	r.ready("x", "c")
	r.start("a", "disk-a", "run-1")
	held := placement.ReportItem{Chain: "x", Epoch: old.holder("x", "a").Epoch, Phase: placement.ReportReady}
	if got := answerFor(r.report("a", true, held), "x"); got != CopyWait {
		t.Errorf("the old copy has the verdict %q", got)
	}
}

// A restore gives a holder its old epoch back. Its copy under a later one is discarded, since the node would never
// supersede it.
func TestS38CopyWithALaterEpoch(t *testing.T) {
	d := newDisks(t, Level)
	d.held["a"] = append(d.held["a"], fileOf(1, placement.Epoch(d.m.View().Revision), 0))
	d.list("a")
	if orders := d.m.View().Tasks("a").Discard; len(orders) != 1 || orders[0].Epoch != d.held["a"][1].Epoch {
		t.Errorf("the node is to discard %+v", orders)
	}
}

// R10: an operator's grant leaves writes on a, which a failover then chooses before they are set aside. The next
// failover must not go back to a copy without them, or a would be overwritten.
func TestS38FailoverToWhatAGrantLeftBehind(t *testing.T) {
	r := primaryRig(t)
	r.endPrimary()
	op := r.primary("b", "b 9/50")
	op.AllowLoss = true
	op.Keep = true
	r.do(op)
	r.endPrimary()
	r.do(r.primary("a", "a 9/60", "c 9/50"))
	r.endPrimary()
	r.refuses(placement.IneligibleTarget, r.primary("b", "b 9/50", "c 9/50"))
	r.do(r.primary("a", "a 9/60", "c 9/50"))
}

// A chain adopts the data of a runner while another one makes its first copy. That is no copy of this data.
func TestS38FirstCopyIsNoReplica(t *testing.T) {
	r := newRig(t, "a")
	r.do(NewPutChain("x", spec(1)))
	r.do(r.assign("x", "a"))
	empty := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
	r.start("old", "disk-old", "run-1")
	r.report("old", true, placement.ReportItem{Chain: "x", Epoch: 3, Phase: placement.ReportReady})
	if got := answerFor(r.report("a", true, empty), "x"); got != CopyWait {
		t.Errorf("the first copy has the verdict %q", got)
	}
}

// A recovery forgets a runner's first copy, so the chain begins again on another node. When that one is away, the
// forgotten copy must not take its place.
func TestS38NoReplicaWithoutAHash(t *testing.T) {
	d := &disks{rig: newRig(t, "a", "b")}
	d.do(NewPutChain("x", spec(1)))
	saved := d.bytes()
	d.chain("x", spec(1), "a")
	held := placement.ReportItem{Chain: "x", Epoch: d.holder("x", "a").Epoch, Phase: placement.ReportReady}
	d.recoverFrom(saved)
	d.do(&ReleaseGuard{})
	d.report("b", true)
	d.chain("x", spec(1), "b")
	d.loses("b")
	if got := answerFor(d.report("a", true, held), "x"); got != CopyWait {
		t.Errorf("the forgotten copy has the verdict %q", got)
	}
}

// The copies of a runner's chain are made after a snapshot. After its restore, they are adopted again.
func TestS38RestoreKeepsTheHoldersOfRunners(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", spec(3), "a")
	saved := r.bytes()
	r.chain("x", spec(3), "b", "c")
	held := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "c").Epoch, Phase: placement.ReportReady}
	r.restoreFrom(saved)
	r.inventory("a")
	r.inventory("b")
	if got := answerFor(r.report("c", true, held), "x"); got != CopyAdopt {
		t.Errorf("the copy has the verdict %q", got)
	}
}

// A chain has lost its last holder in a runner, and is whole with an empty copy. That does not replace the data of
// another runner.
func TestS38EmptyCopyReplacesNoRunner(t *testing.T) {
	r := newRig(t, "runner", "store")
	r.emptyReady("store")
	r.chain("x", spec(1), "store")
	held := placement.ReportItem{Chain: "x", Epoch: 3, Phase: placement.ReportReady}
	if got := answerFor(r.report("runner", true, held), "x"); got != CopyWait || r.m.View().OrphanCount() != 1 {
		t.Errorf("the copy has the verdict %q, and there are %d orphans", got, r.m.View().OrphanCount())
	}
}

// After a recovery, an undelete ends the tombstone of its chain. A runner's copy of the deleted chain must still go,
// instead of joining the copies that the chain has now.
func TestS38UndeleteAdoptsNoDiscardedCopy(t *testing.T) {
	d := &disks{rig: newRig(t, "a", "b")}
	d.chain("x", spec(2), "a")
	held := placement.ReportItem{Chain: "x", Epoch: d.holder("x", "a").Epoch, Phase: placement.ReportReady}
	d.recoverFrom(d.bytes())
	d.inventory("a")
	d.inventory("b")
	d.do(&DeleteChain{Chain: "x"})
	d.do(&UndeleteChain{Chain: "x"})
	d.chain("x", spec(2), "b")
	if got := answerFor(d.report("a", true, held), "x"); got != CopyDiscard {
		t.Errorf("the deleted copy has the verdict %q", got)
	}
}

// A recovery forgets a chain, and a service creates it again and saves. The old content then turns up, and stays
// until an operator decides. A content that the state had replaced before the recovery still expires.
func TestS30ExpiryIsNoProof(t *testing.T) {
	d := &disks{newRigAt(t, Level, "a", "b"), map[placement.NodeID][]placement.ReportItem{}}
	d.emptyReady("a", "b")
	saved := d.bytes()
	d.chain("x", spec(1), "a")
	d.do(d.upload(1, "a"))
	d.recoverFrom(saved)
	d.list("b")
	d.do(&ReleaseGuard{})
	d.chain("x", spec(1), "b")
	d.do(d.upload(2, "b"))
	d.list("a")
	d.pass(2 * d.m.View().Config.DeleteGrace)
	d.wantVersions("2 1:found")
	d.wantSafe("a", 1)

	d = newDisks(t, Level)
	d.do(d.upload(2, "a", "b", "c"))
	d.recoverFrom(d.bytes())
	d.list("b", "c", "d")
	d.do(&ReleaseGuard{})
	d.do(d.upload(3, "b", "c"))
	d.held["a"] = d.held["a"][:1]
	d.list("a")
	d.wantVersions("3 1:replaced")
}

// As above, but the old content has a lower number than one that the state knew, or no log entry was lost.
func TestS30ExpiryAfterOtherHistories(t *testing.T) {
	createAgain := func(d *disks) {
		d.list("b")
		d.do(&ReleaseGuard{})
		d.chain("x", spec(1), "b")
		d.do(d.upload(2, "b"))
	}
	for name, history := range map[string]func(d *disks){
		"a second recovery": func(d *disks) {
			saved := d.bytes()
			d.chain("x", spec(1), "a")
			d.do(d.upload(1, "a"))
			d.recoverFrom(saved)
			createAgain(d)
			d.recoverFrom(d.bytes())
			d.list("b")
		},
		"the cluster's own snapshot": func(d *disks) {
			saved := d.bytes()
			d.chain("x", spec(1), "a")
			d.do(d.upload(1, "a"))
			d.restoreFrom(saved)
			createAgain(d)
		},
		"lost entries have created it again": func(d *disks) {
			d.chain("x", spec(1), "b")
			d.do(d.upload(9, "b"))
			saved := d.bytes()
			d.do(&DeleteChain{Chain: "x"})
			d.chain("x", spec(1), "a")
			d.do(d.upload(1, "a"))
			d.recoverFrom(saved)
			d.list("b")
			d.do(&ReleaseGuard{})
			d.do(d.upload(2, "b"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := &disks{newRigAt(t, Level, "a", "b"), map[placement.NodeID][]placement.ReportItem{}}
			d.emptyReady("a", "b")
			history(d)
			d.list("a")
			d.pass(2 * d.m.View().Config.DeleteGrace)
			d.wantVersions("2 1:found")
			d.wantSafe("a", 1)
		})
	}
}

// Lost entries have created a chain again, and the chain has begun empty since. Its node returns with the contents of
// both chains, and the first upload of the second one is the newer.
func TestS30GoesForwardToALaterChain(t *testing.T) {
	d := &disks{newRigAt(t, Level, "a", "b"), map[placement.NodeID][]placement.ReportItem{}}
	d.emptyReady("a", "b")
	d.chain("x", spec(1), "a")
	d.do(d.upload(1, "a"))
	d.held["a"] = nil
	d.do(d.upload(2, "a"))
	saved := d.bytes()
	d.do(&DeleteChain{Chain: "x"})
	d.chain("x", spec(1), "a")
	d.do(d.upload(3, "a"))
	d.recoverFrom(saved)
	d.burn("a")
	d.list("b")
	d.wantVersions("none")

	d.start("c", "disk-c", "run-1")
	d.emptyReady("c")
	d.held["c"] = d.held["a"]
	d.list("c")
	d.wantVersions("3 2:replaced")
}

// A chain has begun empty, although a runner has a content under its id. An empty copy there does not replace that
// content, even before the runner has listed it. Afterwards it is an orphan, which no upload replaces either.
func TestS30EmptyChainSparesContentInRunner(t *testing.T) {
	d := &disks{newRigAt(t, Level, "a"), map[placement.NodeID][]placement.ReportItem{}}
	d.chain("x", spec(1), "a")
	epoch := d.holder("x", "a").Epoch
	d.held["a"] = []placement.ReportItem{fileOf(7, epoch-1, 0), {Chain: "x", Epoch: epoch, Phase: placement.ReportReady}}
	if d.erases("a", 7, d.held["a"]...) {
		t.Error("the empty copy replaces the content")
	}
	d.list("a")
	d.do(d.upload(1, "a"))
	d.wantVersions("1 7:found")
	d.wantSafe("a", 7)
}

// A node with a doubted copy changes its role. A server that restores a snapshot then must have the same state.
func TestSnapshotAfterChangeOfRole(t *testing.T) {
	r := newRig(t, "a")
	r.chain("x", spec(1), "a")
	r.start("b", "disk-b", "run-1")
	r.report("b", true, placement.ReportItem{Chain: "x", Epoch: 2, Phase: placement.ReportReady, SizeBytes: 9})
	if got := r.is("x").Foreign; len(got) != 1 {
		t.Fatalf("the nodes with a doubted copy are %v", got)
	}
	store := NewAnnounce(r.m.View().Node("b"))
	store.SetCapabilities(placement.Capabilities{{Key: placement.CapabilityEmptyCopies, Text: "ready"}})
	r.do(store)
	restored := New()
	if err := restored.Restore(bytes.NewReader(r.bytes())); err != nil {
		t.Fatal(err)
	}
	if got, want := restored.View().Chain("x").Foreign, r.is("x").Foreign; !slices.Equal(got, want) {
		t.Errorf("the nodes with a doubted copy are %v after a snapshot, and were %v", got, want)
	}
}

// A node says that its successor has wrong bytes. A duplicate of that report arrives during a later move, when the
// node may have deleted its copy. It must not drop the new successor.
func TestS1LateReportOfAKeptCopy(t *testing.T) {
	for _, written := range []bool{false, true} {
		r := newRig(t, "a", "b")
		r.chain("x", spec(1), "a")
		r.do(r.stored("x", 1, "a"))
		r.do(r.move(placement.CauseBalance, "x", "a", "b"))
		r.ready("x", "b")
		v := r.m.View()
		kept := &Report{Node: "a", Lineage: v.Lineage, Incarnation: v.Node("a").Incarnation, Revision: v.Revision}
		kept.Items = []placement.ReportItem{
			{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportKept, SHA256: sha(1), Successor: "b"},
		}
		r.do(kept)
		r.wants("x", "a:ready b:dropping")
		r.dropped("x", "b")
		if written {
			r.do(r.stored("x", 2, "a"))
			kept.Revision = 0 // a runner need not name one
		}
		r.pass(24 * time.Hour)
		r.do(r.move(placement.CauseBalance, "x", "a", "b"))
		r.ready("x", "b")
		r.do(kept)
		r.wants("x", "a:dropping b:ready balance(a→b dropping)")
	}
}
