package agentcmd

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/pauses"
	"github.com/holdfast-cluster/holdfast/placement"
)

// AdapterCommand returns the command `holdfast adapter`.
func AdapterCommand(p *kit.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "adapter",
		Short: "Run the PostgreSQL or Redis servers of a node",
		Long: `Run a PostgreSQL or Redis server for each copy on this machine. An agent starts this command, with
--adapter, and tells it what each server must do.`,
		Example: `  holdfast agent --config holdfast.yaml --voter=false \
    --adapter 'holdfast adapter postgres /var/lib/tenants 10.0.0.11'`,
		Args: kit.UnknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(postgresAdapterCommand(p), adapterRedisCommand(p))
	return cmd
}

// runsAdapter makes cmd, which takes DIR and HOST, the adapter of a database. open checks the machine and
// the settings, and creates the directory.
func runsAdapter(
	p *kit.Program, cmd *cobra.Command, open func(adapter.Config) (adapter.Database, error),
) *cobra.Command {
	settings := cmd.Flags().String("settings", "", "`FILE` with settings for every server, in the database's own format")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p.QueueOutput(kit.TextLog)
		cfg, err := adapterConfig(p, args[0], args[1], *settings)
		if err != nil {
			return err
		}
		node, err := ownNode(p)
		if err != nil {
			return err
		}
		defer node.Close()
		// The other half is for killing a server and saying so, before the supervisor kills all.
		watch := pauses.NewWatch(awake.Clock(), pauses.GraceMax/2)
		cfg.Grace = watch.Grace
		watching, cancel := context.WithCancel(context.WithoutCancel(cmd.Context())) // also while the servers stop
		defer cancel()
		go watch.Run(watching)
		database, err := open(cfg)
		if err != nil {
			return err
		}
		return adapter.Run(cmd.Context(), node, cfg, database)
	}
	return cmd
}

func adapterConfig(p *kit.Program, dir, host, settings string) (cfg adapter.Config, err error) {
	node, _ := p.Env("HOLDFAST_NODE_ID")
	if node == "" {
		return cfg, kit.Usage("HOLDFAST_NODE_ID is not set: give this command to an agent, as holdfast agent --adapter '...'")
	}
	if ip, err := netip.ParseAddr(host); err != nil || ip.IsUnspecified() {
		return cfg, kit.Usage("HOST: %q is not an IP address of this machine, such as 10.0.0.11", host)
	}
	cfg = adapter.Config{
		Node:   placement.NodeID(node),
		Host:   host,
		Env:    p.Env,
		Logger: slog.New(kit.TextLog(p.Stderr)),
	}
	cfg.Dir, err = filepath.Abs(dir)
	if err != nil || settings == "" {
		return cfg, err
	}
	if _, err := os.Stat(settings); err != nil {
		return cfg, kit.Usage("--settings: %w", err)
	}
	cfg.Settings, err = filepath.Abs(settings)
	return cfg, err
}

// ownNode returns a client for the agent that has started this program.
func ownNode(p *kit.Program) (*client.Client, error) {
	addr, _ := p.Env("HOLDFAST_ADDR")
	token, _ := p.Env("HOLDFAST_TOKEN")
	ca, _ := p.Env(kit.CAVariable)
	dialer, err := p.Dialer(ca)
	if err != nil {
		return nil, kit.Usage("%s: %w", kit.CAVariable, err)
	}
	node, err := client.New([]string{addr}, client.WithToken(token), client.WithRetry(0),
		client.WithTLS(dialer.Config()), client.WithCAFile(dialer.File()))
	if err != nil {
		return nil, kit.Usage("HOLDFAST_ADDR: %w", err)
	}
	return node, nil
}
