package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// Limits and times of `holdfast dev`.
const (
	DevNodesMax = limits.DevNodes
	DevNodesCPU = 10               // nodes per processor; with more they miss heartbeats
	devBasePort = 7400             // that of the default of --addr
	devReadyIn  = 60 * time.Second // until all nodes have joined
	devListedIn = 3 * time.Second  // from then until they have listed their copies
	devStopIn   = 5 * time.Second  // until their programs have ended
	devPoll     = 50 * time.Millisecond
)

// dev is a local cluster, with a process for each node.
type dev struct {
	p        *kit.Program
	nodes    int
	basePort int
	dir      string
	extra    []string // flags for all agents
	database string   // postgres or redis; "" = none

	keeps     bool   // the data stays at the end
	dataAfter string // what happens to the data at the end
	exe       string
	spawner   *kit.Spawner
	children  []*kit.Child
	deaths    chan *kit.Child // receives each child that has ended
}

// DevCommand returns the command `holdfast dev`.
func DevCommand(p *kit.Program) *cobra.Command {
	d := &dev{p: p}
	cmd := &cobra.Command{
		Use:   "dev [-- AGENT-FLAGS]",
		Short: "Run a cluster on this machine, to try things out",
		Long: `Runs a cluster on this machine until you press Ctrl-C. Each node is a process. If a node ends, dev
prints the command that starts it again.

At the start, dev prints the commands of a tour: join a further node, push scores that evict a
chain, kill the leader, and see that the chain waits for the same cooldown.

With --database, four more nodes run the servers of a replicated database, and the tour shows a
failover of that database.

Each node uses two ports: one for the other nodes and, one above it, one for the API. Flags after
"--" are passed to "holdfast agent"; {i} in them stands for the number of the node.`,
		Example: `  holdfast dev
  holdfast dev --database postgres
  holdfast dev --nodes 5 --base-port 8400 --data-dir ./try
  holdfast dev --nodes 3 -- --zone z{i} --log-level debug`,
		Args: func(cmd *cobra.Command, args []string) error {
			if n := cmd.ArgsLenAtDash(); len(args) > 0 && n != 0 {
				return kit.Usage("unexpected argument %q: flags for the agents come after --", args[0])
			}
			return nil
		},
	}
	cmd.Flags().IntVar(&d.nodes, "nodes", 3, fmt.Sprintf("`NUMBER` of nodes, at most %d per CPU", DevNodesCPU))
	cmd.Flags().IntVar(&d.basePort, "base-port", devBasePort, "first `PORT`; the cluster uses two ports for each node")
	cmd.Flags().StringVar(&d.dir, "data-dir", "", "`DIRECTORY` that keeps the data (default: a temporary one, which is deleted at the end)")
	cmd.Flags().StringVar(&d.database, "database", "", "also run a replicated database of this `KIND`: postgres or redis")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p.QueueOutput(nil)
		d.extra = args
		return d.run(cmd.Context())
	}
	return cmd
}

// run starts the cluster, reports nodes that end, and stops it when ctx is done.
func (d *dev) run(ctx context.Context) (err error) {
	if d.database != "" {
		if _, known := devDatabases()[d.database]; !known {
			return kit.Usage("--database: %q is not postgres or redis", d.database)
		}
		d.nodes += devDatabaseNodes
	}
	if err := d.check(); err != nil {
		return err
	}
	if d.exe, err = d.p.Executable(); err != nil {
		return fmt.Errorf("finding this program to run it again: %w", err)
	}
	remove, err := d.openDir()
	if err != nil {
		return err
	}
	defer remove()
	d.deaths = make(chan *kit.Child, d.nodes)
	d.spawner = kit.NewSpawner()
	defer d.spawner.Close()
	defer func() {
		if ctx.Err() != nil {
			fmt.Fprintf(d.p.Stdout, "\nStopping %s; %s.\n", plural.Of(len(d.children), "node"), d.dataAfter)
		}
		d.stop()
	}()
	fmt.Fprintf(d.p.Stdout, "Starting %s ...\n", plural.Of(d.nodes, "node"))
	earlier, _ := os.ReadFile(d.logFile(d.nodes))
	for i := 1; i <= d.nodes; i++ {
		if err := d.start(i); err != nil {
			return err
		}
	}
	err = d.welcome(ctx, len(earlier))
	if ctx.Err() != nil {
		return nil // interrupted before it was ready
	}
	if err != nil {
		return err
	}
	d.watch(ctx)
	return nil
}

// check returns an error for invalid flags and for ports that are in use.
func (d *dev) check() error {
	last := d.basePort + 2*d.nodes - 1
	asked := d.servers()
	added := d.nodes - asked
	switch {
	case asked < 1 || d.nodes > DevNodesMax:
		return kit.Usage("--nodes: %d is not within 1..%d", asked, DevNodesMax-added)
	case d.nodes > DevNodesCPU*runtime.NumCPU():
		return kit.Usage("--nodes: %d is too many for %s: give %d or less", asked,
			plural.Of(runtime.NumCPU(), "processor"), DevNodesCPU*runtime.NumCPU()-added)
	case d.basePort < 1 || last > portMax:
		return kit.Usage("--base-port: %s would use the ports %d to %d, which are not all within 1..65535",
			plural.Of(d.nodes, "node"), d.basePort, last)
	}
	for port := d.basePort; port <= last; port++ {
		if err := checkPort(port); err != nil {
			return fmt.Errorf("port %d is not free (%w): choose another --base-port, or stop the program that uses it", port, errors.Unwrap(err))
		}
	}
	return nil
}

