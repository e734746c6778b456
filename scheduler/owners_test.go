package scheduler_test

import (
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// fleet is a cluster whose nodes run a service that can own chains.
type fleet struct {
	testing.TB
	simcluster.Cluster
	silent map[placement.NodeID]bool // nodes that did not renew their lease lately
	down   placement.NodeID          // its service is not running
}

func newFleet(t testing.TB, nodes int) *fleet {
	t.Helper()
	f := &fleet{TB: t, Cluster: simcluster.New(), silent: map[placement.NodeID]bool{}}
	f.Clock = placement.Time(time.Hour)
	f.do(&fsm.Genesis{ClusterID: "c", Name: "c", Lineage: "l"}, &fsm.RaiseLevel{Level: fsm.Level})
	for i := range nodes {
		f.join(placement.NodeID(fmt.Sprintf("n%d", i+1)), "yes")
	}
	return f
}

// join starts a node. service is "yes" if it can own chains.
func (f *fleet) join(id placement.NodeID, service string, changes ...func(*fsm.Announce)) {
	f.Helper()
	a := &fsm.Announce{Node: id, Instance: string(id), Process: "1", Role: placement.RoleServer, FeatureLevel: fsm.Level}
	a.SetCapabilities(placement.Capabilities{{Key: placement.CapabilityEmptyCopies, Text: "ready"}, {Key: placement.CapabilityOwner, Text: service}})
	for _, change := range changes {
		change(a)
	}
	f.do(a)
	if _, err := f.Do(f.Report(id, true, nil)...); err != nil {
		f.Fatal(err)
	}
}

func (f *fleet) do(bodies ...fsm.Body) {
	f.Helper()
	var ops []fsm.Op
	for _, b := range bodies {
		ops = append(ops, fsm.Op{Actor: "test", Reason: "test", Body: b})
	}
	if _, err := f.Do(ops...); err != nil {
		f.Fatal(err)
	}
}

// create creates owned chains, each with a copy on all these nodes.
func (f *fleet) create(spec placement.Spec, prefix string, count int, nodes ...placement.NodeID) {
	f.Helper()
	spec.Desired, spec.Owned = len(nodes), true
	var puts, assigns []fsm.Body
	for i := range count {
		puts = append(puts, fsm.NewPutChain(placement.ChainID(fmt.Sprintf("%s%05d", prefix, i)), spec))
	}
	f.do(puts...)
	for i, n := range nodes {
		assigns = assigns[:0]
		for k := range count {
			c := f.Machine.View().Chain(placement.ChainID(fmt.Sprintf("%s%05d", prefix, k)))
			d := placement.Decision{Kind: placement.KindAssign, Cause: placement.CauseRepair, Chain: c.ID, ChainRevision: c.Revision, To: n}
			if i > 0 {
				d.Source = nodes[0]
			}
			assigns = append(assigns, fsm.NewDecide(d))
		}
		f.do(assigns...)
	}
}

// plan makes one plan, and fails if the same input gives another one the second time.
func (f *fleet) plan() scheduler.OwnerPlan {
	f.Helper()
	in := scheduler.OwnerInput{
		View: &f.Machine.View().View, Now: f.Clock, Balance: true,
		Renewed: func(n *placement.Node) bool { return !f.silent[n.ID] },
		Down:    func(n *placement.Node) bool { return n.ID == f.down },
	}
	plan := scheduler.Owners(in)
	if again := scheduler.Owners(in); !reflect.DeepEqual(plan, again) {
		f.Errorf("the same input gives different plans:\n%+v\n%+v", plan, again)
	}
	return plan
}

// settle plans and hands over until there is nothing more to do, and returns the number of
// hand-overs.
func (f *fleet) settle() (handOvers int) {
	f.Helper()
	for range 1000 {
		plan := f.plan()
		ops := simcluster.OwnerOps(plan)
		if len(ops) == 0 {
			return handOvers
		}
		handOvers += len(plan.HandOvers)
		if _, err := f.Do(ops...); err != nil {
			f.Fatal(err)
		}
		if _, err := f.Do(f.Yielded("")...); err != nil {
			f.Fatal(err)
		}
	}
	f.Fatal("the owners never come to rest")
	return 0
}

// owns checks how many chains each node owns, and how many are vacant.
func (f *fleet) owns(vacant int, want ...int) {
	f.Helper()
	v := f.Machine.View()
	got := []int{}
	for i := range want {
		got = append(got, v.OwnedOn(placement.NodeID(fmt.Sprintf("n%d", i+1))).Len())
	}
	if !reflect.DeepEqual(got, want) || v.OwnedOn("").Len() != vacant {
		f.Errorf("the nodes own %v and %d chains are vacant, want %v and %d", got, v.OwnedOn("").Len(), want, vacant)
	}
}

// O12: vacant chains are spread evenly over the nodes, by weight.
func TestOwnersAreEven(t *testing.T) {
	f := newFleet(t, 4)
	f.do(&fsm.SetWeight{Node: "n4", Weight: placement.ScoreOne / 2})
	f.create(placement.Spec{}, "a", 70, "n1", "n2", "n3", "n4")
	f.settle()
	f.owns(0, 20, 20, 20, 10)

	// Each chain has only some of the nodes.
	f = newFleet(t, 3)
	f.create(placement.Spec{}, "a", 30, "n1", "n2")
	f.create(placement.Spec{}, "b", 30, "n2", "n3")
	f.settle()
	v := f.Machine.View()
	for i := range 3 {
		if n := v.OwnedOn(placement.NodeID(fmt.Sprintf("n%d", i+1))).Len(); math.Abs(float64(n)-20) > 5 {
			t.Errorf("node n%d owns %d of 60 chains", i+1, n)
		}
	}
}

// O6: only nodes with a service that renewed their lease lately become owners. Nodes that
// drain, are cordoned, or gave the chain up get it only if no other one is left.
func TestOwnersCandidates(t *testing.T) {
	f := newFleet(t, 3)
	f.join("n4", "no")
	f.create(placement.Spec{}, "a", 6, "n1", "n2", "n3", "n4")
	f.silent["n1"], f.silent["n2"], f.silent["n3"] = true, true, true
	f.settle()
	f.owns(6, 0, 0, 0, 0)
	f.do(&fsm.SetEligibility{Node: "n1", Eligibility: placement.Draining})
	f.do(&fsm.SetEligibility{Node: "n2", Eligibility: placement.Cordoned})
	f.silent["n1"] = false
	f.settle()
	f.owns(0, 6, 0, 0, 0)
	f.silent["n2"] = false
	f.settle()
	f.owns(0, 0, 6, 0, 0)
	f.silent["n3"] = false
	f.settle()
	f.owns(0, 0, 6, 0, 0) // a cordoned node keeps what it owns

	id := placement.ChainID("a00000")
	giveUp := func() {
		f.do(&fsm.ReleaseOwners{Items: []fsm.Release{{Chain: id, Token: f.Machine.View().Owner(id).Token, Failed: true}}})
	}
	giveUp()
	f.settle()
	f.owns(0, 0, 5, 1, 0)
	giveUp()
	f.settle()
	f.owns(0, 1, 5, 0, 0) // n1 drains, but did not give it up
	giveUp()
	f.settle()
	f.owns(1, 0, 5, 0, 0) // all gave it up a moment ago
	f.Clock = f.Clock.Add(200 * time.Millisecond)
	f.settle()
	f.owns(0, 0, 5, 1, 0) // the one that neither drains nor is cordoned tries again
}

// O12: nodes in drain and maintenance hand over everything, a few hundred chains at a time. A
// chain without another live copy stays until there is one.
func TestOwnersLeave(t *testing.T) {
	f := newFleet(t, 3)
	f.create(placement.Spec{}, "a", 900, "n1", "n2", "n3")
	f.create(placement.Spec{}, "single", 1, "n1")
	f.settle()
	f.owns(0, 301, 300, 300)
	f.do(&fsm.SetEligibility{Node: "n1", Eligibility: placement.Draining})
	if got := len(f.plan().HandOvers); got != 256 {
		t.Errorf("%d hand-overs are asked for at once, want 256", got)
	}
	f.settle()
	f.owns(0, 1, 450, 450)
	f.do(fsm.NewPutChain("single00000", placement.Spec{Desired: 2, Owned: true}))
	c := f.Machine.View().Chain("single00000")
	f.do(fsm.NewDecide(placement.Decision{Kind: placement.KindAssign, Cause: placement.CauseRepair, Chain: c.ID, ChainRevision: c.Revision, Source: "n1", To: "n2"}))
	f.settle()
	f.owns(0, 0, 451, 450)
	f.do(&fsm.StartMaintenance{Node: "n2", For: time.Hour, Voters: []placement.NodeID{"n3"}})
	f.settle()
	f.owns(0, 0, 1, 900) // the only other copy of the last chain is on n1, which drains, too
}

// O12: balance hands over only from nodes that own clearly more than their share, only as many
// chains as needed, after the cooldown, and never pinned ones. Then it is quiet.
func TestOwnersBalance(t *testing.T) {
	f := newFleet(t, 4)
	f.silent["n3"], f.silent["n4"] = true, true
	f.create(placement.Spec{}, "a", 60, "n1", "n2", "n3", "n4")
	f.create(placement.Spec{Policy: placement.PolicyPinned}, "pinned", 20, "n1", "n2", "n3", "n4")
	f.settle()
	f.owns(0, 40, 40, 0, 0)
	f.silent["n3"], f.silent["n4"] = false, false
	if n := f.settle(); n != 0 {
		t.Errorf("%d chains are handed over during their cooldown", n)
	}
	f.Clock = f.Clock.Add(f.Machine.View().Config.OwnerCooldown)
	if n := f.settle(); n != 40 {
		t.Errorf("%d hand-overs, want 40", n)
	}
	f.owns(0, 20, 20, 20, 20)

	f.do(&fsm.SetWeight{Node: "n4", Weight: placement.ScoreOne * 9 / 10}) // its share is 18.5, within the band
	f.Clock = f.Clock.Add(time.Hour)
	if n := f.settle(); n != 0 {
		t.Errorf("%d hand-overs for a small difference", n)
	}
	f.do(&fsm.SetWeight{Node: "n4", Weight: 0})
	f.settle()
	if left := f.Machine.View().OwnedOn("n4").Len(); left > 1 {
		t.Errorf("a node with weight 0 owns %d chains", left)
	}
	f.do(&fsm.SetEligibility{Node: "n1", Eligibility: placement.Cordoned})
	before := f.Machine.View().OwnedOn("n1").Len()
	f.do(&fsm.SetWeight{Node: "n1", Weight: 0})
	f.settle()
	if left := f.Machine.View().OwnedOn("n1").Len(); left != before {
		t.Errorf("a cordoned node owned %d chains and owns %d now", before, left)
	}
}

// Vacant chains get an owner before others are handed over for balance: to look for those takes long
// if there are many chains.
func TestGrantsBeforeBalance(t *testing.T) {
	f := newFleet(t, 3)
	f.silent["n3"] = true
	f.create(placement.Spec{}, "a", 60, "n1", "n2", "n3")
	f.settle()
	f.silent["n3"] = false
	f.Clock = f.Clock.Add(time.Hour)
	f.create(placement.Spec{}, "b", 1, "n1", "n2", "n3")
	plan := f.plan()
	if len(plan.Grants) != 1 || len(plan.HandOvers) != 0 {
		t.Errorf("the first plan has %d grants and %d hand-overs, want 1 and 0", len(plan.Grants), len(plan.HandOvers))
	}
	if f.settle() == 0 {
		t.Error("nothing is handed over to the node that owns least")
	}
}

// Chains for which no node can be the owner must not keep others from getting one, however
// many they are.
func TestOwnersBehindHopelessChains(t *testing.T) {
	f := newFleet(t, 1)
	f.join("n2", "no")
	f.create(placement.Spec{}, "a", 17_000, "n2")
	f.create(placement.Spec{}, "b", 1, "n1")
	f.settle()
	f.owns(17_000, 1)
}

// Chains without a measured load count with their declared weight: their owners must be spread when a
// node returns, although other chains are measured. Naive: they stay where they are.
func TestUnmeasuredOwnersAreEven(t *testing.T) {
	f := newFleet(t, 3)
	f.silent["n3"] = true
	f.create(placement.Spec{}, "a", 60, "n1", "n2", "n3")
	f.settle()
	f.owns(0, 30, 30, 0)
	f.do(&fsm.SetLoads{Chains: []placement.ChainID{"a00000"}, Loads: []int64{1000}})
	f.silent["n3"] = false
	f.Clock = f.Clock.Add(time.Hour)
	if n := f.settle(); n > 20 {
		t.Errorf("%d hand-overs", n)
	}
	v := f.Machine.View()
	for _, node := range []placement.NodeID{"n1", "n2", "n3"} {
		if n := v.OwnedOn(node).Len(); n < 18 || n > 22 {
			t.Errorf("node %s owns %d of 60 chains", node, n)
		}
	}
}

// O12: without measured loads, grants and hand-overs follow load capacities, and ignore the sizes of disks.
func TestOwnersFollowLoadCapacities(t *testing.T) {
	for _, late := range []bool{false, true} {
		f := newFleet(t, 0)
		f.join("n1", "yes", func(a *fsm.Announce) { a.LoadCapacity = 1000 })
		f.join("n2", "yes", func(a *fsm.Announce) { a.LoadCapacity = 4000 })
		f.silent["n2"] = late
		f.create(placement.Spec{}, "a", 30, "n1", "n2")
		f.settle()
		f.silent["n2"] = false
		f.Clock = f.Clock.Add(time.Hour)
		if n := f.settle(); n > 24 || (n > 0 && !late) {
			t.Errorf("%d hand-overs; the large node came late: %v", n, late)
		}
		f.owns(0, 6, 24)
	}

	f := newFleet(t, 0)
	f.join("n1", "yes", func(a *fsm.Announce) { a.CapacityBytes = 1 << 40 })
	f.join("n2", "yes", func(a *fsm.Announce) { a.CapacityBytes = 4 << 40 })
	f.create(placement.Spec{}, "a", 30, "n1", "n2")
	f.settle()
	f.Clock = f.Clock.Add(time.Hour)
	f.settle()
	f.owns(0, 15, 15)
}

// O12: a small node that returns gets its share, although that is within the tolerance of the large nodes.
func TestSmallNodeOwnsItsShare(t *testing.T) {
	f := newFleet(t, 0)
	f.join("n1", "yes", func(a *fsm.Announce) { a.LoadCapacity = 1000 })
	f.join("n2", "yes", func(a *fsm.Announce) { a.LoadCapacity = 8000 })
	f.join("n3", "yes", func(a *fsm.Announce) { a.LoadCapacity = 8000 })
	f.silent["n1"] = true
	f.create(placement.Spec{}, "a", 85, "n1", "n2", "n3")
	f.settle()
	f.silent["n1"] = false
	f.Clock = f.Clock.Add(time.Hour)
	f.settle()
	f.owns(0, 4, 40, 41) // its share is 5, with a tolerance of one chain
	f.Clock = f.Clock.Add(time.Hour)
	if n := f.settle(); n > 0 {
		t.Errorf("%d more hand-overs", n)
	}
}

// O12: a small node that returns also gets chains if no large node is a whole chain above its share.
func TestSmallNodeBesideManyLargeOnes(t *testing.T) {
	f := newFleet(t, 0)
	f.join("n1", "yes", func(a *fsm.Announce) { a.LoadCapacity = 1000 })
	nodes := []placement.NodeID{"n1", "n2", "n3", "n4", "n5"}
	for _, id := range nodes[1:] {
		f.join(id, "yes", func(a *fsm.Announce) { a.LoadCapacity = 4000 })
	}
	f.silent["n1"] = true
	f.create(placement.Spec{}, "a", 48, nodes...)
	f.settle()
	f.silent["n1"] = false
	for _, want := range []int{2, 0} { // its share is 2.8
		f.Clock = f.Clock.Add(time.Hour)
		if n := f.settle(); n != want {
			t.Errorf("%d hand-overs, want %d", n, want)
		}
	}
	f.owns(0, 2, 11, 11, 12, 12)
}

// A node that returns gets owners of each table, and open hand-overs are not requested a second time.
func TestHandOversIgnoreNames(t *testing.T) {
	f := newFleet(t, 2)
	f.silent["n2"] = true
	f.create(placement.Spec{}, "events", 32, "n1", "n2")
	f.create(placement.Spec{}, "users", 32, "n1", "n2")
	f.settle()
	f.silent["n2"] = false
	f.Clock = f.Clock.Add(time.Hour)
	plan, events := f.plan(), 0
	for _, h := range plan.HandOvers {
		if h.Chain < "users" {
			events++
		}
	}
	if len(plan.HandOvers) != 32 || events < 8 || events > 24 {
		t.Errorf("%d of %d hand-overs are of the first table, want about half of 32", events, len(plan.HandOvers))
	}
	if _, err := f.Do(simcluster.OwnerOps(plan)...); err != nil {
		t.Fatal(err)
	}
	if more := f.plan().HandOvers; len(more) > 0 {
		t.Errorf("%d more hand-overs while the first ones are open", len(more))
	}
}

// O12: a node that moves have left far below its share gets a chain, although no node is overloaded. The same spread
// in a settled cluster stays.
func TestNodeStarvedByMoves(t *testing.T) {
	f := newFleet(t, 3)
	f.create(placement.Spec{}, "a", 6, "n1", "n2", "n3")
	f.settle()
	f.silent["n1"] = true
	f.create(placement.Spec{}, "b", 6, "n1", "n2", "n3")
	f.settle()
	f.Clock = f.Clock.Add(2 * time.Hour)
	f.silent["n1"] = false
	f.settle()
	f.owns(0, 2, 5, 5)

	for ago, want := range map[time.Duration]int{time.Second: 1, time.Hour: 0} {
		view := f.Machine.View().View
		chains := map[placement.ChainID]*placement.Chain{}
		view.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
			chains[id] = c.Clone()
			chains[id].LastRebalance = f.Clock.Add(-ago)
			view.BanReturn(chains[id], "n4", "n2")
			return true
		})
		view.Chains = placement.TableOf(chains)
		renewed := func(*placement.Node) bool { return true }
		plan := scheduler.Owners(scheduler.OwnerInput{View: &view, Now: f.Clock, Balance: true, Renewed: renewed})
		if len(plan.HandOvers) != want || (want > 0 && plan.HandOvers[0].To != "n1") {
			t.Errorf("%v after the moves: hand-overs %v, want %d to n1", ago, plan.HandOvers, want)
		}
	}
}
