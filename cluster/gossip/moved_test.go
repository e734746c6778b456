package gossip

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// replicated stands for the addresses in the replicated state.
type replicated struct{ addresses atomic.Pointer[[]string] }

func replicate(addresses ...string) *replicated {
	r := new(replicated)
	r.set(addresses...)
	return r
}

func (r *replicated) set(addresses ...string) { r.addresses.Store(&addresses) }
func (r *replicated) get() []string           { return *r.addresses.Load() }

// restartAt restarts nodes at other IP addresses, with n1 as their seed. The keys are the nodes' numbers.
func restartAt(t *testing.T, net *simnet.Net, nodes []*node, ips map[int]string, o options) {
	t.Helper()
	for i := range ips {
		nodes[i-1].stop()
	}
	o.seeds = []string{"n1:7400"}
	for i, ip := range ips {
		net.Move(fmt.Sprint("n", i), ip)
		o.ip = ip
		nodes[i-1] = start(t, net, i, o)
	}
}

// outdated describes each way in which a node's list of members differs from the running nodes.
func outdated(nodes []*node) (cases []string) {
	for _, n := range nodes {
		members := n.Members()
		if len(members) != len(nodes) {
			cases = append(cases, fmt.Sprintf("%s has %d members", n.id, len(members)))
			continue
		}
		for i, other := range nodes {
			if m := members[i]; !m.Alive || m.Gossip != other.addr || m.Meta.Node != other.addr {
				cases = append(cases, fmt.Sprintf("%s has %s at %q, alive: %t", n.id, other.id, m.Gossip, m.Alive))
			}
		}
	}
	return cases
}

// With the timing for production, nodes that move or exchange their addresses must become known there,
// and nobody must warn of a conflict.
func TestMovedMembers(t *testing.T) {
	for name, ips := range map[string]map[int]string{
		"unused":    {5: "10.0.0.15"},
		"exchanged": {4: "10.0.0.5", 5: "10.0.0.4"},
		"most":      {2: "10.0.0.12", 3: "10.0.0.13", 4: "10.0.0.14", 5: "10.0.0.15"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, net *simnet.Net) {
				// A node can miss any broadcast. So real nodes also have the addresses in the replicated state.
				state := replicate()
				o := options{timing: LANTiming(), known: state.get}
				nodes := five(t, net, o)
				restartAt(t, net, nodes, ips, o)
				defer stopAll(nodes...)
				began := time.Now()
				advance(3 * time.Second) // until the leader has admitted the nodes again
				var addresses []string
				for _, n := range nodes {
					addresses = append(addresses, n.addr)
				}
				state.set(addresses...)

				for ; len(outdated(nodes)) > 0; advance(50 * time.Millisecond) {
					if time.Since(began) > 25*time.Second {
						t.Fatalf("the new addresses are not known everywhere: %q\n%s", outdated(nodes), nodes[0].log)
					}
				}
				t.Logf("known after %v", time.Since(began))

				advance(time.Minute)
				if cases := outdated(nodes); len(cases) > 0 {
					t.Errorf("the new addresses are lost again: %q", cases)
				}
				for _, n := range nodes {
					log := n.log.String()
					if strings.Contains(log, "two nodes") || strings.Contains(log, "Conflicting") {
						t.Errorf("%s warns:\n%s", n.id, log)
					}
				}
			})
		})
	}
}

// A moved member must answer its seed's pings before memberlist has given up the old address. memberlist must
// have the new one as soon as it has.
func TestMovedMemberIsFollowedAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		o := options{timing: LANTiming(), known: replicate("10.0.0.15:7400").get}
		nodes := five(t, net, o)
		restartAt(t, net, nodes, map[int]string{5: "10.0.0.15"}, o)
		defer stopAll(nodes...)
		seed := nodes[0]
		advance(3 * time.Second)
		if !seed.Ping(t.Context(), "n5", "") {
			t.Errorf("n1 pings n5 at %s", seed.member("n5").Gossip)
		}

		list := seed.memberlist.Load()
		for began := time.Now(); time.Since(began) < time.Minute; advance(50 * time.Millisecond) {
			if list.NumMembers() < 5 {
				advance(100 * time.Millisecond)
				if list.NumMembers() < 5 {
					t.Fatalf("n1 has not contacted n5:\n%s", seed.log)
				}
			}
		}
		if !strings.Contains(seed.log.String(), "Updating address") {
			t.Errorf("memberlist still has the old address:\n%s", seed.log)
		}
	})
}

