package primaries_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

type (
	nodeID  = placement.NodeID
	chainID = placement.ChainID
)

// world is the real state machine with a leader. The test says what the nodes would.
type world struct {
	simcluster.Cluster
	t         *testing.T
	planner   *primaries.Planner
	elected   placement.Time
	said      map[chainID]map[nodeID]*placement.Standing
	silent    map[nodeID]placement.Time // since when the leader has heard nothing from it
	stopping  map[placement.Incarnation]bool
	processes int
}

// newWorld returns a cluster of nodes with an adapter, whose leader was elected long ago.
func newWorld(t *testing.T, nodes ...nodeID) *world {
	w := &world{Cluster: simcluster.New(), t: t, stopping: map[placement.Incarnation]bool{}}
	w.pass(time.Second)
	w.do(&fsm.Genesis{ClusterID: "test", Name: "test", Lineage: "test"}, &fsm.RaiseLevel{Level: fsm.Level})
	w.elect()
	clear(w.silent)
	for _, id := range nodes {
		w.start(id, placement.CapabilityAdapter, placement.CapabilityOwner)
	}
	w.pass(time.Minute)
	return w
}

func (w *world) pass(d time.Duration)  { w.Clock += placement.Time(d) }
func (w *world) view() *placement.View { return &w.Machine.View().View }

// elect replaces the leader by one that has heard nothing.
func (w *world) elect() {
	w.planner, w.elected = &primaries.Planner{}, w.Clock
	w.said, w.silent = map[chainID]map[nodeID]*placement.Standing{}, map[nodeID]placement.Time{}
	w.view().Nodes.Ascend("", func(id nodeID, _ *placement.Node) bool {
		w.silent[id] = placement.Never
		return true
	})
}

func (w *world) do(bodies ...fsm.Body) {
	w.t.Helper()
	var ops []fsm.Op
	for _, b := range bodies {
		ops = append(ops, fsm.Op{Reason: "test", Body: b})
	}
	w.commit(ops)
}

func (w *world) commit(ops []fsm.Op) {
	w.t.Helper()
	if _, err := w.Do(ops...); err != nil {
		w.t.Fatal(err)
	}
}

// start starts a process of a node, with capabilities in sorted order.
func (w *world) start(id nodeID, capabilities ...string) {
	w.processes++
	n := &placement.Node{ID: id, Instance: string(id), Process: strconv.Itoa(w.processes), Role: placement.RoleServer, FeatureLevel: fsm.Level}
	for _, key := range capabilities {
		n.Capabilities = append(n.Capabilities, placement.Capability{Key: key, Text: "yes"})
	}
	w.do(fsm.NewAnnounce(n))
	w.commit(w.Report(id, true, nil))
}

// create creates chains, and lets the scheduler place their copies.
func (w *world) create(spec placement.Spec, ids ...chainID) {
	w.t.Helper()
	var puts []fsm.Body
	for _, id := range ids {
		puts = append(puts, fsm.NewPutChain(id, spec))
	}
	w.do(puts...)
	w.schedule()
}

// schedule runs the scheduler, and makes the copies ready, until it decides nothing more.
func (w *world) schedule() {
	w.t.Helper()
	for range 1000 {
		v := w.view()
		plan := scheduler.Decide(scheduler.Input{View: v, Now: w.Clock, Config: v.Config, Lag: w.planner.Lag(w.input(), w.stopping)})
		if len(plan.Decisions) == 0 {
			return
		}
		w.commit(w.Proposal(plan.Decisions).Ops)
		if err := w.Work(); err != nil {
			w.t.Fatal(err)
		}
	}
	w.t.Fatal("the scheduler does not come to rest")
}

func (w *world) input() primaries.Input {
	return primaries.Input{
		View: w.view(), Now: w.Clock, Listening: w.elected, Standings: w.standing,
		Renewed: func(n *placement.Node) bool {
			_, silent := w.silent[n.ID]
			return !silent && !w.stopping[n.Incarnation]
		},
	}
}

func (w *world) standing(chain chainID, node nodeID) *placement.Standing {
	if w.said[chain][node] == nil {
		return nil
	}
	s := *w.said[chain][node]
	if s.Heard = w.Clock; w.silent[node] != placement.Never {
		s.Heard = w.silent[node]
	}
	return &s
}

// say replaces the standing of a copy, and returns it for changes.
func (w *world) say(chain chainID, node nodeID, s placement.Standing) *placement.Standing {
	if w.said[chain] == nil {
		w.said[chain] = map[nodeID]*placement.Standing{}
	}
	s.Address = string(node) + ":1"
	w.said[chain][node] = &s
	delete(w.silent, node)
	return &s
}

// seal makes nodes seal the chain c at an offset of its last token. At 0, a copy is empty.
func (w *world) seal(offset uint64, nodes ...nodeID) { w.sealChain("c", offset, nodes...) }

func (w *world) sealChain(chain chainID, offset uint64, nodes ...nodeID) {
	r, at := w.view().Replication(chain), placement.Position{}
	if offset > 0 {
		at = placement.Position{Token: r.Seal, Offset: offset}
	}
	for _, node := range nodes {
		w.say(chain, node, placement.Standing{Sealed: r.Seal, Position: new(at)})
	}
}

