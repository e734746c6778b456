package placement

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// QuotaLevel is the feature level from which the state has a quota, and label keys may have a
// prefix, as in app.kubernetes.io/name.
const QuotaLevel = feature.Quota

// QuotaExceeded is the code with which a new chain or a larger spec is refused once the state has reached
// its quota.
const QuotaExceeded Code = "quota-exceeded"

// CapabilityMemoryLimitBytes is the memory that a node's process may use. A node has this capability only
// if that differs from its CapabilityMemoryBytes, as with GOMEMLIMIT.
const CapabilityMemoryLimitBytes = "memory_limit_bytes"

// Quota limits the memory of the replicated state (docs/internals/rules.md#s34). It is a number of bytes,
// or one of the constants below.
type Quota int64

// Special values of [Quota]. The state stores QuotaWarn as QuotaUnset.
const (
	QuotaUnset Quota = 0  // in a new configuration: the quota stays as it is
	QuotaAuto  Quota = -1 // 1/QuotaShare of the smallest server's memory
	QuotaOff   Quota = -2 // no refusal and no warning
	QuotaWarn  Quota = -3 // as QuotaAuto, but nothing is refused
)

// QuotaShare sets the default quota: the state may use 1/QuotaShare of a node's memory. The rest is needed
// for a second copy of the state (while the node installs a snapshot or computes a plan), for uncollected
// garbage, and for the pages of the Raft log.
const QuotaShare = 5

// QuotaMin is the smallest quota in bytes.
const QuotaMin = 1 << 10

// String returns the quota as the configuration shows it, without rounding.
func (q Quota) String() string {
	switch q {
	case QuotaAuto:
		return "auto"
	case QuotaOff:
		return "off"
	case QuotaUnset, QuotaWarn:
		return "warn"
	}
	for _, base := range []struct {
		step  Quota
		names []string
	}{{1024, []string{"KiB", "MiB", "GiB", "TiB"}}, {1000, []string{"kB", "MB", "GB", "TB"}}} {
		n, unit := q, ""
		for i := 0; i < len(base.names) && n%base.step == 0; i++ {
			n, unit = n/base.step, base.names[i]
		}
		if unit != "" && n < 1<<14 {
			return fmt.Sprintf("%d%s", int64(n), unit)
		}
	}
	return fmt.Sprintf("%dB", int64(q))
}

func (q Quota) validate() error {
	if q < QuotaWarn || q > 0 && q < QuotaMin || q > SizeBytesMax {
		return FieldErrorf("state_quota", "%d is not within %s..%s", int64(q), units.FormatSize(QuotaMin), units.FormatSize(SizeBytesMax))
	}
	return nil
}

// SmallestServer returns the member with the least memory, and that memory in bytes. A dead one counts,
// because it must hold the state when it returns. It returns 0 if no member has announced its memory.
func (v *View) SmallestServer() (smallest NodeID, memoryBytes int64) {
	v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
		bytes := n.Capabilities.MemoryBytes()
		if n.State != NodeLeft && bytes >= QuotaShare*QuotaMin && (memoryBytes == 0 || bytes < memoryBytes) {
			smallest, memoryBytes = id, bytes
		}
		return true
	})
	return smallest, memoryBytes
}

// MemoryBytes returns the memory that the process of a node with these capabilities may use, or 0 if that is
// unknown.
func (l Capabilities) MemoryBytes() int64 {
	c, ok := l.Get(CapabilityMemoryLimitBytes)
	if !ok {
		c, _ = l.Get(CapabilityMemoryBytes)
	}
	return int64(min(max(c.Number, 0), SizeBytesMax))
}
