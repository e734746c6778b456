package cli

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// A node that panics must not exit with the code of an invalid setting, after which the systemd unit
// does not restart it. Go ends the process in the same way after SIGQUIT.
func TestPanicIsNoUsageError(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -c 0; exec "$0" "$@"`, os.Args[0],
		"agent", "--node-id", "n1", "--data-dir", t.TempDir(), "--bootstrap-expect", "1", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0")
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stderr); lines.Scan() && !strings.Contains(lines.Text(), "serving the API"); {
	}
	if err := cmd.Process.Signal(syscall.SIGQUIT); err != nil {
		t.Error(err)
	}
	_, _ = io.Copy(io.Discard, stderr)
	err = cmd.Wait()
	if status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGABRT {
		t.Errorf("the node ended with %v, want SIGABRT", err)
	}
}
