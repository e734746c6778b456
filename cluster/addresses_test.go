package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// startAt starts machine i with the IP address that machine at normally has.
func (w *world) startAt(i, at, expect int, change ...func(*Config)) *member {
	w.t.Helper()
	name, ip := fmt.Sprintf("n%d", i), fmt.Sprintf("10.0.0.%d", at)
	if w.members[name] == nil {
		w.net.Host(name, fmt.Sprintf("10.0.0.%d", i))
	}
	w.net.Move(name, ip)
	return w.startOn(i, ip, expect, change...)
}

// numberedFollower returns a running node that is not the leader, and its number.
func (w *world) numberedFollower() (*member, int) {
	leader := w.lead()
	for i := len(w.members); ; i-- {
		if m := w.members[fmt.Sprintf("n%d", i)]; m != leader && m.running() {
			return m, i
		}
	}
}

// Two of five voters must elect no leader, even if one has the old address of a third.
func TestReusedAddressMakesNoMajority(t *testing.T) {
	sweep.ChangesAddresses(t)
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(5, 5)
		w.settle(5)
		for _, m := range w.members {
			m.kill()
		}
		w.startAt(1, 1, 5)
		w.startAt(2, 5, 5)
		for range 300 {
			advance(100 * time.Millisecond)
			if m := w.leader(); m != nil {
				t.Fatalf("%s leads with two of five voters; a write returns %v", m.name, w.writeBy(m, "lost"))
			}
		}
		w.startAt(5, 2, 5)
		w.write("three")
	})
}

// stranger is another member of the cluster at a node's address. Like older releases, it accepts
// every stream, whomever it is meant for.
type stranger struct {
	mu       sync.Mutex
	dialed   map[transport.Kind]bool
	received []string // what was sent after handshakes, except gossip
}

func (w *world) replaceByStranger(m *member) *stranger {
	var fields []byte
	for _, f := range []string{"", "", "test", m.node.member.ClusterID(), "n9", "another-instance", "another-process"} {
		fields = append(append(fields, byte(len(f))), f...)
	}
	reply := append(binary.BigEndian.AppendUint16([]byte("HOLD\x01\x00"), uint16(len(fields))), fields...)
	m.kill()
	l, err := m.cfg.Network.Listen(m.cfg.Listen)
	if err != nil {
		w.t.Fatal(err)
	}
	s := &stranger{dialed: map[transport.Kind]bool{}}
	go func() { // ends with the network
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go s.serve(conn, reply)
		}
	}()
	return s
}

func (s *stranger) serve(conn net.Conn, reply []byte) {
	defer conn.Close()
	b := make([]byte, 4096)
	if n, _ := conn.Read(b); n < 8 {
		return
	}
	kind := transport.Kind(b[5])
	_, _ = conn.Write(reply)
	n, _ := conn.Read(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dialed[kind] = true
	if n > 0 && kind != transport.KindGossip {
		s.received = append(s.received, fmt.Sprintf("%s %.40q", kind, b[:n]))
	}
}

// check fails the test unless the kinds of streams were dialed, and none has carried anything.
func (s *stranger) check(t *testing.T, kinds ...transport.Kind) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, kind := range kinds {
		if !s.dialed[kind] {
			t.Errorf("no %s stream was dialed", kind)
		}
	}
	if len(s.received) > 0 {
		t.Errorf("the wrong node received %d messages: %s", len(s.received), s.received[:min(len(s.received), 10)])
	}
}

