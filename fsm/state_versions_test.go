package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// disks is a cluster of built-in stores a to d. Chain x has three copies, on a, b and c, and
// write 1 on all of them. The test says what else is on the disks.
type disks struct {
	*rig
	held map[placement.NodeID][]placement.ReportItem
}

func newDisks(t *testing.T, level int) *disks {
	d := &disks{newRigAt(t, level, "a", "b", "c", "d"), map[placement.NodeID][]placement.ReportItem{}}
	d.chain("x", spec(3), "a", "b", "c")
	d.emptyReady("a", "b", "c", "d")
	d.do(d.upload(1, "a", "b", "c"))
	return d
}

// upload stores a write of x on some disks, and returns its commit.
func (d *disks) upload(write int, nodes ...placement.NodeID) *CommitContent {
	b := d.stored("x", write, nodes...)
	for _, h := range b.Holders {
		d.held[h.Node] = append(d.held[h.Node], placement.ReportItem{
			Chain: "x", Epoch: h.Epoch, Phase: placement.ReportReady, SHA256: b.SHA256, SizeBytes: b.Size, Staged: true, Version: b.Base,
		})
	}
	return b
}

// pull copies the current content to a node, which does not get to report it.
func (d *disks) pull(n placement.NodeID) {
	c := d.is("x").Content
	d.held[n] = append(d.held[n], placement.ReportItem{
		Chain: "x", Epoch: d.holder("x", n).Epoch, Phase: placement.ReportReady, SHA256: c.SHA256, SizeBytes: c.Size, Version: c.Version,
	})
}

func (d *disks) list(nodes ...placement.NodeID) {
	for _, n := range nodes {
		d.report(n, true, d.held[n]...)
	}
}

// burn removes nodes with their copies.
func (d *disks) burn(nodes ...placement.NodeID) {
	for _, n := range nodes {
		d.observe(n, placement.NodeDead)
		d.do(&RemoveNode{Node: n, AllowDataLoss: true})
	}
}

// recoverFrom makes a saved state that of a recovered cluster, as if the later entries were lost.
func (d *disks) recoverFrom(saved []byte) {
	v, err := ReadSnapshot(bytes.NewReader(saved))
	if err != nil {
		d.Fatal(err)
	}
	var out bytes.Buffer
	v.ClusterID += "-recovered"
	if err := Rewrite(bytes.NewReader(saved), v, v.Lineage+"-recovered", &out); err != nil {
		d.Fatal(err)
	}
	if err := d.m.Restore(&out); err != nil {
		d.Fatal(err)
	}
}

// wantVersions checks the content of x and its kept versions: "2 1:replaced".
func (d *disks) wantVersions(want string) {
	d.Helper()
	v, words := d.m.View(), []string{"none"}
	if c := d.is("x"); c != nil && c.Content != nil {
		words[0] = strings.TrimLeft(c.SHA256(), "0")
	}
	if awaited, lost := v.Search("x"); lost {
		words[0] = fmt.Sprint("lost", awaited)
	}
	for _, x := range v.Versions("x") {
		if x.State != VersionOlder {
			words = append(words, strings.TrimLeft(x.SHA256, "0")+":"+string(x.State))
		}
	}
	if got := strings.Join(words, " "); got != want {
		d.Fatalf("chain x has\n got %s\nwant %s", got, want)
	}
	back := New()
	if err := back.Restore(bytes.NewReader(d.bytes())); err != nil || !bytes.Equal(viewBytes(d, back.View()), d.bytes()) {
		d.Fatalf("the state is another after a snapshot: %v", err)
	}
}

func (d *disks) lastAct() (last Act) {
	d.m.View().Acts(0, func(a *Act) bool { last = *a; return false })
	return last
}

// S30: c has copied write 2 without reporting it, when both disks with write 3 are removed. Naive:
// the chain begins empty, or takes write 1, which the state lists for c.
func TestS30GoesBack(t *testing.T) {
	d := newDisks(t, Level)
	d.do(d.upload(2, "a", "b"))
	d.pull("c")
	d.do(d.upload(3, "a", "b"))
	d.burn("a", "b")
	d.wantVersions("lost[c d]")
	if tasks := d.m.View().Tasks("d"); !tasks.WantInventory || tasks.InventoryFrom == 0 {
		t.Errorf("node d is not asked for a new inventory: %+v", tasks)
	}
	d.list("c")
	d.wantVersions("lost[d] 2:found 1:found")
	d.list("d")
	d.wantVersions("2 1:replaced")
	if a := d.lastAct(); a.Act != "go-back" || a.Target != "x" || !strings.Contains(a.Before, "103") || !strings.Contains(a.After, "102") {
		t.Errorf("the audit ends with %+v", a)
	}
	d.ready("x", "c")
	d.wants("x", "c:ready")
}

