package fsm

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

func (r *rig) findsNoSpace(id placement.ChainID, n placement.NodeID) {
	r.Helper()
	r.do(r.assign(id, n))
	r.report(n, false, placement.ReportItem{Chain: id, Epoch: r.holder(id, n).Epoch, Phase: placement.ReportFailed, Error: "pull chain x: no-space: 5 bytes are needed"})
}

// Pulls that fail on a full disk quarantine neither the chains nor the node, and are soon tried again.
// Logs of earlier levels replay as before.
func TestFullDiskIsNoFault(t *testing.T) {
	for _, level := range []int{placement.ConditionsLevel - 1, placement.ConditionsLevel} {
		r := newRigAt(t, level, "a", "b", "c")
		r.chain("x", spec(2), "a")
		var wait time.Duration
		for range 6 {
			r.findsNoSpace("x", "b")
			wait = r.is("x").Backoffs[0].Until.Sub(r.m.View().Now)
			r.pass(wait)
		}
		blamed := r.is("x").Quarantine != nil || len(r.m.View().Node("b").FailedPulls) > 0 || wait > 2*time.Minute
		if blamed != (level < placement.ConditionsLevel) {
			t.Errorf("level %d: waits %v, %+v", level, wait, r.is("x"))
		}
	}
}

// A backoff ends when the node has space again, or more capacity.
func TestRoomEndsBackoff(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("x", spec(2), "a")
	v := r.m.View()
	b := v.Node("b")
	resize := func(bytes int64) {
		a := r.announce("b", b.Instance, b.Process)
		a.CapacityBytes = bytes
		r.do(a)
	}
	resize(2 << 30)
	r.findsNoSpace("x", "b")
	r.do(&Report{Node: "b", Lineage: v.Lineage, Incarnation: b.Incarnation, Revision: v.Revision, NoSpace: true})
	r.report("b", false)
	r.findsNoSpace("x", "b")
	resize(1 << 30)
	r.refuses(placement.Cooling, r.assign("x", "b"))
	resize(3 << 30)
	r.do(r.assign("x", "b"))
}

// From feature level 12 on, the field of a report says whether the disk was full, and its text does not.
func TestFullDiskIsTyped(t *testing.T) {
	for text, full := range map[string]bool{"open /mnt/no-space: permission denied": false, "no room": true} {
		r := newRigAt(t, NoSpaceLevel, "a", "b")
		r.chain("x", spec(2), "a")
		r.do(r.assign("x", "b"))
		r.report("b", false, placement.ReportItem{
			Chain: "x", Epoch: r.holder("x", "b").Epoch, Phase: placement.ReportFailed, Error: text, NoSpace: full,
		})
		if blamed := len(r.m.View().Node("b").FailedPulls) > 0; blamed == full {
			t.Errorf("%q: the node is blamed: %v", text, blamed)
		}
	}
}
