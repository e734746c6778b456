package specs

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Ignored returns a warning for each field of a valid spec that has no effect on the chain id, which need
// not exist. The texts name no chain, so that a list has each of them once.
func Ignored(v *placement.View, id placement.ChainID, spec *placement.Spec) (warnings []string) {
	if spec.Pool != "" {
		return ignoredInPool(v, spec)
	}
	old := v.Chain(id)
	if old != nil && old.Content != nil && spec.SizeBytes != 0 && spec.SizeBytes != old.Spec.SizeBytes {
		warnings = append(warnings,
			"size_bytes has no effect on a chain with content: the size of the content counts")
	}
	return warnings
}

func ignoredInPool(v *placement.View, spec *placement.Spec) (warnings []string) {
	if spec.Weight != int64(placement.ScoreOne) && v.FeatureLevel < placement.PoolSettingsLevel {
		warnings = append(warnings, fmt.Sprintf("weight may have no effect on a chain of pool %s "+
			"until the cluster is at feature level %d", spec.Pool, placement.PoolSettingsLevel))
	}
	if v.Pool(spec.Pool).Policy().Scored {
		return warnings
	}
	needsScorer := func(what string) {
		warnings = append(warnings, fmt.Sprintf("%s has no effect on a chain of pool %s, "+
			"unless the scorer places it: holdfast pool update %[2]s --placement scorer", what, spec.Pool))
	}
	if spec.Floor != nil {
		needsScorer("floor")
	}
	if spec.Gap != nil {
		needsScorer("gap")
	}
	if spec.Policy == placement.PolicyLazy {
		needsScorer("policy lazy")
	}
	return warnings
}
