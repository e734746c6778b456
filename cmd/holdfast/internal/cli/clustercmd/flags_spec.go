package clustercmd

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/near"
)

// specValues holds the flags for a chain's spec. Only fields whose flag is given are valid.
type specValues struct {
	api.Spec
	labels, uses []string
}

func specFlags(cmd *cobra.Command) *specValues {
	v := new(specValues)
	f := cmd.Flags()
	v.SizeBytes, v.Cooldown, v.RepairDelay = new(int64), new(api.Duration), new(api.Duration)
	optional(f.IntVar, &v.Desired, "desired", 3, "`NUMBER` of copies that the chain should have, 1 to 9")
	optional(f.IntVar, &v.MinReady, "min-ready", 0, "`NUMBER` of live copies that moves and stops must leave "+
		"(default: one less than --desired, but at least 1; a place-first move leaves --desired)")
	f.Var((*kit.BytesValue)(v.SizeBytes), "size", "expected `BYTES` of one copy, such as 20GiB")
	optional(f.Float64Var, &v.Weight, "weight", 1, "`NUMBER`: load of one copy compared with other chains")
	f.StringArrayVar(&v.labels, "label", nil, "`KEY=VALUE` of your choice, or several with commas; 'k=\"a=1,b=2\"' is one (repeatable)")
	f.StringVar((*string)(&v.Policy), "policy", "eager", "`POLICY`: whether the rebalancer moves the chain: eager, lazy (only from bad nodes) or pinned (never)")
	optional(f.Float64Var, &v.Floor, "floor", 0, "`SCORE`: the rebalancer moves copies from nodes below it (default: the cluster's)")
	optional(f.Float64Var, &v.Gap, "gap", 0, "`SCORE`: how much better the other node must be (default: the cluster's)")
	f.DurationVar((*time.Duration)(v.Cooldown), "cooldown", 0, "`TIME` for which the chain is in cooldown after a move (default: the cluster's)")
	f.DurationVar((*time.Duration)(v.RepairDelay), "repair-delay", 0, "`TIME` after which an unreachable copy is replaced (default: the cluster's)")
	f.StringArrayVar(&v.Require, "require", nil,
		"`CONSTRAINT` that nodes or workers must meet, such as zone=a, disk!=hdd, '!spot' or 'cores>=8' (repeatable)")
	f.StringArrayVar(&v.Prefer, "prefer", nil, "`CONSTRAINT` that nodes or workers should meet (repeatable)")
	f.StringVar((*string)(&v.Spread), "spread", "even", "`POLICY`: even spreads the copies over zones, none does not")
	optional(f.IntVar, &v.MaxPerZone, "max-per-zone", 0, "`NUMBER` of copies that one zone should have at most, 1 to 9 (default: as --spread says)")
	f.StringArrayVar(&v.AntiAffinity, "anti-affinity", nil, "chains that should be on other nodes: `KEY=VALUE` of their labels, or chain=ID (repeatable)")
	f.StringArrayVar(&v.Colocate, "colocate", nil, "chains that should be on the same nodes: `KEY=VALUE` of their labels, or chain=ID (repeatable)")
	f.StringArrayVar(&v.Near, "near", nil, "`CONSTRAINT` for the nodes that copies should be near to, by round-trip time (repeatable)")
	f.StringVar((*string)(&v.Isolate), "isolate", api.IsolateNone, "`DOMAIN` that two copies must never share, even if one then stays missing: zone, rack or none")
	f.StringSliceVar(&v.uses, "use", nil, "how much of a node's --resource one copy takes: `NAME=AMOUNT`, such as cpu=2 or memory=4GiB (repeatable)")
	v.Owned = new(bool)
	f.BoolVar(v.Owned, "owned", false, "one of the nodes with a copy owns the chain and may act alone for it")
	f.StringVar((*string)(&v.Pool), "pool", "", "a worker of this `POOL` owns the chain, which then has no copies; it cannot change later")
	optional(f.IntVar, &v.Acks, "acks", 0,
		"make it a database, which confirms a write when this `NUMBER` of replicas have it; it cannot change later")
	f.StringVar((*string)(&v.OnSilence), "on-silence", api.OnSilenceStop,
		"`POLICY`: what the primary of a database does when no server answers: stop or continue")
	return v
}

// optional defines a flag for an optional field of a spec.
func optional[T any](define func(*T, string, T, string), field **T, name string, standard T, help string) {
	*field = new(T)
	define(*field, name, standard, help)
}

