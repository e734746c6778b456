package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// RaftCommand returns the command `holdfast raft`.
func RaftCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("raft", "Show the Raft peers, change the leader, recover from a lost majority",
		"  holdfast raft peers\n  holdfast raft transfer n2")
	cmd.AddCommand(raftPeersCommand(a), raftTransferCommand(a), raftRecoverCommand(a.Program))
	return cmd
}

func raftPeersCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "peers",
		Short: "List the Raft peers",
		Long: `Lists the nodes of the Raft configuration. For each, the leader knows the last log entry that it
has, and when it last answered. Without a leader the list is what one node knows.`,
		Example: "  holdfast raft peers\n  holdfast raft peers -o json",
	}
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		state, err := s.Raft(cmd.Context(), client.At(api.FromLeader))
		if kit.IsNoLeader(err) {
			s.Hint("The cluster has no leader. This is what one node knows:")
			state, err = s.Raft(cmd.Context(), client.At(api.Stale))
		}
		if err != nil {
			return err
		}
		return s.Print(func(w io.Writer) { writePeers(w, state, s.Wide) })
	})
	return cmd
}

func writePeers(w io.Writer, state *api.RaftState, wide bool) {
	head := "NODE\tROLE\tNODE PORT\tLAST ENTRY\tANSWERED"
	if wide {
		head += "\tINSTANCE"
	}
	fmt.Fprintln(w, head)
	for i := range state.Servers {
		p := &state.Servers[i]
		match, answered := "-", "-"
		if p.Match != nil {
			match = strconv.FormatUint(*p.Match, 10)
		}
		if p.LastContact != nil {
			answered = kit.FormatSpan(time.Duration(*p.LastContact)) + " ago"
		}
		role := kit.NodeRole(&api.Node{Leader: p.Leader, Voter: p.Voter, NonVoter: p.NonVoter})
		row := fmt.Sprintf("%s\t%s\t%s\t%s\t%s", kit.Dash(p.Node), role, kit.Dash(p.Address), match, answered)
		if wide {
			row += "\t" + p.Instance
		}
		fmt.Fprintln(w, row)
	}
}

func raftTransferCommand(a *kit.Access) *cobra.Command {
	var to string
	cmd := a.Act(&cobra.Command{
		Use:     "transfer [NODE]",
		Short:   "Make another voter the leader",
		Example: "  holdfast raft transfer --reason \"n1 will be rebooted\"\n  holdfast raft transfer n2",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		if len(args) > 0 {
			if to != "" && to != args[0] {
				return "", kit.Usage("%s and --to %s name different nodes", args[0], to)
			}
			to = args[0]
		}
		_, err := s.TransferLeadership(ctx, to, why)
		if p, ok := errors.AsType[*api.Problem](err); ok && len(args) > 0 && p.Field == "to" { // no flag was given
			p.Field, p.Detail = "", strings.TrimPrefix(p.Detail, "to: ")
		}
		if to != "" {
			return "node " + to + " is the leader now", err
		}
		return "another node is the leader now; to see which: holdfast status", err
	})
	cmd.Flags().StringVar(&to, "to", "", "`NODE` that becomes the leader (default: one that is up to date); the same as the argument")
	return cmd
}
