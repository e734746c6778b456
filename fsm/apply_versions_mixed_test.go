package fsm

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// These tests are about chains that have runners among their holders.

// S29: a replaced content is not kept if all holders are runners, whether one of them has it or not.
func TestS29ContentOfRunnerIsNotKept(t *testing.T) {
	for _, isLost := range []bool{false, true} {
		d := &disks{rig: newRig(t, "a", "b")}
		d.configure(func(c *placement.Config) { c.WriteCopies = 1 })
		d.chain("x", spec(2), "a", "b")
		d.do(d.stored("x", 1, "a"))
		if isLost {
			d.losesContent("a")
		}
		d.do((*ReplaceContent)(d.stored("x", 2, "b")))
		if d.hasRecordOf(1) {
			t.Errorf("write 1 is recorded; it is lost: %t", isLost)
		}
	}
}

// S29: only a runner had the content of a deleted chain, because the store on b had missed the write. Nothing is kept
// but the spec, which an undelete brings back.
func TestS29UndeleteBesideStoreWithoutContent(t *testing.T) {
	r := newRig(t, "a", "b")
	r.configure(func(c *placement.Config) { c.WriteCopies = 1 })
	r.chain("x", spec(2), "a", "b")
	r.emptyReady("b")
	r.loses("b")
	r.do(r.stored("x", 1, "a"))
	r.do(&DeleteChain{Chain: "x"})
	r.do(&UndeleteChain{Chain: "x"})
	if c := r.is("x"); c.Spec.Desired != 2 || c.Content != nil {
		t.Errorf("the chain is %+v", c)
	}
}

// atBothLevels runs a test at the level of release 0.5.0 and at the latest. Each node begins with a runner.
func atBothLevels(t *testing.T, test func(t *testing.T, d *disks)) {
	t.Helper()
	for name, level := range map[string]int{"before": feature.Unheard, "now": Level} {
		t.Run(name, func(t *testing.T) {
			d := &disks{newRigAt(t, level, "a", "b", "c", "d"), map[placement.NodeID][]placement.ReportItem{}}
			d.configure(func(c *placement.Config) { c.WriteCopies = 1 })
			test(t, d)
		})
	}
}

// replaces uploads some writes to a node, each of which keeps the one before.
func (d *disks) replaces(node placement.NodeID, first, last int) {
	for write := first; write <= last; write++ {
		d.do((*ReplaceContent)(d.upload(write, node)))
	}
}

// losesContent reports that a node has lost the current content of x.
func (d *disks) losesContent(node placement.NodeID) {
	d.report(node, false, placement.ReportItem{
		Chain: "x", Epoch: d.holder("x", node).Epoch, Phase: placement.ReportLost, SHA256: d.is("x").SHA256(),
	})
}

// hasRecordOf reports whether a write is among the versions of x, with or without a known copy.
func (d *disks) hasRecordOf(write int) bool {
	p := d.m.View().versions.of("x")
	return p.indexOfHash(sha(write)) >= 0
}

// S29: a content that only a runner had is not recorded as a version.
func TestS29ContentOfRunnerBesideStore(t *testing.T) {
	atBothLevels(t, func(t *testing.T, d *disks) {
		d.chain("x", spec(2), "a", "b")
		d.emptyReady("b")
		d.replaces("a", 1, 1)
		d.replaces("b", 2, 2)
		if d.hasRecordOf(1) {
			t.Error("write 1 is recorded")
		}
	})
}

// S29: a replaced content that is lost must not push out the oldest version that a store has.
func TestS29LostContentPushesNoVersionOut(t *testing.T) {
	atBothLevels(t, func(_ *testing.T, d *disks) {
		d.chain("x", spec(3), "a", "b", "c")
		d.emptyReady("b", "c")
		d.replaces("b", 1, versionsMax+1)
		d.losesContent("b")
		d.replaces("c", versionsMax+2, versionsMax+2)
		d.do(&RevertChain{Chain: "x", SHA256: sha(1)})
	})
}

// S30: a chain that goes back by itself makes no record of the lost content. If a copy of it returns after a
// recovery, that record would make it expire.
func TestS30GoingBackRecordsNoLostContent(t *testing.T) {
	atBothLevels(t, func(t *testing.T, d *disks) {
		d.chain("x", spec(3), "a", "b", "c")
		d.emptyReady("b", "c")
		d.do(d.upload(1, "b", "c"))
		d.do((*ReplaceContent)(d.upload(2, "b", "c")))
		d.replaces("c", 3, 3)
		d.burn("c")
		d.list("b")
		if got := d.is("x").SHA256(); got == sha(3) || d.hasRecordOf(3) {
			t.Errorf("the content is %s; write 3 is recorded: %t", got, d.hasRecordOf(3))
		}
	})
}

// S30: nor does a client's upload record a content that a recovery or a search is looking for.
func TestS30UploadRecordsNoSoughtContent(t *testing.T) {
	for name, lose := range map[string]func(d *disks){
		"recovery": func(d *disks) {
			d.recoverFrom(d.bytes())
			d.list("a", "b", "c", "d")
			d.do(d.assign("x", "a"))
			d.do(d.assign("x", "b"))
			d.losesContent("c")
		},
		"search": func(d *disks) { d.burn("c") },
	} {
		t.Run(name, func(t *testing.T) {
			atBothLevels(t, func(t *testing.T, d *disks) {
				d.chain("x", spec(3), "a", "b", "c")
				d.emptyReady("b", "c")
				d.replaces("c", 1, 1)
				lose(d)
				d.replaces("b", 2, 2)
				if d.hasRecordOf(1) {
					t.Error("write 1 is recorded")
				}
			})
		})
	}
}

// S30: a version that waits for an operator gets no expiry when the same bytes are uploaded, lost and replaced.
func TestS30FoundVersionOutlivesLostUpload(t *testing.T) {
	atBothLevels(t, func(t *testing.T, d *disks) {
		const found = 9
		d.emptyReady("b", "c", "d")
		d.do(NewPutChain("x", spec(3)))
		d.report("d", true,
			placement.ReportItem{Chain: "x", Epoch: 2, Phase: placement.ReportReady, SHA256: sha(found), SizeBytes: 109},
			placement.ReportItem{Chain: "x", Epoch: 3, Phase: placement.ReportReady, SHA256: sha(8), Foreign: true})
		d.do(&AwaitContent{Chain: "x"})
		d.do(d.assign("x", "b"))
		d.do(d.assign("x", "c"))
		d.do(d.stored("x", 1, "b"))
		d.do(d.assign("x", "a"))
		d.do(d.stored("x", found, "b"))
		d.losesContent("b")
		d.replaces("c", 2, 2)
		if p := d.m.View().versions.of("x"); len(p.versions) != 1 {
			t.Errorf("the versions are %+v", p.versions)
		}
		d.pass(d.m.View().Config.DeleteGrace)
		if !d.hasRecordOf(found) {
			t.Error("the version has expired")
		}
	})
}
