package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/conflict"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// PoolCommand returns the command `holdfast pool`.
func PoolCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("pool", "Create, show and delete pools: services whose workers own chains",
		"  holdfast pool create rooms --slots 1024\n  holdfast pool show rooms\n  holdfast pool lookup rooms ann@example.org")
	cmd.SuggestFor = []string{"worker", "workers"}
	cmd.AddCommand(
		poolCreateCommand(a), poolListCommand(a), poolShowCommand(a), poolLookupCommand(a), poolUpdateCommand(a), poolDeleteCommand(a),
		poolCordonCommand(a), poolUncordonCommand(a), poolDrainCommand(a), poolEvictCommand(a),
	)
	return cmd
}

func poolCreateCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create POOL",
		Short: "Create a pool",
		Long: `Creates a pool: one service, whose workers own its chains. These chains have no copies.

With --slots, the pool has that many chains, and each key belongs to one of them. With --on-demand,
each key gets a chain of its own at its first use. With neither, you create the chains:
"holdfast chain create CHAIN --pool POOL". That choice and --on-silence cannot change later.

With "--on-silence continue", workers go on when no server answers. A worker that is cut off then
overlaps with its successor, so your storage must check tokens, or work may run twice.`,
		Example: "  holdfast pool create jobs --slots 64\n  holdfast pool create rooms --on-demand --chains-max 100000\n" +
			"  holdfast pool create caches --slots 1024 --on-silence continue",
	}
	why, f := kit.ReasonFlag(cmd), cmd.Flags()
	slots := f.Int("slots", 0, "`NUMBER` of chains among which the keys are divided")
	onDemand := f.Bool("on-demand", false, "give each key a chain at its first use")
	silence := f.String("on-silence", api.OnSilenceStop, "`POLICY`: what workers do when no server answers: stop or continue")
	var chainsMax *int
	chainsMaxFlag(cmd, &chainsMax)
	settings := poolFlags(cmd)
	_ = cmd.RegisterFlagCompletionFunc("on-silence", // it fails only for an unknown flag
		cobra.FixedCompletions([]string{api.OnSilenceStop, api.OnSilenceContinue}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		put := api.PoolPut{
			OnDemand: *onDemand, OnSilence: api.NullString(*silence), ChainsMax: chainsMax, Reason: api.NullString(*why),
		}
		switch {
		case *silence != api.OnSilenceStop && *silence != api.OnSilenceContinue:
			return kit.Usage("--on-silence: %q is neither stop nor continue", *silence)
		case !f.Changed("slots"):
		case *onDemand:
			return kit.Usage("--slots and --on-demand exclude each other: keys either share chains, or each has its own")
		case *slots < 1 || *slots > placement.SlotsMax:
			return kit.Usage("--slots: %d is not within 1..%d", *slots, placement.SlotsMax)
		default:
			put.Slots = slots
		}
		var err error
		if put.Settings, err = settings.changed(nil, nil); err != nil {
			return err
		}
		p, err := s.PutPool(cmd.Context(), args[0], put, client.CreateOnly())
		if err != nil {
			return err
		}
		if p.OnSilence == api.OnSilenceContinue {
			defer warnAlways(s, overlapWarning)
		}
		return s.Print(func(w io.Writer) { writeNewPool(w, p) })
	})
	return cmd
}

// overlapWarning is the price of on_silence continue (docs/internals/rules.md#w13).
const overlapWarning = "with --on-silence continue, a worker that is cut off overlaps with its successor, without limit. " +
	"Your storage must check tokens, or work may run twice."

func poolListCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the pools", Example: "  holdfast pool list"}
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Show(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		pools, err := s.Pools(cmd.Context(), at())
		if err != nil {
			return err
		}
		if s.JSON { // there may have been several pages
			return s.PrintValue(api.PoolList{Pools: append([]api.Pool{}, pools...)}, nil)
		}
		for i := range pools {
			pools[i].Stale = cmp.Or(pools[i].Stale, s.Stale())
		}
		return s.Print(func(w io.Writer) { writePools(w, pools) })
	})
	return cmd
}