// openDir creates the directory for data and logs. remove deletes it if it is temporary.
func (d *dev) openDir() (remove func(), err error) {
	d.dataAfter = "the data is deleted"
	if d.dir != "" {
		d.keeps = true
		d.dataAfter = "the data stays in " + d.dir
		if d.dir, err = filepath.Abs(d.dir); err == nil {
			err = os.MkdirAll(d.dir, 0o755)
		}
		if err != nil {
			return nil, kit.Usage("--data-dir: %w", err)
		}
		return func() {}, nil
	}
	if d.dir, err = os.MkdirTemp("", "holdfast-dev-"); err != nil {
		return nil, fmt.Errorf("creating a temporary directory: %w", err)
	}
	if d.database == "postgres" && os.Getuid() == 0 { // its servers run as another user
		if err := os.Chmod(d.dir, 0o711); err != nil {
			d.remove()
			return nil, err
		}
	}
	return d.remove, nil
}

// remove deletes the temporary directory, unless a node that was started by hand uses it.
func (d *dev) remove() {
	users, err := d.users()
	if len(users) > 0 {
		fmt.Fprintf(d.p.Stderr, "\nBut the data stays, as this still runs: %s.\n"+
			"Stop it where you started it (Ctrl-C, or kill %%1), then delete the data:\n  rm -r %s\n",
			strings.Join(users, ", "), shell.Path(d.dir))
		return
	}
	if err == nil {
		err = os.RemoveAll(d.dir)
	}
	if err != nil {
		fmt.Fprintf(d.p.Stderr, "holdfast: the temporary directory %s is still there: %v\n", d.dir, err)
	}
}

// users lists the nodes whose data a process has open. All children must have ended.
func (d *dev) users() ([]string, error) {
	var users []string
	entries, err := os.ReadDir(d.dir)
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	for _, entry := range entries {
		i, err := strconv.Atoi(strings.TrimPrefix(entry.Name(), "n"))
		if err != nil {
			continue
		}
		used, err := datadir.InUse(d.dataDir(i))
		if err != nil {
			return users, err
		}
		if used && i > d.nodes { // it has joined, at any port
			users = append(users, "node "+entry.Name())
		} else if used {
			users = append(users, fmt.Sprintf("node n%d (http://%s)", i, d.httpAddr(i)))
		}
	}
	return users, nil
}

// expect returns how many nodes found the cluster: 1, 3 or 5.
func (d *dev) expect() int {
	switch {
	case d.servers() >= 5:
		return 5
	case d.servers() >= 3:
		return 3
	}
	return 1
}

func local(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func (d *dev) nodeAddr(i int) string { return local(d.basePort + 2*(i-1)) }

func (d *dev) httpAddr(i int) string { return local(d.basePort + 2*(i-1) + 1) }

func (d *dev) nodeDir(i int) string { return filepath.Join(d.dir, fmt.Sprintf("n%d", i)) }

func (d *dev) dataDir(i int) string { return filepath.Join(d.nodeDir(i), "data") }

func (d *dev) logFile(i int) string { return filepath.Join(d.nodeDir(i), "agent.log") }

// agentArgs returns the command line of node i. All nodes join the founding ones.
func (d *dev) agentArgs(i int) []string { return d.agentArgsAt(i, d.basePort+2*(i-1)) }

// agentArgsAt is like agentArgs, with the given node port.
func (d *dev) agentArgsAt(i, port int) []string {
	args := []string{
		"agent", "--node-id", fmt.Sprintf("n%d", i), "--data-dir", d.dataDir(i),
		"--listen", local(port), "--http", local(port + 1),
	}
	expect := d.expect()
	if i <= expect {
		args = append(args, "--bootstrap-expect", strconv.Itoa(expect))
	}
	for j := 1; j <= expect; j++ {
		if j != i {
			args = append(args, "--join", d.nodeAddr(j))
		}
	}
	args = append(args, d.adapterArgs(i)...)
	for _, word := range d.extra {
		args = append(args, strings.ReplaceAll(word, "{i}", strconv.Itoa(i)))
	}
	return args
}

// start starts node i.
func (d *dev) start(i int) error {
	if err := os.MkdirAll(d.nodeDir(i), 0o755); err != nil {
		return fmt.Errorf("creating the directory of node n%d: %w", i, err)
	}
	environ := d.p.ChildEnviron()
	if token, ok := d.p.Env("HOLDFAST_TOKEN"); ok && i > d.servers() {
		environ = append(environ, "HOLDFAST_TOKEN="+token) // for its adapter
	}
	c, err := d.spawner.Start(kit.ChildConfig{
		Name: fmt.Sprintf("n%d", i), Exe: d.exe, Args: d.agentArgs(i), Log: d.logFile(i),
		Environ: environ, Deaths: d.deaths,
	})
	if err != nil {
		return fmt.Errorf("starting node n%d: %w", i, err)
	}
	d.children = append(d.children, c)
	return nil
}
