package clustercmd

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// PlanCommand returns the command `holdfast plan`.
func PlanCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Show what a change would move, before you make it",
		Long: `Runs the scheduler on a copy of the cluster's state until nothing more would move, and shows the
moves, their bytes and time, the nodes before and after, and what could not be placed. It changes
nothing. Flags can be repeated and combined. Without any, it shows what the scheduler would do now
or, during a freeze, after "holdfast thaw".

It also says whether the cluster would keep its quorum, each database would take writes, each owned
chain would have an owner, and how many chains of each pool would move or fit on no worker. A voter
or a replica that is behind now is not relied on. The exit code is 0 whatever the forecast says.

Budgets, delays and cooldowns apply as in the cluster. The forecast assumes that no copy fails, that
loads stay as they are, and that nodes that are out of reach stay so unless they are in maintenance.`,
		Example: `  holdfast plan --drain n3
  holdfast plan --lose-zone a
  holdfast plan --add 2 --like n1 --add 2 --like n2
  holdfast plan --weight n2=0.2 --set balance_moves_max=4
  holdfast plan --scores costs.csv --source costs
  holdfast plan --drain-worker rooms/pod-3 --set-pool rooms/worker_chains_max=20`,
		Args: kit.UnknownCommand,
	}
	var flags changeFlags
	flags.addTo(cmd.Flags())
	scoresPath := cmd.Flags().String("scores", "",
		"this `FILE` of scores is pushed, as by \"holdfast scores put\"; - is standard input")
	var scores scoreFlags
	scores.addTo(cmd)
	var bandwidth kit.BytesValue
	cmd.Flags().Var(kit.RateValue{BytesValue: &bandwidth}, "bandwidth",
		"`BYTES` per second that a node can receive, and send (default: move_bandwidth if it is set, else 100MiB)")
	wait := cmd.Flags().Duration("wait", api.PlanWaitDefault, "`TIME` after which the forecast stops and shows how far it got")
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		change, err := flags.change()
		switch {
		case err != nil:
			return err
		case *wait <= 0:
			return kit.Usage("--wait: %v is not above 0", *wait)
		case bandwidth == 0 && cmd.Flags().Changed("bandwidth"):
			return kit.Usage("--bandwidth: it must be above 0")
		case *scoresPath == "" && slices.ContainsFunc([]string{"scores", "source", "node-label"}, cmd.Flags().Changed):
			return kit.Usage("--scores: the name of the file is missing")
		}
		var file scoresFile
		if *scoresPath != "" {
			if file, err = scores.read(cmd.Context(), s, *scoresPath, at()); err != nil {
				return err
			}
			change.Scores = map[string][]api.ScoreRow{scores.source: file.Rows}
		}
		p, err := s.Plan(cmd.Context(), api.PlanRequest{PlanChange: change, Bandwidth: int64(bandwidth)}, at(), client.ComputeFor(*wait))
		if err != nil {
			return file.explain(err)
		}
		defer warn(s, p.Warnings)
		defer warnOfUnknownResources(cmd.Context(), s, change.Set)
		if err := s.Print(func(w io.Writer) { writePlan(w, p, s.Wide) }); err != nil || s.JSON || p.ID == "" {
			return err
		}
		words := append([]string{"holdfast plan apply " + string(p.ID)}, flags.words()...)
		for _, name := range []string{"addr", "ca"} {
			if f := cmd.Flag(name); f.Changed {
				words = append(words, "--"+name+" "+shell.Word(f.Value.String()))
			}
		}
		_, err = io.WriteString(s.Program.Stdout, "\nto make this change:\n"+commandLines(words))
		return err
	})
	cmd.AddCommand(planApplyCommand(a))
	return cmd
}

func planApplyCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply ID",
		Short: "Make the change of a plan, if nodes and configuration are unchanged",
		Long: `Commits the drains, weights and settings for which "holdfast plan" has printed this command: all of
them, or none. The scheduler then decides the moves, which may differ from the forecast.

If a node has joined, failed or changed since the forecast, or a setting has, nothing is applied and
the exit code is 3. Moving copies, restarts and a freeze do not count. A freeze stays.`,
		Example: "  holdfast plan apply 5c1e07a2b94d33f08e61 --drain n3 --reason \"old machine\"",
	}
	var flags changeFlags
	flags.addTo(cmd.Flags())
	for name := range strings.FieldsSeq("lose lose-zone lose-rack add like lose-worker drain-worker set-pool") {
		cmd.Flags().Lookup(name).Hidden = true // the cluster says why they cannot be applied
	}
	why := kit.ReasonFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		change, err := flags.change()
		if err != nil {
			return err
		}
		if _, err := s.ApplyPlan(cmd.Context(), args[0], change, *why); err != nil {
			return err
		}
		defer warnOfUnknownResources(cmd.Context(), s, change.Set)
		follow := "holdfast moves"
		if len(change.Drain) > 0 {
			follow = "holdfast node drain " + change.Drain[0] + " --wait"
		}
		return s.Say("applied %s\n%sto follow it: %s", strings.Join(flags.words(), " "), frozenLine(cmd.Context(), s), follow)
	})
	return cmd
}

// frozenLine returns a line that says that the cluster is frozen, or "" if it is not known to be.
func frozenLine(ctx context.Context, s *kit.Session) string {
	if s.JSON { // it prints the last answer
		return ""
	}
	if status, err := s.NewestStatus(ctx); err != nil || status.Freeze == nil {
		return ""
	}
	return "the cluster is frozen, so nothing moves until the freeze ends: holdfast thaw\n"
}

