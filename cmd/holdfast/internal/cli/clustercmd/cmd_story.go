package clustercmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// HistoryCommand returns the command `holdfast history`.
func HistoryCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history",
		Short: "Tell what happened and what followed from it, newest first",
		Long: `Tells what happened, as the page and top do: failures and what they cost, times without a leader,
elections, and changes by people. What followed from each is marked with >. It needs no leader.`,
		Example: "  holdfast history\n  holdfast history --since 24h --limit 500",
	}
	var f client.StoryFilter
	cmd.Flags().IntVar(&f.Limit, "limit", api.LimitDefault, "show at most `N` entries, each with what followed")
	period(cmd, &f.Since, &f.Until)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		if f.Limit < 1 {
			return kit.Usage("--limit: %d is less than 1", f.Limit)
		}
		told, err := s.Story(cmd.Context(), f)
		if kit.IsCode(err, api.NotFound) {
			return api.NewProblem(api.Unsupported,
				"the node runs an older version, which tells no history; use: holdfast decisions")
		}
		if err != nil {
			return err
		}
		if told.Cut != nil {
			defer s.Hint("There is more: holdfast history --until %s", told.Cut.Format(time.RFC3339Nano))
		}
		defer missing(s, told.Gaps)
		return s.Print(func(w io.Writer) { writeStory(w, told.Episodes) })
	})
	return cmd
}

func writeStory(w io.Writer, episodes []api.Episode) {
	if len(episodes) == 0 {
		fmt.Fprintln(w, "Nothing is recorded.")
		return
	}
	fmt.Fprintln(w, "TIME (UTC)\tUNTIL\tWHAT")
	for i := range episodes {
		e := &episodes[i]
		writeHappening(w, "", &e.Happening)
		for k := range e.Effects {
			writeHappening(w, "> ", &e.Effects[k])
		}
	}
}

func writeHappening(w io.Writer, indent string, h *api.Happening) {
	until := "-"
	switch {
	case h.Until == nil:
		until = "goes on"
	case h.Until.Sub(h.Time) >= 24*time.Hour:
		until = h.Until.UTC().Format(time.DateTime)
	case h.Until.Sub(h.Time) >= time.Second:
		until = h.Until.UTC().Format(time.TimeOnly)
	}
	text := indent + h.Title
	if h.Detail != "" {
		text += ": " + h.Detail
	}
	fmt.Fprintf(w, "%s\t%s\t%s\n", h.Time.UTC().Format(time.DateTime), until, text)
}
