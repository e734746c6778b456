package simcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/bench"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// BenchCommand returns the command `holdfast bench`.
func BenchCommand(p *kit.Program) *cobra.Command {
	cmd := kit.Group("bench", "Measure how fast Holdfast is on this machine",
		"  holdfast bench plan\n  holdfast bench apply -o json")
	cmd.Long = `Measures how fast Holdfast is on this machine. The main figures are shown with a limit, or with a
baseline that is measured in the same run. No running cluster is needed or touched: everything
happens on loopback and in a temporary directory. A missed limit does not change the exit code.`
	cmd.AddCommand(
		benchOf(p, "plan", "Time that the scheduler needs for a large cluster",
			"holdfast bench plan --chains 100000 --nodes 100\n  holdfast bench plan --racks --resources --anti-affinity --join",
			bench.Plan, "chains", "nodes", "racks", "resources", "anti-affinity", "join"),
		benchOf(p, "state", "Memory of a large state, and the time to write and restore a snapshot",
			"holdfast bench state --chains 100000 --nodes 100", bench.State, "chains", "nodes"),
		benchOf(p, "apply", "Decisions committed per second, compared with raft alone",
			"holdfast bench apply --seconds 10 --dir /var/tmp", bench.Apply),
		benchOf(p, "write", "API writes per second on three nodes, compared with etcd if it is installed",
			"holdfast bench write --clients 64", bench.Write, "clients"),
		benchOf(p, "copy", "Content copied per second, compared with one TCP stream and SHA-256",
			"holdfast bench copy --size 256MiB", bench.Copy, "size"),
		benchFailover(p),
		benchPlace(p, "place", "Time until new chains are healthy",
			"  holdfast bench place --chains 1000000 --copies 3\n  holdfast bench place --size 4KiB\n  holdfast bench place --chains 100000 --meanwhile", 0, bench.Place),
		benchPlace(p, "repair", "Time until the copies of a lost node are replaced",
			"  holdfast bench repair --chains 25000\n  holdfast bench repair --chains 250 --size 100MiB", 4<<10, bench.Repair),
		benchOwners(p),
		benchWorkers(p),
		benchIdle(p),
		benchBackup(p),
	)
	return cmd
}

func benchOwners(p *kit.Program) *cobra.Command {
	cfg := bench.DefaultOwners()
	cmd := &cobra.Command{
		Use:   "owners",
		Short: "Time without an owner when its node is killed or stopped",
		Long: `Starts a cluster of processes on loopback with a service that owns chains, and a caller that finds
the owners with package route. It measures for how long no owner answers when its process is killed
and starts again, when it is stopped gracefully, and when its machine is gone, and how long it
takes until all chains of that process have another owner. Then it restarts all nodes, one after the
other, and counts the requests that fail.

Before that, it measures what owners cost while nothing happens: each node renews a lease about once
a second. With --runs 0 it measures only this. For more nodes than this machine can run, add
--callers: each renews a lease as a node does.`,
		Example: "  holdfast bench owners --runs 5\n  holdfast bench owners --chains 100000 --runs 3\n  holdfast bench owners --nodes 30 --runs 0\n  holdfast bench owners --callers 1000 --runs 0",
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Runs, "runs", cfg.Runs, "`NUMBER` of changes of owner of each kind; 0: measure only what owners cost")
	f.IntVar(&cfg.Nodes, "nodes", cfg.Nodes, "`NUMBER` of nodes, each a process")
	f.IntVar(&cfg.Chains, "chains", cfg.Chains, "`NUMBER` of owned chains")
	f.IntVar(&cfg.Callers, "callers", 0, "`NUMBER` of synthetic callers that renew leases, besides the nodes")
	return benchmark(p, cmd, &cfg, &cfg.Setup, bench.Owners)
}

func benchWorkers(p *kit.Program) *cobra.Command {
	cfg := bench.DefaultWorkers()
	cmd := &cobra.Command{
		Use:   "workers",
		Short: "What thousands of workers cost, and how fast they are replaced, compared with etcd",
		Long: `Starts three nodes on loopback, and a pool of workers in this process. Each runs package worker
and has its own connection. All start at once, and the time until every chain is owned is measured.
No chain may ever have two owners, and no fencing token may go back. Then come these phases:

  idle    log entries, CPU time and memory while nothing happens
  flood   one client sends all the writes, lists and watches that it can; ownerships that are lost
  kill    the leader and a follower are killed and restarted in turn; ownerships that are lost
  stop    one worker stops; time until its chains have other owners
  vanish  the same for one that ends without a word
  crash   the same for 30 % of the workers
  use     first uses of keys per second, in a pool with chains on demand
  etcd    if it is installed: three members, and clients with one lease and one watch each

Each worker needs up to two open files: see ulimit -n.`,
		Example: "  holdfast bench workers --workers 1000 --chains 10000\n  holdfast bench workers --phases idle,etcd\n  holdfast bench workers --phases kill --kills 20",
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Workers, "workers", cfg.Workers, "`NUMBER` of workers")
	f.IntVar(&cfg.Chains, "chains", cfg.Chains, "`NUMBER` of chains")
	f.DurationVar(&cfg.Lease, "lease", cfg.Lease, "`TIME` that a lease lasts (lease_ttl), in whole seconds")
	f.StringSliceVar(&cfg.Phases, "phases", nil, "`NAMES` of the phases to run, with commas (default: all)")
	f.IntVar(&cfg.Kills, "kills", cfg.Kills, "`NUMBER` of times that a node is killed")
	f.DurationVar(&cfg.Length, "length", cfg.Length, "`TIME` for which costs are measured; first uses take a quarter")
	f.BoolVar(&cfg.Constraints, "constraints", false,
		"give workers sizes and a maximum, and chains a requirement and a preference")
	return benchmark(p, cmd, &cfg, &cfg.Setup, bench.Workers)
}

