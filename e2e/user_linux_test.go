//go:build e2e

package e2e

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Root must not leave its files in the directory of a node that runs as another user: the agent and
// every mode of raft recover refuse, and name the user. As that user, the recovery works.
func TestRootInDirectoryOfUser(t *testing.T) {
	m, serves := servedByNobody(t)
	recovery := func(more ...string) *exec.Cmd {
		return exec.Command(m.bin, append([]string{"raft", "recover", "--data-dir", m.data(1)}, more...)...)
	}
	out, err := unprivileged(recovery()).CombinedOutput()
	confirm := regexp.MustCompile(`--confirm (\S+)`).FindStringSubmatch(string(out))
	if err != nil || confirm == nil {
		t.Fatalf("%v: %s", err, out)
	}
	service := m.command(1)
	service.Args = append(service.Args, "--runner", "external", "--service", "sleep 60")
	before := listing(t, m.data(1))
	for _, cmd := range []*exec.Cmd{
		recovery(), recovery("--confirm", confirm[1]), recovery("--rejoin"), recovery("--rejoin", "--confirm", confirm[1]), m.command(1), service,
	} {
		if said := fails(t, cmd); !strings.Contains(said, "sudo -u nobody") {
			t.Errorf("%v said: %s", cmd.Args, said)
		}
		m.awaitSupervisors()
		if after := listing(t, m.data(1)); !slices.Equal(before, after) {
			t.Fatalf("%v has changed the directory from\n%q to\n%q", cmd.Args, before, after)
		}
	}
	if out, err := unprivileged(recovery("--confirm", confirm[1])).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	serves()
}
