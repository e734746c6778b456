package agent

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/placement"
)

// named configures a node as deploy/kubernetes.yaml does. Its name must be set with DNS.
func named(c *Config) {
	c.Listen, c.Advertise = "0.0.0.0:7400", c.Node+".test:7400"
	c.Join = []string{"n1.test:7400", "n2.test:7400", "n3.test:7400"}
}

// publish makes the names of machines resolve.
func (w *world) publish(machines ...int) {
	for _, i := range machines {
		w.net.DNS(fmt.Sprintf("n%d.test", i), nodeIP(i))
	}
}

// gossips waits until all three nodes hear each other.
func (w *world) gossips() {
	w.t.Helper()
	w.until("all gossip", func() bool {
		heard := 0
		for _, m := range w.agents {
			heard += len(m.Node().Heard())
		}
		return heard == 9
	})
}

// restartThird kills machine 3 and starts it at an IP address.
func (w *world) restartThird(ip string) {
	w.agents["n3"].Kill()
	<-w.agents["n3"].done
	w.agents["n3"].cancel()
	w.net.Move("n3", nodeIP(3)) // where start expects it
	w.start(3, named, func(c *Config) {
		w.net.Move("n3", ip)
		c.HTTP = ip + ":7401"
	})
	w.until("n3 has started", func() bool { return w.agents["n3"].Node() != nil })
}

// A cluster that advertises names must go on through every kind of DNS outage, and say so. A node that
// restarts meanwhile must come back, even at a new address.
func TestDNSOutage(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.publish(1, 2, 3)
		w.startAll(named)
		w.chain("c", 3)
		for _, outage := range []struct {
			how       simnet.Outage
			cause, ip string
		}{
			{simnet.ServerFailure, "the name server fails", nodeIP(3)},
			{simnet.Silence, "the name server does not answer", nodeIP(3)},
			{simnet.NoSuchHost, "no such host", nodeIP(7)},
		} {
			w.net.FailDNS(outage.how)
			term := w.leader().Node().Status().Term
			w.pass(15 * time.Second)
			if got := w.own("n1"); !strings.Contains(got, "n1.test does not resolve ("+outage.cause) || w.leader().Node().Status().Term != term {
				t.Errorf("%s: an election, or n1 says %s", outage.cause, got)
			}
			w.restartThird(outage.ip)
			w.until("n3 is ready", func() bool { return w.agents["n3"].Node().Status().Ready })
			w.gossips()
			for name := range w.agents {
				content := []byte(name + outage.cause)
				if _, err := w.client(name).PutContent(t.Context(), "c", bytes.NewReader(content), int64(len(content))); err != nil {
					t.Fatalf("%s: through %s: %v", outage.cause, name, err)
				}
			}
			w.healthy("c")
		}
		w.net.DNS("n3.test", nodeIP(7))
		w.net.FailDNS(simnet.NoOutage)
		w.until("all is well again", w.well)
	})
}

// A node whose own name resolves late or to its old address must run, say so, and heal when the name does.
func TestOwnNameIsWrong(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		says := func(want string) {
			t.Helper()
			w.until("n3 says "+want, func() bool { return strings.Contains(w.own("n3"), want) })
		}
		w.publish(1, 2)
		w.startAll(named)
		says("n3.test does not resolve (no such host)")
		w.gossips()
		w.publish(3)
		w.until("all is well after the name has appeared", w.well)

		w.restartThird(nodeIP(7))
		says("resolves to 10.0.0.3, which is no address of its machine")
		w.pass(15 * time.Second) // until gossip has given up the old address
		w.net.DNS("n3.test", nodeIP(7))
		w.gossips()
		w.until("all is well after the name has followed", w.well)
		if got := w.recorded("n1", placement.ConditionName); got != "" {
			t.Errorf("n1 is blamed: %s", got)
		}
	})
}
