package fsm

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

func (d *disks) wantKept(node placement.NodeID, write int) {
	d.Helper()
	keep := d.m.View().Tasks(node).Keep
	if !slices.ContainsFunc(keep, func(k placement.Kept) bool { return k.SHA256 == sha(write) }) {
		d.Fatalf("node %s keeps %+v, want write %d", node, keep, write)
	}
}

// beforeX returns the state of newDisks without the chain.
func beforeX(t *testing.T) []byte {
	r := newRig(t, "a", "b", "c", "d")
	r.emptyReady("a", "b", "c", "d")
	return r.bytes()
}

func foreignFile(write int) placement.ReportItem {
	return placement.ReportItem{
		Chain: "x", Epoch: 900, Phase: placement.ReportReady, SHA256: sha(write), Foreign: true, Version: 900,
	}
}

func orphanData(id placement.ChainID, data string) placement.ReportItem {
	_, epoch := placement.ParseDataID(data)
	return placement.ReportItem{Chain: id, Epoch: epoch, Phase: placement.ReportReady, Foreign: true, Data: data}
}

// S30: a recovery loses write 2, and an operator goes on without it, before or after its node has listed it.
func TestS30KeepsWhatAnOperatorPassesOver(t *testing.T) {
	loseUndelete := func(d *disks) {
		d.do(&DeleteChain{Chain: "x"})
		saved := d.bytes()
		d.do(&UndeleteChain{Chain: "x"})
		d.do(d.upload(2, "a", "b"))
		d.recoverFrom(saved)
	}
	loseChain := func(d *disks) {
		d.do(d.upload(2, "a", "b"))
		d.recoverFrom(beforeX(t))
	}
	for name, story := range map[string]func(*disks){
		"deleted and created again": func(d *disks) {
			saved := d.bytes()
			d.do(d.upload(2, "a", "b"))
			d.recoverFrom(saved)
			d.do(&DeleteChain{Chain: "x"})
			d.do(NewPutChain("x", spec(3)))
		},
		"undeleted early": func(d *disks) {
			loseUndelete(d)
			d.do(&UndeleteChain{Chain: "x"})
		},
		"undeleted late": func(d *disks) {
			loseUndelete(d)
			d.list("a")
			d.do(&UndeleteChain{Chain: "x"})
		},
		"deleted before it could adopt": func(d *disks) {
			loseChain(d)
			d.list("a")
			d.do(NewPutChain("x", spec(3)))
			d.do(&DeleteChain{Chain: "x"})
		},
		"deleted and undeleted before it could adopt": func(d *disks) {
			loseChain(d)
			d.do(NewPutChain("x", spec(3)))
			d.do(&DeleteChain{Chain: "x"})
			d.do(&UndeleteChain{Chain: "x"})
		},
		"a deletion is restored after its undelete": func(d *disks) {
			d.do(d.upload(2, "a", "b"))
			d.do(&DeleteChain{Chain: "x"})
			saved := d.bytes()
			d.do(&UndeleteChain{Chain: "x"})
			d.restoreFrom(saved)
			d.list("a", "b", "c", "d")
			d.do(NewPutChain("x", spec(3)))
			d.do(&DeleteChain{Chain: "x"})
		},
		"it begins empty while the node is away": func(d *disks) {
			d.do(d.upload(2, "a", "b"))
			d.restoreFrom(beforeX(t))
			d.do(&ReleaseGuard{})
			d.list("d")
			d.chain("x", spec(1), "d")
		},
		"it begins empty because the copies differ": func(d *disks) {
			loseChain(d)
			d.do(NewPutChain("x", spec(3)))
			d.inventory("d", foreignFile(7))
			d.list("a", "b", "c")
			d.do(d.assign("x", "a"))
			d.ready("x", "a")
		},
		"reverted before it could adopt": func(d *disks) {
			loseChain(d)
			d.do(NewPutChain("x", spec(3)))
			d.list("a")
			d.do(&RevertChain{Chain: "x", SHA256: sha(1)})
		},
		"a foreign copy is adopted": func(d *disks) {
			loseChain(d)
			d.list("a", "b", "c")
			d.inventory("d", foreignFile(7))
			op := NewPutChain("x", spec(3))
			op.From = "d"
			d.do(op)
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t, Level)
			story(d)
			d.list("a")
			d.wantKept("a", 2)
		})
	}
}

// S29: a chain is deleted after its node has taken over a foreign copy, but before it has said so.
func TestS29DeletedDuringAdoption(t *testing.T) {
	d := newDisks(t, Level)
	d.do(&PurgeChain{Chain: "x"})
	d.inventory("d", foreignFile(7))
	d.do(NewPutChain("x", spec(1)))
	d.do(&DeleteChain{Chain: "x"})
	d.wantKept("d", 7)
}

