package fsm

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Estimates of the memory, in bytes, that the parts of the state take on a leader, with the indexes of the
// scheduler and the API. Apply depends on them, so a change needs a feature level
// (docs/internals/rules.md#s34).
const (
	chainMemory      = 400
	copyMemory       = 160
	ownerMemory      = 400
	databaseMemory   = 256
	memberMemory     = 192 // includes the replica's status report
	specMemory       = 320
	textMemory       = 24 // of a string in a list, without its bytes
	tombstoneMemory  = 256
	versionMemory    = 512
	poolMemory       = 2048
	workerMemory     = 1024
	scoreTableMemory = 512 // of pushed scores
	scoreRowMemory   = 96
)

// exemptQuotaDivisor exempts deleted chains and kept versions from the quota, up to 1/exemptQuotaDivisor of
// the quota. Otherwise deleting chains would make no room until their records expire.
const exemptQuotaDivisor = 4

// SpecMemory returns the estimated memory of a spec in bytes, as if no other chain shared it.
func SpecMemory(s *placement.Spec) int64 {
	n := int64(specMemory)
	for _, l := range s.Labels {
		n += memoryOfText(l.Key) + memoryOfText(l.Value)
	}
	for _, list := range [...][]string{s.Require, s.Prefer, s.AntiAffinity, s.Colocate, s.Near} {
		for _, text := range list {
			n += memoryOfText(text)
		}
	}
	for _, r := range s.Uses {
		n += memoryOfText(r.Name) + 8
	}
	return n
}

// memoryOfText estimates the memory of a string, including the allocator's rounding.
func memoryOfText(s string) int64 { return int64(textMemory + len(s) + len(s)/16) }

// memoryOfChain returns the estimate for a chain with that spec, or 0 without one. It counts the desired
// copies, not the present ones, so that only clients change it.
func memoryOfChain(id placement.ChainID, s *placement.Spec) int64 {
	if s == nil {
		return 0
	}
	n := chainMemory + int64(len(id)) + int64(s.Desired)*copyMemory + SpecMemory(s)
	if s.Owned {
		n += ownerMemory
	}
	if s.Acks != nil {
		n += databaseMemory + int64(s.Desired)*memberMemory
	}
	return n
}

// memoryOfWorker returns the estimate for a session.
func memoryOfWorker(w *placement.Worker) int64 {
	n := workerMemory + memoryOfText(w.Name) + memoryOfText(w.Address) + memoryOfText(w.Zone)
	for _, l := range w.Labels {
		n += memoryOfText(l.Key) + memoryOfText(l.Value)
	}
	return n
}

// memoryOfScores returns the estimate for a table, or 0 without one.
func memoryOfScores(t *placement.ScoreTable) int64 {
	if t == nil {
		return 0
	}
	n := scoreTableMemory
	for _, r := range t.Rows {
		n += scoreRowMemory + len(r.Chain) + len(r.Node) + len(r.Zone)
	}
	for _, r := range t.Lost {
		n += scoreRowMemory + len(r.Chain) + len(r.Node) + len(r.Zone)
	}
	return int64(n)
}

// memory returns the estimate for the kept versions of a chain.
func (p *versionHistory) memory() (n int64) {
	for i := range p.versions {
		v := &p.versions[i]
		n += int64(versionMemory + len(p.chain) + len(v.Actor) + len(v.Reason) + len(v.Copies)*copyMemory)
		if v.Spec != nil {
			n += SpecMemory(v.Spec)
		}
	}
	return n
}

// Size is the estimated memory of a state, together with its quota.
type Size struct {
	Bytes      int64            // what counts towards the quota
	KeptBytes  int64            // deleted chains and kept versions; free up to a quarter of the quota
	QuotaBytes int64            // 0 = none: it is off, or no server's memory is known
	Enforced   bool             // false = it only warns
	Server     placement.NodeID // whose memory the quota is derived from; "" = it is configured
}

// Size returns the size of the state. Its cost depends only on the number of nodes.
func (v *View) Size() Size {
	return quotaOf(&v.View).withUsage(v.chainMemory, keptMemory(v.tombstones.Len(), v.versions))
}

func keptMemory(tombstones int, past versionTable) int64 {
	return int64(tombstones)*tombstoneMemory + *past.memory
}

// quotaOf returns a Size in which only the fields about the quota are set.
func quotaOf(v *placement.View) (z Size) {
	switch q := v.Config.StateQuota; {
	case q > 0:
		z.QuotaBytes, z.Enforced = int64(q), true
	case q != placement.QuotaOff:
		server, memory := v.SmallestServer()
		z.Server, z.QuotaBytes, z.Enforced = server, memory/placement.QuotaShare, q == placement.QuotaAuto && memory > 0
	}
	return z
}

