package replicas

import (
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// describe returns what a state says about an id. Equal states give equal texts.
func describe(v *fsm.View, id placement.ChainID) string {
	var b strings.Builder
	if c := v.Chain(id); c != nil {
		fmt.Fprintf(&b, "chain %s: desired %d, port %q, content %.6q, %d moves, foreign %v, holders",
			id, c.Spec.Desired, portOf(c), c.SHA256(), len(c.Moves), c.Foreign)
		for _, h := range c.Holders {
			fmt.Fprintf(&b, " %s (%s at %d, live %t)", h.Node, h.Phase, h.Epoch, v.Live(c, &h))
		}
	}
	if o := v.Owner(id); o != nil {
		fmt.Fprintf(&b, "\n  owner %q %d %s %s", o.Node, o.Token, o.Yielding, describeSet(o.Replication))
	}
	for _, x := range v.Versions(id) {
		fmt.Fprintf(&b, "\n  version %.6s %s %s on %v until %d %s",
			x.SHA256, x.State, x.Data, x.Copies, x.Expires, describeSet(x.Replication))
	}
	v.Nodes.Ascend("", func(node placement.NodeID, _ *placement.Node) bool {
		v.UnlistedCopies(node, func(u fsm.UnlistedCopy) bool {
			if u.Chain == id {
				fmt.Fprintf(&b, "\n  unlisted on %s: %s%.6s of epoch %d, %s, foreign %t, doubted %t",
					node, u.Data, u.SHA256, u.Epoch, u.Verdict, u.Foreign, u.Doubted)
			}
			return true
		})
		return true
	})
	return b.String()
}

func describeSet(r *placement.Replication) string {
	if r == nil {
		return ""
	}
	flat := *r
	flat.Lossy = nil
	return fmt.Sprintf("%+v %+v", flat, r.Lossy)
}

// dump is describe with what is on the disks.
func (w *World) dump(id placement.ChainID) string {
	text := describe(w.Machine.View(), id)
	for _, s := range w.servers(id) {
		text += fmt.Sprintf("\n  %s %v has %s: %s at %v, port %q",
			s.node.id, s.node.features, s.ID, s.role, s.position(), s.bound)
	}
	for _, n := range w.machines {
		for _, c := range n.files {
			if c.Chain == id {
				text += fmt.Sprintf("\n  %s has %.6q of epoch %d, order %d, foreign %t %s",
					n.id, c.SHA256, c.Epoch, c.Base+c.Version, c.Foreign, c.Origin)
			}
		}
	}
	return text + "\n"
}

// follow logs the chain of Options.Follow if it has changed. b is the last entry.
func (w *World) follow(b fsm.Batch) {
	if w.Follow == "" || len(b.Ops) == 0 {
		return
	}
	if now := w.dump(w.Follow); now != w.followed {
		w.followed = now
		w.note("after %T, with the guard on %v: %s", b.Ops[0].Body, w.Machine.View().RestoreGuard, now)
	}
}