// WorkersShown is how many workers pool show lists unless it is asked for all.
const WorkersShown = 20

func poolShowCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show POOL",
		Short: "Show a pool and its workers",
		Long: fmt.Sprintf(`Shows the settings of a pool, how evenly its workers own its chains, and the %d workers that own
most; in a larger pool, those that are not active come first. "-o json" prints the pool, with those
workers as worker_list.`, WorkersShown),
		Example:    "  holdfast pool show rooms\n  holdfast pool show rooms --all -o wide",
		SuggestFor: []string{"workers", "status"},
	}
	all := cmd.Flags().Bool("all", false, "list all workers")
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Show(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		p, err := s.Pool(cmd.Context(), args[0], at())
		if err != nil {
			return err
		}
		p.Stale = cmp.Or(p.Stale, s.Stale())
		workers, holds, err := allWorkers(cmd.Context(), s, p.ID, at())
		if err != nil && !kit.IsCode(err, api.Forbidden) { // the role worker may read only the pool
			return err
		}
		s.AcceptIf(func() bool { return poolUnchanged(cmd.Context(), s, p) })
		sortBusiestFirst(workers)
		shown := workers
		if !*all && len(workers) > WorkersShown {
			which := "that own most"
			if sortTroubledFirst(workers) {
				which = "that are not active, or own most"
			}
			shown = workers[:WorkersShown]
			defer s.Hint("These are the %d of %d workers %s; to list all, add: --all", len(shown), len(workers), which)
		}
		if s.JSON {
			return s.PrintValue(PoolWithWorkers{p, shown, holds}, nil)
		}
		return s.Print(func(w io.Writer) {
			writePool(w, p, workers)
			writeHolds(w, holds)
			if len(shown) > 0 {
				writeWorkers(w, shown, p.Stale, s.Now(cmd.Context()), s.Wide)
			}
		})
	})
	return cmd
}

// PoolWithWorkers is what pool show prints with -o json.
type PoolWithWorkers struct {
	*api.Pool
	WorkerList []api.Worker `json:"worker_list"`
	Holds      []api.Hold   `json:"holds,omitempty"`
}

// allWorkers returns the workers of a pool, oldest first, and the holds of names.
func allWorkers(ctx context.Context, s *kit.Session, pool string, opts ...client.CallOption) (
	[]api.Worker, []api.Hold, error,
) {
	all := []api.Worker{}
	var holds []api.Hold
	for page := (client.Page{Limit: api.LimitMax}); ; {
		l, err := s.Workers(ctx, pool, page, opts...)
		if err != nil {
			return nil, nil, err
		}
		holds = append(holds, l.Holds...)
		if all, page.After = append(all, l.Workers...), string(l.Next); l.Next == "" {
			return all, holds, nil
		}
	}
}

func poolLookupCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lookup POOL KEY",
		Short: "Show the chain of a key, and the worker that owns it",
		Long: `Shows to which chain of a pool a key belongs, and which worker owns that chain. It changes nothing,
unless you add --create. In a pool with neither slots nor chains on demand, the key is a chain's id.`,
		Example: "  holdfast pool lookup rooms ann@example.org\n  holdfast pool lookup rooms lobby --create",
	}
	create := cmd.Flags().Bool("create", false, "create the chain if the pool has chains on demand, and wait for an owner")
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		pool, key, lookup := args[0], args[1], s.Lookup
		if key == "" {
			return kit.Usage("KEY is empty: %s", cmd.UseLine())
		}
		if *create {
			lookup = s.Use
		}
		return s.OneRevision(cmd.Context(), func() error {
			found, err := lookup(cmd.Context(), pool, key)
			if err != nil {
				return err
			}
			lookup = s.Lookup // a second try only reads
			return s.Print(func(w io.Writer) {
				fmt.Fprintf(w, "key\t%s\nchain\t%s\nowner\t%s\n", quoted(key), found.Chain, ownerOfKey(cmd.Context(), s, found))
			})
		})
	})
	return cmd
}

