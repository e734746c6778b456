package cluster

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// condition returns the cause of a node's condition as the leader has it, or "".
func (w *world) condition(name string, kind placement.ConditionKind) string {
	if c := w.lead().nodeRecord(name).Condition(kind); c != nil {
		return c.Why
	}
	return ""
}

// onlyImpaired fails the test if a node other than the named one has a condition.
func (w *world) onlyImpaired(name string) {
	w.t.Helper()
	w.lead().node.View().Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if string(id) != name && len(n.Conditions) > 0 {
			w.t.Errorf("%s is blamed: %v", id, n.Conditions)
		}
		return true
	})
}

// A node with a slow disk or a bad link must be named with the cause, must neither lead nor own, and must
// not make the heartbeat or the lease longer. When it is well again, its condition must end. The node
// leads or follows when its fault begins.
func TestSlowNodeStepsBack(t *testing.T) {
	for _, c := range []struct {
		name string
		kind placement.ConditionKind
		why  string
		disk time.Duration
		flaw simnet.Flaw
	}{
		{"slow disk", placement.ConditionSlowDisk, "a synced write takes 300ms; on the other nodes, 0s", 300 * time.Millisecond, simnet.Flaw{}},
		{"lossy link", placement.ConditionSlowLink, "round trips", 0, simnet.Flaw{Loss: 0.3}},
		{"small MTU", placement.ConditionSlowLink, "check the MTU", 0, simnet.Flaw{MTU: 1800}},
	} {
		for _, leads := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, leads %t", c.name, leads), func(t *testing.T) {
				withOwners(t, []float64{1, 1, 1}, 3, func(o *owners) {
					sick := o.owner(leads)
					machine := o.machines[sick.name]
					set(machine, &machine.slow, c.disk)
					o.net.SetFlaw(sick.name, c.flaw)
					o.until("it is named", 15*time.Second, func() bool { return o.condition(sick.name, c.kind) != "" })
					if why := o.condition(sick.name, c.kind); !strings.Contains(why, c.why) && !strings.Contains(why, "slow or lost") {
						t.Errorf("the cause is %q", why)
					}
					o.until("another node leads", 3*time.Second, func() bool { return o.lead() != sick })
					o.owned(8*time.Second, placement.NodeID(sick.name))
					if err := o.lead().node.Transfer(t.Context(), placement.NodeID(sick.name), "test"); err == nil || !strings.Contains(err.Error(), "is slow") {
						t.Errorf("a transfer to it: %v", err)
					}
					advance(5 * time.Second)
					o.onlyImpaired(sick.name)
					v := o.lead().node.View()
					if v.LeaseTTL() != v.Config.LeaseTTL || (c.disk > 0 && v.Heartbeat.Timeout != tuning.Harmless) {
						t.Errorf("the heartbeat is %v", v.Heartbeat)
					}
					set(machine, &machine.slow, 0)
					o.net.SetFlaw(sick.name, simnet.Flaw{})
					o.until("it is well", time.Minute, func() bool { return o.condition(sick.name, c.kind) == "" })
				})
			})
		}
	}
}

// What all nodes have must not be blamed on one, nor cost an election: first all disks stall at once, then
// all links are slow.
func TestNobodyIsSlowAmongEquals(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.startAll(3, 3, disk.on, func(c *Config) { c.Profile = ProfileWAN })
		leader := w.settle(3)
		w.until("all run with that of wan", time.Minute, w.allRun(2500*time.Millisecond))
		term := leader.node.Status().Term
		disk.set(400 * time.Millisecond)
		w.writes("slow")
		disk.set(0)
		for _, link := range [][2]string{{"n1", "n2"}, {"n1", "n3"}, {"n2", "n3"}} {
			w.net.Delay(link[0], link[1], 90*time.Millisecond)
		}
		advance(15 * time.Second)
		w.onlyImpaired("")
		if now := w.lead().node.Status().Term; now != term {
			t.Errorf("term %d, was %d", now, term)
		}
	})
}

// When the leader's disk hangs, the others must take over within seconds, long before its write limit
// ends it. The disk hangs at once, or is slow first.
func TestHungLeaderIsReplaced(t *testing.T) {
	for _, slowFirst := range []time.Duration{0, 600 * time.Millisecond} {
		inBubble(t, func(t *testing.T, w *world) {
			slow, disk, release := new(slowDisk), new(brokenDisk), make(chan struct{})
			defer close(release)
			leader := w.leaderOn(new(brokenDisk))
			leader.kill()
			leader = w.start(1, 3, slow.on, func(c *Config) {
				slowly := c.Gate
				c.Gate = func(what string) error { return errors.Join(slowly(what), disk.gate(what)) }
			})
			w.settle(3)
			w.makeLeader(leader)
			slow.set(slowFirst)
			w.write("a")
			w.write("b")
			disk.set("append", nil, release)
			began := time.Now()
			w.write("c")
			if took := time.Since(began); took > 3*time.Second || w.lead() == leader {
				t.Errorf("after %v, %s leads", took, w.lead().name)
			}
		})
	}
}