// S1 and S30: a node that is to drop its copy has forgotten who made it, and then the last content is lost. The node's
// own inventory must end its holder, and not another node's that ends the search. The copy stays as a foreign one.
func TestS30SearchBesideForeignDrop(t *testing.T) {
	for _, c := range []struct {
		level             int
		foreign           bool
		holders, versions string
	}{
		{Level, true, "", "none 1:foreign"},
		{Level, false, "", "1"},
		{feature.ForeignDrop - 1, true, "c:dropping", "none 1:foreign"},
	} {
		d := newDisks(t, c.level)
		d.do(NewPutChain("x", spec(2)))
		d.do(d.drop("x", "c"))
		d.held["c"][0].Foreign = c.foreign
		d.do(d.upload(2, "a", "b"))
		d.list("c")
		d.wants("x", "a:ready b:ready c:dropping")
		d.burn("a", "b")
		d.list("c")
		d.wants("x", c.holders)
		d.list("d")
		d.wantVersions(c.versions)
	}
}

// S30: the foreign copy that a node is to drop has the content that is lost. A search does not end that drop, and the
// chain gets its content back from the copy.
func TestS30SearchBesideForeignDropOfTheContent(t *testing.T) {
	d := newDisks(t, Level)
	d.do(NewPutChain("x", spec(2)))
	d.do(d.drop("x", "c"))
	d.held["c"][0].Foreign = true
	d.burn("a", "b")
	d.list("c")
	d.wants("x", "c:dropping")
	d.list("d", "c")
	d.wantVersions("1")
}

// S1 and S30: a search ends only the drop of a foreign copy. The holders that look like one stay.
func TestS30SearchKeepsOtherHolders(t *testing.T) {
	t.Run("the drop of an own copy without a hash", func(t *testing.T) {
		d := newDisks(t, Level)
		d.do(NewPutChain("x", spec(2)))
		d.do(d.drop("x", "c"))
		d.do(d.upload(2, "a", "b"))
		d.held["c"][0].SHA256 = ""
		d.burn("a", "b")
		d.list("c")
		d.wants("x", "c:dropping")
	})
	t.Run("a pull beside a foreign copy with the same epoch", func(t *testing.T) {
		d := newDisks(t, Level)
		d.do(d.upload(2, "a", "b"))
		d.held["c"][0].Foreign = true
		d.held["c"][0].Epoch = d.holder("x", "c").Epoch
		d.burn("a", "b")
		d.list("c")
		d.wants("x", "c:pulling repair(→c pulling)")
	})
}

// S30: the newest bytes on c are an upload that did not become the content.
func TestS30NeverARefusedUpload(t *testing.T) {
	for name, fail := range map[string]func(d *disks){
		"refused": func(d *disks) {
			late := d.upload(9, "b", "c")
			d.do(d.upload(2, "a", "b"))
			d.refuses(placement.StaleContent, late)
			d.report("c", false, placement.ReportItem{Chain: "x", Epoch: d.holder("x", "c").Epoch, Phase: placement.ReportFailed})
		},
		"never committed": func(d *disks) {
			d.upload(9, "c")
			d.do(d.upload(2, "a", "b"))
		},
		"meant to follow the lost content": func(d *disks) {
			d.do(d.upload(2, "a", "b"))
			d.upload(9, "c")
			d.report("c", false, placement.ReportItem{Chain: "x", Epoch: d.holder("x", "c").Epoch, Phase: placement.ReportFailed})
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t, Level)
			fail(d)
			d.burn("a", "b")
			d.list("c", "d")
			d.wantVersions("1 9:uncommitted")
		})
	}
}

// S30: two uploads were meant to follow the same version, and the log that knew which one did is
// lost. Nothing expires until an operator has chosen.
func TestS30OperatorChooses(t *testing.T) {
	d := newDisks(t, Level)
	d.upload(8, "c")
	d.do(d.upload(2, "a", "c"))
	d.do(d.upload(3, "a", "b"))
	d.recoverFrom(d.bytes())
	d.list("c", "d")
	d.burn("a", "b")
	d.list("c", "d")
	d.pass(30 * 24 * time.Hour)
	d.wantVersions("lost[] 8:found 2:found 1:found")
	d.refuses(placement.LastCopy, &PurgeVersions{"x"})
	d.refuses(placement.NotHolder, &RevertChain{"x", sha(3)})
	d.do(&RevertChain{"x", sha(2)})
	d.wantVersions("2 8:replaced 1:replaced")
	d.pass(24 * time.Hour)
	d.wantVersions("2")
}

