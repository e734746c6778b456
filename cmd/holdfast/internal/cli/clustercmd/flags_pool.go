package clustercmd

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/near"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// poolValues holds the flags for the settings of a pool. Only fields whose flag is given are valid.
type poolValues struct {
	api.PoolSettings
	cmd *cobra.Command
}

func poolFlags(cmd *cobra.Command) *poolValues {
	v := &poolValues{cmd: cmd}
	f := cmd.Flags()
	f.Var(limitValue{&v.WorkerChainsMax}, "worker-chains-max",
		"`NUMBER` of chains that a worker may own unless it names its own maximum, or none")
	f.Var(limitValue{&v.WorkersMin}, "workers-min", "`NUMBER` of workers for which the first grants wait, or none")
	optional(f.Float64Var, &v.Weight, "weight", 1, "`NUMBER`: weight of each chain that has none of its own")
	f.StringArrayVar(&v.Require, "require", nil,
		"`CONSTRAINT` that workers must meet, for each chain that has none of its own (repeatable)")
	f.StringArrayVar(&v.Prefer, "prefer", nil,
		"`CONSTRAINT` that workers should meet, for each chain that has none of its own (repeatable)")
	f.StringVar((*string)(&v.Placement), "placement", api.PlacementEven,
		"`POLICY`: even shares the chains by weight, scorer asks the installed scorer")
	v.Cooldown = new(api.Duration)
	f.DurationVar((*time.Duration)(v.Cooldown), "cooldown", 0,
		"`TIME` for which the rebalancer leaves a chain alone after a move (default: the cluster's)")
	v.HandoverTimeout = new(api.Duration)
	f.DurationVar((*time.Duration)(v.HandoverTimeout), "handover-timeout", 0,
		"`TIME` that a worker may take to give a chain back, also when it stops (default: the cluster's)")
	optional(f.BoolVar, &v.Quarantine, "quarantine", true,
		"hold back a chain whose owners keep crashing; --quarantine=false turns that off")
	_ = cmd.RegisterFlagCompletionFunc("placement", // it fails only for an unknown flag
		cobra.FixedCompletions([]string{api.PlacementEven, api.PlacementScorer}, cobra.ShellCompDirectiveNoFileComp))
	return v
}

// poolSettingFlags returns the names of the flags for the fields of [api.PoolSettings], in their order.
func poolSettingFlags() (names []string) {
	for field := range reflect.TypeFor[api.PoolSettings]().Fields() {
		names = append(names, kit.FlagOf(field.Tag.Get("json")))
	}
	return names
}

// changed returns the settings old, which may be nil, after the given flags and those in reset. If there
// are none of either, it returns nil, which keeps the settings, and which older servers accept.
func (v *poolValues) changed(old *api.PoolSettings, reset []string) (*api.PoolSettings, error) {
	given := v.cmd.Flags().Changed
	names := poolSettingFlags()
	switch {
	case math.IsNaN(*v.Weight) || math.IsInf(*v.Weight, 0): // not possible in JSON
		return nil, kit.Usage("--weight: give a finite number")
	case v.Placement != api.PlacementEven && v.Placement != api.PlacementScorer:
		return nil, kit.Usage("--placement: %q is neither even nor scorer", v.Placement)
	case len(reset) == 0 && !slices.ContainsFunc(names, given):
		return nil, nil //nolint:nilnil // see above
	}
	out := new(api.PoolSettings)
	if old != nil {
		*out = *old
	}
	to := reflect.ValueOf(out).Elem()
	for _, name := range reset {
		i := slices.Index(names, kit.FlagOf(name))
		if i < 0 {
			all := append([]string{"chains-max"}, names...)
			return nil, kit.Usage("--reset: %q is none of %s%s", name, strings.Join(all, ", "), near.Hint(name, all))
		}
		if given(names[i]) {
			return nil, kit.Usage("--%s is both given and reset", names[i])
		}
		to.Field(i).SetZero()
	}
	for i, name := range names {
		if given(name) {
			to.Field(i).Set(reflect.ValueOf(v.PoolSettings).Field(i))
		}
	}
	return out, nil
}

// limitValue is the value of a flag for a positive number, or none.
type limitValue struct{ limit **int }

func chainsMaxFlag(cmd *cobra.Command, limit **int) {
	cmd.Flags().Var(limitValue{limit}, "chains-max", "`NUMBER` of chains that the pool may have, or none for no limit")
}

// Set implements pflag.Value.
func (v limitValue) Set(text string) error {
	if text == "none" {
		*v.limit = nil
		return nil
	}
	n, err := units.ParseInt(text)
	if err != nil || n < 1 {
		return errors.New("give a whole number above 0, or none")
	}
	*v.limit = new(int(n))
	return nil
}

// String implements pflag.Value.
func (v limitValue) String() string {
	if *v.limit == nil {
		return ""
	}
	return number(*v.limit)
}

// Type implements pflag.Value.
func (v limitValue) Type() string { return "string" }
