package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/holdfast-cluster/holdfast/placement"
)

// plan returns a plan that drains a, halves the weight of b, and changes the cooldown.
func (r *rig) plan() *ApplyPlan {
	v := r.m.View()
	p := &ApplyPlan{Basis: BasisOf(&v.View), Drain: []placement.NodeID{"a"}, Weights: []SetWeight{{"b", placement.ScoreOne / 2}}}
	c := v.Config
	c.Cooldown = time.Hour
	p.SetConfig(c)
	return p
}

// A plan must become stale when nodes or settings change, and only then.
func TestPlanBasis(t *testing.T) {
	const nodes, config = "a node has", "the configuration"
	announced := func(change func(*Announce)) func(*rig) {
		return func(r *rig) {
			a := r.announce("b", "disk-b", "run-1")
			change(a)
			r.do(a)
		}
	}
	for _, c := range []struct {
		name, stale string
		happen      func(*rig)
	}{
		{"join", nodes, func(r *rig) { r.start("e", "disk-e", "run-1") }},
		{"death", nodes, func(r *rig) { r.observe("c", placement.NodeDead) }},
		{"cordon", nodes, func(r *rig) { r.do(&SetEligibility{Node: "c", Eligibility: placement.Cordoned}) }},
		{"weight", nodes, func(r *rig) { r.do(&SetWeight{"c", 1}) }},
		{"zone", nodes, func(r *rig) { r.zone("c", "z") }},
		{"rack", nodes, announced(func(a *Announce) { a.Rack = "r1" })},
		{"capacity", nodes, announced(func(a *Announce) { a.CapacityBytes = 12345 })},
		{"label", nodes, announced(func(a *Announce) { a.SetLabels(placement.Labels{{Key: "k", Value: "v"}}) })},
		{"resource", nodes, announced(func(a *Announce) { a.SetResources(placement.Resources{{Name: "cpu", Amount: 1}}) })},
		{"setting", config, func(r *rig) { r.configure(func(c *placement.Config) { c.MovesMax++ }) }},
		{"new chain", "", func(r *rig) { r.chain("y", spec(2), "a", "b") }},
		{"freeze", "", func(r *rig) { r.do(&SetFreeze{}) }},
		{"restart", "", func(r *rig) { r.start("b", "disk-b", "run-2") }},
		{"missed probe", "", func(r *rig) {
			r.observe("c", placement.NodeSuspect)
			r.observe("c", placement.NodeAlive)
		}},
		{"end of a drain", "", func(r *rig) {
			r.do(r.move(placement.CauseDrain, "x", "d", "c"))
			r.ready("x", "c")
			r.dropped("x", "d")
			if e := r.m.View().Node("d").Eligibility; e != placement.Drained {
				r.Fatalf("d is %s", e)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, "a", "b", "c", "d")
			r.chain("x", spec(2), "a", "d")
			r.do(&SetEligibility{Node: "d", Eligibility: placement.Draining})
			p := r.plan()
			c.happen(r)
			before := r.still()
			got, v := r.try(p), r.m.View()
			switch {
			case c.stale != "":
				if got.Code != placement.StalePlan || !strings.HasPrefix(got.Detail, c.stale) || !bytes.Equal(before, r.still()) {
					t.Errorf("%+v; want a stale plan that changes nothing", got)
				}
			case !got.OK() || !v.Node("a").Draining() || v.Node("b").Weight != placement.ScoreOne/2 || v.Config.Cooldown != time.Hour:
				t.Errorf("%+v; want all three changes", got)
			}
		})
	}
}

// If one part of a plan is invalid, or the feature level is too low, no part may be applied.
func TestPlanAllOrNothing(t *testing.T) {
	for _, c := range []struct {
		level  int
		code   placement.Code
		change func(*ApplyPlan)
	}{
		{Level, placement.UnknownNode, func(p *ApplyPlan) { p.Drain = append(p.Drain, "nobody") }},
		{Level, placement.UnknownNode, func(p *ApplyPlan) { p.Weights = append(p.Weights, SetWeight{"nobody", 1}) }},
		{Level, placement.Invalid, func(p *ApplyPlan) { p.Weights = append(p.Weights, SetWeight{"a", -1}) }},
		{Level, placement.Invalid, func(p *ApplyPlan) { p.Config.MovesMax = 0 }},
		{placement.GoalsLevel - 1, placement.Unsupported, func(*ApplyPlan) {}},
	} {
		r := newRigAt(t, c.level, "a", "b")
		p, before := r.plan(), r.still()
		c.change(p)
		if got := r.try(p); got.Code != c.code || !bytes.Equal(before, r.still()) {
			t.Errorf("%+v: %+v, want %s and no change", p, got, c.code)
		}
	}
}

// Each part of a plan must be in the audit once, also if the request is repeated.
func TestPlanActs(t *testing.T) {
	r := newRig(t, "a", "b")
	op := Op{Actor: "ann", Reason: "old", Request: Request{"key", make([]byte, HashBytes)}, Body: r.plan()}
	for range 2 {
		if got := r.batch(Batch{Ops: []Op{op}})[0]; !got.OK() {
			t.Fatalf("%+v", got)
		}
	}
	var got []string
	r.m.View().Acts(0, func(a *Act) bool {
		got = append(got, strings.Join([]string{a.Actor, a.Reason, a.Act, a.Target, a.After}, " "))
		return true
	})
	want := []string{
		`ann old set-eligibility a {"eligibility":"drained"}`,
		`ann old set-weight b {"weight":0.5}`,
		`ann old put-config  {"cooldown":"1h0m0s"}`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Apply compares fingerprints, so they must not depend on the version of Go, which brings its own version
// of Unicode. The sum is that of 0.5.0, built with Go 1.26.
func TestPlanBasisOfEveryCharacter(t *testing.T) {
	var all strings.Builder
	for r := range unicode.MaxRune + 1 {
		all.WriteRune(r)
	}
	text := all.String() + "\xff"
	sum := sha256.New()
	writeNodeFingerprint(sum, &placement.Node{
		Zone:         text,
		Rack:         text,
		Labels:       placement.Labels{{Key: "team", Value: text}},
		Capabilities: placement.Capabilities{{Key: "gpu", Text: text}},
	})
	const want = "b245860a32b09f33752ecd0c24057818f0e59cd36ab4cd896f153bbb7794fb93"
	if got := hex.EncodeToString(sum.Sum(nil)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
