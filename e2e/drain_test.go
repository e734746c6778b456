//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// TestDrain: the leader's own node is drained with `holdfast node drain --wait`. In the
// middle it is killed and started again, and so is the next leader. The command must still
// end with a drained node, which can then be stopped and removed as it says. Some chains
// have a copy on every node at first, so that the drain cannot end before.
func TestDrain(t *testing.T) {
	t.Parallel()
	m := boot(t, 5)
	files, everywhere := m.files(), []file{newFile("everywhere-1", 1000, 1), newFile("everywhere-2", 1000, 2)}
	for _, f := range everywhere {
		m.put(m.any(), f, 5)
	}
	m.eventually(time.Minute, "all chains are healthy", m.healthy)

	drained := m.leader()
	name := fmt.Sprintf("n%d", drained)
	var addrs []string
	for i := 1; i <= m.count; i++ {
		addrs = append(addrs, "http://"+m.http(i))
	}
	cmd := exec.Command(m.bin, "node", "drain", name, "--wait", "--reason", "old machine", "--addr", strings.Join(addrs, ","))
	drain := procs.Start(t, procs.Spec{Cmd: cmd})
	// reaches waits until the drain is in that state, with at most that many copies left.
	reaches := func(eligibility string, left int) {
		t.Helper()
		m.eventually(2*time.Minute, fmt.Sprintf("%s is %s with %d copies", name, eligibility, left), func() error {
			n, err := m.any().Node(t.Context(), name)
			if err == nil && (n.Eligibility != eligibility || n.Drain.Left > left) {
				err = fmt.Errorf("%s: %+v", n.Eligibility, n.Drain)
			}
			return err
		})
	}
	reaches("draining", len(everywhere)+len(files)-1)
	m.kill(drained)
	m.leader()
	m.start(drained)
	reaches("draining", len(everywhere))
	for _, f := range everywhere { // the drain continues, while the leader changes again
		if _, err := m.any().PutChain(t.Context(), f.id, chainSpec(4)); err != nil {
			t.Fatal(err)
		}
		leader := m.leader()
		m.kill(leader)
		m.leader()
		m.start(leader)
	}
	reaches("drained", 0)
	drain.Succeeds()
	text := drain.Output()
	if !strings.Contains(text, "is drained") || !strings.Contains(text, "holdfast node remove "+name) {
		t.Errorf("the command said:\n%s", text)
	}
	m.eventually(time.Minute, "all chains are healthy", m.healthy)
	m.terminate(drained)
	m.eventually(time.Minute, "the node can be removed", func() error {
		_, err := m.any().RemoveNode(t.Context(), name, api.NodeRemoval{Reason: "old machine"})
		return err
	})
	m.served(append(files, everywhere...))
}