// S30: copies that an older build has pulled do not say which version they are. Their epochs do.
func TestS30CopiesOfOlderBuilds(t *testing.T) {
	d := newDisks(t, Level)
	for write := 2; write <= 3; write++ {
		d.do(d.upload(write, "a", "b"))
		d.pull("c")
		d.held["c"][write-1].Version = 0
	}
	d.do(d.upload(4, "a", "b"))
	d.burn("a", "b")
	d.list("c", "d")
	d.wantVersions("3 1:replaced 2:replaced")
}

// S30: the only node with an older version is down. Naive: the chain begins empty.
func TestS30WaitsForAKnownVersion(t *testing.T) {
	d := newDisks(t, Level)
	d.do(d.upload(2, "a", "b"))
	d.observe("c", placement.NodeDead)
	d.burn("a", "b")
	d.list("d")
	d.wantVersions("lost[c]")
	d.burn("c")
	d.wantVersions("none")
	if a := d.lastAct(); a.Act != "begin-empty" || d.is("x").EverReady {
		t.Errorf("the audit ends with %+v, and the chain is %+v", a, d.is("x"))
	}
}

// S30: the survivor has the current content, but the state lists it as still copying. Naive: the
// chain is unavailable for as long as the guard holds, and the operator takes it for lost.
func TestS30IntactUnderGuard(t *testing.T) {
	d := newDisks(t, Level)
	d.do(d.upload(2, "a", "b"))
	d.pull("c")
	d.recoverFrom(d.bytes())
	d.list("c")
	d.ready("x", "c")
	if v := d.m.View(); v.RestoreGuard == nil || v.LiveCount(d.is("x")) != 1 {
		t.Errorf("guard %v, chain %s", v.RestoreGuard, d.picture("x"))
	}
}

// S30: the survivor's disk is ahead of its log. The chain goes forward, but not to an upload that
// the log has refused, and not to one that is under way after the recovery.
func TestS30GoesForward(t *testing.T) {
	d := newDisks(t, Level)
	d.refuses(placement.TooFewHolders, d.upload(9, "c"))
	saved := d.bytes()
	d.do(d.upload(2, "a", "b"))
	d.recoverFrom(saved)
	d.list("c")
	d.wantVersions("1 9:uncommitted")
	d.upload(7, "c")
	d.list("c")
	d.wantVersions("1 9:uncommitted")
	d.list("b")
	d.wantVersions("2 9:uncommitted 1:replaced")
	if a := d.lastAct(); a.Act != "go-forward" {
		t.Errorf("the audit ends with %+v", a)
	}
}

// S30: what a chain leaves behind when it goes forward is listed only where it still is.
func TestS30ListsNoDeletedVersion(t *testing.T) {
	d := newDisks(t, Level)
	saved := d.bytes()
	d.do(d.upload(2, "a", "b"))
	d.held["b"] = d.held["b"][1:]
	d.recoverFrom(saved)
	d.list("b")
	if v := d.m.View(); d.is("x").SHA256() != sha(2) || v.Keeps("b", "x") {
		t.Errorf("chain x has the content %s, and the versions %+v", d.is("x").SHA256(), v.Versions("x"))
	}
}

// S30: a chain is deleted while the node with its newest version is away, which returns before or
// after the undelete. Naive: that version is discarded as a copy of a deleted chain.
func TestS30NewerVersionOfDeletedChain(t *testing.T) {
	for _, before := range []bool{true, false} {
		d := newDisks(t, Level)
		saved := d.bytes()
		d.do(d.upload(2, "a", "b"))
		d.recoverFrom(saved)
		d.list("c")
		d.do(&DeleteChain{Chain: "x"})
		if before {
			d.list("b")
		}
		d.do(&UndeleteChain{"x"})
		d.list("b")
		d.pass(48 * time.Hour)
		d.wantVersions("1 2:found")
	}
}

