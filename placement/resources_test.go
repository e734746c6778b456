package placement

import (
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Amounts are exact to a thousandth, nothing positive becomes 0, and bad ones are refused.
func TestAmounts(t *testing.T) {
	for text, want := range map[string]string{
		"32": "32", "0.5": "0.5", "0.1": "0.1", "2.007": "2.007", "0.00001": "0.001", "0": "0", "64GiB": "64GiB",
		"-1": "", "1e15": "", "NaN": "", "Inf": "", "two": "", "": "",
	} {
		a, err := ParseAmount(text)
		if (err != nil) != (want == "") || err == nil && a.String() != want {
			t.Errorf("%q is %v, %v; want %q", text, a, err, want)
		}
		if again, _ := AmountOf(a.Float()); again != a {
			t.Errorf("%q: %v becomes %v in JSON", text, a, again)
		}
	}
}

// Resources are sorted, lack zeros, and add up without changing their operands.
func TestResources(t *testing.T) {
	l, err := ResourcesOf(map[string]float64{"gpu": 1, "cpu": 0.5, "none": 0})
	other := Resources{{"a", 1}, {"gpu", 1000}}
	got := []Resources{l.Add(other, 2), l.Add(other, -1), l.Add(l, -1), l, other}
	want := []Resources{{{"a", 2}, {"cpu", 500}, {"gpu", 3000}}, {{"a", -1}, {"cpu", 500}}, nil, {{"cpu", 500}, {"gpu", 1000}}, {{"a", 1}, {"gpu", 1000}}}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	many := map[string]float64{}
	for i := range ResourcesMax + 1 {
		many[strings.Repeat("r", i+1)] = 1
	}
	for _, bad := range []map[string]float64{{"bytes": 1}, {"": 1}, {"a b": 1}, {"*": 1}, {"cpu": math.NaN()}, {"cpu": -1}, many} {
		if _, err := ResourcesOf(bad); err == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
	for _, bad := range []Resources{{{"b", 1}, {"a", 1}}, {{"a", 1}, {"a", 1}}, {{"a", 0}}} {
		if bad.Check() == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}

// The star stands for named resources only, and copies are balanced only on request.
func TestBalances(t *testing.T) {
	for setting, want := range map[string]string{"": "load bytes cpu", BalanceResourcesDefault: "load bytes cpu", "*": "cpu", "copies,gpu": "copies"} {
		var got []string
		for _, name := range []string{ResourceLoad, ResourceBytes, ResourceCopies, "cpu"} {
			if (Config{BalanceResources: setting}).Balances(name) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q balances %v, want %s", setting, got, want)
		}
	}
}

// A new copy is as large as the largest ready one, from level 7 on and only without content.
func TestSizeOf(t *testing.T) {
	c := &Chain{Spec: &Spec{SizeBytes: 10}, Holders: []Holder{
		{Phase: Ready, SizeBytes: 5}, {Phase: Ready, SizeBytes: 20}, {Phase: Ready, Lost: true, SizeBytes: 30}, {Phase: Dropping, SizeBytes: 40},
	}}
	stored := *c
	stored.Content = &Content{Size: 7}
	old, v := &View{FeatureLevel: GoalsLevel - 1}, &View{FeatureLevel: GoalsLevel}
	if diff := cmp.Diff([]int64{10, 20, 7}, []int64{old.SizeOf(c), v.SizeOf(c), v.SizeOf(&stored)}); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// rackedView has nodes with 4 cpu, whose ids start with their zone and their rack; - is none.
func rackedView(ids ...NodeID) *View {
	nodes := map[NodeID]*Node{}
	for _, id := range ids {
		nodes[id] = &Node{ID: id, Zone: strings.Trim(string(id[:1]), "-"), Rack: strings.Trim(string(id[1:2]), "-"), Resources: Resources{{"cpu", 4000}}}
	}
	return &View{FeatureLevel: GoalsLevel, Nodes: TableOf(nodes)}
}

// Isolation counts the copies that stay, by zone or by zone and rack. Missing names are equal.
func TestIsolation(t *testing.T) {
	v := rackedView("a1", "a1x", "a2", "a-", "a-x", "b1", "--", "--x")
	zone, rack := Spec{Isolate: IsolateZone}, Spec{Isolate: IsolateRack}
	a1 := Holder{Node: "a1", Phase: Ready}
	for name, c := range map[string]struct {
		spec     Spec
		holder   Holder
		moves    []Move
		from, to NodeID
		want     bool
	}{
		"not isolated":           {Spec{}, a1, nil, "", "a1x", true},
		"same zone":              {zone, a1, nil, "", "a2", false},
		"other zone":             {zone, a1, nil, "", "b1", true},
		"two per zone":           {Spec{Isolate: IsolateZone, MaxPerZone: 2}, a1, nil, "", "a2", true},
		"same rack":              {Spec{Isolate: IsolateRack, MaxPerZone: 2}, a1, nil, "", "a1x", false},
		"other rack":             {rack, a1, nil, "", "a2", true},
		"same name, other zone":  {rack, a1, nil, "", "b1", true},
		"no rack":                {rack, Holder{Node: "a-", Phase: Ready}, nil, "", "a-x", false},
		"no zone":                {zone, Holder{Node: "--", Phase: Ready}, nil, "", "--x", false},
		"replaces it":            {zone, a1, nil, "a1", "a2", true},
		"being made":             {zone, Holder{Node: "a1", Phase: Pulling}, nil, "", "a2", false},
		"lost":                   {zone, Holder{Node: "a1", Phase: Ready, Lost: true}, nil, "", "a2", true},
		"dropping":               {zone, Holder{Node: "a1", Phase: Dropping}, nil, "", "a2", true},
		"victim":                 {zone, a1, []Move{{From: "a1", To: "b1", Mode: PlaceFirst}}, "", "a2", true},
		"back after an eviction": {zone, a1, []Move{{From: "a1", To: "b1", Mode: EvictFirst}}, "", "a2", false},
	} {
		chain := &Chain{Spec: &c.spec, Holders: []Holder{c.holder}, Moves: c.moves}
		if verdict := v.MayIsolate(chain, c.from, c.to); verdict.OK() != c.want || v.Isolated(chain, c.from, v.Node(c.to)) != c.want {
			t.Errorf("%s: %+v", name, verdict)
		}
	}
}

// Before any copy is placed, Shortfall names what no move can help with, and NeedsRoom what one may.
func TestShortfall(t *testing.T) {
	v := rackedView("a1", "a1x", "a2", "b1")
	v.Uses = TableOf(map[NodeID]Resources{"a2": {{"cpu", 3000}}})
	cpu := Resources{{"cpu", 2000}}
	for i, c := range []struct {
		spec Spec
		want string
	}{
		{Spec{Desired: 3, Uses: cpu}, ""},
		{Spec{Desired: 4, Uses: cpu}, "too little cpu is free"},
		{Spec{Desired: 1, Uses: Resources{{"cpu", 4001}}}, "nodes have enough cpu for 0 of 1"},
		{Spec{Desired: 1, Uses: Resources{{"cpu", 1}, {"gpu", 1}}}, "no node has the resource gpu"},
		{Spec{Desired: 3, Isolate: IsolateZone}, "isolation leaves room for 2 of 3"},
		{Spec{Desired: 3, Isolate: IsolateZone, MaxPerZone: 2}, ""},
		{Spec{Desired: 3, Isolate: IsolateRack}, ""},
		{Spec{Desired: 3, Isolate: IsolateRack, Uses: cpu}, "too little cpu is free"},
		{Spec{Desired: 2, Isolate: IsolateZone, Require: []string{"zone=a"}}, "isolation leaves room for 1 of 2"},
	} {
		chain := &Chain{Spec: &c.spec}
		got := v.Shortfall(chain)
		if got == "" {
			got = v.NeedsRoom(chain)
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("row %d: %q, want %q", i, got, c.want)
		}
	}
}

// Amounts that were given as sizes are printed as sizes, and every text parses to the same amount.
func TestAmountText(t *testing.T) {
	for given, want := range map[string]string{
		"0": "0", "0.5": "0.5", "4096": "4096", "2000000": "2000000", "17179869184": "16GiB", "1536MiB": "1.5GiB",
		"1025MiB": "1025MiB", "1.1GiB": "1.1GiB", "2TiB": "2TiB", "4GB": "4GB", "256MB": "256MB", "1073741825": "1073741825",
	} {
		a, err := ParseAmount(given)
		if again, _ := ParseAmount(a.String()); err != nil || a.String() != want || again != a {
			t.Errorf("%s is printed as %v, want %s (%v)", given, a, want, err)
		}
	}
}
