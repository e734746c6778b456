package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// The first 1, 3 or 5 nodes must found the cluster, and all others join them. Flags after --
// apply to all nodes.
func TestDevAgents(t *testing.T) {
	for _, c := range []struct {
		nodes, node int
		want        string
	}{
		{1, 1, "--bootstrap-expect 1"},
		{2, 1, "--bootstrap-expect 1"},
		{2, 2, "--join 127.0.0.1:7400"},
		{3, 2, "--bootstrap-expect 3 --join 127.0.0.1:7400 --join 127.0.0.1:7404"},
		{4, 3, "--bootstrap-expect 3 --join 127.0.0.1:7400 --join 127.0.0.1:7402"},
		{4, 4, "--join 127.0.0.1:7400 --join 127.0.0.1:7402 --join 127.0.0.1:7404"},
		{6, 5, "--bootstrap-expect 5 --join 127.0.0.1:7400 --join 127.0.0.1:7402 --join 127.0.0.1:7404 --join 127.0.0.1:7406"},
	} {
		d := &dev{nodes: c.nodes, basePort: 7400, dir: "/d", extra: []string{"--zone", "z{i}"}}
		i := strconv.Itoa(c.node)
		listen, http := strconv.Itoa(7398+2*c.node), strconv.Itoa(7399+2*c.node)
		want := "agent --node-id n" + i + " --data-dir /d/n" + i + "/data --listen 127.0.0.1:" + listen + " --http 127.0.0.1:" + http +
			" --profile local " + c.want + " --zone z" + i
		if diff := cmp.Diff(want, strings.Join(d.agentArgs(c.node), " ")); diff != "" {
			t.Errorf("node %d of %d (-want +got):\n%s", c.node, c.nodes, diff)
		}
	}
}

// A machine must not be asked for more nodes than its processors can run.
func TestDevTooManyNodes(t *testing.T) {
	most := min(devNodesMax, devNodesCPU*runtime.NumCPU())
	r := execute(t, nil, "", "dev", "--nodes", strconv.Itoa(most+1))
	if r.code != exitUsage || !strings.Contains(r.err, strconv.Itoa(most)) {
		t.Errorf("exit %d, %q; want exit %d and the number %d", r.code, r.err, exitUsage, most)
	}
}

// An interrupt must be answered with what happens to the nodes and to their data.
// The context has ended before the only node is ready.
func TestDevSaysThatItStops(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	dir, port := t.TempDir(), strconv.Itoa(freePorts())
	for want, args := range map[string][]string{
		"Stopping 1 node; the data is deleted.\n":           nil,
		"Stopping 1 node; the data stays in " + dir + ".\n": {"--data-dir", dir},
	} {
		var out, errs bytes.Buffer
		p := &program{stdout: &out, stderr: &errs, executable: os.Executable}
		code := p.run(ctx, append([]string{"dev", "--nodes", "1", "--base-port", port}, args...))
		if code != exitDone || !strings.HasSuffix(out.String(), want) {
			t.Errorf("%v: exit %d, %q, %q; want %q", args, code, out.String(), errs.String(), want)
		}
	}
}

// freePorts returns the first of two free ports for a node. They are below the range from
// which Linux takes the local ports of connections.
func freePorts() int {
	free := func(port int) bool {
		ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err == nil {
			ln.Close()
		}
		return err == nil
	}
	for {
		if base := 10_000 + 2*rand.IntN(10_000); free(base) && free(base+1) {
			return base
		}
	}
}

// A port in use must be reported before any node is started.
func TestDevPortTaken(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	r := execute(t, nil, "", "dev", "--nodes", "1", "--base-port", port)
	if r.code != exitFailed || !strings.Contains(r.err, "port "+port+" is not free") {
		t.Errorf("exit %d, %q", r.code, r.err)
	}
}

// A child must run until it is told to stop, write to its log, and be reported with the way
// it ended. The child is this test's binary.
//
//race:sample
func TestSpawner(t *testing.T) {
	s := newSpawner()
	defer s.close()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(t.TempDir(), "log")
	deaths := make(chan *child, 1)
	c, err := s.start(childConfig{name: "n1", deaths: deaths, exe: exe, args: []string{"it's", "a b", ""}, log: log, environ: []string{"HOLD_STILL=1"}})
	if err != nil {
		t.Fatal(err)
	}
	for { // its first word
		if text, err := os.ReadFile(log); err != nil || strings.Contains(string(text), "here") {
			if err != nil {
				t.Fatal(err)
			}
			break
		}
	}
	select {
	case <-c.ended:
		t.Fatal("it has ended by itself")
	default:
	}
	c.Terminate()
	if died := <-deaths; died != c || c.state != "signal: terminated" {
		t.Errorf("%s: %q; want terminated", died.name, c.state)
	}
	c.Terminate() // of one that is gone does nothing
	if got, want := c.commandLine(), exe+` 'it'\''s' 'a b' ''`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if _, err := s.start(childConfig{exe: "/does/not/exist", log: log}); err == nil {
		t.Error("a program that is not there starts")
	}
}

// Numbers of bytes must be parsed and formatted with their units.
func TestUnits(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "4096": 4096, "1KiB": 1024, "1.5 GiB": 3 << 29, "2kb": 2000, "500G": 500e9, "3B": 3, "1tib": 1 << 40,
	} {
		if got, err := units.ParseSize(text); err != nil || got != want {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-1", "GiB", "1XB", "1KiX", "nan", "9EiB9", "100EiB"} {
		if got, err := units.ParseSize(text); err == nil {
			t.Errorf("%q reads as %d", text, got)
		}
	}
	for n, want := range map[int64]string{0: "0 B", 1023: "1023 B", 1536: "1.5 KiB", 500 << 30: "500 GiB", 1 << 60: "1.0 EiB"} {
		if got := formatBytes(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
}

// The temporary directory must not be deleted while another process, here this test, uses the
// data of a node.
func TestDevKeepsWhatIsUsed(t *testing.T) {
	var said bytes.Buffer
	d := &dev{p: &program{stderr: &said}, nodes: 2, basePort: 7400}
	remove, err := d.openDir()
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(d.dir)
	used, err := datadir.Open(d.dataDir(2), datadir.Options{})
	if err != nil {
		t.Fatal(err)
	}
	remove()
	if _, err := os.Stat(filepath.Join(d.dataDir(2), "instance")); err != nil {
		t.Errorf("the data of a running node is gone: %v", err)
	}
	for _, want := range []string{"node n2 (http://127.0.0.1:7403)", "rm -r " + d.dir} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("said %q; want %q in it", said.String(), want)
		}
	}
	if err := used.Close(); err != nil {
		t.Fatal(err)
	}
	said.Reset()
	remove()
	if _, err := os.Stat(d.dir); !os.IsNotExist(err) || said.Len() > 0 {
		t.Errorf("not removed: %v, %q", err, said.String())
	}
}
