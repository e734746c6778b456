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
