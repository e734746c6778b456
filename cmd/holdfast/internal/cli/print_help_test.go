package cli

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// The help of agent must list each flag once, and under the heading of a group.
func TestAgentFlagsAreGrouped(t *testing.T) {
	help := execute(t, nil, "", "agent", "--help").out
	if _, rest, found := strings.Cut(help, "\nFlags:\n"); found {
		t.Errorf("add these flags to flagGroups:\n%s", rest)
	}
	cmd, _, err := rootCommand(new(kit.Program)).Find([]string{"agent"})
	if err != nil {
		t.Fatal(err)
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if n := strings.Count(help, "\n      --"+f.Name+" "); n != 1 && !f.Hidden {
			t.Errorf("--%s is listed %d times", f.Name, n)
		}
	})
}

// The help of --min-ready must give its whole default, and can-stop must not give another.
func TestMinReadyHasOneDefault(t *testing.T) {
	help := func(args ...string) string {
		return strings.Join(strings.Fields(execute(t, nil, "", append(args, "--help")...).out), " ")
	}
	const want = "(default: one less than --desired, but at least 1; a place-first move leaves --desired)"
	if text := help("chain", "create"); !strings.Contains(text, want) {
		t.Errorf("chain create lacks %q: %s", want, text)
	}
	if text := help("node", "can-stop"); !strings.Contains(text, "--min-ready") || strings.Contains(text, "--desired") {
		t.Errorf("can-stop must name --min-ready, and no default: %s", text)
	}
}