// lose makes a node say that its copy of c is sealed, and has lost its data.
func (w *world) lose(node nodeID) {
	w.say("c", node, placement.Standing{Sealed: w.view().Replication("c").Seal})
}

// follow makes all members of a chain follow its primary, at offset 100 and with these lags.
func (w *world) follow(chain chainID, lags map[nodeID]time.Duration) {
	o := w.view().Owner(chain)
	at := &placement.Position{Token: o.Token, Offset: 100}
	primary := w.say(chain, o.Node, placement.Standing{Position: at, Leads: o.Token, Serving: true})
	for _, m := range o.Replication.Members {
		if m.Node != o.Node {
			w.say(chain, m.Node, placement.Standing{Position: at})
			primary.Lags = append(primary.Lags, placement.Lag{Node: m.Node, Time: lags[m.Node]})
		}
	}
}

// plan commits a plan, all of which the state machine must accept.
func (w *world) plan() primaries.Plan {
	w.t.Helper()
	plan := w.planner.Plan(w.input())
	w.commit(plan.Ops)
	return plan
}

// handOvers commits the hand-overs that the scheduler asks for.
func (w *world) handOvers() []scheduler.OwnerHandOver {
	w.t.Helper()
	in := w.input()
	plan := scheduler.Owners(scheduler.OwnerInput{
		View: in.View, Now: in.Now, Renewed: in.Renewed, Stopping: w.stopping, Balance: true, Lag: w.planner.Lag(in, w.stopping),
	})
	w.commit(simcluster.OwnerOps(plan))
	return plan.HandOvers
}

// serving returns a world in which the chain c has a copy on each of n1, n2, ..., and n1 is its primary.
func serving(t *testing.T, copies, acks int) *world {
	t.Helper()
	nodes := []nodeID{"n1", "n2", "n3", "n4"}[:copies]
	w := newWorld(t, nodes...)
	w.create(placement.Spec{Desired: copies, Acks: &acks}, "c")
	w.seal(0, nodes...)
	w.expectPrimary("n1")
	w.follow("c", nil)
	return w
}

// powerOff silences nodes, until their leases have expired.
func (w *world) powerOff(nodes ...nodeID) {
	for _, node := range nodes {
		w.silent[node] = w.Clock
	}
	w.pass(w.view().LeaseTTL())
	for _, node := range nodes {
		w.do(&fsm.ExpireLease{Incarnation: w.view().Node(node).Incarnation})
	}
}

func (w *world) release(chain chainID, failed bool) {
	w.do(&fsm.ReleaseOwners{Items: []fsm.Release{{Chain: chain, Token: w.view().Owner(chain).Token, Failed: failed}}})
}

// expectPrimary makes a plan, after which node must own c.
func (w *world) expectPrimary(node nodeID) primaries.Plan {
	w.t.Helper()
	plan := w.plan()
	if got := w.view().Owner("c").Node; got != node {
		w.t.Fatalf("the primary is %q, want %q", got, node)
	}
	return plan
}

// expectWait checks that c stays vacant for exactly d, and that the leader knows when that ends.
func (w *world) expectWait(d time.Duration) {
	w.t.Helper()
	if plan := w.expectPrimary(""); plan.Wake.Sub(w.Clock) != d {
		w.t.Fatalf("the plan wakes the leader after %v, want %v", plan.Wake.Sub(w.Clock), d)
	}
	w.pass(d - 1)
	w.expectPrimary("")
	w.pass(1)
}

// expectVacant checks that c stays vacant however long it waits, and why.
func (w *world) expectVacant(why string) {
	w.t.Helper()
	w.pass(time.Hour)
	w.expectPrimary("")
	if got := w.view().WhyNoPrimary(w.view().Chain("c"), w.standing, w.Clock); got != why {
		w.t.Errorf("vacant because %q\nwant %q", got, why)
	}
}

// expectMembers makes a plan, after which c must have these members.
func (w *world) expectMembers(want string) {
	w.t.Helper()
	w.plan()
	var got []string
	for _, m := range w.view().Replication("c").Members {
		got = append(got, m.Address)
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("the members are %v, want %s", got, want)
	}
}

// expectHandOver checks to whom the owner of c has been asked to yield; "" = it has not.
func (w *world) expectHandOver(to nodeID) {
	w.t.Helper()
	w.schedule()
	w.handOvers()
	if o := w.view().Owner("c"); o.To != to || (o.Yielding == "") != (to == "") {
		w.t.Fatalf("node %s yields (%q) to %q, want %q", o.Node, o.Yielding, o.To, to)
	}
}

// owned returns how many chains the nodes own, in ascending order. It leaves out those without any.
func (w *world) owned() []int {
	counts := map[nodeID]int{}
	w.view().Owners.Ascend("", func(_ chainID, o *placement.Owner) bool {
		counts[o.Node]++
		return true
	})
	return slices.Sorted(maps.Values(counts))
}

func chains(prefix string, count int) []chainID {
	var ids []chainID
	for i := range count {
		ids = append(ids, chainID(fmt.Sprint(prefix, i)))
	}
	return ids
}
