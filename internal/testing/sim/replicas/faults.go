package replicas

import (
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
	suffer := func(t trouble) func(*node) { return func(n *node) { n.suffer(t) } }
	return []fault{
		{"power off", 3, func(n *node) { n.stop(); suffer(off)(n) }},
		{"disk lost", 1, (*node).loseDisk},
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
			w.update(w.chain(), func(s *placement.Spec) { s.Desired = 1 + w.rng.IntN(len(w.nodes)) })
		}},
		{"chain created again", 1, func(*node) {
			id := w.chain()
			w.remove(id)
			w.create(id)
		}},
		{"operator's grant", 1, func(*node) { w.grant(w.chain(), "") }},
		{"snapshot restored", 2, func(*node) { w.restore() }},
		{"raft recover", 1, func(*node) { w.recoverLog() }},
	}
}

// procedures returns the further faults of a mixed world.
func (w *World) procedures() []fault {
	each := func(do func(placement.ChainID)) func(*node) { return func(*node) { do(w.chain()) } }
	return []fault{
		{"delete", 5, each(w.remove)},
		{"delete and undelete", 2, each(func(id placement.ChainID) { w.remove(id); w.undelete(id) })},
		{"undelete that a recovery may lose", 2, each(func(id placement.ChainID) {
			w.remove(id)
			w.save()
			w.undelete(id)
		})},
		{"file damaged", 2, func(*node) { pick(w, w.machines[len(w.nodes):]...).damageFile() }},
		{"revert", 8, each(w.revert)},
		{"purge", 1, func(*node) { w.operate("chain purged", &fsm.PurgeChain{Chain: w.chain()}) }},
		{"purge versions", 2, func(*node) { w.operate("versions purged", &fsm.PurgeVersions{Chain: w.chain()}) }},
		{"purge orphan", 2, func(n *node) {
			w.operate("orphan purged", &fsm.PurgeOrphan{Node: n.id, Chain: w.chain()})
		}},
		{"grant by name", 8, func(n *node) {
			for _, id := range w.chains {
				w.grant(id, n.id)
			}
		}},
		{"raft recover", 2, func(*node) { w.recoverLog() }},
		{"every log lost", 2, func(*node) { w.loseLogs() }},
		{"guard released", 2, func(*node) { w.command(&fsm.ReleaseGuard{}) }},
		{"state reloaded", 4, func(*node) { w.reload() }},
	}
}

// drawFaults returns the faults of this seed, each as often as it weighs. A third is left out, because one fault
// can hide the effect of another.
func (w *World) drawFaults() (list []fault) {
	all := w.allFaults()
	if w.mixed {
		all = append(all, w.procedures()...)
	}
	if w.continuing {
		all = append(all, w.silences()...)
	}
	if w.Voting {
		all = append(all, w.votingFaults()...)
	}
	for i, f := range all {
		if i == 0 || w.rng.IntN(3) > 0 {
			list = append(list, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	return list
}

// strike lets a fault happen. Without servers, operators can do nothing.
func (w *World) strike(f fault, n *node) {
	if w.leaderless() && !slices.Contains(ofMachines(), f.name) {
		return
	}
	w.note("fault: %s (%s)", f.name, n.id)
	w.Counts[f.name]++
	f.strike(n)
}

func (n *node) suffer(t trouble) {
	n.until[t] = n.w.now + time.Duration(n.w.rng.Int64N(int64(15*time.Second)))
}

func (w *World) chain() placement.ChainID { return w.chains[w.rng.IntN(len(w.chains))] }

// victim returns a node, and more often that of a primary.
func (w *World) victim() *node {
	if o := w.Machine.View().Owner(w.chain()); !o.Vacant() && o.Pool == "" && w.rng.IntN(3) == 0 {
		return w.node(o.Node)
	}
	return pick(w, pick(w, w.nodes, w.machines)...)
}

func (w *World) node(id placement.NodeID) *node {
	return w.machines[slices.IndexFunc(w.machines, func(n *node) bool { return n.id == id })]
}

// servers returns those of all chains that have had an id.
func (w *World) servers(id placement.ChainID) (list []*server) {
	for _, n := range w.nodes {
		for _, s := range n.servers {
			if s.Chain == id {
				list = append(list, s)
			}
		}
	}
	return list
}

// update changes the spec of a chain, if it has acks.
func (w *World) update(id placement.ChainID, change func(*placement.Spec)) {
	if c := w.Machine.View().Chain(id); c != nil && c.Spec.Acks != nil {
		spec := *c.Spec
		change(&spec)
		w.command(fsm.NewPutChain(id, spec))
	}
}
