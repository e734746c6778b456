package server

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// rooms is a cluster with the pool rooms. Its workers w0, w1, … are in the zones a, b, c, a, …, and own
// two slots each.
type rooms struct {
	*backend
	sessions []placement.Incarnation
}

func newRooms(t *testing.T, workers int, settings placement.PoolSettings) *rooms {
	t.Helper()
	f := &rooms{backend: newPlanBackend(t)}
	f.must(fsm.PutPool{Pool: "rooms", Slots: 2 * workers}.WithSettings(settings))
	for i := range workers {
		f.sessions = append(f.sessions, f.hire("rooms", fmt.Sprint("w", i), string("abc"[i%3])))
	}
	for i := range 2 * workers {
		grant := fsm.Grant{Chain: placement.ChainID(fmt.Sprint("rooms-", i)), To: f.sessions[i/2]}
		f.mustAll(&fsm.GrantChains{Items: []fsm.Grant{grant}})
	}
	return f
}

func (f *rooms) hire(pool placement.PoolID, name, zone string) placement.Incarnation {
	return f.must(&fsm.JoinPool{Pool: pool, Process: sha256.Sum256([]byte(name)), Name: name, Zone: zone}).Incarnation
}

// W20: the time of a forecast jumps, which must not count as late renewals once the workers are many.
func TestPlanOfLargePool(t *testing.T) {
	f := newRooms(t, 450, placement.PoolSettings{})
	v := f.m.View()
	out, err := whatif.RunPools(v, f.input(v), whatif.PoolChange{Lose: f.sessions[:1]}, func() bool { return false })
	if err != nil {
		t.Fatal(err)
	}
	o := out.After.Owner("rooms-0")
	if took := o.Since.Sub(v.Now); o.Vacant() || took < v.LeaseTTL() || took > v.LeaseTTL()+time.Second {
		t.Errorf("%v after the loss of its worker, the chain has the owner %+v", took, o)
	}
}

// W12, W15: a plan must count the chains of a pool that move, and those that fit nowhere, and say why.
func TestPlanOfPool(t *testing.T) {
	type settings = placement.PoolSettings
	const loseOne = `{"lose_worker":["rooms/w0"]}`
	cordon := func(f *rooms) {
		f.must(&fsm.SetWorkerEligibility{Pool: "rooms", Name: "w1", Eligibility: placement.Cordoned})
	}
	notReady := func(f *rooms) {
		f.must(&fsm.SetWorkerCondition{Session: f.sessions[1], Kind: placement.WorkerNotReady, Why: "no database"})
	}
	zoneless := func(f *rooms) { f.hire("rooms", "w9", "") }
	restart := func(f *rooms) {
		for _, id := range f.sessions {
			f.must(&fsm.ExpireLease{Incarnation: id})
		}
		f.hire("rooms", "w9", "a")
	}
	onlyHere := func(f *rooms) {
		f.must(fsm.NewPutChain("rooms-0", placement.Spec{Pool: "rooms", Require: []string{"zone=a"}}))
	}
	for _, c := range []struct {
		name         string
		workers      int
		settings     settings
		prepare      func(*rooms)
		change       string
		outcome, why string
		chains       string // moved, vacant, stuck, braked
	}{
		{"nothing", 3, settings{}, nil, `{}`, "", "", ""},
		{"room", 3, settings{WorkerChainsMax: 3}, nil, loseOne, api.ServiceFailover, "loses 1 of", "2 0 0 0"},
		{"full", 3, settings{WorkerChainsMax: 2}, nil, loseOne, api.ServiceStops, "maximum", "0 2 0 0"},
		{"zone", 3, settings{WorkerChainsMax: 2}, nil, `{"lose_zone":["b"]}`, api.ServiceStops, "2 of its 6", "0 2 0 0"},
		{"cordoned", 3, settings{WorkerChainsMax: 3}, cordon, loseOne, api.ServiceStops, "cordoned", "1 1 0 0"},
		{"not ready", 3, settings{WorkerChainsMax: 3}, notReady, loseOne, api.ServiceWaits, "not ready", "1 1 0 0"},
		{"require", 3, settings{}, onlyHere, loseOne, api.ServiceStops, "zone=a", "1 1 0 0"},
		{"minimum", 3, settings{WorkersMin: 3}, restart, `{}`, api.ServiceStops, "waits until 3", "0 6 0 0"},
		{
			"doubt", 3,
			settings{WorkerChainsMax: 2},
			zoneless, `{"lose_zone":["b"]}`,
			api.ServiceUnknown, "has no zone; if it is lost, too, 2 of", "3 0 0 0",
		},
		{"brake", 12, settings{}, nil, `{"lose_worker":["rooms/w0","rooms/w1","rooms/w2","rooms/w3","rooms/w4",
			"rooms/w5","rooms/w6","rooms/w7"]}`, api.ServiceFailover, "brake then leaves 8 chains", "16 0 0 8"},
		{"drain", 3, settings{}, nil, `{"drain_worker":["rooms/w0"]}`, "", "", "2 0 0 0"},
		{"scored", 3, settings{Scored: true}, nil, loseOne, api.ServiceFailover, "loses 1 of", "2 0 0 0"},
		{"scored, full", 3, settings{Scored: true, WorkerChainsMax: 2}, nil, loseOne, api.ServiceStops, "maxim", "0 2 0 0"},
		{"stuck drain", 3, settings{WorkerChainsMax: 2}, nil, `{"drain_worker":["rooms/w0"]}`, "", "", "0 0 2 0"},
		{
			"more room", 3,
			settings{WorkerChainsMax: 2},
			nil,
			`{"drain_worker":["rooms/w0"],"set_pool":{"rooms":{"worker_chains_max":null}}}`, "", "", "2 0 0 0",
		},
		{"new default", 3, settings{}, nil, `{"set_pool":{"rooms":{"require":["zone!=a"]}}}`, "", "", "2 0 0 0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newRooms(t, c.workers, c.settings)
			if c.prepare != nil {
				c.prepare(f)
			}
			_, s := f.serve("n1")
			revision := f.m.View().Revision
			p := askPlan(t, s, c.change)
			var got api.PlanOutcome
			if all := p.Service.Pools.First; len(all) > 0 {
				got = all[0]
			}
			chains := ""
			for _, x := range p.Pools {
				chains += fmt.Sprint(x.Moved, x.Vacant.After, x.Stuck, x.Braked)
			}
			if got.Outcome != c.outcome || !strings.Contains(got.Why, c.why) || chains != c.chains {
				t.Errorf("got %+v and %+v", got, p.Pools)
			}
			if p.ID != "" || f.m.View().Revision != revision {
				t.Errorf("it has the id %q, or has changed the state", p.ID)
			}
		})
	}
}