// ownerOfKey says who owns the chain of a key, or why nobody does.
func ownerOfKey(ctx context.Context, s *kit.Session, found *api.Lookup) string {
	if o := found.Owner; o != nil {
		return fmt.Sprintf("%s, token %d\naddress\t%s", lastKnown(s.Stale(), o.Node), o.Token,
			cmp.Or(o.Address, "none: the worker has named none"))
	}
	switch c, err := s.Chain(ctx, found.Chain); {
	case kit.IsCode(err, api.UnknownChain):
		return "none: the chain is created at the first use of its key; to do that now, add --create"
	case err == nil && c.Vacant != nil:
		s.AcceptIf(func() bool { return true }) // both answers say that the chain has no owner
		return ownerWords(nil, c.Vacant, s.Now(ctx))
	}
	return "none"
}

func poolUpdateCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "update POOL",
		Short: "Change the settings of a pool",
		Long: `Changes the settings of a pool while it runs. Those without a flag stay as they are; --reset returns
to the defaults. A chain that has the pool's old --weight, --require or --prefer gets the new one.
What somebody else changes at the same time is kept.

--slots, --on-demand and --on-silence cannot change, because callers and workers rely on them:
create another pool instead.`,
		Example: "  holdfast pool update rooms --chains-max 200000 --worker-chains-max 500\n" +
			"  holdfast pool update rooms --handover-timeout 2m --reset require,cooldown",
	}
	var chainsMax *int
	chainsMaxFlag(cmd, &chainsMax)
	settings := poolFlags(cmd)
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.DefValue = "" }) // the default is the present value
	reset := cmd.Flags().StringSlice("reset", nil, "`FLAGS` to return to their defaults, such as require,cooldown")
	return a.Act(cmd, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		given := cmd.Flags().Changed
		others := slices.DeleteFunc(slices.Clone(*reset), func(name string) bool { return kit.FlagOf(name) == "chains-max" })
		switch {
		case given("chains-max") && len(others) < len(*reset):
			return "", kit.Usage("--chains-max is both given and reset")
		case !given("chains-max") && len(*reset) == 0 && !slices.ContainsFunc(poolSettingFlags(), given):
			return "", kit.Usage("no setting is given: name one, such as --chains-max 1000, or use --reset")
		}
		var hasSettings bool
		p, err := updatePool(ctx, s, args[0], func(old *api.Pool) (put api.PoolPut, err error) {
			put = api.PoolPut{
				Slots: old.Slots, OnDemand: old.OnDemand, OnSilence: api.NullString(old.OnSilence),
				ChainsMax: old.ChainsMax, Reason: api.NullString(why),
			}
			if given("chains-max") || len(others) < len(*reset) {
				put.ChainsMax = chainsMax
			}
			put.Settings, err = settings.changed(old.Settings, others)
			hasSettings = put.Settings != nil
			return put, err
		})
		if err != nil {
			return "", err
		}
		return updatedPoolWords(p, hasSettings), nil
	})
}

// updatePool writes what change makes of a pool, and starts again if somebody else has changed it meanwhile.
func updatePool(ctx context.Context, s *kit.Session, id string, change func(*api.Pool) (api.PoolPut, error)) (
	updated *api.Pool, err error,
) {
	var tried string // the ETag of the last attempt
	err = conflict.Retry(ctx, func() error {
		var meta client.Meta
		read := []client.CallOption{client.WithMeta(&meta)}
		if tried != "" {
			read = append(read, client.At(api.Linearizable))
		}
		old, err := s.Pool(ctx, id, read...)
		if err != nil {
			return err
		}
		if old.Deleted { // the request would create it again as soon as its name is free
			return api.NewProblem(api.UnknownPool, "pool %s is deleted", old.ID)
		}
		put, err := change(old)
		if err != nil {
			return err
		}
		unchanged := conflict.IfUnchanged(meta.ETag)
		if meta.ETag == tried { // nothing has changed: an older node on the way refuses every ETag of a pool
			unchanged = nil
		}
		tried = meta.ETag
		updated, err = s.PutPool(ctx, old.ID, put, unchanged...)
		return err
	})
	return updated, err
}

