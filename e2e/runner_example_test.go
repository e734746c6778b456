//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// runnerExample is the program that docs/reference/protocols.md#runner describes.
const runnerExample = "../examples/runner/runner.py"

// TestRunnerExample: the example service keeps the copies that its nodes are assigned. A
// shard that is moved arrives with its bytes and leaves the old node. If a killed runner
// has lost a copy, it is replaced.
func TestRunnerExample(t *testing.T) {
	t.Parallel()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("no python3 on this machine")
	}
	m := prepare(t, t.TempDir(), 3)
	service := map[string]string{"n1": m.node(4), "n2": m.http(4), "n3": m.node(5)}
	runners := map[string]*procs.Process{}
	run := func(i int) {
		id := fmt.Sprintf("n%d", i)
		cmd := exec.Command(python, runnerExample, id, "http://"+m.http(i), m.copies(i), service[id])
		runners[id] = procs.Start(t, procs.Spec{Cmd: cmd})
	}
	for i := 1; i <= 3; i++ {
		m.extra = []string{"--runner", "external", "--service-addr", service[fmt.Sprintf("n%d", i)]}
		m.start(i)
		run(i)
	}
	c := m.clients(1, 2, 3)
	m.eventually(time.Minute, "the shard is created", func() error {
		_, err := c.PutChain(t.Context(), "room", chainSpec(2))
		return err
	})
	heldBy := func() (holders []string, err error) {
		chain, err := c.Chain(t.Context(), "room")
		if err != nil {
			return nil, err
		}
		for _, h := range chain.Holders {
			holders = append(holders, h.Node)
		}
		if chain.Health != "healthy" || len(holders) != 2 {
			err = fmt.Errorf("the shard is %s on %v", chain.Health, holders)
		}
		return holders, err
	}
	var holders []string
	healthy := func() (err error) { holders, err = heldBy(); return err }
	m.eventually(time.Minute, "two nodes have the shard", healthy)
	data := read(t, service[holders[0]])

	from, free := holders[0], "n1"
	for id := range service {
		if id != holders[0] && id != holders[1] {
			free = id
		}
	}
	m.eventually(time.Minute, "the move is accepted", func() error { // refused until the node has sent its inventory
		_, err := c.Move(t.Context(), "room", from, free, "test")
		return err
	})
	m.eventually(time.Minute, "the shard has moved", func() error {
		if err := healthy(); err != nil || holders[0] == from || holders[1] == from {
			return errors.Join(err, fmt.Errorf("the shard is on %v", holders))
		}
		return nil
	})
	if got := read(t, service[free]); got != data {
		t.Errorf("node %s serves %q, the shard was %q", free, got, data)
	}

	var i int
	if _, err := fmt.Sscanf(free, "n%d", &i); err != nil {
		t.Fatal(err)
	}
	runners[free].Kill()
	if err := os.RemoveAll(m.copies(i)); err != nil {
		t.Fatal(err)
	}
	run(i)
	m.eventually(time.Minute, "the lost copy is replaced", func() error {
		err := healthy()
		for _, id := range holders {
			if files, _ := filepath.Glob(filepath.Join(m.dir, "copies-"+id, "room@*")); len(files) != 1 {
				err = errors.Join(err, fmt.Errorf("%s has %v", id, files))
			}
		}
		return err
	})
}