func benchBackup(p *kit.Program) *cobra.Command {
	cfg := bench.DefaultBackup()
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Time to save and restore a backup, compared with cp -r",
		Long: `Fills a cluster of three nodes with small and large contents, saves a backup, saves again with
nothing changed, and restores it into a new cluster. The baseline is cp -r of the same files,
followed by sync. A restore writes each content to three nodes, which all use this machine's disk.`,
		Example: "  holdfast bench backup --dir /var/tmp\n  holdfast bench backup --small 1000 --large 2 --size 1GiB",
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Small, "small", cfg.Small, "`NUMBER` of contents of 4 KiB")
	f.IntVar(&cfg.Large, "large", cfg.Large, "`NUMBER` of large contents")
	f.Var((*kit.BytesValue)(&cfg.Size), "size", "`SIZE` of a large content")
	return benchmark(p, cmd, &cfg, &cfg.Setup, bench.Backup)
}

func benchIdle(p *kit.Program) *cobra.Command {
	cfg := bench.DefaultIdle()
	cmd := &cobra.Command{
		Use:   "idle",
		Short: "What a cluster and its watchers cost while nothing happens",
		Long: `Starts a cluster of processes on loopback, and measures their CPU time while nothing happens:
10ms per second is 1 % of a core. Then it opens event streams that receive nothing, and measures how
much they slow down writes. On a busy machine, the nodes choose a heartbeat timeout above 600ms.

With --count-entries it also uploads one content, waits 70s for the timers that this starts, and
then counts new log entries. There should be none.

RATIO is the measured value divided by the limit or baseline beside it.`,
		Example: "  holdfast bench idle\n  holdfast bench idle --nodes 30 --streams 0\n  holdfast bench idle --count-entries 4m",
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Nodes, "nodes", cfg.Nodes, "`NUMBER` of nodes, each a process")
	f.IntVar(&cfg.Streams, "streams", cfg.Streams, "`NUMBER` of event streams; 0: do not time writes")
	f.DurationVar(&cfg.Quiet, "count-entries", 0, "`TIME` for which log entries are counted")
	return benchmark(p, cmd, &cfg, &cfg.Setup, bench.Idle)
}

// benchmark completes the command of one benchmark. It checks cfg, of which setup is
// a part, and prints the report of measure.
func benchmark[C interface{ Validate() error }](
	p *kit.Program, cmd *cobra.Command, cfg *C, setup *bench.Setup,
	measure func(context.Context, C) (*bench.Report, error),
) *cobra.Command {
	cmd.Flags().StringVar(&setup.Dir, "dir", "", "`DIRECTORY` for temporary files, on the disk to measure (default: the system's)")
	output := cmd.Flags().StringP("output", "o", "table", "output `FORMAT`: table or json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := (*cfg).Validate(); err != nil {
			return kit.Usage("--%w", err)
		}
		if info, err := os.Stat(setup.Dir); setup.Dir != "" && (err != nil || !info.IsDir()) {
			return kit.Usage("--dir: %q is not a directory", setup.Dir)
		}
		switch *output {
		case "table":
			setup.Progress = func(format string, args ...any) { fmt.Fprintf(p.Stderr, format+"\n", args...) }
		case "json":
		default:
			return kit.Usage("--output: %q is neither table nor json", *output)
		}
		spawner := kit.NewSpawner()
		defer spawner.Close()
		setup.Start = starter(p, spawner)
		setup.Observer = p.Observer
		report, err := measure(cmd.Context(), *cfg)
		if err != nil {
			return cmp.Or(context.Cause(cmd.Context()), err) // an interrupt causes other errors
		}
		if *output == "table" {
			return cmp.Or(p.Print(report.WriteTable, false), report.Broken)
		}
		data, err := report.JSON()
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(p.Stdout, "%s\n", data)
		return cmp.Or(err, report.Broken)
	}
	return cmd
}

