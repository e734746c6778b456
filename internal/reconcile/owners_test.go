package reconcile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// noEvidence is the Evidence of a leader that hears from no node.
type noEvidence struct{}

func (noEvidence) Gossiping() map[string]bool                    { return nil }
func (noEvidence) CutOff(*fsm.View) bool                         { return false }
func (noEvidence) Facts() placement.Facts                        { return placement.Facts{} }
func (noEvidence) Standings(*placement.View) placement.Standings { return nil }

// process owns chains in these tests, on node "a".
const process placement.Incarnation = 7

// leaseRig is a term that began at second 100, with leases of 5 s and a clock that the test sets.
type leaseRig struct {
	*Leader
	view   fsm.View
	node   *placement.Node
	at     placement.Time
	steady placement.Time
}

func newLeaseRig() *leaseRig {
	r := &leaseRig{at: seconds(100), steady: seconds(100)}
	r.node = &placement.Node{ID: "a", Incarnation: process, State: placement.NodeAlive}
	v := &r.view
	v.Config, v.LeaseMax = placement.DefaultConfig(), 5*time.Second
	v.Config.LeaseTTL = 5 * time.Second
	v.Nodes = placement.TableOf(map[placement.NodeID]*placement.Node{"a": r.node})
	r.owns(placement.Lease{Node: "a", Chains: 3, Superseded: placement.Never})
	r.Leader = New(Config{
		View:     func() *fsm.View { return v },
		Clock:    func() (now, steady placement.Time) { return r.at, r.steady },
		Evidence: noEvidence{},
	})
	return r
}

func seconds(n int) placement.Time { return placement.Time(n) * placement.Time(time.Second) }

func (r *leaseRig) owns(lease placement.Lease) {
	r.view.Leases = placement.TableOf(map[placement.Incarnation]placement.Lease{process: lease})
}

func (r *leaseRig) pass(d time.Duration) { r.at = r.at.Add(d) }

// pause lets the leader's clock discard time.
func (r *leaseRig) pause() {
	r.pass(2 * time.Second)
	r.steady = r.at
}

func (r *leaseRig) failProbe() {
	r.Probes.Failed(r.node, r.at, "down", true)
	r.Notify()
}

func (r *leaseRig) expiries() []lessor.Expiry {
	if p := r.endLeases(&r.view); p != nil {
		return p.Expiries
	}
	return nil
}

func (r *leaseRig) renew(t *testing.T) time.Duration {
	t.Helper()
	ttl, err := r.Leases.Record(lessor.Renewal{Node: "a", Incarnation: process})
	if err != nil {
		t.Fatal(err)
	}
	return ttl
}

// A lease must expire one ttl after its last renewal, and not before the leader's clock has run
// steadily for that long, unless the committed state proves that renewals ended earlier
// (docs/concepts/ownership.md, expiry).
func TestExpiry(t *testing.T) {
	failed := func(r *leaseRig, as placement.NodeState, since int) {
		r.node.State, r.node.Unreachable = as, seconds(since)
		r.failProbe()
	}
	for _, c := range []struct {
		name string
		do   func(t *testing.T, r *leaseRig)
		want bool
	}{
		{"a new leader waits", func(_ *testing.T, r *leaseRig) { r.pass(5 * time.Second) }, false},
		{"never renewed", func(_ *testing.T, r *leaseRig) { r.pass(5100 * time.Millisecond) }, true},
		{"renewed", func(t *testing.T, r *leaseRig) { r.pass(4 * time.Second); r.renew(t); r.pass(4900 * time.Millisecond) }, false},
		{"renewed long ago", func(t *testing.T, r *leaseRig) { r.renew(t); r.pass(5100 * time.Millisecond) }, true},
		{"the leader was paused", func(_ *testing.T, r *leaseRig) {
			r.pass(4 * time.Second)
			r.pause()
			r.pass(4 * time.Second)
		}, false},
		{"longer leases may be left", func(_ *testing.T, r *leaseRig) {
			r.view.LeaseMax = 30 * time.Second
			r.pass(29 * time.Second)
		}, false},
		{"dead since an earlier term", func(_ *testing.T, r *leaseRig) { failed(r, placement.NodeDead, 94) }, true},
		{"dead for less than a lease", func(_ *testing.T, r *leaseRig) { failed(r, placement.NodeDead, 96) }, false},
		{"dead, but it answers this leader", func(_ *testing.T, r *leaseRig) { r.node.State, r.node.Unreachable = placement.NodeDead, seconds(90) }, false},
		// It was renewed until the entry was applied, which may take long.
		{"left", func(t *testing.T, r *leaseRig) {
			r.pass(4 * time.Second)
			r.renew(t)
			failed(r, placement.NodeLeft, 98)
		}, false},
		{"superseded in an earlier term", func(_ *testing.T, r *leaseRig) {
			r.node.Incarnation = process + 1
			r.owns(placement.Lease{Node: "a", Chains: 3, Superseded: seconds(94)})
		}, true},
		{"the node was removed", func(_ *testing.T, r *leaseRig) {
			r.view.Nodes = placement.TableOf(map[placement.NodeID]*placement.Node{})
			r.pass(4 * time.Second)
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newLeaseRig()
			c.do(t, r)
			if got := len(r.expiries()) > 0; got != c.want {
				t.Errorf("the lease expires: %t, want %t", got, c.want)
			}
		})
	}
}