// S30: the inventory that makes a chain go forward is the first to show a copy of its present content.
func TestS30KeepsWhatGoingForwardReplaces(t *testing.T) {
	d := newDisks(t, Level)
	d.recoverFrom(d.bytes())
	newer := foreignFile(2)
	newer.Foreign = false
	d.inventory("d", d.held["a"][0], newer)
	d.wantKept("d", 1)
}

// S1: lost entries have made a stored chain of a database. Its file is an orphan, whatever becomes of that.
func TestDatabaseLeavesFilesAlone(t *testing.T) {
	d := &disks{rig: primaryRig(t)}
	d.emptyReady("plain")
	d.recoverFrom(d.bytes())
	file := placement.ReportItem{Chain: "db", Epoch: 900, Phase: placement.ReportReady, SHA256: sha(1)}
	if got := answerFor(d.inventory("plain", file), "db"); got != CopyOrphan || d.is("db").Content != nil {
		t.Fatalf("the file has the verdict %q, and the database the content %+v", got, d.is("db").Content)
	}
	d.do(&DeleteChain{Chain: "db"})
	if got := answerFor(d.inventory("plain", file), "db"); got != CopyOrphan {
		t.Fatalf("after the deletion, the file has the verdict %q", got)
	}
}

// S1: the orphans of a database do not make a stored chain begin empty beside its file.
func TestFileIsAdoptedBesideADatabase(t *testing.T) {
	r := adapterRig(t, Level)
	r.do(NewPutChain("x", spec(1)))
	r.inventory("a", orphanData("x", "old-5"))
	r.inventory("plain", foreignFile(7))
	if got := r.is("x").SHA256(); got != sha(7) {
		t.Fatalf("the chain has the content %q", got)
	}
}

// R2: the primary of an operator's grant fails before any replica has its data.
func TestFailoverKeepsWhatAnOperatorChose(t *testing.T) {
	r := primaryRig(t)
	r.endPrimary()
	op := r.primary("d", "d 9/50")
	op.AllowLoss = true
	op.Keep = true
	r.do(op)
	r.endPrimary()
	r.refuses(placement.IneligibleTarget, r.primary("a", "a 9/49", "b 0/0", "c 0/0"))
	r.do(r.primary("a", "a 9/50", "b 0/0", "c 0/0"))
}

// R7: lost entries may have undeleted a chain, and changed its members.
func TestUndeleteAfterARecoveryNeedsAGrant(t *testing.T) {
	d := &disks{rig: primaryRig(t)}
	d.endPrimary()
	d.do(&DeleteChain{Chain: "db"})
	d.recoverFrom(d.bytes())
	d.do(&UndeleteChain{Chain: "db"})
	d.refuses(placement.IneligibleTarget, d.primary("a", "a 9/1", "b 9/1", "c 9/1"))
}

// R7: a new cluster adopts a database with other acks, and then restores the snapshot.
func TestRestoreKeepsTheAcksOfAdoptedData(t *testing.T) {
	old := primaryRig(t)
	r := adapterRig(t, Level)
	r.inventory("a", orphanData("db", old.replication().ID))
	r.do(NewPutChain("db", withAcks(4, 3)))
	r.restoreOver(old.bytes(), r.m.View().ClusterID)
	if s := r.is("db").Spec; *s.Acks != r.replication().Acks || s.Desired != 4 {
		t.Fatalf("the spec has %d acks and %d copies, the members %d acks",
			*s.Acks, s.Desired, r.replication().Acks)
	}
}

// W9: a database outlasts a restore, and must not take the place of a slot.
func TestRestoreRefusesADatabaseInASlot(t *testing.T) {
	r := adapterRig(t, Level)
	r.do(&PutPool{Pool: "p", Slots: 1, OnSilence: placement.SilenceStop})
	saved := r.bytes()
	r.do(&DeletePool{Pool: "p"})
	r.do(NewPutChain("p-0", withAcks(2, 1)))
	err := Rewrite(bytes.NewReader(saved), r.m.View(), "next", io.Discard)
	if err == nil || !strings.Contains(err.Error(), "pool p of the snapshot reserves") {
		t.Fatalf("the restore ends with %v", err)
	}
}

