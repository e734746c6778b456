package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// wait waits until all nodes have joined the cluster and have listed their copies, and returns them.
// A node gets no copy before it has listed its own, so an earlier chain would be placed badly and
// then move. A node whose runner has not been started never lists them, so that part of the wait is short.
func (d *dev) wait(ctx context.Context, c *client.Client) ([]api.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, devReadyIn)
	defer cancel()
	unconfirmed := func(n api.Node) bool { return !n.Confirmed }
	var joined time.Time
	for {
		nodes, err := c.Nodes(ctx)
		if err == nil && len(nodes) >= d.nodes {
			if joined.IsZero() {
				joined = time.Now()
			}
			if !slices.ContainsFunc(nodes, unconfirmed) || time.Since(joined) >= devListedIn {
				return nodes, nil
			}
		}
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.Unauthorized {
			return nil, err
		}
		select {
		case died := <-d.deaths:
			return nil, fmt.Errorf("node %s ended before it was ready: %s; its log is %s",
				died.Name, lastLine(died.Log), died.Log)
		case <-ctx.Done():
			return nil, fmt.Errorf("the nodes are not ready after %v; their logs are %s", devReadyIn, d.logFiles())
		case <-time.After(devPoll):
		}
	}
}

func (d *dev) logFiles() string { return filepath.Join(d.dir, "n*", "agent.log") }

// apis returns the API addresses of the first n nodes.
func (d *dev) apis(n int) []string {
	var addrs []string
	for i := 1; i <= n; i++ {
		addrs = append(addrs, "http://"+d.httpAddr(i))
	}
	return addrs
}

// lastLine returns the last line of a log.
func lastLine(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return lines[len(lines)-1]
}

// welcome waits until the cluster is ready, lists the nodes and suggests commands. logged is the size that
// the log of the last node had before its start.
func (d *dev) welcome(ctx context.Context, logged int) error {
	token, _ := d.p.Env("HOLDFAST_TOKEN")
	c, err := client.New(d.apis(d.nodes), client.WithToken(token), client.WithRetry(0))
	if err != nil {
		return err
	}
	defer c.Close()
	nodes, err := d.wait(ctx, c)
	if err != nil {
		return err
	}
	primary := ""
	if d.database != "" {
		primary, err = d.awaitTenant(ctx, c, logged)
		if err != nil {
			return err
		}
	}
	leader := 0
	err = d.p.Print(func(w io.Writer) {
		fmt.Fprintln(w, "\nNODE\tPID\tROLE\tAPI\tNODE PORT")
		for i, child := range d.children {
			at := slices.IndexFunc(nodes, func(n api.Node) bool { return n.ID == child.Name })
			if at < 0 {
				continue // its --data-dir is that of another node
			}
			if nodes[at].Leader {
				leader = child.PID
			}
			fmt.Fprintf(w, "%s\t%d\t%s\thttp://%s\t%s\n",
				child.Name, child.PID, kit.RaftRole(nodes[at].Leader, nodes[at].Voter), d.httpAddr(i+1), d.nodeAddr(i+1))
		}
	}, false)
	d.hints(d.p.Stdout, leader, primary, nodes)
	return err
}

// hints suggests commands, which can be pasted into any shell.
func (d *dev) hints(w io.Writer, leader int, primary string, nodes []api.Node) {
	fmt.Fprintf(w, "\nSee the cluster at http://%s/, or try this in another terminal.\n", d.httpAddr(1))
	program := "holdfast"
	if found, err := exec.LookPath(program); err != nil || !sameFile(found, d.exe) {
		if filepath.Base(d.exe) == program {
			fmt.Fprintf(w, "Let the shell find the program:\n  export PATH=%s:$PATH\n", shell.Word(filepath.Dir(d.exe)))
		} else {
			program = shell.Word(d.exe)
		}
	}
	if d.basePort != devBasePort {
		fmt.Fprintf(w, "Let the program find the cluster:\n  export HOLDFAST_ADDR=%s\n", strings.Join(d.apis(min(d.nodes, 3)), ","))
	}
	if d.database != "" {
		d.databaseHints(w, program, primary)
		fmt.Fprintf(w, "Join a further node through seeds:\n%s\n", d.joinCommand(program, nodes))
	} else {
		printTour(w, d.tour(program, leader, nodes))
	}
	fmt.Fprintf(w, "The logs are %s.\nCtrl-C stops everything; %s.\n", d.logFiles(), d.dataAfter)
}

func sameFile(a, b string) bool {
	x, err := os.Stat(a)
	if err != nil {
		return false
	}
	y, err := os.Stat(b)
	return err == nil && os.SameFile(x, y)
}

// watch reports nodes that end, until ctx is done.
func (d *dev) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case died := <-d.deaths:
			fmt.Fprintf(d.p.Stdout, "\nNode %s (pid %d) ended: %s. To start it again, in another terminal:\n  %s\n",
				died.Name, died.PID, died.State, died.CommandLine())
		}
	}
}

// stop kills the nodes, which is safe. A graceful stop would only take longer: each leader
// would look for a successor among nodes that are stopping, too.
func (d *dev) stop() {
	if d.keeps {
		d.stopDatabases()
	}
	for _, c := range d.children {
		c.Kill()
	}
	for _, c := range d.children {
		<-c.Ended()
	}
	// The supervisor of a --service outlives its agent, and still writes to the data directory.
	for i, began := 1, time.Now(); i <= d.nodes; i++ {
		for datadir.Supervised(d.dataDir(i)) && time.Since(began) < devStopIn {
			time.Sleep(devPoll) // it is not a child of this process, so poll its lock
		}
	}
}
