package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/history"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// remember lets a backend keep a history in that directory.
func (b *backend) remember(dir string) *history.Store {
	b.t.Helper()
	h := history.New(history.Config{Logger: hclog.NewNullLogger()})
	if err := h.Open(dir); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = h.Close() })
	b.m.Follow(h.Add)
	return h
}

// wall returns the wall time of the last entry.
func (b *backend) wall() string {
	return time.Unix(1_700_000_000, 0).Add(time.Duration(b.now)).UTC().Format(time.RFC3339)
}

// The placement of every chain more than an hour and 50,000 decisions ago must be what the
// API said then, also after the node has started again.
func TestPlacementOfThePast(t *testing.T) {
	b := newBackend(t)
	dir := t.TempDir()
	h := b.remember(dir)
	_, s := b.serve("n1", func(c *Config) { c.History = h })
	for i := 4; i <= 6; i++ {
		b.announce(placement.NodeID(fmt.Sprintf("n%d", i)), "abc"[i-4:i-3])
	}
	config := placement.DefaultConfig()
	config.MovesMax, config.DrainMovesMax, config.NodeMovesInMax, config.NodeMovesOutMax = 10_000, 10_000, 10_000, 10_000
	config.RepairMovesInMax = 10_000
	b.must(fsm.NewPutConfig(config))
	const chains = 1000
	var all fsm.PutChains
	for i := range chains {
		all.Items = append(all.Items, *fsm.NewPutChain(placement.ChainID(fmt.Sprintf("c-%04d", i)), placement.Spec{Desired: 2}))
	}
	b.must(&all)
	settle := func() {
		for b.decide() || b.work() {
		}
	}
	settle()

	step := chains / int(sweep.Seeds(2, 8))
	sample := func(query string) map[string]any {
		got := map[string]any{}
		for i := 0; i < chains; i += step {
			id := fmt.Sprintf("c-%04d", i)
			got[id] = into[map[string]any](t, ask(t, s, http.MethodGet, "/v1/chains/"+id+query, ""), http.StatusOK)
		}
		return got
	}
	type moment struct {
		at        string
		decisions int
		chains    map[string]any
	}
	decisions := 0
	follow := func(e *fsm.Entry) { h.Add(e); decisions += len(e.Records) }
	b.m.Follow(follow)
	var moments []moment
	for round := 0; decisions < 50_000 || b.now < placement.Time(2*time.Hour); round++ {
		node := placement.NodeID(fmt.Sprintf("n%d", round%6+1))
		b.must(&fsm.SetEligibility{Node: node, Eligibility: placement.Draining})
		b.decide() // the copies are on their way
		if round < 2 {
			moments = append(moments, moment{b.wall(), decisions, sample("")})
		}
		settle()
		b.must(&fsm.SetEligibility{Node: node, Eligibility: placement.Eligible})
		b.now = b.now.Add(2 * time.Minute)
	}
	t.Logf("%d decisions in %v", decisions, time.Duration(b.now))
	check := func(when string) {
		for _, m := range moments {
			if diff := cmp.Diff(m.chains, sample("?at="+m.at)); diff != "" {
				t.Errorf("%s: the chains %d decisions ago (-then +now):\n%.3000s", when, decisions-m.decisions, diff)
			}
		}
	}
	check("in the same process")
	h.Sync()
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	h = b.remember(dir)
	_, s = b.serve("n1", func(c *Config) { c.History = h })
	check("after a restart")
}

// A list of an earlier time must be what the list was then, page by page, although chains were created,
// changed and deleted, and a node has failed. Across a gap in the history, it must be refused.
func TestListOfThePast(t *testing.T) {
	b := newBackend(t)
	h := b.remember(t.TempDir())
	_, s := b.serve("n1", func(c *Config) { c.History = h })
	put := func(desired int, ids ...placement.ChainID) {
		for _, id := range ids {
			b.must(fsm.NewPutChain(id, placement.Spec{Desired: desired}))
		}
		b.settle()
	}
	pages := func(query string) (all [][]api.Chain) {
		for after := ""; all == nil || after != ""; {
			l := into[api.ChainList](t, ask(t, s, http.MethodGet, "/v1/chains?prefix=c&limit=2&after="+after+query, ""), http.StatusOK)
			all, after = append(all, l.Chains), string(l.Next)
		}
		return all
	}
	put(2, "b", "c1", "c3", "c5", "c6", "c7", "c8", "c9", "d")
	at, then := b.wall(), pages("")
	b.now = b.now.Add(time.Minute)
	put(3, "c0", "c2", "c3", "c9", "d")
	b.must(&fsm.DeleteChain{Chain: "c1"})
	b.must(&fsm.Observe{Node: "n2", Incarnation: b.m.View().Node("n2").Incarnation, State: placement.NodeSuspect})
	if diff := cmp.Diff(then, pages("&at="+at)); diff != "" {
		t.Errorf("the pages (-then +now):\n%s", diff)
	}
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/chains?health=under&at="+at, ""), api.Invalid, "at")
	b.m.Follow(nil)
	put(1, "c5")
	b.m.Follow(h.Add)
	put(1, "c6")
	refusedWith(t, ask(t, s, http.MethodGet, "/v1/chains?at="+at, ""), api.Invalid, "at")
}