// A member that fails right after it has moved must be found dead.
func TestMovedMemberFails(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		o := options{known: replicate("10.0.0.15:7400").get}
		nodes := five(t, net, o)
		restartAt(t, net, nodes, map[int]string{5: "10.0.0.15"}, o)
		defer stopAll(nodes...)
		for began := time.Now(); nodes[0].member("n5").Gossip != nodes[4].addr; advance(10 * time.Millisecond) {
			if time.Since(began) > 10*time.Second {
				t.Fatal("n1 does not list n5 at its new address")
			}
		}
		net.Kill("n5")
		await(t, 10*time.Second, "n1 n2 n3 n4", nodes[:4]...)
	})
}

// startNamed starts n1 to n4, and n5 with the host name "five" as its node address.
func startNamed(t *testing.T, net *simnet.Net, o options) []*node {
	t.Helper()
	net.DNS("five", "10.0.0.5")
	o.seeds = []string{"n1:7400"}
	var nodes []*node
	for i := 1; i <= 4; i++ {
		nodes = append(nodes, start(t, net, i, o))
	}
	o.advertise = "five:7400"
	nodes = append(nodes, start(t, net, 5, o))
	await(t, 10*time.Second, "n1 n2 n3 n4 n5", nodes...)
	return nodes
}

// A member that keeps its host name must be followed to the address that the name has now.
func TestMovedMemberKeepsItsName(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		o := options{timing: LANTiming(), known: replicate("five:7400").get}
		nodes := startNamed(t, net, o)
		net.DNS("five", "10.0.0.15")
		o.advertise = "five:7400"
		restartAt(t, net, nodes, map[int]string{5: "10.0.0.15"}, o)
		defer stopAll(nodes...)
		advance(3 * time.Second)
		if got := nodes[0].member("n5").Gossip; got != "10.0.0.15:7400" {
			t.Errorf("n1 lists n5 at %s", got)
		}
	})
}

// The old addresses of two members stay known if they exchange them. Both must be followed all the same.
func TestExchangedMembersAreFollowedAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		timing := LANTiming()
		timing.SuspicionMult = 100 // memberlist does not give up the old addresses during the test
		o := options{timing: timing, known: replicate("10.0.0.4:7400", "10.0.0.5:7400").get}
		nodes := five(t, net, o)
		restartAt(t, net, nodes, map[int]string{4: "10.0.0.5", 5: "10.0.0.4"}, o)
		defer stopAll(nodes...)
		advance(3 * time.Second)
		for _, n := range nodes[3:] {
			if got := nodes[0].member(n.id).Gossip; got != n.addr {
				t.Errorf("n1 lists %s at %s", n.id, got)
			}
		}
	})
}

// A member that cannot reach a node must not take the node's copy for it, and must warn of the copy. That holds even if
// the cluster knows the copy's address.
func TestCopyOfUnreachableMember(t *testing.T) {
	for name, c := range map[string]struct {
		known     []string
		advertise string // of the copy
		dns       []string
	}{
		"unknown address":          {known: []string{"five:7400"}},
		"another member's address": {known: []string{"five:7400", "10.0.0.15:7400"}},
		"same host name":           {known: []string{"five:7400"}, advertise: "five:7400"},
		"host name of both": {
			known: []string{"five:7400"}, advertise: "five:7400", dns: []string{"10.0.0.5", "10.0.0.15"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, net *simnet.Net) {
				o := options{timing: LANTiming(), known: replicate(c.known...).get}
				nodes := startNamed(t, net, o)
				a := nodes[0]
				net.Cut("n1", "n5")
				net.Host("elsewhere", "10.0.0.15")
				net.HostsFile("elsewhere", "five", "10.0.0.15")
				o.host, o.ip, o.seeds = "elsewhere", "10.0.0.15", []string{"n1:7400"}
				o.advertise = c.advertise
				twin := start(t, net, 5, o)
				defer stopAll(append(nodes, twin)...)
				if c.dns != nil {
					net.DNS("five", c.dns...)
				}

				for began := time.Now(); !strings.Contains(a.log.String(), "used by two nodes"); advance(time.Second) {
					if got := a.member("n5").Gossip; got != "10.0.0.5:7400" {
						t.Fatalf("n1 lists n5 at %s", got)
					}
					if time.Since(began) > 10*time.Minute {
						t.Fatalf("n1 does not warn:\n%s", a.log)
					}
				}
			})
		})
	}
}

