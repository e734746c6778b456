package top

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// Without a leader or without an answer, no page presents an owner as a fact.
func TestStaleOwners(t *testing.T) {
	for _, v := range []View{{}, {Page: Pools, Pool: "rooms"}, {Page: Opened, Chains: true, Chain: "rooms-7"}} {
		for _, v.Silent = range []bool{false, true} {
			s := poolsState(3)
			s.Decisions = nil
			if !v.Silent {
				s.Overview.Status.Leader = nil
			}
			v.Width = 100
			got := Draw(s, v).Text()
			if strings.Contains(got, "all owned") || strings.Contains(got, "owns it") || !strings.Contains(got, "not known") {
				t.Errorf("%+v:\n%s", v, got)
			}
		}
	}
}

// episode returns what a server tells of something that lasted for a time.
func episode(at, lasted time.Duration, kind, title, detail, tag string, effects ...api.Episode) api.Episode {
	e := api.Episode{Happening: api.Happening{
		Kind: kind, Time: noon().Add(at), Until: new(noon().Add(at + lasted)), Title: title, Detail: detail, Tag: tag,
	}}
	for _, effect := range effects {
		e.Effects = append(e.Effects, effect.Happening)
	}
	return e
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
