package testcluster_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// appliedLog records the first entry that each node has applied since its last start or
// snapshot.
type appliedLog struct {
	mu   sync.Mutex
	of   map[int]uint64
	last map[int]uint64
}

// config makes a node write snapshots often and keep little of its log.
func (f *appliedLog) config(i int, cfg *agent.Config) {
	f.mu.Lock()
	delete(f.of, i)
	f.mu.Unlock()
	cfg.Testing.Snapshots = cluster.Snapshots{Entries: 20, Every: 5 * time.Second, Trailing: 20}
	cfg.Testing.OnApply = func(index, _ uint64, _ []byte) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.of[i] == 0 || index != f.last[i]+1 {
			f.of[i] = index
		}
		f.last[i] = index
	}
}

func (f *appliedLog) first(i int) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.of[i]
}

// A node that got the state from a snapshot can lead like one that has read the log: it
// knows what was moved, and respects the cooldown. The same holds for a cluster that
// restarts from its snapshots.
func TestFailoverFromSnapshot(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &appliedLog{of: map[int]uint64{}, last: map[int]uint64{}}
		s := startScene(t, 1, f.config, func(cfg *placement.Config) { cfg.Cooldown = 10 * time.Minute })
		if _, err := s.Client().PutChain(t.Context(), string(chainX), spec(2)); err != nil { // three nodes are enough
			t.Fatal(err)
		}
		s.Settle()
		successor := 1 // is down during the move
		for successor == s.WaitLeader() {
			successor++
		}
		stopped := s.View(successor).Index
		s.Kill(successor)
		s.Settle()
		victim := s.worsen(0)
		s.WaitFor("the victim is gone", time.Minute, func() bool { return s.chain().Holder(victim) == nil })
		stamp := s.chain().LastRebalance
		for i := range 60 {
			s.put(placement.ChainID(fmt.Sprintf("c%d", i)))
		}
		s.Advance(time.Minute)
		s.Restart(successor)
		s.Settle()
		if first := f.first(successor); first <= stopped+1 {
			t.Fatalf("node %d read the log from index %d on, want a snapshot", successor, first)
		}
		s.scores.set(victim, 0.9)
		s.worsen(0)
		s.elect(successor)
		s.Settle()
		if got := s.chain().LastRebalance; got != stamp {
			t.Errorf("the cooldown began at %v after the failover, want %v", got, stamp)
		}
		for _, i := range s.Nodes() {
			s.Kill(i)
		}
		for _, i := range s.Nodes() {
			s.Restart(i)
		}
		s.Settle()
		for _, i := range s.Nodes() {
			if f.first(i) < 20 {
				t.Errorf("node %d replayed the log from index %d on, want a snapshot first", i, f.first(i))
			}
		}
		if got := s.chain().LastRebalance; got != stamp {
			t.Errorf("the cooldown began at %v after the restart, want %v", got, stamp)
		}
		s.Advance(10 * time.Minute)
		s.Settle()
		if opened, _ := s.evictions(); len(opened) < 2 {
			t.Errorf("balance opened %d moves in all, want another one after the cooldown", len(opened))
		}
		s.checkCooldown(10 * time.Minute)
	})
}

// elect makes node i the leader. First it becomes a voter in place of one that is killed
// for a while. Then it and the old leader get an entry that the others do not have, and the
// old leader is killed.
func (s *scene) elect(i int) {
	s.t.Helper()
	old := s.WaitLeader()
	if old == i {
		return
	}
	for _, v := range s.voters() {
		if away := s.Number(v); away != old && !slices.Contains(s.voters(), s.ID(i)) {
			s.Kill(away)
			s.WaitFor("the successor is a voter", 50*time.Second, func() bool { return slices.Contains(s.voters(), s.ID(i)) })
			s.Restart(away)
			s.Settle()
		}
	}
	var others []int
	for _, j := range s.Nodes() {
		if j != i && j != old {
			others = append(others, j)
		}
	}
	s.Partition([]int{i, old}, others)
	s.put("news") // only these two have it
	index := s.View(old).Index
	s.WaitFor("the successor has it", time.Minute, func() bool { return s.View(i).Index >= index })
	s.Kill(old)
	s.Heal()
	if got := s.WaitLeader(); got != i {
		s.t.Fatalf("node %d leads, want %d", got, i)
	}
	s.Restart(old)
}

// voters returns the leader's list of voters.
func (s *scene) voters() []placement.NodeID {
	s.t.Helper()
	return s.Node(s.WaitLeader()).Node().Status().Voters
}
