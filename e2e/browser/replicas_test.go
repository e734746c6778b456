//go:build browser && linux

package browser

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// startRedis runs examples/redis with one tenant until the test ends, and returns the address of a server.
func startRedis(t *testing.T) string {
	t.Helper()
	const network = "127.0.85"
	cmd := exec.Command("../../examples/redis/cluster.sh", t.TempDir()) //nolint:noctx // it ends with the signal below
	cmd.Env = append(os.Environ(), "TENANTS=1", "NET="+network)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	procs.Start(t, procs.Spec{Cmd: cmd, EndSignal: syscall.SIGTERM})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "The tenants serve.") {
			return "http://" + network + ".1:7401"
		}
	}
	t.Fatal("the example has ended")
	return ""
}

// The page of a chain with acks shows the role, the position and the lag of each copy.
func TestReplicas(t *testing.T) {
	tab := launch(t).open(startRedis(t) + "/#/chain/t1")
	tab.sees("A write is confirmed once the primary and 1 replica have it.")
	const rows = `[...document.querySelectorAll('.replicas tbody tr')].map((r) => r.innerText)`
	tab.until(rows + `.filter((r) => /primary 127\.0\.85\.1\d:6401\s+\d+\/\d+/.test(r)).length === 1`)
	tab.until(rows + `.filter((r) => /replica 127\.0\.85\.1\d:6401\s+\d+\/\d+\s+none/.test(r)).length === 2`)
	tab.fits("replicas")
	tab.clean("replicas")
}