// change sets the fields of a spec whose flags are given.
func (v *specValues) change(cmd *cobra.Command, spec *api.Spec) error {
	given := cmd.Flags().Changed
	if sum := *v.Weight + *v.Floor + *v.Gap; math.IsNaN(sum) || math.IsInf(sum, 0) { // not possible in JSON
		return kit.Usage("--weight, --floor or --gap: give a finite number")
	}
	if given("pool") && v.Pool == "" { // an unset variable must not make a chain with copies
		return kit.Usage("--pool is empty")
	}
	if given("label") {
		labels, err := kit.ParseLabels(kit.SplitLabels(v.labels))
		if err != nil {
			return kit.Usage("--label: %w", err)
		}
		v.Labels = labels
	}
	if given("use") {
		var err error
		if v.Uses, err = kit.ParseResources(v.uses); err != nil {
			return kit.Usage("--use: %w", err)
		}
	}
	from, to := reflect.ValueOf(v.Spec), reflect.ValueOf(spec).Elem()
	for i := range to.NumField() {
		if _, name := SpecKey(i); given(name) {
			to.Field(i).Set(from.Field(i))
		}
	}
	return nil
}

// SpecKey returns the key of the i-th field of a spec, and the name of its flag.
func SpecKey(i int) (key, flag string) {
	key, _, _ = strings.Cut(reflect.TypeFor[api.Spec]().Field(i).Tag.Get("json"), ",")
	return key, kit.FlagOf(key)
}

// resetSpec clears fields of a spec, so that the cluster's values apply.
func resetSpec(spec *api.Spec, keys []string) error {
	fields := reflect.ValueOf(spec).Elem()
	for _, name := range keys {
		found := false
		for i := range fields.NumField() {
			if key, flag := SpecKey(i); name == flag || strings.ReplaceAll(name, "-", "_") == key {
				fields.Field(i).SetZero()
				found = true
				switch key { // null would leave these unchanged
				case "owned":
					spec.Owned = new(bool)
				case "uses":
					spec.Uses = map[string]float64{}
				case "isolate":
					spec.Isolate = api.IsolateNone
				case "on_silence":
					spec.OnSilence = api.OnSilenceStop
				case "pool":
					return kit.Usage("--reset: the pool of a chain cannot change")
				case "acks":
					return kit.Usage("--reset: the acks of a chain cannot change")
				}
			}
		}
		if !found {
			return kit.Usage("--reset: %q is not a setting of a chain%s", name, near.Hint(name, near.Keys[api.Spec]()))
		}
	}
	return nil
}

// specWords describes a spec, without values that are the cluster's.
func specWords(s *api.Spec) []string {
	words := []string{kit.Copies(s.Desired)}
	if s.Pool != "" {
		words[0] = "an owner from pool " + string(s.Pool)
	}
	add := func(form string, args ...any) { words = append(words, fmt.Sprintf(form, args...)) }
	if s.MinReady != nil {
		add("min_ready %d", *s.MinReady)
	}
	if s.Policy != "" && s.Policy != "eager" {
		add("policy %s", s.Policy)
	}
	if s.SizeBytes != nil && *s.SizeBytes > 0 {
		add("size %s", kit.FormatBytes(*s.SizeBytes))
	}
	if s.Weight != nil && *s.Weight != 1 {
		add("weight %g", *s.Weight)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Uses)) {
		add("uses %s=%s", name, formatAmount(s.Uses[name]))
	}
	if s.Floor != nil {
		add("floor %g", *s.Floor)
	}
	if s.Gap != nil {
		add("gap %g", *s.Gap)
	}
	if s.Cooldown != nil {
		add("cooldown %s", kit.FormatSpan(time.Duration(*s.Cooldown)))
	}
	if s.RepairDelay != nil {
		add("repair delay %s", kit.FormatSpan(time.Duration(*s.RepairDelay)))
	}
	for _, e := range s.Require {
		add("requires %s", e)
	}
	for _, e := range s.Prefer {
		add("prefers %s", e)
	}
	if s.Spread != "" && s.Spread != "even" {
		add("spread %s", s.Spread)
	}
	if s.MaxPerZone != nil {
		add("at most %d per zone", *s.MaxPerZone)
	}
	if s.Isolate != "" {
		add("isolates %ss", s.Isolate)
	}
	for _, e := range s.AntiAffinity {
		add("apart from %s", e)
	}
	for _, e := range s.Colocate {
		add("together with %s", e)
	}
	for _, e := range s.Near {
		add("near to %s", e)
	}
	if s.Acks != nil {
		add("acks %d", *s.Acks)
	} else if s.Owned != nil && *s.Owned && s.Pool == "" {
		add("has an owner")
	}
	if s.OnSilence != "" {
		add("on_silence %s", s.OnSilence)
	}
	if len(s.Labels) > 0 {
		add("labels %s", labels(s.Labels))
	}
	return words
}
