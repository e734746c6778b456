package gossip

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// recorder records what it receives and forwards new messages.
type recorder struct {
	own    string
	gossip *Gossip

	mu       sync.Mutex
	heard    map[string]int
	all      map[string]int
	measured map[string]string
	rtt      time.Duration
}

func (f *recorder) Receive(message []byte) {
	f.mu.Lock()
	f.heard[string(message)]++
	news := f.heard[string(message)] == 1
	f.mu.Unlock()
	if text := string(message); news {
		f.gossip.Broadcast(text[:2], func() []byte { return []byte(text) })
	}
}

func (f *recorder) State() []byte { return []byte("all of " + f.own) }

func (f *recorder) MergeState(b []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all[string(b)]++
}

func (f *recorder) PingPayload() []byte { return []byte("answer of " + f.own) }

func (f *recorder) PingDone(node string, rtt time.Duration, answer []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.measured[node], f.rtt = string(answer), max(f.rtt, rtt)
}

// At least 99 % of the messages must reach each live node, and replaced messages none.
// Each node must get full exchanges, and the round trip and payload of each probe. One of
// five nodes fails before the first message.
func TestPiggyback(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		var riders []*recorder
		for i := 1; i <= 5; i++ {
			riders = append(riders, &recorder{own: fmt.Sprint("n", i), heard: map[string]int{}, all: map[string]int{}, measured: map[string]string{}})
		}
		nodes := five(t, net, options{piggyback: func(i int) Piggyback { return riders[i-1] }})
		for i, f := range riders {
			f.gossip = nodes[i].Gossip
		}
		advance(5 * time.Second)
		net.Kill("n5") // memberlist continues to send to it for a while
		const messages = 200
		for i := range messages {
			nodes[2].Broadcast("n3", func() []byte { return []byte("n3 was here") })
			nodes[2].Broadcast("n3", func() []byte { return fmt.Appendf(nil, "n3 here, %d", i) })
			advance(time.Second)
		}
		stopAll(nodes...)
		missed := 0 // a few messages may be missed
		for i, f := range riders[:4] {
			f.mu.Lock() // a probe of memberlist may end after its node
			if i != 2 {
				missed += messages - len(f.heard)
			}
			if f.heard["n3 was here"] != 0 {
				t.Errorf("%s heard what was replaced", f.own)
			}
			if len(f.all) == 0 || len(f.measured) != 4 || f.rtt < 2*time.Millisecond || f.rtt > 3*time.Millisecond {
				t.Errorf("%s was given %v and measured %v, at most %v", f.own, f.all, f.measured, f.rtt)
			}
			for node, answer := range f.measured {
				if answer != "answer of "+node {
					t.Errorf("%s got %q from %s", f.own, answer, node)
				}
			}
			f.mu.Unlock()
		}
		if missed > 3*messages/100 {
			t.Errorf("%d of %d were missed", missed, 3*messages)
		}
	})
}

// Messages that every node sends every five seconds, as telemetry does, must reach the others while
// they add few packets to the two a second of a node's probes.
func TestMessagesTravelWithProbes(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		var riders []*recorder
		for i := 1; i <= 5; i++ {
			riders = append(riders, &recorder{
				own: fmt.Sprint("n", i), heard: map[string]int{}, all: map[string]int{}, measured: map[string]string{},
			})
		}
		nodes := five(t, net, options{timing: LANTiming(), piggyback: func(i int) Piggyback { return riders[i-1] }})
		for i, f := range riders {
			f.gossip = nodes[i].Gossip
		}
		advance(5 * time.Second)
		packets := func() (sum uint64) {
			for _, n := range nodes {
				sum += n.Packets()
			}
			return sum
		}
		const seconds = 100
		before := packets()
		for i := range seconds {
			n := nodes[i%len(nodes)]
			n.Broadcast(n.id, func() []byte { return fmt.Appendf(nil, "%s here, %d", n.id, i) })
			advance(time.Second)
		}
		if each := float64(packets()-before) / float64(seconds*len(nodes)); each > 3.5 {
			t.Errorf("each node got %.1f packets a second, want at most 3.5", each)
		}
		advance(3 * time.Second)
		stopAll(nodes...)
		for _, f := range riders {
			f.mu.Lock()
			others := 0
			for message := range f.heard {
				if message[:2] != f.own {
					others++
				}
			}
			f.mu.Unlock()
			if sent := seconds * 4 / 5; others < sent*9/10 {
				t.Errorf("%s heard %d of %d messages", f.own, others, sent)
			}
		}
	})
}
