package fsm

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// RestoreChainLevel is the feature level that [RestoreChain] needs.
const RestoreChainLevel = feature.RestoreChain

// RestoreChain is a [PutChain] that is a step of restoring one chain from a backup. A restore turns
// Spec.Owned off while it replaces the content. RestoreChain may turn it on again even if the state is
// above its quota (docs/internals/rules.md#s34).
type RestoreChain PutChain

func (*RestoreChain) kind() opKind { return opRestoreChain }

func (t *tx) restoreChain(b *RestoreChain) Result {
	if t.level < RestoreChainLevel {
		return t.needsUpgrade("restore")
	}
	return t.putSpec((*PutChain)(b))
}

// restoresChain reports whether the current operation is a [RestoreChain]. That gives the chain a new
// generation even if its spec stays, so that the audit shows the end of a restore.
func (t *tx) restoresChain() bool {
	_, restores := t.op.Body.(*RestoreChain)
	return restores
}

// growthByRestore returns by how many bytes a [RestoreChain] grows a spec, as the quota counts it.
func growthByRestore(id placement.ChainID, old, spec *placement.Spec) int64 {
	more := memoryOfChain(id, spec) - memoryOfChain(id, old)
	if spec.Owned && !old.Owned {
		more -= ownerMemory
	}
	return more
}

// RoomToRestore refuses the restore of a chain with that spec if the quota would refuse one of its steps.
func (v *View) RoomToRestore(id placement.ChainID, spec *placement.Spec) placement.Verdict {
	z := v.Size()
	free := z.QuotaBytes - z.Bytes
	growth := memoryOfChain(id, spec)
	if old := v.Chain(id); old != nil {
		interimSpec := *old.Spec
		interimSpec.Owned = interimSpec.Pool != ""
		freed := memoryOfChain(id, old.Spec) - memoryOfChain(id, &interimSpec)
		free += freed
		if z.KeptBytes+replacedMemoryMax > z.QuotaBytes/exemptQuotaDivisor {
			free -= replacedMemoryMax
		}
		if v.FeatureLevel >= RestoreChainLevel {
			growth = growthByRestore(id, &interimSpec, spec)
		} else {
			growth = max(growth-memoryOfChain(id, &interimSpec), freed) // a failure brings the old spec back
		}
	}
	if z.Enforced && growth > max(free, 0) {
		return placement.Refuse(placement.QuotaExceeded, "%s", z.refusal("restoring chain "+string(id)))
	}
	return placement.Verdict{}
}

// replacedMemoryMax is an upper bound for the memory of the version that a chain's restore keeps, including
// its actor and reason.
const replacedMemoryMax = versionMemory + placement.DesiredMax*copyMemory + 2048
