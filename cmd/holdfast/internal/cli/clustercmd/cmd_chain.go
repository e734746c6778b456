package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/conflict"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ChainCommand returns the command `holdfast chain`.
func ChainCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("chain", "Create, show, explain, move and delete chains (shards)",
		"  holdfast chain create web --desired 2\n  holdfast chain explain web")
	cmd.AddCommand(
		chainListCommand(a), chainShowCommand(a), chainExplainCommand(a), chainOwnerCommand(a),
		chainCreateCommand(a), chainAdoptCommand(a), chainUpdateCommand(a), chainDeleteCommand(a),
		chainDeletedCommand(a), chainUndeleteCommand(a), chainVersionsCommand(a), chainRevertCommand(a),
		chainGrantCommand(a),
		chainHandoverCommand(a), chainMoveCommand(a), chainCancelMoveCommand(a), chainRetryCommand(a), chainPinCommand(a), chainUnpinCommand(a),
	)
	return cmd
}

// paging holds the flags of commands that list one page.
type paging struct {
	after string
	limit int
}

func (g *paging) flags(cmd *cobra.Command, limit int) {
	cmd.Flags().StringVar(&g.after, "after", "", "`ID`: continue after this one, the last of the previous page")
	cmd.Flags().IntVar(&g.limit, "limit", limit, fmt.Sprintf("`NUMBER` of lines, at most %d", api.LimitMax))
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if g.limit < 1 || g.limit > api.LimitMax {
			return kit.Usage("--limit: %d is not within 1..%d", g.limit, api.LimitMax)
		}
		return nil
	}
}

// hintMore says how to list the next page.
func hintMore(s *kit.Session, next api.NullString) {
	if next != "" {
		s.Hint("For the next page, add: --after %s", shell.Word(string(next)))
	}
}

func chainListCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the chains",
		Example: "  holdfast chain list --prefix tenant- --limit 20\n  holdfast chain list --health unavailable\n" +
			"  holdfast chain list --risk exposed\n  holdfast chain list --vacant\n  holdfast chain list --below-floor\n" +
			"  holdfast chain list --pool rooms\n  holdfast chain list --owner rooms:57",
	}
	var page paging
	page.flags(cmd, api.LimitMax)
	prefix := cmd.Flags().String("prefix", "", "only chains whose id begins with this `TEXT`")
	health := cmd.Flags().String("health", "", "only chains with this `HEALTH`: healthy, under, over, unavailable, unplaceable or quarantined")
	risk := cmd.Flags().String("risk", "", "only chains with this `RISK`, and why: exposed (all copies in one zone or rack) or crowded (too many in one)")
	owner := cmd.Flags().String("owner", "", "only chains that this `NODE` owns, or this worker: POOL:ID")
	pool := cmd.Flags().String("pool", "", "only the chains of this `POOL`")
	vacant := cmd.Flags().Bool("vacant", false, "only chains that need an owner and have none, and why")
	low := cmd.Flags().Bool("below-floor", false, "only chains with a copy below the floor, and what it waits for")
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		l, err := s.Chains(cmd.Context(), client.Page{
			Prefix: *prefix, Health: *health, Risk: *risk, Owner: *owner, Pool: *pool, Vacant: *vacant,
			BelowFloor: *low, After: page.after, Limit: page.limit,
		}, at())
		if *low && kit.IsCode(err, api.Invalid) && strings.Contains(err.Error(), `"below_floor" is not a parameter`) {
			return api.NewProblem(api.Unsupported, "--below-floor: the server is too old for this filter; upgrade it")
		}
		if err != nil {
			return err
		}
		for i := range l.Chains {
			l.Chains[i].Stale = s.Stale()
		}
		if len(l.Chains) == 0 && *pool != "" {
			answer := s.Answer.Last.Load() // what -o json prints
			if _, err := s.Pool(cmd.Context(), *pool, at()); kit.IsCode(err, api.UnknownPool) {
				return err
			}
			s.Answer.Last.Store(answer)
		}
		if len(l.Chains) == 0 {
			defer hintWorker(cmd.Context(), s, "owner", *owner)
		}
		if _, _, worker := placement.ParseWorkerNode(placement.NodeID(*owner)); len(l.Chains) == 0 && !*vacant && (worker || *pool != "") {
			return s.Say("No chain matches.")
		}
		defer hintMore(s, l.Next)
		if *low {
			return s.Print(func(w io.Writer) { writeLowCopies(w, l.Chains) })
		}
		if *vacant && !s.JSON && len(l.Chains) == 0 && s.Stale() != "" {
			return s.Say("Which chains have an owner is %s.", leaseWords(s.Stale()))
		}
		if *vacant && !s.JSON {
			now := s.Now(cmd.Context())
			return s.Print(func(w io.Writer) { writeVacant(w, l.Chains, now) })
		}
		if *risk != "" {
			return s.Print(func(w io.Writer) { writeRisks(w, l.Chains, *risk) })
		}
		if i := slices.IndexFunc(l.Chains, stuck); i >= 0 {
			defer s.Hint("To see why %s is %s: holdfast chain show %[1]s", l.Chains[i].ID, l.Chains[i].Health)
		}
		return s.Print(func(w io.Writer) { writeChains(cmd.Context(), s, w, l.Chains) })
	})
	return cmd
}

func chainShowCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show CHAIN",
		Short:   "Show a chain, its copies and its moves",
		Example: "  holdfast chain show web\n  holdfast chain show web --at 2h",
	}
	when := new(string)
	cmd.Flags().Var((*kit.TimeValue)(when), "at",
		"show the chain as it was at this `TIME`, such as 2h (ago) or 2026-01-31T15:04 (UTC)")
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Show(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if *when != "" {
			c, err := s.ChainAt(cmd.Context(), args[0], *when, at())
			if err != nil {
				return err
			}
			return s.Print(func(w io.Writer) { writePastChain(w, c, *when, s.Wide) })
		}
		c, err := s.Chain(cmd.Context(), args[0], at())
		if err != nil {
			return err
		}
		return showChain(cmd.Context(), s, c)
	})
	return cmd
}

func chainCreateCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create {CHAIN | --file FILE}",
		Short: "Create a chain, or many from a file",
		Long:  bulkHelp,
		Example: "  holdfast chain create web\n  holdfast chain create tenant-7 --desired 2 --size 20GiB --require 'memory_bytes>=16GiB'\n" +
			"  holdfast chain create db-a --label db=orders --anti-affinity db=orders --max-per-zone 1\n" +
			"  holdfast chain create worker-1 --use cpu=2 --use memory=4GiB --isolate rack\n" +
			"  holdfast chain create --file chains.csv --desired 2\n  seq -f tenant-%.0f 100000 | holdfast chain create --file -\n" +
			"  holdfast chain create shop --from n1\n  holdfast chain create billing --pool jobs",
	}
	why := kit.ReasonFlag(cmd)
	spec := specFlags(cmd)
	from := cmd.Flags().String("from", "", "`NODE` whose existing data to use, if nodes have different data for the chain")
	file := cmd.Flags().String("file", "", "`FILE` with a list of chains; - is standard input")
	ignore := cmd.Flags().StringArray("ignore-column", nil, "`NAME` of a column or JSON key of the file to leave out (repeatable)")
	dryRun := cmd.Flags().Bool("dry-run", false,
		"with --file: count the new, existing and differing chains, and create none")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if *file != "" {
			return kit.Arguments("create")(cmd, args)
		}
		if *dryRun {
			return kit.Usage("--dry-run: only with --file")
		}
		if len(*ignore) > 0 {
			return kit.Usage("--ignore-column: only with --file")
		}
		return kit.Arguments("create CHAIN")(cmd, args)
	}
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		if *file != "" {
			if *from != "" {
				return kit.Usage(`--from: not with --file; use lines such as {"id":"web","from":"n1"}`)
			}
			return createMany(s, cmd, *file, *why, *ignore, *dryRun, spec)
		}
		var wanted api.Spec
		if err := spec.change(cmd, &wanted); err != nil {
			return err
		}
		if err := newTranslator(cmd.Context(), s).translate(&wanted, nil); err != nil {
			return kit.Usage("--%w", err)
		}
		c, err := s.PutChain(cmd.Context(), args[0], wanted, client.CreateOnly(), client.Because(*why), client.From(*from))
		if kit.IsCode(err, api.Exists) {
			return adviseUpdate(cmd.Context(), s, args[0], err)
		}
		if err != nil {
			return err
		}
		defer warn(s, c.Warnings)
		if c.Spec.Pool != "" {
			return s.Say("created chain %s in pool %s; to see its owner: holdfast chain show %[1]s", c.ID, c.Spec.Pool)
		}
		defer hintSpare(s, c)
		if hasData(c) {
			defer hintGrant(s, c.ID)
			return s.Say("created chain %s from the data on %s", c.ID, kit.List(c.Replication.Members))
		}
		if c.Shortfall != "" {
			defer s.Hint("It will lack copies: %s", c.Shortfall)
		}
		if c.NeedsRoom != "" {
			defer s.Hint("It has to wait: %s", c.NeedsRoom)
		}
		return s.Say("created chain %s, which should have %s; to see them: holdfast chain show %s",
			c.ID, kit.Copies(c.Spec.Desired), c.ID)
	})
	return cmd
}

func chainUpdateCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "update CHAIN",
		Short: "Change the settings of a chain",
		Long: `Changes the settings of a chain. Those without a flag stay as they are; --reset returns to the
cluster's values. What somebody else changes at the same time is kept.

--require, --prefer and --use each replace their whole list, so repeat what you want to keep.`,
		Example: "  holdfast chain update web --desired 3 --cooldown 10m\n  holdfast chain update web --spread none --colocate chain=cache --reset cooldown",
	}
	why := kit.ReasonFlag(cmd)
	spec := specFlags(cmd)
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.DefValue = "" }) // the default is the present value
	cmd.Flags().Lookup("pool").Hidden = true                      // the cluster says why it cannot change
	cmd.Flags().Lookup("acks").Hidden = true
	reset := cmd.Flags().StringSlice("reset", nil, "`FLAGS` to return to the cluster's values, such as cooldown,gap")
	from := cmd.Flags().String("from", "", "`NODE` whose data becomes the content, if all copies are lost")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		return updateSpec(s, cmd, args[0], *why, func(wanted *api.Spec) error {
			if err := resetSpec(wanted, *reset); err != nil {
				return err
			}
			return spec.change(cmd, wanted)
		}, client.From(*from))
	})
	return cmd
}

