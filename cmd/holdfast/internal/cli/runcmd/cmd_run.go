package runcmd

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/runner"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

const runHelp = `Join a pool, and run a process for each chain that this worker owns. It needs Linux. If the
pool does not exist yet, it waits for it.

The process finds HOLDFAST_CHAIN, HOLDFAST_KEY and HOLDFAST_OWNER_TOKEN in its environment, but not
HOLDFAST_TOKEN. It must stay in the foreground. When its chain moves, its whole process group gets
SIGTERM, or with --sigterm process only itself. It is killed with all its descendants if it takes
longer than handover_timeout, if this command dies, and before the lease ends, unless the pool
continues on silence.

With --listen, each process gets its own PORT and HOLDFAST_PORT, and must serve HTTP or gRPC there,
on 127.0.0.1. A request from "holdfast proxy" waits until the process of its chain listens. Open
requests finish before SIGTERM. With --idle, a chain on demand that gets no requests is stopped and
deleted, and the next request starts it again.

A process that ends is restarted after 0.1s, then after twice as long, up to 30s. After five
failures in a row, each within 10m of its start, another worker may try. In a pool with chains on
demand, exit status 0 means that the chain is idle, and deletes it.

SIGTERM or Ctrl-C hands all chains over, and gives the processes handover_timeout, or 30s if the
servers are too old to name it. A second one kills them. If a process had to be killed, the exit
status is 1.

With --admin, /readyz answers 200 once a process has run for 10s, or the worker has been given no
chain for 20s. It answers 503 while most of the processes fail, so that a bad release stops its
rollout. An outage of the servers fails neither /readyz nor /livez. If they refuse the token, or
none is trusted, /readyz answers 503, and after 10s and the end of the lease this command fails.
But it goes on while it runs chains of a pool that continues on silence.`

// runFlags holds the flags of `holdfast run`.
type runFlags struct {
	runner.Config
	labels  []string
	listen  string
	sigterm string
}

// RunCommand returns the command `holdfast run`.
func RunCommand(a *kit.Access) *cobra.Command {
	var flags runFlags
	cmd := &cobra.Command{
		Use:   "run -- COMMAND…",
		Short: "Join a pool, and run a process for each chain that this worker owns",
		Long:  runHelp,
		Example: `  holdfast run --pool jobs -- ./consume --verbose
  holdfast run --pool jobs -- sh -c 'echo "$HOLDFAST_CHAIN is mine"; exec sleep 86400'
  holdfast run --pool sites --listen 10.0.0.7:9000 --idle 5m -- sh -c 'exec ./serve -p $PORT'`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return kit.Usage("COMMAND is missing: holdfast run --pool POOL -- COMMAND")
			}
			return nil
		},
	}
	flags.addTo(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		a.Program.QueueOutput(nil)
		if err := cmp.Or(flags.check(), flags.checkListen(cmd)); err != nil {
			return err
		}
		s, err := a.Open(cmd)
		if err != nil {
			return err
		}
		defer s.Close()
		cfg := &flags.Config
		if cfg.Worker.Labels, err = kit.ParseLabels(flags.labels); err != nil {
			return kit.Usage("--label: %w", err)
		}
		if flags.listen != "" {
			if err := flags.bind(); err != nil {
				return err
			}
			defer cfg.Listener.Close()
		}
		cfg.Worker.Servers = s.Addrs
		cfg.Worker.TLS = s.Dialer.Config()
		cfg.Worker.CAFile = s.Dialer.File()
		cfg.Worker.Token, _ = a.Program.Env("HOLDFAST_TOKEN")
		cfg.Cluster = s.Client
		cfg.Command = args
		cfg.Environ = a.Program.Environ
		cfg.Stdout = os.Stdout
		cfg.Stderr = os.Stderr
		cfg.Log = a.Program.Stderr
		cfg.TermAlone = flags.sigterm == "process"
		r, err := runner.New(*cfg)
		if err != nil {
			names := strings.NewReplacer(
				"Pool: ", "--pool: ", "Address: ", "--address: ", "Weight: ", "--weight: ", "ChainsMax: ", "--chains-max: ")
			return kit.Usage("%s", names.Replace(err.Error()))
		}
		return r.Run(cmd.Context(), a.Program.Now)
	}
	return cmd
}

