package cli

import (
	"bytes"
	"context"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/agentcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// A machine must not be asked for more nodes than its processors can run.
func TestDevTooManyNodes(t *testing.T) {
	most := min(agentcmd.DevNodesMax, agentcmd.DevNodesCPU*runtime.NumCPU())
	r := execute(t, nil, "", "dev", "--nodes", strconv.Itoa(most+1))
	if r.code != kit.ExitUsage || !strings.Contains(r.err, strconv.Itoa(most)) {
		t.Errorf("exit %d, %q; want exit %d and the number %d", r.code, r.err, kit.ExitUsage, most)
	}
}

// An interrupt must be answered with what happens to the nodes and to their data.
// The context has ended before the only node is ready.
func TestDevSaysThatItStops(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	dir, port := t.TempDir(), strconv.Itoa(clitest.FreePorts())
	for want, args := range map[string][]string{
		"Stopping 1 node; the data is deleted.\n":           nil,
		"Stopping 1 node; the data stays in " + dir + ".\n": {"--data-dir", dir},
	} {
		var out, errs bytes.Buffer
		p := &kit.Program{Stdout: &out, Stderr: &errs, Executable: os.Executable}
		code := run(ctx, p, append([]string{"dev", "--nodes", "1", "--base-port", port}, args...))
		if code != kit.ExitDone || !strings.HasSuffix(out.String(), want) {
			t.Errorf("%v: exit %d, %q, %q; want %q", args, code, out.String(), errs.String(), want)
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
	if r.code != kit.ExitFailed || !strings.Contains(r.err, "port "+port+" is not free") {
		t.Errorf("exit %d, %q", r.code, r.err)
	}
}
