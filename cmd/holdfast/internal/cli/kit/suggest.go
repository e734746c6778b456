package kit

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/internal/text/near"
)

// nearCommands returns what somebody may have meant by an unknown word after cmd: subcommands of cmd, or whole
// commands elsewhere in the tree.
func nearCommands(cmd *cobra.Command, word string) []string {
	word = strings.ToLower(word)
	if usual := usualCommands(cmd, word); usual != nil {
		return usual
	}
	var deeper []string
	for _, child := range cmd.Commands() {
		if child.Name() == word || slices.Contains(child.SuggestFor, word) {
			return []string{child.Name()}
		}
		// The benchmarks are named after what they measure, such as failover, and do not do it for the user.
		if child.Name() != "bench" && slices.Contains(childNames(child), word) {
			deeper = append(deeper, child.CommandPath()+" "+word)
		}
	}
	if deeper != nil {
		return deeper
	}
	return near.Names(word, childNames(cmd))
}

// usualCommands returns the commands for a word of similar programs, if they are no subcommands of cmd.
func usualCommands(cmd *cobra.Command, word string) []string {
	top := !cmd.HasParent()
	aboutNodes := cmd.Name() == "node" || cmd.Name() == "raft"
	switch {
	case word == "join" && (top || aboutNodes), aboutNodes && (word == "add" || word == "create"):
		return []string{"holdfast agent --join"}
	case !top:
		return nil
	}
	switch word {
	case "member", "members", "peer", "peers", "server", "servers":
		return []string{"holdfast node list"}
	case "ls", "list", "get":
		return []string{"holdfast chain list", "holdfast node list", "holdfast pool list"}
	case "show", "describe":
		return []string{"holdfast chain show", "holdfast node show", "holdfast pool show"}
	case "rm":
		return []string{"holdfast chain delete", "holdfast node remove"}
	case "leave", "decommission":
		return []string{"holdfast node drain"}
	case "start", "serve", "init":
		return []string{"agent", "dev"}
	case "cluster", "health", "info", "leader":
		return []string{"status"}
	case "rebalance":
		return []string{"moves"}
	case "log", "logs":
		return []string{"history"}
	}
	return nil
}

// NearFlags returns a hint if err is about an unknown flag that is near a flag of cmd.
func NearFlags(cmd *cobra.Command, err error) string {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok || unknown.GetSpecifiedShortnames() != "" {
		return ""
	}
	return near.Hint(unknown.GetSpecifiedName(), FlagNames(cmd.Flags(), "--"))
}

// FlagNames returns the names of the flags that the help lists, each after prefix.
func FlagNames(flags *pflag.FlagSet, prefix string) []string {
	var names []string
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, prefix+f.Name)
		}
	})
	return names
}

// Group returns a command that only has subcommands.
func Group(use, short, example string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Example: example, Args: UnknownCommand}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return Usage("missing command after %q: use one of %s", cmd.CommandPath(), strings.Join(childNames(cmd), ", "))
	}
	return cmd
}

// UnknownCommand returns an error if there is an argument, as no subcommand has that name.
func UnknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if meant := nearCommands(cmd, args[0]); len(meant) > 0 {
		return Usage("unknown command %q%s", args[0], near.Ask(meant))
	}
	return Usage("unknown command %q for %q; use one of %s",
		args[0], cmd.CommandPath(), strings.Join(childNames(cmd), ", "))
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
