package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/conflict"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

func chainCommand(a *access) *cobra.Command {
	cmd := group("chain", "Create, show, explain, move and delete chains (shards)", "  holdfast chain create web --desired 2\n  holdfast chain explain web")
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
			return usage("--limit: %d is not within 1..%d", g.limit, api.LimitMax)
		}
		return nil
	}
}

// more says how to list the next page.
func (s *session) more(next api.NullString) {
	if next != "" {
		s.hint("For the next page, add: --after %s", shell.Word(string(next)))
	}
}

func chainListCommand(a *access) *cobra.Command {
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
	at := level(cmd)
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, _ []string) error {
		l, err := s.Chains(cmd.Context(), client.Page{
			Prefix: *prefix, Health: *health, Risk: *risk, Owner: *owner, Pool: *pool, Vacant: *vacant,
			BelowFloor: *low, After: page.after, Limit: page.limit,
		}, at())
		if *low && isCode(err, api.Invalid) && strings.Contains(err.Error(), `"below_floor" is not a parameter`) {
			return api.NewProblem(api.Unsupported, "--below-floor: the server is too old for this filter; upgrade it")
		}
		if err != nil {
			return err
		}
		for i := range l.Chains {
			l.Chains[i].Stale = s.stale()
		}
		if len(l.Chains) == 0 && *pool != "" {
			answer := s.answer.last.Load() // what -o json prints
			if _, err := s.Pool(cmd.Context(), *pool, at()); isCode(err, api.UnknownPool) {
				return err
			}
			s.answer.last.Store(answer)
		}
		if len(l.Chains) == 0 {
			defer s.hintWorker(cmd.Context(), "owner", *owner)
		}
		if _, _, worker := placement.ParseWorkerNode(placement.NodeID(*owner)); len(l.Chains) == 0 && !*vacant && (worker || *pool != "") {
			return s.say("No chain matches.")
		}
		defer s.more(l.Next)
		if *low {
			return s.print(func(w io.Writer) { writeLowCopies(w, l.Chains) })
		}
		if *vacant && !s.json && len(l.Chains) == 0 && s.stale() != "" {
			return s.say("Which chains have an owner is %s.", leaseWords(s.stale()))
		}
		if *vacant && !s.json {
			now := s.now(cmd.Context())
			return s.print(func(w io.Writer) { writeVacant(w, l.Chains, now) })
		}
		if *risk != "" {
			return s.print(func(w io.Writer) { writeRisks(w, l.Chains, *risk) })
		}
		if i := slices.IndexFunc(l.Chains, stuck); i >= 0 {
			defer s.hint("To see why %s is %s: holdfast chain show %[1]s", l.Chains[i].ID, l.Chains[i].Health)
		}
		return s.print(func(w io.Writer) { s.writeChains(cmd.Context(), w, l.Chains) })
	})
	return cmd
}

func chainShowCommand(a *access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show CHAIN",
		Short:   "Show a chain, its copies and its moves",
		Example: "  holdfast chain show web\n  holdfast chain show web --at 2h",
	}
	when := new(string)
	cmd.Flags().Var((*timeValue)(when), "at", "show the chain as it was at this `TIME`, such as 2h (ago) or 2026-01-31T15:04 (UTC)")
	at := level(cmd)
	cmd.RunE = a.show(func(s *session, cmd *cobra.Command, args []string) error {
		if *when != "" {
			c, err := s.ChainAt(cmd.Context(), args[0], *when, at())
			if err != nil {
				return err
			}
			return s.print(func(w io.Writer) { writePastChain(w, c, *when, s.wide) })
		}
		c, err := s.Chain(cmd.Context(), args[0], at())
		if err != nil {
			return err
		}
		return s.showChain(cmd.Context(), c)
	})
	return cmd
}

