package clustercmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// AuditCommand returns the command `holdfast audit`.
func AuditCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "List who changed what and why, newest first",
		Long: `Lists what people and programs changed in the cluster, newest first: who, what, the values before
and after, and the reason given. Uploads of content are not listed. "-o wide" adds the exact times.`,
		Example: "  holdfast audit --since 24h\n  holdfast audit --actor ann --limit 20",
	}
	var page paging
	page.flags(cmd, api.LimitDefault)
	var f client.ActFilter
	cmd.Flags().StringVar(&f.Actor, "actor", "", "only what this person or program `NAME` did")
	period(cmd, &f.Since, &f.Until)
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		f.After, f.Limit = page.after, page.limit
		l, err := s.Audit(cmd.Context(), f, at())
		if err != nil {
			return err
		}
		defer hintMore(s, l.Next)
		defer missing(s, l.Gaps)
		return s.Print(func(w io.Writer) { writeActs(w, l.Acts, s.Wide) })
	})
	return cmd
}

// period adds the flags that select a part of the history by time.
func period(cmd *cobra.Command, since, until *string) {
	cmd.Flags().Var((*kit.TimeValue)(since), "since", "only after this `TIME`, such as 2h (ago) or 2026-01-31T15:04 (UTC)")
	cmd.Flags().Var((*kit.TimeValue)(until), "until", "only up to this `TIME`")
}

// missing says of which periods the answering node lacks a part of the history.
func missing(s *kit.Session, gaps []api.Gap) {
	for _, g := range gaps {
		if g.After == nil {
			s.Hint("The history of this node begins at %s (UTC).", units.FormatTime(g.Until))
			continue
		}
		s.Hint("Entries from %s to %s (UTC) may be missing here.",
			units.FormatTime(*g.After), units.FormatTime(g.Until))
	}
}

func writeActs(w io.Writer, acts []api.ActRecord, wide bool) {
	if len(acts) == 0 {
		fmt.Fprintln(w, "No such change is recorded.")
		return
	}
	if wide {
		fmt.Fprintln(w, "TIME (UTC)\tREVISION\tWHO\tACT\tTARGET\tCHANGE\tREASON")
	} else {
		fmt.Fprintln(w, "TIME\tWHO\tACT\tTARGET\tCHANGE, REASON")
	}
	for i := range acts {
		a := &acts[i]
		text := kit.Changes(withTimes(a, inPoolWords(a, a.Before)), withTimes(a, inPoolWords(a, a.After)))
		if wide {
			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\n",
				units.FormatTime(a.WallTime), a.Revision, kit.Dash(a.Actor), a.Act, kit.Dash(a.Target),
				text, kit.Dash(a.Reason))
			continue
		}
		switch {
		case a.Reason == "":
		case len(a.Before)+len(a.After) == 0:
			text = quoted(a.Reason)
		default:
			text += "; " + quoted(a.Reason)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", kit.FormatAgo(a.WallTime), kit.Dash(a.Actor), a.Act, kit.Dash(a.Target), text)
	}
}

// inPoolWords returns fields of an act about a pool as the commands name them.
func inPoolWords(a *api.ActRecord, fields map[string]any) map[string]any {
	if !slices.Contains([]string{"put-pool", "delete-pool", "set-worker-eligibility", "evict-worker"}, a.Act) {
		return fields
	}
	out := map[string]any{}
	for name, value := range fields {
		switch name {
		case "scored":
			out["placement"] = api.PlacementEven
			if value == true {
				out["placement"] = api.PlacementScorer
			}
		case "no_quarantine":
			out["quarantine"] = value != true
		case "session":
			out["worker"] = string(a.Target) + ":" + kit.ValueText(value)
		case "name":
			out["worker"] = value
		default:
			out[name] = value
		}
	}
	return out
}

// withTimes returns fields of an act with times of day in place of those of the cluster's clock.
func withTimes(a *api.ActRecord, fields map[string]any) map[string]any {
	fields = maps.Clone(fields)
	for name, value := range fields {
		switch x := value.(type) {
		case map[string]any:
			if name != "uses" && name != "resources" { // people choose the names in these
				fields[name] = withTimes(a, x)
			}
		case float64:
			if slices.Contains([]string{"since", "until", "deadline", "expires"}, name[strings.LastIndex(name, "_")+1:]) {
				later := time.Duration(x*float64(time.Second)) - time.Duration(a.ClusterTime)
				fields[name] = a.WallTime.Add(later.Round(time.Second)).UTC().Format(time.RFC3339)
			}
		}
	}
	return fields
}

// writePastChain prints a chain as it was at an earlier time.
func writePastChain(w io.Writer, c *api.Chain, when string, wide bool) {
	if ago, relative := units.ParseAgo(when); relative && ago <= 0 {
		when = "now"
	} else if relative {
		when += " ago"
	}
	if c.Spec.Pool != "" {
		fmt.Fprintf(w, "chain\t%s, in pool %s, as of %s\n", c.ID, c.Spec.Pool, when)
	} else {
		fmt.Fprintf(w, "chain\t%s, %s: %d of %s live, as of %s\n",
			c.ID, c.Health, LiveCopies(c), kit.Copies(c.Spec.Desired), when)
	}
	fmt.Fprintf(w, "wanted\t%s\n", strings.Join(specWords(&c.Spec), ", "))
	if c.Content != nil {
		fmt.Fprintf(w, "content\t%s, sha256 %s\n", kit.FormatBytes(c.Content.Size), c.Content.SHA256)
	}
	writeHolders(w, c.Holders, "", wide)
}
