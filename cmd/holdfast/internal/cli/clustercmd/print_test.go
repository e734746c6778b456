package clustercmd

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/api"
)

// The advice about the quorum must fit the state of the other voters.
func TestQuorumHelp(t *testing.T) {
	led := func(voters ...string) *api.ClusterStatus {
		return &api.ClusterStatus{Leader: &api.Leader{}, Voters: voters}
	}
	for _, c := range []struct {
		status    *api.ClusterStatus
		left      int
		want, not string
	}{
		{&api.ClusterStatus{}, 0, "a leader", "drain"},
		{led("a", "b", "c"), 1, "bring back", "drain"},
		{led("a", "b"), 1, "drain", "bring back"},
		{led("a"), 0, "add nodes", "drain"},
	} {
		if got := quorumHelp(c.status, c.left); !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("%v: %s", c.status.Voters, got)
		}
	}
}

// Many pools must take one line of the status.
func TestStatusOfManyPools(t *testing.T) {
	var out strings.Builder
	writePoolCounts(&out, &api.PoolCounts{Total: 500, Workers: 10_000, Chains: 100_000, Vacant: 3, List: make([]api.Pool, 100)}, "")
	if want := "pools\t500 with 10000 workers, 100000 chains, 3 vacant; to list them: holdfast pool list\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The status says when a count is old, or has failed, and counts waits that a later version has added.
func TestWriteBalance(t *testing.T) {
	var got strings.Builder
	writeBalance(&got, &api.ClusterStatus{Now: api.ClusterTime(time.Minute), Balance: &api.Balance{
		BelowFloor: 3, WaitFor: map[string]int{"ban": 1, "rain": 2},
		Lowest: &api.LowCopy{Chain: "a", Node: "n1", Score: 0.4999},
	}})
	writeBalance(&got, &api.ClusterStatus{Balance: &api.Balance{Unknown: "the scorer is late"}})
	want := "floor\t3 copies are below it; the lowest is a on n1, with 0.499 (counted 1m ago)\n" +
		"\t1 waits for a return ban to end\n\t2 wait for something else\nfloor\tnot known: the scorer is late\n"
	if got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}

// An owner whose last known lease has ended must have no address.
func TestExpiredOwnerHasNoAddress(t *testing.T) {
	if at, err := servedAt(&api.Chain{Stale: api.StaleExpired, Owner: &api.Owner{Address: "a:1"}}); err == nil {
		t.Errorf("an owner without a lease serves at %s", at)
	}
}

func TestAuditShowsTimes(t *testing.T) {
	var out strings.Builder
	writeActs(&out, []api.ActRecord{{
		ClusterTime: api.ClusterTime(6500 * time.Millisecond), WallTime: time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC),
		Before: map[string]any{"pinned_until": 3606.5},
		After:  map[string]any{"pinned_until": 86406.5, "freeze": map[string]any{"since": 6.5}, "uses": map[string]any{"until": 2.0}},
	}}, false)
	const want = "freeze {since:2026-01-02T15:00:00Z}, pinned_until 2026-01-02T16:00:00Z -> 2026-01-03T15:00:00Z, uses {until:2}"
	if !strings.Contains(out.String(), want) {
		t.Errorf("got %s", &out)
	}
}

// An explanation must show the fitness of an unfit node that is the best, and say only once what the chain waits for.
func TestExplanationShowsOneScore(t *testing.T) {
	const pinned = "the chain is pinned"
	var out strings.Builder
	writeExplanation(&out, &api.Explanation{
		Action: "none", Text: pinned,
		Gates: []api.Gate{{Name: "pinned", Cause: "balance", Text: pinned}, {Name: "pinned", Cause: "owner", Text: pinned}},
		Holders: []api.Candidate{{Node: "n1", Eligible: true, Score: new(1.0), Limiting: "pushed", Axes: []api.Axis{
			{Name: "pushed", Goal: "fitness", Value: new(0.5), Input: "pushed by source cpu"},
			{Name: "fitness", Goal: "fitness", Value: new(0.4996)},
		}}},
	}, false)
	got := out.String()
	if strings.Count(got, pinned) != 1 || !strings.Contains(got, "n1\tyes\t0.499\tfitness: pushed") {
		t.Errorf("the explanation is:\n%s", got)
	}
}
