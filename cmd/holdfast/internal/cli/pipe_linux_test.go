package cli

import (
	"bufio"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// A node must outlive the reader of its log, without ignoring SIGPIPE, which its children would inherit. It logs
// when it is stopped.
func TestNodeOutlivesReaderOfLog(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "agent", "--node-id", "n1", "--data-dir", t.TempDir(),
		"--bootstrap-expect", "1", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0")
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stderr); lines.Scan() && !strings.Contains(lines.Text(), "serving the API"); {
	}
	status, _ := os.ReadFile("/proc/" + strconv.Itoa(cmd.Process.Pid) + "/status")
	ignored, _ := strconv.ParseUint(regexp.MustCompile(`SigIgn:\s*(\w+)`).FindStringSubmatch(string(status))[1], 16, 64)
	if ignored&(1<<(syscall.SIGPIPE-1)) != 0 {
		t.Error("the node ignores SIGPIPE")
	}
	stderr.Close()
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("the node ended with %v", err)
	}
}