// A leader that fails its own check must hand over, and the next one must commit the cause until the
// node is alive again. The leader's content volume becomes read-only.
func TestFailingLeaderHandsOver(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		volume := new(brokenDisk)
		leader := w.leaderOn(new(brokenDisk), func(c *Config) { c.CheckContent = func() error { return volume.gate("content") } })
		volume.set("content", errors.New("read-only file system"), nil)
		w.until("another node leads", 4*time.Second, func() bool { return w.lead() != leader })
		w.until("it is sick", 20*time.Second, func() bool { return w.lead().nodeRecord("n1").State == placement.NodeSick })
		if why := w.condition("n1", placement.ConditionFailing); !strings.Contains(why, "read-only file system") {
			t.Errorf("the cause is %q", why)
		}
		w.onlyImpaired("n1")
		volume.set("", nil, nil)
		w.settle(3)
		w.onlyImpaired("")
	})
}

// What a node reports about itself must reach the state, outlast a change of leader, and end.
func TestReportedCondition(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		m := w.follower(w.settle(3))
		for _, why := range []string{"it expires on Monday", ""} {
			m.node.ReportCondition(placement.ConditionCertificate, why)
			w.until("the state has it", 3*time.Second, func() bool { return w.condition(m.name, placement.ConditionCertificate) == why })
			w.makeLeader(w.follower(w.lead()))
			if got := w.condition(m.name, placement.ConditionCertificate); got != why {
				t.Errorf("the next leader has %q, want %q", got, why)
			}
		}
	})
}

// If a fast voter dies and the slow one is needed, the two must find a heartbeat that works.
func TestSlowVoterIsNeeded(t *testing.T) {
	for _, killed := range []string{"n1", "n3"} {
		inBubble(t, func(t *testing.T, w *world) {
			disk := new(slowDisk)
			w.start(1, 3)
			w.start(2, 3, disk.on)
			w.start(3, 3)
			w.settle(3)
			w.makeLeader(w.members["n1"])
			disk.set(200 * time.Millisecond)
			names := w.writes("slow")
			w.until("it is named", 15*time.Second, func() bool { return w.condition("n2", placement.ConditionSlowDisk) != "" })
			w.members[killed].kill()
			began := time.Now()
			names = append(names, w.writes("needed")...)
			if took := time.Since(began); took > 20*time.Second {
				t.Errorf("with %s killed, ten writes took %v", killed, took)
			}
			w.until("the two run with 2.5 s", time.Minute, w.allRun(2500*time.Millisecond))
			w.until("every write is everywhere", time.Minute, w.haveAll(names))
		})
	}
}

// A leader that has lost contact with its majority must let the others stand first, although its log is the
// longest. It is cut off until just after it has stepped down.
func TestDeposedLeaderHoldsBack(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		for range 8 {
			advance(time.Second)
			old := w.lead()
			w.net.Partition([]string{old.name})
			w.until("it steps down", time.Second, func() bool { return !old.node.Status().IsLeader })
			w.net.Heal()
			if w.lead() == old {
				t.Fatalf("%s leads again", old.name)
			}
		}
	})
}

// deafListener accepts no streams while deaf is set, as behind a firewall that lets only answers in.
type deafListener struct {
	net.Listener
	deaf *atomic.Bool
}

func (l deafListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || !l.deaf.Load() {
			return conn, err
		}
		conn.Close()
	}
}

type deafNetwork struct {
	transport.Network
	deaf atomic.Bool
}

func (d *deafNetwork) Listen(addr string) (net.Listener, error) {
	l, err := d.Network.Listen(addr)
	return deafListener{l, &d.deaf}, err
}

// A leader that reaches all others, but that they cannot reach, must hand over and be named.
func TestUnreachableLeaderHandsOver(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		network := new(deafNetwork)
		leader := w.leaderOn(new(brokenDisk), func(c *Config) { network.Network, c.Network = c.Network, network })
		network.deaf.Store(true)
		leader.node.port.CloseStreams(transport.KindRPC)
		w.until("another node leads", 3*time.Second, func() bool { return w.lead() != leader })
		w.until("it is named", 5*time.Second, func() bool { return w.condition("n1", placement.ConditionFailing) != "" })
	})
}