// changeFlags are the flags that describe the change of a plan.
type changeFlags struct {
	drain, lose, zones, racks, add, like, weight, set []string

	loseWorker, drainWorker, setPool []string
}

func (c *changeFlags) addTo(f *pflag.FlagSet) {
	f.StringArrayVar(&c.drain, "drain", nil, "move all copies off this `NODE`")
	f.StringArrayVar(&c.lose, "lose", nil, "this `NODE` fails and stays away")
	f.StringArrayVar(&c.zones, "lose-zone", nil, "all nodes and workers of this `ZONE` fail and stay away")
	f.StringArrayVar(&c.racks, "lose-rack", nil, "all nodes of this `RACK` do; write ZONE/RACK if several zones have that name")
	f.StringArrayVar(&c.add, "add", nil, "this `NUMBER` of empty nodes joins; each --add needs a --like")
	f.StringArrayVar(&c.like, "like", nil, "the `NODE` whose zone, rack, labels, capabilities, capacities and resources they have")
	f.StringArrayVar(&c.weight, "weight", nil, "`NODE=WEIGHT`: give a node this weight, from 0 to 1")
	f.StringArrayVar(&c.set, "set", nil, "`KEY=VALUE`: change the configuration, like \"holdfast config set\"")
	f.StringArrayVar(&c.loseWorker, "lose-worker", nil,
		"this `WORKER` fails and is not replaced: POOL:SESSION, or POOL/NAME for all with that name")
	f.StringArrayVar(&c.drainWorker, "drain-worker", nil, "move all chains off this `WORKER`")
	f.StringArrayVar(&c.setPool, "set-pool", nil,
		"`POOL/KEY=VALUE`: change a setting of a pool; no value is the default; repeat require and prefer")
}

// poolChanges returns the settings of --set-pool, by pool.
func (c *changeFlags) poolChanges() (map[string]map[string]any, error) {
	pools := map[string]map[string]any{}
	for _, word := range c.setPool {
		name, text, hasValue := strings.Cut(word, "=")
		pool, key, _ := strings.Cut(name, "/")
		if !hasValue || pool == "" || key == "" {
			return nil, kit.Usage("--set-pool: %q is not POOL/KEY=VALUE, such as rooms/worker_chains_max=20", word)
		}
		key = strings.ReplaceAll(key, "-", "_") // as in the flags of pool update
		if pools[pool] == nil {
			pools[pool] = map[string]any{}
		}
		earlier, twice := pools[pool][key]
		list, isList := earlier.([]string)
		var value any = text
		switch {
		case twice && (!isList || text == ""):
			return nil, kit.Usage("--set-pool: %s is given twice", name)
		case text == "":
			value = nil
		case key == "require" || key == "prefer":
			value = slices.Concat(list, []string{text})
		case json.Valid([]byte(text)): // a number, true or false
			value = json.RawMessage(text)
		}
		pools[pool][key] = value
	}
	return pools, nil
}

func (c *changeFlags) change() (api.PlanChange, error) {
	out := api.PlanChange{
		Drain: c.drain, Lose: c.lose, LoseZone: c.zones, LoseRack: c.racks, Weight: map[string]float64{}, Set: map[string]any{},
		LoseWorker: c.loseWorker, DrainWorker: c.drainWorker,
	}
	if slices.Contains(slices.Concat(c.drain, c.lose), "") {
		return out, kit.Usage("--drain and --lose need the name of a node")
	}
	if len(c.add) != len(c.like) {
		return out, kit.Usage("--add and --like go together, once for each kind of node: --add 2 --like n1")
	}
	for i, text := range c.add {
		count, err := units.ParseInt(text)
		if err != nil || count < 1 {
			return out, kit.Usage("--add: %q is not a number of nodes", text)
		}
		out.Add = append(out.Add, api.PlanAdd{Count: int(count), Like: c.like[i]})
	}
	for _, word := range c.weight {
		node, text, _ := strings.Cut(word, "=")
		weight, err := units.ParseFraction(text)
		if err != nil || !(weight >= 0 && weight <= 1) {
			return out, kit.Usage("--weight: %q is not NODE=WEIGHT with a weight from 0 to 1", word)
		}
		if _, twice := out.Weight[node]; twice {
			return out, kit.Usage("--weight: node %s is given twice", node)
		}
		out.Weight[node] = weight
	}
	for _, word := range c.set {
		key, value, ok := strings.Cut(word, "=")
		if !ok || key == "" {
			return out, kit.Usage("--set: %q is not KEY=VALUE; holdfast config show lists the keys", word)
		}
		if _, twice := out.Set[key]; twice {
			return out, kit.Usage("--set: %s is given twice", key)
		}
		var err error
		if out.Set[key], err = configValue(key, value); err != nil {
			return out, kit.Usage("--set: %s: %w", key, err)
		}
	}
	var err error
	out.SetPool, err = c.poolChanges()
	return out, err
}

// words returns the flags that can be applied, each with its value, as a shell reads them.
func (c *changeFlags) words() []string {
	var words []string
	for _, f := range []struct {
		name   string
		values []string
	}{{"--drain ", c.drain}, {"--weight ", c.weight}, {"--set ", c.set}} {
		for _, value := range f.values {
			words = append(words, f.name+shell.Word(value))
		}
	}
	return words
}

// commandLines returns an indented command, continued with backslashes where it is too long.
func commandLines(words []string) string {
	text, line := "", "  "+words[0]
	for _, word := range words[1:] {
		if len(line)+len(word)+len(`  \`) > kit.WidthPiped {
			text, line = text+line+" \\\n", "   "
		}
		line += " " + word
	}
	return text + line + "\n"
}
