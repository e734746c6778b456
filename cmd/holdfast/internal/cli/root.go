package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/agentcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/backupcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/runcmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/simcmd"
)

// rootCommand returns the whole tree of commands.
func rootCommand(p *kit.Program) *cobra.Command {
	root := &cobra.Command{
		Use:   "holdfast",
		Short: "Place shards on machines and rebalance them",
		Long: `Holdfast places shards on machines and rebalances them. Nodes join by memberlist gossip, and elect
a Raft leader. Only the leader runs the scheduler. Each eviction and its last_rebalance commit
through the replicated state machine, so cooldowns survive failover. Holdfast calls a shard a chain.

To try it, run "holdfast dev": it starts a cluster of three nodes on this machine and says what to
do next.`,
		Example: `  holdfast status
  holdfast chain create web --desired 2
  holdfast chain explain web`,
		Version:       release(p),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          kit.UnknownCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error { return checkEncoding(p, cmd, args) }
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
			return kit.UnknownCommand(cmd, args)
		}
		if value := kit.BadValue(err); value != nil {
			return kit.Usage("--%s: %w", value.GetFlag().Name, kit.InWords(err))
		}
		if _, word, found := strings.Cut(err.Error(), " in -"); found && word[0] >= '0' && word[0] <= '9' {
			return kit.Usage("-%s: a negative number is not possible here: %s", word, cmd.UseLine())
		}
		if hint := kit.NearFlags(cmd, err); hint != "" {
			return kit.Usage("%w%s %q lists the flags", err, hint, cmd.CommandPath()+" --help")
		}
		return kit.Usage("%w; %q lists the flags", err, cmd.CommandPath()+" --help")
	})
	a := &kit.Access{Program: p}
	for _, g := range []struct {
		title    string
		remote   bool // talks to a cluster
		commands []*cobra.Command
	}{
		{"Run nodes", false, []*cobra.Command{
			agentcmd.DevCommand(p), agentcmd.AgentCommand(p), agentcmd.AdapterCommand(p),
			agentcmd.TLSCommand(p), agentcmd.TokenCommand(p),
		}},
		{"Run a service", true, []*cobra.Command{runcmd.RunCommand(a), runcmd.ProxyCommand(a)}},
		{"Inspect a cluster", true, []*cobra.Command{
			clustercmd.StatusCommand(a), clustercmd.TopCommand(a), clustercmd.NodeListCommand(a, "nodes"),
			clustercmd.MovesCommand(a),
			clustercmd.HistoryCommand(a), clustercmd.DecisionsCommand(a), clustercmd.AuditCommand(a),
			clustercmd.EventsCommand(a),
		}},
		{"Manage chains, pools and configuration", true, []*cobra.Command{
			clustercmd.ChainCommand(a), clustercmd.PoolCommand(a), clustercmd.ContentCommand(a),
			clustercmd.ConfigCommand(a), clustercmd.ScoresCommand(a),
		}},
		{"Operate a cluster", true, []*cobra.Command{
			clustercmd.NodeCommand(a), clustercmd.PlanCommand(a), clustercmd.FreezeCommand(a),
			clustercmd.ThawCommand(a), clustercmd.RepairCommand(a),
			backupcmd.BackupCommand(a), backupcmd.SnapshotCommand(a), backupcmd.RaftCommand(a),
		}},
		{"Simulate and measure", false, []*cobra.Command{simcmd.SimCommand(p), simcmd.BenchCommand(p)}},
	} {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, cmd := range g.commands {
			cmd.GroupID = g.title
			if g.remote {
				a.AddTo(cmd)
			}
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(versionCommand(p), agentcmd.SuperviseCommand())
	addCompletion(root)
	p.ExpandPaths(root)
	completeNames(p, root)
	checkArguments(root)
	kit.ReadWithUnits(root)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { writeHelp(p.Stdout, cmd) })
	return root
}

// checkArguments makes commands check their arguments against their usage line, unless
// they have a check of their own.
func checkArguments(cmd *cobra.Command) {
	if cmd.Args == nil {
		cmd.Args = kit.Arguments(cmd.Use)
	}
	for _, c := range cmd.Commands() {
		checkArguments(c)
	}
}

// knownCommand returns an error if args, those of the command help, name no command.
func knownCommand(help *cobra.Command, args []string) error {
	cmd, rest, err := help.Root().Find(args)
	if err != nil || !cmd.HasAvailableSubCommands() {
		return err
	}
	return kit.UnknownCommand(cmd, rest)
}

// addCompletion adds the commands help and completion, with examples.
func addCompletion(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "help":
			c.Example = "  holdfast help chain explain"
			c.Args = knownCommand
		case "completion":
			c.Example = "  source <(holdfast completion bash)"
			c.Args, c.RunE = kit.UnknownCommand, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
			for _, shell := range c.Commands() {
				shell.Example = "  holdfast completion " + shell.Name()
				shell.Args = nil
			}
		}
	}
}
