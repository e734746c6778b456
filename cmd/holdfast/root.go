package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/internal/text/near"
)

// rootCommand returns the whole tree of commands.
func (p *program) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "holdfast",
		Short: "Place shards on machines and rebalance them",
		Long: `Holdfast places shards on machines and rebalances them. Nodes join through seed addresses, watch
each other by memberlist gossip, and elect a Raft leader. Only the leader runs the scheduler. Each
eviction and its last_rebalance commit through the replicated state machine, so cooldowns survive
failover. Holdfast calls a shard a chain.

To try it, run "holdfast dev": it starts a cluster of three nodes on this machine and says what to
do next.`,
		Example: `  holdfast status
  holdfast chain create web --desired 2
  holdfast chain explain web`,
		Version:       release(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          unknownCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.PersistentPreRunE = p.checkEncoding
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
			return unknownCommand(cmd, args)
		}
		if value := badValue(err); value != nil {
			return usage("--%s: %w", value.GetFlag().Name, inWords(err))
		}
		if _, word, found := strings.Cut(err.Error(), " in -"); found && word[0] >= '0' && word[0] <= '9' {
			return usage("-%s: a negative number is not possible here: %s", word, cmd.UseLine())
		}
		if hint := nearFlags(cmd, err); hint != "" {
			return usage("%w%s %q lists the flags", err, hint, cmd.CommandPath()+" --help")
		}
		return usage("%w; %q lists the flags", err, cmd.CommandPath()+" --help")
	})
	a := &access{p: p}
	for _, g := range []struct {
		title    string
		remote   bool // talks to a cluster
		commands []*cobra.Command
	}{
		{"Run nodes", false, []*cobra.Command{
			p.devCommand(), p.agentCommand(), p.adapterCommand(), p.tlsCommand(), p.tokenCommand(),
		}},
		{"Run a service", true, []*cobra.Command{runCommand(a), proxyCommand(a)}},
		{"Inspect a cluster", true, []*cobra.Command{
			statusCommand(a), topCommand(a), nodeListCommand(a, "nodes"), movesCommand(a),
			historyCommand(a), decisionsCommand(a), auditCommand(a), eventsCommand(a),
		}},
		{"Manage chains, pools and configuration", true, []*cobra.Command{
			chainCommand(a), poolCommand(a), contentCommand(a), configCommand(a), scoresCommand(a),
		}},
		{"Operate a cluster", true, []*cobra.Command{
			nodeCommand(a), planCommand(a), freezeCommand(a), thawCommand(a), repairCommand(a),
			backupCommand(a), snapshotCommand(a), raftCommand(a),
		}},
		{"Simulate and measure", false, []*cobra.Command{p.simCommand(), p.benchCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, cmd := range g.commands {
			cmd.GroupID = g.title
			if g.remote {
				a.addTo(cmd)
			}
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(p.versionCommand(), superviseCommand())
	addCompletion(root)
	p.expandPaths(root)
	p.completeNames(root)
	checkArguments(root)
	readWithUnits(root)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { writeHelp(p.stdout, cmd) })
	return root
}

// checkArguments makes commands check their arguments against their usage line, unless
// they have a check of their own.
func checkArguments(cmd *cobra.Command) {
	if cmd.Args == nil {
		cmd.Args = arguments(cmd.Use)
	}
	for _, c := range cmd.Commands() {
		checkArguments(c)
	}
}

// group returns a command that only has subcommands.
func group(use, short, example string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Example: example, Args: unknownCommand}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return usage("missing command after %q: use one of %s", cmd.CommandPath(), strings.Join(childNames(cmd), ", "))
	}
	return cmd
}

// unknownCommand returns an error if there is an argument, as no subcommand has that name.
func unknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if meant := nearCommands(cmd, args[0]); len(meant) > 0 {
		return usage("unknown command %q%s", args[0], near.Ask(meant))
	}
	return usage("unknown command %q for %q; use one of %s", args[0], cmd.CommandPath(), strings.Join(childNames(cmd), ", "))
}

// knownCommand returns an error if args, those of the command help, name no command.
func knownCommand(help *cobra.Command, args []string) error {
	cmd, rest, err := help.Root().Find(args)
	if err != nil || !cmd.HasAvailableSubCommands() {
		return err
	}
	return unknownCommand(cmd, rest)
}

func childNames(cmd *cobra.Command) []string {
	var names []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() && c.Name() != "help" {
			names = append(names, c.Name())
		}
	}
	return names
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
			c.Args, c.RunE = unknownCommand, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
			for _, shell := range c.Commands() {
				shell.Example = "  holdfast completion " + shell.Name()
				shell.Args = nil
			}
		}
	}
}
