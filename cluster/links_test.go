package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// What a firewall blocks.
const (
	udpIn = 1 << iota
	udpOut
	tcpIn
	tcpOut
	raftIn
	entriesIn // raft requests that contain stalledChain; heartbeats pass
)

const stalledChain = "stalled-chain"

var errBlocked = errors.New("blocked by the firewall")

// firewall filters the traffic of one machine, including that of its open streams.
type firewall struct {
	transport.Network
	rules atomic.Int32
}

func (f *firewall) on(c *Config) {
	f.Network = c.Network
	c.Network = f
}

func (f *firewall) blocks(rules int32) bool { return f.rules.Load()&rules != 0 }

func (f *firewall) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if f.blocks(tcpOut) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := f.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &filteredStream{conn, f, tcpOut}, nil
}

func (f *firewall) Listen(addr string) (net.Listener, error) {
	l, err := f.Network.Listen(addr)
	return filteredListener{l, f}, err
}

func (f *firewall) ListenPacket(addr string) (net.PacketConn, error) {
	conn, err := f.Network.ListenPacket(addr)
	return filteredPackets{conn, f}, err
}

type filteredListener struct {
	net.Listener
	wall *firewall
}

func (l filteredListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &filteredStream{conn, l.wall, tcpIn}, nil
}

type filteredStream struct {
	net.Conn
	wall  *firewall
	rules int32 // that apply to it
}

func (s *filteredStream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if bytes.HasPrefix(b[:n], append([]byte("HOLD\x01"), byte(transport.KindRaft))) {
		s.rules |= raftIn
	}
	if s.wall.blocks(s.rules) || (s.wall.blocks(entriesIn) && bytes.Contains(b[:n], []byte(stalledChain))) {
		return 0, errBlocked
	}
	return n, err
}

type filteredPackets struct {
	net.PacketConn
	wall *firewall
}

func (p filteredPackets) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		n, from, err := p.PacketConn.ReadFrom(b)
		if err != nil || !p.wall.blocks(udpIn) {
			return n, from, err
		}
	}
}

func (p filteredPackets) WriteTo(b []byte, to net.Addr) (int, error) {
	if p.wall.blocks(udpOut) {
		return len(b), nil
	}
	return p.PacketConn.WriteTo(b, to)
}

// expectFault waits until a node knows of its fault and the state has it, and checks that this lasts.
func (w *world) expectFault(m *member, kind placement.ConditionKind, why string, serves bool) {
	w.t.Helper()
	named := func() bool { return strings.Contains(w.condition(m.name, kind), why) }
	w.until("the cause has: "+why, 40*time.Second, named)
	for range 20 {
		advance(time.Second)
		if !named() || !strings.Contains(fmt.Sprint(m.node.OwnConditions()), why) {
			w.t.Fatalf("the cause has become %q; the node has %v", w.condition(m.name, kind), m.node.OwnConditions())
		}
	}
	w.onlyImpaired(m.name)
	if s := m.node.Status(); (s.Ready && s.Behind+s.CutOff == "") != serves {
		w.t.Errorf("want ready %t: %+v", serves, s)
	}
}

func (w *world) expectNoFault(m *member) {
	w.t.Helper()
	w.until("the conditions end", time.Minute, func() bool {
		return len(w.lead().nodeRecord(m.name).Conditions) == 0 && m.node.Status().CutOff == ""
	})
}

// A member with a broken channel must be named with the channel and the direction until that works
// again, and be ready if it can serve. It leads, follows or restarts when a firewall closes.
func TestBrokenChannelIsNamed(t *testing.T) {
	sweep.Only(t)
	for _, c := range []struct {
		rules  int32
		kind   placement.ConditionKind
		why    string
		serves bool
		roles  string
	}{
		{udpIn, placement.ConditionGossip, "no inbound gossip", true, "follows leads"},
		{udpOut, placement.ConditionGossip, "outbound gossip", true, "follows"},
		{udpIn | udpOut, placement.ConditionGossip, "no inbound gossip", true, "restarts"},
		{tcpIn | udpIn, placement.ConditionCalls, "no inbound calls", false, "follows leads restarts"},
		{tcpOut | udpOut, placement.ConditionCalls, "outbound calls", false, "follows leads restarts"},
		{tcpIn | tcpOut, placement.ConditionCalls, "(TCP), although", false, "follows leads"},
		{raftIn, placement.ConditionRaft, "no inbound raft messages", false, "follows"},
		{entriesIn, placement.ConditionRaft, "no inbound raft", false, "follows"},
	} {
		for role := range strings.FieldsSeq(c.roles) {
			t.Run(c.why+", "+role, func(t *testing.T) {
				inBubble(t, func(t *testing.T, w *world) {
					wall := new(firewall)
					m := w.leaderOn(new(brokenDisk), wall.on)
					if role != "leads" {
						w.makeLeader(w.follower(m))
					}
					if role == "restarts" {
						m.kill()
						advance(15 * time.Second)
						wall = new(firewall)
						wall.rules.Store(c.rules)
						w.start(1, 3, wall.on)
					}
					wall.rules.Store(c.rules)
					if c.rules == entriesIn {
						w.write(stalledChain)
					}
					w.expectFault(m, c.kind, c.why, c.serves)
					wall.rules.Store(0)
					w.expectNoFault(m)
				})
			})
		}
	}
}

// A member whose gossip key differs must be named and stay ready, also under the next leader. Once it
// has stopped, it is only dead.
func TestMemberWithAnotherKeyIsNamed(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3, func(c *Config) { c.GossipKeys, _ = gossip.NewKeys(bytes.Repeat([]byte{1}, 32)) })
		m := w.follower(w.settle(3))
		if err := m.cfg.GossipKeys.Set(bytes.Repeat([]byte{2}, 32)); err != nil {
			t.Fatal(err)
		}
		w.expectFault(m, placement.ConditionGossip, "key probably differs", true)
		before := *m.nodeRecord(m.name).Condition(placement.ConditionGossip)
		w.makeLeader(m)
		advance(15 * time.Second)
		if c := m.nodeRecord(m.name).Condition(placement.ConditionGossip); c == nil || *c != before {
			t.Errorf("%v has become %v", before, c)
		}
		m.kill()
		w.until("it ends", 20*time.Second, func() bool { return w.condition(m.name, before.Kind) == "" })
	})
}

// Starts, stops, failovers, a partition and the loss of the majority are no faults of a channel.
func TestOrdinaryFailuresBreakNoChannel(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(4, 3)
		for _, fail := range []func(*member){
			(*member).stop,
			(*member).kill,
			func(m *member) { w.net.Partition([]string{m.name}) },
			func(*member) {
				for _, name := range []string{"n1", "n2", "n3"} {
					w.members[name].kill()
				}
			},
		} {
			for _, length := range []time.Duration{time.Second, 40 * time.Second} {
				fail(w.settle(4))
				advance(length)
				w.net.Heal()
				for i := 1; i <= 4; i++ {
					if !w.members[fmt.Sprint("n", i)].running() {
						w.start(i, 3)
					}
				}
				advance(15 * time.Second)
			}
		}
		w.logs.mu.Lock()
		defer w.logs.mu.Unlock()
		for line := range strings.Lines(w.logs.text.String()) {
			if strings.Contains(line, "channel=") {
				t.Errorf("a node has logged a broken channel: %s", line)
			}
		}
	})
}