// S30: a chain that the state has forgotten is created from its copies. Naive: they differ, or the
// last one by hash is taken for the newest, and the others are deleted.
//
// The earlier contents expire, unless some node has one beside the newest, which then may never have been committed.
func TestS30AdoptsTheNewestOrphan(t *testing.T) {
	for _, c := range []struct {
		level int
		knew  []placement.NodeID // of the last commit, and have deleted what it replaced
		want  string
		stays bool
	}{
		{feature.Unproven - 1, nil, "2 5:replaced 1:replaced", false},
		{Level, nil, "2 5:replaced 1:replaced", true},
		{Level, []placement.NodeID{"a"}, "2 5:replaced 1:replaced", true},
		{Level, []placement.NodeID{"b"}, "2 5:replaced 1:replaced", true},
		{Level, []placement.NodeID{"a", "b"}, "2 1:replaced", false},
	} {
		d := newDisks(t, c.level)
		d.do(d.upload(5, "a", "b"))
		d.do(d.upload(2, "a", "b"))
		for _, node := range c.knew {
			d.held[node] = d.held[node][2:]
		}
		empty := newRigAt(t, c.level, "a", "b", "c", "d")
		empty.emptyReady("a", "b", "c", "d")
		d.recoverFrom(empty.bytes())
		d.list("a", "b", "c", "d")
		d.do(NewPutChain("x", spec(3)))
		d.wantReplaced(c.want, c.stays)
	}
}

// S30: the content beside an adopted upload ends once the chain goes forward, or once no node has it.
func TestS30ContentBesideAdoptedUploadEnds(t *testing.T) {
	adopt := func() *disks {
		d := newDisks(t, Level)
		d.do(d.upload(2, "a", "b", "c"))
		d.upload(3, "c")
		d.held["c"] = d.held["c"][2:]
		small := newRig(t, "a", "b")
		small.emptyReady("a", "b")
		d.recoverFrom(small.bytes())
		d.list("a", "b")
		d.do(NewPutChain("x", spec(2)))
		return d
	}

	d := adopt()
	back := d.announce("c", "disk-c", "back")
	back.SetCapabilities(d.m.View().Node("a").Capabilities)
	d.do(back)
	d.list("c")
	d.pass(48 * time.Hour)
	d.wantVersions("3")

	d = adopt()
	d.held["a"] = d.held["a"][1:]
	d.held["b"] = d.held["b"][1:]
	d.list("a", "b")
	if left := d.m.View().versions.of("x").versions; len(left) > 0 {
		t.Errorf("the state remembers %+v", left)
	}
}

// wantReplaced checks the versions of x, that they need no decision, and whether they outlast delete_grace.
func (d *disks) wantReplaced(want string, stays bool) {
	d.Helper()
	d.wantVersions(want)
	d.m.View().Undecided(func(id placement.ChainID, _ bool) bool {
		d.Errorf("chain %s waits for an operator", id)
		return true
	})
	d.pass(48 * time.Hour)
	if !stays {
		want, _, _ = strings.Cut(want, " ")
	}
	d.wantVersions(want)
}

// S30: a forgotten chain has adopted an upload, and then a node returns with an earlier content. If that node has the
// upload too, it never learnt of a commit, so the earlier content must not expire. If not, it was merely behind.
func TestS30LateContentBesideAdoptedUpload(t *testing.T) {
	for late, stays := range map[placement.NodeID]bool{"b": true, "c": false} {
		d := newDisks(t, Level)
		d.upload(2, "a", "b")
		d.held["a"] = d.held["a"][1:] // its write 1 was damaged
		small := newRig(t, "a")
		small.emptyReady("a")
		d.recoverFrom(small.bytes())
		d.list("a")
		d.do(NewPutChain("x", spec(1)))
		d.wantVersions("2")
		back := d.announce(late, "disk-"+string(late), "back")
		back.SetCapabilities(d.m.View().Node("a").Capabilities)
		d.do(back)
		d.list(late)
		d.wantReplaced("2 1:replaced", stays)
	}
}

// S29: only the built-in store keeps a deleted content, and only from feature level 6 on, with a grace.
func TestS29WhoKeeps(t *testing.T) {
	for name, c := range map[string]struct {
		level           int
		prepare         func(*disks)
		discards, keeps int
		undelete        placement.Code
	}{
		"built-in store": {Level, func(*disks) {}, 0, 1, placement.Accepted},
		"other runner":   {Level, func(d *disks) { d.capable("a", nil) }, 1, 0, placement.Accepted},
		"no grace":       {Level, func(d *disks) { d.configure(func(c *placement.Config) { c.DeleteGrace = 0 }) }, 1, 0, placement.UnknownChain},
		"level 5":        {5, func(*disks) {}, 1, 0, placement.Unsupported},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t, c.level)
			c.prepare(d)
			d.do(&DeleteChain{Chain: "x"})
			d.list("a")
			if tasks := d.m.View().Tasks("a"); len(tasks.Discard) != c.discards || len(tasks.Keep) != c.keeps {
				t.Errorf("node a must discard %v and keep %v", tasks.Discard, tasks.Keep)
			}
			d.refuses(c.undelete, &UndeleteChain{"x"})
		})
	}
}