func chainCreateCommand(a *access) *cobra.Command {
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
	why := reason(cmd)
	spec := specFlags(cmd)
	from := cmd.Flags().String("from", "", "`NODE` whose existing data to use, if nodes have different data for the chain")
	file := cmd.Flags().String("file", "", "`FILE` with a list of chains; - is standard input")
	ignore := cmd.Flags().StringArray("ignore-column", nil, "`NAME` of a column or JSON key of the file to leave out (repeatable)")
	dryRun := cmd.Flags().Bool("dry-run", false,
		"with --file: count the new, existing and differing chains, and create none")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if *file != "" {
			return arguments("create")(cmd, args)
		}
		if *dryRun {
			return usage("--dry-run: only with --file")
		}
		if len(*ignore) > 0 {
			return usage("--ignore-column: only with --file")
		}
		return arguments("create CHAIN")(cmd, args)
	}
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, args []string) error {
		if *file != "" {
			if *from != "" {
				return usage(`--from: not with --file; use lines such as {"id":"web","from":"n1"}`)
			}
			return s.createMany(cmd, *file, *why, *ignore, *dryRun, spec)
		}
		var wanted api.Spec
		if err := spec.change(cmd, &wanted); err != nil {
			return err
		}
		if err := s.translator(cmd.Context()).translate(&wanted, nil); err != nil {
			return usage("--%w", err)
		}
		c, err := s.PutChain(cmd.Context(), args[0], wanted, client.CreateOnly(), client.Because(*why), client.From(*from))
		if isCode(err, api.Exists) {
			return s.adviseUpdate(cmd.Context(), args[0], err)
		}
		if err != nil {
			return err
		}
		defer s.warn(c.Warnings)
		if c.Spec.Pool != "" {
			return s.say("created chain %s in pool %s; to see its owner: holdfast chain show %[1]s", c.ID, c.Spec.Pool)
		}
		defer s.hintSpare(c)
		if hasData(c) {
			defer s.hintGrant(c.ID)
			return s.say("created chain %s from the data on %s", c.ID, list(c.Replication.Members))
		}
		if c.Shortfall != "" {
			defer s.hint("It will lack copies: %s", c.Shortfall)
		}
		if c.NeedsRoom != "" {
			defer s.hint("It has to wait: %s", c.NeedsRoom)
		}
		return s.say("created chain %s, which should have %s; to see them: holdfast chain show %s", c.ID, copies(c.Spec.Desired), c.ID)
	})
	return cmd
}

func chainUpdateCommand(a *access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "update CHAIN",
		Short: "Change the settings of a chain",
		Long: `Changes the settings of a chain. Those without a flag stay as they are; --reset returns to the
cluster's values. What somebody else changes at the same time is kept.

--require, --prefer and --use each replace their whole list, so repeat what you want to keep.`,
		Example: "  holdfast chain update web --desired 3 --cooldown 10m\n  holdfast chain update web --spread none --colocate chain=cache --reset cooldown",
	}
	why := reason(cmd)
	spec := specFlags(cmd)
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.DefValue = "" }) // the default is the present value
	cmd.Flags().Lookup("pool").Hidden = true                      // the cluster says why it cannot change
	cmd.Flags().Lookup("acks").Hidden = true
	reset := cmd.Flags().StringSlice("reset", nil, "`FLAGS` to return to the cluster's values, such as cooldown,gap")
	from := cmd.Flags().String("from", "", "`NODE` whose data becomes the content, if all copies are lost")
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, args []string) error {
		return s.updateSpec(cmd, args[0], *why, func(wanted *api.Spec) error {
			if err := resetSpec(wanted, *reset); err != nil {
				return err
			}
			return spec.change(cmd, wanted)
		}, client.From(*from))
	})
	return cmd
}

// updateSpec changes the spec of a chain, and starts again if somebody else has changed it meanwhile.
func (s *session) updateSpec(cmd *cobra.Command, id, why string, change func(*api.Spec) error, opts ...client.CallOption) error {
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
		if err := s.translator(ctx).translate(&c.Spec, old); err != nil {
			return usage("--%w", err)
		}
		c, err = s.PutChain(ctx, id, c.Spec, append(opts, client.IfGeneration(c.Generation))...)
		return err
	})
	if err != nil {
		return err
	}
	defer s.warn(c.Warnings)
	return s.showUpdated(ctx, c)
}

// showUpdated prints a chain after a change. The answer to the change is older than the other reads of the
// screen, so it is used only for -o json, or if the chain cannot be read with the same spec again.
func (s *session) showUpdated(ctx context.Context, written *api.Chain) error {
	if s.json {
		return s.print(nil)
	}
	return s.oneRevision(ctx, func() error {
		c, err := s.Chain(ctx, written.ID)
		if err != nil || c.Generation != written.Generation {
			c = written
		}
		return s.showChain(ctx, c)
	})
}

func chainMoveCommand(a *access) *cobra.Command {
	var from, to string
	cmd := a.act(&cobra.Command{
		Use:   "move CHAIN",
		Short: "Move one copy of a chain to another node",
		Long: `Moves one copy of a chain. Without --from it is the copy on the worst node; without --to it goes to
the best one. The move is done before all others.`,
		Example: "  holdfast chain move web --from n1 --to n4 --reason \"n1 is slow\"",
	}, func(ctx context.Context, s *session, args []string, why string) (string, error) {
		if from == "" && to == "" {
			return "", usage("--from or --to is missing: name the node to move the copy from, or to")
		}
		_, err := s.Move(ctx, args[0], from, to, why)
		return fmt.Sprintf("the move of %s is queued; to follow it: holdfast moves", args[0]), err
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
func (s *session) changePolicy(ctx context.Context, id, why string, change func(*api.Spec) bool) (done string, err error) {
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

// isCode reports whether err is an answer of the cluster with that code.
func isCode(err error, code api.Code) bool {
	var p *api.Problem
	return errors.As(err, &p) && p.Code == code
}

func copies(n *int) string {
	switch {
	case n == nil:
		return "the cluster's number of copies"
	case *n == 1:
		return "1 copy"
	}
	return fmt.Sprintf("%d copies", *n)
}