// From before an expiry is proposed until its outcome is known, the process must not be renewed,
// and its expiry is not proposed again.
func TestNoRenewalDuringExpiry(t *testing.T) {
	r := newLeaseRig()
	r.pass(6 * time.Second)
	if len(r.expiries()) != 1 {
		t.Fatal("the lease does not expire")
	}
	refused := func(when string) {
		t.Helper()
		if _, err := r.Leases.Record(lessor.Renewal{Node: "a", Incarnation: process}); err == nil {
			t.Errorf("renewed %s", when)
		}
		if len(r.expiries()) != 0 {
			t.Errorf("expires twice %s", when)
		}
	}
	refused("while the expiry is proposed")
	r.Leases.Decide(r.Leases.TakeUndecided(), false)
	refused("while the outcome is unknown")
	r.Leases.Decide(r.Leases.TakeUndecided(), true)
	r.renew(t)
}

// A process must not get chains before a renewal was confirmed: it has no lease, and cannot act for them.
func TestNoGrantWithoutLease(t *testing.T) {
	r := newLeaseRig()
	may := func() bool { return r.Leases.MayGrant(r.node, r.at, 5*time.Second) }
	r.renew(t)
	if may() {
		t.Error("it may get chains although no majority has confirmed its renewal")
	}
	r.Leases.Confirm(process, r.at)
	if !may() {
		t.Error("it may get no chains although it has a lease")
	}
	r.pass(2 * time.Second)
	r.renew(t)
	r.pass(time.Second)
	if may() {
		t.Error("it may get chains although no renewal was confirmed for half a lease")
	}
}

// A renewal gives a lease of the length that was configured when it arrived: a longer one could
// outlast an expiry that was due during the quorum check.
func TestLeaseLengthAtArrival(t *testing.T) {
	r := newLeaseRig()
	if ttl := r.renew(t); ttl != 5*time.Second {
		t.Errorf("the lease lasts %v", ttl)
	}
	r.view.Config.LeaseTTL, r.view.LeaseMax = 30*time.Second, 30*time.Second
	if ttl := r.renew(t); ttl != 30*time.Second {
		t.Errorf("the next lease lasts %v", ttl)
	}
}

// Longer leases count as ended once a shorter length has applied for as long as they lasted. A
// change there and back that the loop has not seen starts the time again.
func TestSettled(t *testing.T) {
	r := newLeaseRig()
	v := &r.view
	v.LeaseMax = 30 * time.Second
	v.Leases = nil
	settled := func() bool { return r.endLeases(v) != nil }
	settled()
	r.pass(29 * time.Second)
	if settled() {
		t.Error("settled after 29 s")
	}
	v.ConfigGeneration++
	settled()
	r.pass(29 * time.Second)
	if settled() {
		t.Error("settled 29 s after the configuration changed again")
	}
	r.pass(2 * time.Second)
	if !settled() {
		t.Error("not settled after 31 s")
	}
}

// Chains without an owner come before hand-overs, which are not urgent, and the leader must know
// that some did not fit the entry. Naive: many hand-overs fill the entry, or a plan comes first.
func TestGrantsComeFirst(t *testing.T) {
	r := newLeaseRig()
	plan := scheduler.OwnerPlan{Grants: []scheduler.OwnerGrant{{Node: r.node}}, HandOvers: make([]scheduler.OwnerHandOver, 2*fsm.BatchOpsMax)}
	vacant := func(chains int) {
		plan.Grants[0].Chains = nil
		for i := range chains {
			plan.Grants[0].Chains = append(plan.Grants[0].Chains, placement.ChainID(fmt.Sprintf("%s%05d", strings.Repeat("x", 95), i)))
		}
	}
	granted := func(ops []fsm.Op) (chains int) {
		for _, op := range ops {
			if g, ok := op.Body.(*fsm.GrantOwners); ok {
				chains += len(g.Chains)
			}
		}
		return chains
	}
	vacant(10)
	if ops, more := OwnerOps("leader", plan); granted(ops) != 10 || more || len(ops) != fsm.BatchOpsMax {
		t.Errorf("%d operations grant %d of 10 chains, and more is %t", len(ops), granted(ops), more)
	}
	vacant(4000)
	if ops, more := OwnerOps("leader", plan); granted(ops) < 2000 || granted(ops) >= 4000 || !more || len(ops) != 1 {
		t.Errorf("%d operations grant %d of 4000 chains, and more is %t", len(ops), granted(ops), more)
	}
}