// Nothing that is meant for a node must reach another one that has taken its address: neither what
// a leader sends to a follower, nor the reverse.
func TestStreamsReachOnlyTheirInstance(t *testing.T) {
	t.Run("to a follower", func(t *testing.T) {
		inBubble(t, func(t *testing.T, w *world) {
			w.startAll(3, 3)
			leader := w.settle(3)
			gone, _ := w.numberedFollower()
			record := leader.nodeRecord(gone.name)
			s := w.replaceByStranger(gone)
			ctx, n := t.Context(), leader.node
			files := filestore.Client{HTTP: &http.Client{Transport: n.PullTransport()}}
			source := placement.Source{Node: record.ID, Address: record.Addresses.Node}
			_, probed := n.prober.probe(ctx, record)
			_, _, fetched := files.Fetch(ctx, source, "c", "sum", 0)
			_, proved := files.Prove(ctx, source, "c", "sum", nil, func() {})
			_, stored := files.Store(ctx, source.Address, filestore.Upload{Chain: "c", Size: 1}, strings.NewReader("x"))
			abandoned := files.Abandon(ctx, source.Address, "c", filestore.Stored{})
			for what, err := range map[string]error{"probe": probed, "fetch": fetched, "proof": proved, "upload": stored, "abandon": abandoned} {
				if !errors.Is(err, transport.ErrWrongInstance) {
					t.Errorf("%s: %v", what, err)
				}
			}
			n.history.fetchBlock(ctx, 1<<40) // no node has it, so all are asked
			if _, err := n.Read(ctx, Linearizable); err != nil {
				t.Error(err)
			}
			if _, err := n.consensus.Term().ConfirmOnDisk(ctx); err != nil {
				t.Error(err)
			}
			if err := n.Transfer(ctx, record.ID, "test"); err == nil {
				t.Error("leadership was transferred")
			}
			w.write("c")
			advance(time.Minute)
			s.check(t, transport.KindRaft, transport.KindRPC, transport.KindPull)
		})
	})
	t.Run("to the leader", func(t *testing.T) {
		inBubble(t, func(t *testing.T, w *world) {
			w.startAll(3, 3)
			leader := w.settle(3)
			m, _ := w.numberedFollower()
			s, began := w.replaceByStranger(leader), time.Now()
			ctx, n := t.Context(), m.node
			_, renewed := n.leaseLink.Renew(ctx, rpc.LeaseRequest{})
			forwarded := get(transport.ForNode(ctx, leader.name), n.NodeTransport(), leader.cfg.Listen)
			for what, err := range map[string]error{"lease": renewed, "await": n.AwaitContent(ctx, "c"), "forward": forwarded} {
				if !errors.Is(err, transport.ErrWrongInstance) {
					t.Errorf("%s: %v", what, err)
				}
			}
			w.lead()
			if took := time.Since(began); took >= n.consensus.Heartbeat() {
				t.Errorf("the election was not early: it took %v", took)
			}
			advance(10 * time.Second)
			s.check(t, transport.KindRaft, transport.KindRPC, transport.KindHTTP)
		})
	})
}

func get(ctx context.Context, by http.RoundTripper, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := by.RoundTrip(req)
	if err != nil {
		return err
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.Body.Close()
}

// A node that has the old address of a peer must not take itself for that peer. It would prove to
// itself that the peer has a copy, and drop its own.
func TestNodeDoesNotAnswerItself(t *testing.T) {
	sweep.ChangesAddresses(t)
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		w.members["n1"].kill()
		w.members["n2"].kill()
		m := w.startAt(1, 2, 3)
		w.awaitProcess(m, 10*time.Second)
		w.until("n1 has the state", 10*time.Second, func() bool { return m.nodeRecord("n2") != nil })
		_ = m.node.PullListener()
		files := filestore.Client{HTTP: &http.Client{Transport: m.node.PullTransport()}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := files.Prove(ctx, placement.Source{Node: "n2", Address: m.cfg.Listen}, "c", "sum", nil, func() {})
		if !errors.Is(err, transport.ErrWrongInstance) {
			t.Errorf("the proof of n2: %v", err)
		}
	})
}

// An empty node that takes the address of a dead voter must be admitted without removing that
// voter, which must be able to come back elsewhere.
func TestAddressRemovesNoServer(t *testing.T) {
	sweep.ChangesAddresses(t)
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		dead, i := w.numberedFollower()
		instance := dead.node.member.Instance()
		dead.kill()
		w.until("it is dead", time.Minute, func() bool { return leader.nodeRecord(dead.name).State == placement.NodeDead })
		w.awaitProcess(w.startAt(4, i, 0, func(c *Config) { c.Join = []string{leader.cfg.Listen} }), 3*time.Second)
		if voters := w.voters(leader); !slices.Contains(voters, dead.cfg.Node) {
			t.Fatalf("the voters are %v", voters)
		}
		back := w.startAt(i, 9, 3)
		w.settle(4)
		w.awaitProcess(back, 5*time.Second)
		w.until("raft has its address", time.Second, func() bool {
			return slices.ContainsFunc(leader.node.Status().Servers, func(s Server) bool { return s.Instance == instance && s.Address == back.cfg.Listen })
		})
	})
}

