package main

import (
	"net"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/runner"
	"github.com/holdfast-cluster/holdfast/worker"
)

func runCommand(a *access) *cobra.Command {
	var cfg worker.Config
	var labels []string
	var admin string
	cmd := &cobra.Command{
		Use:   "run -- COMMAND…",
		Short: "Join a pool, and run a process for each chain that this worker owns",
		Long: `Join a pool, and run a process for each chain that this worker owns. It needs Linux. If the
pool does not exist yet, it waits for it.

The process finds HOLDFAST_CHAIN, HOLDFAST_KEY and HOLDFAST_OWNER_TOKEN in its environment, but not
HOLDFAST_TOKEN. It must stay in the foreground, and gets SIGTERM when its chain moves. It is killed
with all its descendants if it takes longer than handover_timeout, if this command dies, and before
the lease ends, unless the pool continues on silence.

A process that ends is restarted after 0.1s, then after twice as long, up to 30s. After five
failures in a row, each within 10m of its start, another worker may try. In a pool with chains on
demand, exit status 0 means that the chain is idle, and deletes it.

SIGTERM or Ctrl-C hands all chains over, and gives the processes handover_timeout, or 30s if the
servers are too old to name it. A second one kills them. If a process had to be killed, the exit
status is 1.

With --admin, /readyz answers 200 once a process has run for 10s, or the worker has been given no
chain for 20s. It answers 503 while most of the processes fail, so that a bad release stops its
rollout. An outage of the servers fails neither /readyz nor /livez.`,
		Example: `  holdfast run --pool jobs -- ./consume --verbose
  holdfast run --pool jobs -- sh -c 'echo "$HOLDFAST_CHAIN is mine"; exec sleep 86400'`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage("COMMAND is missing: holdfast run --pool POOL -- COMMAND")
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.SetInterspersed(false) // the flags after the command are its own
	f.StringVar(&cfg.Pool, "pool", "", "`POOL` to join (required)")
	f.StringVar(&cfg.Address, "address", "", "`HOST:PORT` at which callers reach the service of this worker")
	f.StringVar(&cfg.Name, "name", "", "`NAME` that operators see (default: the host name)")
	f.StringVar(&cfg.Zone, "zone", "", "`NAME` of the failure domain of this machine")
	f.StringSliceVar(&labels, "label", nil, "`KEY=VALUE` that describes this worker (repeatable)")
	f.Float64Var(&cfg.Weight, "weight", 1, "share of this worker relative to the others, as a `NUMBER`")
	f.IntVar(&cfg.ChainsMax, "chains-max", 0, "take at most `N` chains (default: the limit of the pool)")
	f.StringVar(&admin, "admin", "", "`HOST:PORT` on which to serve /readyz, /livez and /metrics, without a token")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cfg.Pool == "" {
			return usage(`--pool is missing; "holdfast pool list" shows the pools`)
		}
		if cfg.Weight == 0 {
			return usage("--weight: must be above 0; to give a worker no chains, cordon it")
		}
		if _, port, _ := net.SplitHostPort(admin); admin != "" && port == "" {
			return usage("--admin: %q is not HOST:PORT, such as 127.0.0.1:9100 or :9100", admin)
		}
		s, err := a.open(cmd)
		if err != nil {
			return err
		}
		defer s.Close()
		if cfg.Labels, err = parseLabels(labels); err != nil {
			return usage("--label: %w", err)
		}
		cfg.Servers, cfg.TLS = s.addrs, s.answer.next.TLSClientConfig
		cfg.Token, _ = a.p.env("HOLDFAST_TOKEN")
		r, err := runner.New(runner.Config{
			Worker: cfg, Command: args, Environ: a.p.environ, Stdout: os.Stdout, Stderr: os.Stderr, Log: a.p.stderr,
			Admin: admin,
		})
		if err != nil {
			flags := strings.NewReplacer(
				"Pool: ", "--pool: ", "Address: ", "--address: ", "Weight: ", "--weight: ", "ChainsMax: ", "--chains-max: ")
			return usage("%s", flags.Replace(err.Error()))
		}
		return r.Run(cmd.Context(), a.p.now)
	}
	return cmd
}