// A pool with chains on demand must not count as working if no worker could get a new key.
func TestPlanOfNewKeys(t *testing.T) {
	f := &rooms{backend: newPlanBackend(t)}
	f.must(&fsm.PutPool{Pool: "chat", OnDemand: true})
	session := f.hire("chat", "w0", "a")
	_, s := f.serve("n1")
	got := askPlan(t, s, fmt.Sprintf(`{"drain_worker":["chat:%d"]}`, session)).Service.Pools
	if got.Stops != 1 || !strings.Contains(got.First[0].Why, "a new key would get no owner") {
		t.Errorf("got %+v", got)
	}
}

// What a plan cannot do for pools, it must refuse by name.
func TestPlanOfPoolRefused(t *testing.T) {
	_, s := newRooms(t, 1, placement.PoolSettings{}).serve("n1")
	for _, c := range []struct {
		path, body string
		code       api.Code
		field      string
	}{
		{"", `{"lose_worker":["w0"]}`, api.Invalid, "lose_worker"},
		{"", `{"lose_worker":["rooms/w7"]}`, api.UnknownNode, ""},
		{"", `{"drain_worker":["chat/w0"]}`, api.UnknownPool, ""},
		{"", `{"set_pool":{"chat":{}}}`, api.UnknownPool, ""},
		{"", `{"set_pool":{"rooms":{"slots":3}}}`, api.Invalid, "set_pool"},
		{"", `{"set_pool":{"rooms":{"workers_min":0}}}`, api.Invalid, "set_pool"},
		{"/apply", `{"id":"0","drain":["n1"],"lose_worker":["rooms/w0"]}`, api.Invalid, "lose_worker"},
		{"/apply", `{"id":"0","drain":["n1"],"drain_worker":["rooms/w0"]}`, api.Invalid, "drain_worker"},
		{"/apply", `{"id":"0","drain":["n1"],"set_pool":{"rooms":{}}}`, api.Invalid, "set_pool"},
	} {
		refusedWith(t, ask(t, s, http.MethodPost, "/v1/plan"+c.path, c.body), c.code, c.field)
	}
}

// can-stop must name a pool if the chains of the workers on that machine fit on no other, and only then.
func TestCanStopWithFullPool(t *testing.T) {
	f := newRooms(t, 2, placement.PoolSettings{WorkerChainsMax: 2})
	f.must(&fsm.ExpireLease{Incarnation: f.sessions[0]})
	onNode := fsm.JoinPool{Pool: "rooms"}.WithLabels(placement.Labels{{Key: "node", Value: "n4"}})
	f.mustAll(&fsm.GrantChains{Items: []fsm.Grant{{Chain: "rooms-0", To: f.must(onNode).Incarnation}}})
	_, s := f.serve("n1")
	notes := func() string { return strings.Join(fetch[api.CanStop](t, s, "/v1/nodes/n4/can-stop").Notes, "\n") }
	if got := notes(); !strings.Contains(got, "2 of its 4 chains would have no owner") {
		t.Errorf("notes: %q", got)
	}
	f.hire("rooms", "spare", "b")
	if got := notes(); got != "" {
		t.Errorf("with a spare worker: %q", got)
	}
}

// W17: the list of workers must name a quarantined chain, and a plan must not count on it.
func TestQuarantinedChainIsNamed(t *testing.T) {
	f := newRooms(t, 4, placement.PoolSettings{})
	for i, owner := 0, f.sessions[0]; f.m.View().Chain("rooms-0").Quarantine == nil && i < 10; i++ {
		f.must(&fsm.RecordCrash{Session: owner, Alone: true})
		f.must(&fsm.ExpireLease{Incarnation: owner})
		owner = f.hire("rooms", fmt.Sprint("next", i), "a")
		f.must(&fsm.GrantChains{Items: []fsm.Grant{{Chain: "rooms-0", To: owner}}})
	}
	_, s := f.serve("n1")
	if got := fetch[api.WorkerList](t, s, "/v1/pools/rooms/workers").Quarantined; len(got) != 1 {
		t.Errorf("quarantined: %+v", got)
	}
	got := askPlan(t, s, `{}`).Service.Pools
	if got.Waits != 1 || !strings.Contains(got.First[0].Why, "rooms-0 is quarantined") {
		t.Errorf("plan: %+v", got)
	}
}
