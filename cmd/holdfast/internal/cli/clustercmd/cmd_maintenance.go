package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/replicas/unreplicated"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

func nodeCanStopCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "can-stop NODE…",
		Short: "Say whether a node may be stopped for a while",
		Long: `Says whether a node may be stopped for a while, for example to restart its machine. It may if a
majority of the voters is left, and if every chain keeps its --min-ready live copies (see
"holdfast chain create --help"). Nodes in maintenance count as stopped already. A voter that is
behind the leader does not count. Several nodes with the same --zone are checked together. Nodes
without a zone stop one at a time.

A database must also be able to fail over, and keep a primary and --acks replicas that
lag by at most 2 s. A note names each pool whose chains would not all fit on its other workers.

The exit code is 0 for yes and 3 for no. To stop the node, use "holdfast node maintenance", so that
nobody else stops another one at the same time.`,
		Example: "  holdfast node can-stop n2\n  holdfast node can-stop n2 n5",

		Annotations: map[string]string{kit.StaleCommand: ""}, // a stale state is no basis for stopping a node
	}
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Show(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		who := "node " + args[0]
		if len(args) > 1 {
			who = "nodes " + strings.Join(args, ", ")
		}
		check, err := s.CanStop(cmd.Context(), args[0], at(), client.StopWith(args[1:]...))
		if err != nil {
			return err
		}
		if check.OK && s.Answer.Leaderless.Load() { // an older server answers from its last state
			return api.NewProblem(api.CannotStop,
				"%s may not be stopped now: the node that answered knows no leader", who)
		}
		var status *api.ClusterStatus
		if !s.JSON && len(check.Blockers) > 0 && check.Blockers[0].Code == api.NoQuorum {
			status, _ = s.Status(cmd.Context()) // only for the advice
		}
		help := func(code api.Code) string { return stopHelp(code, quorumHelp(status, check.VotersLeft)) }
		if len(args) > 1 {
			help = stopSeveralHelp
		}
		if err := s.Print(func(w io.Writer) { writeCanStop(w, who, check, help) }); err != nil || check.OK {
			return err
		}
		return api.NewProblem(api.CannotStop, "%s may not be stopped now", who)
	})
	return cmd
}

func writeCanStop(w io.Writer, who string, check *api.CanStop, help func(api.Code) string) {
	if check.OK {
		fmt.Fprintf(w, "yes\t%s may be stopped for a while\n", who)
	}
	writeBlockers(w, "no", check.Blockers, check.BlockersTotal)
	title := "to help"
	helped := map[string]bool{}
	for _, b := range check.Blockers {
		if text := help(b.Code); text != "" && !helped[text] {
			fmt.Fprintf(w, "%s\t%s\n", title, text)
			title = ""
			helped[text] = true
		}
	}
	writeBlockers(w, "note", check.ReadOnly, check.ReadOnlyTotal)
	for _, note := range check.Notes {
		fmt.Fprintf(w, "note\t%s\n", note)
	}
}

func writeBlockers(w io.Writer, title string, blockers []api.StopBlocker, total int) {
	for _, b := range blockers {
		fmt.Fprintf(w, "%s\t%s\n", title, b.Text)
		title = ""
	}
	if more := total - len(blockers); more > 0 {
		fmt.Fprintf(w, "\tand %d more like these\n", more)
	}
}

// quorumHelp returns what to do if too few voters would be left. status is nil if it is not known.
func quorumHelp(status *api.ClusterStatus, left int) string {
	switch {
	case status == nil || status.Leader == nil:
		return `wait until there is a leader; "holdfast status" says what is missing`
	case left < len(status.Voters)-1 && len(status.CatchingUp) > 0:
		return `wait until the other voters are back and have caught up; "holdfast status" shows their progress`
	case left < len(status.Voters)-1:
		return `first bring back the voters that are down or in maintenance; "holdfast status" names them`
	case len(status.Voters) == 1:
		return "add nodes until three vote"
	}
	return "add nodes until three vote; to take it out for good, drain and remove it while it runs"
}

// stopHelp returns what to do about a kind of blocker.
func stopHelp(code api.Code, forQuorum string) string {
	switch code {
	case api.NoQuorum:
		return forQuorum
	case api.OtherZone:
		return `stop one node at a time; to end a maintenance: "holdfast node maintenance NODE --end"`
	case api.NoOwner:
		return `repair the service on another node, or move a copy to a node that runs it: "holdfast chain move CHAIN"`
	case api.ReplicaNeeded:
		return `wait until its replicas have caught up: "holdfast chain show CHAIN". To do without a node, a chain needs acks + 2 copies`
	case api.LastCopy:
		return `wait until its other copies are live; a chain with only one copy needs a second one first: "holdfast chain update CHAIN --desired 2"`
	case api.BelowMinReady:
		return `wait until its missing copies are replaced, or accept fewer: "holdfast chain update CHAIN --min-ready 1"`
	default:
		return ""
	}
}