// TestRunnerExampleAfterCrash: a node keeps the copy of a shard that it owned when it crashed. When the shard
// returns, that copy is gone before the new one counts, so nobody reads or copies the old bytes. That needs no
// inventory, which would be slow on a large disk.
func TestRunnerExampleAfterCrash(t *testing.T) {
	t.Parallel()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("no python3 on this machine")
	}
	m := prepare(t, t.TempDir(), 3)
	service := map[int]string{1: m.node(4), 2: m.http(4), 3: m.node(5)}
	start := func(i int) {
		m.extra = []string{"--runner", "external", "--service-addr", service[i], "--service", python + " " + ownerExample}
		m.start(i)
	}
	number := map[string]int{"n1": 1, "n2": 2, "n3": 3}
	for id, i := range number {
		start(i)
		cmd := exec.Command(python, runnerExample, id, hideInventoryRequests(t, m.http(i)), m.copies(i), service[i])
		procs.Start(t, procs.Spec{Cmd: cmd})
	}
	c := m.clients(1, 2, 3)
	m.eventually(time.Minute, "the shard is created", func() error {
		_, err := c.PutChain(t.Context(), "room", api.Spec{Desired: new(2), Owned: new(true)})
		return err
	})
	m.set(map[string]any{"repair_delay": "1s"})
	var chain *api.Chain
	await := func(what string, holds func() bool) {
		m.eventually(2*time.Minute, what, func() (err error) {
			if chain, err = c.Chain(t.Context(), "room"); err == nil && !holds() {
				err = fmt.Errorf("the shard is %+v", chain)
			}
			return err
		})
	}
	files := func(node string) []string {
		names, _ := filepath.Glob(filepath.Join(m.copies(number[node]), "room@*"))
		return names
	}

	await("the shard has an owner", func() bool {
		return chain.Health == "healthy" && chain.Owner != nil && chain.Owner.Node != ""
	})
	crashed := chain.Owner.Node
	data := read(t, service[number[crashed]])
	if err := os.WriteFile(files(crashed)[0], []byte("unsaved"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.kill(number[crashed])
	isThere := func(h api.Holder) bool { return h.Node == crashed }
	await("the shard is repaired", func() bool {
		return chain.Health == "healthy" && !slices.ContainsFunc(chain.Holders, isThere)
	})

	start(number[crashed])
	m.eventually(time.Minute, "the move is accepted", func() error { // refused until the node has sent its inventory
		_, err := c.Move(t.Context(), "room", chain.Holders[0].Node, crashed, "test")
		return err
	})
	await("the new copy counts", func() bool {
		return slices.ContainsFunc(chain.Holders, func(h api.Holder) bool { return isThere(h) && h.Phase == "ready" })
	})
	if got := read(t, service[number[crashed]]); got != data || len(files(crashed)) != 1 {
		t.Errorf("node %s has %v and serves %q, want one file with %q", crashed, files(crashed), got, data)
	}
}

// hideInventoryRequests returns the URL of a proxy to an agent. A runner that has assignments is not told through it
// that an inventory is wanted.
func hideInventoryRequests(t *testing.T, agent string) string {
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:  func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: agent}) },
		ErrorLog: log.New(io.Discard, "", 0), // the agent may be down
		ModifyResponse: func(answer *http.Response) error {
			body, err := io.ReadAll(answer.Body)
			var a api.Assignments
			if json.Unmarshal(body, &a) == nil && len(a.Assignments) > 0 {
				a.Wanted = false
				body, err = json.Marshal(a)
			}
			err = errors.Join(err, answer.Body.Close())
			answer.Header.Del("Content-Length")
			answer.Body = io.NopCloser(bytes.NewReader(body))
			return err
		},
	})
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// TestRunnerExampleServesNewestCopy: a pull that was called off can leave a file, which stays until the next inventory.
// The example does not take that for the copy that it has made since.
func TestRunnerExampleServesNewestCopy(t *testing.T) {
	t.Parallel()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("no python3 on this machine")
	}
	m := prepare(t, t.TempDir(), 1)
	folder, service := t.TempDir(), m.node(2)
	for _, epoch := range []string{"7", "8", "9", "10", "11", "50", "100", "12", "13", "20", "98", "99"} {
		if err := os.WriteFile(filepath.Join(folder, "room@"+epoch), []byte(epoch), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(python, runnerExample, "n1", "http://"+m.http(1), folder, service) // it serves without its agent
	procs.Start(t, procs.Spec{Cmd: cmd})
	m.eventually(time.Minute, "the example listens", func() error {
		conn, err := net.Dial("tcp", service)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if got := read(t, service); got != "100" {
		t.Errorf("the example serves the copy of epoch %s, want 100", got)
	}
}

// copies returns the directory in which the example keeps the copies of node i.
func (m *machines) copies(i int) string { return filepath.Join(m.dir, fmt.Sprintf("copies-n%d", i)) }

// read returns what a service serves for the shard.
func read(t *testing.T, address string) string {
	t.Helper()
	answer, err := http.Get("http://" + address + "/room")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("GET /room at %s: %s, %v", address, answer.Status, err)
	}
	return string(data)
}
