package fsm

import (
	"bytes"
	"slices"
	"testing"
	"time"
)

// S28: a late inventory calls the copy of a kept version foreign, and then that version ends. A server that starts from
// a snapshot must agree with the others on which nodes have foreign copies.
func TestS28ForeignNodesAfterVersionEnds(t *testing.T) {
	for name, end := range map[string]func(*disks){
		"purged":  func(d *disks) { d.do(&PurgeVersions{Chain: "x"}) },
		"expired": func(d *disks) { d.pass(d.m.View().Config.DeleteGrace + time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t, Level)
			early := d.m.View()
			d.capable("d", nil)
			d.do(&DeleteChain{Chain: "x"})
			d.chain("x", spec(1), "d")
			d.held["a"][0].Foreign = true
			d.do(&Report{
				Node: "a", Lineage: early.Lineage, Incarnation: early.Node("a").Incarnation, Revision: early.Revision,
				Inventory: true, Items: d.held["a"],
			})
			if !slices.Contains(d.is("x").Foreign, "a") {
				t.Fatalf("the foreign copy is not recorded: %+v", d.is("x"))
			}
			end(d)
			restored := New()
			if err := restored.Restore(bytes.NewReader(d.bytes())); err != nil {
				t.Fatal(err)
			}
			if got, want := restored.View().Chain("x").Foreign, d.is("x").Foreign; !slices.Equal(got, want) {
				t.Errorf("a restored server has foreign copies on %v, and the others on %v", got, want)
			}
		})
	}
}
