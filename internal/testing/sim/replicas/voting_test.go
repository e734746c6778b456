package replicas

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// All checks must also hold if the leader is cut off from the voters, and old processes renew beside new ones.
func TestSimVoting(t *testing.T) {
	first, count := sweep.Asked(t)
	asked := count > 0
	if !asked {
		first, count = 1, uint64(sweep.Seeds(6, swept/4))
	}
	sum := map[string]int{}
	for seed := first; seed < first+count; seed++ {
		w := New(Options{Seed: seed, Voting: true, Trace: true})
		if err := w.Run(); err != nil {
			log := w.Log()
			t.Fatalf("%s\n%v", strings.Join(log[max(len(log)-80, 0):], "\n"), err)
		}
		for name, n := range w.Counts {
			sum[name] += n
		}
	}
	for _, name := range []string{"writes confirmed", "silent node spared", "old process refused"} {
		if !asked && sum[name] == 0 {
			t.Errorf("in no seed: %s", name)
		}
	}
}

// R10: a step sets a copy aside, but seems to fail, and then the chain is purged. No data may stay unlisted.
func TestPurgeDropsCopyThatMayBeSetAside(t *testing.T) {
	if err := New(Options{Seed: 4043055625871031107, Voting: true}).Run(); err != nil {
		t.Error(err)
	}
}

// R10: what a node has set aside expires while its next copy is half filled. That copy must not get the same ID, or
// the order for the first one would erase it.
func TestReleasedAsideIDIsNotUsedAgain(t *testing.T) {
	if err := New(Options{Seed: 1221581167497735724, Voting: true}).Run(); err != nil {
		t.Error(err)
	}
}

// S38: a database is reverted to deleted data and back, and then the only node with that data is removed. When the node
// returns, the deletion that the revert has undone is no proof.
func TestRevertUndoesDeletionForReturningNode(t *testing.T) {
	if err := New(Options{Seed: 2213476257155185742, Voting: true}).Run(); err != nil {
		t.Error(err)
	}
}
