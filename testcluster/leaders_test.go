package testcluster

import (
	"slices"
	"testing"
)

// Two leaders of one term are reported, whether they lead at the same time or one after the
// other. A node that is stepping down may claim to lead at a single observation.
func TestLeaderTerms(t *testing.T) {
	claims := func(pairs ...any) map[string]leaderClaim {
		m := map[string]leaderClaim{}
		for i := 0; i < len(pairs); i += 2 {
			m[pairs[i].(string)] = leaderClaim{term: uint64(pairs[i+1].(int))}
		}
		return m
	}
	cases := []struct {
		name         string
		observations []map[string]leaderClaim
		want         bool // a violation
	}{
		{"one", []map[string]leaderClaim{claims("a", 1), claims("a", 1), claims("b", 2), claims("b", 2)}, false},
		{"old and new", []map[string]leaderClaim{claims("a", 1), claims("a", 1, "b", 2), claims("a", 1, "b", 2)}, false},
		{"at one observation", []map[string]leaderClaim{
			claims("a", 1), claims("a", 2, "b", 2), claims("b", 2), claims("b", 2),
		}, false},
		{"together", []map[string]leaderClaim{claims("a", 2, "b", 2), claims("a", 2, "b", 2)}, true},
		{"two clusters", slices.Repeat([]map[string]leaderClaim{{"a": {"one", 2}, "b": {"two", 2}}}, 2), false},
		{
			"one after the other",
			[]map[string]leaderClaim{claims("a", 2), claims("a", 2), claims("b", 2), claims("b", 2)},
			true,
		},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			r, broken := newLeaderTerms(), false
			for _, observation := range tc.observations {
				broken = broken || r.observe(observation) != nil
			}
			if broken != tc.want {
				t.Errorf("violation reported: %t, want %t", broken, tc.want)
			}
		})
	}
}
