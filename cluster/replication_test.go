package cluster

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// A node that leads again must not repeat requests of its earlier term. One voter is down
// while another one leads for less than a second; then it returns.
func TestOldRequestsEnd(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		w.makeLeader(w.members["n1"])
		w.members["n3"].kill()
		w.write("a")
		advance(5 * time.Second)
		began := time.Now()
		w.makeLeader(w.members["n2"])
		w.makeLeader(w.members["n1"])
		if took := time.Since(began); took > time.Second {
			t.Fatalf("two transfers took %v", took)
		}
		advance(5 * time.Second)
		w.start(3, 3)
		w.settle(3)
		if strings.Contains(w.logs.text.String(), "peer has newer term") {
			t.Error("the leader sent requests of an earlier term")
		}
	})
}

// In a quiet cluster, followers must apply a write at once, not only when raft next sends
// them something.
func TestFollowersApplyAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		for _, id := range []placement.ChainID{"a", "b", "c", "d", "e"} {
			advance(3 * time.Second)
			w.write(id)
			advance(5 * time.Millisecond)
			if !w.haveAll([]placement.ChainID{id})() {
				t.Errorf("5 ms after the write of %s a follower does not have it", id)
			}
		}
	})
}

// A standby must get few heartbeats, and those of a voter before it becomes one: otherwise
// the leader loses its lease. The second server is a standby for a while, and votes with
// the leader once there is a third.
func TestStandbyHeartbeats(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.start(1, 1)
		w.settle(1)
		standby := w.start(2, 0, joinOnly)
		w.settle(2)
		w.until("the standby runs with the longest heartbeat", time.Minute, func() bool { return standby.node.consensus.Heartbeat() == tuning.Longest })
		advance(30 * time.Second)
		heard := standby.hears(time.Minute)
		// One heartbeat in 1.25 s, and what raft sends after its commit timeout of 1 to 2 s.
		if heard < 48 || heard > 110 {
			t.Errorf("the standby heard from its leader %d times in a minute", heard)
		}
		term := w.lead().node.Status().Term
		w.start(3, 0, joinOnly)
		w.until("all vote", time.Minute, func() bool { return len(w.voters(w.lead())) == 3 })
		w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
		advance(time.Minute)
		if now := w.lead().node.Status().Term; now != term {
			t.Errorf("the leader of term %d lost its leadership; now it is term %d", term, now)
		}
	})
}

// A voter that lost its vote while it was down returns with the heartbeat of a voter. It must keep its
// leader until it has switched to that of a standby.
func TestReturningStandbyKeepsItsLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		w.makeLeader(w.members["n1"])
		w.start(4, 0, joinOnly)
		w.settle(4)
		w.members["n3"].kill()
		advance(time.Minute)
		standby := w.start(3, 3).node.consensus
		advance(2 * time.Second)
		for range 500 {
			if standby.Leader() == nil {
				t.Fatalf("the standby has no leader, with a heartbeat of %v", standby.Heartbeat())
			}
			advance(10 * time.Millisecond)
		}
	})
}

// A standby that does not answer must not stop the other changes of the configuration for
// long. It is cut off when it is about to vote.
func TestSilentStandby(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		w.makeLeader(w.members["n1"])
		standby := w.start(4, 0, joinOnly)
		w.settle(4)
		w.until("the standby runs with the longest heartbeat", time.Minute, func() bool { return standby.node.consensus.Heartbeat() == tuning.Longest })
		w.members["n3"].kill()
		// The promotion follows within milliseconds, so until would not check often enough.
		for killed := time.Now(); len(w.voters(w.members["n1"])) != 2; advance(time.Millisecond) {
			if time.Since(killed) > time.Minute {
				t.Fatalf("the dead voter is not demoted\n%s", w.describe())
			}
		}
		w.net.Partition([]string{"n4"})
		w.start(5, 0, joinOnly)
		began := time.Now()
		w.until("the fifth votes instead", 10*time.Minute, func() bool { return len(w.voters(w.lead())) == 3 })
		if took := time.Since(began); took > time.Minute {
			t.Errorf("the fifth votes after %v", took)
		}
	})
}

