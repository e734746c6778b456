package placement

import (
	"cmp"
	"strconv"
	"strings"
)

// Names of the reasons that only pools have.
const (
	ReasonFirstUse    ReasonName = "first-use"    // the chain was created on demand
	ReasonIdle        ReasonName = "idle"         // the worker had no use for the chain, which is deleted
	ReasonRevoked     ReasonName = "revoked"      // the worker has not yielded within handover_timeout
	ReasonJoined      ReasonName = "joined"       // a session has begun
	ReasonStopped     ReasonName = "stopped"      // a stopping worker has given back its last chain
	ReasonPoolDeleted ReasonName = "pool-deleted" // a worker of a deleted pool has given back its last chain
	ReasonEvicted     ReasonName = "evicted"      // an operator has taken all chains from the worker
	ReasonLeaseLapsed ReasonName = "lease-lapsed" // the worker had to stop, because no server renewed its lease
	ReasonRegranted   ReasonName = "regranted"    // the worker gets the chain back after its lease lapsed
	ReasonCrashes     ReasonName = "crashes"      // the owners of the chain keep crashing
)

// Check returns an error that starts with the name of the invalid setting, if there is one.
func (p *Pool) Check() error {
	if _, err := ParsePoolID(string(p.ID)); err != nil {
		return err
	}
	switch {
	case p.Slots < 0 || p.Slots > SlotsMax:
		return FieldErrorf("slots", "%d is not within 1..%d", p.Slots, SlotsMax)
	case p.Slots > 0 && p.OnDemand:
		return FieldErrorf("on_demand", "a pool has slots or chains on demand, not both")
	case p.OnSilence != SilenceStop && p.OnSilence != SilenceContinue:
		return FieldErrorf("on_silence", "%.40q is none of stop, continue", p.OnSilence)
	case p.ChainsMax < 0:
		return FieldErrorf("chains_max", "%d is below 1", p.ChainsMax)
	case p.ChainsMax > 0 && p.ChainsMax < p.Slots:
		return FieldErrorf("chains_max", "%d is below the pool's %d slots", p.ChainsMax, p.Slots)
	}
	return p.Policy().Check()
}

// Check returns an error that starts with the name of the invalid field, if there is one.
func (w *Worker) Check() error {
	if err := w.Labels.Check(); err != nil {
		return FieldErrorf("labels", "%w", err)
	}
	if w.ChainsMax < 0 {
		return FieldErrorf("chains_max", "%d is below 1", w.ChainsMax)
	}
	for _, c := range w.Conditions {
		if c.Kind != WorkerNotReady && c.Kind != WorkerFailing && c.Kind != WorkerUnreachable {
			return FieldErrorf("condition", "%.40q is none that a worker can have", c.Kind)
		}
		if err := CheckWhy(c.Why); err != nil {
			return err
		}
	}
	return cmp.Or(CheckText("name", w.Name), CheckText("address", w.Address), CheckText("zone", w.Zone),
		checkWeight(w.Weight))
}

// Reserves reports whether the chain id is one that [Pool.ChainOf] may produce for this pool
// (docs/internals/rules.md#w9).
func (p *Pool) Reserves(id ChainID) bool {
	rest, ok := strings.CutPrefix(string(id), string(p.ID)+"-")
	if p.OnDemand {
		return ok && len(rest) == 32 && strings.Trim(rest, "0123456789abcdef") == ""
	}
	slot, err := strconv.Atoi(rest)
	return ok && err == nil && slot >= 0 && slot < p.Slots && strconv.Itoa(slot) == rest
}

// ReservedBy returns the pool that alone may create a chain with that id, or nil.
func (v *View) ReservedBy(id ChainID) *Pool {
	if i := strings.LastIndexByte(string(id), '-'); i > 0 {
		if p := v.Pool(PoolID(id[:i])); p != nil && p.Reserves(id) {
			return p
		}
	}
	return nil
}

// checkPoolChain returns an error if the spec of a pool's chain says anything about copies.
func (s *Spec) checkPoolChain() error {
	if _, err := ParsePoolID(string(s.Pool)); err != nil {
		return FieldErrorf("pool", "%w", err)
	}
	for _, field := range []struct {
		name string
		set  bool
	}{
		{"desired", s.Desired != 0},
		{"min_ready", s.MinReady != 0},
		{"size_bytes", s.SizeBytes != 0},
		{"repair_delay", s.RepairDelay != nil},
		{"spread", s.Spread != "" && s.Spread != SpreadEven},
		{"max_per_zone", s.MaxPerZone != 0},
		{"anti_affinity", len(s.AntiAffinity) > 0},
		{"colocate", len(s.Colocate) > 0},
		{"near", len(s.Near) > 0},
		{"uses", len(s.Uses) > 0},
		{"isolate", s.Isolate != ""},
	} {
		if field.set {
			return FieldErrorf(field.name, "it is about copies, and a chain of pool %s has none; leave it out", s.Pool)
		}
	}
	return nil
}

// PoolSettingsField returns the name of the first field that is set in the spec and that, in a pool, needs
// the feature level [PoolSettingsLevel]. It returns "" if there is none.
func (s *Spec) PoolSettingsField() string {
	switch {
	case s.Floor != nil:
		return "floor"
	case s.Gap != nil:
		return "gap"
	case s.Cooldown != nil:
		return "cooldown"
	case len(s.Require) > 0:
		return "require"
	case len(s.Prefer) > 0:
		return "prefer"
	}
	return ""
}

// MayHaveCopies returns a refusal if the chain belongs to a pool, because such chains have neither copies
// nor content. c may be nil.
func (c *Chain) MayHaveCopies() Verdict {
	if c == nil || c.Spec.Pool == "" {
		return Verdict{}
	}
	return Refuse(Invalid, "chain %s belongs to pool %s, and so has neither copies nor content", c.ID, c.Spec.Pool)
}

// isFormerPoolChain reports whether a worker from before a restore may still act for a chain with that id.
func (v *View) isFormerPoolChain(id ChainID) (ok bool) {
	if v.FormerPoolChains != nil {
		_, ok = v.FormerPoolChains.Get(id)
	}
	return ok
}

// NodesOwn reports whether any chain needs a node as its owner, or has one. Chains of pools do not count.
func (v *View) NodesOwn() bool { return v.Owners != nil && v.Owners.Len() > v.PoolOwners }

// EachNodeLease calls visit for each process of a node that owns chains, oldest first, until visit
// returns false. It spends no time on workers.
func (v *View) EachNodeLease(visit func(Incarnation, Lease) bool) {
	switch {
	case v.Leases == nil:
	case v.NodeProcesses == nil:
		v.Leases.Ascend(0, visit)
	default:
		v.NodeProcesses.Ascend(0, func(process Incarnation, _ struct{}) bool {
			lease, _ := v.Leases.Get(process)
			return visit(process, lease)
		})
	}
}
