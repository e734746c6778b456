package top

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// A repair is told with the loss of the machine that it makes up for, even if something else
// happened since, but not once that machine is back, and never with an act on another machine.
func TestCauseOfRepair(t *testing.T) {
	change := func(at time.Duration, reason string) api.Decision {
		d := decision(at, "node", "", "", "", "n5")
		d.Reason = reason
		return d
	}
	repair, back, lost := decision(-5*time.Second, "assign", "repair", "chain-09", "", "n4"), change(-8*time.Second, "alive: was suspect"), change(-20*time.Second, "suspect: was alive")
	cordon := api.ActRecord{Actor: "ann", Act: "set-eligibility", Target: "n2", After: map[string]any{"eligibility": "cordoned"}, WallTime: noon().Add(-7 * time.Second)}
	for _, c := range []struct {
		want string
		log  []api.Decision
	}{
		{"n5 stopped answering", []api.Decision{repair, lost}},
		{"", []api.Decision{repair, back, lost}},
	} {
		s := wellState(28)
		s.Decisions, s.Acts = append(c.log, s.Decisions...), append([]api.ActRecord{cordon}, s.Acts...)
		cause := ""
		for _, e := range newWorld(s, noon()).story() {
			for _, k := range e.kids {
				if strings.HasSuffix(k.text, "got a new copy") {
					cause = e.text
				}
			}
		}
		if cause != c.want {
			t.Errorf("the repair follows from %q, want %q", cause, c.want)
		}
	}
}

// Only the last decision to make a copy goes on while the copy is made.
func TestCopiedAgain(t *testing.T) {
	s := wellState(28)
	s.Decisions = append([]api.Decision{
		decision(-5*time.Second, "assign", "repair", "chain-09", "", "n4"),
		decision(-50*time.Second, "assign", "repair", "chain-09", "", "n4"),
	}, s.Decisions...)
	s.Chains[9].Holders = []api.Holder{{Node: "n4", Phase: "pulling"}}
	texts := ""
	for _, e := range newWorld(s, noon()).story() {
		for _, k := range append(e.kids, e) {
			if strings.HasSuffix(k.text, "a new copy") {
				texts += k.text + ". "
			}
		}
	}
	if want := "1 chain gets a new copy. 1 chain got a new copy. "; texts != want { // the newest first
		t.Errorf("%q, want %q", texts, want)
	}
}

// No repair may be promised during a maintenance, and without a leader, old numbers prove nothing.
func TestNoFalsePromise(t *testing.T) {
	s := failedState()
	s.Overview.Nodes[0].Eligibility = "maintenance"
	if got := Draw(s, View{Width: 200, Now: noon()}).Text(); !strings.Contains(got, "No new ones are made while n1 is in maintenance.") {
		t.Errorf("in maintenance:\n%s", got)
	}
	s = manyState()
	s.Overview.Status.Leader = nil
	if _, summary := newWorld(s, noon()).verdict(); summary.Safe.Title != "Not known." {
		t.Errorf("without a leader: %+v", summary.Safe)
	}
}

// If chains have owners, only the leader's answer may allow stopping a node.
func TestMayStopWaitsForLeader(t *testing.T) {
	s := wellState(3)
	s.Overview.Status.Owned.Total = 1
	for want, stop := range map[string]*api.CanStop{"Asking the leader whether n2 may stop.": nil, "You may stop n2.": {OK: true}} {
		s.Answer.Ask.Node, s.Answer.Stop = "n2", stop
		if w := newWorld(s, noon()); w.mayStop(&w.nodes[1]).title != want {
			t.Errorf("%q, want %q", w.mayStop(&w.nodes[1]).title, want)
		}
	}
}
