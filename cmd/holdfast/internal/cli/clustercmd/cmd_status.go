package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// StatusCommand returns the command `holdfast status`.
func StatusCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the state of the cluster",
		Long: `Shows the state of the cluster and then all that is unusual, the worst first, each with its cause
and what to do. Without a leader it shows which nodes answer and the last state that one node knows,
says which nodes to start, and exits with code 1. So does a node that has not joined a cluster: it
shows what each seed has answered.`,
		Example: "  holdfast status\n  holdfast status -o json",
	}
	cmd.RunE = a.Show(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		status, err := statusToShow(s, cmd)
		if err == nil && status.Join != nil {
			return printWithoutState(s, status, "cluster\tnone", "has not joined a cluster yet")
		}
		if err == nil && awaitsQuorum(status) {
			header := "leader\tnone\nvoters\t" + votersText(status.Voters)
			return printWithoutState(s, status, header, "cannot load its cluster's state until there is a leader")
		}
		if err == nil && status.Cluster.ID == "" {
			err = notJoined(status)
		}
		if err != nil {
			return err
		}
		if status.Findings == nil && !s.JSON {
			status.Findings = findingsOf(cmd.Context(), s, status)
		}
		if status.Leader == nil {
			s.HintNoLeader()
			err = api.NewProblem(api.NoLeader, "the cluster has no leader")
		}
		printed := s.Print(func(w io.Writer) { writeStatus(w, status, s.Wide) })
		if printed == nil && !s.JSON && len(status.Findings) > 0 { // sentences are wrapped in wide output too
			printed = s.Program.Print(func(w io.Writer) { writeFindings(w, status.Findings) }, false)
		}
		return cmp.Or(printed, err)
	})
	return cmd
}

// awaitsQuorum reports whether a member has applied nothing since its start, because it has had no leader. Older
// releases cannot name the voters then.
func awaitsQuorum(status *api.ClusterStatus) bool {
	named := slices.ContainsFunc(status.Voters, func(id string) bool { return id != "" })
	return status.Cluster.ID == "" && status.Leader == nil && named
}

// printWithoutState prints the findings of a node that has no state, and returns the error to exit with.
func printWithoutState(s *kit.Session, status *api.ClusterStatus, header, why string) error {
	s.Wide = false // sentences are wrapped in wide output too
	printed := s.Print(func(w io.Writer) {
		fmt.Fprintln(w, header)
		writeFindings(w, status.Findings)
	})
	if printed != nil {
		return printed
	}
	return api.NewProblem(api.NotReady, "node %s %s", status.Node, why)
}

// notJoined returns the error for a node without a cluster, with what it has found wrong with itself.
func notJoined(status *api.ClusterStatus) error {
	own := ""
	for _, f := range status.Findings {
		if slices.Contains(f.Nodes, status.Node) {
			own += ". " + f.Title + " " + strings.TrimSuffix(f.Cause, ".")
		}
	}
	if slices.ContainsFunc(status.CatchingUp, func(c api.CatchUp) bool { return c.Node == status.Node }) {
		return api.NewProblem(api.NotReady, "node %s has no state yet; ask another node with --addr%s",
			status.Node, own)
	}
	return api.NewProblem(api.NotReady, "node %s has not joined a cluster yet; try again in a moment, or ask another node with --addr%s", status.Node, own)
}

// findingsOf computes the findings for a server that is too old to send them.
func findingsOf(ctx context.Context, s *kit.Session, status *api.ClusterStatus) []api.Finding {
	in := &findings.Input{Status: status, Lease: time.Duration(status.Owned.LeaseTTL)}
	nodes, _ := s.Nodes(ctx, client.At(api.Stale)) // without them, the findings have only their numbers
	for i := range nodes {
		if n := &nodes[i]; n.State != "left" {
			in.Nodes = append(in.Nodes, findings.NodeOf(n))
		}
	}
	if status.Owned.Total > 0 {
		if config, err := s.Config(ctx, client.At(api.Stale)); err == nil {
			in.LeaseTTL = time.Duration(config.LeaseTTL)
		}
	}
	return findings.Of(in)
}