func (z Size) withUsage(chains, kept int64) Size {
	z.Bytes, z.KeptBytes = chains+max(kept-z.QuotaBytes/exemptQuotaDivisor, 0), kept
	return z
}

// Reserve reports whether the quota has room for a new chain, and if so adds it to z. spec is normalized.
func (z *Size) Reserve(id placement.ChainID, spec *placement.Spec) bool {
	bytes := z.Bytes + memoryOfChain(id, spec)
	if z.Enforced && bytes > z.QuotaBytes {
		return false
	}
	z.Bytes = bytes
	return true
}

// Refusal returns the text of a refusal with the code [placement.QuotaExceeded].
func (z Size) Refusal() string { return z.refusal("this chain or spec") }

func (z Size) refusal(what string) string {
	advice := "delete chains"
	if z.KeptBytes > z.QuotaBytes/exemptQuotaDivisor {
		advice += " with --purge"
	}
	if z.Server != "" {
		advice += fmt.Sprintf(", give node %s more memory", z.Server)
	}
	return fmt.Sprintf("the state takes %s of its quota of %s, which leaves no room for %s: %s, "+
		"or raise the quota with holdfast config set state_quota=SIZE", units.FormatSize(z.Bytes), units.FormatSize(z.QuotaBytes), what, advice)
}

// enforcedQuota returns the quota to check an operation against. The result is zero unless a quota is set,
// which is never the case below [placement.QuotaLevel].
func (t *tx) enforcedQuota() Size {
	if t.config.StateQuota == placement.QuotaUnset {
		return Size{}
	}
	v := t.liveView()
	return quotaOf(&v)
}

// hasRoomForSpec reports whether the quota has room for a chain's new spec. old is nil for a new chain.
func (t *tx) hasRoomForSpec(quota Size, old *placement.Chain, id placement.ChainID, spec *placement.Spec) (Size, bool) {
	if !quota.Enforced {
		return quota, true
	}
	growth := memoryOfChain(id, spec)
	if old != nil {
		growth -= memoryOfChain(id, old.Spec)
		if _, restores := t.op.Body.(*RestoreChain); restores {
			growth = growthByRestore(id, old.Spec, spec)
		}
	}
	return t.hasRoom(quota, growth)
}

// workerReserveMin is the memory, in bytes, that is always available to worker sessions, even if the state
// is over its quota.
const workerReserveMin = 1 << 20

// hasRoomForWorker reports whether the quota has room for another worker session. A part of the quota is always open
// to sessions. Otherwise, once the state is full, no worker could be replaced.
func (t *tx) hasRoomForWorker(w *placement.Worker) (Size, bool) {
	quota, more := t.enforcedQuota(), memoryOfWorker(w)
	if t.pools.workerMemory+more <= max(quota.QuotaBytes/exemptQuotaDivisor, workerReserveMin) {
		return quota, true
	}
	return t.hasRoom(quota, more)
}

// hasRoom reports whether the quota allows the state to grow by that many bytes.
func (t *tx) hasRoom(quota Size, growth int64) (Size, bool) {
	if !quota.Enforced {
		return quota, true
	}
	z := quota.withUsage(t.chainMemory, keptMemory(t.tombstones.Len(), t.versions))
	return z, growth <= 0 || z.Bytes+growth <= z.QuotaBytes
}

// nextQuota returns the quota to store for a [PutConfig] that asks for the wanted quota.
func nextQuota(present, wanted placement.Quota) placement.Quota {
	switch wanted {
	case placement.QuotaUnset:
		return present
	case placement.QuotaWarn:
		return placement.QuotaUnset
	default:
		return wanted
	}
}

// isNewWithQuota reports whether the cluster is still at the first feature level, and was bootstrapped by a
// build that supports the state quota. Such a build uses a version 8 UUID as the lineage. [Genesis] has no
// field for this, because builds of every feature level must be able to decode it.
func (s *state) isNewWithQuota() bool {
	return s.level == feature.Base && len(s.lineage) == 36 && s.lineage[13:15] == "-8"
}

// restoreBytesMax returns the size of the largest state that may be restored over v, or 0 if there is no
// limit. The limit is above the quota, which should not block a recovery. It only keeps the servers from
// running out of memory.
func restoreBytesMax(v *View) int64 {
	z := v.Size()
	if _, memory := v.SmallestServer(); z.Enforced && memory > 0 {
		return max(memory/2, z.QuotaBytes+z.QuotaBytes/exemptQuotaDivisor)
	}
	return 0
}