// stopSeveralHelp is [stopHelp] for several nodes, which even a healthy chain may not be able to do without.
func stopSeveralHelp(code api.Code) string {
	switch code {
	case api.BelowMinReady, api.LastCopy, api.ReplicaNeeded:
		return `stop fewer nodes at a time; to check one: "holdfast node can-stop NODE"`
	case api.OtherZone:
		return "stop one node at a time, or only nodes that were started with the same --zone"
	default:
		return stopHelp(code, "stop fewer voters at a time")
	}
}

func nodeMaintenanceCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "maintenance NODE",
		Short: "Announce that a node will be stopped for a while, so that its copies are not replaced",
		Long: `Announces that a node will be stopped for a while. Until the time is over, its copies stay where
they are and are not replaced, and the node gets no new ones. This is refused if the node may not
be stopped (see "holdfast node can-stop"). Only nodes of one zone can be in maintenance at once.
Other nodes become the owners of the chains that it owns.

Maintenance ends by itself when the node has been away, is back, and has confirmed its copies. If
the node is still away when the time is over, it counts as failed, and its copies are replaced.`,
		Example: `  holdfast node maintenance n2 --for 15m --wait --reason "new kernel"
  holdfast node maintenance n2 --end --wait`,
	}
	why := kit.ReasonFlag(cmd)
	length := cmd.Flags().Duration("for", api.MaintenanceDefault, "`TIME` after which the node counts as failed if it is not back")
	wait := cmd.Flags().Bool("wait", false,
		"wait until the node may be stopped and owns no chains; with --end, until it is back and has caught up")
	end := cmd.Flags().Bool("end", false, "end the maintenance")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		ctx, node := cmd.Context(), args[0]
		switch {
		case *end && cmd.Flags().Changed("for"):
			return kit.Usage("--end and --for exclude each other")
		case *length <= 0:
			return kit.Usage("--for: %v is not above 0s", *length)
		case *end:
			return endMaintenance(ctx, s, node, *why, *wait)
		}
		n, err := startMaintenance(ctx, s, node, *length, *why, *wait)
		if err == nil && *wait {
			err = waitHandedOver(ctx, s, n)
		}
		if err != nil {
			return err
		}
		text := ""
		if !*wait && n.Owners > 0 {
			text = fmt.Sprintf("\nit owns %s, which other nodes are taking over; --wait waits for that",
				plural.Of(n.Owners, "chain"))
		}
		text += stopNotes(ctx, s, node, false)
		return s.Say("node %s may be stopped; its copies stay for %s%s", node, kit.FormatCoarse(*length), text)
	})
	return cmd
}

// stopNotes returns the risks of stopping a node that do not prevent it, each after a line break: either the losses of
// what only its primaries have, or the others. Ask for the losses first, because a hand-over ends them.
func stopNotes(ctx context.Context, s *kit.Session, node string, losses bool) (text string) {
	if s.JSON { // it prints the last answer
		return ""
	}
	check, err := s.CanStop(ctx, node)
	if err != nil {
		return "\nnote: its risks are not known; ask again: holdfast node can-stop " + node
	}
	for _, note := range check.Notes {
		if strings.Contains(note, unreplicated.Prefix) == losses {
			text += "\nnote: " + note
		}
	}
	return text
}

// lossNote names, after a line break, what only the primary of c has. If node is set, the primary must be there.
func lossNote(c *api.Chain, node string) string {
	for _, x := range cmp.Or(c.Replication, new(api.Replication)).Copies {
		loss, _, _ := strings.Cut(string(x.Warning), ";")
		if x.Role == "primary" && (node == "" || node == x.Node) && strings.HasPrefix(loss, unreplicated.Prefix) {
			return "\nnote: a new primary lacks what is " + loss
		}
	}
	return ""
}

// sayNotes prints the result of [stopNotes] on its own.
func sayNotes(s *kit.Session, notes string) {
	if notes != "" {
		_ = s.Say("%s", strings.TrimPrefix(notes, "\n")) // the command's last line would fail too
	}
}

