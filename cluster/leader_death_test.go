package cluster

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/transport"
)

// electionMessage is logged by a follower that does not wait for the heartbeat timeout.
const electionMessage = "the leader's process has ended"

func (w *world) said(text string) int {
	w.logs.mu.Lock()
	defer w.logs.mu.Unlock()
	return strings.Count(w.logs.text.String(), text)
}

// under returns a random duration below limit.
func under(rng *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(limit)))
}

// isFollowed reports whether a node leads, or another node considers it the leader.
func (w *world) isFollowed(name string) bool {
	for _, m := range w.members {
		if _, id := m.node.consensus.Raft().LeaderWithID(); string(id) == w.members[name].node.member.Instance() {
			return true
		}
	}
	return false
}

// When the leader's process dies, another node must win the first election, long before any
// heartbeat times out. The leader is killed
// repeatedly in clusters of three and five.
func TestDeadLeaderIsNotWaitedFor(t *testing.T) {
	for _, size := range []int{3, 5} {
		inBubble(t, func(t *testing.T, w *world) {
			w.startAll(size, size)
			w.settle(size)
			w.until("all vote", time.Minute, func() bool { return len(w.voters(w.lead())) == size })
			for range 5 {
				old := w.settle(size)
				w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
				term, began := old.node.Status().Term, time.Now()
				old.kill()
				w.until("a new leader", 10*time.Second, func() bool { l := w.leader(); return l != nil && l.node.Status().Term > term })
				if took := time.Since(began); took >= tuning.Shortest {
					t.Errorf("of %d: without a leader for %v", size, took)
				}
				advance(time.Second)
				if now := w.lead().node.Status().Term; now != term+1 {
					t.Errorf("of %d: term %d follows %d", size, now, term)
				}
				w.start(int(old.name[1]-'0'), size)
			}
		})
	}
}

// refusing is a network on which one address can be made to refuse the dials with which followers look
// for a dead leader. These have only a heartbeat of time. A leader that refused all would hand over.
type refusing struct {
	transport.Network
	address *atomic.Pointer[string]
}

// Dial implements transport.Network.
func (r refusing) Dial(ctx context.Context, address string) (net.Conn, error) {
	deadline, limited := ctx.Deadline()
	refuses := r.address.Load()
	if refuses != nil && *refuses == address && limited && time.Until(deadline) <= tuning.Harmless {
		return nil, syscall.ECONNREFUSED
	}
	return r.Network.Dial(ctx, address)
}

// A leader must not be replaced because a single follower believes that it is dead. The leader's streams
// to one follower after another are reset at random times, while its port seems to be closed.
func TestRefusingLeaderIsKept(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var refuses atomic.Pointer[string]
		w.startAll(3, 3, func(c *Config) { c.Network = refusing{c.Network, &refuses} })
		leader := w.settle(3)
		term, address, rng := leader.node.Status().Term, leader.node.Address(), rand.New(rand.NewPCG(1, 1))
		refuses.Store(&address)
		const rounds = 100
		for range rounds {
			for _, m := range w.members {
				if m != leader {
					m.node.port.CloseStreams(transport.KindRaft)
					advance(tuning.Harmless/2 + under(rng, 200*time.Millisecond)) // it is back with the next heartbeat
				}
			}
		}
		if got := w.leader(); got != leader || got.node.Status().Term != term {
			t.Errorf("%s led in term %d:\n%s", leader.name, term, w.describe())
		}
		if tries := w.said(electionMessage); tries > 0 {
			t.Errorf("in %d resets it was considered dead %d times", 2*rounds, tries)
		}
	})
}

// Closed streams and silence must not start an early election: the leader's port must also refuse
// connections. The link between the leader and one follower is cut for less than the heartbeat timeout,
// and all its streams are reset.
func TestSilentLeaderIsWaitedFor(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		for range 50 {
			for _, m := range w.members {
				if m == leader {
					continue
				}
				w.net.Cut(leader.name, m.name)
				m.node.port.CloseStreams(transport.KindRaft)
				advance(tuning.Harmless / 2)
				w.net.Heal()
				advance(time.Second)
			}
		}
		if w.said(electionMessage) > 0 {
			t.Errorf("its process was considered dead %d times", w.said(electionMessage))
		}
	})
}

