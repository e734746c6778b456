package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// leaderPatience is how long status waits for a leader before it shows what one node knows.
const leaderPatience = 2 * time.Second

func statusCommand(a *access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the state of the cluster",
		Long: `Shows the state of the cluster and, if something keeps it from moving or repairing copies, what that
is. Without a leader it shows which nodes answer and the last state that one node knows, says which
nodes to start, and exits with code 1.`,
		Example: "  holdfast status\n  holdfast status -o json",
	}
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, _ []string) error {
		status, err := s.newestStatus(cmd.Context())
		if err == nil && status.Cluster.ID == "" {
			err = api.NewProblem(api.NotReady, "node %s has not joined a cluster yet; try again in a moment, or ask another node with --addr", status.Node)
		}
		if err != nil {
			return err
		}
		if status.Leader == nil {
			s.hintNoLeader()
			err = api.NewProblem(api.NoLeader, "the cluster has no leader")
		}
		return cmp.Or(s.print(func(w io.Writer) { writeStatus(w, status, s.wide) }), err)
	})
	return cmd
}

// newestStatus returns the leader's status. Without a leader, it falls back to any node.
func (s *session) newestStatus(ctx context.Context) (*api.ClusterStatus, error) {
	status, err := s.Status(ctx, client.At(api.FromLeader), client.Within(leaderPatience))
	if isNoLeader(err) {
		return s.Status(ctx, client.At(api.Stale))
	}
	return status, err
}

func writeStatus(w io.Writer, s *api.ClusterStatus, wide bool) {
	leader := "none"
	if s.Leader != nil {
		leader = fmt.Sprintf("%s at %s", s.Leader.Node, s.Leader.HTTP)
	}
	fmt.Fprintf(w, "cluster\t%s\n", s.Cluster.Name)
	fmt.Fprintf(w, "leader\t%s\n", leader)
	nodes := counts([]count{
		{s.Nodes.Alive, "alive"}, {s.Nodes.Suspect, "suspect"}, {s.Nodes.Sick, "sick"}, {s.Nodes.Dead, "dead"},
	})
	if g := s.Gossip; g != nil {
		nodes = fmt.Sprintf("%s hears %s", s.Node, list(g.Alive))
		if len(g.Silent) > 0 {
			nodes += "\n\tno answer from " + list(g.Silent)
		}
	}
	fmt.Fprintf(w, "nodes\t%s\n", nodes)
	if n := s.Nodes.Full; n > 0 {
		fmt.Fprintf(w, "\tno space for new copies on %s: only the disk reserve is left\n", plural(n, "node"))
		fmt.Fprintln(w, "\tfree space there, or add nodes; to see which are full: holdfast node list")
	}
	writeOverCapacity(w, s.OverCapacity)
	fmt.Fprintf(w, "voters\t%s\n", votersText(s.Voters))
	writeReplicas(w, s)
	c := s.Chains
	fmt.Fprintf(w, "chains\t%s\n", counts([]count{
		{c.Healthy, "healthy"},
		{c.Under, "under"},
		{c.Over, "over"},
		{c.Unavailable, "unavailable"},
		{c.Unplaceable, "unplaceable"},
		{c.Quarantined, "quarantined"},
	}))
	for _, reasons := range [][]api.WhyNowhere{s.Unplaced, s.Unplaceable} {
		for _, u := range reasons[:min(len(reasons), reasonsShown)] {
			fmt.Fprintf(w, "\tno node can take a copy of %s, mostly because %s\n", u.Example, u.Why)
		}
	}
	for _, h := range []count{{c.Unavailable, "unavailable"}, {c.Unplaceable, "unplaceable"}} {
		if h.n > 0 {
			fmt.Fprintf(w, "\tto see which are %s: holdfast chain list --health %[1]s\n", h.name)
		}
	}
	writeExposed(w, s.Exposure)
	writeOwned(w, s)
	fmt.Fprintf(w, "moves\t%d open\n", s.MovesOpen)
	writeWaiting(w, s)
	writeExceptions(w, s)
	if !wide {
		return
	}
	fmt.Fprintf(w, "id\t%s, lineage %s\n", dash(s.Cluster.ID), s.Cluster.Lineage)
	fmt.Fprintf(w, "state\tterm %d, index %d, revision %d, feature level %d\n", s.Term, s.Index, s.Revision, s.Cluster.FeatureLevel)
	if r := s.Replicas; r != nil {
		fmt.Fprintf(w, "compared\tthe states of %s, at index %d\n", plural(r.Compared, "server"), r.Index)
	}
	fmt.Fprintf(w, "answered by\t%s, version %s\n", s.Node, s.Version)
	if h := s.Heartbeat; h != nil {
		fmt.Fprintf(w, "heartbeat\t%s (%s)\n", h.Timeout, h.Reason)
	}
}

