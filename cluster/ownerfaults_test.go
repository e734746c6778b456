package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Each test of this file provokes one of the situations that docs/concepts/ownership.md names. The harness
// checks that no chain ever has two owners, and that none stays without one.

// An expiry falls due while renewals wait for the quorum check, and leases become longer meanwhile.
// The late answers must not bring an expired lease back.
func TestExpiryDuringRenewal(t *testing.T) {
	withOwners(t, []float64{0.95, 1.05, 1}, 6, func(o *owners) {
		for _, d := range []time.Duration{3900 * time.Millisecond, 4600 * time.Millisecond, 5400 * time.Millisecond} {
			var ends []func()
			for _, m := range o.machines {
				ends = append(ends, m.block(&m.hang))
			}
			advance(d / 2)
			o.lasts(10*time.Second + d)
			advance(d / 2)
			for _, end := range ends {
				end()
			}
			o.owned(30*time.Second, "")
			o.lasts(5 * time.Second)
			advance(20 * time.Second)
		}
	})
}

// An owner that hears the others, but whom nobody hears, must lose its chains after a lease. Its
// copies are replaced after the repair delay. When it is heard again, it must not act for what it
// had.
func TestOneWayOwner(t *testing.T) {
	withOwners(t, []float64{0.95, 1.05, 1, 1}, 6, func(o *owners) {
		old := o.owner(false)
		o.cut(old, unheard)
		o.owned(8*time.Second, placement.NodeID(old.name))
		advance(70 * time.Second)
		o.cut(old, connected)
		o.settle(4)
		o.owned(5*time.Second, "")
	})
}

// While the leader changes every 4 s, less than a lease, the chains of a dead node must still get
// new owners.
func TestExpiryThroughElections(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 6, func(o *owners) {
		dead := o.owner(false)
		dead.kill()
		done := make(chan struct{})
		o.watching.Go(func() {
			defer close(done)
			for range 3 {
				advance(4 * time.Second)
				o.transfer()
			}
		})
		o.owned(12*time.Second, placement.NodeID(dead.name))
		<-done
	})
}

// An owner that stops applying entries but answers all calls must lose its chains: it cannot learn
// that it must give one back.
func TestOwnerStopsApplying(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 6, func(o *owners) {
		stuck := o.owner(false)
		machine := o.machines[stuck.name]
		end := machine.block(&machine.stalled)
		o.own("x") // from now on, the local state is behind
		o.owned(15*time.Second, placement.NodeID(stuck.name))
		end()
		o.owned(5*time.Second, "")
	})
}

// A chain is deleted and created again while its owner's state is 3 s behind. The new chain must
// wait until the owner has given the old one back.
func TestRecreatedWhileOwnerLags(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 3, func(o *owners) {
		late := o.owner(false)
		machine := o.machines[late.name]
		end := machine.block(&machine.stalled)
		for i := range 3 {
			o.do(&fsm.DeleteChain{Chain: chain(i)})
			o.own(chain(i))
		}
		advance(3 * time.Second)
		end()
		o.owned(5*time.Second, "")
	})
}

// The leader dies after the owner has released a chain, before that is committed. The owner must
// repeat it.
func TestLeaderDiesDuringRelease(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 6, func(o *owners) {
		from, leader := o.owner(false), o.lead()
		var mine placement.ChainID
		for i := range 6 {
			if string(o.services.Owner(chain(i))) == from.name {
				mine = chain(i)
			}
		}
		to, machine := o.other(from, leader), o.machines[from.name]
		end := machine.block(&machine.stubborn)
		o.do(&fsm.HandOver{Chain: mine, To: placement.NodeID(to.name), Cause: placement.YieldOperator})
		o.until("the owner knows that it must give the chain up", time.Second, func() bool {
			return from.node.View().Owner(mine).Yielding != ""
		})
		o.cut(leader, unheard) // it receives the release, but its entries reach nobody
		end()
		o.until("the service has given the chain up", time.Second, func() bool { return o.services.Owner(mine) == "" })
		advance(20 * time.Millisecond)
		leader.kill()
		o.cut(leader, connected)
		o.until("the chain has its next owner", 4*time.Second, func() bool { return string(o.services.Owner(mine)) == to.name })
		o.start(leader.number(), 3, o.on)
		o.owned(8*time.Second, "")
	})
}

// The leader changes at each moment of a hand-over. The chain must reach its next owner all the same.
func TestNewLeaderAtEveryStep(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 3, func(o *owners) {
		for step := range 12 {
			id := chain(step % 3)
			from := o.members[string(o.services.Owner(id))]
			to := placement.NodeID(o.other(from, from).name)
			o.do(&fsm.HandOver{Chain: id, To: to, Cause: placement.YieldOperator})
			advance(time.Duration(step) * time.Millisecond)
			o.transfer()
			o.until(fmt.Sprintf("chain %s has its next owner after step %d", id, step), 4*time.Second, func() bool { return o.services.Owner(id) == to })
		}
	})
}