// twoAndACopy starts n1, n2, and then a copy of n2 at 10.0.0.12.
func twoAndACopy(t *testing.T, net *simnet.Net, state *replicated) (a, original, twin *node) {
	t.Helper()
	timing := LocalTiming()
	timing.SuspicionMult = 100 // memberlist does not give up the original during the test
	o := options{timing: timing, seeds: []string{"n1:7400"}, known: state.get}
	a = start(t, net, 1, o)
	original = start(t, net, 2, o)
	await(t, 10*time.Second, "n1 n2", a, original)
	o.host, o.ip = "elsewhere", "10.0.0.12"
	return a, original, start(t, net, 2, o)
}

// Even if the cluster knows its address, the copy of a node must not take the node's place while the node answers.
// If it does so while the node is unreachable for a moment, it must lose the place again.
func TestCopyOfMember(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		state := replicate("10.0.0.12:7400")
		a, original, twin := twoAndACopy(t, net, state)
		defer stopAll(a, original, twin)
		listed := func() (addresses []string) { // during the next five seconds
			for range 100 {
				advance(50 * time.Millisecond)
				addresses = append(addresses, a.member("n2").Gossip)
			}
			return slices.Compact(addresses)
		}

		if got := listed(); !slices.Equal(got, []string{original.addr}) {
			t.Fatalf("while the original answers, n1 lists n2 at %v", got)
		}
		net.Partition([]string{"n1"})
		if got := listed(); !slices.Equal(got, []string{original.addr}) {
			t.Fatalf("while neither answers, n1 lists n2 at %v", got)
		}
		net.Heal()
		net.Partition([]string{"n2"})
		if got := listed(); got[len(got)-1] != twin.addr {
			t.Fatalf("while only the copy answers, n1 lists n2 at %v", got)
		}
		net.Heal()
		if got := listed(); got[len(got)-1] != original.addr {
			t.Fatalf("after the original has returned, n1 lists n2 at %v", got)
		}
		net.Partition([]string{"n2"})
		if got := listed(); got[len(got)-1] != twin.addr {
			t.Fatalf("while only the copy answers again, n1 lists n2 at %v", got)
		}
		state.set(original.addr)
		if got := listed(); got[len(got)-1] != original.addr {
			t.Errorf("after the cluster has dropped the copy's address, n1 lists n2 at %v", got)
		}
	})
}

// A member's second address is checked once per round.
func TestAddressChecksAreSpaced(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		const rounds = 5
		a, original, twin := twoAndACopy(t, net, replicate("10.0.0.12:7400"))
		defer stopAll(a, original, twin)

		advance(rounds * LocalTiming().Rejoin)
		if got := twin.checks.Load(); got < rounds-1 || got > rounds+1 {
			t.Errorf("the second address was checked %d times in %d rounds", got, rounds)
		}
	})
}

// Config.Known need not be safe for concurrent use. Only the race detector fails this test.
func TestKnownIsCalledSerially(t *testing.T) {
	bubble(t, func(t *testing.T, net *simnet.Net) {
		var buffer []string
		known := func() []string {
			buffer = append(buffer[:0], "10.0.0.12:7400")
			return buffer
		}
		a := start(t, net, 1, options{known: known})
		o := options{seeds: []string{"n1:7400"}}
		original := start(t, net, 2, o)
		await(t, 10*time.Second, "n1 n2", a, original)
		o.host, o.ip = "elsewhere", "10.0.0.12"
		twin := start(t, net, 2, o)
		defer stopAll(a, original, twin)

		advance(time.Minute)
		if twin.checks.Load() == 0 {
			t.Error("n1 has not checked the second address")
		}
	})
}

// Config.Known may reuse its result, while another goroutine still reads the addresses of the call before.
func TestKnownMayReuseItsResult(t *testing.T) {
	buffer := []string{"10.0.0.1:7400"}
	g := &Gossip{cfg: Config{Known: func() []string { return buffer }}}
	addresses := g.knownAddresses()
	buffer[0] = "10.0.0.2:7400"
	if addresses[0] != "10.0.0.1:7400" {
		t.Errorf("the addresses have changed to %v", addresses)
	}
}
