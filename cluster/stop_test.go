package cluster

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// withStandbys starts nodes of which so many vote, and returns those.
func (w *world) withStandbys(nodes, voters int) (old []*member) {
	w.startAll(3, 3)
	w.settle(3)
	w.setMaxVoters(voters)
	for i := 4; i <= nodes; i++ {
		w.start(i, 0)
	}
	leader := w.settle(nodes)
	advance(15 * time.Second)
	for _, id := range w.voters(leader) {
		old = append(old, w.members[string(id)])
	}
	if len(old) != voters {
		w.t.Fatalf("the voters are %v", w.voters(leader))
	}
	return old
}

// S16: voters that stop one after the other, faster than they are found dead, hand over their votes.
func TestStoppingVotersHandOver(t *testing.T) {
	for _, pause := range []time.Duration{0, 5 * time.Second} {
		inBubble(t, func(t *testing.T, w *world) {
			for _, m := range w.withStandbys(6, 3) {
				began := time.Now()
				m.stop()
				if took := time.Since(began); took > 3*time.Second {
					t.Errorf("%s took %v to stop", m.name, took)
				}
				advance(pause)
			}
			w.write("afterwards")
			if got := w.voters(w.lead()); !slices.Equal(got, []placement.NodeID{"n4", "n5", "n6"}) {
				t.Errorf("the voters are %v", got)
			}
		})
	}
}

// S16: a leader that stops asks its successor again if that is still busy with the first entries of its term.
func TestStoppingLeaderWaitsForSuccessor(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.withStandbys(6, 5)
		old := w.lead()
		for _, a := range w.except(old) {
			for _, b := range w.except(old) {
				w.net.Delay(a.name, b.name, 20*time.Millisecond)
			}
		}
		old.stop()
		if got := w.voters(w.lead()); slices.Contains(got, placement.NodeID(old.name)) {
			t.Errorf("%s has stopped, and the voters are %v", old.name, got)
		}
	})
}

// A leader that stops last has nobody to hand over to, and must not wait until raft deposes it.
func TestLastLeaderStopsBeforeItsTimeout(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		leader := w.allVote(3)
		for _, m := range w.except(leader) {
			m.stop()
		}
		if !leader.node.consensus.IsLeader() {
			t.Fatal("the leader has stepped down already")
		}
		limit := leader.node.consensus.Heartbeat() * 2 / 3
		began := time.Now()
		leader.stop()
		if took := time.Since(began); took > limit {
			t.Errorf("the stop took %v, want at most %v", took, limit)
		}
	})
}

// A leader that stops must finish a slow transfer as long as a majority answers.
func TestStoppingLeaderWaitsForDistantVoters(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		leader := w.allVote(3)
		term := leader.node.Status().Term
		for _, m := range w.except(leader) {
			w.net.Delay(leader.name, m.name, leader.node.consensus.Heartbeat()*3/10)
		}
		leader.stop()
		for _, m := range w.except(leader) {
			if m.node.Status().Term == term {
				t.Errorf("%s has seen no election", m.name)
			}
		}
	})
}

// S16: a voter in maintenance keeps its vote, and stops at once.
func TestVoterInMaintenanceKeepsVote(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.withStandbys(4, 3)
		leader := w.lead()
		m := w.members[string(slices.DeleteFunc(w.voters(leader), func(id placement.NodeID) bool {
			return string(id) == leader.name
		})[0])]
		away := &fsm.StartMaintenance{Node: placement.NodeID(m.name), For: time.Hour, Voters: w.voters(leader)}
		op := fsm.Op{Actor: "test", Reason: "test", Body: away}
		if results, err := leader.node.Propose(t.Context(), op); err != nil || !results[0].OK() {
			t.Fatal(results, err)
		}
		advance(time.Second)
		m.stop()
		advance(30 * time.Second)
		if got := w.voters(leader); !slices.Contains(got, placement.NodeID(m.name)) {
			t.Errorf("the voters are %v", got)
		}
	})
}

// S16: a cluster with standbys stops as a whole within seconds, and starts again.
func TestWholeClusterStops(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.withStandbys(5, 3)
		began := time.Now()
		var stopping sync.WaitGroup
		for _, m := range w.members {
			stopping.Go(m.stop)
		}
		stopping.Wait()
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("the stop took %v", took)
		}
		w.startAll(5, 0)
		w.settle(5)
		w.write("afterwards")
	})
}

// S38: a node that is killed while its service saves leaves a record of that, but only if it has a runner. A service
// cannot write into the copies of the built-in store.
func TestOnlyRunnersRecordFailedStop(t *testing.T) {
	builtInStore := func(_ *owners, c *Config) {
		emptyCopies := placement.Capability{Key: placement.CapabilityEmptyCopies, Text: "ready"}
		c.Capabilities = slices.Insert(c.Capabilities, 0, emptyCopies) // they must be sorted
	}
	for name, options := range map[string][]func(*owners, *Config){"runner": nil, "store": {builtInStore}} {
		t.Run(name, func(t *testing.T) {
			withOwners(t, []float64{1, 1, 1}, 3, func(o *owners) {
				m := o.owner(false)
				machine := o.machines[m.name]
				endSave := machine.block(&machine.stubborn)
				m.cancel()
				advance(time.Second)
				time.AfterFunc(time.Second, endSave)
				m.kill()
				o.inDir(m.name, func(dir *datadir.Dir) error {
					owner, err := dir.Owner()
					if want := name == "runner"; owner.FailedStop != want {
						t.Errorf("the stop counts as failed: %t, want %t", owner.FailedStop, want)
					}
					return err
				})
			}, options...)
		})
	}
}