// Leases last 30 s, then 5 s, and then the leader dies while an owner is cut off. Its lease is
// still one of 30 s, so nobody else may own its chains before.
func TestShorterLeaseAndNewLeader(t *testing.T) {
	withOwners(t, []float64{0.95, 1.05, 1.05}, 6, func(o *owners) {
		o.lasts(30 * time.Second)
		advance(7 * time.Second) // a renewal of each
		old, leader := o.owner(false), o.lead()
		o.cut(old, isolated)
		o.lasts(5 * time.Second)
		leader.kill()
		o.start(leader.number(), 3, o.on)
		began := time.Now()
		o.owned(45*time.Second, placement.NodeID(old.name))
		if waited := time.Since(began); waited < 20*time.Second {
			t.Errorf("others own the chains after %v", waited)
		}
		o.cut(old, connected)
		o.settle(3)
	})
}

// The owner's clock is 5 % slow and the leader's 5 % fast. The owner is cut off, and its machine
// sleeps until after its lease has ended; then the leader's does.
func TestClockRatesAndSuspend(t *testing.T) {
	withOwners(t, []float64{0.95, 0.95, 0.95}, 6, func(o *owners) {
		leader := o.lead()
		machine := o.machines[leader.name]
		leader.stop()
		set(machine, &machine.rate, 1.05)
		o.start(leader.number(), 3, o.on)
		o.settle(3)
		o.makeLeader(o.members[leader.name])
		for _, d := range []time.Duration{0, 3 * time.Second, 9 * time.Second} {
			old := o.owner(false)
			o.cut(old, isolated)
			advance(3 * time.Second)
			resume := o.pause(old)
			advance(d)
			resume()
			o.settle(3)
			o.owned(8*time.Second, "")
		}
		set(machine, &machine.asleep, 10*time.Second)
		advance(time.Second)
		resume := o.pause(o.members[leader.name])
		advance(6 * time.Second)
		resume()
		o.settle(3)
		o.owned(8*time.Second, "")
	})
}

// A service ignores Yield and the end of its context while its node, the leader, is stopped. The
// node must still stop, and others must get its chains.
func TestStubbornServiceOnStoppingLeader(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 6, func(o *owners) {
		leader := o.owner(true)
		machine := o.machines[leader.name]
		end := machine.block(&machine.stubborn)
		began := time.Now()
		o.watching.Go(leader.stop)
		o.owned(7*time.Second, placement.NodeID(leader.name))
		<-leader.done
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the node stopped after %v", took)
		}
		end()
	})
}

// While other nodes store new content of a chain 1,000 times, its owner always lacks the newest
// bytes, but it must stay the owner.
func TestSavesKeepOwner(t *testing.T) {
	withOwners(t, []float64{1, 1, 1}, 1, func(o *owners) {
		id := chain(0)
		was := o.members[string(o.services.Owner(id))]
		first := o.lead().node.View().Owner(id)
		for i := range 1000 {
			v := o.lead().node.View()
			c, sum := v.Chain(id), fmt.Sprintf("%064x", i+1)
			save := &fsm.CommitContent{Chain: id, SHA256: sum, Size: 1, Token: first.Token}
			if c.Content != nil {
				save.Base = c.Content.Version
			}
			for _, h := range c.Holders {
				if string(h.Node) == was.name {
					continue
				}
				o.members[string(h.Node)].runner.store(holder.Copy{Chain: id, Epoch: h.Epoch, SHA256: sum, SizeBytes: 1})
				save.Holders = append(save.Holders, fsm.StoredCopy{Node: h.Node, Epoch: h.Epoch, Incarnation: v.Node(h.Node).Incarnation})
			}
			o.do(save)
		}
		if now := o.lead().node.View().Owner(id); now.Token != first.Token || string(o.services.Owner(id)) != was.name {
			t.Errorf("the owner was %+v, and is %+v", first, now)
		}
	})
}

// store replaces a copy, as an upload does.
func (r *memoryRunner) store(c holder.Copy) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copies[c.Chain] = c
}

// Renewals must not disturb the leader's probes. Both write to the data directory, and without a
// holder loop nothing else would keep them apart when the disk is slow.
func TestRenewalsBesideProbes(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		o := &owners{world: w, services: invariant.NewServices(func(err error) { t.Error(err) })}
		slow := func(c *Config) {
			c.Runner = nil
			c.Own = o.services.Watch(c.Node, func(context.Context, holder.Ownership) error { return nil })
			c.Gate = func(what string) error {
				if what == "probe" {
					advance(600 * time.Millisecond)
				}
				return nil
			}
		}
		w.start(1, 1, slow)
		w.until("the state can have owners", time.Minute, func() bool { return w.lead().node.View().FeatureLevel >= 4 })
		o.own("a")
		for range 40 {
			advance(250 * time.Millisecond)
			if is := w.members["n1"].nodeRecord("n1").State; is != placement.NodeAlive {
				t.Fatalf("the node is %s", is)
			}
		}
	})
}