// updateSpec changes the spec of a chain, and starts again if somebody else has changed it meanwhile.
func updateSpec(
	s *kit.Session, cmd *cobra.Command, id, why string, change func(*api.Spec) error, opts ...client.CallOption,
) error {
	ctx := cmd.Context()
	opts = append(opts, client.Because(why))
	var c *api.Chain
	err := conflict.Retry(ctx, func() (err error) {
		c, err = s.Chain(ctx, id)
		if err != nil {
			return err
		}
		c.Spec.Owned = nil // unchanged; older nodes do not know the field
		old := conditionsOf(&c.Spec)
		if err := change(&c.Spec); err != nil {
			return err
		}
		if err := newTranslator(ctx, s).translate(&c.Spec, old); err != nil {
			return kit.Usage("--%w", err)
		}
		c, err = s.PutChain(ctx, id, c.Spec, append(opts, client.IfGeneration(c.Generation))...)
		return err
	})
	if err != nil {
		return err
	}
	defer warn(s, c.Warnings)
	return showUpdated(ctx, s, c)
}

// showUpdated prints a chain after a change. The answer to the change is older than the other reads of the
// screen, so it is used only for -o json, or if the chain cannot be read with the same spec again.
func showUpdated(ctx context.Context, s *kit.Session, written *api.Chain) error {
	if s.JSON {
		return s.Print(nil)
	}
	return s.OneRevision(ctx, func() error {
		c, err := s.Chain(ctx, written.ID)
		if err != nil || c.Generation != written.Generation {
			c = written
		}
		return showChain(ctx, s, c)
	})
}

func chainMoveCommand(a *kit.Access) *cobra.Command {
	var from, to string
	cmd := a.Act(&cobra.Command{
		Use:   "move CHAIN",
		Short: "Move one copy of a chain to another node",
		Long: `Moves one copy of a chain. Without --from it is the copy on the worst node; without --to it goes to
the best one. The move is done before all others.`,
		Example: "  holdfast chain move web --from n1 --to n4 --reason \"n1 is slow\"",
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		if from == "" && to == "" {
			return "", kit.Usage("--from or --to is missing: name the node to move the copy from, or to")
		}
		c, err := s.Chain(ctx, args[0])
		if err != nil {
			return "", err
		}
		_, err = s.Move(ctx, args[0], from, to, why)
		return fmt.Sprintf("the move of %s is queued; to follow it: holdfast moves", args[0]) + lossNote(c, from), err
	})
	cmd.Flags().StringVar(&from, "from", "", "`NODE` to move the copy from")
	cmd.Flags().StringVar(&to, "to", "", "`NODE` to move the copy to")
	return cmd
}

// unpinnedPolicy is the label with the former policy of a pinned chain, if that was not the
// default.
const unpinnedPolicy = fsm.UnpinnedPolicyLabel

// pin sets the policy to pinned, and reports whether that is a change.
func pin(spec *api.Spec) bool {
	if spec.Policy == "pinned" {
		return false
	}
	if spec.Policy == "lazy" {
		if spec.Labels == nil {
			spec.Labels = map[string]string{}
		}
		spec.Labels[unpinnedPolicy] = "lazy"
	}
	spec.Policy = "pinned"
	return true
}

// unpin restores the former policy, and reports whether the spec was pinned.
func unpin(spec *api.Spec) bool {
	if spec.Policy != "pinned" {
		return false
	}
	spec.Policy = "eager"
	if spec.Labels[unpinnedPolicy] == "lazy" {
		spec.Policy = "lazy"
	}
	delete(spec.Labels, unpinnedPolicy)
	return true
}

// changePolicy applies change to the spec of a chain until nobody else changes the chain at
// the same time.
func changePolicy(
	ctx context.Context, s *kit.Session, id, why string, change func(*api.Spec) bool,
) (done string, err error) {
	err = conflict.Retry(ctx, func() error {
		c, err := s.Chain(ctx, id)
		if err != nil {
			return err
		}
		if !change(&c.Spec) {
			done = fmt.Sprintf("the policy of chain %s is %s already", id, c.Spec.Policy)
			return nil
		}
		c, err = s.PutChain(ctx, id, c.Spec, client.IfGeneration(c.Generation), client.Because(why))
		if err != nil {
			return err
		}
		done = fmt.Sprintf("the policy of chain %s is now %s", id, c.Spec.Policy)
		return nil
	})
	return done, err
}
