package agentcmd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/testcluster"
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
			" " + c.want + " --zone z" + i
		if diff := cmp.Diff(want, strings.Join(d.agentArgs(c.node), " ")); diff != "" {
			t.Errorf("node %d of %d (-want +got):\n%s", c.node, c.nodes, diff)
		}
	}
}

// The temporary directory must not be deleted while another process, here this test, uses the
// data of a node.
func TestDevKeepsWhatIsUsed(t *testing.T) {
	var said bytes.Buffer
	d := &dev{p: &kit.Program{Stderr: &said}, nodes: 2, basePort: 7400}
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

// The tour must score every node, fit the terminal, and kill the leader only if it can have a successor.
func TestDevTourFitsTheCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, nodes := range []int{1, 2, 3, 5, 20} {
		var out strings.Builder
		printTour(&out, SampleTour(nodes))
		text := out.String()
		clitest.Fits(t, text)
		if kills := strings.Contains(text, "kill -9 1234\n"); kills != (nodes >= 3) {
			t.Errorf("with %d nodes, the tour kills the leader: %v", nodes, kills)
		}
		for i := 1; i <= nodes+1; i++ {
			first, second := fmt.Sprintf(" n%d,0.2 ", i), fmt.Sprintf(" n%d,1 ", i)
			if i > nodes {
				first, second = second, first
			}
			_, rest, _ := strings.Cut(text, first)
			if !strings.Contains(rest, second) {
				t.Errorf("want %q, and then %q, in:\n%s", first, second, text)
			}
		}
	}
}

// dev must not be ready before its nodes can take copies, and must not hang for a node that never can.
func TestDevWaitsForInventories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		leader := c.WaitLeader()
		late := leader%3 + 1
		c.Kill(late)
		c.Advance(30 * time.Second)
		confirmed := func() bool {
			nodes, err := (&dev{nodes: 3}).wait(t.Context(), c.Client(leader))
			if err != nil {
				t.Fatal(err)
			}
			return nodes[late-1].Confirmed
		}
		if confirmed() {
			t.Fatal("a dead node has listed its copies")
		}
		c.Restart(late)
		if !confirmed() {
			t.Error("dev is ready before the restarted node has listed its copies")
		}
	})
}
