package condition

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

func testCluster(t testing.TB) *Cluster {
	node := func(id placement.NodeID, zone string, labels map[string]string, capabilities map[string]any) *placement.Node {
		n := &placement.Node{ID: id, Zone: zone}
		var err error
		if n.Labels, err = placement.LabelsOf(labels); err != nil {
			t.Fatal(err)
		}
		if n.Capabilities, err = placement.CapabilitiesOf(capabilities); err != nil {
			t.Fatal(err)
		}
		return n
	}
	return OfNodes([]*placement.Node{
		node("n1", "a", map[string]string{"disk": "ssd", "tags": "x,y", "rack": "07", "res": "4k"}, map[string]any{"memory_bytes": 24e9}),
		node("n2", "b", map[string]string{"disk": "hdd", "version": "1.10", "spot": "yes"}, map[string]any{"memory_bytes": 8e9}),
		node("010", "no", map[string]string{"example.com/Tier": "gold"}, map[string]any{"vram": "24gb"}),
	})
}

func readOne(c *Cluster, field, text string) ([]string, error) {
	var s placement.Spec
	lists := Lists(&s)
	l := lists[slices.IndexFunc(lists[:], func(l List) bool { return l.Field == field })]
	*l.Exprs = []string{text}
	if err := c.ReadSpec(&s, nil); err != nil {
		return nil, err
	}
	_, err := s.Normalize()
	return *l.Exprs, err
}

// Each spelling is stored as what a person means by it.
func TestRead(t *testing.T) {
	for want, texts := range map[string][]string{
		"zone=a":  {"zone=a", "zone==a", " zone = a ", "Zone=a", `zone="a"`, "zone='a'", "'zone=a'", "zone=“a”", "zone in (a)", "(zone=a)"},
		"zone!=a": {"zone!= a", "zone<>a", "zone=!a", "zone !== a", "zone≠a", "zone!=a\u00a0", "ZONE != a"},
		"zone!=a zone!=b": {
			"zone!=a,b", "zone != a, b", "zone!=a|b", "zone!=a;b", "zone!=a b", "zone notin (a,b)", "zone NOT IN ['a', 'b']",
			"zone!=a && zone!=b", "zone!=a,zone!=b", "zone!=a and zone!=b", "zone!=a or b",
		},
		"zone=a !spot":                 {"zone=a,!spot", "zone=a && not spot", "zone=a & ! spot"},
		"memory_bytes>=24GB":           {"memory_bytes>=24gb", "memory_bytes >= 24 GB", "memory_bytes=>24G", "memory_bytes≥24g"},
		"memory_bytes<=16GiB":          {"memory_bytes=<16Gi", "memory_bytes<=16 gib"},
		"memory_bytes=24GB":            {"memory_bytes=24gb", "memory_bytes==24G"},
		"disk_bytes>2000000000000000":  {"disk_bytes>2PB"},
		"tags=x,y":                     {"tags=x,y", `tags="x,y"`}, // a node has this value
		"tags!=p,q":                    {`tags!="p,q"`},
		"zone!=A":                      {`zone!="A"`},
		"res=4k":                       {"res=4k"},
		"team=R&D":                     {"team=R&D"},
		"team=O'Neil (night)":          {"team=O'Neil (night)"},
		"key=YQ==":                     {"key=YQ=="},
		"empty=":                       {"empty=", `empty=""`},
		"example.com/Tier!=gold ready": {"example.com/Tier notin (gold) && ready"},
	} {
		for _, text := range texts {
			if got, err := readOne(testCluster(t), "require", text); err != nil || strings.Join(got, " ") != want {
				t.Errorf("%s became %q, %v; want %s", text, got, err, want)
			}
		}
	}
	for text, want := range map[string]string{"db == x": "db=x", "chain=a,b": "chain=a chain=b", `db="a,b"`: "db=a,b"} {
		if got, err := readOne(testCluster(t), "colocate", text); err != nil || strings.Join(got, " ") != want {
			t.Errorf("colocate %s became %q, %v; want %s", text, got, err, want)
		}
	}
}

// What cannot be stored, or would send copies where they must not go, is refused with advice.
func TestRefused(t *testing.T) {
	for advice, texts := range map[string][]string{
		"write zone!=a":        {"zone!=A", "zone!=b,A", "!zone=a", "zone!=a\u200b"},
		"write disk!=hdd":      {"Disk!=hdd", "disk!=HDD"},
		"write !spot":          {"!Spot"},
		"write zone=a":         {"zone: a"},
		"several values":       {"zone=a,b", "zone=a|b", "zone in (a, b)", "zone=a or b"},
		"two relations":        {"zone=a || zone=b", "zone!=a or zone!=b", "disk=ssd zone=a", "zone=a disk=ssd"},
		"patterns":             {"zone!=eu-*", "zone=~eu"},
		"not closed":           {`zone!="a`, "zone!=(a,b"},
		"empty":                {"zone!=a,"},
		"a number":             {"cores>=many", "cores>="},
		"ambiguous":            {"cpu>=500m", "cores>=1,500"},
		"write KEY=VALUE":      {"", "=a", "zone is a", "zone=a &&", "zone!~a"},
		"DNS name":             {"Example.com/a=b", "/a=b"},
		"after the slash, the": {"example.com/=b", "a/b/c"},
	} {
		for _, text := range texts {
			if got, err := readOne(testCluster(t), "require", text); err == nil || !strings.Contains(err.Error(), advice) {
				t.Errorf("%s became %q, %v; want a refusal with %q", text, got, err, advice)
			}
		}
	}
}

