package top

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// poolsState returns a cluster with eight pools, in one of which 300 workers have just fallen silent. Its
// answer has so many workers of that pool.
func poolsState(workers int) *State {
	s := wellState(6)
	pools := &api.PoolCounts{Total: 8, Workers: 10_012, Chains: 100_028, Vacant: 1204, List: []api.Pool{
		{ID: "chat", OnDemand: true, Workers: 2},
		{ID: "idle", Chains: 4, Vacant: 4},
		{ID: "rooms", Workers: 10_000, Chains: 100_000, Vacant: 1200, Brake: &api.Brake{ChainsMax: 20}},
	}}
	for i := range 5 {
		pools.List = append(pools.List, api.Pool{ID: fmt.Sprintf("web-%d", i), Workers: 2, Chains: 4})
	}
	s.Overview.Status.Pools, s.Some = pools, true
	s.Overview.Status.Chains.Total += pools.Chains
	s.Chains = []api.Chain{{
		ID: "rooms-7", Spec: api.Spec{Pool: "rooms"}, Key: "lobby", Owner: &api.Owner{Node: "rooms:9", Name: "pod-9", Address: "10.0.0.9:80", Token: 77},
	}}
	recent := []api.Decision{decision(-time.Second, "grant", "owner", "rooms-7", "", "rooms:9")}
	for i := range 301 {
		d := decision(-5*time.Second-time.Duration(i)*time.Millisecond, "worker", "", "", "", fmt.Sprintf("rooms:%d", 20_000+i))
		if d.Reason = "lease-expired: pod"; i == 300 {
			d.Reason, d.WallTime = "joined: pod-3 at 10.0.0.3:80", noon().Add(-20*time.Second)
		}
		recent = append(recent, d)
	}
	s.Decisions = append(recent, s.Decisions...)
	s.Story.Episodes[0] = episode(-5*time.Second, 0, api.HappeningWorkers, "300 workers of rooms fell silent", "", "")
	s.Story.Episodes[0].Pool = "rooms"
	s.Answer.Ask.Pool = "rooms"
	for i := range workers {
		s.Answer.Workers = append(s.Answer.Workers, api.Worker{
			Node: fmt.Sprintf("rooms:%d", 9+i), Name: api.NullString(fmt.Sprintf("pod-%d", 9+i)), Address: "10.0.0.9:80",
			Chains: 12 - i*i/8_000_000, Stopping: i == 1,
		})
	}
	return s
}

// The key p must open the pools and close them again, the arrows choose one, and its workers are asked
// for only meanwhile.
func TestPoolKeys(t *testing.T) {
	s, v := poolsState(0), View{}
	for _, c := range []struct{ keys, asks string }{{"p", "chat"}, {"\x1b[B\x1b[B", "rooms"}, {"p", ""}, {"p\x1b[A", "idle"}, {"\x1b", ""}} {
		if v.Press(c.keys, s); v.Ask() != (Ask{Pool: c.asks}) {
			t.Errorf("after %q it asks for %+v, want the pool %q", c.keys, v.Ask(), c.asks)
		}
	}
}

// A chain of a pool must get no column, and must not count as one that lacks copies.
func TestPoolChainsHaveNoCopies(t *testing.T) {
	s, view := wellState(6), View{Width: 100, Now: noon()}
	machines := func() []string {
		return slices.DeleteFunc(strings.Split(Draw(s, view).Text(), "\n"), func(l string) bool {
			return !strings.ContainsAny(l, "●○") && !strings.Contains(l, "All is well")
		})
	}
	want := machines()
	s.Chains = append([]api.Chain{{ID: "a-0", Spec: api.Spec{Pool: "a", Desired: new(0)}}}, s.Chains...)
	s.Overview.Status.Chains.Total++
	s.Overview.Status.Pools = &api.PoolCounts{Total: 1, Chains: 1, Workers: 1, List: []api.Pool{{ID: "a", Chains: 1, Workers: 1}}}
	if got := machines(); !slices.Equal(got, want) || !strings.Contains(Draw(s, view).Text(), "6 chains on 5 nodes") {
		t.Errorf("with a pool:\n%s\nwithout:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A worker in trouble must be listed although it owns least, and a quarantined chain must be named.
func TestPoolTrouble(t *testing.T) {
	s := poolsState(200)
	last := &s.Answer.Workers[199]
	last.Chains, last.ChainsMax, last.Eligibility, last.ProbationUntil = 1, new(8), "cordoned", 5
	last.Conditions = []api.Condition{{Kind: api.WorkerNotReady}}
	s.Answer.Quarantined = []api.QuarantinedChain{{Chain: "rooms-3", Why: "its owner crashed again"}}
	got := Draw(s, View{Width: 100, Height: 30, Now: noon(), Page: Pools, Pool: "rooms"}).Text()
	for _, want := range []string{"1 of 8 chains, not ready, cordoned, on probation", "rooms-3 is quarantined: its"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}
