package main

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

// nearFlags returns a hint if err is about an unknown flag that is near a flag of cmd.
func nearFlags(cmd *cobra.Command, err error) string {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok || unknown.GetSpecifiedShortnames() != "" {
		return ""
	}
	return near.Hint(unknown.GetSpecifiedName(), flagNames(cmd.Flags(), "--"))
}

// flagNames returns the names of the flags that the help lists, each after prefix.
func flagNames(flags *pflag.FlagSet, prefix string) []string {
	var names []string
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, prefix+f.Name)
		}
	})
	return names
}