// updatedPoolWords says what a pool has after an update of its settings, or only of its chains_max.
func updatedPoolWords(p *api.Pool, settings bool) string {
	switch words := poolSettingWords(p.Settings); {
	case settings && len(words) == 0:
		return fmt.Sprintf("pool %s has the default settings", p.ID)
	case settings:
		return fmt.Sprintf("pool %s has these settings: %s", p.ID, strings.Join(words, ", "))
	case p.ChainsMax == nil:
		return fmt.Sprintf("pool %s may have any number of chains; it has %d", p.ID, p.Chains)
	}
	return fmt.Sprintf("pool %s may have %s; it has %d", p.ID, plural.Of(*p.ChainsMax, "chain"), p.Chains)
}

func poolDeleteCommand(a *kit.Access) *cobra.Command {
	var dryRun bool
	cmd := a.Act(&cobra.Command{
		Use:   "delete POOL",
		Short: "Delete a pool and its chains, and stop its workers",
		Long: `Deletes a pool and all its chains, which cannot be undone. Its workers are asked to finish their
work, and their sessions end. The name stays taken until the last chain is given back, or the lease
of its owner has ended. It needs --reason.`,
		Example: `  holdfast pool delete rooms --reason "the service is retired"`,
	}, func(ctx context.Context, s *kit.Session, args []string, why string) (string, error) {
		if why == "" && !dryRun {
			return "", kit.Usage("--reason is missing: it is required to delete a pool with all its chains")
		}
		p, err := s.Pool(ctx, args[0])
		if err != nil {
			return "", err
		}
		if dryRun {
			return fmt.Sprintf("would delete pool %s with %s for good, and stop %s",
				p.ID, plural.Of(p.Chains, "chain"), plural.Of(p.Workers, "worker")), nil
		}
		_, err = s.DeletePool(ctx, p.ID, why)
		done := fmt.Sprintf("deleted pool %s with %s", p.ID, plural.Of(p.Chains, "chain"))
		if p.Workers > 0 {
			done += fmt.Sprintf("; %s must stop", plural.Of(p.Workers, "worker"))
		}
		return done, err
	})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only say what would be deleted and stopped")
	return cmd
}

// hintWorker explains why a flag that takes a node or POOL:ID has matched nothing, if it was given the
// name of a worker. Names are not resolved: several workers may have one, and so may a node.
func hintWorker(ctx context.Context, s *kit.Session, flag, name string) {
	if s.JSON || name == "" || strings.Contains(name, ":") {
		return
	}
	pools, _ := s.Pools(ctx, client.At(api.Stale)) // without them, there is no hint
	if len(pools) == 0 {
		return
	}
	for i := range pools {
		workers, _, _ := allWorkers(ctx, s, pools[i].ID, client.At(api.Stale))
		for k := range workers {
			if w := &workers[k]; strings.EqualFold(kit.NodeIDOf(string(w.Name)), name) {
				s.Hint("For the worker named %s, give its id: --%s %s", quoted(string(w.Name)), flag, w.Node)
				return
			}
		}
	}
	if _, err := s.Node(ctx, name, client.At(api.Stale)); kit.IsCode(err, api.UnknownNode) {
		s.Hint("There is no node %s. Give a worker by its id, not by its name: --%s POOL:ID", name, flag)
	}
}

// poolUnchanged reads a pool again, and reports whether all is the same that a list of workers could contradict.
func poolUnchanged(ctx context.Context, s *kit.Session, p *api.Pool) bool {
	again, err := s.Pool(ctx, p.ID, s.AsBefore()...)
	return err == nil && again.Workers == p.Workers && again.Chains == p.Chains && again.Vacant == p.Vacant &&
		again.Deleted == p.Deleted && cmp.Or(again.Stale, s.Stale()) == p.Stale &&
		reflect.DeepEqual(again.Settings, p.Settings)
}
