package clustercmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// MovesCommand returns the command `holdfast moves`.
func MovesCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "moves",
		Short:   "List open moves and repairs",
		Example: "  holdfast moves",
	}
	var page paging
	page.flags(cmd, api.LimitDefault)
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		l, err := s.Moves(cmd.Context(), client.Page{After: page.after, Limit: page.limit}, at())
		if err != nil {
			return err
		}
		defer hintMore(s, l.Next)
		return s.Print(func(w io.Writer) {
			if len(l.Moves) == 0 {
				fmt.Fprintln(w, "Nothing is being moved or repaired. To see what was: holdfast decisions")
				return
			}
			writeMoves(w, l.Moves, s.Now(cmd.Context()), s.Wide)
		})
	})
	return cmd
}

func writeMoves(w io.Writer, moves []api.Move, now api.ClusterTime, wide bool) {
	head := "CHAIN\tCAUSE\tFROM\tTO\tPHASE\tCOPIED\tSTARTED"
	if wide {
		head += "\tDEADLINE\tSCORES\tID"
	}
	fmt.Fprintln(w, head)
	for i := range moves {
		m := &moves[i]
		row := fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s\t%s",
			m.Chain, m.Cause, kit.Dash(m.From), m.To, m.Phase, copied(m), kit.FormatUntil(m.Opened, now))
		if wide {
			row += fmt.Sprintf("\t%s\t%s\t%d", kit.FormatUntil(m.Deadline, now), scores(m.ScoreFrom, m.ScoreTo), m.ID)
		}
		fmt.Fprintln(w, row)
	}
}

// copied says how much of a move has been copied.
func copied(m *api.Move) string {
	switch {
	case m.BytesTotal == 0:
		return "-"
	case m.Phase == "dropping": // the copy is complete
		return kit.FormatBytes(m.BytesTotal)
	}
	return fmt.Sprintf("%s of %s", kit.FormatBytes(m.BytesDone), kit.FormatBytes(m.BytesTotal))
}

func scores(from, to *float64) string {
	if from == nil && to == nil {
		return "-"
	}
	return formatScore(from) + " to " + formatScore(to)
}

// DecisionsCommand returns the command `holdfast decisions`.
func DecisionsCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "decisions",
		Short: "List what was decided and why, newest first",
		Long: `Lists what was decided and why, newest first. In between are the changes that explain it: of a
node's state, and of the leader. "-o wide" adds the exact times and the scores.`,
		Example: "  holdfast decisions --limit 20\n  holdfast decisions --chain web --cause balance",
	}
	var page paging
	page.flags(cmd, api.LimitDefault)
	var f client.DecisionFilter
	cmd.Flags().StringVar(&f.Chain, "chain", "", "only decisions about this `CHAIN`")
	cmd.Flags().StringVar(&f.Node, "node", "", "only decisions from or to this `NODE` or worker (POOL:ID), and changes of its state")
	cmd.Flags().StringVar(&f.Cause, "cause", "", "only decisions with this `CAUSE`: forced, repair, drain, constraint, excess, balance or owner")
	period(cmd, &f.Since, &f.Until)
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		f.After, f.Limit = page.after, page.limit
		l, err := s.Decisions(cmd.Context(), f, at())
		if err != nil {
			return err
		}
		if len(l.Decisions) == 0 && f.Chain != "" {
			answer := s.Answer.Last.Load() // what -o json prints
			if _, err := s.Chain(cmd.Context(), f.Chain, at()); kit.IsCode(err, api.UnknownChain) {
				return err
			}
			s.Answer.Last.Store(answer)
		}
		if len(l.Decisions) == 0 {
			defer hintWorker(cmd.Context(), s, "node", f.Node)
		}
		defer hintMore(s, l.Next)
		defer missing(s, l.Gaps)
		return s.Print(func(w io.Writer) { writeDecisions(w, l.Decisions, s.Wide) })
	})
	return cmd
}

func writeDecisions(w io.Writer, decisions []api.Decision, wide bool) {
	if len(decisions) == 0 {
		fmt.Fprintln(w, "No decisions.")
		return
	}
	if wide {
		fmt.Fprintln(w, "TIME (UTC)\tREVISION\tCHAIN\tDECISION\tCAUSE\tFROM\tTO\tVERDICT\tSCORES\tREASON")
	} else {
		fmt.Fprintln(w, "TIME\tCHAIN\tDECISION\tCAUSE\tFROM\tTO\tREASON")
	}
	for i := range decisions {
		d := &decisions[i]
		if wide {
			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
				units.FormatTime(d.WallTime), d.Revision, kit.Dash(d.Chain), d.Kind,
				kit.Dash(d.Cause), kit.Dash(d.From), kit.Dash(d.To), d.Verdict, scores(d.ScoreFrom, d.ScoreTo), d.Reason)
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", kit.FormatAgo(d.WallTime),
			kit.Dash(d.Chain), d.Kind, kit.Dash(d.Cause), kit.Dash(d.From), kit.Dash(d.To), decisionReason(d))
	}
}