// benchOf returns the command of a benchmark that runs in this process, with some of the
// flags for its size.
func benchOf(
	p *kit.Program, name, short, example string, measure func(context.Context, bench.Config) (*bench.Report, error),
	flags ...string,
) *cobra.Command {
	cfg := bench.DefaultConfig()
	cmd := &cobra.Command{Use: name, Short: short, Example: "  " + example}
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	all.IntVar(&cfg.Chains, "chains", cfg.Chains, "`NUMBER` of chains, with three copies each")
	all.IntVar(&cfg.Nodes, "nodes", cfg.Nodes, "`NUMBER` of nodes")
	all.BoolVar(&cfg.Goals.Racks, "racks", false, "put the nodes in racks")
	all.BoolVar(&cfg.Goals.Resources, "resources", false, "let every chain use three named resources")
	all.BoolVar(&cfg.Goals.AntiAffinity, "anti-affinity", false, "let every chain keep away from the others of its group")
	all.BoolVar(&cfg.Join, "join", false, "also measure the plan after an empty node has joined")
	all.IntVar(&cfg.Clients, "clients", cfg.Clients, "`NUMBER` of clients that write at the same time")
	all.Var((*kit.BytesValue)(&cfg.Size), "size", "`BYTES` of content")
	for _, flag := range flags {
		cmd.Flags().AddFlag(all.Lookup(flag))
	}
	seconds := cmd.Flags().Float64("seconds", cfg.Length.Seconds(), "`SECONDS` that each measurement takes, unless it has a fixed amount of work")
	cmd.PreRun = func(*cobra.Command, []string) { cfg.Length = time.Duration(*seconds * float64(time.Second)) }
	return benchmark(p, cmd, &cfg, &cfg.Setup, measure)
}

// benchPlace returns the command of a benchmark that fills a cluster with chains.
func benchPlace(
	p *kit.Program, name, short, example string, size int64,
	measure func(context.Context, bench.PlaceConfig) (*bench.Report, error),
) *cobra.Command {
	cfg := bench.DefaultPlace()
	cfg.Size, cfg.Loses = size, name == "repair"
	long := `Starts its own cluster of processes on loopback, creates empty chains, and waits until they are
healthy. If --size is not 0, it uploads a content to each, and waits again.`
	if cfg.Loses {
		long += `

Then it kills one of these processes, and measures how long the others take to make its copies
again. That does not include the repair_delay, which it sets to 5s.`
	}
	long += `

RATIO is the measured value divided by what is beside it: a limit, or what this machine does
without Holdfast. If the ratio of busy CPUs is near 1, they are what limits the rate.`
	cmd := &cobra.Command{Use: name, Short: short, Long: long, Example: example}
	f := cmd.Flags()
	f.IntVar(&cfg.Chains, "chains", cfg.Chains, "`NUMBER` of chains")
	f.IntVar(&cfg.Copies, "copies", cfg.Copies, "`NUMBER` of copies of each chain")
	f.IntVar(&cfg.Nodes, "nodes", cfg.Nodes, "`NUMBER` of nodes, each a process")
	f.Var((*kit.BytesValue)(&cfg.Size), "size", "`BYTES` of content in each chain; 0 leaves them empty")
	if !cfg.Loses {
		f.BoolVar(&cfg.Meanwhile, "meanwhile", false, "also time uploads to new chains meanwhile; needs many --chains")
	}
	return benchmark(p, cmd, &cfg, &cfg.Setup, measure)
}

func benchFailover(p *kit.Program) *cobra.Command {
	cfg := bench.DefaultFailover()
	cmd := &cobra.Command{
		Use:   "failover",
		Short: "Time without writes when the leader is killed, stopped, or replaced",
		Long: `Starts a cluster of processes on loopback, and measures for how long no write succeeds when its
leader is killed, falls silent, is stopped gracefully, or hands over leadership. The cluster is
aged first: every node has restarted, and before each kill all voters lead and a follower restarts.

With --load nothing fails. Instead all CPUs are kept busy while clients write, and elections
are counted: there should be none.`,
		Example: "  holdfast bench failover --runs 20\n  holdfast bench failover --write-delay 50ms --runs 5\n  holdfast bench failover --load 10m",
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Runs, "runs", cfg.Runs, "`NUMBER` of failovers of each kind")
	f.IntVar(&cfg.Nodes, "nodes", cfg.Nodes, "`NUMBER` of nodes, each a process")
	f.StringVar(&cfg.Profile, "profile", cfg.Profile, "`PROFILE` of the nodes' heartbeat timeout: auto, local, lan or wan")
	f.DurationVar(&cfg.WriteDelay, "write-delay", 0, "`TIME` added to each disk write, to simulate a slow disk")
	f.DurationVar(&cfg.Load, "load", 0, "`TIME` to keep all CPUs busy, without failures")
	return benchmark(p, cmd, &cfg, &cfg.Setup, func(ctx context.Context, cfg bench.FailoverConfig) (*bench.Report, error) {
		if cfg.Load > 0 {
			return bench.Load(ctx, cfg)
		}
		return bench.Failover(ctx, cfg)
	})
}

// starter returns the function that starts the processes of a benchmark.
func starter(p *kit.Program, s *kit.Spawner) bench.Starter {
	return func(exe string, args []string, log string) (_ bench.Process, err error) {
		if exe == "" {
			if exe, err = p.Executable(); err != nil {
				return nil, fmt.Errorf("find this program to run it again: %w", err)
			}
		}
		c, err := s.Start(kit.ChildConfig{Exe: exe, Args: args, Log: log, Environ: p.ChildEnviron()})
		if err != nil {
			return nil, err
		}
		return c, nil
	}
}