// Decisions and acts come from the node's history. Where that has a gap, they come from the
// state, and the answer names the gap.
func TestHistoryOfNode(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: 3})
	_, s := b.serve("n1")
	ask(t, s, http.MethodPost, "/v1/nodes/n1/cordon", `{"reason":"before the history"}`)
	h := b.remember(t.TempDir())
	_, s = b.serve("n1", func(c *Config) { c.History = h })
	ask(t, s, http.MethodPost, "/v1/nodes/n1/weight", `{"weight":0.5,"reason":"it is hot"}`)
	b.m.Follow(nil)
	ask(t, s, http.MethodPost, "/v1/nodes/n3/weight", `{"weight":0.7,"reason":"in a gap"}`)
	b.m.Follow(h.Add)
	b.must(&fsm.Observe{Node: "n2", Incarnation: b.m.View().Node("n2").Incarnation, State: placement.NodeSuspect})

	l := into[api.ActList](t, ask(t, s, http.MethodGet, "/v1/audit", ""), http.StatusOK)
	var got []string
	for _, a := range l.Acts {
		got = append(got, fmt.Sprint(a.Actor, " ", a.Act, " ", a.Target, " ", a.Before, " ", a.After, " ", a.Reason))
	}
	want := []string{
		"anonymous set-weight n3 map[weight:1] map[weight:0.7] in a gap",
		"anonymous set-weight n1 map[weight:1] map[weight:0.5] it is hot",
		"anonymous set-eligibility n1 map[eligibility:eligible] map[eligibility:cordoned] before the history",
	}
	if !slices.Equal(got, want) {
		t.Errorf("acts:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if len(l.Gaps) != 2 || l.Gaps[0].After == nil || l.Gaps[1].After != nil {
		t.Errorf("gaps: %+v, want the missed entry and the time before the history", l.Gaps)
	}
	d := into[api.DecisionList](t, ask(t, s, http.MethodGet, "/v1/decisions?node=n2", ""), http.StatusOK)
	if len(d.Decisions) != 1 || d.Decisions[0].Kind != "node" || d.Decisions[0].Reason != "suspect: was alive" {
		t.Errorf("decisions about n2: %+v, want the change of its state", d.Decisions)
	}
	first := into[api.ActList](t, ask(t, s, http.MethodGet, "/v1/audit?limit=1", ""), http.StatusOK)
	ask(t, s, http.MethodPost, "/v1/nodes/n1/cordon", `{"reason":"newer than the first page"}`)
	second := into[api.ActList](t, ask(t, s, http.MethodGet, "/v1/audit?limit=1&after="+string(first.Next), ""), http.StatusOK)
	if len(first.Acts) != 1 || len(second.Acts) != 1 || !reflect.DeepEqual(second.Acts[0], l.Acts[1]) || second.Next == "" {
		t.Errorf("pages of one act: %+v, then %+v", first, second)
	}
	into[api.Problem](t, ask(t, s, http.MethodGet, "/v1/chains/web?at=2001-01-01T00:00:00Z", ""), http.StatusBadRequest)
}

// The fields of an act must have the names that the API uses elsewhere.
func TestActsUseNamesOfAPI(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: 3})
	_, s := b.serve("n1")
	furnish(t, b, s)
	ask(t, s, http.MethodPost, "/v1/nodes/n1/drain", `{"deadline":"1h","reason":"x"}`)
	ask(t, s, http.MethodPatch, "/v1/config", `{"request_ttl":"7m","max_voters":3,"move_bandwidth":5,"score_floor":0.1}`)
	known := map[string]bool{"freeze": true}
	for _, v := range []any{api.Spec{}, api.Node{}, api.Config{}, api.MoveRequest{}} {
		data, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		var fields map[string]any
		if err := json.Unmarshal(data, &fields); err != nil {
			t.Fatal(err)
		}
		for name := range fields {
			known[name] = true
		}
	}
	acts := into[api.ActList](t, ask(t, s, http.MethodGet, "/v1/audit", ""), http.StatusOK).Acts
	if len(acts) < 5 {
		t.Fatalf("%d acts, want those of the test's data", len(acts))
	}
	for _, a := range acts {
		for name := range a.After {
			if !known[name] {
				t.Errorf("%s %s has a field %q, which no other answer has", a.Act, a.Target, name)
			}
		}
	}
}
