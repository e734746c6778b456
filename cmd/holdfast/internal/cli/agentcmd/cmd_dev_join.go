package agentcmd

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

const (
	commandColumns = 100
	portMax        = 65535
)

// joinCommand returns an indented shell command that adds a node to the cluster. The node runs in the
// background, so that the tour needs no third terminal.
func (d *dev) joinCommand(program string, members []api.Node) string {
	node := d.nextNode(members)
	args := d.agentArgsAt(node, d.nextPort())
	parts := []string{program}
	if dir, err := os.Getwd(); err == nil && d.needsWorkingDir() {
		parts = []string{"cd " + shell.Word(dir) + " &&", program}
	}
	for _, arg := range args {
		if strings.HasPrefix(arg, "--") {
			parts = append(parts, shell.Word(arg))
		} else {
			parts[len(parts)-1] += " " + shell.Word(arg) // a value stays with its flag
		}
	}
	return wrapCommand(append(parts, fmt.Sprintf("2>n%d.log &", node)))
}

// nextNode returns the number of a node to add. It skips nodes of an earlier run that still run or were
// removed, and names that are taken. A stopped member comes back with its data.
func (d *dev) nextNode(members []api.Node) int {
	for i := d.nodes + 1; ; i++ {
		name := fmt.Sprintf("n%d", i)
		member := slices.ContainsFunc(members, func(n api.Node) bool { return n.ID == name && n.State != "left" })
		_, err := os.Stat(d.dataDir(i))
		hasData := err == nil
		running, _ := datadir.InUse(d.dataDir(i)) // the agent reports an unreadable directory
		if member == hasData && !running {
			return i
		}
	}
}

// nextPort returns the first of two free ports: above those of the cluster, or else below.
func (d *dev) nextPort() int {
	above := d.basePort + 2*d.nodes
	for port := above; port < portMax; port += 2 {
		if checkPort(port) == nil && checkPort(port+1) == nil {
			return port
		}
	}
	for port := d.basePort - 2; port > 0; port -= 2 {
		if checkPort(port) == nil && checkPort(port+1) == nil {
			return port
		}
	}
	return above // the agent reports that it is not free
}

// checkPort returns an error if a local port is not free.
func checkPort(port int) error {
	ln, err := net.Listen("tcp", local(port))
	if err != nil {
		return err
	}
	return ln.Close()
}

// needsWorkingDir reports whether the flags for all agents name files or commands, which may be relative.
func (d *dev) needsWorkingDir() bool {
	flags := pflag.NewFlagSet("agent", pflag.ContinueOnError)
	newAgentFlags(flags)
	return slices.ContainsFunc(d.extra, func(word string) bool {
		name, _, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
		f := flags.Lookup(name)
		return f != nil && (kit.IsPath(f) || name == "service" || name == "adapter")
	})
}

// wrapCommand joins the parts of a shell command, and continues it on further lines where necessary.
func wrapCommand(parts []string) string {
	const continued = ` \`
	lines := []string{"  " + parts[0]}
	for _, part := range parts[1:] {
		longer := lines[len(lines)-1] + " " + part
		if len(longer+continued) <= commandColumns {
			lines[len(lines)-1] = longer
		} else {
			lines = append(lines, "    "+part)
		}
	}
	return strings.Join(lines, continued+"\n")
}
