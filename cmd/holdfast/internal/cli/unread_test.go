package cli

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// A command that runs for long must end although nobody reads its output. Here each has an error to print.
func TestUnreadOutputBlocksNoCommand(t *testing.T) {
	for _, args := range []string{
		"agent --bootstrap-expect 1 --node-id n1 --insecure --profile moon --data-dir " + t.TempDir(),
		"dev --nodes 0", "run true", "proxy", "adapter redis dir host", "adapter postgres dir host",
	} {
		synctest.Test(t, func(t *testing.T) {
			unread, full := io.Pipe()
			defer unread.Close()
			p := &kit.Program{Stdout: full, Stderr: full, Hostname: os.Hostname}
			if code := run(context.Background(), p, strings.Fields(args)); code != kit.ExitUsage {
				t.Errorf("%s: exit code %d", args, code)
			}
		})
	}
}
