package replicas

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// fault is something that goes wrong on a node, or that an operator does.
type fault struct {
	name   string
	weight int
	strike func(*node)
}

func (w *World) allFaults() []fault {
	suffer := func(t trouble) func(*node) {
		return func(n *node) { n.until[t] = w.now + time.Duration(w.rng.Int64N(int64(15*time.Second))) }
	}
	return []fault{
		{"power off", 3, func(n *node) { n.stop(); suffer(off)(n) }},
		{"disk lost", 1, func(n *node) { n.stop(); n.servers, n.disk = nil, n.disk+1; suffer(off)(n) }},
		{"server restarted", 2, func(n *node) {
			if len(n.servers) > 0 {
				n.servers[w.rng.IntN(len(n.servers))].restart()
			}
		}},
		{"cut off", 3, suffer(cut)},
		{"servers unplugged", 2, suffer(unplugged)},
		{"replica lags", 6, suffer(lagging)},
		{"adapter hangs", 2, suffer(hanging)},
		{"agent frozen", 3, suffer(frozen)},
		{"state stale", 2, suffer(stale)},
		{"leader change", 2, func(*node) { w.elect() }},
		{"drain", 2, func(n *node) { w.command(&fsm.SetEligibility{Node: n.id, Eligibility: placement.Draining}) }},
		{"uncordon", 2, func(n *node) { w.command(&fsm.SetEligibility{Node: n.id, Eligibility: placement.Eligible}) }},
		{"forced move", 3, func(n *node) { w.command(&fsm.Force{Chain: w.chain(), From: n.id}) }},
		{"hand-over", 3, func(*node) { w.command(&fsm.HandOver{Chain: w.chain(), Cause: placement.YieldOperator}) }},
		{"node removed", 1, func(n *node) { w.command(&fsm.RemoveNode{Node: n.id, AllowDataLoss: true}) }},
		{"desired changed", 2, func(*node) {
			op := fsm.NewPutChain(w.chain(), placement.Spec{Desired: 1 + w.rng.IntN(len(w.nodes))})
			if op.KeepOwned = true; w.Machine.View().Chain(op.Chain) != nil {
				w.command(op)
			}
		}},
		{"chain created again", 1, func(*node) {
			id := w.chain()
			w.command(&fsm.DeleteChain{Chain: id})
			w.create(id)
		}},
		{"operator's grant", 1, func(*node) { w.grant(w.Machine.View().Chain(w.chain())) }},
		{"snapshot restored", 2, func(*node) { w.restore(false) }},
		{"raft recover", 1, func(*node) { w.restore(true) }},
	}
}

// drawFaults returns the faults of this seed, each as often as it weighs. A third is left out, because one fault
// can hide the effect of another.
func (w *World) drawFaults() (list []fault) {
	for i, f := range w.allFaults() {
		if i == 0 || w.rng.IntN(3) > 0 {
			list = append(list, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	return list
}

func (w *World) chain() placement.ChainID { return w.chains[w.rng.IntN(len(w.chains))] }

// victim returns a node, and more often that of a primary.
func (w *World) victim() *node {
	if o := w.Machine.View().Owner(w.chain()); !o.Vacant() && w.rng.IntN(3) == 0 {
		return w.node(o.Node)
	}
	return w.nodes[w.rng.IntN(len(w.nodes))]
}

func (w *World) node(id placement.NodeID) *node {
	return w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.id == id })]
}

func (w *World) create(id placement.ChainID) {
	acks := []int{0, 1, 1, 1, 2}[w.rng.IntN(5)]
	desired := min(acks+1+w.rng.IntN(3), len(w.nodes))
	w.note("chain %s has %d copies and %d acks", id, desired, acks)
	if r := w.command(fsm.NewPutChain(id, placement.Spec{Desired: desired, Acks: &acks})); !r.OK() {
		w.fail("chain %s is refused: %s", id, r.Detail)
	}
}

// restore saves a snapshot, or restores the saved one. With recovers, all that followed it is lost, as the end of a
// log is, and every node starts again.
func (w *World) restore(recovers bool) {
	var out bytes.Buffer
	present := w.Machine.View()
	if w.saved == nil {
		_, err := present.WriteTo(&out)
		w.saved, w.failed = out.Bytes(), cmp.Or(w.failed, err)
		return
	}
	lineage := fmt.Sprint("l", w.Index)
	var err error
	if recovers {
		if present, err = fsm.ReadSnapshot(bytes.NewReader(w.saved)); err == nil {
			present.ClusterID = lineage
		}
	}
	if err == nil {
		err = fsm.RewriteAt(bytes.NewReader(w.saved), present, lineage, time.Unix(1_900_000_000, 0).Add(w.now), &out)
	}
	if err = cmp.Or(err, w.check.Restored(out.Bytes()), w.Machine.Restore(&out)); err != nil {
		w.fail("restore: %v", err)
	}
	w.note("restored as lineage %s", lineage)
	w.saved = nil
	if recovers {
		w.late = nil
		for _, n := range w.nodes {
			n.stop()
			n.view = w.Machine.View()
		}
	}
	w.elect()
}
