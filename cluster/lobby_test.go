package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/internal/seeds"
	"github.com/holdfast-cluster/holdfast/cluster/pledge"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/internal/origin"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// seededBy gives a node these machines as its seeds.
func seededBy(machines ...int) func(*Config) {
	return func(c *Config) {
		c.Join = nil
		for _, i := range machines {
			c.Join = append(c.Join, fmt.Sprintf("10.0.0.%d:7400", i))
		}
	}
}

func onlyGossip(c *Config) { c.gossipDiscoveryOnly = true }

// Without the fallback, five nodes whose seeds form a line bootstrap one cluster, and a sixth joins through a
// follower. That works without UDP too, and a healthy network causes no warning.
//
//race:sample
func TestGossipAloneFormsCluster(t *testing.T) {
	for _, blocked := range []int32{0, udpIn | udpOut} {
		inBubble(t, func(t *testing.T, w *world) {
			walls := make([]firewall, 7)
			for i := range walls {
				walls[i].rules.Store(blocked)
			}
			for i := 1; i <= 5; i++ {
				w.start(i, 5, seededBy(max(i-1, 1)), onlyGossip, walls[i].on)
			}
			follower := w.except(w.settle(5))[0]
			w.start(6, 0, func(c *Config) { c.Join = []string{follower.cfg.Listen} }, onlyGossip, walls[6].on)
			w.settle(6)
			if said := w.lines("memberlist", "[WARN]"); blocked == 0 && len(said) > 0 {
				t.Error(said)
			}
		})
	}
}

// natNetwork passes streams on as routers do: from 10.1.0.x to 10.0.0.x, and from 10.2.0.1 to each of three machines in
// turn. It forwards no packets.
type natNetwork struct {
	transport.Network
	turn *atomic.Int64
}

func (f natNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == "10.2.0.1:7400" {
		address = fmt.Sprintf("10.0.0.%d:7400", 1+f.turn.Add(1)%3)
	}
	return f.Network.Dial(ctx, strings.Replace(address, "10.1.", "10.0.", 1))
}

// Nodes bootstrap and join although their seed is not the address at which any of them listens.
func TestJoinThroughIndirectSeeds(t *testing.T) {
	for name, configure := range map[string]func(*Config){
		"NAT": func(c *Config) {
			c.Advertise = strings.Replace(c.Listen, "10.0.", "10.1.", 1)
			c.Join = []string{"10.1.0.1:7400"}
		},
		"host names": func(c *Config) {
			c.Advertise = string(c.Node) + ":7400"
			c.Join = []string{"n1:7400"}
		},
		"load balancer": func(c *Config) { c.Join = []string{"10.2.0.1:7400"} },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				turn := new(atomic.Int64)
				forward := func(c *Config) { c.Network = natNetwork{c.Network, turn} }
				w.startAll(3, 3, configure, forward, onlyGossip)
				w.settle(3)
				w.start(4, 0, configure, forward, onlyGossip)
				w.settle(4)
			})
		})
	}
}

// A new node reaches its only seed while the other members are down. It joins although that seed never returns, also
// if gossip has forgotten the others, or the seed has restarted without them.
func TestOneContactIsEnough(t *testing.T) {
	for _, down := range []time.Duration{2 * time.Second, time.Minute} {
		for _, restarts := range []bool{false, true} {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll(3, 3)
				w.settle(3)
				advance(10 * time.Second)
				w.members["n2"].kill()
				w.members["n3"].kill()
				if restarts {
					w.members["n1"].kill()
					w.start(1, 3)
				}
				advance(down)
				late := w.start(4, 0, seededBy(1))
				advance(time.Second)
				w.members["n1"].kill()
				advance(time.Minute)
				w.start(2, 3)
				w.start(3, 3)
				w.until("n4 joins", 20*time.Second, func() bool { return late.node.Status().Ready })
			})
		}
	}
}

// A wiped node at its old address neither keeps its predecessor alive, nor is drawn into a cluster that its seeds do
// not name.
func TestWaitingNodeAnswersForNobody(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		advance(10 * time.Second)
		w.members["n3"].kill()
		wiped := w.start(3, 3, seededBy(9), func(c *Config) { c.DataDir += "-empty" })
		w.until("n3 is silent", 15*time.Second, func() bool { return !w.members["n1"].node.gossip.Hears("n3") })
		advance(time.Minute)
		if found := wiped.node.lobby.Found(); len(found) > 0 || wiped.node.Status().ClusterID != "" {
			t.Errorf("it has found %v, and is in cluster %q", found, wiped.node.Status().ClusterID)
		}
	})
}