// S28: an orphan that becomes a version is no longer foreign, as on a server that loads a snapshot.
func TestLeftBehindCopyIsNotForeign(t *testing.T) {
	r := primaryRig(t)
	r.endPrimary()
	op := r.primary("a", "a 9/50")
	op.AllowLoss = true
	op.Keep = true
	r.do(op)
	aside := orphanData("db", r.replication().Lossy.AsideID())
	r.do(&DeleteChain{Chain: "db"})
	r.inventory("d", aside)
	r.do(&UndeleteChain{Chain: "db"})
	r.inventory("d", aside)
	if got := r.is("db").Foreign; len(got) > 0 {
		t.Fatalf("the chain has foreign copies on %v", got)
	}
}

// S5: another cluster has deleted a chain x. The copies of the present x become orphans.
func TestForeignTombstoneErasesNothing(t *testing.T) {
	other := newDisks(t, Level)
	other.do(&PurgeChain{Chain: "x"})
	other.recoverFrom(other.bytes())
	d := newDisks(t, Level)
	d.restoreOver(other.bytes(), d.m.View().ClusterID)
	d.list("a", "b", "c", "d")
	if got := answerFor(d.report("a", true, d.held["a"]...), "x"); got != CopyOrphan {
		t.Fatalf("the copy has the verdict %q", got)
	}
}

// S29: a node goes away before it has taken over its copy of an undeleted chain. When the chain is deleted
// again, the copy is kept under the epoch that it has on disk.
func TestS29KeepsWhatIsNotAdoptedYet(t *testing.T) {
	d := newDisks(t, Level)
	d.do(&DeleteChain{Chain: "x"})
	want := d.m.View().Tasks("a").Keep
	d.do(&UndeleteChain{Chain: "x"})
	d.loses("a")
	d.do(&DeleteChain{Chain: "x"})
	if got := d.m.View().Tasks("a").Keep; len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("node a keeps %+v, want %+v", got, want)
	}
}

// S30: a chain waits because the copies under its id differ. It adopts the one that an operator leaves.
func TestS30AdoptsAfterAPurge(t *testing.T) {
	d := newDisks(t, Level)
	d.recoverFrom(beforeX(t))
	d.do(NewPutChain("x", spec(3)))
	d.inventory("d", foreignFile(7))
	d.list("a", "b", "c")
	d.do(&PurgeOrphan{Node: "d", Chain: "x"})
	if got := d.is("x").SHA256(); got != sha(1) {
		t.Errorf("the chain has content %q, want write 1", got)
	}
}

// S30: a chain begins empty beside the copies of runners, which keep no versions. They stay until they are purged.
func TestS30RunnersCopyStaysAnOrphan(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	saved := r.bytes()
	r.chain("x", spec(2), "a", "b")
	held := map[placement.NodeID]placement.ReportItem{}
	for _, h := range r.is("x").Holders {
		held[h.Node] = placement.ReportItem{Chain: "x", Epoch: h.Epoch, Phase: placement.ReportReady, SizeBytes: 9}
	}
	verdict := func() CopyVerdict { return answerFor(r.report("a", true, held["a"]), "x") }
	r.restoreFrom(saved)
	r.do(NewPutChain("x", spec(1)))
	verdict()
	r.report("b", true, held["b"])
	r.report("c", true)
	r.refuses(placement.IneligibleTarget, r.assign("x", "a"))
	r.do(r.assign("x", "c"))
	r.ready("x", "c")
	if got := verdict(); got != CopyWait {
		t.Fatalf("the copy has the verdict %q", got)
	}
	r.do(&PurgeOrphan{Node: "a", Chain: "x"})
	if got := verdict(); got != CopyDiscard {
		t.Errorf("the purged copy has the verdict %q", got)
	}
}

// S2: the built-in store would take an empty copy for the data of a runner.
func TestS2StoreDoesNotReplaceARunner(t *testing.T) {
	r := newRig(t, "runner", "store", "other")
	r.emptyReady("store")
	r.chain("x", spec(1), "runner")
	r.do(&SetEligibility{Node: "runner", Eligibility: placement.Draining})
	r.refuses(placement.IneligibleTarget, r.move(placement.CauseDrain, "x", "runner", "store"))
	r.do(r.move(placement.CauseDrain, "x", "runner", "other"))

	r.chain("y", spec(2), "other", "store")
	r.do(NewPutChain("y", spec(1)))
	r.refuses(placement.LastCopy, r.drop("y", "other"))
	r.do(r.drop("y", "store"))

	r.chain("z", spec(2), "other")
	r.grows("z", "other", 1<<30)
	r.refuses(placement.IneligibleTarget, r.assign("z", "store"))
}

