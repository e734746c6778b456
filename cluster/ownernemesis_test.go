package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// nemesis causes random faults in a world of owners, at most one per node at a time.
type nemesis struct {
	*owners
	rnd  *rand.Rand
	ends map[string]func() // of the present faults, by node
}

// No combination of faults may give a chain two owners, or leave it without one when they end:
// nodes killed, stopped, paused, cut off or unheard; states and disks that hang; services that
// ignore their end or their health check; and meanwhile other leaders, hand-overs, new leases and
// chains created again.
func TestOwnersNemesis(t *testing.T) {
	for seed := range sweep.Seeds(2, 20) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(uint64(seed), 5))
			rates := make([]float64, 3+rnd.IntN(2))
			for i := range rates {
				rates[i] = []float64{0.95, 1.05, 0.95 + rnd.Float64()/10}[rnd.IntN(3)]
			}
			withOwners(t, rates, 6, func(o *owners) {
				n := &nemesis{owners: o, rnd: rnd, ends: map[string]func(){}}
				for range 30 {
					advance(time.Duration(rnd.Int64N(int64(3 * time.Second))))
					n.step()
				}
				o.t.Log("all faults end")
				for _, end := range n.ends {
					end()
				}
				o.settle(len(rates))
				o.owned(40*time.Second, "")
				advance(10 * time.Second)
				for _, m := range o.members {
					if why := o.blamed(m); why != "" {
						o.t.Errorf("%s is still blamed: %s", m.name, why)
					}
				}
			}, checked)
		})
	}
}

// step ends the fault of a random node, or begins one, or does what an operator does.
func (n *nemesis) step() {
	m := n.members[fmt.Sprintf("n%d", 1+n.rnd.IntN(len(n.machines)))]
	if end := n.ends[m.name]; end != nil {
		n.t.Logf("%s the fault of %s ends", time.Now().Format("04:05.000"), m.name)
		delete(n.ends, m.name)
		end()
		return
	}
	kind := n.rnd.IntN(14)
	n.t.Logf("%s %s: %s", time.Now().Format("04:05.000"), m.name, []string{
		"pause", "isolated", "unheard", "kill", "stop", "restart", "applies nothing", "lease writes hang", "service hangs",
		"another leader", "hand-over", "chain created again", "other leases", "service does not answer",
	}[kind])
	if end := n.fault(kind, m); end != nil {
		n.ends[m.name] = end
		return
	}
	id := chain(n.rnd.IntN(6))
	switch kind {
	case 9:
		n.try(nil)
	case 10:
		n.try(&fsm.HandOver{Chain: id, To: placement.NodeID(m.name), Cause: placement.YieldOperator})
	case 11:
		n.try(&fsm.DeleteChain{Chain: id}, newOwned(n.t, id))
	case 12:
		cfg := m.node.View().Config
		cfg.LeaseTTL = time.Duration(5+5*n.rnd.IntN(3)) * time.Second
		n.try(fsm.NewPutConfig(cfg))
	}
}

// fault begins a fault and returns what ends it, or nil if it does not last.
func (n *nemesis) fault(kind int, m *member) (end func()) {
	machine := n.machines[m.name]
	again := func() { n.start(m.number(), 3, n.on) }
	switch kind {
	case 0:
		return n.pause(m)
	case 1:
		n.cut(m, isolated)
		return func() { n.cut(m, connected) }
	case 2:
		n.cut(m, unheard)
		return func() { n.cut(m, connected) }
	case 3:
		m.kill()
		return again
	case 4:
		m.stop()
		return again
	case 5:
		m.kill()
		again()
	case 6:
		return machine.block(&machine.stalled)
	case 7:
		return machine.block(&machine.hang)
	case 8:
		return machine.block(&machine.stubborn)
	case 13:
		return machine.answer(hangs)
	}
	return nil
}

// try commits operations if a node leads, or, without operations, makes another node lead.
func (n *nemesis) try(bodies ...fsm.Body) {
	l := n.leader()
	if l == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var ops []fsm.Op
	for _, body := range bodies {
		if body == nil {
			_ = l.node.Transfer(ctx, "", "nemesis") // it may have no successor
			return
		}
		ops = append(ops, fsm.Op{Actor: "test", Reason: "test", Body: body})
	}
	_, _ = l.node.Propose(ctx, ops...) // the faults may prevent it
}
