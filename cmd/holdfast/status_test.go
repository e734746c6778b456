package main

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// While a cluster starts, its voters have no names yet. The status must count them, and not list
// empty names.
func TestVotersText(t *testing.T) {
	for _, c := range []struct {
		voters []string
		want   string
	}{
		{nil, "-"},
		{[]string{"n1", "n2"}, "n1, n2"},
		{[]string{"", "n2", ""}, "n2, 2 still starting"},
		{[]string{"", ""}, "2 still starting"},
	} {
		if got := votersText(c.voters); got != c.want {
			t.Errorf("voters %q: %q, want %q", c.voters, got, c.want)
		}
	}
}

// Without a leader, the last state still lists owners. The status must say that they have ended.
func TestOwnersWithoutLeader(t *testing.T) {
	var out strings.Builder
	writeStatus(&out, &api.ClusterStatus{Owned: api.OwnedCounts{Total: 3, LeaseTTL: api.Duration(5 * time.Second)}}, false)
	if want := "owners\tno chain has one after 5s without a leader"; !strings.Contains(out.String(), want) {
		t.Errorf("no line %q in\n%s", want, &out)
	}
}

// The status must name the servers that differ, and move the leadership away from one first.
func TestReplicasText(t *testing.T) {
	for want, r := range map[string]api.Replicas{
		"": {Compared: 3},
		"replicas\tDIFFER: the state on n3 is not that of the majority, so answers from there may be wrong\n\tact\n": {Differ: []string{"n3"}, Advice: "act"},
		"replicas\tDIFFER: the state on n1 is not that of the majority, so answers from there may be wrong\n" +
			"\tn1 is the leader, so first run: holdfast raft transfer n2\n\tact\n": {Differ: []string{"n1"}, Advice: "act"},
		"replicas\tDIFFER: one state on n1, n2, another on n3; no majority tells which is right\n\tact\n": {Undecided: [][]string{{"n1", "n2"}, {"n3"}}, Advice: "act"},
	} {
		var out strings.Builder
		writeStatus(&out, &api.ClusterStatus{Leader: &api.Leader{Node: "n1"}, Voters: []string{"n1", "n2", "n3"}, Replicas: &r}, false)
		if want = "voters\tn1, n2, n3\n" + want + "chains\t"; !strings.Contains(out.String(), want) {
			t.Errorf("no lines %q in\n%s", want, &out)
		}
	}
}
