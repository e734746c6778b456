package clustercmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/scorefile"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// ScoresCommand returns the command `holdfast scores`.
func ScoresCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("scores", "Push your own scores of nodes, from a file, a script or Prometheus",
		"  holdfast scores put scores.csv\n  holdfast scores show")
	cmd.AddCommand(scoresPutCommand(a), scoresShowCommand(a), scoresClearCommand(a))
	return cmd
}

func scoresPutCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "put FILE",
		Short: "Replace the table of scores of a source",
		Long: `Tells the scheduler how good each node is, from 0 to 1. Copies and owners leave a node that scores
below score_floor, if another is better by hysteresis_gap and their cooldown has ended. The table
replaces the last one of its source, and counts for --ttl. Of several sources, the lowest counts.

FILE, or - for standard input, is CSV with a header, JSON, or the answer of a Prometheus instant
query. The columns are node or zone, score, and optionally chain: an id, a label as KEY=VALUE, or *.
An id beats a label, which beats *; then a node beats a zone. If a row is wrong, nothing changes.

The column or label chain may also be called tenant or shard. One such as id, name or project
needs evidence, for example that it names an existing chain, or tells the rows of one node apart.
A warning says how it was read. Without such a column, the rows count for all chains. A series that
names no node is left out, with a warning.

To see first what would move: holdfast plan --scores FILE`,
		Example: `  printf 'node,score\nn1,0.9\nn2,0.9\nn3,0.2\n' | holdfast scores put -
  holdfast scores put costs.csv --source costs --ttl 24h
  curl -sS localhost:9090/api/v1/query -d query=node_score | holdfast scores put - --source disk`,
	}
	var flags scoreFlags
	flags.addTo(cmd)
	ttl := cmd.Flags().Duration("ttl", api.ScoreTTLDefault,
		"`TIME` after which the table expires, unless it is put again")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if *ttl <= 0 {
			return kit.Usage("--ttl: %v is not above 0", *ttl)
		}
		file, err := flags.read(cmd.Context(), s, args[0])
		if err != nil {
			return err
		}
		put, err := s.PutScores(cmd.Context(), flags.source, file.Rows, *ttl)
		if kit.IsCode(err, api.NotFound) {
			return errNoScores()
		}
		if err != nil {
			return file.explain(err)
		}
		defer warn(s, put.Warnings)
		rows := plural.Of(put.Rows, "row")
		if put.Unchanged {
			rows += ", as before"
		}
		return s.Say("source %s has %s, for %s; to see what follows: holdfast status",
			put.Source, rows, units.FormatDurationExact(time.Duration(put.TTL)))
	})
	return cmd
}

func scoresShowCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Show the pushed scores, and when they expire",
		Long: `Shows the table of each source. An expired table has no effect, and stays until it is replaced or
cleared. "holdfast scores put" reads what -o json prints for one source.`,
		Example: "  holdfast scores show\n  holdfast scores show --source costs -o json >costs.json",
	}
	source := cmd.Flags().String("source", "", "show only the table of the source with this `NAME`")
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		all, err := scoresOf(cmd.Context(), s, *source, at())
		if err != nil {
			return err
		}
		if s.JSON && *source != "" { // the response has all sources
			return json.NewEncoder(s.Program.Stdout).Encode(all)
		}
		if len(all.Tables) == 0 {
			return s.Say("no scores are pushed; to push some: holdfast scores put FILE")
		}
		if err := s.Print(func(w io.Writer) { writeScores(w, all) }); err != nil {
			return err
		}
		for _, table := range all.Tables {
			for _, text := range table.Warnings {
				warn(s, []string{"source " + table.Source + ": " + text})
			}
		}
		return nil
	})
	return cmd
}

// writeScores writes the sources, and then the rows of all.
func writeScores(w io.Writer, all *api.ScoreTables) {
	fmt.Fprint(w, "SOURCE\tROWS\tPUT\tEXPIRES\n")
	for _, table := range all.Tables {
		expires := kit.FormatUntil(table.Expires, all.Now)
		if table.Expired {
			expires = "expired " + expires
		}
		put := kit.FormatUntil(min(table.Put, all.Now), all.Now)
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", table.Source, len(table.Rows), put, expires)
	}
	fmt.Fprint(w, "\nSOURCE\tCHAIN\tNODE\tZONE\tSCORE\n")
	for _, table := range all.Tables {
		for _, row := range table.Rows {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n",
				table.Source, row.Chain, kit.Dash(row.Node), kit.Dash(row.Zone), strconv.FormatFloat(row.Score, 'f', -1, 64))
		}
	}
}

