package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

func chainDeleteCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete CHAIN",
		Short: "Delete a chain and all its copies",
		Long: `Deletes a chain. "holdfast chain undelete" brings it back for delete_grace (24 h by default). Its
content stays on disk for that time, unless the room is needed. A runner of your own is told to
discard its copies at once. A pool's chain cannot be brought back, and a slot cannot be deleted.

A database locks its clients out, and keeps its data. If the adapter cannot stop the servers,
they stay sealed, and give way to a chain with the same id or port label.

--purge erases the content at once, also that of a chain which is deleted already.`,
		Example: "  holdfast chain delete web --reason \"tenant left\"\n  holdfast chain delete web --purge --reason \"request to erase\"",
	}
	why := kit.ReasonFlag(cmd)
	purge := cmd.Flags().Bool("purge", false, "erase the content at once: the deletion cannot be undone")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if *why == "" {
			return kit.Usage("--reason is missing: it is required to delete a chain")
		}
		if *purge {
			done, err := s.PurgeChain(cmd.Context(), args[0], *why)
			if err != nil {
				return err
			}
			warnOfMachines(s, done)
			return s.Say("deleted chain %s for good; nodes that are away erase their copies when they return", args[0])
		}
		var was *api.Chain
		if !s.JSON {
			was, _ = s.Chain(cmd.Context(), args[0]) // only for the hint; the deletion reports any error
		}
		done, err := s.DeleteChain(cmd.Context(), args[0], *why)
		if err != nil {
			return err
		}
		warnOfMachines(s, done)
		if !s.JSON {
			defer hintUndelete(cmd.Context(), s, args[0], was)
		}
		return s.Say("deleted chain %s", args[0])
	})
	return cmd
}

// hintUndelete says whether the deletion of c can be undone, and how. c is nil if it is not known.
func hintUndelete(ctx context.Context, s *kit.Session, id string, c *api.Chain) {
	cfg, err := s.Config(ctx)
	if err != nil {
		return
	}
	l, err := s.DeletedChains(ctx, client.Page{Prefix: id, Limit: 1})
	if err != nil {
		return
	}
	switch {
	case c != nil && c.Spec.Pool != "":
		s.Hint("This cannot be undone: nothing is kept of a pool's chain. What its workers stored is untouched.")
		return
	case cfg.DeleteGrace == 0:
		s.Hint("This cannot be undone, because delete_grace is 0s.")
		return
	case len(l.Chains) == 0 || l.Chains[0].ID != id:
		s.Hint("This cannot be undone: the cluster keeps nothing of such a chain until all servers are upgraded.")
		return
	}
	grace := kit.FormatSpan(time.Duration(cfg.DeleteGrace))
	kept := l.Chains[0].Version
	if kept.SHA256 == "" {
		s.Hint("No data of it is kept. To bring back its settings within %s: holdfast chain undelete %s", grace, id)
		return
	}
	s.Hint("To undo this within %s: holdfast chain undelete %s", grace, id)
	if kept.Data != "" {
		s.Hint("Unless the adapter can stop its servers, a chain with the same id or port label erases its data.")
	}
}

// hasData reports whether c has acks, and copies that may not be empty.
func hasData(c *api.Chain) bool { return c.Replication != nil && len(c.Replication.Members) > 0 }

func chainDeletedCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "deleted",
		Short:   "List the deleted chains that can be brought back",
		Example: "  holdfast chain deleted --prefix tenant-",
	}
	var page paging
	page.flags(cmd, api.LimitMax)
	prefix := cmd.Flags().String("prefix", "", "only chains whose id begins with this `TEXT`")
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		l, err := s.DeletedChains(cmd.Context(), client.Page{Prefix: *prefix, After: page.after, Limit: page.limit}, at())
		if err != nil {
			return err
		}
		defer hintMore(s, l.Next)
		return s.Print(func(w io.Writer) {
			fmt.Fprintln(w, "CHAIN\tDELETED\tBY\tCONTENT\tERASED\tREASON")
			for i := range l.Chains {
				v := &l.Chains[i].Version
				fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n",
					l.Chains[i].ID, keptSince(v), kit.Dash(v.Actor), keptSize(v), erased(v, l.ClusterTime), kit.Dash(v.Reason))
			}
		})
	})
	return cmd
}

func chainUndeleteCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "undelete {CHAIN | --prefix TEXT}",
		Short: "Bring back deleted chains with their content",
		Long: `Brings back a deleted chain with its settings and its content, within delete_grace (24 h by default)
of the deletion. "holdfast chain deleted" lists such chains. With a runner of your own, only the
settings come back. A database gets a primary as after a failure.

With --prefix it brings back all that it can, names the others, and exits with code 3 if there are
any. It can be repeated.`,
		Example: "  holdfast chain undelete web\n  holdfast chain undelete --prefix tenant- --since 1h --reason \"a script deleted them\"",
	}
	why := kit.ReasonFlag(cmd)
	prefix := cmd.Flags().String("prefix", "", "all deleted chains whose id begins with this `TEXT`")
	since := new(time.Duration)
	cmd.Flags().Var((*kit.AgeValue)(since), "since", "with --prefix: only those deleted within this `TIME`, such as 1h")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch many := cmd.Flags().Changed("prefix"); {
		case *since < 0:
			return kit.Usage("--since: %v is negative", *since)
		case many:
			return kit.Arguments("undelete")(cmd, args)
		case *since > 0:
			return kit.Usage("--since: only with --prefix")
		}
		return kit.Arguments("undelete CHAIN")(cmd, args)
	}
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return undeleteMany(cmd.Context(), s, *prefix, *since, *why)
		}
		c, err := s.UndeleteChain(cmd.Context(), args[0], *why)
		if err != nil {
			return err
		}
		if hasData(c) {
			defer s.Hint("It gets a primary once enough copies have sealed. To watch: holdfast chain show %s", c.ID)
			return s.Say("brought back chain %s with %s", c.ID, kit.Copies(new(len(c.Holders))))
		}
		if c.Content == nil {
			return s.Say("brought back chain %s, without content", c.ID)
		}
		return s.Say("brought back chain %s with %s of content", c.ID, kit.FormatBytes(c.Content.Size))
	})
	return cmd
}

// undeletion is the outcome of undeleting many chains, as -o json prints it.
type undeletion struct {
	mu             sync.Mutex
	Undeleted      int               `json:"undeleted"`
	WithoutContent int               `json:"without_content"`     // of those
	WithAcks       int               `json:"with_acks,omitempty"` // of those; the size of their data is not known
	Bytes          int64             `json:"bytes"`
	Refused        []refusedUndelete `json:"refused"`
	failed         error             // the first error that is no refusal
}

type refusedUndelete struct {
	Chain  string   `json:"chain"`
	Code   api.Code `json:"code"`
	Detail string   `json:"detail"`
}

// undeletesAtOnce is how many requests are under way, so that they share log entries.
const undeletesAtOnce = 32

func undeleteMany(ctx context.Context, s *kit.Session, prefix string, since time.Duration, why string) error {
	u := &undeletion{Refused: []refusedUndelete{}}
	began, shown := time.Now(), s.Program.Progress()
	for page := (client.Page{Prefix: prefix, Limit: undeletesAtOnce}); u.failed == nil; {
		l, err := s.DeletedChains(ctx, page)
		if err != nil {
			u.failed = err
			break
		}
		var all sync.WaitGroup
		for _, c := range l.Chains {
			if at := c.Version.Since; since == 0 || at != nil && began.Sub(*at) <= since {
				all.Go(func() { u.undelete(ctx, s, c.ID, why) })
			}
		}
		all.Wait()
		shown.Show(fmt.Sprintf("brought back %s", plural.Of(u.Undeleted, "chain")))
		if page.After = string(l.Next); l.Next == "" {
			break
		}
	}
	shown.Clear()
	if u.Undeleted+len(u.Refused) == 0 {
		return cmp.Or(u.failed, error(api.NewProblem(api.UnknownChain, "no deleted chain that begins with %q can be brought back; to list those that can: holdfast chain deleted", prefix)))
	}
	if err := u.print(s); err != nil || u.failed != nil || len(u.Refused) == 0 {
		return cmp.Or(u.failed, err)
	}
	return api.NewProblem(u.Refused[0].Code, "%s could not be brought back", plural.Of(len(u.Refused), "chain"))
}

func (u *undeletion) undelete(ctx context.Context, s *kit.Session, id, why string) {
	c, err := s.UndeleteChain(ctx, id, why)
	u.mu.Lock()
	defer u.mu.Unlock()
	switch p, ok := errors.AsType[*api.Problem](err); {
	case ok && (p.Code == api.Exists || p.Code == api.LastCopy || p.Code == api.UnknownChain):
		u.Refused = append(u.Refused, refusedUndelete{id, p.Code, p.Detail})
	case err != nil:
		u.failed = cmp.Or(u.failed, err)
	case hasData(c):
		u.Undeleted++
		u.WithAcks++
	case c.Content == nil:
		u.Undeleted++
		u.WithoutContent++
	default:
		u.Undeleted++
		u.Bytes += c.Content.Size
	}
}

func (u *undeletion) print(s *kit.Session) error {
	const refusedShown = 10
	if s.JSON {
		return json.NewEncoder(s.Program.Stdout).Encode(u)
	}
	return s.Print(func(w io.Writer) {
		fmt.Fprintf(w, "brought back %s with %s of content", plural.Of(u.Undeleted, "chain"), kit.FormatBytes(u.Bytes))
		if u.WithoutContent > 0 {
			fmt.Fprintf(w, "; %d of them without any", u.WithoutContent)
		}
		if u.WithAcks > 0 {
			fmt.Fprintf(w, "; databases among them, with their data: %d", u.WithAcks)
		}
		fmt.Fprintln(w)
		for _, r := range u.Refused[:min(len(u.Refused), refusedShown)] {
			fmt.Fprintln(w, r.Detail)
		}
	})
}