// A live leader must never be considered dead. At random times, streams are reset or
// stall, packets are lost, and followers are killed and restarted.
func TestLivingLeaderIsNotTakenForDead(t *testing.T) {
	for seed := range uint64(sweep.Seeds(1, 3)) {
		inBubble(t, func(t *testing.T, w *world) {
			rng := rand.New(rand.NewPCG(seed, 2))
			w.startAll(5, 5)
			w.settle(5)
			first := w.lead().node.Status().Term
			for range 200 {
				names := []string{"n1", "n2", "n3", "n4", "n5"}
				rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
				switch some := names[:1+rng.IntN(4)]; rng.IntN(4) {
				case 0:
					for _, name := range some {
						w.members[name].node.port.CloseStreams(transport.KindRaft)
					}
				case 1:
					w.net.Partition(some)
					advance(under(rng, 400*time.Millisecond))
					w.net.Heal()
				case 2:
					chance := rng.Float64()
					for _, name := range some[1:] {
						w.net.Loss(some[0], name, chance)
					}
				case 3:
					if leader := w.leader(); leader != nil {
						names = slices.DeleteFunc(names, w.isFollowed) // a node may not have heard of the newest leader yet
						w.members[names[0]].kill()
						advance(under(rng, time.Second))
						w.start(int(names[0][1]-'0'), 5)
					}
				}
				advance(under(rng, 500*time.Millisecond))
			}
			w.until("a leader", time.Minute, func() bool { return w.leader() != nil })
			t.Logf("seed %d: %d terms", seed, w.lead().node.Status().Term-first)
			if w.said(electionMessage) > 0 {
				t.Errorf("seed %d: a live leader was considered dead %d times", seed, w.said(electionMessage))
			}
		})
	}
}

// silenceMessage is logged by a follower that stands for election as soon as the heartbeat timeout allows.
const silenceMessage = "the leader is silent"

// failOver makes the leader fail, and returns how long it takes until the next one leads.
func (w *world) failOver(old *member, fail func()) time.Duration {
	term, began := old.node.Status().Term, time.Now()
	fail()
	w.until("a new leader", 10*time.Second, func() bool {
		return slices.ContainsFunc(w.except(old), func(m *member) bool {
			return m.running() && m.node.consensus.IsLeader() && m.node.Status().Term > term
		})
	})
	return time.Since(began)
}

// A leader that falls silent must be replaced at the heartbeat timeout: not before raft could, and in most cases long
// before it would. Its last heartbeat may be a quarter of the timeout old.
func TestSilentLeaderIsReplacedAtTheTimeout(t *testing.T) {
	for _, size := range []int{3, 5} {
		inBubble(t, func(t *testing.T, w *world) {
			w.allVote(size)
			var times []time.Duration
			for range 7 {
				old := w.settle(size)
				w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
				times = append(times, w.failOver(old, func() { w.net.Partition([]string{old.name}) }))
				w.net.Heal()
				advance(5 * time.Second)
			}
			slices.Sort(times)
			if times[0] < tuning.Harmless*3/4 || times[4] > tuning.Harmless+100*time.Millisecond {
				t.Errorf("of %d: without a leader for %v", size, times)
			}
		})
	}
}

// A leader must outlast a silence that is too short for its followers to give up on it, and step down in a longer one.
func TestLeaderOutlastsShortSilence(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		leader := w.allVote(3)
		w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
		term := leader.node.Status().Term
		for round := range 12 {
			w.net.Partition([]string{leader.name})
			advance(tuning.Harmless * 6 / 10)
			w.net.Heal()
			advance(2 * time.Second)
			if status := leader.node.Status(); !status.IsLeader || status.Term != term {
				t.Fatalf("silence %d has ended the term", round)
			}
		}
		w.net.Partition([]string{leader.name})
		advance(tuning.Harmless + 20*time.Millisecond)
		if leader.node.consensus.IsLeader() {
			t.Error("it leads on after a whole timeout")
		}
	})
}

// Early elections must also work between distant voters.
func TestEarlyElectionAtDistance(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.allVote(3)
		for _, pair := range [][2]string{{"n1", "n2"}, {"n1", "n3"}, {"n2", "n3"}} {
			w.net.Delay(pair[0], pair[1], 50*time.Millisecond)
		}
		const rounds = 5
		for range rounds {
			advance(20 * time.Second)
			old := w.settle(3)
			w.failOver(old, old.kill)
			w.start(old.number(), 3)
			advance(20 * time.Second)
			old = w.settle(3)
			w.failOver(old, func() { w.net.Partition([]string{old.name}) })
			w.net.Heal()
		}
		if dead, silent := w.said(electionMessage), w.said(silenceMessage); dead < rounds || silent < 2 {
			t.Errorf("of %d elections each, %d were early after a death, and %d after silence", rounds, dead, silent)
		}
	})
}

// A minority that hears nothing must not start an election, and neither must voters that were paused themselves.
func TestSilenceNeedsEvidence(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var paused atomic.Int64 // a process that was paused finds that its clock has jumped
		leader := w.allVote(5, func(c *Config) {
			began := time.Now()
			c.Elapsed = func() time.Duration { return time.Since(began) + time.Duration(paused.Load()) }
		})
		w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
		term := leader.node.Status().Term
		for _, m := range w.except(leader)[:2] {
			w.net.Cut(leader.name, m.name)
		}
		advance(3 * time.Second)
		if now := leader.node.Status().Term; now != term || !leader.node.consensus.IsLeader() {
			t.Errorf("term %d follows %d", now, term)
		}
		w.net.Heal()
		advance(5 * time.Second)

		w.net.Partition([]string{leader.name})
		advance(tuning.Harmless * 2 / 3)
		paused.Add(int64(tuning.Harmless / 2))
		advance(tuning.Harmless * 2 / 3)
		if stood := w.said(silenceMessage); stood > 0 {
			t.Errorf("voters have stood %d times", stood)
		}
	})
}
