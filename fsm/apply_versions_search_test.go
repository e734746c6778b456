package fsm

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// returnsAsForeign removes both nodes with write 2 of x. Node a then returns with only that write, and has forgotten
// who made it. Node c has write 1. Nobody has listed its copies yet.
func returnsAsForeign(t *testing.T, level int) *disks {
	d := newDisks(t, level)
	d.do(d.upload(2, "a", "b"))
	d.burn("a", "b")
	d.held["a"] = d.held["a"][1:]
	d.held["a"][0].Foreign = true
	d.held["a"][0].Staged = false
	back := d.announce("a", "disk-a2", "back")
	back.SetCapabilities(d.m.View().Node("c").Capabilities)
	d.do(back)
	return d
}

// S30: the lost content is on a disk as a foreign copy. Naive: the last inventory ends the search before that copy is
// live, and the chain goes back or begins empty.
func TestS30SearchFindsForeignCopy(t *testing.T) {
	t.Run("instead of going back", func(t *testing.T) {
		d := returnsAsForeign(t, Level)
		d.list("c", "d", "a")
		d.wantVersions("2 1:replaced")
		d.ready("x", "a")
		d.wants("x", "a:ready c:pulling repair(→c pulling)")
	})
	t.Run("instead of beginning empty", func(t *testing.T) {
		d := returnsAsForeign(t, Level)
		d.held["c"] = nil
		d.list("a", "c", "d")
		d.wantVersions("2")
	})
	t.Run("adopted by a node that is suspect", func(t *testing.T) {
		d := returnsAsForeign(t, Level)
		d.list("a")
		d.observe("a", placement.NodeSuspect)
		d.ready("x", "a")
		d.list("c", "d")
		d.wantVersions("2 1:replaced")
	})
	t.Run("on a node that was pulling already", func(t *testing.T) {
		d := newDisks(t, Level)
		d.do(d.upload(2, "a", "b"))
		d.held["c"] = d.held["a"][1:]
		d.held["c"][0].Foreign = true
		d.burn("a", "b")
		d.list("c", "d")
		d.wantVersions("2")
	})
	t.Run("not at an older level", func(t *testing.T) {
		d := returnsAsForeign(t, feature.Resurfaced-1)
		d.list("c", "d", "a")
		d.wantVersions("1 2:replaced")
	})
}

// S30: a foreign copy that is not live yet does not end the wait for other nodes, so their versions get a grace.
func TestS30ForeignCopyKeepsOlderVersions(t *testing.T) {
	d := returnsAsForeign(t, Level)
	d.observe("c", placement.NodeDead)
	d.list("d", "a")
	d.wantVersions("lost[c]")
	d.list("c")
	d.wantVersions("2 1:replaced")
}

// S30: the node with the foreign copy is lost too. The chain must still be able to go back.
func TestS30ForeignCopyIsLostToo(t *testing.T) {
	d := returnsAsForeign(t, Level)
	d.list("c", "d", "a")
	d.observe("a", placement.NodeDead)
	d.refuses(placement.LastCopy, &RemoveNode{Node: "a"})
	d.burn("a")
	d.list("c", "d")
	d.wantVersions("1")
}

// S30: a foreign copy with other bytes is not the lost content.
func TestS30SearchIgnoresOtherForeignCopy(t *testing.T) {
	d := returnsAsForeign(t, Level)
	d.held["a"][0].SHA256 = sha(9)
	d.list("c", "d", "a")
	d.wantVersions("1 9:foreign")
}

// S29: the foreign copy turns out to be damaged, so the older version is all that is left. It outlasts its grace, until
// the chain has a content again. A content that is only out of reach does not prolong it.
func TestS29LastVersionDoesNotExpire(t *testing.T) {
	adopted := func(t *testing.T) (*disks, time.Duration) {
		d := returnsAsForeign(t, Level)
		d.list("c", "d", "a")
		d.ready("x", "a")
		return d, d.m.View().Config.DeleteGrace
	}
	damaged := func(t *testing.T) (*disks, time.Duration) {
		d, grace := adopted(t)
		d.held["a"] = nil
		d.list("a")
		d.pass(grace)
		d.pass(grace)
		d.wantVersions("2 1:replaced")
		return d, grace
	}
	t.Run("reverted", func(t *testing.T) {
		d, _ := damaged(t)
		d.do(&RevertChain{Chain: "x", SHA256: sha(1)})
		if got := d.is("x").SHA256(); got != sha(1) {
			t.Errorf("the chain has the content %s", got)
		}
	})
	t.Run("written again", func(t *testing.T) {
		d, grace := damaged(t)
		d.configure(func(c *placement.Config) { c.WriteCopies = 1 })
		d.do(d.upload(3, "c"))
		d.pass(grace)
		d.wantVersions("3")
	})
	t.Run("without a grace", func(t *testing.T) {
		d, grace := damaged(t)
		d.configure(func(c *placement.Config) { c.DeleteGrace = 0 })
		d.pass(grace)
		d.wantVersions("2 1:replaced")
	})
	t.Run("not at an older level", func(t *testing.T) {
		d := newDisks(t, feature.LastVersions-1)
		d.do((*ReplaceContent)(d.upload(2, "a", "b")))
		d.held["a"] = nil
		d.held["b"] = nil
		d.list("a", "b", "c")
		d.wantVersions("2 1:replaced")
		d.pass(d.m.View().Config.DeleteGrace)
		d.wantVersions("2")
	})
	t.Run("not a version without a copy", func(t *testing.T) {
		d, grace := damaged(t)
		d.do(&RevertChain{Chain: "x", SHA256: sha(1)}) // write 2 becomes such a version
		d.held["c"] = nil
		d.loses("c")
		d.list("c")
		if p := d.m.View().versions.of("x"); p.indexOfHash(sha(2)) < 0 {
			t.Fatalf("the versions are %+v", p.versions)
		}
		d.pass(grace)
		if p := d.m.View().versions.of("x"); p.indexOfHash(sha(2)) >= 0 {
			t.Errorf("the versions are still %+v", p.versions)
		}
	})
	t.Run("out of reach", func(t *testing.T) {
		d, grace := adopted(t)
		d.loses("a")
		d.pass(grace)
		d.wantVersions("2")
	})
}