// S29: a chain is deleted again before its nodes have taken their copies back.
func TestS29DeletedTwice(t *testing.T) {
	d := newDisks(t, Level)
	for range 2 {
		d.do(&DeleteChain{Chain: "x"})
		d.list("a", "b", "c")
		d.wantVersions("none 1:deleted")
		d.do(&UndeleteChain{"x"})
		d.wantVersions("1")
	}
}

// S29: replaced contents do not pile up without a limit.
func TestS29VersionsAreLimited(t *testing.T) {
	d := newDisks(t, Level)
	for write := 2; write < 2*versionsMax; write++ {
		d.do((*ReplaceContent)(d.upload(write, "a", "b", "c")))
	}
	if all := d.m.View().Versions("x"); len(all) != versionsMax || all[0].SHA256 != sha(2*versionsMax-2) {
		t.Errorf("%d versions are kept, the newest is %s", len(all), all[0].SHA256)
	}
}

// S5: the dry run of a restore counts what happens to contents, and the restore does that.
func TestS5RestoreKeepsContents(t *testing.T) {
	d := newDisks(t, Level)
	for _, id := range []placement.ChainID{"deleted", "purged"} {
		d.do(NewPutChain(id, spec(1)))
		d.do(d.assign(id, "d"))
		d.do(d.stored(id, 4, "d"))
	}
	saved, bytes := d.m.View(), d.bytes()
	d.do(d.upload(2, "a", "b"))
	d.do(d.stored("deleted", 5, "d"))
	d.do(&DeleteChain{Chain: "deleted"})
	d.do(&PurgeChain{Chain: "purged"})
	d.do(NewPutChain("new", spec(1)))
	if got, want := PlanRestore(saved, d.m.View()), (RestorePlan{Written: 1, Undeleted: 1, Missing: 1, Forgotten: 1}); got != want {
		t.Errorf("the plan is %+v, want %+v", got, want)
	}
	d.restoreFrom(bytes)
	d.wantVersions("2")
	if c := d.is("deleted"); c.SHA256() != sha(5) || c.Holder("d") == nil {
		t.Errorf("the deleted chain is back as %+v", c)
	}
}

// O10: one snapshot is restored into two new clusters, one after the other. Naive: both hand out
// the same tokens.
func TestO10SameSnapshotTwice(t *testing.T) {
	saved, last := newRig(t, "a").bytes(), placement.Revision(0)
	for hour := range 2 {
		var out bytes.Buffer
		if err := RewriteAt(bytes.NewReader(saved), newRig(t, "b").m.View(), "new", time.Date(2030, 1, 1, hour, 0, 0, 0, time.UTC), &out); err != nil {
			t.Fatal(err)
		}
		v, err := ReadSnapshot(&out)
		if err != nil || v.Revision < last+3600*100_000 {
			t.Fatalf("revision %d follows %d, which a busy cluster has passed within the hour: %v", v.Revision, last, err)
		}
		last = v.Revision
	}
}

// A snapshot with every kind of kept version must remain readable.
func TestGoldenSnapshotWithVersions(t *testing.T) {
	d := newDisks(t, VersionsLevel)
	d.chain("gone", spec(1))
	d.do(&DeleteChain{Chain: "gone"})
	d.refuses(placement.TooFewHolders, d.upload(9, "c"))
	saved := d.bytes()
	d.do(d.upload(2, "a", "b"))
	d.recoverFrom(saved)
	d.list("c", "b")
	d.burn("b")
	if err := d.m.Restore(bytes.NewReader(golden(t, "snapshot-6", d.bytes()))); err != nil {
		t.Fatal(err)
	}
	d.wantVersions("lost[a c d] 9:uncommitted 1:replaced")
}

// S30: after every log is lost, a chain goes forward before any node has listed its old content. That version is not
// shown until a node does, so its grace must begin then.
func TestS30GraceBeginsWithFirstCopy(t *testing.T) {
	for level, want := range map[int]string{feature.LateCopy - 1: "2", Level: "2 1:replaced"} {
		d := newDisks(t, level)
		saved := d.bytes()
		d.upload(2, "a")
		d.held["a"] = d.held["a"][1:]
		late := d.held["b"]
		d.held["b"], d.held["c"] = nil, nil
		d.recoverFrom(saved)
		d.list("b", "c", "d", "a")
		d.wantVersions("2")
		d.pass(23 * time.Hour)
		d.held["b"] = late
		d.list("b")
		d.wantVersions("2 1:replaced")
		d.pass(2 * time.Hour)
		d.wantVersions(want)
		d.pass(23 * time.Hour)
		d.wantVersions("2")
	}
}