// A node that advertises the address of a running server must be refused, and must not take it.
func TestAddressOfRunningServerIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		before := leader.node.Status().Servers
		w.start(4, 0, func(c *Config) { c.Advertise = "10.0.0.2:7400" })
		advance(10 * time.Second)
		if now := leader.node.Status().Servers; !slices.Equal(now, before) {
			t.Errorf("the servers were %v and are %v", before, now)
		}
		w.logs.mu.Lock()
		defer w.logs.mu.Unlock()
		if !strings.Contains(w.logs.text.String(), "node n4 advertises 10.0.0.2:7400, but another node answers there") {
			t.Error("n4 does not say why it is refused")
		}
	})
}

// Older releases do not say whom they dial. A node at the old address of another server must
// refuse their raft and content streams until the leader has admitted it.
func TestOlderReleaseAtReusedAddress(t *testing.T) {
	sweep.ChangesAddresses(t)
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		id := w.members["n3"].node.member.Identity()
		id.Node, id.Instance = "old", "old"
		old, err := transport.New(transport.Config{Network: w.net.Host("old", "10.0.0.20"), Listen: "10.0.0.20:7400", Identity: func() transport.Identity { return id }})
		if err != nil {
			t.Fatal(err)
		}
		defer old.Close()
		for _, m := range w.members {
			m.kill()
		}
		m := w.startAt(1, 2, 3)
		_ = m.node.PullListener()
		advance(time.Second)
		check := func(want bool) {
			t.Helper()
			for _, kind := range []transport.Kind{transport.KindRaft, transport.KindPull} {
				if _, err := old.Dial(t.Context(), kind, m.cfg.Listen); (err == nil) != want {
					t.Errorf("%s stream: %v", kind, err)
				}
			}
		}
		check(false)
		w.startAt(3, 3, 3)
		w.awaitProcess(m, 10*time.Second)
		advance(time.Second)
		check(true)
	})
}

// A process on a copy of a data directory must not attract the streams of the original, even at an
// address that the others dial all the time.
func TestCopyAtReusedAddress(t *testing.T) {
	sweep.ChangesAddresses(t)
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(5, 5)
		w.settle(5)
		original := w.members["n1"]
		original.stop()
		w.copyOf(original, "n6")
		w.awaitProcess(w.start(1, 5), 10*time.Second)
		w.members["n5"].kill()
		w.lead()
		twin := w.startAt(6, 5, 5, func(c *Config) { c.Node = "n1" })
		w.until("the copy ends", time.Minute, func() bool {
			for _, name := range []string{"n2", "n3", "n4"} {
				if at := w.members[name].node.consensus.AddressOf(original.node.member.Instance()); at != original.cfg.Listen {
					t.Fatalf("%s looks for n1 at %s", name, at)
				}
			}
			return !twin.running()
		})
		if twin.err == nil || !strings.Contains(twin.err.Error(), "the data directory was copied") || !original.running() {
			t.Errorf("the copy ended with %v; the original runs: %v", twin.err, original.running())
		}
	})
}

// If the machine of a voter vanishes without closing its streams, and its data directory turns up
// at another address, it must get entries again at once, not after the timeouts of those streams.
func TestMovedFromSilentMachine(t *testing.T) {
	sweep.ChangesAddresses(t)
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		m, _ := w.numberedFollower()
		w.net.Host("n4", "10.0.0.4")
		w.net.Partition([]string{m.name})
		m.kill()
		w.write("before")
		w.copyOf(m, "n4")
		moved := w.start(4, 3, func(c *Config) { c.Node = m.cfg.Node })
		w.until("it has the entry", 4*time.Second, func() bool { return moved.node.View().Chain("before") != nil })
	})
}

// If most nodes restart at new addresses, each of them first hears of the others' old addresses. None must
// conclude that its gossip is broken, or that an id is used twice.
func TestManyNewAddressesBreakNoChannel(t *testing.T) {
	sweep.ChangesAddresses(t)
	inBubble(t, func(t *testing.T, w *world) {
		lan := func(c *Config) { c.Profile = ProfileLAN }
		w.startAll(5, 5, lan)
		w.settle(5)
		for i := 2; i <= 5; i++ {
			w.members[fmt.Sprint("n", i)].kill()
		}
		for i := 2; i <= 5; i++ {
			w.startAt(i, 10+i, 5, lan)
		}
		advance(45 * time.Second)
		w.settle(5)

		w.logs.mu.Lock()
		defer w.logs.mu.Unlock()
		for line := range strings.Lines(w.logs.text.String()) {
			if strings.Contains(line, "channel=") || strings.Contains(line, "used by two nodes") {
				t.Errorf("false alarm: %s", line)
			}
		}
	})
}
