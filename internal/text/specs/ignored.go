package specs

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Ignored returns a warning for each field of a valid spec that has no effect on its kind of chain. old is
// the chain that gets the spec, or nil. The texts name no chain, so that a list has each of them once.
func Ignored(spec *placement.Spec, old *placement.Chain) (warnings []string) {
	if spec.Pool != "" && spec.Weight != int64(placement.ScoreOne) {
		warnings = append(warnings, fmt.Sprintf("weight has no effect on a chain of pool %s: "+
			"workers are balanced by the number of their chains, or by the load that they report", spec.Pool))
	}
	if spec.Pool != "" && spec.Policy == placement.PolicyLazy {
		warnings = append(warnings, fmt.Sprintf("policy lazy has no effect on a chain of pool %s: "+
			"it is balanced like an eager one; only pinned keeps it with its worker", spec.Pool))
	}
	if old != nil && old.Content != nil && spec.SizeBytes != 0 && spec.SizeBytes != old.Spec.SizeBytes {
		warnings = append(warnings,
			"size_bytes has no effect on a chain with content: the size of the content counts")
	}
	return warnings
}