// hears returns how often a follower hears from its leader.
func (m *member) hears(during time.Duration) (times int) {
	last := time.Time{}
	for range during / (10 * time.Millisecond) {
		advance(10 * time.Millisecond)
		if at := m.node.consensus.Raft().LastContact(); at != last {
			times, last = times+1, at
		}
	}
	return times
}

// While a server may run an older build, standbys must get all heartbeats: an older one
// does not switch to the longest. One voter is cut off before it has announced its build.
func TestOldStandbyHeartbeats(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leads := func(m *member) bool { r := m.node.consensus.Raft(); return r != nil && r.State() == raft.Leader }
		for !leads(w.members["n1"]) && !leads(w.members["n2"]) && !leads(w.members["n3"]) {
			advance(time.Millisecond)
		}
		silent := "n3"
		if leads(w.members[silent]) {
			silent = "n2"
		}
		w.net.Partition([]string{silent})
		standby := w.start(4, 0, joinOnly)
		w.until("the fourth is a standby", time.Minute, func() bool { return len(w.lead().node.Status().Servers) == 4 })
		if level := w.lead().node.View().FeatureLevel; level != 1 {
			t.Fatalf("the feature level is %d", level)
		}
		advance(30 * time.Second)
		if heard := standby.hears(10 * time.Second); heard < 60 { // a quarter of the heartbeat apart
			t.Errorf("the standby heard from its leader %d times in 10 s", heard)
		}
	})
}

// However many servers vote, a change of their number must not cost the leader its
// leadership: standbys get few heartbeats, and a new voter is asked for an answer at once.
func TestVotersComeAndGo(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.start(1, 1)
		w.settle(1)
		for i := 2; i <= 5; i++ {
			w.start(i, 0, joinOnly)
		}
		w.settle(5)
		term := w.lead().node.Status().Term
		for i, count := range []int{1, 3, 5, 1, 5, 3, 1, 3} {
			w.setMaxVoters(count)
			w.until(fmt.Sprintf("%d vote", count), time.Minute, func() bool { return len(w.voters(w.lead())) == count })
			advance(time.Duration(10+7*i) * time.Second)
			if now := w.lead().node.Status().Term; now != term {
				t.Fatalf("with %d voters, in step %d, the leader of term %d lost its leadership; now it is term %d", count, i, term, now)
			}
		}
	})
}

func (w *world) setMaxVoters(count int) {
	w.t.Helper()
	config := w.lead().node.View().Config
	config.MaxVoters = count
	results, err := w.lead().node.Propose(w.t.Context(), fsm.Op{Actor: "test", Reason: "test", Body: fsm.NewPutConfig(config)})
	if err != nil || !results[0].OK() {
		w.t.Fatal(results, err)
	}
}

// dialCounter counts the streams that a node opens to one address.
type dialCounter struct {
	transport.Network
	to    string
	dials atomic.Int64
}

func (d *dialCounter) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr == d.to {
		d.dials.Add(1)
	}
	return d.Network.Dial(ctx, addr)
}

// The leader must not dial a dead voter more often than its heartbeats are due: each dial
// may cost a handshake.
func TestDialsOfDeadVoter(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		dialer := &dialCounter{to: "10.0.0.3:7400"}
		w.start(1, 3, func(c *Config) { dialer.Network, c.Network = c.Network, dialer })
		w.start(2, 3)
		w.start(3, 3)
		w.settle(3)
		w.makeLeader(w.members["n1"])
		w.members["n3"].kill()
		advance(time.Minute)
		before := dialer.dials.Load()
		advance(time.Minute)
		if perSecond := (dialer.dials.Load() - before) / 60; perSecond > 15 {
			t.Errorf("the leader dialed the dead voter %d times per second", perSecond)
		}
	})
}