func scoresClearCommand(a *kit.Access) *cobra.Command {
	var source string
	cmd := a.Act(&cobra.Command{
		Use:   "clear",
		Short: "Delete the table of scores of a source",
		Long: `Deletes the table of one source. The tables of other sources stay, and so do the copies that have
moved. Stop the job that puts the table first, or it comes back.`,
		Example: "  holdfast scores clear\n  holdfast scores clear --source costs --reason \"wrong prices\"",
	}, func(ctx context.Context, s *kit.Session, _ []string, why string) (string, error) {
		if source == "" {
			return "", errEmptySource()
		}
		_, err := s.ClearScores(ctx, source, why)
		if kit.IsCode(err, api.NotFound) { // either the source or the route
			if _, cause := scoresOf(ctx, s, source); cause != nil {
				err = cause
			}
		}
		return "cleared the scores of source " + source, err
	})
	cmd.Flags().StringVar(&source, "source", api.ScoreSourceDefault, "`NAME` of the source")
	return cmd
}

// scoresOf returns the table of a source, or all tables for "". If the source has none, the error names
// those that have one.
func scoresOf(ctx context.Context, s *kit.Session, source string, opts ...client.CallOption) (*api.ScoreTables, error) {
	all, err := s.Scores(ctx, opts...)
	if kit.IsCode(err, api.NotFound) {
		return nil, errNoScores()
	}
	if err != nil || source == "" {
		return all, err
	}
	var sources []string
	for _, table := range all.Tables {
		sources = append(sources, table.Source)
	}
	i := slices.Index(sources, source)
	switch {
	case len(sources) == 0:
		return nil, api.NewProblem(api.NotFound, "source %s has no scores, and neither has any other", source)
	case i < 0:
		return nil, api.NewProblem(api.NotFound,
			"source %s has no scores; give --source one of %s", source, kit.List(sources))
	}
	all.Tables = all.Tables[i : i+1]
	return all, nil
}

// errNoScores explains the answer of a server that lacks the routes of scores, or their field in a plan.
func errNoScores() error {
	return api.NewProblem(api.Unsupported,
		"the node runs an older version, which has no pushed scores; upgrade all servers")
}

// errEmptySource keeps a script whose variable is not set from changing the default source.
func errEmptySource() error { return kit.Usage("--source: the name is empty") }

// scoreFlags say how to read a file of scores, and whose table it is.
type scoreFlags struct{ source, nodeLabel string }

func (f *scoreFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.source, "source", api.ScoreSourceDefault,
		"`NAME` of the source whose scores the file replaces")
	cmd.Flags().StringVar(&f.nodeLabel, "node-label", "",
		"`LABEL` of the series, or column, that names the node (default node)")
}

// scoresFile is a file of scores, with its name for messages.
type scoresFile struct {
	*scorefile.File
	name string
}

// read reads a file of scores, and prints its warnings, also with -o json.
func (f *scoreFlags) read(
	ctx context.Context, s *kit.Session, path string, opts ...client.CallOption,
) (scoresFile, error) {
	if f.source == "" {
		return scoresFile{}, errEmptySource()
	}
	if err := scoretable.CheckSource(f.source); err != nil {
		return scoresFile{}, kit.Usage("--source: %v", err)
	}
	in, name := s.Program.Stdin, "standard input"
	if path != "-" {
		opened, err := os.Open(path)
		if err != nil {
			return scoresFile{}, kit.Usage("%w", err)
		}
		defer opened.Close()
		in, name = opened, path
	}
	known := &knownChains{ctx: ctx, client: s.Client, opts: opts, source: f.source}
	file, err := scorefile.Read(in, f.nodeLabel, known)
	if failed, ok := errors.AsType[lookupError](err); ok {
		return scoresFile{}, failed.error
	}
	if err != nil {
		return scoresFile{}, kit.Usage("%s: %w", name, err)
	}
	warnAlways(s, file.Warnings...)
	return scoresFile{file, name}, nil
}

// explain words the cluster's refusal of the file. It names a row by its place, instead of its index.
func (f scoresFile) explain(err error) error {
	p, ok := errors.AsType[*api.Problem](err)
	if !ok || f.File == nil {
		return err
	}
	if p.Detail == "scores: unknown field" {
		return errNoScores()
	}
	_, index, _ := strings.Cut(string(p.Field), "[") // as in rows[3].chain
	index, _, _ = strings.Cut(index, "]")
	i, invalid := strconv.Atoi(index)
	if invalid != nil || i < 0 || i >= len(f.Places) {
		return err
	}
	return kit.Usage("%s: %s: %s", f.name, f.Places[i], strings.TrimPrefix(p.Detail, string(p.Field)+": "))
}