// S30: a recovery loses the first write of a chain, which is then deleted. The order to discard its empty copy
// must wait until the node has listed that write.
func TestS30NoOrderBeforeTheFirstListing(t *testing.T) {
	d := newDisks(t, Level)
	d.do(&PurgeChain{Chain: "x"})
	d.chain("x", spec(1), "d")
	saved := d.bytes()
	d.do(d.upload(2, "d"))
	d.recoverFrom(saved)
	d.do(&ReleaseGuard{})
	d.do(&DeleteChain{Chain: "x"})
	if orders := d.m.View().Tasks("d").Discard; len(orders) > 0 {
		t.Errorf("node d is to discard %+v", orders)
	}
	d.list("d")
	d.wantKept("d", 2)
}

// S29: a chain is deleted while its only holder copies bytes that it has under an earlier epoch.
func TestS29DeletedWhileItsHolderPulls(t *testing.T) {
	d := newDisks(t, Level)
	d.do(&DeleteChain{Chain: "x"})
	d.do(&UndeleteChain{Chain: "x"})
	for _, n := range []placement.NodeID{"a", "b", "c"} {
		d.held[n][0].Epoch++ // as if an adoption had been lost
		d.list(n)
	}
	d.do(&DeleteChain{Chain: "x"})
	d.list("a")
	d.wantKept("a", 1)
}

// S30: a restore forgets a runner's chain. Another chain with its id is deleted before the runner has listed its
// copy, which that deletion must not erase.
func TestS30DeletionSparesAForgottenCopy(t *testing.T) {
	r := newRig(t, "a", "b")
	saved := r.bytes()
	r.chain("x", spec(1), "a")
	held := placement.ReportItem{Chain: "x", Epoch: r.is("x").Holders[0].Epoch, Phase: placement.ReportReady}
	r.restoreFrom(saved)
	r.do(NewPutChain("x", spec(1)))
	r.do(&DeleteChain{Chain: "x"})
	r.report("b", true)
	for range 2 {
		if got := answerFor(r.report("a", true, held), "x"); got != CopyOrphan {
			t.Fatalf("the copy has the verdict %q", got)
		}
	}
}

// S30: a node returns with a lost write shortly before the grace of its deleted chain ends. Nobody could see that
// version so far, so its own grace begins then.
func TestS30LateFindGetsTheWholeGrace(t *testing.T) {
	d := newDisks(t, Level)
	saved := d.bytes()
	d.do(d.upload(2, "a", "b"))
	d.recoverFrom(saved)
	d.do(&DeleteChain{Chain: "x"})
	grace := d.m.View().Config.DeleteGrace
	d.pass(grace - time.Minute)
	d.list("a")
	d.pass(2 * time.Minute)
	d.wantKept("a", 2)
}

// S30: a restore brings back an empty chain of the built-in store, whose id a runner's chain has taken since. The
// empty copy must not replace the runner's.
func TestS30RestoredStoreSparesARunner(t *testing.T) {
	r := newRig(t, "runner", "store")
	r.emptyReady("store")
	r.chain("x", spec(1), "store")
	saved := r.bytes()
	r.do(&PurgeChain{Chain: "x"})
	r.chain("x", spec(1), "runner")
	held := placement.ReportItem{Chain: "x", Epoch: r.is("x").Holders[0].Epoch, Phase: placement.ReportReady}
	r.restoreFrom(saved)
	r.report("store", true)
	for range 2 {
		if got := answerFor(r.report("runner", true, held), "x"); got != CopyWait {
			t.Fatalf("the copy has the verdict %q", got)
		}
	}
}

// S30: lost entries have deleted a chain, created it again and written it once. That upload follows no version,
// and is still the newest.
func TestS30GoesForwardToAFirstWrite(t *testing.T) {
	d := newDisks(t, Level)
	saved := d.bytes()
	d.do(&DeleteChain{Chain: "x"})
	d.chain("x", spec(1), "a")
	d.do(d.upload(2, "a"))
	d.recoverFrom(saved)
	d.list("a", "b", "c", "d")
	d.wantVersions("2 1:replaced")
}

// S30: a chain is created again after a recovery, and gets the newest content that the nodes list. A purged copy does
// not count, because its node is about to delete it.
func TestS30DoesNotGoForwardToDiscardedCopy(t *testing.T) {
	for _, isPurged := range []bool{false, true} {
		d := newDisks(t, Level)
		d.do(d.upload(2, "a", "b"))
		d.recoverFrom(beforeX(t))
		d.list("c", "d")
		want := sha(2)
		if isPurged {
			d.list("a", "b")
			d.do(&PurgeOrphan{Node: "a", Chain: "x"})
			d.do(&PurgeOrphan{Node: "b", Chain: "x"})
			want = sha(1)
		}
		d.do(NewPutChain("x", spec(3)))

		d.list("a", "b")
		if got := d.is("x").SHA256(); got != want {
			t.Errorf("the newer copy was purged: %t; the chain has %s, want %s", isPurged, got, want)
		}
	}
}