// statusToShow is like NewestStatus, but stops waiting for a leader if no node has joined a cluster,
// unless the user has chosen a --timeout.
func statusToShow(s *kit.Session, cmd *cobra.Command) (*api.ClusterStatus, error) {
	if cmd.Flags().Changed("timeout") {
		return s.NewestStatus(cmd.Context())
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	var check sync.WaitGroup
	check.Go(func() {
		if wait.Sleep(ctx, kit.LeaderPatience) && noneJoined(ctx, s) {
			cancel()
		}
	})
	status, err := s.NewestStatus(ctx)
	gaveUp := err != nil && ctx.Err() != nil
	cancel()
	check.Wait()
	if gaveUp {
		return s.Status(cmd.Context(), client.At(api.Stale))
	}
	return status, err
}

// noneJoined reports whether some nodes answer, and all of them still ask their seeds.
func noneJoined(ctx context.Context, s *kit.Session) bool {
	direct := &http.Client{Transport: s.Answer.Next, CheckRedirect: s.HTTP.CheckRedirect} // not for -o json
	unrecorded := &kit.Session{Program: s.Program, HTTP: direct, Dialer: s.Dialer}
	answered := false
	for _, addr := range s.Addrs {
		c, err := unrecorded.Dial(addr)
		if err != nil {
			return false
		}
		status, err := c.Status(ctx, client.At(api.Stale))
		c.Close()
		if err != nil {
			continue
		}
		if status.Join == nil || len(status.Join.Seeds) == 0 {
			return false
		}
		answered = true
	}
	return answered
}

func writeStatus(w io.Writer, s *api.ClusterStatus, wide bool) {
	leader := "none"
	if s.Leader != nil {
		leader = fmt.Sprintf("%s at %s", s.Leader.Node, s.Leader.HTTP)
	}
	stale := ""
	if s.Stale != nil {
		stale = s.Stale.State
	} else if s.Leader == nil {
		stale = api.StaleUnconfirmed
	}
	fmt.Fprintf(w, "cluster\t%s\n", s.Cluster.Name)
	fmt.Fprintf(w, "leader\t%s\n", leader)
	if s.Stale != nil && s.Stale.Since != nil && s.Leader == nil {
		fmt.Fprintf(w, "\t%s last heard one at %s (UTC)\n", s.Node, s.Stale.Since.UTC().Format(time.DateTime))
	}
	nodes := kit.Counts([]kit.Count{
		{N: s.Nodes.Alive, Name: "alive"},
		{N: s.Nodes.Suspect, Name: "suspect"},
		{N: s.Nodes.Sick, Name: "sick"},
		{N: s.Nodes.Dead, Name: "dead"},
	})
	nodes = lastKnown(stale, nodes)
	if g := s.Gossip; g != nil {
		nodes = fmt.Sprintf("%s hears %s", s.Node, kit.List(g.Alive))
		if len(g.Silent) > 0 {
			nodes += "\n\tno answer from " + kit.List(g.Silent)
		}
	}
	fmt.Fprintf(w, "nodes\t%s\n", nodes)
	fmt.Fprintf(w, "voters\t%s\n", votersText(s.Voters))
	c, pooled := s.Chains, 0
	if s.Pools != nil { // these count as healthy, even without an owner
		pooled = s.Pools.Chains
	}
	chains := kit.Counts([]kit.Count{
		{N: c.Healthy - pooled, Name: "healthy"},
		{N: c.Unwritable, Name: "without writes"},
		{N: c.Under, Name: "under"},
		{N: c.Over, Name: "over"},
		{N: c.Unavailable, Name: "unavailable"},
		{N: c.Unplaceable, Name: "unplaceable"},
		{N: c.Quarantined, Name: "quarantined"},
		{N: pooled, Name: "in pools"},
	})
	if stale != "" && c.Total > 0 {
		chains = fmt.Sprintf("%d, whose health is not known", c.Total)
	}
	fmt.Fprintf(w, "chains\t%s\n", chains)
	writeOutage(w, s)
	if s.Pools != nil {
		writePoolCounts(w, s.Pools, stale)
	}
	fmt.Fprintf(w, "moves\t%s\n", movesText(s))
	writeBalance(w, s)
	if wide {
		writeDetails(w, s)
	}
}

// movesText counts the open moves, and those of the last hour if the cluster knows them.
func movesText(s *api.ClusterStatus) string {
	open := fmt.Sprintf("%d open", s.MovesOpen)
	switch churn := s.LastHour; {
	case churn == nil:
		return open
	case churn.Moves == 0:
		return open + ", 0 in the last hour"
	default:
		return fmt.Sprintf("%s, %d in the last hour (%s)", open, churn.Moves, kit.FormatBytes(churn.Bytes))
	}
}

// writeFindings writes a table of its own, so that the lines above always look the same.
func writeFindings(w io.Writer, all []api.Finding) {
	fmt.Fprintln(w)
	for _, f := range all {
		fmt.Fprintf(w, "%s\t%s %s\n", f.Severity, f.Title, f.Cause)
		if f.Advice != "" {
			fmt.Fprintf(w, "\t%s\n", f.Advice)
		}
	}
}

// writeDetails writes the lines that only the wide status has.
func writeDetails(w io.Writer, s *api.ClusterStatus) {
	fmt.Fprintf(w, "id\t%s, lineage %s\n", kit.Dash(s.Cluster.ID), s.Cluster.Lineage)
	fmt.Fprintf(w, "state\tterm %d, index %d, revision %d, feature level %d\n", s.Term, s.Index, s.Revision, s.Cluster.FeatureLevel)
	if r := s.Replicas; r != nil {
		fmt.Fprintf(w, "compared\tthe states of %s, at index %d\n", plural.Of(r.Compared, "server"), r.Index)
	}
	fmt.Fprintf(w, "answered by\t%s, version %s\n", s.Node, s.Version)
	if h := s.Heartbeat; h != nil {
		fmt.Fprintf(w, "heartbeat\ttimeout %s (%s)\n", h.Timeout, h.Reason)
	}
}

// votersText lists the voters, and counts those that have not announced their names yet.
func votersText(voters []string) string {
	known := slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == "" })
	text := kit.List(known)
	if n := len(voters) - len(known); n > 0 {
		text = strings.TrimPrefix(fmt.Sprintf("%s, %d still starting", strings.Join(known, ", "), n), ", ")
	}
	return text
}

// quoted formats the reason of an operator.
func quoted(reason string) string {
	if reason == "" {
		return "no reason given"
	}
	return plaintext.Quote(reason)
}
