package agent

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

func joinThrough(seeds ...string) func(*Config) {
	return func(c *Config) {
		c.BootstrapExpect = 0
		c.Join = seeds
	}
}

func bootstrapAlone(c *Config) {
	c.BootstrapExpect = 1
	c.Join = nil
}

func gossipKeyOf(b byte) func(*Config) {
	return func(c *Config) { c.GossipKey = bytes.Repeat([]byte{b}, 32) }
}

// explains starts node i with the seeds in want. After 5 s, its status, /readyz and log must have the
// answer of each.
func (w *world) explains(i int, want map[string]string, change ...func(*Config)) {
	w.t.Helper()
	var seeds []string
	for seed := range want {
		seeds = append(seeds, seed)
	}
	before := len(w.logs.String())
	m := w.start(i, append([]func(*Config){joinThrough(seeds...)}, change...)...)
	w.pass(5 * time.Second)
	logs := w.logs.String()[before:]
	scheme := "http://"
	if m.ports.http != nil {
		scheme = "https://"
	}
	web := &http.Transport{DialContext: w.web.DialContext}
	web.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	defer web.CloseIdleConnections()
	c, err := client.New([]string{scheme + nodeIP(i) + ":7401"},
		client.WithHTTPClient(&http.Client{Transport: web}), client.WithRetry(0))
	if err != nil {
		w.t.Fatal(err)
	}
	status, err := c.Status(w.t.Context(), client.At(api.Stale))
	if err != nil || status.Join == nil || len(status.Join.Seeds) != len(want) {
		w.t.Fatalf("n%d has the status %+v, %v", i, status, err)
	}
	ready := c.Ready(w.t.Context(), false)
	for at, s := range status.Join.Seeds {
		if s.Code != want[s.Seed] {
			w.t.Errorf("n%d: got %+v, want %s", i, s, want[s.Seed])
		}
		if f := status.Findings[1+at]; !strings.Contains(f.Title, s.Seed) {
			w.t.Errorf("n%d: the finding about %s is %+v", i, s.Seed, f)
		}
		if ready == nil || !strings.Contains(ready.Error(), s.Seed+": "+s.Code) {
			w.t.Errorf("n%d: /readyz says nothing of %s: %v", i, s.Seed, ready)
		}
		if n := strings.Count(logs, "seed="+s.Seed+" code="+s.Code); n != 1 {
			w.t.Errorf("n%d has logged %+v %d times", i, s, n)
		}
	}
	m.Kill()
	<-m.done
}

// greeter runs another program, which greets and then only reads.
func (w *world) greeter(ip, greeting string) {
	ln, err := w.net.Host(ip, ip).Listen(net.JoinHostPort(ip, "22"))
	if err != nil {
		w.t.Fatal(err)
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_, _ = io.WriteString(conn, greeting)
				_, _ = io.Copy(io.Discard, conn)
			}()
		}
	}()
}

// A node with wrong seeds of all kinds at once must explain each within 5 s, with and without TLS.
func TestWrongSeedsAreExplained(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.audit.Allow("one-cluster")
		w.pass(time.Hour)
		dir := filepath.Join(w.root, "tls")
		ours := keyed(t, dir, 300, "n2", "n11")
		short := keyed(t, dir, 1, "n6")
		theirs := keyed(t, filepath.Join(w.root, "other"), 300, "n5")
		w.pass(24*time.Hour - 5*time.Second)
		w.start(1, bootstrapAlone, gossipKeyOf(1))
		w.start(2, bootstrapAlone, ours("n2"))
		w.start(3, bootstrapAlone, func(c *Config) { c.Cluster = "other" })
		w.start(4, func(c *Config) { c.Join = []string{"10.0.0.1:8"} })
		w.start(5, bootstrapAlone, theirs("n5"))
		w.start(6, bootstrapAlone, short("n6"))
		w.greeter("10.0.1.1", "SSH-2.0-test\r\n")
		w.greeter("10.0.1.2", "")
		w.greeter("10.0.1.3", "")
		w.net.Host("n10", nodeIP(10))
		w.net.Cut("n10", "10.0.1.3")
		w.pass(10 * time.Second)
		w.explains(10, map[string]string{
			"10.0.0.1:7400": "gossip-key-missing", "10.0.0.1:7401": "api-port", "10.0.0.1:9": "connection-refused",
			"10.0.0.2:7400": "tls-missing", "10.0.0.2:7401": "api-port", "10.0.0.3:7400": "other-cluster",
			"10.0.0.4:7400": "no-cluster", "10.0.0.10:7400": "self", "typo.test:7400": "unresolved",
			"10.0.1.1:22": "other-program", "10.0.1.2:22": "no-answer", "10.0.1.3:22": "no-answer",
		})
		w.explains(11, map[string]string{
			"10.0.0.1:7400": "tls-unexpected", "10.0.0.1:7401": "api-port", "10.0.0.2:7401": "api-port",
			"10.0.0.5:7400": "other-ca", "10.0.0.5:7401": "api-port", "10.0.0.6:7400": "certificate-expired",
			"10.0.1.1:22": "other-program", "10.0.1.2:22": "no-answer",
		}, ours("n11"))
		w.explains(12, map[string]string{
			"10.0.0.1:7400": "gossip-key-differs", "10.0.0.4:7400": "gossip-key-unexpected",
		}, gossipKeyOf(2))
	})
}

// A node must say that the leader refuses its id, and that its seed has lost its leader.
func TestRefusedJoinIsExplained(t *testing.T) {
	inBubble(t, func(_ *testing.T, w *world) {
		w.startAll()
		w.explains(4, map[string]string{"10.0.0.1:7400": "not-admitted", "10.0.0.2:7400": "not-admitted"},
			func(c *Config) { c.Node = "n3" })
		w.agents["n2"].Kill()
		w.agents["n3"].Kill()
		w.pass(10 * time.Second)
		w.explains(5, map[string]string{"10.0.0.1:7400": "no-leader"})
	})
}