// S30: d is to discard write 2 as replaced, but goes away first. Write 3 is lost, and an operator reverts to write 1
// instead of waiting for d. Write 2 is the newest that is left.
func TestS30KeepsDiscardedCopyThatIsTheNewestLeft(t *testing.T) {
	d := &disks{newRig(t, "a", "b", "c", "d"), map[placement.NodeID][]placement.ReportItem{}}
	d.emptyReady("a", "b", "c", "d")
	d.list("a", "b", "c", "d")
	d.chain("x", spec(1), "a")
	copyOf := func(write int) []placement.ReportItem {
		d.do(d.upload(write, "a"))
		c := d.is("x").Content
		return []placement.ReportItem{{
			Chain: "x", Epoch: d.holder("x", "a").Epoch, Phase: placement.ReportReady,
			SHA256: c.SHA256, SizeBytes: c.Size, Version: c.Version,
		}}
	}
	d.held["c"] = copyOf(1)
	d.held["d"] = copyOf(2)
	copyOf(3)
	if got := answerFor(d.report("d", true, d.held["d"]...), "x"); got != CopyDiscard {
		t.Fatalf("the replaced copy has the verdict %q", got)
	}
	d.observe("d", placement.NodeDead)
	d.burn("a")
	d.list("b", "c")
	d.wantVersions("lost[d] 1:found")
	d.do(&RevertChain{Chain: "x", SHA256: sha(1)})
	d.ready("x", "c")

	d.observe("d", placement.NodeAlive)
	d.list("d")
	d.wantKept("d", 2)
}

// lateInventory returns the node's present inventory, for a test to commit later.
func (d *disks) lateInventory(n placement.NodeID) *Report {
	v := d.m.View()
	return &Report{
		Node: n, Lineage: v.Lineage, Incarnation: v.Node(n).Incarnation, Inventory: true,
		Items: slices.Clone(d.held[n]), Revision: v.Revision,
	}
}

// S30: an inventory is committed after its node has reported that it deleted a copy. The chain must not go forward to
// that copy.
func TestS30DoesNotGoForwardOnStaleInventory(t *testing.T) {
	d := newDisks(t, Level)
	d.do(d.upload(2, "a", "b"))
	d.recoverFrom(beforeX(t))
	d.list("a", "b", "c", "d")
	late := d.lateInventory("a")
	d.do(&PurgeOrphan{Node: "a", Chain: "x"})
	d.do(&PurgeOrphan{Node: "b", Chain: "x"})
	d.report("a", false, placement.ReportItem{Chain: "x", Epoch: d.held["a"][0].Epoch, Phase: placement.ReportDropped})
	d.do(NewPutChain("x", spec(3)))

	d.do(late)
	if got := d.is("x").SHA256(); got != sha(1) {
		t.Errorf("the chain has %s, want %s", got, sha(1))
	}
}

// S30: a search notes a version in a stale inventory, or it would give up if that node went down.
func TestS30SearchNotesStaleInventory(t *testing.T) {
	d := newDisks(t, Level)
	late := d.lateInventory("c")
	d.do(d.upload(2, "a", "b"))
	d.list("c")
	d.burn("a", "b")

	d.do(late)
	d.observe("c", placement.NodeDead)
	d.list("d")
	d.wantVersions("lost[c] 1:found")
}

// S30: a node's first inventory after a recovery has two parts, and the node deletes another chain's copy in between.
// That makes the second part stale, but the newer content in it still counts.
func TestS30NotesStaleInventoryOfAwaitedNode(t *testing.T) {
	d := newDisks(t, Level)
	saved := d.bytes()
	d.do(d.upload(2, "a", "b"))
	d.recoverFrom(saved)
	first, second := d.lateInventory("a"), d.lateInventory("a")
	first.Until, second.After = "w", "w"
	first.Items = []placement.ReportItem{{Chain: "w", Epoch: 3, Phase: placement.ReportReady, SHA256: sha(9)}}
	d.do(first)
	d.do(&PurgeOrphan{Node: "a", Chain: "w"})
	d.report("a", false, placement.ReportItem{Chain: "w", Epoch: 3, Phase: placement.ReportDropped})
	if listed := d.m.View().Node("a").Listed; second.Revision >= listed {
		t.Fatalf("the second part is not stale: it has revision %d, and the node %d", second.Revision, listed)
	}

	d.do(second)
	d.wantVersions("2 1:replaced")
}
