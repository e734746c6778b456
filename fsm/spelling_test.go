package fsm

import (
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Below the level for spellings, a node announces what earlier builds made of the same flags.
func TestSpellingsAtLevel(t *testing.T) {
	var typed placement.Capabilities
	for _, word := range []string{"cuda=1.10", "net=10G", "ram=24gb"} {
		c, _ := placement.ParseCapability(word)
		typed = append(typed, c)
	}
	earlier := placement.Capabilities{{Key: "cuda", Number: 1.1, IsNumber: true}, {Key: "net", Text: "10G"}, {Key: "ram", Text: "24gb"}}
	whole := NewAnnounce(&placement.Node{Capabilities: typed})
	for level, want := range map[int]placement.Capabilities{placement.QuotaLevel - 1: earlier, placement.QuotaLevel: typed} {
		var n placement.Node
		whole.AtLevel(level).copyTo(&n)
		now := level == placement.QuotaLevel
		if !slices.Equal(n.Capabilities, want) || whole.RecordedIn(&n) != now || n.Matches("ram>=16GB") != now ||
			n.Matches("net!=10G") || !n.Matches("ram=24gb") || !n.Matches("cuda=1.1") || !n.Matches("cuda=1.10") {
			t.Errorf("level %d: %v", level, n.Capabilities)
		}
	}
}

// Earlier builds refuse a key that is both a number and a text, so their logs must replay that way.
func TestSpellingsNeedTheirLevel(t *testing.T) {
	r := newRigAt(t, placement.QuotaLevel-1, "a")
	n := *r.m.View().Node("a")
	n.FeatureLevel, n.Capabilities = Level, placement.Capabilities{{Key: "net", Number: 10e9, Text: "10G", IsNumber: true}}
	r.refuses(placement.Invalid, NewAnnounce(&n))
	r.do(&RaiseLevel{placement.QuotaLevel})
	r.do(NewAnnounce(&n))
	if got := r.m.View().Node("a").Capabilities; !slices.Equal(got, n.Capabilities) {
		t.Errorf("at the level, the state has %+v", got)
	}
}
