package cli

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// completeNames adds shell completion of chain, node and pool names, in arguments and flags, to a
// command and its subcommands.
func completeNames(p *kit.Program, cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		completeNames(p, c)
	}
	if cmd.Flag("addr") == nil {
		return // it does not talk to a cluster
	}
	args := strings.Fields(strings.NewReplacer("[", "", "]", "", "NODE…", "NODE").Replace(cmd.Use))[1:]
	if slices.Contains(args, "CHAIN") || slices.Contains(args, "NODE") || slices.Contains(args, "POOL") && cmd.Name() != "create" {
		cmd.ValidArgsFunction = func(cmd *cobra.Command, before []string, start string) ([]string, cobra.ShellCompDirective) {
			if len(before) >= len(args) {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return names(p, cmd, args[len(before)], start)
		}
	}
	for _, flag := range []string{"from", "to", "node", "owner", "drain", "lose", "like", "pool", "source"} {
		kind := "NODE"
		if flag == "pool" || flag == "source" {
			kind = strings.ToUpper(flag)
		}
		if cmd.Flags().Lookup(flag) != nil {
			_ = cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, start string) ([]string, cobra.ShellCompDirective) {
				return names(p, cmd, kind, start)
			})
		}
	}
}

// names returns the ids of chains, nodes, pools or sources of scores that begin with start. They may be
// out of date.
func names(p *kit.Program, cmd *cobra.Command, kind, start string) ([]string, cobra.ShellCompDirective) {
	a := &kit.Access{Program: p, Output: "table", Timeout: time.Second}
	a.Addr, _ = cmd.Flags().GetString("addr")
	a.CA, _ = cmd.Flags().GetString("ca")
	s, err := a.Open(cmd)
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	defer s.Close()
	var found []string
	switch kind {
	case "KEY":
	case "CHAIN":
		list, err := s.Chains(cmd.Context(), client.Page{Prefix: start, Limit: 100}, client.At(api.Stale))
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		for _, c := range list.Chains {
			found = append(found, c.ID)
		}
	case "NODE":
		nodes, err := s.Nodes(cmd.Context(), client.At(api.Stale))
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		for _, n := range nodes {
			if strings.HasPrefix(n.ID, start) {
				found = append(found, n.ID)
			}
		}
	case "POOL":
		pools, err := s.Pools(cmd.Context(), client.At(api.Stale))
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		for _, p := range pools {
			if strings.HasPrefix(p.ID, start) {
				found = append(found, p.ID)
			}
		}
	case "SOURCE":
		all, err := s.Scores(cmd.Context(), client.At(api.Stale))
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		for _, table := range all.Tables {
			if strings.HasPrefix(table.Source, start) {
				found = append(found, table.Source)
			}
		}
	default:
		return nil, cobra.ShellCompDirectiveDefault // complete file names
	}
	return found, cobra.ShellCompDirectiveNoFileComp
}
