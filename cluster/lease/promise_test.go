package lease

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A promise must not last longer than the lease, and the keeper must not give the chain up
// before it is over: a service in another process goes on until then, even if it was asked to
// yield within a shorter time.
func TestPromise(t *testing.T) {
	now := time.Duration(0)
	k := New(Config{Awake: func() time.Duration { return now }, Logger: hclog.NewNullLogger()})
	ended := false
	c := &call{chain: "c", token: 7, live: true, yield: make(chan struct{}), end: func() { ended = true }}
	k.calls["c"], k.end = c, 4*time.Second
	promise := func(token placement.Token, limit, want time.Duration) {
		t.Helper()
		if got := k.Promise("c", token, limit); got != want {
			t.Errorf("at %v: promised until %v, want %v", now, got, want)
		}
	}
	promise(7, 3*time.Second, 3*time.Second)
	promise(6, time.Minute, 0)
	k.ask(c, time.Second)
	promise(7, time.Minute, 3*time.Second)
	k.end = time.Minute // renewed
	promise(7, time.Minute, 3*time.Second)
	for now = 0; now < 3*time.Second; now += 100 * time.Millisecond {
		if k.checkTimes(); ended || !c.live {
			t.Fatalf("the chain was given up after %v, but promised for 3s", now)
		}
	}
	if k.checkTimes(); !ended || len(k.outbox.items) != 1 || k.outbox.items["c"] != (fsm.Release{Chain: "c", Token: 7}) {
		t.Errorf("after the deadline: ended %t, given back %v", ended, k.outbox.items)
	}
	promise(7, time.Minute, 0)
}

// A node that stops gives a service less time than a hand-over that has already begun.
func TestStopShortensHandOver(t *testing.T) {
	k := New(Config{Awake: func() time.Duration { return 0 }})
	c := &call{yield: make(chan struct{})}
	k.ask(c, 30*time.Second)
	k.ask(c, stopTimeout)
	if c.deadline != stopTimeout {
		t.Errorf("the service has %v to yield, want %v", c.deadline, stopTimeout)
	}
}

// A service that fails its health check must lose a chain that it does not yield after stopTimeout,
// and further chains at once.
func TestFailingServiceYields(t *testing.T) {
	now := time.Duration(0)
	k := New(Config{Node: "n1", Awake: func() time.Duration { return now }, Logger: hclog.NewNullLogger()})
	k.end = time.Hour
	lasts := func(chain placement.ChainID) time.Duration {
		c, asked := &call{chain: chain, live: true, yield: make(chan struct{}), end: func() {}}, now
		k.calls[chain] = c
		k.ask(c, time.Minute)
		for k.checkTimes(); c.live; k.checkTimes() {
			now += checkEvery
		}
		return now - asked
	}
	with := func(conditions ...placement.Condition) {
		k.seen = new(fsm.View)
		k.seen.Nodes = oneNode{Node: &placement.Node{ID: "n1", Conditions: conditions}}
	}
	with(placement.Condition{Kind: placement.ConditionService})
	first, second := lasts("a"), lasts("b")
	with()
	if healthy := lasts("c"); first != stopTimeout || second != 0 || healthy != time.Minute {
		t.Errorf("the service had %v and %v, and %v after it had recovered", first, second, healthy)
	}
}

// oneNode is a table with one node.
type oneNode struct {
	placement.Table[placement.NodeID, *placement.Node]
	Node *placement.Node
}

func (o oneNode) Get(placement.NodeID) (*placement.Node, bool) { return o.Node, true }