// A similar key is not suggested if its values are of another kind than the condition needs.
func TestNoSuggestionThatCannotMatch(t *testing.T) {
	for _, expr := range []string{"memory=x", "memory!=x", "dsik>3"} {
		got := strings.Join(testCluster(t).Warnings(&placement.Spec{Prefer: []string{expr}}), "\n")
		if !strings.Contains(got, "none has the key") || strings.Contains(got, "did you mean") {
			t.Errorf("%s: warning %q", expr, got)
		}
	}
}

// A condition without an effect names its near miss. The status shows it only if it can hardly be intended.
func TestNearMisses(t *testing.T) {
	for _, c := range []struct {
		expr, want string
		suspect    bool
	}{
		{"zone=a", "", false},
		{"tags=x,y", "", false},
		{"memory_bytes>=1GB", "", false},
		{"zone!=c", "excludes no node: nodes have zone=a, zone=b, zone=no", false},
		{"!gpu", "excludes no node: none has the key gpu", false},
		{"disk=sdd", "did you mean disk=ssd?", false},
		{"dsik=ssd", "did you mean disk=ssd?", false},
		{"ssd", "did you mean disk=ssd?", false},
		{"tier=gold", "did you mean example.com/Tier=gold?", false},
		{"memory>=24GB", "did you mean memory_bytes>=24GB?", false},
		{"memory=24GB", "did you mean memory_bytes=24GB?", false},
		{"memory", "did you mean memory_bytes?", false},
		{"memory_bytes>=16", "is a unit missing", false},
		{"zone=A", "matches no node: letter case and blanks count; did you mean zone=a?", true},
		{"zone!=A", "did you mean zone!=a?", true},
		{"Disk=ssd", "did you mean disk=ssd?", true},
		{"zone=false", "did you mean zone=no?", true},
		{"spot!=true", "did you mean spot!=yes?", true},
		{"rack=7", "did you mean rack=07?", true},
		{"version=1.1", "did you mean version=1.10?", true},
		{"node=8", "did you mean node=010?", true},
		{"vram>=16GB", `is the text "24gb", not a number; give the node vram=24GB`, true},
		{"memory_bytes=24gb", "did you mean memory_bytes=24000000000?", true},
		{"zone!=a,b", "write zone!=a and zone!=b", true},
		{"zone!= a", "write zone!=a", true},
		{"zone==a", "write zone=a", true},
		{"zone=a|b", `the one value "a|b"`, true},
	} {
		cluster := testCluster(t)
		got := strings.Join(cluster.Warnings(&placement.Spec{Prefer: []string{c.expr}}), "\n")
		if why := cluster.Suspect(c.expr, false); !strings.Contains(got, c.want) || (got == "") != (c.want == "") || (why != "") != c.suspect {
			t.Errorf("%s: warning %q, suspect %q; want %q, %v", c.expr, got, why, c.want, c.suspect)
		}
	}
}

// No text causes a panic, and whatever is accepted can be explained.
func FuzzRead(f *testing.F) {
	for _, text := range []string{"zone notin ('a', b)", "“", "a>=\xff", "!a && b=[", "a=\"=\"", "a!=\u00a0,"} {
		f.Add(text)
	}
	c := testCluster(f)
	f.Fuzz(func(_ *testing.T, text string) {
		for _, field := range []string{"require", "colocate"} {
			if exprs, err := readOne(c, field, text); err == nil {
				c.Suspect(exprs[0], field == "colocate")
			}
		}
	})
}

// A long host name names its node, also in the advice for a stored condition.
func TestLongHostName(t *testing.T) {
	long := strings.Repeat("Machine.", 10) + "example"
	c, want := OfNodes([]*placement.Node{{ID: placement.NodeID(NodeID(long))}}), "node!="+NodeID(long)
	if got, err := readOne(c, "require", "node!="+long); err != nil || got[0] != want {
		t.Errorf("got %q, %v; want %s", got, err, want)
	}
	if why := c.Suspect("node!="+long, false); !strings.Contains(why, "write "+want) {
		t.Errorf("suspect: %q", why)
	}
}

// Reading ends with the condition that is one too many: it does not get to the invalid one.
func TestTooManyEndsReading(t *testing.T) {
	list := "z!=a" + strings.Repeat(",b", 25)
	for _, texts := range [][]string{{list, list, "="}, {list + " && " + list + " && ="}, {list + ",c,d,e,f,g,h,i,*"}} {
		if err := testCluster(t).ReadSpec(&placement.Spec{Require: texts}, nil); err == nil || !strings.Contains(err.Error(), "at most 32") {
			t.Errorf("%q: %v", texts, err)
		}
	}
}
