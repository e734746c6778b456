package testcluster_test

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// scoreTable is a Simple with a score for each node.
type scoreTable map[scheduler.NodeID]float64

func (s scoreTable) Score(_ scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	score, ok := s[node]
	return score, ok
}

func (s scoreTable) BestAlternative(
	_ scheduler.ChainID, exclude []scheduler.NodeID,
) (best scheduler.NodeID, score float64, ok bool) {
	for node, its := range s {
		if its > score && !slices.Contains(exclude, node) {
			best = node
			score = its
		}
	}
	return best, score, best != ""
}

// plainRuleSettings returns the settings that the manual gives for the plain rule.
func plainRuleSettings(t *testing.T) map[string]any {
	page, err := os.ReadFile("../docs/concepts/scheduler.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## The plain rule")
	keys := map[string]any{}
	for _, m := range regexp.MustCompile(`(\w+)=(\S+)`).FindAllStringSubmatch(section, -1) {
		keys[m[1]] = m[2]
		if json.Valid([]byte(m[2])) {
			keys[m[1]] = json.Number(m[2])
		}
	}
	return keys
}

// With the manual's settings, floor, gap and cooldown alone decide, also at their limits. A copy
// returns after one cooldown, even if another node would be good enough.
func TestPlainRule(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 4})
		if _, err := c.Client().PatchConfig(t.Context(), plainRuleSettings(t)); err != nil {
			t.Fatal(err)
		}
		installOnAll(c, scheduler.FromSimple(scoreTable{"n1": 0.9, "n2": 1}))
		if _, err := c.Client().PutChain(t.Context(), "x", api.Spec{Desired: new(2)}); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		back := scoreTable{"n1": 0.9, "n3": 0.1, "n4": 0.8}
		for _, step := range []struct {
			what   string
			scores scoreTable
			wait   time.Duration
			want   string
		}{
			{"at the floor", scoreTable{"n1": 0.5, "n3": 1}, 2 * time.Second, ""},
			{"below the gap", scoreTable{"n1": 0.4, "n3": 0.599999}, 2 * time.Second, ""},
			{"at the gap", scoreTable{"n1": 0.4, "n2": 0.45, "n3": 0.6}, time.Second, "n1>n3"},
			{"in cooldown", back, 298 * time.Second, "n1>n3"},
			{"after it", back, 3 * time.Second, "n1>n3 n3>n1"},
		} {
			installOnAll(c, scheduler.FromSimple(step.scores))
			c.Advance(step.wait)
			var evictions []string
			for _, r := range c.Decisions() {
				if d := r.Decision; d.Kind == placement.KindOpenMove && d.Mode == placement.EvictFirst {
					evictions = append(evictions, string(d.From+">"+d.To))
				}
			}
			if got := strings.Join(evictions, " "); got != step.want {
				t.Fatalf("%s: the evictions are %q, want %q", step.what, got, step.want)
			}
		}
	})
}