// A node that must wait learns the members by gossip, but not with a wrong key or cluster name. No such node makes a
// member's memberlist complain.
func TestOnlyRightSettingsShowMembers(t *testing.T) {
	for _, c := range []struct {
		key, cluster string
		learns       bool
	}{{"a", "test", true}, {"", "test", false}, {"b", "test", false}, {"a", "other", false}} {
		inBubble(t, func(t *testing.T, w *world) {
			w.startAll(3, 3, w.keyring("a"))
			w.settle(3)
			node := w.start(4, 0, seededBy(1), w.keyring(c.key), func(cfg *Config) {
				cfg.Cluster = c.cluster
				cfg.Node = "n2" // taken, so that it waits
			}).node
			advance(time.Second)
			if !c.learns {
				self := pledge.Server{NodeID: "n2", Instance: node.member.Instance()}
				request := rpc.PledgeRequest{
					Request: pledge.Request{Kind: pledge.KindStatus, From: self, Cluster: c.cluster}, Key: &rpc.KeyProof{},
				}
				answer, _ := rpc.Call[seeds.Answer](t.Context(), node.port, "10.0.0.1:7400", rpc.MethodPledge, request)
				if len(answer.Voters)+len(answer.Known) > 0 {
					t.Errorf("%+v: a call tells it %+v", c, answer)
				}
			}
			advance(time.Minute)
			if found := node.lobby.Found(); (c.learns && len(found) != 3) || (!c.learns && len(found) > 0) {
				t.Errorf("%+v: it has found %v", c, found)
			}
			if said := append(w.lines("memberlist", "[WARN]"), w.lines("memberlist", "[ERROR]")...); len(said) > 0 {
				t.Errorf("%+v: %q", c, said)
			}
		})
	}
}

// A node whose data is of another cluster than its seed says so, whether it is alone or has no leader, and blames no
// channel. A healthy cluster with such a seed has no condition, and keeps running.
func TestSeedInAnotherClusterIsNamed(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.audit.Allow("one-cluster")
		first := w.start(1, 1)
		left := w.start(2, 0, seededBy(1))
		alone := w.start(3, 1)
		healthy := w.start(4, 1)
		w.start(5, 0, seededBy(4))
		w.start(6, 0, seededBy(4))
		advance(20 * time.Second)
		first.kill()
		w.start(1, 1, func(c *Config) { c.DataDir += "-empty" })
		alone.stop()
		w.start(3, 0, seededBy(3, 1))
		healthy.stop()
		w.start(4, 0, seededBy(1))
		advance(40 * time.Second)
		for _, m := range []*member{left, alone} {
			own := m.node.OwnConditions()
			if len(own) != 1 || own[0].Kind != origin.ForeignSeed || !strings.Contains(own[0].Why, "10.0.0.1:7400") {
				t.Errorf("%s has the conditions %+v", m.name, own)
			}
			if len(w.lines("node="+m.name, "empty data directory")) != 1 {
				t.Errorf("%s has not logged the cure once", m.name)
			}
		}
		if own := healthy.node.OwnConditions(); len(own) > 0 {
			t.Errorf("a healthy member has the conditions %+v", own)
		}
		if !alone.node.Status().IsLeader || !healthy.node.Status().Ready {
			t.Errorf("a seed has stopped a member:\n%s", w.describe())
		}
	})
}

// After a cold start without a quorum, a member has applied nothing, and still names the voters to start. It
// hears another voter, so a stale seed is no reason to give up its data.
func TestColdStartNamesVoters(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(5, 5)
		w.settle(5)
		for _, m := range w.members {
			m.kill()
		}
		w.audit.Allow("one-cluster")
		w.start(6, 1)
		w.startAll(2, 5, seededBy(1, 2, 6))
		advance(15 * time.Second)
		if said := w.lines("empty data directory"); len(said) > 0 {
			t.Error(said)
		}
		if got := w.voters(w.members["n1"]); !slices.Equal(got, []placement.NodeID{"n1", "n2", "n3", "n4", "n5"}) {
			t.Errorf("the voters are %q", got)
		}
		if len(w.lines("node=n1", "too few voters", "n3", "n4", "n5", "needed=1")) != 1 {
			t.Error("the log does not name the missing voters once")
		}
	})
}
