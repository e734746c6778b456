package specs

import (
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ReadPool is like [Read] for the settings of a pool. conditions gets a spec with their constraints.
func ReadPool(in *api.PoolSettings, conditions func(*placement.Spec) error) (placement.PoolSettings, error) {
	var zero string // the last field with an explicit 0, which means "not set" in the state
	out := placement.PoolSettings{
		WorkerChainsMax: valueOf(in.WorkerChainsMax, "worker_chains_max", &zero),
		WorkersMin:      valueOf(in.WorkersMin, "workers_min", &zero),
		Cooldown:        time.Duration(valueOf(in.Cooldown, "cooldown", &zero)),
		HandoverTimeout: time.Duration(valueOf(in.HandoverTimeout, "handover_timeout", &zero)),
		Scored:          in.Placement == api.PlacementScorer,
		NoQuarantine:    in.Quarantine != nil && !*in.Quarantine,
	}
	if zero != "" {
		return out, placement.FieldErrorf(zero, "it must be above 0; for the default, leave it out or reset it")
	}
	if !out.Scored && in.Placement != "" && in.Placement != api.PlacementEven {
		return out, placement.FieldErrorf("placement", "%.40q is none of even, scorer", in.Placement)
	}
	var err error
	if out.Weight, err = readWeight(in.Weight); err != nil {
		return out, err
	}
	defaults := placement.Spec{Require: in.Require, Prefer: in.Prefer}
	if err := conditions(&defaults); err != nil {
		return out, err
	}
	out.Require = defaults.Require
	out.Prefer = defaults.Prefer
	return out, out.Check()
}

// valueOf returns the value of an optional field. If that is an explicit 0, it sets zero to its name.
func valueOf[T ~int | ~int64](field *T, name string, zero *string) T {
	if field == nil {
		return 0
	}
	if *field == 0 {
		*zero = name
	}
	return *field
}
