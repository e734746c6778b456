//go:build browser

package browser

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// cluster is a cluster of five real nodes.
type cluster struct {
	t    *testing.T
	pids map[string]string // by node
	http map[string]string // addresses by node
	lead string
}

// program returns the path of the program to test, or skips the test.
func program(t *testing.T) string {
	t.Helper()
	bin := os.Getenv("HOLDFAST_BIN")
	if bin == "" {
		t.Skip("HOLDFAST_BIN does not name the program: use make browser")
	}
	return bin
}

// basePort returns the first of the ports that clusters may use.
func basePort(t *testing.T) int {
	t.Helper()
	port, err := strconv.Atoi(cmp.Or(os.Getenv("HOLDFAST_PORT"), "28500"))
	if err != nil {
		t.Fatalf("HOLDFAST_PORT: %v", err)
	}
	return port
}

// start starts the program in HOLDFAST_BIN with five nodes. Their heartbeat is long, because machines
// that run tests may be busy. A leader that is killed is replaced at once all the same.
func start(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, pids: map[string]string{}, http: map[string]string{}}
	args := []string{
		"dev", "--nodes", "5", "--base-port", strconv.Itoa(basePort(t)), "--data-dir", t.TempDir(),
		"--", "--zone", "z{i}", "--profile", "wan", "--disk-reserve", "1MiB", "--service", "sleep infinity",
	}
	cmd := exec.Command(program(t), args...) //nolint:noctx // it ends with the signal below
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	procs.Start(t, procs.Spec{Cmd: cmd, EndSignal: syscall.SIGINT})
	line := regexp.MustCompile(`^(n\d)\s+(\d+)\s+(\w+)\s+(http://\S+)`)
	lines := bufio.NewScanner(out)
	for len(c.pids) < 5 && lines.Scan() {
		if m := line.FindStringSubmatch(lines.Text()); m != nil {
			c.pids[m[1]], c.http[m[1]] = m[2], m[4]
			if m[3] == "leader" {
				c.lead = m[1]
			}
		}
	}
	if len(c.pids) < 5 {
		t.Fatalf("holdfast dev has not shown five nodes: %v", lines.Err())
	}
	go func() { _, _ = io.Copy(io.Discard, out) }()
	return c
}

// serve asks every node what its service owns, until the test ends. The process that the node
// itself has started only sleeps.
func (c *cluster) serve() {
	c.t.Helper()
	for node := range c.http {
		c.serveOn(node)
	}
}

// serveOn is serve for one node.
func (c *cluster) serveOn(node string) {
	c.t.Helper()
	own, err := client.New([]string{c.http[node]})
	if err != nil {
		c.t.Fatal(err)
	}
	go func() {
		ask, revision := api.OwnershipRequest{Process: "00000000-0000-4000-8000-00000000000" + node[1:]}, uint64(0)
		for c.t.Context().Err() == nil {
			answer, err := own.Ownership(c.t.Context(), node, ask, client.After(revision, time.Second))
			if err != nil {
				continue // the client has tried for a while, and the node may be gone
			}
			revision, ask.Released = answer.Revision, nil
			for _, o := range answer.Owned {
				if o.Yield {
					ask.Released = append(ask.Released, api.OwnedChain{Chain: o.Chain, Token: o.Token})
				}
			}
		}
	}()
}

// kill ends the processes of nodes with kill -9.
func (c *cluster) kill(nodes ...string) {
	c.t.Helper()
	for _, n := range nodes {
		if err := exec.CommandContext(c.t.Context(), "kill", "-9", c.pids[n]).Run(); err != nil {
			c.t.Fatal(err)
		}
		delete(c.http, n)
	}
}

// follower returns a node that does not lead.
func (c *cluster) follower() string {
	if c.lead == "n2" {
		return "n3"
	}
	return "n2"
}

// leader returns the node that leads now.
func (c *cluster) leader() string {
	c.t.Helper()
	for _, address := range c.http {
		var s api.ClusterStatus
		if err := json.Unmarshal(c.get(address+"/v1/status?consistency=leader"), &s); err != nil || s.Leader == nil {
			c.t.Fatalf("no leader: %v", err)
		}
		return s.Leader.Node
	}
	return ""
}

func (c *cluster) get(address string) []byte {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, address, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return text
}

func (c *cluster) send(method, path, body string) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), method, c.http[c.follower()]+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer answer.Body.Close()
	if text, _ := io.ReadAll(answer.Body); answer.StatusCode >= 300 {
		c.t.Fatalf("%s %s: %s %s", method, path, answer.Status, text)
	}
}