func (r *runFlags) addTo(cmd *cobra.Command) {
	cfg := &r.Worker
	f := cmd.Flags()
	f.SetInterspersed(false) // the flags after the command are its own
	f.StringVar(&cfg.Pool, "pool", "", "`POOL` to join (required)")
	f.StringVar(&cfg.Address, "address", "",
		"`HOST:PORT` at which callers reach the service of this worker (default: that of --listen)")
	f.StringVar(&cfg.Name, "name", "", "`NAME` that operators see (default: the host name)")
	f.StringVar(&cfg.Zone, "zone", "", "`NAME` of the failure domain of this machine")
	f.StringSliceVar(&r.labels, "label", nil, "`KEY=VALUE` that describes this worker (repeatable)")
	f.Float64Var(&cfg.Weight, "weight", 1, "share of this worker relative to the others, as a `NUMBER`")
	f.IntVar(&cfg.ChainsMax, "chains-max", 0, "take at most `N` chains (default: the limit of the pool)")
	f.StringVar(&r.Admin, "admin", "", "`HOST:PORT` on which to serve /readyz, /livez and /metrics, without a token")
	f.StringVar(&r.listen, "listen", "",
		"`HOST:PORT` on which to take requests for the processes, without TLS or a token; port 0 picks one")
	f.DurationVar(&r.Idle, "idle", 0, "stop a chain on demand after this `TIME` without requests (default: never)")
	f.DurationVar(&r.StartTimeout, "start-timeout", 30*time.Second, "`TIME` that a process has to listen on its PORT")
	f.StringVar(&r.sigterm, "sigterm", "group", "`WHO` gets SIGTERM: the whole process group (group), or process")
}

func (r *runFlags) check() error {
	_, adminPort, _ := net.SplitHostPort(r.Admin)
	switch {
	case r.Worker.Pool == "":
		return kit.Usage(`--pool is missing; "holdfast pool list" shows the pools`)
	case r.Worker.Weight == 0:
		return kit.Usage("--weight: must be above 0; to give a worker no chains, cordon it")
	case r.Admin != "" && adminPort == "":
		return kit.Usage("--admin: %q is not HOST:PORT, such as 127.0.0.1:9100 or :9100", r.Admin)
	case r.sigterm != "group" && r.sigterm != "process":
		return kit.Usage("--sigterm: %q is not group or process", r.sigterm)
	}
	return nil
}

// checkListen checks --listen, and the flags that depend on it.
func (r *runFlags) checkListen(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	if !given("listen") {
		for _, name := range []string{"idle", "start-timeout"} {
			if given(name) {
				return kit.Usage("--%s needs --listen: without it, this command sees no requests", name)
			}
		}
		return nil
	}
	host, port, ok := splitAddress(r.listen)
	calledHost, calledPort, calledOK := splitAddress(r.Worker.Address)
	switch {
	case !ok:
		return kit.Usage("--listen: %q is not HOST:PORT, such as 10.0.0.7:9000", r.listen)
	case r.Idle < 0:
		return kit.Usage("--idle: %v is negative", r.Idle)
	case r.StartTimeout <= 0:
		return kit.Usage("--start-timeout: must be above 0")
	case r.Worker.Address == "" && isAnyHost(host):
		return kit.Usage("--listen: callers cannot connect to %q; name an address of this machine, or add --address",
			r.listen)
	case r.Worker.Address == "":
	case !calledOK || isAnyHost(calledHost):
		return kit.Usage("--address: %q is not a HOST:PORT to which callers can connect", r.Worker.Address)
	case port == 0 && calledPort != 0:
		return kit.Usage("--address: with --listen %s the port is not known yet; give port 0 here as well",
			shell.Word(r.listen))
	}
	return nil
}

// bind opens the listener, and completes the address of the worker.
func (r *runFlags) bind() error {
	listener, err := net.Listen("tcp", r.listen)
	if err != nil {
		return fmt.Errorf("%w; choose another address with --listen", err)
	}
	r.Listener = listener
	host, port, _ := splitAddress(cmp.Or(r.Worker.Address, r.listen))
	if port == 0 {
		_, port, _ = splitAddress(listener.Addr().String())
	}
	r.Worker.Address = net.JoinHostPort(host, strconv.FormatUint(port, 10))
	return nil
}

func splitAddress(address string) (host string, port uint64, ok bool) {
	host, text, _ := net.SplitHostPort(address)
	port, err := strconv.ParseUint(text, 10, 16)
	return host, port, err == nil
}

func isAnyHost(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
