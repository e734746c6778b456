package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// startAgent runs an agent with a file of settings until its API is up. It returns the log, whose first
// line has all settings. The data directory is "data" below the working directory, unless the file has one.
func startAgent(t *testing.T, settings string) ran {
	t.Helper()
	if !strings.Contains(settings, "data-dir") {
		settings = "data-dir: data\n" + settings
	}
	if err := os.WriteFile("agent.yaml", []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var log strings.Builder
	now := make(chan struct{})
	kill := sync.OnceFunc(func() { stop(); close(now) })
	home, _ := filepath.Abs("home")
	p := &kit.Program{
		Environ: []string{"HOME=" + home, "GOGC=100"}, Now: now, Hostname: func() (string, error) { return "Host-1", nil },
		Stderr: writerFunc(func(line []byte) (int, error) {
			if strings.Contains(string(line), "starting") {
				kill()
			}
			return log.Write(line)
		}),
	}
	code := run(ctx, p,
		[]string{"agent", "--config", "agent.yaml", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--profile", "local"})
	return ran{code: code, err: log.String()}
}

func (r ran) mustLog(t *testing.T, code int, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if r.code != code || !strings.Contains(r.err, text) {
			t.Fatalf("exit code %d, want %d and %q in:\n%s", r.code, code, text, r.err)
		}
	}
}

// Settings mean what a person means: text as typed, decimal numbers, lists with commas, all documents.
func TestSettingsAsTyped(t *testing.T) {
	t.Chdir(t.TempDir())
	long := strings.Repeat("Name-of-a-machine.", 13) + "example"
	startAgent(t, "bootstrap-expect: 1\nnode-id: 010\nzone: no\ncluster: 1.10\nmax-pulls: 010\ninsecure: yes\nrack: "+long+"\n"+
		"label:\n- {version: 1.10, on: yes}\n- disk=ssd, shelf=07\n- note=a, b\n---\ncontent-dir: ~/content\ncapacity: 0x400\n"+
		"http-advertise: "+long+":1\n").
		mustLog(t, 0, " node-id=010 ", " zone=no", " cluster=1.10 ", " max-pulls=10 ", " insecure=true ", " capacity=1KiB ",
			`label="on=yes,version=1.10,disk=ssd,shelf=07,note=a, b"`, "/home/content ", "starting")
	for settings, want := range map[string]string{
		"zone: a\n---\nzone: b":    `agent.yaml: line 4: key "zone" already set in line 2`,
		"Node_ID: a":               `line 2: "Node_ID" is not a flag of this command; did you mean "node-id"?`,
		"label: {disk: ssd,nvme}":  `line 2: label: "nvme": a value is missing`,
		"content-dir: ~ann/copies": "line 2: content-dir: \"~ann/copies\": ~USER is not expanded",
	} {
		startAgent(t, settings).mustLog(t, 2, want)
	}
}

// A node whose data directory has a misread id or cluster name starts with the unchanged file, and says
// what to write.
func TestMisreadIdentityIsKept(t *testing.T) {
	for _, c := range []struct{ settings, dir, node, cluster, want string }{
		{"node-id: 010\ncluster: no", "data", "8", "false", "write node-id: '8'"},
		{"---\nnode-id: n1\ncluster: prod", "data", "host-1", "holdfast", "write cluster: 'holdfast'"},
		{"node-id: HOST-1", "data", "host-1", "holdfast", "write node-id: 'host-1'"},
		{"data-dir: ~/d\nnode-id: 1.10", "~/d", "1.1", "holdfast", "a directory named ~"},
		{"data-dir: $HOME/d\nnode-id: n1", "$HOME/d", "n1", "holdfast", "created a directory of that name"},
		{"data-dir: 010\nnode-id: 010", "8", "8", "holdfast", "write data-dir: '8'"},
	} {
		t.Chdir(t.TempDir())
		dir, err := datadir.Open(c.dir, datadir.Options{})
		if err == nil {
			err = errors.Join(dir.BindNode(c.node), dir.BindName(c.cluster), dir.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		startAgent(t, "bootstrap-expect: 1\n"+c.settings).
			mustLog(t, 0, c.want, " node-id="+c.node+" ", " cluster="+c.cluster+" ", " data-dir="+c.dir+" ")
		if c.node == "8" && c.dir == "data" {
			startAgent(t, "bootstrap-expect: 1\nnode-id: 011").mustLog(t, 1, `belongs to node "8", not to "011"`)
		}
	}
}

// A new node takes the misread name of the cluster that it joins, which it learns from a member or from
// its certificate.
func TestNewNodeJoinsMisreadCluster(t *testing.T) {
	for _, name := range []string{"false", "no"} {
		t.Chdir(t.TempDir())
		member, err := transport.New(transport.Config{
			Listen: "127.0.0.1:0", Identity: func() transport.Identity { return transport.Identity{ClusterName: name, Node: "n1"} },
		})
		if err != nil {
			t.Fatal(err)
		}
		member.Accept(transport.KindRPC)
		if err := member.Bind(); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = member.Run(ctx) })
		r := startAgent(t, "cluster: no\njoin: "+member.AdvertiseAddr())
		stop()
		running.Wait()
		r.mustLog(t, 0, " cluster="+name+" ")
	}
	if _, err := secure.Init(secure.Set{Dir: ".", Cluster: "false", Nodes: []string{"n"}, Days: 1}); err != nil {
		t.Fatal(err)
	}
	startAgent(t, "cluster: no\nbootstrap-expect: 1\ntls-ca: ca.pem\ntls-cert: n.pem\ntls-key: n-key.pem\ngossip-key-file: gossip.keys").
		mustLog(t, 0, "write cluster: 'false'")
}

// A host name of any length and letter case names the same node in all commands.
func TestHostNamesAsNodeIDs(t *testing.T) {
	t.Chdir(t.TempDir())
	long := strings.Repeat("Name-of-a-machine.", 13) + "example"
	const id = "name-of-a-machine.name-of-a-machine.name-of-a-machi-09c01fd870a5"
	if _, err := placement.ParseNodeID(id); err != nil || kit.NodeIDOf(long+"2") == id ||
		kit.NodeIDOf(strings.ToUpper(long)+".") != id {
		t.Fatalf("%s: %v", kit.NodeIDOf(long), err)
	}
	startAgent(t, "bootstrap-expect: 1\nnode-id: "+long).mustLog(t, 0, " node-id="+id)
	if r := execute(t, nil, "", "tls", "init", "--dir", ".", "--nodes", long, "--host", long); r.code != 0 ||
		!kit.Exists(id+"-key.pem") {
		t.Errorf("tls init: %+v", r)
	}
	c := newCluster(t, map[string]any{"GET /v1/nodes": api.NodeList{Nodes: []api.Node{{ID: "host-1"}, {ID: "Web"}, {ID: "web"}}}})
	for name, want := range map[string]string{"HOST-1": "host-1", "Web": "Web", long: id} {
		execute(t, c.environ(), "", "node", "show", name)
		execute(t, c.environ(), "", "chain", "list", "--owner", name)
		if asked := fmt.Sprint(c.asked); !strings.Contains(asked, "/v1/nodes/"+want) || !strings.Contains(asked, "owner="+want) {
			t.Errorf("%s: asked %s", name, asked)
		}
	}
}

// A token that a shell has read from a file works with that file's byte order mark and line end.
func TestTokenFromFile(t *testing.T) {
	var got string
	c := newCluster(t, nil)
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got = r.Header.Get("Authorization")
		w.WriteHeader(http.StatusUnauthorized)
	})
	for _, token := range []string{"\ufeffhf_a \r", "\xff\xfehf_a\r"} {
		execute(t, append(c.environ(), "HOLDFAST_TOKEN="+token), "", "node", "list")
		if got != "Bearer hf_a" {
			t.Errorf("%q is sent as %q", token, got)
		}
		got = ""
	}
}
