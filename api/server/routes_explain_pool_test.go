package server

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// installed is a decider with that scorer.
type installed struct {
	Decider
	scorer *scheduler.Registry
}

func (d installed) DecideInput(v *fsm.View) scheduler.Input {
	return scheduler.Input{View: &v.View, Now: v.Now, Config: v.Config, Scorer: d.scorer.Current()}
}

// The explanation of a pool's chain has its spec. If the scorer places the pool, it has gates and scores too.
func TestExplainInAScoredPool(t *testing.T) {
	b, registry := newPools(t), new(scheduler.Registry)
	_, s := b.serve("n1", func(c *Config) { c.Decider = installed{c.Decider, registry} })
	b.must(fsm.NewPutChain("rooms-0", placement.Spec{Pool: "rooms", Weight: 2_000_000, Require: []string{"zone=a"}}))
	b.enlist("rooms", "old", "rooms-0")
	next := b.enlist("rooms", "new")
	const path = "/v1/chains/rooms-0/explain"
	e := fetch[api.Explanation](t, s, path)
	if *e.Spec.Weight != 2 || !slices.Equal(e.Spec.Require, []string{"zone=a"}) || len(e.Gates) > 0 {
		t.Errorf("in an even pool: %+v", e)
	}

	put := fsm.PutPool{Pool: "rooms", Slots: 4, OnSilence: placement.SilenceStop}
	b.must(put.WithSettings(placement.PoolSettings{Scored: true}))
	if e = fetch[api.Explanation](t, s, path); !strings.Contains(e.Text, "no scorer is installed") {
		t.Errorf("without a scorer: %+v", e)
	}
	registry.Install(&scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
		return map[string]float64{"old": 0.2, "new": 0.8}[n.Name()], true
	}})
	for _, target := range []string{path, path + "?node=" + string(next.Node())} {
		e = fetch[api.Explanation](t, s, target)
		hasGap := slices.ContainsFunc(e.Gates, func(g api.Gate) bool { return g.Name == "gap" && g.Pass })
		if e.Action != "move" || !hasGap || e.Candidates[0].Name != "new" || *e.Candidates[0].Score != 0.8 {
			t.Errorf("%s: %+v", target, e)
		}
	}
	if e = fetch[api.Explanation](t, s, "/v1/chains/rooms-1/explain"); e.Vacant == nil || len(e.Candidates) != 2 {
		t.Errorf("a vacant chain: %+v", e)
	}
	refusedWith(t, ask(t, s, http.MethodGet, path+"?node=n1", ""), api.Invalid, "node")
}
