package leader

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The leader's clock must follow the monotonic clock in steps of at most 2 s, and report
// when it discards time.
func TestLeaderClock(t *testing.T) {
	at := time.Duration(0)
	c := newClock(func() time.Duration { return at }, placement.Time(100*time.Second))
	for _, step := range []struct {
		elapse, want, steady time.Duration
		clamps               int
	}{
		{0, 100 * time.Second, 0, 0},
		{500 * time.Millisecond, 100500 * time.Millisecond, 500 * time.Millisecond, 0},
		{2 * time.Second, 102500 * time.Millisecond, 2500 * time.Millisecond, 0},
		{10 * time.Minute, 104500 * time.Millisecond, 0, 1},
		{-time.Second, 104500 * time.Millisecond, 0, 1}, // never goes back
		{time.Second, 105500 * time.Millisecond, time.Second, 1},
	} {
		at += step.elapse
		now, clamps := c.readClamps()
		if time.Duration(now) != step.want || clamps != step.clamps || c.steadyFor() != step.steady {
			t.Errorf("after %v more: got %v, %d clamps, steady for %v; want %v, %d, %v",
				step.elapse, time.Duration(now), clamps, c.steadyFor(), step.want, step.clamps, step.steady)
		}
	}
}

// A node's state must follow from probes and gossip: one failed probe makes it suspect;
// without gossip, three failures over 2 s make it dead; with gossip, failures over
// sick_after make it sick. A sick node must need three successful probes.
func TestVerdict(t *testing.T) {
	failing := func(times int, span time.Duration) record {
		return record{seen: true, failures: times, firstFailed: 1, lastFailed: 1 + placement.Time(span), err: "x"}
	}
	good := func(times int) record { return record{seen: true, successes: times} }
	const alive, suspect, sick, dead, left = placement.NodeAlive, placement.NodeSuspect, placement.NodeSick, placement.NodeDead, placement.NodeLeft
	for _, c := range []struct {
		name    string
		is      placement.NodeState
		seen    record
		gossips bool
		want    placement.NodeState
	}{
		{"never probed", dead, record{}, true, dead},
		{"one failure", alive, failing(1, 0), true, suspect},
		{"one failure, gossip gone", alive, failing(1, 0), false, suspect},
		{"three failures too close", suspect, failing(3, time.Second), false, suspect},
		{"two failures far apart", suspect, failing(2, time.Minute), false, suspect},
		{"both kinds", suspect, failing(3, 2*time.Second), false, dead},
		{"both kinds at once", alive, failing(3, 2*time.Second), false, dead},
		{"gossip holds", suspect, failing(5, 9*time.Second), true, suspect},
		{"gossip holds for long", suspect, failing(10, 10*time.Second), true, sick},
		{"sick and then gone", sick, failing(10, 10*time.Second), false, dead},
		{"dead stays dead", dead, failing(10, time.Minute), true, dead},
		{"back", dead, good(1), true, alive},
		{"suspect answers", suspect, good(1), true, alive},
		{"answers without gossip", dead, good(1), false, alive},
		{"sick answers twice", sick, good(2), true, sick},
		{"sick answers three times", sick, good(3), true, alive},
		{"left", left, failing(10, time.Minute), false, left},
		{"left and answering", left, good(9), true, left},
	} {
		if got := nextState(&placement.Node{State: c.is}, c.seen, c.gossips, 10*time.Second); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// Evidence must not count for another incarnation, nor after the clock has discarded
// time: what the leader observed before it was paused does not show that a node was
// unreachable.
func TestEvidenceIsForgotten(t *testing.T) {
	h := newHealth()
	second := placement.Time(time.Second)
	for i := range 3 {
		h.failed("n", 7, placement.Time(i+1)*second, 0, errors.New("x"))
	}
	if r := h.of("n", 7, 0); !r.conclusive() {
		t.Errorf("three failures over 2 s are not conclusive: %+v", r)
	}
	if r := h.of("n", 7, 1); r.conclusive() {
		t.Error("failures from before a pause convince")
	}
	h.failed("n", 7, 9*second, 1, errors.New("x"))
	if r := h.of("n", 7, 1); r.failures != 1 || r.conclusive() {
		t.Errorf("after a pause the count goes on: %+v", r)
	}
	if r := h.of("n", 8, 1); r.seen || r.failures != 0 {
		t.Errorf("evidence of incarnation 7 counts for 8: %+v", r)
	}
	h.succeeded("n", 7, 1, 5, false, time.Unix(1, 0))
	if r := h.of("n", 7, 1); r.failures != 0 || r.index != 5 {
		t.Errorf("a good probe leaves %+v", r)
	}
}

// nobody is a Gossip without members.
type nobody struct{}

func (nobody) Members() []gossip.Member { return nil }
func (nobody) Changed() <-chan struct{} { return nil }

// The copies on a dead node must be marked as lost after the repair delay, but the leader must not
// search all of them after each probe of any node.
func TestCopiesAreSearchedRarely(t *testing.T) {
	r := newLeaseRig()
	r.Gossip = nobody{}
	r.node.State, r.node.Unreachable = placement.NodeDead, seconds(100)
	c := &placement.Chain{ID: "c", Spec: new(placement.Spec), Holders: []placement.Holder{{Node: "a", Phase: placement.Ready}}}
	v := &r.state.view
	v.Chains = placement.TableOf(map[placement.ChainID]*placement.Chain{"c": c})
	v.Usages = placement.TableOf(map[placement.NodeID]placement.Usage{})
	v.Held = placement.TableOf(map[placement.NodeID]placement.ChainSet{"a": placement.TableOf(map[placement.ChainID]struct{}{"c": {}})})
	lost := func() bool {
		r.health.failed("a", process, r.clock.read(), 0, errors.New("down"))
		return len(r.observations(v, false)) > 0
	}
	for range 3 {
		r.pass(copiesEvery)
		if lost() {
			t.Error("lost before the repair delay")
		}
	}
	r.pass(v.Config.RepairDelay)
	if !lost() {
		t.Error("not lost after the repair delay")
	}
	r.pass(copiesEvery / 2)
	if lost() {
		t.Errorf("searched again %v later", copiesEvery/2)
	}
}