// writeReplicas writes which servers have different states, and what to do about it.
func writeReplicas(w io.Writer, s *api.ClusterStatus) {
	r := s.Replicas
	if r == nil || r.Advice == "" {
		return
	}
	if len(r.Differ) > 0 {
		fmt.Fprintf(w, "replicas\tDIFFER: the state on %s is not that of the majority, so answers from there may be wrong\n", list(r.Differ))
	}
	if len(r.Undecided) > 0 {
		groups := make([]string, len(r.Undecided))
		for i, g := range r.Undecided {
			groups[i] = list(g)
		}
		fmt.Fprintf(w, "replicas\tDIFFER: one state on %s; no majority tells which is right\n", strings.Join(groups, ", another on "))
	}
	if s.Leader != nil && slices.Contains(r.Differ, s.Leader.Node) {
		if i := slices.IndexFunc(s.Voters, func(v string) bool { return v != "" && !slices.Contains(r.Differ, v) }); i >= 0 {
			fmt.Fprintf(w, "\t%s is the leader, so first run: holdfast raft transfer %s\n", s.Leader.Node, s.Voters[i])
		}
	}
	fmt.Fprintf(w, "\t%s\n", r.Advice)
}

// writeOwned writes what is wrong with owners and their services.
func writeOwned(w io.Writer, s *api.ClusterStatus) {
	o := &s.Owned
	switch {
	case s.Leader == nil && o.Total > 0:
		fmt.Fprintf(w, "owners\tno chain has one after %s without a leader\n", formatSpan(time.Duration(o.LeaseTTL)))
	case o.Vacant > 0:
		fmt.Fprintf(w, "owners\t%d of %s without one; to see why: holdfast chain list --vacant\n", o.Vacant, plural(o.Total, "owned chain"))
	}
	if len(o.Down) > 0 {
		fmt.Fprintf(w, "service\tnot running on %s; see the agent's log there\n", list(o.Down))
	}
	if len(o.Stuck) > 0 {
		fmt.Fprintf(w, "service\tstuck on %s: it still works for a chain that it has lost; restart it\n", list(o.Stuck))
	}
}

// votersText lists the voters, and counts those that have not announced their names yet.
func votersText(voters []string) string {
	known := slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == "" })
	text := list(known)
	if n := len(voters) - len(known); n > 0 {
		text = strings.TrimPrefix(fmt.Sprintf("%s, %d still starting", strings.Join(known, ", "), n), ", ")
	}
	return text
}

// stuckShown is how many stuck moves the status names.
const stuckShown = 3

// writeWaiting writes which moves make no progress, and why others have to wait.
func writeWaiting(w io.Writer, s *api.ClusterStatus) {
	for _, text := range s.SpentBudgets {
		fmt.Fprintf(w, "\tothers wait, because %s\n", text)
	}
	if n := len(s.StuckMoves); n > 0 {
		fmt.Fprintf(w, "stuck\t%s without progress; to call one off: holdfast chain cancel-move CHAIN\n", plural(n, "move"))
		for i := range s.StuckMoves[:min(n, stuckShown)] {
			m := &s.StuckMoves[i]
			fmt.Fprintf(w, "\t%s to %s (%s), last progress %s\n", m.Chain, m.To, m.Phase, formatUntil(m.Since, s.ClusterTime))
		}
	}
}

// writeExceptions writes what may need attention, and what to do about it.
func writeExceptions(w io.Writer, s *api.ClusterStatus) {
	writeRecovery(w, s.Recovery)
	if s.Orphans > 0 {
		fmt.Fprintf(w, "orphans\t%s that no chain uses\n", copies(&s.Orphans))
		fmt.Fprintln(w, "\tto create chains for them: holdfast chain adopt --dry-run")
		fmt.Fprintln(w, "\tto list or delete them: holdfast node orphans NODE")
	}
	if f := s.Freeze; f != nil {
		until := "to end it: holdfast thaw"
		if f.Until != 0 {
			until = fmt.Sprintf("ends %s, or with: holdfast thaw", formatUntil(f.Until, s.ClusterTime))
		}
		fmt.Fprintf(w, "frozen\t%s, by %s; %s\n", quoted(f.Reason), dash(f.Actor), until)
	}
	if r := s.RepairPause; r != nil {
		fmt.Fprintf(w, "repair\tpaused, because these nodes were lost at once: %s. It goes on when half of them are back, or %s, or with: holdfast repair resume\n",
			list(r.Nodes), formatUntil(r.Until, s.ClusterTime))
	}
	if g := s.RestoreGuard; g != nil {
		fmt.Fprintf(w, "restore guard\tnothing is moved or deleted until these nodes have reported what they hold: %s. Start them, or remove those that are lost for good. To go on without them: holdfast snapshot release\n", list(g.Missing))
	}
}

type count struct {
	n    int
	name string
}

// counts lists the numbers that are not 0.
func counts(all []count) string {
	var parts []string
	for _, c := range all {
		if c.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", c.n, c.name))
		}
	}
	if parts == nil {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// quoted formats the reason of an operator.
func quoted(reason string) string {
	if reason == "" {
		return "no reason given"
	}
	return fmt.Sprintf("%q", reason)
}
