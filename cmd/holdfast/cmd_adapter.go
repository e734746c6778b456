package main

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/pauses"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (p *program) adapterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "adapter",
		Short: "Run the PostgreSQL or Redis servers of a node",
		Long: `Run a PostgreSQL or Redis server for each copy on this machine. An agent starts this command, with
--adapter, and tells it what each server must do.`,
		Example: `  holdfast agent --config holdfast.yaml --voter=false \
    --adapter 'holdfast adapter postgres /var/lib/tenants 10.0.0.11'`,
		Args: unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(p.postgresAdapterCommand(), p.adapterRedisCommand())
	return cmd
}

// runsAdapter makes cmd, which takes DIR and HOST, the adapter of a database. open checks the machine and
// the settings, and creates the directory.
func (p *program) runsAdapter(cmd *cobra.Command, open func(adapter.Config) (adapter.Database, error)) *cobra.Command {
	settings := cmd.Flags().String("settings", "", "`FILE` with settings for every server, in the database's own format")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cfg, err := p.adapterConfig(args[0], args[1], *settings)
		if err != nil {
			return err
		}
		node, err := p.ownNode()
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

func (p *program) adapterConfig(dir, host, settings string) (cfg adapter.Config, err error) {
	node, _ := p.env("HOLDFAST_NODE_ID")
	if node == "" {
		return cfg, usage("HOLDFAST_NODE_ID is not set: give this command to an agent, as holdfast agent --adapter '...'")
	}
	if ip, err := netip.ParseAddr(host); err != nil || ip.IsUnspecified() {
		return cfg, usage("HOST: %q is not an IP address of this machine, such as 10.0.0.11", host)
	}
	cfg = adapter.Config{
		Node:   placement.NodeID(node),
		Host:   host,
		Env:    p.env,
		Logger: slog.New(slog.NewTextHandler(p.stderr, nil)),
	}
	cfg.Dir, err = filepath.Abs(dir)
	if err != nil || settings == "" {
		return cfg, err
	}
	if _, err := os.Stat(settings); err != nil {
		return cfg, usage("--settings: %w", err)
	}
	cfg.Settings, err = filepath.Abs(settings)
	return cfg, err
}

// ownNode returns a client for the agent that has started this program.
func (p *program) ownNode() (*client.Client, error) {
	addr, _ := p.env("HOLDFAST_ADDR")
	token, _ := p.env("HOLDFAST_TOKEN")
	ca, _ := p.env(caVariable)
	dialer, err := p.dialer(ca)
	if err != nil {
		return nil, usage("%s: %w", caVariable, err)
	}
	node, err := client.New([]string{addr}, client.WithToken(token), client.WithRetry(0),
		client.WithTLS(dialer.Config()), client.WithCAFile(dialer.File()))
	if err != nil {
		return nil, usage("HOLDFAST_ADDR: %w", err)
	}
	return node, nil
}
