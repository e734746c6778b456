package agentcmd

import (
	"net"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// The command that adds a node must fit the terminal, and avoid what an earlier run has left: a port
// in use, a running node, and the data of a removed one.
func TestDevJoinCommand(t *testing.T) {
	taken := clitest.FreePorts()
	ln, err := net.Listen("tcp", local(taken))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	t.Chdir(t.TempDir())
	d := &dev{nodes: 3, basePort: taken - 6, dir: "try", extra: []string{"--zone", "z{i}"}}
	check := func(want string, members ...api.Node) {
		t.Helper()
		got := d.joinCommand("holdfast", members)
		if !strings.Contains(got, want) || strings.Contains(got, local(taken)) {
			t.Errorf("want %q, and not port %d, in:\n%s", want, taken, got)
		}
		for line := range strings.SplitSeq(got, "\n") {
			if len(line) > 100 && !strings.HasPrefix(line, "  cd ") {
				t.Errorf("too long: %s", line)
			}
		}
	}
	n4 := api.Node{ID: "n4"}
	check("--zone z4")
	check("--node-id n5", n4) // its data is elsewhere
	dir, err := datadir.Open(d.dataDir(4), datadir.Options{})
	if err != nil {
		t.Fatal(err)
	}
	check("--node-id n5", n4)
	if users, err := d.users(); len(users) != 1 {
		t.Errorf("the directory is used by %v, %v; want n4", users, err)
	}
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}
	check("--node-id n4", n4)
	check("--node-id n5")
	d.extra = []string{"--gossip-key-file=keys"}
	check("  cd ")
}

// The commands of dev must pass on each argument as it is, also on continued lines.
func TestWrappedCommandsKeepTheirArguments(t *testing.T) {
	words, want := []string{"holdfast"}, []string{"holdfast"}
	for _, text := range paste.Texts() {
		words = append(words, "--set "+shell.Word(text))
		want = append(want, "--set", text)
	}
	paste.Check(t, wrapCommand(words), want...)
}