// startMaintenance begins maintenance. With wait, it tries again while the node may not stop.
func startMaintenance(
	ctx context.Context, s *kit.Session, node string, length time.Duration, why string, wait bool,
) (n *api.Node, err error) {
	err = poll(ctx, s, func() (waitsFor string, err error) {
		losses := stopNotes(ctx, s, node, true)
		n, err = s.Maintenance(ctx, node, length, why)
		if err == nil {
			sayNotes(s, losses)
		}
		var p *api.Problem
		if wait && errors.As(err, &p) && p.Code == api.CannotStop {
			if len(p.Blockers) > 0 {
				return p.Blockers[0].Text, nil
			}
			return p.Detail, nil // something has changed since the first check
		}
		return "", err
	})
	return n, err
}

// waitHandedOver waits until a node in maintenance owns nothing. A database is vacant at that
// moment, so it also waits until the next primary can do without the node.
func waitHandedOver(ctx context.Context, s *kit.Session, n *api.Node) error {
	_, adapter := n.Capabilities[placement.CapabilityAdapter]
	if err := waitOwnsNothing(ctx, s, n); err != nil || n.Owners == 0 || !adapter {
		return err
	}
	return poll(ctx, s, func() (string, error) {
		check, err := s.CanStop(ctx, n.ID)
		if err != nil {
			return "", err
		}
		now, err := s.Node(ctx, n.ID) // JSON output is the last answer
		switch {
		case err != nil || len(check.Blockers) == 0:
			return "", err
		case now.Maintenance == nil:
			return "", api.NewProblem(api.CannotStop, "the maintenance of node %s is over, and it may not stop: %s",
				n.ID, check.Blockers[0].Text)
		}
		return check.Blockers[0].Text, nil
	})
}

// endMaintenance ends maintenance. With wait, it first waits until the node is back.
func endMaintenance(ctx context.Context, s *kit.Session, node, why string, wait bool) error {
	if !wait {
		if _, err := s.EndMaintenance(ctx, node, why); err != nil {
			return err
		}
		return s.Say("the maintenance of node %s is over", node)
	}
	back := comeback{node: node, began: time.Now()}
	if err := poll(ctx, s, func() (string, error) { return notBack(ctx, s, &back) }); err != nil {
		return err
	}
	if _, err := s.EndMaintenance(ctx, node, why); err != nil { // it may not have been away
		return err
	}
	return s.Say("node %s is back and has confirmed its copies", node)
}

// comeback is the wait for a node after its maintenance.
type comeback struct {
	node  string
	began time.Time
	index uint64 // that was committed when the node first answered; its log must reach it
}

// notBack returns why a node is not back yet, or "". The leader may not have noticed yet that
// the node's process was stopped. So it must have answered the leader since the command began.
func notBack(ctx context.Context, s *kit.Session, back *comeback) (string, error) {
	node := back.node
	n, err := s.Node(ctx, node)
	if err != nil {
		return "", err
	}
	if n.State != api.NodeAlive {
		return fmt.Sprintf("node %s is %s", node, n.State), nil
	}
	elapsed := time.Since(back.began)
	raft, err := s.Raft(ctx, client.At(api.FromLeader))
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(raft.Servers, func(r api.RaftServer) bool {
		return string(r.Node) == node && r.LastContact != nil && time.Duration(*r.LastContact) < elapsed
	})
	if i < 0 {
		return fmt.Sprintf("node %s has not answered the leader yet", node), nil
	}
	back.index = cmp.Or(back.index, raft.CommitIndex)
	switch match := raft.Servers[i].Match; {
	case match != nil && *match < back.index:
		return fmt.Sprintf("node %s is catching up with the leader's log", node), nil
	case !n.Confirmed:
		return fmt.Sprintf("node %s is confirming its copies", node), nil
	case n.Behind != "":
		return fmt.Sprintf("node %s has not caught up: %s", node, n.Behind), nil
	}
	return "", nil
}

// Times between two attempts of poll, and between two lines that it writes.
const (
	pollEvery = 250 * time.Millisecond
	pollLines = 10 * time.Second
)

// poll calls try until it waits for nothing or fails. It writes to stderr what it waits for.
// While the cluster has no leader, it goes on.
func poll(ctx context.Context, s *kit.Session, try func() (waitsFor string, err error)) error {
	last, written := "", time.Time{}
	for {
		text, err := try()
		var p *api.Problem
		if errors.As(err, &p) && p.Code.Retryable() {
			text, err = p.Detail, nil
		}
		if err != nil || text == "" {
			return err
		}
		if text != last && time.Since(written) >= pollLines {
			s.Hint("waiting: %s", text)
			last, written = text, time.Now()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollEvery):
		}
	}
}
