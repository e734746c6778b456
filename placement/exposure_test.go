package placement

import (
	"fmt"
	"strings"
	"testing"
)

// spread returns a scene whose nodes are named after their places: "ar1" is in rack r of zone a,
// "a-1" names no rack and "--1" no zone either.
func spread(t *testing.T, spec Spec, picture string) (*View, *Chain) {
	t.Helper()
	v, c := scene(t, spec, picture)
	v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
		n.Zone, n.Rack = strings.Trim(string(id[:1]), "-"), strings.Trim(string(id[1:2]), "-")
		return true
	})
	return v, c
}

func describe(e Exposure) string {
	if e == (Exposure{}) {
		return ""
	}
	return fmt.Sprintf("%s %s %s%s %d/%d", e.Risk, e.Domain, e.Zone, e.Rack, e.Copies, e.Allowed)
}

// A chain is exposed or crowded only if the cluster could do better and the spec does not ask for it.
func TestExposureOf(t *testing.T) {
	const inA, two = "a-1:ready a-2:ready a-3:ready ", "a-1:ready a-2:ready b-1:ready "
	for _, c := range []struct {
		name          string
		spec          Spec
		picture, want string
	}{
		{"one in each zone", Spec{}, "a-1:ready b-1:ready c-1:ready", ""},
		{"all in one zone", Spec{}, inA + "b-1", "exposed zone a 3/2"},
		{"a zone is unused", Spec{}, two + "c-1", "crowded zone a 2/1"},
		{"three copies in two zones", Spec{}, two + "b-2", ""},
		{"one zone", Spec{MaxPerZone: 1}, inA + "a-4", ""},
		{"no zones", Spec{}, "--1:ready --2:ready --3:ready", ""},
		{"copies on nodes without a zone", Spec{}, "--1:ready --2:ready --3:ready a-1 b-1", ""},
		{"the other nodes have no zone", Spec{}, inA + "--1", ""},
		{"one copy is wanted", Spec{Desired: 1}, "a-1:ready b-1", ""},
		{"one copy is left", Spec{Desired: 2}, "a-1:ready b-1:ready+lost", "exposed zone a 1/1"},
		{"no copy", Spec{}, "a-1:ready+lost b-1", ""},
		{"the first copy is being made", Spec{}, "a-1:pulling b-1", ""},
		{"a zone is silent", Spec{Desired: 2}, "a-1:ready b-1:ready+suspect", ""},
		{"a copy is being made", Spec{Desired: 2}, "a-1:ready b-1:pulling", ""},
		{"a copy is being dropped", Spec{}, inA + "b-1:dropping", "exposed zone a 3/2"},
		{"a surplus copy", Spec{}, two + "c-1:ready", ""},
		{"no spread", Spec{Spread: SpreadNone}, "ar1:ready ar2:ready ar3:ready as1 br1", ""},
		{"no spread, but a limit", Spec{Spread: SpreadNone, MaxPerZone: 2}, inA + "b-1", "exposed zone a 3/2"},
		{"a limit that allows it", Spec{MaxPerZone: 3}, inA + "b-1", ""},
		{"a limit above even", Spec{MaxPerZone: 2}, two + "c-1", ""},
		{"a limit below even", Spec{MaxPerZone: 1}, two, "crowded zone a 2/1"},
		{"a required zone", Spec{Require: []string{"zone=a"}}, inA + "b-1", ""},
		{"an excluded zone", Spec{Require: []string{"zone!=c"}}, two + "c-1", ""},
		{"another requirement", Spec{Require: []string{"ssd"}}, inA + "b-1", "exposed zone a 3/2"},
		{"isolated zones", Spec{Isolate: IsolateZone}, two, "crowded zone a 2/1"},
		{"isolated in the only zone", Spec{Isolate: IsolateZone}, inA, "crowded zone a 3/1"},
		{"isolated racks", Spec{Isolate: IsolateRack}, two, "crowded rack a 2/1"},
		{"all in one rack", Spec{}, "ar1:ready ar2:ready ar3:ready as1", "exposed rack ar 3/2"},
		{"one rack of a required zone", Spec{Desired: 2, Require: []string{"zone=a"}}, "ar1:ready ar2:ready as1 br1", "exposed rack ar 2/1"},
		{"a required rack", Spec{Desired: 2, Require: []string{"rack=r"}}, "ar1:ready ar2:ready as1", ""},
		{"one rack", Spec{}, "ar1:ready ar2:ready ar3:ready", ""},
		{"racks without zones", Spec{Desired: 2}, "-r1:ready -r2:ready -s1", "exposed rack r 2/1"},
		{"a rack is unused", Spec{}, "ar1:ready ar2:ready as1 br1:ready", "crowded rack ar 2/1"},
		{"one rack in each zone", Spec{}, "ar1:ready ar2:ready br1:ready", ""},
		{"the zone comes first", Spec{}, "ar1:ready ar2:ready ar3:ready as1 br1", "exposed zone a 3/2"},
	} {
		v, x := spread(t, c.spec, c.picture)
		if got := describe(v.Domains().ExposureOf(v, x)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// A move changes the exposure once, when its target is ready.
func TestExposureDuringMove(t *testing.T) {
	for picture, want := range map[string]string{
		"a-1:ready b-1:ready b-2:pulling":      "",
		"a-1:ready b-1:dropping b-2":           "", // evict-first
		"a-1:ready b-1 b-2:pulling":            "",
		"a-1:ready b-1:ready b-2:ready":        "",
		"a-1:ready b-1:ready+lost b-2:pulling": "",
		"b-3:ready b-1:ready a-2:pulling":      "exposed zone b 2/1",
		"b-3:ready b-1:ready a-2:ready":        "",
		"a-1:ready b-1:ready a-2:pulling":      "",
		"a-1:ready b-1:dropping a-2:ready":     "exposed zone a 2/1",
	} {
		v, x := spread(t, Spec{Desired: 2}, picture)
		x.move("b-1", NodeID(strings.Fields(picture)[2][:3]), MovePulling, PlaceFirst)
		if got := describe(v.Domains().ExposureOf(v, x)); got != want {
			t.Errorf("%s: got %q, want %q", picture, got, want)
		}
	}
}

// A zone that takes no copies is not missed in an even spread, but a chain that depends on the only
// other zone is exposed. Update reports the difference.
func TestExposureWithClosedZone(t *testing.T) {
	for name, shut := range map[string]func(*Node){
		"dead":     func(n *Node) { n.State = NodeDead },
		"cordoned": func(n *Node) { n.Eligibility = Cordoned },
		"weight 0": func(n *Node) { n.Weight = 0 },
	} {
		for picture, want := range map[string]string{
			"a-1:ready a-2:ready b-1:ready c-1": "",
			"a-1:ready a-2:ready a-3:ready c-1": "exposed zone a 3/2",
		} {
			v, x := spread(t, Spec{}, picture)
			d := v.Domains()
			if d.ExposureOf(v, x).Risk == "" || d.Update(v) {
				t.Errorf("%s: no risk, or a change, while zone c is open", picture)
			}
			shut(v.Node("c-1"))
			if changed, got := d.Update(v), describe(d.ExposureOf(v, x)); !changed || got != want {
				t.Errorf("%s, %s: changed %v, got %q, want %q", picture, name, changed, got, want)
			}
		}
	}
}

// Only nodes that would spread the chain better count as targets.
func TestWhyExposed(t *testing.T) {
	for _, c := range []struct {
		spec          Spec
		picture, want string
	}{
		{Spec{}, "a-1:ready a-2:ready b-1:ready b-2 c-1", "waiting"},
		{Spec{}, "a-1:ready a-2:ready b-1:ready b-2 c-1:ready+lost+suspect", "down: node c-1 is suspect"},
		{Spec{}, "a-1:ready a-2:ready a-3:ready b-1:dropping", "no-target: node b-1 is still giving up its old copy"},
		{Spec{}, "a-1:ready a-2:ready b-1", "incomplete"},
		{Spec{Desired: 4}, "a-1:ready a-2:ready a-3:ready a-4 b-1:ready", "too-few-nodes: node b-1 has a copy already"},
		{Spec{MaxPerZone: 1}, "a-1:ready a-2:ready b-1:ready b-2", "too-few-domains"},
		{Spec{Require: []string{"zone!=c"}}, "a-1:ready a-2:ready a-3:ready b-1:dropping c-1", "no-target: node b-1 is still giving up its old copy"},
		{Spec{}, "ar1:ready ar2:ready as1:dropping br1:ready br2", "no-target: node as1 is still giving up its old copy"},
		{Spec{}, "ar1:ready ar2:ready as1:dropping br1:ready bs1", "waiting"},
	} {
		v, x := spread(t, c.spec, c.picture)
		d := v.Domains()
		h := d.WhyExposed(v, x, d.ExposureOf(v, x))
		got := h.Code
		if _, node, ok := strings.Cut(h.Why, ": "); ok {
			got += ": " + node
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.picture, got, c.want)
		}
	}
}