// decisionReason returns the reason of a decision, and the verdict if it was refused.
func decisionReason(d *api.Decision) string {
	if d.Kind == string(fsm.KindWorkerCondition) && d.Reason == d.ReasonName { // it has no cause
		return "no longer " + d.Reason
	}
	if d.Verdict == "accepted" {
		return d.Reason
	}
	return fmt.Sprintf("refused (%s): %s", d.Verdict, d.Reason)
}

// EventsCommand returns the command `holdfast events`.
func EventsCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Print events as they happen",
		Long: `Prints a line for each decision and for each change of a move, chain, node, pool, worker or the
configuration, until you press Ctrl-C. It continues when nodes restart or the leader changes. After
an event "reset" some events may be missing.`,
		Example: "  holdfast events --prefix tenant-\n  holdfast events --pool rooms\n  holdfast events --after ID -o json",
	}
	prefix := cmd.Flags().String("prefix", "", "show only chains whose id starts with `PREFIX`")
	pool := cmd.Flags().String("pool", "", "show only this `POOL`, its workers and its chains")
	after := cmd.Flags().String("after", "", "`ID` of the event after which to begin (default: only new events)")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		events := s.Events(cmd.Context(), *prefix, *after)
		if *pool != "" {
			if *prefix != "" {
				return kit.Usage("--pool and --prefix exclude each other")
			}
			events = s.PoolEvents(cmd.Context(), *pool, *after)
		}
		stop := trust.Report(cmd.Context(), s.Refused, func(cause error) { sayRefusal(s, cause) })
		defer stop()
		for e, err := range events {
			if err == nil {
				err = writeEvent(s, e)
			}
			switch {
			case cmd.Context().Err() != nil && errors.Is(err, cmd.Context().Err()):
				return nil // interrupted, which is no error
			case err != nil:
				return err
			}
		}
		return nil
	})
	return cmd
}

// sayRefusal tells the user of a failure of TLS through which a command keeps trying, or with nil of its end.
// A rejected access token ends "holdfast events" instead, and so does a node that requires TLS if the client uses none.
func sayRefusal(s *kit.Session, cause error) {
	if cause == nil {
		fmt.Fprintln(s.Program.Stderr, "TLS with the servers no longer fails.")
		return
	}
	why := cmp.Or(kit.AdviseTLS(cause), cause.Error())
	fmt.Fprintln(s.Program.Stderr, "Warning: TLS with the servers fails, trying again:", why)
}

func writeEvent(s *kit.Session, e client.Event) error {
	if s.JSON {
		return json.NewEncoder(s.Program.Stdout).Encode(struct {
			ID    string          `json:"id"`
			Event string          `json:"event"`
			Data  json.RawMessage `json:"data"`
		}{e.ID, e.Kind, e.Data})
	}
	_, err := fmt.Fprintf(s.Program.Stdout, "%-8s  %s\n", e.Kind, eventText(e))
	return err
}

// eventText describes an event on one line.
func eventText(e client.Event) string {
	var change api.Change
	if json.Unmarshal(e.Data, &change) == nil && change.Deleted {
		return change.ID + " is gone"
	}
	var err error
	text := ""
	switch e.Kind {
	case api.EventDecision:
		var d api.Decision
		err = json.Unmarshal(e.Data, &d)
		text = strings.Join(strings.Fields(fmt.Sprintf("%s: %s %s (%s): %s", d.Chain, d.Kind, way(d.From, d.To), d.Cause, decisionReason(&d))), " ")
	case api.EventMove:
		var m api.Move
		err = json.Unmarshal(e.Data, &m)
		text = fmt.Sprintf("%d %s: %s %s %s", m.ID, m.Chain, m.Cause, way(m.From, api.NullString(m.To)), m.Phase)
	case api.EventChain:
		var c api.Chain
		err = json.Unmarshal(e.Data, &c)
		text = fmt.Sprintf("%s: %s, %d of %s live, on %s",
			c.ID, c.Health, LiveCopies(&c), kit.Copies(c.Spec.Desired), holders(&c))
		if c.Spec.Pool != "" {
			text = fmt.Sprintf("%s: in pool %s", c.ID, c.Spec.Pool)
		}
		if c.Owner != nil {
			text += "; owner " + c.Owner.Node
		} else if c.Vacant != nil {
			text += "; owner none"
		}
	case api.EventNode:
		var n api.Node
		err = json.Unmarshal(e.Data, &n)
		text = fmt.Sprintf("%s: %s", n.ID, nodeState(&n))
	case api.EventPool:
		var p api.Pool
		err = json.Unmarshal(e.Data, &p)
		text = p.ID + ": " + poolWords(&p)
	case api.EventWorker:
		var k api.Worker
		err = json.Unmarshal(e.Data, &k)
		text = fmt.Sprintf("%s%s: %s, owns %s", k.Node, inParentheses(string(k.Name)), strings.Join(workerStates(&k), ", "),
			plural.Of(k.Chains, "chain"))
	default:
		text = string(e.Data)
	}
	if err != nil {
		return string(e.Data)
	}
	return text
}

// way says from and to which node a copy moves.
func way(from, to api.NullString) string {
	switch {
	case from == "" && to == "":
		return ""
	case from == "":
		return "to " + string(to)
	case to == "":
		return "from " + string(from)
	}
	return fmt.Sprintf("from %s to %s", from, to)
}
